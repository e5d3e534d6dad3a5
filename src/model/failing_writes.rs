//! The controller's writes to pods keep failing: the agents report faster than it writes, or a
//! policy rejects them. The status says so, and a deletion still ends.

use std::time::Duration;

use super::changes::{Change, REPLACE};
use super::incidents::Incident;
use super::pairs::{conclude, settle, until};
use super::run::Run;
use super::searches::{BOOTSTRAP, one};
use super::surroundings::begin;
use super::world::{SOURCE, World};
use crate::controller::plan::Write;
use crate::controller::reconcile::WriteError;
use crate::controller::sync_error::SyncErrorCode;
use crate::long::at_most;

/// Why the writes to pods fail.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum PodWrites {
    /// Each agent reports between the controller's read and its write.
    Outdated,
    Rejected,
}

impl World {
    pub(super) fn hinder_write(&mut self, at: usize, write: &Write) -> Result<(), WriteError> {
        if !matches!(write.code(), Some(SyncErrorCode::PatchPod | SyncErrorCode::ReplacePod)) {
            return Ok(());
        }

        match self.upkeep.pod_writes {
            Some(PodWrites::Rejected) => return Err(WriteError::Failed("denied".to_owned())),
            Some(PodWrites::Outdated) => {
                let site = &mut self.sites[at];
                for ordinal in site.pods.keys().copied().collect::<Vec<_>>() {
                    site.change_pod(ordinal);
                }
            }
            None => {}
        }
        Ok(())
    }
}

fn violations(run: &Run) -> String {
    conclude(run, "failing writes").err().unwrap_or_default()
}

/// The namespace of an Etcd is deleted, with the source that the Etcd has joined.
pub(super) fn delete_namespace(replicas: u32, fault: PodWrites, without: &'static str) -> String {
    let mut run = begin(&one(replicas.into(), replicas, None), without);
    assert!(settle(&mut run), "no cluster is joined");
    run.world.borrow_mut().upkeep.pod_writes = Some(fault);
    Incident::DeleteNamespace.happen(&mut run.world.borrow_mut());

    let deadline = run.world.borrow().now + Duration::from_mins(5);
    until(&mut run, |world| world.sites[0].is_gone || world.now > deadline);
    {
        let world = &mut *run.world.borrow_mut();
        let has_left = world.members(SOURCE).len() == replicas as usize;
        if !world.sites[0].is_gone {
            world.violation("the namespace stays".to_owned());
        } else if fault == PodWrites::Outdated && !has_left {
            world.violation("members are given up that could leave".to_owned());
        }
    }
    violations(&run)
}

/// A change needs a write to a pod. Once writes succeed again, the change ends.
fn change_cluster(change: Change, fault: PodWrites, without: &'static str) -> String {
    let mut run = begin(&BOOTSTRAP, without);
    assert!(settle(&mut run), "no cluster is formed");
    run.world.borrow_mut().upkeep.pod_writes = Some(fault);
    change.happen(&mut run.world.borrow_mut(), 0);

    let began = run.world.borrow().now;
    let mut claim = None;
    until(&mut run, |world| {
        let status = &world.sites[0].etcd.status;
        let conditions = status.conditions.iter().map(|condition| &condition.message);
        let mut messages = conditions.chain(status.active_operations().map(|it| &it.message));
        let step =
            messages.find(|it| it.contains("being replaced") || it.contains("being removed"));
        if step.is_some() && world.now > began + Duration::from_mins(1) {
            claim = step.cloned();
        }
        world.now > began + Duration::from_mins(4)
    });
    {
        let world = &mut *run.world.borrow_mut();
        if let Some(claim) = claim {
            world.violation(format!("a write that keeps failing is shown as a step: {claim}"));
        }
        if !world.sites[0].etcd.status.is_true("Stalled") {
            world.violation("a write that keeps failing is no stall".to_owned());
        }
        world.upkeep.pod_writes = None;
        world.upkeep.rejection_ended = Some(world.time());
    }

    if !settle(&mut run) {
        run.world.borrow_mut().violation("the change never ends".to_owned());
    }
    violations(&run)
}

#[test]
fn namespace_goes_although_writes_to_pods_fail() {
    for replicas in [1, 3].into_iter().take(at_most(1)) {
        for fault in [PodWrites::Outdated, PodWrites::Rejected] {
            assert_eq!(delete_namespace(replicas, fault, ""), "", "{replicas}, {fault:?}");
        }
    }
}

#[test]
fn write_that_keeps_failing_is_a_stall_and_no_step() {
    for change in [Change::Update, REPLACE].into_iter().take(at_most(1)) {
        for fault in [PodWrites::Outdated, PodWrites::Rejected].into_iter().take(at_most(1)) {
            assert_eq!(change_cluster(change, fault, ""), "", "{change:?}, {fault:?}");
        }
    }

    let found = change_cluster(Change::Update, PodWrites::Outdated, "CountConflicts");
    assert!(found.contains("is shown as a step") && found.contains("is no stall"), "{found}");
}
