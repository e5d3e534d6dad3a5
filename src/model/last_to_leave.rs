//! A source ends just after the joiner's last member was removed, and before its agent knows that.

use super::edits::{Cluster, Edits, begin};
use super::pairs::{settle, until};
use super::run::Run;
use super::searches::one;
use super::world::Scenario;
use crate::webhook::admission::Enforcement;

fn form(scenario: &Scenario, without: &'static str) -> Run {
    let edits =
        Edits { seed: 0, cluster: Cluster::One, enforcement: Enforcement::Warn, kinds: &[] };
    let mut run = begin(scenario, edits, without);
    assert!(settle(&mut run), "no cluster is formed");
    run
}

fn delete_all_and_freeze_the_joiner(run: &mut Run) {
    let joiner = run.world.borrow().sites.len() - 1;
    run.world.borrow_mut().loses_answers = true;
    for site in (0..=joiner).rev() {
        assert!(run.world.borrow_mut().delete(site));
    }
    assert!(until(run, |world| world
        .clusters
        .keys()
        .all(|cluster| world.members(*cluster).len() == 1)));
    run.freeze_first_agent(joiner);
}

fn are_all_deleted(run: &mut Run) -> bool {
    until(run, |world| world.sites.iter().all(|site| site.is_gone));
    run.world.borrow().sites.iter().all(|site| site.is_gone)
}

#[test]
fn deleted_source_waits_until_its_joiner_knows() {
    // A member may be removed before it has applied that entry itself.
    let mut run =
        form(&Scenario { sources: 0, etcds: &[(0, "source", 1)], wish: None }, "note_of_removal");
    run.world.borrow_mut().add_joiner(1);
    assert!(settle(&mut run), "the join never ends");

    delete_all_and_freeze_the_joiner(&mut run);

    assert!(are_all_deleted(&mut run), "{}", run.world.borrow().history.join("\n"));
}

#[test]
fn joiner_of_a_stopped_source_goes_by_etcds_record() {
    for (without, is_deleted) in [("", true), ("note_of_removal", false)] {
        let mut run = form(&one(1, 1, None), without);
        delete_all_and_freeze_the_joiner(&mut run);

        assert!(run.world.borrow_mut().stop("source-1"));

        assert_eq!(
            are_all_deleted(&mut run),
            is_deleted,
            "{}",
            run.world.borrow().history.join("\n")
        );
    }
}
