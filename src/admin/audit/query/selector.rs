//! Selects records, and can add a rejection for each request that the CRD has rejected.
//!
//! No webhook sees such a rejection. [`Pairs`] infers it from a record of `/mutate` with the
//! decision `found`, for which `/validate` has no record.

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
    /// `None` unless the CRD's rejections are wanted. It also gets the records that aren't
    /// selected, since the filter may select only one of a request's two records.
    pairs: Option<Pairs>,
}

impl Selector {
    pub(crate) const fn new(filter: Filter, groups: Vec<Pattern>) -> Self {
        Self { filter, groups, pairs: None }
    }

    fn matches(&self, entry: &Entry) -> bool {
        let mut groups = entry.user.groups.iter();
        self.filter.matches(entry)
            && (self.groups.is_empty() || groups.any(|group| matches_any(&self.groups, group)))
    }

    /// See [`Pairs::add_wait`].
    pub(super) fn add_wait(&mut self, time: Duration) {
        if let Some(pairs) = &mut self.pairs {
            pairs.add_wait(time);
        }
    }

    /// Turns on the inference of the CRD's rejections, if `decisions` has `rejected`. If it has
    /// `found` too, the records of those requests are selected anyway, and nothing is inferred.
    pub(crate) fn add_crd_rejections(&mut self, decisions: &[Decision]) {
        if decisions.contains(&Decision::Rejected) && !decisions.contains(&Decision::Found) {
            self.pairs = Some(Pairs::new(Timestamp::now()));
        }
    }

    /// Returns the record if the filter matches.
    pub(crate) fn select(&mut self, recorded: Recorded) -> Option<Recorded> {
        let selected = self.matches(&recorded.entry);
        let Some(pairs) = &mut self.pairs else { return selected.then_some(recorded) };

        // `Pairs::add` keeps a record with the decision `found`, and returns any other.
        let is_kept_by_pairs = recorded.entry.decision == Decision::Found;
        let copy = (selected && is_kept_by_pairs).then(|| recorded.clone());
        let passed_on = pairs.add(recorded);
        if selected { passed_on.or(copy) } else { None }
    }

    /// Returns a selected rejection by the CRD: an unpaired record of `/mutate`, whose decision is
    /// changed to `rejected`. The record's line still says `found`.
    pub(crate) fn next_crd_rejection(&mut self, which: Unpaired) -> Option<Recorded> {
        loop {
            let mut recorded = self.pairs.as_mut()?.next_unpaired(which)?;
            recorded.entry.decision = Decision::Rejected;
            if self.matches(&recorded.entry) {
                return Some(recorded);
            }
        }
    }
}
