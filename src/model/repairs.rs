//! A repair works while a node, a disk or a link stays broken. No deadline has to pass first.

use std::time::Duration;

use super::changes::{Change, DEFRAGMENT, REPLACE, RESTART};
use super::choices::Choices;
use super::obstacles::Obstacle;
use super::pairs::{settle, until_quiet};
use super::run::Run;
use super::searches::BOOTSTRAP;
use crate::long::at_most;

/// Lets a change meet an obstacle that begins so many steps after it. With `None`, the obstacle is
/// there first.
pub(super) fn repair(
    obstacle: Obstacle,
    change: Change,
    steps: Option<usize>,
    without: &'static str,
) -> Result<(), String> {
    let mut run = Run::new(&BOOTSTRAP, Choices::given([].into()), without);
    run.world.borrow_mut().choices.calm = true;
    assert!(settle(&mut run), "no cluster is formed");

    run.world.borrow_mut().history.clear();
    if let Some(steps) = steps {
        change.happen(&mut run.world.borrow_mut(), 0);
        (0..steps).for_each(|_| run.step());
    }

    outlast(&mut run, Change::Lasting(obstacle));
    let (kind, words) = obstacle.cause().unwrap();
    let is_named =
        run.world.borrow().sites[0].etcd.status.condition(kind).unwrap().message.contains(words);
    let has_way_out = obstacle.has_way_out(&run.world.borrow());
    if steps.is_none() {
        outlast(&mut run, change);
    }

    let obstacles = std::mem::take(&mut run.world.borrow_mut().obstacles);
    for obstacle in obstacles {
        obstacle.correct(&mut run.world.borrow_mut());
    }

    let is_repaired = settle(&mut run);
    let world = run.world.borrow();
    let violation = match world.violations.first() {
        Some(violation) => violation,
        None if !is_repaired => "the repair waits",
        None if !is_named && steps.is_none() => "the status doesn't name the cause",
        None if !has_way_out && steps.is_none() => "Stalled has no way out that ends the obstacle",
        None => return Ok(()),
    };

    Err(format!(
        "{obstacle:?}, {change:?}, {steps:?}: {violation}\n{:?}\n{}",
        world.sites[0].etcd.status,
        world.history.join("\n")
    ))
}

fn outlast(run: &mut Run, change: Change) {
    change.happen(&mut run.world.borrow_mut(), 0);
    run.end_of_pods();
    until_quiet(run, 25);
    run.world.borrow_mut().now += Duration::from_mins(2);
    until_quiet(run, 25);
}

#[test]
fn each_obstacle_is_repaired_despite_a_change() {
    use Obstacle::{
        BrokenLink, EvictedFromLostNode, NewClaimWithoutRoom, OutOfMemory, ReadOnlyDisk,
    };

    let changes =
        [REPLACE, Change::Lasting(OutOfMemory), Change::Drain, Change::Update, DEFRAGMENT, RESTART];
    for obstacle in [ReadOnlyDisk, EvictedFromLostNode, NewClaimWithoutRoom, BrokenLink]
        .into_iter()
        .take(at_most(1))
    {
        for change in changes.into_iter().take(at_most(1)) {
            repair(obstacle, change, None, "").unwrap_or_else(|found| panic!("{found}"));
        }
    }
}

#[test]
fn disk_may_fail_at_any_step_of_its_members_replacement() {
    for steps in (0..200).step_by(10).take(at_most(1)) {
        repair(Obstacle::ReadOnlyDisk, REPLACE, Some(steps), "")
            .unwrap_or_else(|found| panic!("{found}"));
    }
}
