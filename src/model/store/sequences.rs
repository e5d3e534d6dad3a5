//! Named sequences. Each one breaks no promise, and ends as its test says.

use super::step::FirstData::{Before, Empty, Join, Latest, Manifest, Restore};
use super::step::Site::{Host, InsteadOf, Pod};
use super::step::Step::{
    BackUp, Delete, Hibernate, Keep, Lose, Months, ReplaceKey, RestartBackup, Return, ShiftClock,
    Snapshot, Start, Wait, Write,
};
use super::step::{DAY, Site, Step, Who};
use super::world::World;

/// Takes steps after cluster A has backed up two writes.
#[track_caller]
fn run(site: Site, steps: &[&[Step]]) -> World {
    let first = [Start('A', Empty(None), site), BackUp, Write('A'), Write('A'), BackUp];
    let world = World::run(&[&first[..], &steps.concat()].concat());
    world.unwrap_or_else(|broken| panic!("{broken}"))
}

#[track_caller]
fn assert_restores(world: &World, who: Who) {
    assert_eq!(world.restore_default(), Some(world.data_of(who)));
}

#[track_caller]
fn assert_refuses(world: &World) {
    assert_eq!(world.restore_default(), None);
}

const B_REPLACES_A: &[Step] = &[Lose('A'), Start('B', Restore, Host), Wait, Write('B'), BackUp];

#[test]
fn empty_start_with_the_same_id_replaces_nothing() {
    let steps = [Start('B', Empty(Some('A')), InsteadOf('A')), Wait, Months, Months];
    assert_refuses(&run(Host, &[&steps]));
    assert_restores(&run(Host, &[&steps, &[Lose('B'), Keep('A')]]), 'A');
}

#[test]
fn join_to_an_emptied_source_replaces_nothing() {
    let steps = [Lose('A'), Start('B', Join(Some('A')), Pod(1)), Wait, Months, Months];
    assert_refuses(&run(Pod(1), &[&steps]));
}

#[test]
fn moment_in_a_manifest_works_once() {
    let first = [Lose('A'), Start('B', Manifest('A'), Pod(1)), Wait, Write('B'), BackUp];
    let second = [Lose('B'), Start('C', Manifest('A'), Pod(1)), Wait];
    let world = run(Pod(1), &[&first, &second]);
    assert_eq!(world.timeline_of('C'), None);
    assert_restores(&world, 'B');
}

#[test]
fn returning_cluster_stops_no_backup() {
    let steps = [Return('A'), BackUp, Lose('A'), Write('B'), Wait];
    assert_refuses(&run(Host, &[B_REPLACES_A, &steps]));
    assert_restores(&run(Host, &[B_REPLACES_A, &steps, &[Keep('B'), Months]]), 'B');
}

#[test]
fn deleted_directory_never_becomes_the_newest() {
    let steps = [Lose('B'), Return('A'), Write('A'), Snapshot('A'), Lose('A'), Delete('A')];
    assert_refuses(&run(Host, &[B_REPLACES_A, &steps]));
    assert_restores(&run(Host, &[B_REPLACES_A, &steps, &[Keep('B')]]), 'B');
}

#[test]
fn two_clusters_with_one_id_keep_one_timeline() {
    let world = run(Host, &[&[Start('B', Empty(Some('A')), Host), Write('B'), Wait, Wait]]);
    assert_eq!(world.timeline_of('A').map(|timeline| timeline.number), Some(1));
    assert_eq!(world.timeline_of('B'), None);
    assert_restores(&world, 'A');
}

#[test]
fn replaced_key_is_not_green() {
    assert!(!run(Pod(1), &[]).reached.contains("red"));
    assert!(run(Pod(1), &[&[ReplaceKey('A'), Write('A'), BackUp]]).reached.contains("red"));
}

#[test]
fn copy_of_a_hibernated_cluster_replaces_nothing() {
    let steps = [Hibernate('A'), Start('B', Restore, Pod(2)), Wait, Write('B'), Months, Months];
    assert_refuses(&run(Pod(1), &[&steps]));
}

#[test]
fn predecessor_that_returns_late_stays_a_head() {
    let steps = [Start('B', Restore, InsteadOf('A')), BackUp, Months, Return('A'), Write('A')];
    let steps = [&steps[..], &[Lose('B'), Wait, Lose('A'), Return('B'), BackUp]].concat();
    assert_refuses(&run(Pod(1), &[&steps, &[RestartBackup('B'), BackUp]]));
    assert_refuses(&run(Pod(1), &[&steps, &[Start('C', Latest('B'), InsteadOf('B')), BackUp]]));
}

#[test]
fn three_disasters_need_no_command() {
    let disaster = |lost, new| [Lose(lost), Start(new, Restore, Pod(1)), Wait, Write(new), BackUp];
    let world = run(Pod(1), &[&disaster('A', 'B'), &disaster('B', 'C'), &disaster('C', 'D')]);
    assert_eq!(world.data_of('D').len(), 5);
    assert_restores(&world, 'D');
}

#[test]
fn timeline_expires_no_earlier_than_its_parent() {
    let disaster =
        |lost, new| [Lose(lost), Start(new, Restore, Pod(1)), ShiftClock(new, -60 * DAY), Wait];
    assert_restores(&run(Pod(1), &[&disaster('A', 'B'), &disaster('B', 'C'), &[Months]]), 'C');
}

#[test]
fn restore_in_place_needs_no_command() {
    for site in [Pod(1), Host] {
        let steps = [Start('B', Before('A'), InsteadOf('A')), BackUp, Write('B'), BackUp];
        assert_restores(&run(site, &[&steps]), 'B');
    }
}

/// The directory also vanishes if it expires while its cluster is idle, and the clock far behind.
#[test]
fn deleted_directory_gets_its_notes_again() {
    let copy = [Hibernate('A'), Start('B', Restore, Pod(2)), Write('B'), Wait];
    assert_refuses(&run(Pod(1), &[&[Delete('A')], &copy]));
}

#[test]
fn deleted_successor_leaves_a_returned_predecessor() {
    let restore = [Start('B', Latest('A'), InsteadOf('A')), BackUp, Return('A'), BackUp];
    assert_refuses(&run(Pod(1), &[&restore, &[Delete('B'), BackUp]]));
}

#[test]
fn clock_may_go_back_before_a_gap() {
    let steps = [Write('A'), ShiftClock('A', -601), ReplaceKey('A'), BackUp];
    assert_restores(&run(Pod(1), &[&steps]), 'A');
}

#[test]
fn manifest_stays_used_after_its_cluster_expires() {
    let first = [Lose('A'), Start('B', Manifest('A'), Pod(1)), Wait, Lose('B')];
    let second = [Start('C', Restore, Pod(1)), Wait, Return('A'), BackUp, Lose('A'), Months];
    let third = [Keep('C'), Snapshot('C'), Lose('C'), Start('D', Manifest('A'), Pod(1))];
    let world = run(Pod(1), &[&first, &second, &third]);
    assert!(world.reached.contains("expired") && world.reached.contains("manifest refused"));
}

#[test]
fn manifest_never_means_a_later_timeline() {
    let first = [Lose('A'), Start('B', Manifest('A'), Pod(1)), Wait, Months, Lose('B')];
    let empty = [Start('C', Empty(Some('A')), Pod(1)), Wait, Write('C'), BackUp];
    let world = run(Pod(1), &[&first, &empty, &[Start('D', Manifest('A'), Pod(1)), Wait]]);
    assert_eq!(world.timeline_of('D'), None);
}
