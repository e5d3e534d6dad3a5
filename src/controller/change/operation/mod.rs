//! Operations: what is requested of a cluster once, by an `EtcdOpsTask`, an annotation, a schedule,
//! an alarm or the spec.
//!
//! Each kind of operation has one file and one row of [`KINDS`]. A kind decides the next step from
//! the observed state, and from the record in `status.operations`, which is written before each
//! step. So any controller can go on after a crash.
//!
//! The record is in the Etcd, so that one conditional write stores stage and deadline. A task's own
//! status is a copy.

mod authenticate;
mod compact;
mod defragment;
mod discard;
mod downgrade;
mod kind;
mod lead;
mod records;
mod recover;
mod remedy;
mod replace_member;
mod replace_volumes;
mod restart;
mod restore;
mod revert;
mod rotate_ca;
mod snapshot;
mod sources;
mod succession;

use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::controller::etcd::Etcd;
use crate::controller::observe::{Observed, replacement};
use crate::controller::ops_task::OpsTask;
use crate::controller::plan::{Plan, Progress};
use crate::controller::way_out::{Edit, Stall, WayOut};
use crate::etcd::operation::{OpStage, OpState};
use crate::etcd::{Operation, OwnedStatus};
use kind::OperationKind;

pub(crate) use authenticate::{
    NAME as SYNC_AUTHENTICATION, authentication_revision, pending_authentication,
};
pub(super) use authenticate::{authentication, shape_users};
pub(crate) use defragment::NAME as DEFRAGMENTATION;
pub(crate) use kind::{NO_MEMBER, OperationError};
pub(super) use records::advance;
pub(crate) use records::preflight;
pub(crate) use remedy::Remedy;
pub(crate) use revert::NAME as REVERT;
pub(super) use rotate_ca::CaRotation;
pub(crate) use sources::{annotation_of, time_to_next_request, unusable_requests};
pub(crate) use succession::rival::check_rivals_in_status;

/// Reads the parameters of a kind.
type ReadParameters = fn(&Value) -> serde_json::Result<Box<dyn OperationKind>>;

/// Every kind of operation, by its name in `spec.config` of an `EtcdOpsTask`.
const KINDS: &[(&str, ReadParameters)] = &[
    (compact::NAME, read::<compact::Compact>),
    (defragment::NAME, read::<defragment::Defragment>),
    (discard::NAME, read::<discard::Discard>),
    (downgrade::NAME, read::<downgrade::Downgrade>),
    (lead::NAME, read::<lead::Lead>),
    (snapshot::NAME, read::<snapshot::TakeSnapshot>),
    (recover::NAME, read::<recover::Recover>),
    (replace_member::NAME, read::<replace_member::ReplaceMember>),
    (replace_volumes::NAME, read::<replace_volumes::ReplaceVolumes>),
    (replacement::RESCUE_VOLUMES, read::<replace_volumes::RescueVolumes>),
    (restart::NAME, read::<restart::Restart>),
    (restore::NAME, read::<restore::Restore>),
    (revert::NAME, read::<revert::Revert>),
    (rotate_ca::NAME, read::<rotate_ca::RotateCa>),
    (authenticate::NAME, read::<authenticate::SyncAuthentication>),
];

fn read<K: OperationKind + DeserializeOwned + 'static>(
    parameters: &Value,
) -> serde_json::Result<Box<dyn OperationKind>> {
    Ok(Box::new(K::deserialize(parameters)?))
}

/// Lists the names of all kinds of operations.
pub(crate) fn operation_kinds() -> impl Iterator<Item = &'static str> {
    KINDS.iter().map(|(name, _)| *name)
}

/// The request for an operation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct OpRequest {
    /// The name of the operation's kind.
    pub(crate) kind: String,
    pub(crate) parameters: Value,
}

impl OpRequest {
    pub(crate) fn new(kind: &str, parameters: Value) -> Self {
        Self { kind: kind.to_owned(), parameters }
    }

    pub(crate) fn from_task(task: &OpsTask) -> Self {
        let (kind, parameters) = task.spec.config.clone().into_iter().next().unwrap_or_default();
        Self { kind, parameters }
    }

    fn from_operation(operation: &Operation) -> Self {
        Self::new(&operation.kind, serde_json::from_str(&operation.parameters).unwrap_or_default())
    }

    fn read(&self) -> Result<Box<dyn OperationKind>, OperationError> {
        let unsupported = |why: String| OperationError::new("ERR_UNSUPPORTED_TASK", why);
        let Some((name, read_parameters)) = KINDS.iter().find(|(name, _)| *name == self.kind)
        else {
            let known = operation_kinds().collect::<Vec<_>>().join(", ");
            return Err(unsupported(format!(
                "spec.config has {:?}: write one of {known}",
                self.kind
            )));
        };

        read_parameters(&self.parameters)
            .map_err(|error| unsupported(format!("spec.config.{name} can't be read: {error}")))
    }

    /// Whether the operation replaces the cluster by a new one.
    pub(crate) fn is_succession(&self) -> bool {
        self.read().is_ok_and(|kind| kind.is_succession())
    }

    /// Checks that the operation is possible for an Etcd, and returns what would happen.
    pub(crate) fn admit(&self, etcd: &Etcd) -> Result<String, OperationError> {
        // During a scale-in, the members that have yet to leave keep their pods.
        let replicas = etcd.spec.replicas;
        self.admit_with(
            etcd,
            if replicas == 0 { 0 } else { replicas.max(etcd.pods_of_known_members()) },
        )
    }

    fn admit_with(&self, etcd: &Etcd, pods: u32) -> Result<String, OperationError> {
        let kind = self.read()?;
        kind::admit(&*kind, etcd, pods)?;
        Ok(kind.describe())
    }
}

/// Sets the number of members, and the access to a backup, that the running operations need.
pub(super) fn shape(observed: &mut Observed) {
    let etcd = &observed.inputs.etcd;
    let succession = observed.inputs.succession();
    let replacing_volumes = replacement::find_replacement(etcd)
        .filter(|operation| operation.is_at(&[OpStage::Spare, OpStage::Remove, OpStage::Join]));
    let has_spare =
        replacing_volumes.is_some_and(|operation| replacement::needs_spare(etcd, operation));
    let spare_members = u32::from(has_spare && etcd.spec.replicas > 0 && !etcd.is_terminating);
    let during_succession =
        succession::unstoppable_pods(observed).or_else(|| observed.inputs.succession_pod_count());
    let members = during_succession.unwrap_or(etcd.spec.replicas + spare_members);
    let restores = succession.is_some_and(|succession| {
        succession.operation.kind == restore::NAME
            && succession.operation.is_at(&[OpStage::Prepare])
    });

    observed.target.resize(members);
    observed.target.restores |= restores;
    observed.is_being_replaced = succession::rival::is_being_replaced(observed);
}

/// Whether an operation is running, and counts as maintenance in the status. A restart counts as an
/// update instead, and a snapshot disrupts nothing.
pub(crate) fn is_maintenance(operation: &Operation) -> bool {
    operation.is(OpState::InProgress)
        && ![restart::NAME, snapshot::NAME].contains(&operation.kind.as_str())
}

/// Returns the progress of the active operation that matters most: a stalled operation, or else
/// maintenance, or else the oldest.
pub(super) fn progress(plan: &Plan) -> Progress {
    let stall = |operation: &Operation| plan.stalled_operations.get(&operation.id);
    let first = plan
        .status
        .active_operations()
        .min_by_key(|operation| (stall(operation).is_none(), !is_maintenance(operation)));
    let message = |operation: &Operation| format!("{}: {}", operation.title(), operation.message);
    match first {
        None => Progress::Done,
        Some(operation) if let Some(stall) = stall(operation) => {
            stall.clone().with_preface(&format!("{}: ", operation.title())).into()
        }
        Some(operation) if is_maintenance(operation) => Progress::Working(message(operation)),
        Some(operation) => Progress::Waits(message(operation)),
    }
}

/// Says how far the operations are that give members other pods or volumes.
pub(super) fn replacement(observed: &Observed, plan: &Plan) -> Progress {
    if let Some(restart) =
        plan.status.latest_operation(restart::NAME).filter(|restart| restart.is_active())
    {
        return Progress::Working(format!("a restart was requested: {}", restart.message));
    }
    match plan.status.latest_operation(replace_volumes::NAME) {
        Some(last) if last.is_active() || observed.wants_other_volumes() => {
            let message = format!("the volumes are replaced ({}): {}", last.state, last.message);
            if last.is_active() {
                return Progress::Working(message);
            }
            // The operation has ended, and the volumes still differ from the spec.
            let correct = WayOut::edit(&observed.inputs.etcd, Edit::Correct("spec.storageClass"))
                .saying("Correct that, or set spec.storageClass and spec.storageCapacity back");
            Stall::new(message, correct).into()
        }
        _ => Progress::Done,
    }
}

/// Says what a person has to do about deleted PVCs, unless an operation moves their data.
pub(super) fn rescue(observed: &Observed, plan: &Plan) -> Progress {
    let is_requested =
        plan.status.latest_operation(replacement::RESCUE_VOLUMES).is_some_and(Operation::is_active);
    match observed.explain_deleted_claims() {
        Some(why) if !is_requested => Progress::Stalled(why),
        _ => Progress::Done,
    }
}

/// Whether all members have deleted their data of a former cluster.
pub(super) fn has_discarded(status: &OwnedStatus, cluster: &str) -> bool {
    let mut done = status
        .operations
        .iter()
        .filter(|operation| operation.kind == discard::NAME && operation.is(OpState::Succeeded));
    done.any(|operation| operation.parameter("cluster").as_deref() == Some(cluster))
}

/// An operation has taken a step that can't be undone. Each kind of operation describes its own
/// step.
#[derive(Debug, thiserror::Error)]
#[error("{step}")]
pub(crate) struct Committed {
    step: String,
}

/// Checks that an operation can still be cancelled.
pub(crate) fn check_cancellable(operation: &Operation) -> Result<(), Committed> {
    let Ok(kind) = OpRequest::from_operation(operation).read() else { return Ok(()) };
    kind.committed(operation).map_or(Ok(()), |step| Err(Committed { step }))
}

/// Whether the step that forbids a cancellation may still have no effect. The controller then
/// cancels after all.
pub(crate) fn is_commit_uncertain(operation: &Operation) -> bool {
    OpRequest::from_operation(operation)
        .read()
        .is_ok_and(|kind| kind.is_commit_uncertain(operation))
}
