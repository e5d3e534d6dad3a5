//! Simulates two candidates with a slow API server that loses responses, and with clocks that run
//! at different rates. The two candidates must never act at once. Also tests the elector itself,
//! with a store in memory.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use jiff::Timestamp;
use proptest::prelude::*;
use proptest::test_runner::FileFailurePersistence;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use super::candidate::{Candidate, ElectionStep};
use super::elector::LeaseError;
use super::store::{Record, Store, StoreError, Stored};
use super::{Elector, Metrics, Timing};

/// The delays of one attempt of a candidate, in milliseconds of true time.
#[derive(Clone, Debug)]
struct Attempt {
    /// Before the attempt.
    pause: u64,
    /// Until the Lease is read.
    read: u64,
    /// From sending the write until it arrives at the API server.
    write: u64,
    /// From the write's arrival until its response arrives.
    answer: u64,
    answer_lost: bool,
}

fn attempts() -> impl Strategy<Value = Vec<Attempt>> {
    let slow = (200_u64..4000, 0_u64..3000, 0_u64..20_000, 0_u64..3000, any::<bool>());

    // Most writes are quick: if all were slow, no candidate would lead.
    let quick = (200_u64..2500, 0_u64..200, 0_u64..200, 0_u64..200, Just(false));
    let either =
        prop_oneof![1 => slow, 4 => quick].prop_map(|(pause, read, write, answer, answer_lost)| {
            Attempt { pause, read, write, answer, answer_lost }
        });
    proptest::collection::vec(either, 40)
}

/// A candidate in the simulation.
struct Actor {
    candidate: Candidate,
    /// How fast the candidate's clock runs, in thousandths of true time.
    rate: u64,
    /// What the candidate's clock shows at the true time 0.
    zero: Instant,
    script: std::vec::IntoIter<Attempt>,
    /// The periods in which the candidate acted as the leader, from and until in true time.
    acted: Vec<(u64, u64)>,
}

impl Actor {
    /// Returns what this candidate's clock shows at a true time.
    fn local(&self, time: u64) -> Instant {
        self.zero + Duration::from_micros(time * self.rate)
    }

    /// Returns the true time at which this candidate's clock shows an instant.
    fn true_time(&self, instant: Instant) -> u64 {
        let micros = u64::try_from((instant - self.zero).as_micros()).unwrap();
        micros.div_ceil(self.rate)
    }
}

/// An event of the simulation.
enum SimulationEvent {
    /// The candidate begins its next attempt.
    Begin,
    /// The candidate reads the Lease, and decides.
    Read(Attempt),
    /// A write arrives at the API server. `version` is the version that the candidate has read.
    Arrive { attempt: Attempt, record: Record, version: u64, sent: u64 },
    /// The candidate learns that its write was accepted.
    Answered { sent: u64 },
}

#[derive(Default)]
struct Server {
    stored: Option<Record>,
    version: u64,
}

/// Runs both scripts to their end, and returns when each candidate acted.
fn simulate(scripts: [Vec<Attempt>; 2], rates: [u64; 2]) -> [Vec<(u64, u64)>; 2] {
    let zero = Instant::now();
    let mut number = 0;
    let mut actors = scripts.map(|script| {
        let candidate = Candidate::new(format!("candidate-{number}"), Timing::default());
        number += 1;
        Actor {
            candidate,
            rate: rates[number - 1],
            zero,
            script: script.into_iter(),
            acted: Vec::new(),
        }
    });

    let mut server = Server::default();
    // Each pending event, with its true time and the index of its actor. The earliest runs next.
    let mut events: Vec<(u64, usize, SimulationEvent)> =
        vec![(0, 0, SimulationEvent::Begin), (0, 1, SimulationEvent::Begin)];
    while let Some(next) = (0..events.len()).min_by_key(|position| events[*position].0) {
        let (now, index, event) = events.swap_remove(next);
        let actor = &mut actors[index];
        match event {
            SimulationEvent::Begin => {
                let Some(attempt) = actor.script.next() else { continue };
                events.push((
                    now + attempt.pause + attempt.read,
                    index,
                    SimulationEvent::Read(attempt),
                ));
            }
            SimulationEvent::Read(attempt) => {
                let local = actor.local(now);
                if actor.candidate.acts_until().is_some_and(|until| until <= local) {
                    actor.candidate.step_down();
                }

                let wall = Timestamp::from_microsecond(i64::try_from(now).unwrap() * 1000).unwrap();
                match actor.candidate.step(server.stored.as_ref(), local, wall) {
                    ElectionStep::Write(record) => {
                        // The next attempt doesn't wait for a response that may be lost.
                        events.push((now + 5000, index, SimulationEvent::Begin));
                        let version = server.version;
                        let arrives = now + attempt.write;
                        events.push((
                            arrives,
                            index,
                            SimulationEvent::Arrive { attempt, record, version, sent: now },
                        ));
                    }
                    ElectionStep::Wait => {
                        actor.candidate.step_down();
                        events.push((now, index, SimulationEvent::Begin));
                    }
                }
            }
            SimulationEvent::Arrive { attempt, record, version, sent }
                if version == server.version =>
            {
                server.stored = Some(record);
                server.version += 1;
                if !attempt.answer_lost {
                    events.push((now + attempt.answer, index, SimulationEvent::Answered { sent }));
                }
            }
            // The Lease has changed since the read, so the API server rejects the write.
            SimulationEvent::Arrive { .. } => {}
            SimulationEvent::Answered { sent } => {
                actor.candidate.record_renewal(actor.local(sent));
                let until = actor.true_time(actor.candidate.acts_until().unwrap());
                if until > now {
                    actor.acted.push((now, until));
                }
            }
        }
    }

    actors.map(|actor| actor.acted)
}

proptest! {
    #![proptest_config(ProptestConfig {
        failure_persistence: Some(Box::new(FileFailurePersistence::WithSource("seeds"))),
        ..ProptestConfig::with_cases(400)
    })]

    #[test]
    fn two_candidates_never_act_at_once(
        one in attempts(),
        other in attempts(),
        rates in [850_u64..1150, 850_u64..1150],
    ) {
        let [one, other] = simulate([one, other], rates);
        for (begin, end) in &one {
            for (begins, ends) in &other {
                prop_assert!(end <= begins || ends <= begin, "{begin}..{end} and {begins}..{ends}");
            }
        }
    }
}

#[test]
fn simulation_lets_both_candidates_lead() {
    let quick = Attempt { pause: 2000, read: 10, write: 10, answer: 10, answer_lost: false };
    // The script of the first candidate ends earlier, and the second takes over.
    let [one, other] = simulate([vec![quick.clone(); 5], vec![quick; 40]], [1000, 1000]);
    assert!(!one.is_empty(), "{one:?} {other:?}");
    assert!(!other.is_empty(), "{one:?} {other:?}");
}

/// A store in memory that can become unreachable.
#[derive(Clone, Default)]
struct Memory {
    server: Arc<Mutex<Server>>,
    is_unreachable: Arc<AtomicBool>,
}

impl Memory {
    fn check(&self) -> Result<(), StoreError> {
        let is_unreachable = self.is_unreachable.load(Ordering::SeqCst);
        if is_unreachable { Err(StoreError::Failed("cut off".to_owned())) } else { Ok(()) }
    }

    fn holder(&self) -> String {
        self.server.lock().unwrap().stored.clone().unwrap_or_default().holder
    }
}

impl Store for Memory {
    async fn read(&self) -> Result<Option<Stored>, StoreError> {
        self.check()?;
        let server = self.server.lock().unwrap();
        Ok(server
            .stored
            .clone()
            .map(|record| Stored { record, version: server.version.to_string() }))
    }

    async fn write(&self, record: Record, version: Option<String>) -> Result<Stored, StoreError> {
        self.check()?;
        let mut server = self.server.lock().unwrap();
        let stored = server.stored.as_ref().map(|_| server.version.to_string());
        if stored != version {
            return Err(StoreError::Conflict);
        }

        server.version += 1;
        server.stored = Some(record.clone());
        Ok(Stored { record, version: server.version.to_string() })
    }
}

/// Starts a replica whose work fails if another replica works at the same time. `at_work` counts
/// the working replicas.
fn replica(
    store: &Memory,
    name: &str,
    stop: &CancellationToken,
    at_work: &Arc<AtomicUsize>,
) -> tokio::task::JoinHandle<Result<(), LeaseError>> {
    let elector =
        Elector::new(store.clone(), name.to_owned(), Timing::default(), Metrics::default());
    let at_work = Arc::clone(at_work);
    tokio::spawn(elector.run(stop.clone(), move |over| {
        let at_work = Arc::clone(&at_work);
        async move {
            assert_eq!(at_work.fetch_add(1, Ordering::SeqCst), 0, "two work at once");
            over.cancelled().await;
            at_work.fetch_sub(1, Ordering::SeqCst);
        }
    }))
}

async fn wait_until(what: &str, condition: impl Fn() -> bool) {
    let end = Instant::now() + Duration::from_mins(5);
    while !condition() {
        assert!(Instant::now() < end, "{what}");
        sleep(Duration::from_millis(100)).await;
    }
}

#[tokio::test(start_paused = true)]
async fn stopped_leader_is_replaced_by_the_other_replica() {
    let (store, at_work) = (Memory::default(), Arc::new(AtomicUsize::new(0)));
    let (stop_a, stop_b) = (CancellationToken::new(), CancellationToken::new());
    let a = replica(&store, "a", &stop_a, &at_work);
    wait_until("a leads", || store.holder() == "a").await;

    let b = replica(&store, "b", &stop_b, &at_work);
    sleep(Duration::from_mins(1)).await;
    assert_eq!((store.holder().as_str(), at_work.load(Ordering::SeqCst)), ("a", 1));

    let ended = Instant::now();
    stop_a.cancel();
    assert_eq!(a.await.unwrap(), Ok(()));

    wait_until("b leads", || store.holder() == "b").await;
    assert!(
        ended.elapsed() < Duration::from_secs(6),
        "a released lease is waited for: {:?}",
        ended.elapsed()
    );

    stop_b.cancel();
    assert_eq!(b.await.unwrap(), Ok(()));
    assert_eq!((store.holder().as_str(), at_work.load(Ordering::SeqCst)), ("", 0));
}

#[tokio::test(start_paused = true)]
async fn leader_that_can_not_renew_stops_its_work_and_retries() {
    let (store, at_work, stop) =
        (Memory::default(), Arc::new(AtomicUsize::new(0)), CancellationToken::new());
    let running = replica(&store, "a", &stop, &at_work);
    wait_until("a works", || at_work.load(Ordering::SeqCst) == 1).await;
    store.is_unreachable.store(true, Ordering::SeqCst);

    let cut = Instant::now();
    wait_until("the work stops", || at_work.load(Ordering::SeqCst) == 0).await;
    assert!(cut.elapsed() <= Duration::from_millis(10_200), "{:?}", cut.elapsed());

    store.is_unreachable.store(false, Ordering::SeqCst);
    wait_until("a works again", || at_work.load(Ordering::SeqCst) == 1).await;
    stop.cancel();
    assert_eq!(running.await.unwrap(), Ok(()));
}

#[tokio::test(start_paused = true)]
async fn run_fails_if_the_work_does_not_stop() {
    let (store, stop) = (Memory::default(), CancellationToken::new());
    let elector =
        Elector::new(store.clone(), "a".to_owned(), Timing::default(), Metrics::default());
    let running = tokio::spawn(elector.run(stop, |_| std::future::pending()));
    wait_until("a leads", || store.holder() == "a").await;
    store.is_unreachable.store(true, Ordering::SeqCst);
    assert_eq!(running.await.unwrap(), Err(LeaseError::WorkGoesOn(Duration::from_secs(10))));
}

#[tokio::test(start_paused = true)]
async fn run_fails_and_releases_if_the_work_ends_or_panics() {
    for panics in [false, true] {
        let (store, stop) = (Memory::default(), CancellationToken::new());
        let elector =
            Elector::new(store.clone(), "a".to_owned(), Timing::default(), Metrics::default());
        let running = elector.run(stop, move |_| async move { assert!(!panics, "a defect") });
        let error = running.await.unwrap_err().to_string();
        assert!(error.contains(if panics { "panic" } else { "without an error" }), "{error}");
        assert_eq!(store.holder(), "");
    }
}
