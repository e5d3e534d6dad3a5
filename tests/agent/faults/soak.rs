//! Joins with one fault after the other, for as long as a night:
//! `SOAK_MINUTES=480 tests/run agent -- in_a_row`. `SEED` repeats the order of the faults. Their
//! exact moments depend on real processes.

use std::time::{Duration, Instant};

use fastrand::Rng;

use super::fault::Fault;
use super::step::Step;
use super::trial::Trial;
use super::{LANES, MINORS, alone, in_lanes};
use crate::seed::seed;

/// Number of faults for one source cluster.
const FAULTS: usize = 6;

/// One round: a join that begins with the first fault. Each other fault follows once the member has
/// joined again.
#[derive(Clone, Debug)]
struct Round {
    minor: &'static str,
    first: (Step, Fault),
    then: Vec<Fault>,
}

impl Round {
    fn new(seed: u64) -> Self {
        let mut random = Rng::with_seed(seed);
        let minor = MINORS[random.usize(..MINORS.len())];
        let step = Step::ALL[random.usize(..Step::ALL.len())];
        let mut fault = || Fault::ALL[random.usize(..Fault::ALL.len())];
        Self { minor, first: (step, fault()), then: (1..FAULTS).map(|_| fault()).collect() }
    }

    async fn run(self) -> usize {
        let (step, fault) = self.first;
        let faults: Vec<Fault> = self.then.iter().copied().chain([fault]).collect();
        let mut trial = Trial::prepare(self.minor, &faults).await;

        // If the step is over before the fault can hit it, there is no first fault.
        trial.join_with(step, fault).await;
        for fault in self.then {
            trial.until_joined().await;
            trial.suffer(fault).await;
        }
        trial.finish().await.clients.writes
    }
}

#[test]
#[ignore = "needs root and etcd: tests/run agent"]
fn faults_in_a_row_lose_nothing_and_nobody() {
    let given = |name: &str| std::env::var(name).ok().map(|text| text.parse::<u64>().unwrap());
    let minutes = given("SOAK_MINUTES");
    let deadline = Instant::now() + Duration::from_mins(minutes.unwrap_or_default());
    let mut seed = given("SEED").unwrap_or_else(seed);
    let (mut rounds, mut writes) = (0, 0);

    loop {
        let seeds: Vec<u64> = (seed..).take(LANES).collect();
        println!("SEED={seed}");
        let done = in_lanes(&seeds, |seed| {
            let round = Round::new(*seed);
            alone(format!("SEED={seed} {round:?}"), round.run())
        });

        for result in done {
            writes += result.unwrap_or_else(|failed| panic!("failed: {failed}"));
        }

        (seed, rounds) = (seed + LANES as u64, rounds + LANES);
        println!("{rounds} rounds of {FAULTS} faults, {writes} acknowledged writes: none was lost");
        if Instant::now() >= deadline {
            return;
        }
    }
}
