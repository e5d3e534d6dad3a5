//! Faults that the program still has. Each has an ignored test, and the search steers around it.

use super::sequences::run;
use super::step::FirstData::{Before, Empty, Latest, Manifest, Restore};
use super::step::Site::{InsteadOf, Pod};
use super::step::Step::{
    BackUp, Delete, Hibernate, Keep, Lose, Months, PurgeWal, ReplaceKey, Return, ShiftClock, Start,
    Wait, Write,
};
use super::step::{DAY, Step};

/// Changes or drops the steps that lead to these faults.
pub(super) fn avoid(steps: &[Step]) -> Vec<Step> {
    let mut safe = Vec::new();
    let mut set_back = Vec::new();
    let mut disconnected = Vec::new();
    let mut has_manifest = false;
    let mut may_have_forgotten = false;

    for &step in steps {
        may_have_forgotten |= has_manifest && matches!(step, Delete(_) | Months);
        let is_new = |who| matches!(safe.last(), Some(Start(new, ..)) if *new == who);
        match step {
            Delete(who) => safe.push(Lose(who)),
            Return(who) if safe.contains(&Delete(who)) => continue,
            ReplaceKey(who) | PurgeWal(who) if set_back.contains(&who) => continue,
            ReplaceKey(who) | PurgeWal(who) => disconnected.push(who),
            ShiftClock(who, jump @ ..0) if !is_new(who) => {
                if jump < -DAY || disconnected.contains(&who) {
                    continue;
                }
                set_back.push(who);
            }
            Start(who, Manifest(source), site) if may_have_forgotten => {
                safe.push(Start(who, Before(source), site));
                continue;
            }
            Start(_, Manifest(_), _) => has_manifest = true,
            _ => {}
        }
        safe.push(step);
    }
    safe
}

/// The directory also vanishes if it expires while its cluster is idle, and the clock far behind.
#[test]
#[ignore = "a running process refills a deleted directory, but without its notes"]
fn deleted_directory_gets_its_notes_again() {
    let copy = [Hibernate('A'), Start('B', Restore, Pod(2)), Write('B'), Wait];
    run(Pod(1), &[&[Delete('A')], &copy]);
}

#[test]
#[ignore = "a cluster whose directory was deleted replaces its predecessor again"]
fn deleted_successor_leaves_a_kept_predecessor() {
    let restore = [Start('B', Latest('A'), InsteadOf('A')), BackUp, Lose('B')];
    run(Pod(1), &[&restore, &[Delete('B'), Keep('A'), Return('B'), Write('B'), BackUp]]);
}

#[test]
#[ignore = "snapshots are ordered by time, and the resulting refusal counts as green"]
fn clock_may_go_back_before_a_gap() {
    run(Pod(1), &[&[Write('A'), ShiftClock('A', -601), ReplaceKey('A'), BackUp]]);
}

#[test]
#[ignore = "only the restored cluster's directory records the use"]
fn manifest_stays_used_without_its_cluster() {
    let first = [Lose('A'), Start('B', Manifest('A'), Pod(1)), Wait, Lose('B'), Keep('A')];
    let second = [Return('A'), Write('A'), Wait, Delete('B'), Lose('A')];
    run(Pod(1), &[&first, &second, &[Start('C', Manifest('A'), Pod(1))]]);
}

#[test]
#[ignore = "a timeline that is gone selects a later one with the same cluster id"]
fn manifest_never_means_a_later_timeline() {
    let first = [Lose('A'), Start('B', Manifest('A'), Pod(1)), Wait, Months, Lose('B')];
    let empty = [Start('C', Empty(Some('A')), Pod(1)), Wait, Write('C'), BackUp];
    run(Pod(1), &[&first, &empty, &[Start('D', Manifest('A'), Pod(1))]]);
}
