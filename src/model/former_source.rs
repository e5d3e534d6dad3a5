//! The source changes after the join: members leave or stop, and another cluster gets its address.
//!
//! That cluster has the same id or another one. No agent may believe its member list, or join it.

use super::pairs::{conclude, settle, until, until_quiet};
use super::run::{Fault, Run};
use super::searches::one;
use super::surroundings::begin;
use super::world::SOURCE;
use crate::base::member::ClusterId;

/// Returns the violations of a run.
fn violations(run: &Run) -> String {
    conclude(run, "a former source").err().unwrap_or_default()
}

/// Joins three source members, and lets all but the first `kept` leave.
fn migrated(replicas: u32, kept: usize, without: &'static str) -> Run {
    let mut run = begin(&one(3, replicas, None), without);
    assert!(settle(&mut run), "no cluster is joined");
    let is_admitted = run.world.borrow_mut().update(0, |manifest| {
        let source = &mut manifest["spec"]["etcd"]["bootstrapWithExistingCluster"];
        source["members"].as_array_mut().unwrap().truncate(kept);
        if kept == 0 {
            manifest["spec"]["etcd"]
                .as_object_mut()
                .unwrap()
                .remove("bootstrapWithExistingCluster");
        }
    });
    assert!(is_admitted);

    let dismissed = (kept + 1..=3).map(|number| format!("source-{number}"));
    run.world.borrow_mut().upkeep.replaced.extend(dismissed);
    assert!(until(&mut run, |world| world.members(SOURCE).len() == replicas as usize + kept));
    until_quiet(&mut run, 18);
    assert_eq!(violations(&run), "");
    run
}

/// A member is to leave while only the foreign cluster answers its agent.
fn scale_in_next_to(foreign: ClusterId, without: &'static str) -> String {
    let mut run = migrated(3, 0, without);
    {
        let world = &mut *run.world.borrow_mut();
        (world.foreign, world.has_broken_service) = (Some(foreign), true);
        assert!(world.scale(0, 2));
    }
    until_quiet(&mut run, 40);

    run.world.borrow_mut().has_broken_service = false;
    assert!(until(&mut run, |world| world.members(SOURCE).len() == 2), "no member leaves");
    violations(&run)
}

#[test]
fn foreign_list_is_no_proof_that_a_voter_has_left() {
    for foreign in [SOURCE, ClusterId(0x5f)] {
        let found = scale_in_next_to(foreign, "origin sources_left");
        assert!(found.contains("a foreign"), "{found}");

        // Each of the two guards is enough.
        assert_eq!(scale_in_next_to(foreign, "origin"), "");
        assert_eq!(scale_in_next_to(foreign, "sources_left"), "");
    }
}

#[test]
fn member_without_data_joins_no_cluster_at_the_former_address() {
    let [unguarded, guarded] = ["sources_left", ""].map(|without| {
        let mut run = migrated(1, 0, without);
        run.world.borrow_mut().foreign = Some(SOURCE);
        run.world.borrow_mut().upkeep.must_serve = false;
        run.world.borrow_mut().upkeep.must_keep_data = false;
        run.suffer(Fault::Lose(0));
        until_quiet(&mut run, 40);
        let status = run.world.borrow().sites[0].etcd.status.clone();
        (violations(&run), status.condition("DataVolumesReady").unwrap().reason.clone())
    });

    assert!(unguarded.0.contains("joins a foreign cluster"), "{unguarded:?}");
    assert_eq!(guarded, (String::new(), "DataLost".to_owned()));
}

/// A node is drained while the last of three source members is down.
pub(super) fn drain_next_to_the_last_source(without: &'static str) -> String {
    let mut run = migrated(3, 1, without);
    run.world.borrow_mut().stop("source-1");
    until_quiet(&mut run, 18);

    run.world.borrow_mut().upkeep.must_serve = true;
    run.world.borrow_mut().upkeep.drained.insert((0, 1));
    until_quiet(&mut run, 18);
    violations(&run)
}

#[test]
fn budget_counts_the_source_members_that_remain() {
    assert_eq!(drain_next_to_the_last_source(""), "");
}
