//! Each way out of a stall ends that stall, not only the first that a person would take.

use std::time::Duration;

use serde_json::json;

use super::changes::{self, from};
use super::etcd::Consent;
use super::obstacles::Obstacle;
use super::pairs::{conclude, settle, until, until_quiet};
use super::run::Run;
use super::searches::one;
use super::surroundings::begin;
use super::world::{SOURCE, World};
use crate::controller::way_out::{Action, Cause, Command, Edit, ObjectChange};
use crate::etcd::operation::OpStage;
use crate::etcd::{RESTORE, RESTORE_PREFIX};

/// Forms a cluster with so many source members and own members, and lets something happen.
fn after(sources: u64, members: u32, happen: impl FnOnce(&mut Run)) -> Run {
    let mut run = begin(&one(sources, members, None), "");
    assert!(settle(&mut run), "no cluster is formed");
    happen(&mut run);
    run.end_of_pods();
    run
}

/// Returns the ways out once `Stalled` is `True`, which must take less than three minutes.
fn await_stall(run: &mut Run) -> Vec<Action> {
    let deadline = run.world.borrow().now + Duration::from_mins(3);
    until(run, |world| world.sites[0].etcd.status.is_true("Stalled") || world.now > deadline);

    let world = &mut *run.world.borrow_mut();
    if !world.sites[0].etcd.status.is_true("Stalled") {
        world.violation("it waits, and doesn't stall".to_owned());
    }
    assert!(world.violations.is_empty(), "{}", world.history.join("\n"));
    world.sites[0].stall().unwrap().ways_out().map(|it| it.action().clone()).collect()
}

/// Takes one way out in each run, until `has_ended` holds. Returns all of them.
fn take_each(prepare: impl Fn() -> Run, has_ended: fn(&mut World) -> bool) -> Vec<Action> {
    let mut taken = Vec::new();
    loop {
        let mut run = prepare();
        let actions = await_stall(&mut run);
        let action = &actions[taken.len()];
        assert!(run.carry_out(0, action), "{action:?} does nothing");

        if !until(&mut run, has_ended) {
            run.world.borrow_mut().violation("the wait goes on".to_owned());
        }
        conclude(&run, &format!("{action:?}")).unwrap_or_else(|found| panic!("{found}"));

        taken.push(action.clone());
        if taken.len() == actions.len() {
            return taken;
        }
    }
}

fn is_gone(world: &mut World) -> bool {
    world.sites[0].is_gone
}

fn lose_source_member(run: &mut Run) {
    Obstacle::DeadSource.begin(&mut run.world.borrow_mut());
    until_quiet(run, 18);
}

#[test]
fn manifest_that_lacks_a_source_member_is_imported_again() {
    let outdated = || {
        let run = begin(&one(3, 3, None), "");
        run.world.borrow_mut().sites[0].change(|etcd| {
            etcd.spec.etcd.bootstrap_with_existing_cluster.as_mut().unwrap().members.pop();
        });
        run
    };
    let taken = take_each(outdated, |world| world.sites[0].formed() == Some(SOURCE));
    assert_eq!(taken, [Action::Edit(Edit::ImportAgain)]);
}

#[test]
fn join_goes_on_with_a_new_volume_if_the_disk_fails() {
    let mut run = begin(&one(3, 1, None), "");
    assert!(until(&mut run, |world| world.sites[0].claims.contains_key(&0)));
    {
        let site = &mut run.world.borrow_mut().sites[0];
        site.read_only = site.claims.get(&0).cloned();
    }

    let actions = await_stall(&mut run);
    let [Action::Repair(Cause::Storage), new_volume] = &actions[..] else { panic!("{actions:?}") };
    assert!(matches!(new_volume, Action::Change(ObjectChange::SetVolumeAside { .. })));
    assert!(run.carry_out(0, new_volume));
    assert!(until(&mut run, |world| world.sites[0].formed() == Some(SOURCE)), "it doesn't join");
    conclude(&run, "a failing disk").unwrap_or_else(|found| panic!("{found}"));
}

#[test]
fn cancellation_with_a_dead_source_member_ends() {
    let cancel = |run: &mut Run| {
        lose_source_member(run);
        assert!(run.world.borrow_mut().delete(0));
    };
    let taken = take_each(|| after(3, 1, cancel), is_gone);
    assert!(
        matches!(
            taken[..],
            [Action::Repair(Cause::Voters(_)), Action::Run(Command::RemoveMember(_))]
        ),
        "{taken:?}"
    );
}

#[test]
fn cancellation_without_a_quorum_ends() {
    let cancel = |run: &mut Run| {
        lose_source_member(run);
        assert!(run.world.borrow_mut().delete(0));
    };
    let taken = take_each(|| after(1, 1, cancel), is_gone);
    assert!(taken.contains(&Action::Edit(Edit::AllowQuorumLoss)), "{taken:?}");
}

#[test]
fn cancellation_during_a_hibernation_ends() {
    let cancel = |run: &mut Run| {
        assert!(run.world.borrow_mut().scale(0, 0));
        assert!(until(run, |world| world.sites[0].pods.is_empty()));
        assert!(run.world.borrow_mut().delete(0));
    };
    assert_eq!(take_each(|| after(3, 1, cancel), is_gone), [Action::Edit(Edit::Scale(1))]);
}

#[test]
fn swapped_volumes_are_swapped_back() {
    let swap = |run: &mut Run| assert!(run.world.borrow_mut().sites[0].swap(1, 2));
    let taken = take_each(|| after(0, 3, swap), World::is_complete);
    assert_eq!(taken, [Action::Change(ObjectChange::SwapVolumes(1, 2))]);
}

/// The member with the empty volume comes first, and a recovery would give up its data.
#[test]
fn misplaced_volume_is_advised_before_a_recovery() {
    let misplace = |run: &mut Run| {
        let world = &mut *run.world.borrow_mut();
        let lost = world.sites[0].claims[&2].clone();
        assert!(world.sites[0].swap(0, 2));
        world.sites[0].claims.remove(&0);
        world.damaged.insert(lost);
    };
    let taken = take_each(|| after(0, 3, misplace), World::is_complete);
    assert_eq!(taken, [Action::Change(ObjectChange::SwapVolumes(2, 0))]);
}

/// The only member of an Etcd can't show that the cluster which answers has its data.
#[test]
fn volume_of_a_removed_member_is_deleted_only_on_proof() {
    let remove = |run: &mut Run| {
        let world = &mut *run.world.borrow_mut();
        let member = world.members(SOURCE).into_iter().find(|it| it.name == "main-0").unwrap();
        let _ = world.remove(SOURCE, member.id, Consent::Given);
    };

    let taken = take_each(|| after(3, 3, remove), World::is_complete);
    assert!(matches!(taken[..], [Action::Change(ObjectChange::DeleteVolume { .. })]), "{taken:?}");

    let taken = take_each(|| after(3, 1, remove), |world| is_gone(world) || world.is_complete());
    assert!(
        matches!(
            taken[..],
            [Action::Change(ObjectChange::SetVolumeAside { .. }), Action::Edit(Edit::Delete)]
        ),
        "{taken:?}"
    );
}

#[test]
fn lost_quorum_ends_by_a_recovery() {
    let lose = |run: &mut Run| (1..3).for_each(|at| run.world.borrow_mut().lose_disk(0, at));
    assert_eq!(
        take_each(|| after(0, 3, lose), World::is_complete),
        [Action::Run(Command::Recover)]
    );
}

/// Applies a manifest again, after an earlier restore has replaced cluster 1f.
fn apply_next_to_backups(provider: &str, annotations: &[(&str, &str)]) -> Run {
    let run = begin(&one(0, 3, None), "");
    let mut world = run.world.borrow_mut();
    let site = &mut world.sites[0];
    site.etcd.spec.backup.store =
        from(json!({"provider": provider, "container": "backups", "prefix": "main"}));
    for (name, value) in annotations {
        site.etcd.annotations.insert((*name).to_owned(), (*value).to_owned());
    }

    let [first, restored, last] = [10, 20, 29].map(|day| format!("2026-11-{day}T00:00:00Z"));
    let timelines = json!([
        {"cluster": "1f", "number": 1, "from": first, "until": restored},
        {"cluster": "2e0000000", "number": 1, "from": restored, "until": last},
    ]);
    let listing = from(json!({"backups": {"until": last, "timelines": timelines}}));
    site.stores.insert("s3://backups/main".to_owned(), listing);
    drop(world);
    run
}

#[test]
fn manifest_next_to_backups_starts_by_each_way_out() {
    let restore = |moment: &str| Action::Edit(Edit::Restore(moment.to_owned()));
    let move_backups = Action::Edit(Edit::MoveBackups("main-main-in-".to_owned()));
    let cases: [(&[(&str, &str)], Action); 3] = [
        (&[], move_backups.clone()),
        (&[(RESTORE, "latest"), (RESTORE_PREFIX, "old")], move_backups),
        (&[(RESTORE, "2026-11-19T14:05:00Z")], restore("2026-11-19T14:05:00Z of 1f, timeline 1")),
    ];

    for (annotations, second) in cases {
        let taken = take_each(|| apply_next_to_backups("aws", annotations), World::is_complete);
        assert_eq!(taken, [restore("latest"), second]);
    }
}

#[test]
fn reverted_restore_is_noticed_and_can_be_repeated() {
    let prepare = || {
        let mut run = apply_next_to_backups("aws", &[(RESTORE, "latest")]);
        assert!(until(&mut run, |world| world.sites[0].etcd.status.bootstrap_attempt.is_some()));
        run.world.borrow_mut().sites[0].change(|etcd| etcd.annotations.clear());

        await_stall(&mut run);
        let stall = run.world.borrow().sites[0].stall().unwrap().to_string();
        assert!(stall.contains("was removed before the restore ended"), "{stall}");
        run
    };
    assert_eq!(take_each(prepare, World::is_complete).len(), 2);
}

#[test]
fn restore_that_loses_its_new_data_is_repeated() {
    let lose_founder = || {
        let mut run = apply_next_to_backups("aws", &[(RESTORE, "latest")]);
        assert!(settle(&mut run), "no cluster is formed");
        changes::RESTORE.happen(&mut run.world.borrow_mut(), 0);
        let find_founder = |world: &World| {
            let etcd = &world.sites[0].etcd;
            let restore = etcd.status.operations.iter().find(|it| it.is_at(&[OpStage::Stop]))?;
            etcd.ordinal(&restore.results_of(OpStage::Prepare).next()?.member)
        };
        assert!(until(&mut run, |world| find_founder(world).is_some()));

        let founder = find_founder(&run.world.borrow()).unwrap();
        run.world.borrow_mut().lose_disk(0, founder);
        run
    };
    let taken = take_each(lose_founder, World::is_complete);
    assert_eq!(taken, [Action::Run(Command::Restore)]);
}

#[test]
fn manifest_for_both_days_needs_no_person() {
    for has_backups in [false, true] {
        let mut run = apply_next_to_backups("aws", &[(RESTORE, "latest-or-empty")]);
        run.world.borrow_mut().sites[0].stores.retain(|_, _| has_backups);
        assert!(until(&mut run, World::is_complete));
        conclude(&run, "latest-or-empty").unwrap_or_else(|found| panic!("{found}"));

        // One member restores a backup, and all begin an empty cluster.
        let founders = run.world.borrow().sites[0].etcd.status.bootstrap_volumes.len();
        assert_eq!(founders, if has_backups { 1 } else { 3 });
    }
}

#[test]
fn store_that_no_member_can_list_is_corrected() {
    let prepare = || {
        let run = apply_next_to_backups("Swift", &[]);
        run.world.borrow_mut().sites[0].stores.clear();
        run
    };
    let taken = take_each(prepare, World::is_complete);
    assert_eq!(taken, [Action::Edit(Edit::Correct("spec.backup.store"))]);
}
