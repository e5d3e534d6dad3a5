//! Compares recorded verdicts with those of the present rules. The field names are the format of
//! `audit replay --output json`.

use std::collections::BTreeMap;

use serde::Serialize;

use super::replay::{RemovedValueError, ReplayBlocker, Replayed, recorded_decision};
use crate::admin::audit::query::{Entry, Recorded};

/// How a verdict changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub(crate) enum VerdictChange {
    /// The request was rejected, and would be accepted now.
    #[serde(rename = "nowAccepted")]
    NowAccepted,
    /// The request was accepted, and would be rejected now.
    #[serde(rename = "nowRejected")]
    NowRejected,
    /// The request would still be rejected, but by other rules.
    #[serde(rename = "otherRules")]
    OtherRules,
}

/// Numbers of records, by the change of their verdict.
#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ChangeCounts {
    pub(crate) records: u64,
    pub(crate) same: u64,
    pub(crate) now_accepted: u64,
    pub(crate) now_rejected: u64,
    pub(crate) other_rules: u64,
    /// Records that can't be validated again, by the id of the reason.
    pub(crate) not_validated: BTreeMap<&'static str, u64>,
    /// The counts of `not_validated` by their type, without [`VALUE_REMOVED`].
    #[serde(skip)]
    pub(crate) missing: BTreeMap<ReplayBlocker, u64>,
}

/// Key in `notValidated` of the records whose decision may depend on a value that was removed from
/// the record.
pub(crate) const VALUE_REMOVED: &str = "valueRemoved";

/// A record whose verdict changed.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ChangedRecord<'e> {
    #[serde(skip)]
    pub(crate) entry: &'e Entry,
    pub(crate) time: &'e str,
    pub(crate) uid: &'e str,
    pub(crate) operation: String,
    pub(crate) namespace: &'e str,
    pub(crate) name: &'e str,
    pub(crate) user: &'e str,
    pub(crate) change: VerdictChange,
    /// Rules that only the recorded verdict names.
    pub(crate) gone: Vec<String>,
    /// Rules that only the present verdict names.
    pub(crate) new: Vec<String>,
}

impl ChangeCounts {
    /// Counts a record. Returns the difference if the verdict changed.
    pub(crate) fn add<'r>(
        &mut self,
        recorded: &'r Recorded,
        now: Result<Replayed, RemovedValueError>,
    ) -> Option<ChangedRecord<'r>> {
        self.records += 1;
        let Ok(now) = now else {
            *self.not_validated.entry(VALUE_REMOVED).or_default() += 1;
            return None;
        };

        let entry = &recorded.entry;
        match (recorded_decision(entry, &recorded.levels()), now) {
            (Replayed::NotValidated(missing), _) | (_, Replayed::NotValidated(missing)) => {
                *self.not_validated.entry(missing.id()).or_default() += 1;
                *self.missing.entry(missing).or_default() += 1;
                None
            }
            (then, now) if then == now => {
                self.same += 1;
                None
            }
            (Replayed::Rejected(then), Replayed::Rejected(now)) => {
                self.other_rules += 1;
                Some(ChangedRecord::new(entry, VerdictChange::OtherRules, &then, &now))
            }
            (Replayed::Rejected(then), Replayed::Accepted) => {
                self.now_accepted += 1;
                Some(ChangedRecord::new(entry, VerdictChange::NowAccepted, &then, &[]))
            }
            (Replayed::Accepted, Replayed::Rejected(now)) => {
                self.now_rejected += 1;
                Some(ChangedRecord::new(entry, VerdictChange::NowRejected, &[], &now))
            }
            // Not reached: the arm for equal verdicts has matched.
            (Replayed::Accepted, Replayed::Accepted) => None,
        }
    }
}

impl<'e> ChangedRecord<'e> {
    fn new(entry: &'e Entry, change: VerdictChange, then: &[String], now: &[String]) -> Self {
        Self {
            entry,
            time: &entry.time.text,
            uid: &entry.uid,
            operation: entry.operation(),
            namespace: &entry.object.namespace,
            name: &entry.object.name,
            user: &entry.user.name,
            change,
            gone: without(then, now),
            new: without(now, then),
        }
    }
}

/// Returns the rules that aren't among `excluded`.
fn without(rules: &[String], excluded: &[String]) -> Vec<String> {
    rules.iter().filter(|rule| !excluded.contains(rule)).cloned().collect()
}
