//! Reads the conditions of Kubernetes' objects without a copy.

use serde::Deserialize;
use serde_json::Value;

use crate::etcd::ConditionStatus;
use crate::etcd::raw::{at, items_of};

/// A condition in the status of any object.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct RawCondition<'a> {
    pub(crate) status: &'a str,
    pub(crate) reason: Option<&'a str>,
    pub(crate) message: Option<&'a str>,
    pub(crate) last_transition_time: Option<&'a str>,
    pub(crate) observed_generation: Option<i64>,
}

impl<'a> RawCondition<'a> {
    /// Finds the condition of a type.
    pub(crate) fn find(object: &'a Value, kind: &str) -> Option<Self> {
        let found =
            items_of(at(object, "status.conditions")).iter().find(|found| found["type"] == kind)?;
        Self::deserialize(found).ok()
    }

    pub(crate) fn is_true(&self) -> bool {
        self.status == ConditionStatus::True.into_str()
    }
}
