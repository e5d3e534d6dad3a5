//! The decision about an Etcd, as one pure function: facts in; status, steps and events out.

use super::observe::{Facts, Observed};
use super::plan::{Plan, Step};
use super::render::Installation;
use super::status::{EtcdEvent, events, status};
use crate::etcd::OwnedStatus;

/// What the controller writes.
#[derive(Clone, Debug, PartialEq)]
pub struct Decision {
    /// The status. It is written before the steps are taken, since it records an attempt to bootstrap.
    pub status: OwnedStatus,
    /// The writes, in their order.
    pub steps: Vec<Step>,
    /// The events.
    pub events: Vec<EtcdEvent>,
}

impl Decision {
    /// Whether something in it can't be taken back, such as a new attempt to bootstrap. It is then decided again, by a fresh
    /// read of everything.
    pub fn is_irreversible(&self, before: &OwnedStatus) -> bool {
        self.status.bootstrap_attempt != before.bootstrap_attempt
            || self.steps.iter().any(Step::is_irreversible)
    }
}

/// Decides what is to be done about an Etcd.
pub fn decide(facts: &Facts<'_>) -> Decision {
    decide_for(&Installation::default(), facts)
}

/// Decides what an installation does about an Etcd.
pub(super) fn decide_for(installation: &Installation, facts: &Facts<'_>) -> Decision {
    let before = &facts.etcd.status;
    if facts.etcd.is_terminating && !facts.etcd.has_finalizer() {
        return Decision { status: before.clone(), steps: Vec::new(), events: Vec::new() };
    }
    Observed::with(facts, installation, |observed| {
        let plan = Plan::new(observed);
        let status = status(observed, &plan);
        let events = events(observed, &status, &plan);
        Decision { status, steps: plan.steps, events }
    })
}
