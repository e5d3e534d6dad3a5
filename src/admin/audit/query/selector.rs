//! Selects records, and can add a rejection for each request that the CRD has rejected.

use std::time::Duration;

use jiff::Timestamp;

use super::filter::matches_any;
use super::pairs::{Pairs, Unpaired};
use super::{Entry, Filter, Pattern, Recorded};
use crate::webhook::audit::Decision;

#[derive(Debug, Default)]
pub(crate) struct Selector {
    pub(crate) filter: Filter,
    /// Selects records of requests by a member of one of these groups.
    groups: Vec<Pattern>,
    /// Gets all records, since the filter may select only one of a pair.
    pairs: Option<Pairs>,
}

impl Selector {
    pub(crate) const fn new(filter: Filter, groups: Vec<Pattern>) -> Self {
        Self { filter, groups, pairs: None }
    }

    fn takes(&self, entry: &Entry) -> bool {
        let mut groups = entry.user.groups.iter();
        self.filter.takes(entry)
            && (self.groups.is_empty() || groups.any(|group| matches_any(&self.groups, group)))
    }

    /// See [`Pairs::add_wait`].
    pub(super) fn add_wait(&mut self, time: Duration) {
        if let Some(pairs) = &mut self.pairs {
            pairs.add_wait(time);
        }
    }

    /// Adds the CRD's rejections if these decisions ask for rejections. The decision `found`
    /// already selects those records.
    pub(crate) fn add_crd_rejections(&mut self, decisions: &[Decision]) {
        if decisions.contains(&Decision::Rejected) && !decisions.contains(&Decision::Found) {
            self.pairs = Some(Pairs::new(Timestamp::now()));
        }
    }

    /// Returns the record if the filter matches.
    pub(crate) fn select(&mut self, recorded: Recorded) -> Option<Recorded> {
        let selected = self.takes(&recorded.entry);
        let Some(pairs) = &mut self.pairs else { return selected.then_some(recorded) };
        let copy =
            (selected && recorded.entry.decision == Decision::Found).then(|| recorded.clone());
        let passed_on = pairs.add(recorded);
        if selected { passed_on.or(copy) } else { None }
    }

    /// Returns a selected rejection by the CRD. The record's line isn't changed.
    pub(crate) fn next_crd_rejection(&mut self, which: Unpaired) -> Option<Recorded> {
        loop {
            let mut recorded = self.pairs.as_mut()?.next_alone(which)?;
            recorded.entry.decision = Decision::Rejected;
            if self.takes(&recorded.entry) {
                return Some(recorded);
            }
        }
    }
}
