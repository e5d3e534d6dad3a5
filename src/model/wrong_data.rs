//! Members have different keys, and etcd's alarm names none of them, as in etcd 3.5. A member
//! leaves the Service if, and only if, it is outvoted. After a migration, all members run the
//! check.

use std::collections::{BTreeMap, BTreeSet};

use super::changes::Change;
use super::pairs::{conclude, settle, until, until_quiet};
use super::run::Run;
use super::searches::one;
use super::surroundings::{begin, retire_source};
use super::upkeep::CORRUPT;
use super::world::World;
use crate::base::member::comparison::{Comparison, Verdict};
use crate::base::member::{Alarm, Identity, MemberId};
use crate::controller::way_out::{Action, Command};
use crate::long::at_most;

/// What differs between the members.
#[derive(Debug, Default)]
pub(super) struct WrongData {
    /// The hashes of the damaged members. All others have the hash 0.
    hashes: BTreeMap<MemberId, u32>,
    /// The member that offers no hash.
    silent: Option<MemberId>,
    /// The outvoted member that each volume has a note of.
    pub(super) losers: BTreeMap<String, Option<Identity>>,
    /// Whether the agents report that they have left the corruption check off.
    pub(super) reports_hash_check: bool,
    /// The volumes whose etcd was last started without the corruption check.
    pub(super) unchecked: BTreeSet<String>,
}

impl WrongData {
    pub(super) fn is_present(&self) -> bool {
        !self.hashes.is_empty()
    }

    pub(super) fn compare(&self, members: impl Iterator<Item = MemberId>) -> Comparison {
        let mut groups: BTreeMap<u32, Vec<MemberId>> = BTreeMap::new();
        for id in members.filter(|id| self.silent != Some(*id)) {
            groups.entry(self.hashes.get(&id).copied().unwrap_or_default()).or_default().push(id);
        }

        let verdict = if groups.len() > 1 { Verdict::Different } else { Verdict::Equal };
        Comparison { verdict, groups: groups.into_values().collect(), ..Comparison::default() }
    }
}

/// Forms a cluster whose members then get these hashes. `None` is a member that offers no hash.
fn damage(hashes: &[Option<u32>], without: &'static str) -> Run {
    let mut run = begin(&one(0, u32::try_from(hashes.len()).unwrap(), None), without);
    assert!(settle(&mut run), "no cluster is formed");
    {
        let world = &mut *run.world.borrow_mut();
        for (pod, hash) in world.sites[0].pods.values().zip(hashes) {
            let id = world.volumes[&pod.claim].log.unwrap().member;
            match *hash {
                Some(0) => {}
                Some(hash) => drop(world.upkeep.wrong_data.hashes.insert(id, hash)),
                None => world.upkeep.wrong_data.silent = Some(id),
            }
        }
        world.upkeep.alarms.insert(Alarm { kind: CORRUPT.to_owned(), member: MemberId(0) });
        world.event("etcd raises CORRUPT");
    }
    until_quiet(&mut run, 25);
    run
}

/// Checks that exactly these members are out of the Service, and have closed their client ports.
fn check_withdrawn(run: &Run, outvoted: &[u32]) {
    let world = &mut *run.world.borrow_mut();
    for (ordinal, pod) in world.sites[0].pods.clone() {
        let close = format!("main-{ordinal}: Close");
        let has_closed = world.history.iter().any(|event| event.ends_with(&close));
        if !outvoted.contains(&ordinal) && (!pod.ready || has_closed) {
            world.violation(format!("main-{ordinal} is withdrawn, and wasn't outvoted"));
        }
        if outvoted.contains(&ordinal) && (pod.ready || !has_closed) {
            world.violation(format!("main-{ordinal} serves wrong data"));
        }
    }
}

fn violations(run: &Run) -> String {
    conclude(run, "wrong data").err().unwrap_or_default()
}

/// One of three members has wrong data. After a change, a person follows the advice.
pub(super) fn replace_outvoted(change: Change, without: &'static str) -> String {
    let mut run = damage(&[Some(0), Some(1), Some(0)], without);
    check_withdrawn(&run, &[1]);
    change.happen(&mut run.world.borrow_mut(), 0);
    until_quiet(&mut run, 25);
    check_withdrawn(&run, &[1]);

    let advice = run.world.borrow().sites[0].stall().map(|it| it.next_step().action().clone());
    let replaces = |action: &Action| {
        let Action::Run(Command::ReplaceMember(member, _)) = action else { return false };
        member == "main-1"
    };
    if let Some(action) = advice.filter(replaces) {
        run.carry_out(0, &action);
    } else {
        run.world.borrow_mut().violation("the member with wrong data isn't named".to_owned());
    }

    if !settle(&mut run) || run.world.borrow().has_alarm(CORRUPT) {
        run.world.borrow_mut().violation("the replacement never ends".to_owned());
    }
    violations(&run)
}

fn withdraw(hashes: &[Option<u32>], outvoted: &[u32], without: &'static str) -> String {
    let run = damage(hashes, without);
    check_withdrawn(&run, outvoted);
    violations(&run)
}

/// Three members join a source, which then leaves.
pub(super) fn check_after_migration(without: &'static str) -> String {
    let mut run = begin(&one(1, 3, None), without);
    run.world.borrow_mut().upkeep.wrong_data.reports_hash_check = true;
    assert!(settle(&mut run), "no cluster is joined");
    assert_eq!(run.world.borrow().upkeep.wrong_data.unchecked.len(), 3);

    run.world.borrow_mut().upkeep.must_serve = true;
    retire_source(&mut run.world.borrow_mut(), 0);
    let are_all_checked = |world: &mut World| world.upkeep.wrong_data.unchecked.is_empty();
    if !until(&mut run, are_all_checked) || !settle(&mut run) {
        run.world.borrow_mut().violation("the corruption check stays off".to_owned());
    }

    let history = run.world.borrow().history.clone();
    if history.iter().filter(|event| event.contains("ReplacePod")).count() > 3 {
        run.world.borrow_mut().violation("a member restarts twice".to_owned());
    }
    violations(&run)
}

#[test]
fn outvoted_member_is_withdrawn_and_replaced() {
    for change in [Change::Nothing, Change::Drain].into_iter().take(at_most(1)) {
        assert_eq!(replace_outvoted(change, ""), "", "{change:?}");
    }

    let found = replace_outvoted(Change::Nothing, "vote");
    assert!(found.contains("main-1 serves wrong data"), "{found}");
}

#[test]
fn outvoted_member_stays_withdrawn_in_a_new_pod() {
    let recreate_pod = |without| {
        let mut run = damage(&[Some(0), Some(1), Some(0)], without);
        {
            // No further vote is decided.
            let world = &mut *run.world.borrow_mut();
            let first = &world.sites[0].pods[&0].claim;
            world.upkeep.wrong_data.silent = Some(world.volumes[first].log.unwrap().member);
            world.sites[0].delete_pod(1);
        }
        until_quiet(&mut run, 25);
        check_withdrawn(&run, &[1]);
        violations(&run)
    };

    assert_eq!(recreate_pod(""), "");
    let found = recreate_pod("stored vote");
    assert!(found.contains("main-1 serves wrong data"), "{found}");
}

#[test]
fn only_a_majority_withdraws_members() {
    let cases: [(&[Option<u32>], &[u32]); 5] = [
        (&[Some(0), Some(1), Some(2)], &[]),
        (&[Some(0), Some(1), None], &[]),
        (&[Some(0), Some(1)], &[]),
        (&[Some(1), Some(0), Some(0)], &[0]),
        (&[Some(0), Some(1), Some(0), Some(2), Some(0)], &[1, 3]),
    ];
    for (hashes, outvoted) in cases.into_iter().take(at_most(1)) {
        assert_eq!(withdraw(hashes, outvoted, ""), "", "{hashes:?}");
    }

    let found = withdraw(cases[0].0, &[], "majority");
    assert!(found.contains("wasn't outvoted"), "{found}");
}

#[test]
fn corruption_check_is_on_after_a_migration() {
    assert_eq!(check_after_migration(""), "");
}
