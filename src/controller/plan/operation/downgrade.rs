//! `downgrade`: the cluster goes back by one minor of etcd, by etcd's own procedure.
//!
//! | stage | what happens |
//! |---|---|
//! | `Enable` | after a full snapshot, a member enables the downgrade, and all convert their data |
//! | `Replace` | the pod template gets the earlier image, and an ordinary rollout follows |
//! | `Cancel` | if the spec wants the later minor again, a member cancels the downgrade |

use jiff::{SignedDuration, Timestamp};
use serde::Deserialize;

use super::kind::{Fault, Kind, NOT_READY, Next, Stage, able, end_with, follow};
use crate::controller::etcd::Etcd;
use crate::controller::observe::retained_image::{DOWNGRADE, REPLACE, downgrade_target};
use crate::controller::observe::{Observed, SnapshotFirst, snapshot_task};
use crate::controller::plan::proposal::{Cost, Disruption, Priority, Proposal};
use crate::controller::render::Destination;
use crate::etcd::operation::State;
use crate::etcd::{Minor, Operation, OperationResult};
use crate::member::Action;

pub(super) const NAME: &str = DOWNGRADE;
const SNAPSHOT: &str = "Snapshot";
const ENABLE: &str = "Enable";
const CANCEL: &str = "Cancel";

/// Seconds for the rollout. Until it ends, the former image in the spec takes the downgrade back.
const ROLLOUT: u64 = 7 * 24 * 3600;

#[derive(Debug, Deserialize)]
pub(super) struct Downgrade {}

impl Kind for Downgrade {
    fn describe(&self) -> String {
        "after a full snapshot, the members convert their data, and restart with the earlier minor in spec.etcd.image".to_owned()
    }

    fn admit(&self, etcd: &Etcd) -> Result<(), Fault> {
        if !matches!(Destination::of(etcd), Destination::Store(..)) {
            return Err(Fault::new(
                "ERR_BACKUP_NOT_ENABLED",
                "a snapshot must come first: name a store in spec.backup.store".to_owned(),
            ));
        }
        let shared = || {
            format!(
                "the cluster has members of others, which would stay behind: {}",
                etcd.status.other_voters.join(", ")
            )
        };
        etcd.status
            .other_voters
            .is_empty()
            .then_some(())
            .ok_or_else(|| Fault::new("ERR_SHARED_CLUSTER", shared()))
    }

    fn committed(&self, operation: &Operation) -> Option<String> {
        operation
            .stage
            .as_ref()
            .map(|_| "etcd's downgrade is enabled: to take it back, write the former image".to_owned())
    }

    fn next<'a>(&self, observed: &Observed<'a>, operation: &Operation, earlier: &[Operation]) -> Next<'a> {
        if let Some(first) = earlier.iter().find(|other| other.is_active() && other.kind == NAME) {
            return Next::Waits(format!("{} is carried out first", first.title()));
        }
        // The first result keeps the minor, since the spec may change again.
        let Some(minor) = operation
            .results_of(SNAPSHOT)
            .find_map(|result| Minor::of_version(result.message.rsplit(' ').next()?))
        else {
            return snapshot(observed, operation, earlier);
        };
        let is_wanted = observed.settings.image(observed.etcd).and_then(Minor::of_image) == Some(minor);
        if operation.stage.is_none() && !is_wanted {
            return Next::Failed(Fault::new(
                "ERR_CANCELLED",
                format!("the spec doesn't want etcd {minor} any more"),
            ));
        }
        let Some(enabled) = operation.results_of(ENABLE).next() else {
            return ask(observed, operation, ENABLE, Action::EnableDowngrade { minor: minor.to_string() });
        };
        if enabled.failed || !is_wanted || operation.stage.as_deref() == Some(CANCEL) {
            return match operation.results_of(CANCEL).next() {
                None => ask(observed, operation, CANCEL, Action::CancelDowngrade),
                Some(_) if enabled.failed => end_with(enabled),
                Some(cancelled) if cancelled.failed => end_with(cancelled),
                Some(_) => {
                    Next::Failed(Fault::new("ERR_CANCELLED", "the downgrade was taken back".to_owned()))
                }
            };
        }
        let is_done = |ordinal: &u32| {
            observed.pod(*ordinal).is_some_and(|pod| pod.proves_quorum() && pod.minor() == Some(minor))
        };
        let (done, all) = ((0..observed.wanted).filter(is_done).count(), observed.wanted);
        if all > 0 && u32::try_from(done) == Ok(all) {
            return Next::Succeeded(format!("all members run etcd {minor}"));
        }
        Next::Enter(
            Stage::new(REPLACE, None, format!("{done} of {all} members run etcd {minor}")).within(ROLLOUT),
            None,
        )
    }
}

/// Waits for the snapshot that precedes each change of the minor. Unlike an update, a downgrade doesn't go on without it.
fn snapshot<'a>(observed: &Observed<'a>, operation: &Operation, earlier: &[Operation]) -> Next<'a> {
    let Some(minor) = downgrade_target(observed) else {
        let message = "no downgrade is due: set spec.etcd.allowDowngrade, and an image of the minor before";
        return Next::Failed(Fault::new(NOT_READY, message.to_owned()));
    };
    if let Some(why) = observed.snapshot_first.as_ref().and_then(SnapshotFirst::why) {
        return Next::Waits(why);
    }
    let name = snapshot_task(observed.etcd, &format!("before-etcd-{minor}"));
    let task = observed.more.tasks.iter().flatten().find(|task| task.name == name);
    let is_made_up_for = earlier.iter().any(|other| {
        other.kind == super::snapshot::NAME
            && other.is(State::Succeeded)
            && other.requested_at >= operation.requested_at
    });
    match task {
        _ if is_made_up_for || observed.ops_tasks.is_none() => {}
        Some(task) if task.state() == Some(State::Succeeded) => {}
        Some(task) => {
            return Next::Waits(format!(
                "there is no snapshot: {}; run etcd-warden backup now",
                task.message()
            ));
        }
        None => {
            return Next::Waits("no member can take a snapshot: see the condition BackupReady".to_owned());
        }
    }
    let message = format!("nothing else precedes the downgrade to {minor}");
    Next::Note(OperationResult { stage: SNAPSHOT.to_owned(), member: String::new(), message, failed: false })
}

fn ask<'a>(observed: &Observed<'a>, operation: &Operation, stage: &'static str, action: Action) -> Next<'a> {
    let occasion = format!("{}, {stage}", operation.occasion());
    if let Some(next) = follow(observed, operation, stage, &occasion) {
        return next;
    }
    let Some(pod) = able(observed).max_by_key(|pod| pod.minor()) else {
        return Next::Waits("no member has a quorum".to_owned());
    };
    // All members must answer to convert their data. One that is down may wait for the cancellation.
    let cost = if stage == ENABLE { Cost::Voter } else { Cost::Turn };
    let message = format!("{} is asked to {} the downgrade", pod.name, stage.to_lowercase());
    let stage = Stage::new(stage, Some(observed.etcd.member(pod.ordinal)), message);
    Next::Propose(stage, Proposal::new(Disruption::Task(pod, occasion, action), cost, Priority::Operation))
}

/// Names the task for the snapshot that is due after a downgrade: the earlier etcd may not read those from before.
pub(in crate::controller::plan) fn snapshot_after_downgrade(observed: &Observed<'_>) -> Option<String> {
    let last = observed.etcd.status.operations.iter().rfind(|operation| operation.kind == NAME)?;
    let ended: Timestamp = last.ended_at.as_ref().filter(|_| last.is(State::Succeeded))?.parse().ok()?;
    let name = snapshot_task(observed.etcd, "after-downgrade");
    let is_recent = observed.now.duration_since(ended) < SignedDuration::from_mins(10);
    (is_recent && observed.wanted > 0 && !observed.ops_tasks?.contains_key(&name)).then_some(name)
}
