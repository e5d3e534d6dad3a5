//! `downgrade`: the cluster goes back by one minor of etcd, by etcd's own procedure.
//!
//! | stage | what happens |
//! |---|---|
//! | `Enable` | after a full snapshot, a member enables the downgrade, and all convert their data |
//! | `Replace` | the pod template gets the earlier image, and an ordinary rollout follows |
//! | `Cancel` | if the spec wants the later minor again, a member cancels the downgrade |

use jiff::{SignedDuration, Timestamp};
use serde::Deserialize;

use super::kind::{
    NOT_READY, Next, OperationError, OperationKind, SHARED, StageEntry, available_pods, end_with,
    follow_task,
};
use crate::base::member::Task;
use crate::controller::change::image::DOWNGRADE;
use crate::controller::change::minor::downgrade_target;
use crate::controller::change::snapshot_first::{awaited_snapshot, snapshot_task};
use crate::controller::etcd::Etcd;
use crate::controller::observe::Observed;
use crate::controller::ops_task::TASKS;
use crate::controller::plan::{Cost, Priority, Proposal, Write};
use crate::controller::render::Destination;
use crate::controller::safeguard::Safeguard;
use crate::etcd::operation::{OpStage, OpState};
use crate::etcd::{Minor, Operation};

pub(super) const NAME: &str = DOWNGRADE;
/// The parameter that holds the earlier minor version, once the snapshot is taken.
const MINOR_PARAMETER: &str = "minor";

/// Time limit of the rollout. Until the rollout ends, a person can cancel the downgrade by writing
/// the later image into the spec again.
const ROLLOUT_SECONDS: u64 = 7 * 24 * 3600;

#[derive(Debug, Deserialize)]
pub(super) struct Downgrade {}

impl OperationKind for Downgrade {
    fn describe(&self) -> String {
        "after a full snapshot, the members convert their data, and restart with the earlier minor \
         in spec.etcd.image"
            .to_owned()
    }

    fn admit(&self, etcd: &Etcd, _: u32) -> Result<(), OperationError> {
        if !matches!(Destination::from_etcd(etcd), Destination::Store(..)) {
            let why = "a snapshot must come first: name a store in spec.backup.store";
            return Err(OperationError::new("ERR_BACKUP_NOT_ENABLED", why));
        }
        if !etcd.status.other_voters.is_empty() {
            let others = etcd.status.other_voters.join(", ");
            let why =
                format!("the cluster has members of others, which would stay behind: {others}");
            return Err(OperationError::new(SHARED, why));
        }

        Ok(())
    }

    fn committed(&self, operation: &Operation) -> Option<String> {
        let why = "etcd's downgrade is enabled: to take it back, write the former image";
        operation.stage.is_some().then(|| why.to_owned())
    }

    fn next(&self, observed: &Observed, operation: &Operation, earlier: &[Operation]) -> Next {
        if let Some(first) = earlier.iter().find(|other| other.is_active() && other.kind == NAME) {
            return Next::Waits(format!("{} is carried out first", first.title()));
        }
        let Some(minor) = recorded_minor(operation) else {
            return await_snapshot(observed, operation);
        };

        let is_wanted = observed.wanted_image().and_then(Minor::of_image) == Some(minor);
        if operation.stage.is_none() && !is_wanted {
            let why = format!("the spec doesn't want etcd {minor} any more");
            return Next::Failed(OperationError::new("ERR_CANCELLED", why));
        }
        let Some(enabling) = operation.results_of(OpStage::Enable).next() else {
            let task = Task::EnableDowngrade { minor: minor.to_string() };
            return request_task(observed, operation, OpStage::Enable, task);
        };
        let must_cancel =
            enabling.failed || !is_wanted || operation.stage() == Some(OpStage::Cancel);
        if must_cancel {
            return match operation.results_of(OpStage::Cancel).next() {
                None => request_task(observed, operation, OpStage::Cancel, Task::CancelDowngrade),
                Some(_) if enabling.failed => end_with(enabling),
                Some(cancelled) if cancelled.failed => end_with(cancelled),
                Some(_) => Next::Failed(OperationError::new(
                    "ERR_CANCELLED",
                    "the downgrade was taken back",
                )),
            };
        }

        let pods = (0..observed.target.members).filter_map(|ordinal| observed.inputs.pod(ordinal));
        let done = pods.filter(|pod| pod.proves_quorum() && pod.minor() == Some(minor)).count();

        let all = observed.target.members;
        if all > 0 && u32::try_from(done) == Ok(all) {
            return Next::Succeeded(format!("all members run etcd {minor}"));
        }

        let message = format!("{done} of {all} members run etcd {minor}");
        Next::Enter(StageEntry::for_cluster(OpStage::Replace, message).within(ROLLOUT_SECONDS))
    }
}

/// Returns the minor that an operation goes back to. The spec may have changed again.
fn recorded_minor(operation: &Operation) -> Option<Minor> {
    Minor::of_version(&operation.parameter(MINOR_PARAMETER)?)
}

/// Waits for the snapshot that precedes each change of the minor version. Unlike an update, a
/// downgrade never skips the snapshot.
fn await_snapshot(observed: &Observed, operation: &Operation) -> Next {
    let Some(minor) = downgrade_target(observed) else {
        let message =
            "no downgrade is due: set spec.etcd.allowDowngrade, and an image of the minor before";
        return Next::Failed(OperationError::new(NOT_READY, message));
    };
    if let Some(why) = awaited_snapshot(observed) {
        return Next::Waits(why);
    }

    let name = snapshot_task(&observed.inputs.etcd, &format!("before-etcd-{minor}"));
    let task = observed.inputs.tasks.iter().flatten().find(|task| task.name == name);
    // Another snapshot counts too, if it was requested no earlier than the downgrade.
    let has_later_snapshot = observed.inputs.etcd.status.operations.iter().any(|other| {
        other.kind == super::snapshot::NAME
            && other.is(OpState::Succeeded)
            && other.requested_at >= operation.requested_at
    });

    // Storing the minor ends this wait: `next` then goes on to enable the downgrade.
    let store_minor = Next::Remember(MINOR_PARAMETER, minor.to_string());
    if has_later_snapshot || !Safeguard::DowngradeSnapshot.is_on() {
        return store_minor;
    }
    if observed.inputs.tasks.is_none() {
        return Next::Waits(format!(
            "a snapshot must come first, which needs the CRD {TASKS}: apply \
             manifests/crd/etcdopstasks.yaml"
        ));
    }
    let Some(task) = task else {
        return Next::Waits(
            "no member can take a snapshot: see the condition BackupReady".to_owned(),
        );
    };
    if task.state() != Some(OpState::Succeeded) {
        let why = task.message();
        return Next::Waits(format!("there is no snapshot: {why}; run etcd-warden backup now"));
    }

    store_minor
}

fn request_task(observed: &Observed, operation: &Operation, stage: OpStage, task: Task) -> Next {
    let request_id = format!("{}, {stage}", operation.request_id());
    if let Some(next) = follow_task(observed, operation, stage, &request_id) {
        return next;
    }
    let Some(pod) = available_pods(observed).max_by_key(|pod| pod.minor()) else {
        return Next::Waits("no member has a quorum".to_owned());
    };

    // All members must answer to convert their data, so `Enable` waits for healthy voters. `Cancel`
    // doesn't: a member may be down until the downgrade is cancelled.
    let cost = if stage == OpStage::Enable { Cost::Voter } else { Cost::Turn };
    let message =
        format!("{} is asked to {} the downgrade", pod.name, stage.to_string().to_lowercase());
    let stage = StageEntry::new(stage, Some(observed.inputs.etcd.member(pod.ordinal)), message);
    Next::Propose(
        stage,
        Proposal::new(Write::task(pod, request_id, task), cost, Priority::Operation),
    )
}

/// Names the task for the snapshot that is due after a downgrade: the earlier etcd may not read
/// older snapshots.
pub(crate) fn snapshot_after_downgrade(observed: &Observed) -> Option<String> {
    let inputs = &observed.inputs;
    let last = inputs.etcd.status.operations.iter().rfind(|operation| operation.kind == NAME)?;
    if !last.is(OpState::Succeeded) {
        return None;
    }

    let ended: Timestamp = last.ended_at.as_ref()?.parse().ok()?;
    let name = snapshot_task(&inputs.etcd, "after-downgrade");
    let is_recent = inputs.now.duration_since(ended) < SignedDuration::from_mins(10);
    let is_requested = inputs.tasks.as_ref()?.iter().any(|task| task.name == name);
    (is_recent && observed.target.members > 0 && !is_requested).then_some(name)
}
