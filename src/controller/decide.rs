//! The decision about an Etcd, as one pure function: facts in; status, steps and events out.

use serde_json::Value;

use super::observe::{Facts, MoreFacts, Observed};
use super::plan::{JobWrite, MergePatch, Plan, PodRequest, Step, VolumeWrite};
use super::render::Installation;
use super::secret::Secret;
use super::status::{EtcdEvent, events, status};
use crate::etcd::{Operation, OwnedStatus};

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
        // A watch may not have brought the last request of an operation yet.
        let stays = |before: &Operation| {
            let mut same = self.status.operations.iter().filter(|after| after.id == before.id);
            same.any(|after| after.is_active() && after.stage == before.stage)
        };
        let moves_on = |operation: &Operation| operation.is_active() && !stays(operation);
        self.status.bootstrap_attempt != before.bootstrap_attempt
            || before.operations.iter().any(moves_on)
            || self.steps.iter().any(Step::is_irreversible)
    }
}

/// A [`Decision`], with the writes that it has no place for.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Reconciliation {
    /// The status, the steps and the events.
    pub decision: Decision,
    /// The writes after the steps.
    pub requests: Vec<PodRequest>,
    /// The writes after those, by which members get other volumes.
    pub volumes: Vec<VolumeWrite>,
    /// Whether time alone can change the decision soon.
    pub has_deadline: bool,
    /// The Secrets that are written before the steps, in this order. A failure keeps the later ones from being written.
    pub secrets: Vec<Secret>,
    /// The Certificates of cert-manager that are applied.
    pub(super) certificates: Vec<Value>,
    /// Whether the pods get other TLS settings or credentials.
    pub(super) changes_security: bool,
    pub(super) verification: Option<JobWrite>,
    /// The write by which a source's member is stopped.
    pub(super) stop: Option<MergePatch>,
}

impl Reconciliation {
    /// Whether it must be the only such one, in all Etcds, from its fresh read to its last write.
    pub fn is_disruptive(&self) -> bool {
        self.decision.steps.iter().any(Step::is_disruptive)
            || self.requests.iter().any(PodRequest::is_disruptive)
            || self.stop.is_some()
    }

    /// Whether it must be decided by a fresh read of everything.
    pub fn is_irreversible(&self, before: &OwnedStatus) -> bool {
        self.is_disruptive()
            || !self.volumes.is_empty()
            || self.changes_security
            || self.decision.is_irreversible(before)
    }
}

/// Decides what is to be done about an Etcd, without its `EtcdOpsTasks`.
pub fn decide(facts: &Facts<'_>) -> Decision {
    reconcile(facts, &MoreFacts::default()).decision
}

/// Decides what is to be done about an Etcd.
pub fn reconcile(facts: &Facts<'_>, more: &MoreFacts) -> Reconciliation {
    reconcile_for(&Installation::default(), facts, more)
}

/// Decides what an installation does about an Etcd.
pub(super) fn reconcile_for(
    installation: &Installation,
    facts: &Facts<'_>,
    more: &MoreFacts,
) -> Reconciliation {
    if facts.etcd.is_terminating && !facts.etcd.has_finalizer() {
        let decision = Decision { status: facts.etcd.status.clone(), steps: Vec::new(), events: Vec::new() };
        let (requests, volumes, secrets, certificates) = Default::default();
        return Reconciliation {
            decision,
            requests,
            volumes,
            has_deadline: false,
            secrets,
            certificates,
            changes_security: false,
            verification: None,
            stop: None,
        };
    }
    Observed::with(facts, more, installation, |observed| {
        let plan = Plan::new(observed);
        let status = status(observed, &plan);
        let events = events(observed, &status, &plan);
        let has_deadline =
            plan.holds_evictions || plan.verification.is_running || plan.operations.active().next().is_some();
        Reconciliation {
            decision: Decision { status, steps: plan.steps, events },
            requests: plan.requests,
            volumes: plan.operations.volumes,
            has_deadline,
            secrets: plan.secrets.writes,
            certificates: plan.secrets.certificates,
            changes_security: observed.security.is_changed,
            verification: plan.verification.write,
            stop: plan.stop,
        }
    })
}
