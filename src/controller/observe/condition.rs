//! Reads the conditions of Kubernetes' objects without a copy.

use serde::Deserialize;
use serde_json::Value;

use crate::etcd::ConditionStatus;
use crate::etcd::raw::{at, items_of};

/// A condition in the status of any object.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(in crate::controller) struct RawCondition<'a> {
    pub(in crate::controller) status: &'a str,
    pub(in crate::controller) reason: Option<&'a str>,
    pub(in crate::controller) message: Option<&'a str>,
    pub(in crate::controller) last_transition_time: Option<&'a str>,
    pub(in crate::controller) observed_generation: Option<i64>,
}

impl<'a> RawCondition<'a> {
    /// Finds the condition of a type.
    pub(in crate::controller) fn find(object: &'a Value, kind: &str) -> Option<Self> {
        let found =
            items_of(at(object, "status.conditions")).iter().find(|found| found["type"] == kind)?;
        Self::deserialize(found).ok()
    }

    pub(in crate::controller) fn is_true(&self) -> bool {
        self.status == ConditionStatus::True.into_str()
    }
}
