//! Everything in a run that may happen in different ways is a numbered choice. So a run can be
//! repeated, and tests can try every run with one or two deviations.

use std::collections::{BTreeMap, BTreeSet};

/// The percentage of random choices that may differ from the usual one.
const DEVIATIONS: u8 = 8;

/// The most options that a step of an actor has.
const OPTIONS_OF_STEPS: usize = 8;

/// Makes the choices of a run.
pub(super) struct Choices {
    random: Option<fastrand::Rng>,
    given: BTreeMap<usize, usize>,
    /// Every choice that was made: its number of options, and the state in which it was made.
    pub(super) made: Vec<(usize, u64)>,
    /// Rises with every change of the state. The same fault in the same state needs no second try.
    pub(super) state: u64,
    /// Whether faults have stopped.
    pub(super) calm: bool,
}

impl Choices {
    /// Returns the choices of every run that deviates once from a run with these choices. `may_hit`
    /// leaves out faults, by their option, that change nothing.
    pub(super) fn deviations(
        made: &[(usize, u64)],
        may_hit: impl Fn(usize) -> bool,
    ) -> Vec<BTreeMap<usize, usize>> {
        let mut tried = BTreeSet::new();
        let mut deviations = Vec::new();
        for (number, (options, state)) in made.iter().enumerate() {
            // Only faults between two steps have so many options. All other choices belong to the
            // step of one actor.
            let is_fault = *options > OPTIONS_OF_STEPS;
            if !is_fault || tried.insert(*state) {
                let differs = |option: &usize| !is_fault || may_hit(*option);
                deviations.extend(
                    (1..*options).filter(differs).map(|option| BTreeMap::from([(number, option)])),
                );
            }
        }

        deviations
    }

    /// Chooses at random. The same seed makes the same run.
    pub(super) fn seeded(seed: u64) -> Self {
        Self { random: Some(fastrand::Rng::with_seed(seed)), ..Self::given(BTreeMap::new()) }
    }

    /// Makes the usual choices, except for those that are given by number.
    pub(super) const fn given(given: BTreeMap<usize, usize>) -> Self {
        Self { random: None, given, made: Vec::new(), state: 0, calm: false }
    }

    /// Chooses one of several options. Option 0 is what happens without faults.
    pub(super) fn choose(&mut self, options: usize) -> usize {
        self.choose_by(options, DEVIATIONS)
    }

    /// Does the same with another percentage of deviations.
    pub(super) fn choose_by(&mut self, options: usize, deviations: u8) -> usize {
        if self.calm || options < 2 {
            return 0;
        }

        let number = self.made.len();
        self.made.push((options, self.state));
        let Some(random) = &mut self.random else {
            return self.given.get(&number).copied().unwrap_or_default();
        };
        if random.u8(..100) < deviations { random.usize(..options) } else { 0 }
    }
}
