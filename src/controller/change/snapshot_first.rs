//! The full snapshot that precedes a hibernation, and a change of etcd's minor version. The change
//! waits for the snapshot for a limited time, and not at all if no member can take a snapshot.

use super::minor::why_minor_stays;
use crate::base::member::Volume;
use crate::controller::etcd::Etcd;
use crate::controller::observe::version::cluster_version;
use crate::controller::observe::{Inputs, Observed, Pod};
use crate::controller::ops_task::{OpsTask, snapshot_time};
use crate::controller::plan::{Plan, Progress, Write};
use crate::controller::render::Destination;
use crate::controller::sync_error::SyncErrorCode;
use crate::etcd::Minor;

/// A full snapshot that is taken before a change.
struct SnapshotFirst {
    /// The name of the snapshot's `EtcdOpsTask`.
    task: String,
    /// Whether the task exists.
    is_requested: bool,
    /// The message while the change waits for the snapshot. `None` if the task can't be created.
    wait: Option<String>,
}

pub(super) fn next(observed: &Observed, plan: &mut Plan) -> Progress {
    let Some(snapshot) = SnapshotFirst::find(observed) else { return Progress::Done };
    if !snapshot.is_requested {
        plan.write([Write::CreateOpsTask(snapshot.task)]);
    }
    snapshot.wait.map_or(Progress::Done, Progress::Waits)
}

/// Says for which snapshot a change waits.
pub(super) fn awaited_snapshot(observed: &Observed) -> Option<String> {
    SnapshotFirst::find(observed)?.wait
}

impl SnapshotFirst {
    /// Returns the snapshot to take before the change that the spec asks for.
    fn find(observed: &Observed) -> Option<Self> {
        let inputs = &observed.inputs;
        let etcd = &inputs.etcd;
        let tasks = inputs.tasks.as_ref()?;
        let has_store = matches!(Destination::from_etcd(etcd), Destination::Store(..));
        let succession_sets_pods = inputs.succession_pod_count().is_some();
        if etcd.is_terminating || succession_sets_pods || !has_store {
            return None;
        }

        let (purpose, what) = if etcd.spec.replicas > 0 {
            let minor = next_minor(observed)?;
            (format!("before-etcd-{minor}"), format!("the update to etcd {minor}"))
        } else if is_hibernating(inputs) {
            ("before-hibernation".to_owned(), "the hibernation".to_owned())
        } else {
            return None;
        };

        let task = snapshot_task(etcd, &purpose);
        let known = tasks.iter().find(|known| known.name == task);
        let may_succeed = match known {
            Some(known) => known.is_active() && !is_late(inputs, known),
            None => inputs.pods.iter().any(Pod::can_take_snapshot),
        };

        if !may_succeed {
            return None;
        }

        let is_requested = known.is_some();
        let is_awaited = is_requested || inputs.write_error(SyncErrorCode::CreateOpsTask).is_none();
        let wait = is_awaited
            .then(|| format!("a full snapshot is taken before {what}: EtcdOpsTask {task}"));
        Some(Self { task, is_requested, wait })
    }
}

/// Names the task for a snapshot with a purpose, such as `before-hibernation`.
pub(crate) fn snapshot_task(etcd: &Etcd, purpose: &str) -> String {
    // With the generation and the UID, a later hibernation and a later Etcd each get a snapshot of
    // their own.
    let uid = etcd.uid.split('-').next().unwrap_or_default();
    // After a succession, the new cluster needs a snapshot of its own, even in the same generation.
    let former = etcd.status.former_clusters.last().map(|former| format!("-{:.4}", former.id));
    format!("{}-{purpose}-{}-{uid}{}", etcd.name, etcd.generation, former.unwrap_or_default())
}

/// Whether a snapshot has exceeded its time limit, perhaps since other snapshots are taken first.
fn is_late(inputs: &Inputs, task: &OpsTask) -> bool {
    let passed = inputs.now.as_second().saturating_sub(task.created.as_second());
    u64::try_from(passed).is_ok_and(|passed| passed > snapshot_time(&inputs.etcd))
}

/// Whether the pods of the StatefulSet are to stop.
fn is_hibernating(inputs: &Inputs) -> bool {
    if inputs.stateful_set().is_none() {
        return false;
    }
    let Some(pods) = inputs.pods_to_stop() else { return false };
    // An unfinished scale-in comes first. A configuration without replicas would keep the members
    // that are about to leave.
    let last_ordinal = pods - 1;
    inputs.config().is_some_and(|config| config.wants(last_ordinal))
}

/// Returns the other minor of etcd that the members are about to run.
fn next_minor(observed: &Observed) -> Option<Minor> {
    let before = Minor::of_image(observed.inputs.present_image()?)?;
    let after = Minor::of_image(observed.wanted_image()?)?;
    // No snapshot is taken while the image stays for another reason, which may last for days.
    let is_due = unreadable_log(observed, before, after).is_none()
        && why_minor_stays(observed, before, after).is_none();
    (before != after && is_due).then_some(after)
}

/// Names a member whose WAL etcd of the version `after` can't read, or may not be able to read.
/// etcd 3.5 writes requests of the v2 API into its WAL, which [`Minor::WITHOUT_V2`] can't read.
pub(super) fn unreadable_log(observed: &Observed, before: Minor, after: Minor) -> Option<String> {
    // If the cluster has the version `after` already, its WALs are readable. A member with the
    // earlier image can't even start then, and so would never report.
    let has_run = cluster_version(observed).is_some_and(|version| version >= after);
    if !before.reads_v2() || after.reads_v2() || has_run {
        return None;
    }
    if observed.target.pods == 0 {
        return Some(
            "no member runs that could say whether its log can be read: set spec.replicas to the \
             number of members"
                .to_owned(),
        );
    }

    (0..observed.target.pods).find_map(|ordinal| {
        let name = observed.inputs.etcd.pod_name(ordinal);
        match observed.inputs.pod(ordinal).and_then(Pod::report) {
            // A member that joins again begins with a WAL that the later version can read.
            Some(report) if report.volume == Volume::Empty || report.holds_v2 == Some(false) => {
                None
            }
            Some(report) if report.holds_v2 == Some(true) => Some(format!(
                "the log of {name} holds what etcd 3.5 wrote, and etcd {} can't read that: the \
                 next snapshot takes its place, some {} writes (spec.etcd.snapshotCount) after \
                 etcd's last start or snapshot",
                Minor::WITHOUT_V2,
                observed.inputs.etcd.spec.etcd.snapshot_count,
            )),
            _ => Some(format!(
                "{name} has not reported yet whether etcd {} can read its log",
                Minor::WITHOUT_V2
            )),
        }
    })
}
