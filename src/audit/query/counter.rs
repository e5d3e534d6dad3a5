//! Counts the records of a log, so that each rejected request counts once.

use super::{Pairs, Recorded, Summary};
use crate::audit::Decision;

/// The final decisions about requests, which are counted by default.
const FINAL: [Decision; 2] = [Decision::Rejected, Decision::Warned];

/// Builds a summary from one record after another.
pub(crate) struct Counter {
    counted: Counted,
    /// Finds the requests that never reached `/validate`. `None` if the caller has chosen the decisions.
    pairs: Option<Pairs>,
}

/// A summary, and the decisions that it counts.
pub(crate) struct Counted {
    pub(crate) summary: Summary,
    pub(crate) decisions: Vec<Decision>,
}

impl Counter {
    /// Counts the chosen decisions. If none is chosen, counts the final ones, and what only `/mutate` has found.
    pub(crate) fn new(chosen: Vec<Decision>) -> Self {
        let is_default = chosen.is_empty();
        let decisions = if is_default { FINAL.to_vec() } else { chosen };
        let summary = Summary::of(&decisions);
        Self { counted: Counted { summary, decisions }, pairs: is_default.then(Pairs::default) }
    }

    /// Adds a record. `keep` gets each record when it is counted.
    pub(crate) fn add(&mut self, recorded: Recorded, keep: &mut dyn FnMut(Recorded)) {
        let is_counted = self.counted.summary.add(&recorded.entry);
        if is_counted {
            self.counted.summary.count_levels(&recorded);
        }
        let passed_on = match &mut self.pairs {
            Some(pairs) => pairs.add(recorded),
            None => Some(recorded),
        };
        if is_counted && let Some(recorded) = passed_on {
            keep(recorded);
        }
        self.count_unpaired(false, keep);
    }

    /// Counts the records that still wait for their pair at the end of the log.
    pub(crate) fn finish(mut self, keep: &mut dyn FnMut(Recorded)) -> Counted {
        self.count_unpaired(true, keep);
        self.counted
    }

    fn count_unpaired(&mut self, is_end: bool, keep: &mut dyn FnMut(Recorded)) {
        let Some(pairs) = &mut self.pairs else { return };
        let Counted { summary, decisions } = &mut self.counted;
        while let Some(unpaired) = pairs.next_alone(is_end) {
            summary.count(&unpaired.entry);
            summary.count_levels(&unpaired);
            keep(unpaired);
            if !decisions.contains(&Decision::Found) {
                decisions.push(Decision::Found);
            }
        }
    }
}
