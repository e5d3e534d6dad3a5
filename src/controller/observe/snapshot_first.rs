//! The full snapshot that is taken before a hibernation, and before another minor of etcd. The change waits for it for a limited
//! time, and not at all if the members can't take it.

use serde_json::Value;

use super::facts::Facts;
use super::pod::Pod;
use super::retained_image::unreadable_log;
use crate::controller::etcd::Etcd;
use crate::controller::ops_task::{KnownTask, snapshot_time};
use crate::controller::problem::ProblemCode;
use crate::controller::render::{Destination, image};
use crate::etcd::Minor;

/// A full snapshot that is taken before a change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::controller) struct SnapshotFirst {
    /// Name of its `EtcdOpsTask`.
    pub(in crate::controller) task: String,
    /// Whether the task exists.
    pub(in crate::controller) is_requested: bool,
    /// Whether the change waits for it. It doesn't if the task can't be created.
    pub(super) is_awaited: bool,
    pub(super) change: Change,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Change {
    /// No member runs any more. There are so many now.
    Hibernation(u32),
    /// The members run this minor of etcd.
    Update(Minor),
}

impl SnapshotFirst {
    /// Returns the snapshot to take before the change that the spec asks for.
    pub(super) fn of(facts: &Facts<'_>) -> Option<Self> {
        let (etcd, tasks) = (facts.etcd, facts.ops_tasks?);
        if etcd.is_terminating || !matches!(Destination::of(etcd), Destination::Store(..)) {
            return None;
        }
        let change = Change::of(facts, &facts.stateful_set()?.object)?;
        let name = match change {
            Change::Hibernation(_) => "hibernation".to_owned(),
            Change::Update(minor) => format!("etcd-{minor}"),
        };
        let task = snapshot_task(etcd, &format!("before-{name}"));
        let (is_requested, is_awaited) = match tasks.get(&task) {
            Some(known) if known.has_ended || is_late(facts, known) => return None,
            Some(_) => (true, true),
            None if !facts.pods.iter().any(Pod::can_take_snapshot) => return None,
            None => (false, !facts.failures.iter().any(|failure| failure.code == ProblemCode::CreateOpsTask)),
        };
        Some(Self { task, is_requested, is_awaited, change })
    }

    /// Says what a change waits for.
    pub(in crate::controller) fn why(&self) -> Option<String> {
        let what = match self.change {
            Change::Hibernation(_) => "the hibernation".to_owned(),
            Change::Update(minor) => format!("the update to etcd {minor}"),
        };
        self.is_awaited.then(|| format!("a full snapshot is taken before {what}: EtcdOpsTask {}", self.task))
    }
}

/// Names the task for a snapshot on an occasion.
pub(in crate::controller) fn snapshot_task(etcd: &Etcd, occasion: &str) -> String {
    // The generation counts changes of the spec, so that a later hibernation has a snapshot of its own. So does a later Etcd.
    format!("{}-{occasion}-{}-{}", etcd.name, etcd.generation, etcd.uid.split('-').next().unwrap_or_default())
}

/// Whether a snapshot has taken longer than it may, perhaps since others are taken first.
fn is_late(facts: &Facts<'_>, task: &KnownTask) -> bool {
    let passed = facts.now.as_second().saturating_sub(task.created.as_second());
    u64::try_from(passed).is_ok_and(|passed| passed > snapshot_time(facts.etcd))
}

impl Change {
    fn of(facts: &Facts<'_>, set: &Value) -> Option<Self> {
        if facts.etcd.spec.replicas == 0 {
            let pods = set.pointer("/spec/replicas")?.as_u64()?;
            let pods = u32::try_from(pods).ok().filter(|pods| *pods > 0)?;
            // Members that are about to leave would be wanted again.
            return facts.config()?.wants(pods - 1).then_some(Self::Hibernation(pods));
        }
        let before = Minor::of_image(image(set)?)?;
        let after = Minor::of_image(facts.settings.image(facts.etcd)?)?;
        // The image stays until every log can be read, which may take days.
        (before != after && unreadable_log(facts, before, after).is_none()).then_some(Self::Update(after))
    }
}
