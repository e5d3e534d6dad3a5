//! A person does one ordinary thing at the wrong moment of a migration: an upgrade of etcd, a
//! source for an Etcd with data of its own, or the first manifest after the end.

use serde_json::{Value, json};

use super::pairs::{conclude, settle, until, until_quiet};
use super::run::Run;
use super::searches::one;
use super::surroundings::{begin, retire_source};
use super::world::{SOURCE, World};
use crate::base::member::{ClusterId, MemberId};
use crate::etcd::{ConditionType, Release};
use crate::webhook::admission::Enforcement;

/// Returns the violations of a run.
fn violations(run: &Run) -> String {
    conclude(run, "a mistimed change").err().unwrap_or_default()
}

fn set_image(world: &mut World, image: &str) -> bool {
    world.update(0, |manifest| manifest["spec"]["etcd"]["image"] = image.into())
}

/// Deletes the Etcd, and applies a manifest.
fn create_again(run: &mut Run, spec: &Value) {
    assert!(run.world.borrow_mut().delete(0));
    if !until(run, |world| world.sites[0].is_gone) {
        run.world.borrow_mut().violation("the deletion never ends".to_owned());
    }
    if !run.world.borrow().is_over() {
        run.world.borrow_mut().sites[0].create_again(spec);
    }
}

/// Members of 3.6 have joined a source of 3.5, and the image becomes 3.7. The migration ends
/// afterwards.
pub(super) fn upgrade_during_migration(enforcement: Enforcement, without: &'static str) -> String {
    let mut run = begin(&one(1, 3, None), without);
    {
        let world = &mut *run.world.borrow_mut();
        world.upkeep.releases.insert(MemberId(SOURCE.0 + 1), Release::new(3, 5, 33));
        world.upkeep.v2_until = Some(world.now);
        world.admission.enforcement = enforcement;
    }
    assert!(settle(&mut run), "no cluster is joined");

    let is_admitted = set_image(&mut run.world.borrow_mut(), "etcd:v3.7.0");
    until_quiet(&mut run, 40);
    if run.world.borrow().is_over() {
        return violations(&run);
    }
    assert_eq!(is_admitted, enforcement == Enforcement::Warn);

    retire_source(&mut run.world.borrow_mut(), 0);
    assert!(settle(&mut run), "the migration doesn't end");
    assert!(set_image(&mut run.world.borrow_mut(), "etcd:v3.7.0"));
    let is_upgraded =
        |world: &mut World| world.sites[0].etcd.status.cluster_version.as_deref() == Some("3.7");
    assert!(until(&mut run, is_upgraded), "the upgrade doesn't follow");
    violations(&run)
}

#[test]
fn upgrade_waits_for_the_end_of_the_migration() {
    for enforcement in [Enforcement::Deny, Enforcement::Warn] {
        assert_eq!(upgrade_during_migration(enforcement, ""), "");
    }
}

/// An Etcd with a cluster of its own is created again with a source, and then without.
pub(super) fn take_back_join(source_answers: bool, without: &'static str) -> String {
    let mut run = begin(&one(1, 1, None), without);
    let alone = json!({"replicas": 1});
    let joining = run.world.borrow().spec.clone();
    {
        let world = &mut *run.world.borrow_mut();
        world.sites[0].change(|etcd| etcd.spec.etcd.bootstrap_with_existing_cluster = None);
        world.stop("source-1");
    }
    assert!(settle(&mut run), "no cluster is formed");
    let own = run.world.borrow().sites[0].formed();

    create_again(&mut run, &joining);
    if source_answers {
        // The model allows only one cluster that accepts writes.
        run.world.borrow_mut().foreign = Some(SOURCE);
    }
    until_quiet(&mut run, 18);

    create_again(&mut run, &alone);
    assert!(settle(&mut run), "the data isn't served");
    if !run.world.borrow().is_over() {
        assert_eq!(run.world.borrow().sites[0].formed(), own);
    }
    violations(&run)
}

#[test]
fn join_is_taken_back_without_a_trace() {
    for source_answers in [true, false] {
        assert_eq!(take_back_join(source_answers, ""), "");
    }
}

#[test]
fn first_manifest_starts_the_migrated_cluster() {
    let strangers = [None, Some(SOURCE), Some(ClusterId(0x5f))];
    for (replicas, stranger) in [1, 3].into_iter().flat_map(|size| strangers.map(|it| (size, it))) {
        let mut run = begin(&one(1, replicas, None), "");
        assert!(settle(&mut run), "no cluster is joined");
        retire_source(&mut run.world.borrow_mut(), 0);
        assert!(settle(&mut run), "the migration doesn't end");

        let first = run.world.borrow().spec.clone();
        run.world.borrow_mut().foreign = stranger;
        create_again(&mut run, &first);
        let mut is_back = settle(&mut run);

        // Another cluster may be the real source, and the volumes those of a rehearsal.
        let needs_person = stranger.is_some_and(|id| id != SOURCE);
        if needs_person {
            assert!(!is_back && run.follow_advice(), "{replicas}: nothing is left to decide");
            is_back = settle(&mut run);
        }
        assert_eq!(violations(&run), "");
        assert!(is_back, "{replicas}, {stranger:?}: {}", run.world.borrow().history.join("\n"));

        let world = &mut *run.world.borrow_mut();
        let status = &world.sites[0].etcd.status;
        assert_eq!(world.sites[0].formed(), Some(SOURCE));
        if needs_person {
            continue;
        }
        assert!(status.holds(ConditionType::SourcesLeft));
        assert!(status.recommendations.iter().any(|advice| advice.kind == "SourceInManifest"));
        retire_source(world, 0);
    }
}
