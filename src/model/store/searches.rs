//! The search: no random sequence breaks a promise.

use std::collections::BTreeSet;
use std::sync::Mutex;
use std::time::Instant;

use strum::VariantNames;

use super::step::{FirstData, Site, Step, random_steps};
use super::world::World;
use crate::long::by_depth;
use crate::model::searches::{search, seeds};

/// What the runs must reach, in addition to each kind of step, of first data and of site.
const OUTCOMES: [&str; 11] = [
    "restored",
    "refused",
    "green",
    "red",
    "turned away",
    "expired",
    "manifest refused",
    "set aside",
    "swapped",
    "clock ahead",
    "clock behind",
];

/// Leaves out steps as long as the same kind of promise is broken.
fn shrink(mut steps: Vec<Step>, mut broken: String) -> String {
    let mut position = steps.len();
    while position > 0 {
        position -= 1;
        let mut fewer = steps.clone();
        fewer.remove(position);
        if let Err(found) = World::run(&fewer)
            && found.split(':').next() == broken.split(':').next()
        {
            position = fewer.len();
            steps = fewer;
            broken = found;
        }
    }
    format!("{broken}\n{steps:?}")
}

#[test]
fn no_random_sequence_breaks_a_promise() {
    let usual = by_depth(500, 20_000, 500_000);
    let seeds = seeds(usual);
    let started_at = Instant::now();
    let reached = Mutex::new(BTreeSet::new());

    let found = search(&seeds, |seed| {
        let steps = random_steps(*seed);
        let world = World::run(&steps);
        let world = world.map_err(|broken| format!("seed {seed}, {}", shrink(steps, broken)))?;
        reached.lock().unwrap().extend(world.reached);
        Ok(())
    });
    assert!(found.is_none(), "{}", found.unwrap_or_default());
    println!("{} runs in {:.0?}", seeds.len(), started_at.elapsed());

    if seeds.len() as u64 >= usual {
        let reached = reached.into_inner().unwrap();
        let mut missed = [Step::VARIANTS, FirstData::VARIANTS, Site::VARIANTS, &OUTCOMES].concat();
        missed.retain(|goal| !reached.contains(goal));
        assert!(missed.is_empty(), "no run has reached {missed:?}");
    }
}
