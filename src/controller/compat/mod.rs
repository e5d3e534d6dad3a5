//! The released way to call the decision, as adapters. The controller doesn't use the adapters.
#![deprecated = "the controller's decision isn't part of the library's future API"]
#![allow(deprecated, reason = "adapters use each other")]

mod facts;
mod observed;
mod step;

use super::decide::{Reconciled, moves_on};
use super::plan::{Risk, Write};
use super::render::Hold;
use super::secret::Secret;
use super::status::EtcdEvent;
use crate::controller::kind::Kind;
use crate::etcd::OwnedStatus;
use crate::member::format::encode;
use crate::member::{Action, ActionRequest, SNAPSHOT_REQUEST, TASK_REQUEST, TaskRequest};

pub use facts::{Facts, MoreFacts};
pub use observed::{Claim, ClaimFacts, KnownTask, Neighbour, Pod, PodFacts, RelatedEtcd};
pub use step::{PodRequest, Step, VolumeWrite};

/// What the controller writes.
#[derive(Clone, Debug, PartialEq)]
pub struct Decision {
    /// The status, which is written before the steps are taken, since the status records an attempt
    /// to bootstrap.
    pub status: OwnedStatus,
    /// The writes, in the order in which they are sent.
    pub steps: Vec<Step>,
    /// The events.
    pub events: Vec<EtcdEvent>,
}

impl Decision {
    /// Whether the decision has a part that can't be undone, such as a new attempt to bootstrap.
    /// The decision is then repeated after a fresh read of everything.
    pub fn is_irreversible(&self, before: &OwnedStatus) -> bool {
        moves_on(before, &self.status) || self.steps.iter().any(Step::is_irreversible)
    }
}

/// A [`Decision`], with the writes that a [`Decision`] has no field for.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Reconciliation {
    /// The status, the steps and the events.
    pub decision: Decision,
    /// The writes after the steps.
    pub requests: Vec<PodRequest>,
    /// The last writes, which give members other volumes.
    pub volumes: Vec<VolumeWrite>,
    /// Whether time alone can change the decision soon.
    pub has_deadline: bool,
    /// The Secrets that are written before the steps, in this order. After a failure, no further
    /// Secret is written.
    pub secrets: Vec<Secret>,
    risk: Risk,
}

impl Reconciliation {
    /// Whether no other disruptive reconciliation may run, in any Etcd, from this reconciliation's
    /// fresh read to its last write.
    pub fn is_disruptive(&self) -> bool {
        self.risk == Risk::Disruptive
    }

    /// Whether the reconciliation must be decided by a fresh read of everything.
    pub fn is_irreversible(&self, before: &OwnedStatus) -> bool {
        self.risk > Risk::Reversible || self.decision.is_irreversible(before)
    }
}

/// Decides what is to be done about an Etcd, without its `EtcdOpsTasks`.
pub fn decide(facts: &Facts<'_>) -> Decision {
    reconcile(facts, &MoreFacts::default()).decision
}

/// Decides what is to be done about an Etcd.
pub fn reconcile(facts: &Facts<'_>, more: &MoreFacts) -> Reconciliation {
    let Reconciled { status, writes, events, risk, .. } =
        super::decide::decide(facts.with(more.clone()));
    let budget = writes.iter().rev().find_map(|write| match write {
        Write::Apply { kind: Kind::PodDisruptionBudget, object, .. } => Some(object),
        _ => None,
    });
    let budget =
        budget.or_else(|| Some(&facts.object(Kind::PodDisruptionBudget, &facts.etcd.name)?.object));
    let has_deadline = budget.is_some_and(|budget| Hold::from_budget(budget) != Hold::None)
        || status.active_operations().next().is_some();
    let mut all = Reconciliation {
        decision: Decision { status, steps: Vec::new(), events },
        requests: Vec::new(),
        volumes: Vec::new(),
        has_deadline,
        secrets: Vec::new(),
        risk,
    };

    for write in writes {
        all.push(write);
    }
    all
}

impl Reconciliation {
    fn push(&mut self, write: Write) {
        let mut request =
            |pod, annotation, value| self.requests.push(PodRequest { pod, annotation, value });
        self.decision.steps.push(match write {
            Write::AddFinalizer => Step::AddFinalizer,
            Write::RemoveFinalizer => Step::RemoveFinalizer,
            Write::ClearQuorumLossPermission => Step::ClearQuorumLossPermission,
            Write::Apply { kind, name, uid, object } => Step::Apply { kind, name, uid, object },
            Write::Hibernate { name, uid, object } => {
                Step::Apply { kind: Kind::StatefulSet, name, uid: Some(uid), object }
            }
            Write::Delete { kind, name, uid } => Step::Delete { kind, name, uid },
            Write::RecordCluster(cluster) => Step::RecordCluster(cluster),
            Write::ReplacePod { pod, because } => Step::ReplacePod { pod, because },
            Write::ResizePod { pod, containers } => Step::ResizePod { pod, containers },
            Write::MarkRevision(pod, revision) => Step::MarkRevision(pod, revision),
            Write::GrowVolume { ordinal, claim, size } => Step::GrowVolume { ordinal, claim, size },
            Write::GrantBootstrap(pod, permit) => Step::GrantBootstrap(pod, permit),
            Write::RevokeBootstrap(pod) => Step::RevokeBootstrap(pod),
            Write::RequestRemoval(pod, request) => Step::RequestRemoval(pod, request),
            Write::RequestEviction(pod, request) => Step::RequestEviction(pod, request),
            Write::RevokeRequests(pod) => Step::RevokeRequests(pod),
            Write::CreateOpsTask(name) => Step::CreateOpsTask(name),
            Write::RequestTask(pod, ActionRequest { occasion, task: Action::Task(task) }) => {
                Step::RequestTask(pod, TaskRequest { occasion, task })
            }
            Write::RequestTask(pod, task) => {
                return request(pod, TASK_REQUEST, Some(encode(&task)));
            }
            Write::RevokeTask(pod) => return request(pod, TASK_REQUEST, None),
            Write::RequestSnapshot(pod, snapshot) => {
                return request(pod, SNAPSHOT_REQUEST, snapshot.as_ref().map(encode));
            }
            Write::DeleteClaim { claim, pod, .. } => {
                return self.volumes.push(VolumeWrite::DeleteClaim { claim, pod });
            }
            Write::OrphanPods { uid, successor } => {
                return self
                    .volumes
                    .extend(successor.map(|object| VolumeWrite::RenewStatefulSet { uid, object }));
            }
            Write::PutSecret(secret) => return self.secrets.push(secret),
            // No released type has these writes.
            Write::StopSource(..)
            | Write::HandOver(_)
            | Write::Adopt(..)
            | Write::RecordStatus { .. }
            | Write::ApplyCertificate(_)
            | Write::ApplyJob(..)
            | Write::DeleteJob(_) => return,
        });
    }
}
