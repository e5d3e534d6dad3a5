//! Runs in which an incident precedes a planned change. The data must stay, and a wait must name
//! the step that ends it.
//!
//! Each kind of object is deleted, held by a finalizer, orphaned, created again or copied. The
//! namespace is deleted, restored or copied, the CAs are overwritten, agents can't report, or
//! another tenant applies the same manifest.
//!
//! The data of a quorum must stay, and no member may restart without a need. A person who only does
//! what `Stalled` says must get a complete cluster. Before a hibernation or a deletion, the
//! controller may rely only on voters that a current report shows as present.

use std::collections::BTreeSet;
use std::time::Duration;

use serde_json::Value;

use super::changes::{CHANGES, Change, DISCARD, RECOVER, RESTART, RESTORE, REVERT, ROTATE, SYNC};
use super::choices::Choices;
use super::harm::Editing;
use super::incidents::{Act, Incident};

use super::obstacles::Obstacle;
use super::pairs::{conclude, is_at_rest, settle, until, until_quiet};
use super::run::Run;
use super::searches::{one, search, seeds};
use super::world::{Scenario, World};
use crate::base::member::quorum;
use crate::controller::Kind;
use crate::controller::kind::Resource;
use crate::long::{by_depth, stride};

/// How the Etcd got its cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Past {
    Formed(u32),
    /// It has joined a source, whose members have left.
    Migrated,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Surrounded {
    pub(super) past: Past,
    pub(super) incident: Incident,
    pub(super) change: Change,
}

pub(super) fn begin(scenario: &Scenario, without: &'static str) -> Run {
    let mut choices = Choices::seeded(0);
    choices.calm = true;
    Run::new(scenario, choices, without)
}

pub(super) fn retire_source(world: &mut World, at: usize) {
    let retire = |etcd: &mut Value| {
        etcd["spec"]["etcd"].as_object_mut().unwrap().remove("bootstrapWithExistingCluster");
    };
    assert!(world.update(at, retire));
}

impl Surrounded {
    /// Does the run without some guards. Returns what it has covered, or the violations and
    /// everything that happened before.
    pub(super) fn run(self, without: &'static str) -> Result<BTreeSet<String>, String> {
        let mut run = self.prepare(without);
        let before = run.world.borrow().sites[0].clone();
        self.incident.happen(&mut run.world.borrow_mut());
        run.end_of_pods();
        until_quiet(&mut run, 18);

        if !run.world.borrow().sites[0].etcd.is_terminating {
            self.make_change(&mut run.world.borrow_mut());
            run.end_of_pods();
        }

        if (self.incident, self.change) == (Incident::OneClaim, Change::ScaleIn) {
            check_lasting_voters(&mut run);
        }

        self.follow_advice(&mut run);
        {
            let world = &mut *run.world.borrow_mut();
            let site = &world.sites[0];
            let is_same = |(ordinal, pod): (&u32, &super::pod::Pod)| {
                site.pods.get(ordinal).is_some_and(|now| now.uid == pod.uid)
            };
            let has_work = site.etcd.is_terminating
                || !world.upkeep.replaced.is_empty()
                || self.renews_secrets();
            let is_untouched =
                self.change == Change::Nothing && !self.incident.ends_pods() && !has_work;

            let affinity = |site: &super::kubernetes::Kubernetes| {
                site.stateful_set().map(|set| set["spec"]["template"]["spec"]["affinity"].clone())
            };
            if affinity(site).is_some_and(|now| Some(now) != affinity(&before)) {
                world.violation("the members lose their anti-affinity".to_owned());
            } else if is_untouched && !before.pods.iter().all(is_same) {
                world.violation("a member restarts for nothing".to_owned());
            }
        }
        conclude(&run, &format!("{self:?}"))
    }

    fn renews_secrets(self) -> bool {
        matches!(
            self.incident,
            Incident::OtherCa | Incident::Object(Resource::Secret, Act::Delete | Act::Orphan)
        )
    }

    fn prepare(self, without: &'static str) -> Run {
        let scenario = if let Past::Formed(members) = self.past {
            one(0, members, None)
        } else {
            one(1, 3, None)
        };
        let mut run = begin(&scenario, without);
        self.change.prepare(&mut run.world.borrow_mut().sites[0]);

        assert!(settle(&mut run), "no cluster is formed");
        if self.past == Past::Migrated {
            retire_source(&mut run.world.borrow_mut(), 0);
            assert!(settle(&mut run), "the source doesn't leave");
        }

        if [REVERT, DISCARD].contains(&self.change) {
            RESTORE.happen(&mut run.world.borrow_mut(), 0);
            assert!(settle(&mut run), "no cluster is restored");
        }

        let mut world = run.world.borrow_mut();
        world.history.clear();
        world.seen.clear();
        world.upkeep.must_keep_data =
            self.incident != Incident::RestoreNamespace { has_data: false };
        drop(world);
        run
    }

    fn make_change(self, world: &mut World) {
        let site = &world.sites[0];
        // A restored status has no former clusters.
        if [REVERT, DISCARD].contains(&self.change) && site.etcd.status.former_clusters.is_empty() {
            return;
        }

        if self.change == Change::Drain {
            world.upkeep.drained.insert((0, 0));
        } else {
            self.change.happen(world, 0);
        }
    }

    /// Lets the controller get as far as it can, and does what `Stalled` says, until all is done.
    fn follow_advice(self, run: &mut Run) {
        for _ in 0..4 {
            for minutes in [0, 7, 3] {
                run.world.borrow_mut().now += Duration::from_mins(minutes);
                until_quiet(run, 45);
                let world = &mut *run.world.borrow_mut();
                if world.is_over() || is_done(world) {
                    return self.check_tasks(world);
                }
            }

            let is_stalled = run.world.borrow().sites[0].etcd.status.is_true("Stalled");
            if !is_stalled || !run.follow_stall(0) {
                break;
            }
        }

        let world = &mut *run.world.borrow_mut();
        if !world.is_over() && !is_done(world) {
            world.violation("it waits, and Stalled names no step that works".to_owned());
        }
    }

    /// Another tenant's Etcd hinders no operation.
    fn check_tasks(self, world: &mut World) {
        let failed = world.sites[0]
            .tasks
            .iter()
            .find(|task| task["status"]["state"] != "Succeeded")
            .cloned();
        if let Some(task) = failed.filter(|_| world.sites.len() > 1 && self.change != RECOVER) {
            world.violation(format!("another namespace hinders a task: {}", task["status"]));
        }
    }
}

/// Lets the controller get as far as it can. The PVCs that aren't deleted must still be those of a
/// quorum.
fn check_lasting_voters(run: &mut Run) {
    until_quiet(run, 45);
    let world = &mut *run.world.borrow_mut();
    let site = &world.sites[0];
    let members = world.members(site.formed().unwrap());

    let lasting = members
        .iter()
        .filter(|member| site.claims.contains_key(&site.etcd.ordinal(&member.name).unwrap()));
    if lasting.count() < quorum(members.len()) {
        world.violation("the voters with lasting volumes were given up".to_owned());
    }
}

fn is_done(world: &mut World) -> bool {
    let site = &world.sites[0];
    let has_claims =
        site.pods.values().all(|pod| site.claims.values().any(|claim| *claim == pod.claim));
    site.is_gone
        || has_claims && !site.has_cost_policy && site.mute_since.is_none() && is_at_rest(world)
}

/// After a migration from another Etcd, that one is hibernated. The new one must still restart.
pub(super) fn hibernate_former_source(without: &'static str) -> Result<BTreeSet<String>, String> {
    let mut run = begin(&Scenario { sources: 0, etcds: &[(0, "source", 1)], wish: None }, without);
    assert!(settle(&mut run), "no source is formed");
    run.world
        .borrow_mut()
        .editing
        .insert(Editing::default())
        .dismissed
        .insert("source-0".to_owned());
    run.world.borrow_mut().add_joiner(3);

    assert!(settle(&mut run), "no cluster is joined");
    retire_source(&mut run.world.borrow_mut(), 1);
    assert!(until(&mut run, |world| world.sites[1].etcd.status.is_true("SourcesLeft")));

    until_quiet(&mut run, 18);
    assert!(run.world.borrow_mut().scale(0, 0));
    assert!(until(&mut run, |world| world.sites[0].pods.is_empty()));

    RESTART.happen(&mut run.world.borrow_mut(), 1);
    if !until(&mut run, |world| world.sites[1].tasks[0]["status"]["state"] == "Succeeded") {
        run.world.borrow_mut().violation("a former source blocks a restart".to_owned());
    }
    conclude(&run, "a hibernated source")
}

/// A member is to hibernate while one of three other voters is down, and then loses its pod.
pub(super) fn hibernate_without_reports(without: &'static str) -> Result<BTreeSet<String>, String> {
    let mut run = begin(&one(3, 1, None), without);
    assert!(settle(&mut run), "no cluster is joined");
    Obstacle::DeadSource.begin(&mut run.world.borrow_mut());
    until_quiet(&mut run, 18);

    assert!(run.world.borrow_mut().scale(0, 0));
    until_quiet(&mut run, 18);
    {
        let world = &mut *run.world.borrow_mut();
        world.sites[0].mute_since = Some(world.time());
        world.sites[0].delete_pods();
    }
    run.end_of_pods();
    until_quiet(&mut run, 45);

    if run.world.borrow().sites[0].wanted_pods() == Some(0) {
        run.world.borrow_mut().violation("two of four voters are left".to_owned());
    }
    conclude(&run, "a hibernation without reports")
}

fn try_all(runs: &[Surrounded]) {
    if let Some(found) = search(runs, |run| run.run("").map(drop)) {
        panic!("{found}");
    }
    println!("{} runs", runs.len());
}

#[test]
fn hibernated_former_source_blocks_nothing() {
    hibernate_former_source("").unwrap_or_else(|found| panic!("{found}"));
}

#[test]
fn no_incident_alone_breaks_a_promise() {
    let pasts = [Past::Formed(1), Past::Formed(3), Past::Migrated];
    let runs = Incident::all().into_iter().flat_map(|incident| {
        pasts.map(|past| Surrounded { past, incident, change: Change::Nothing })
    });
    try_all(&runs.step_by(stride(53)).collect::<Vec<_>>());
}

/// `ONLY=Claim` selects the runs with that word, and `SEED=1` another share of all.
#[test]
fn no_change_after_an_incident_breaks_a_promise() {
    // These take disks or the cluster away themselves.
    let is_planned = |change: &&Change| {
        ![RECOVER, Change::LoseDisk, Change::Corrupt, Change::Delete].contains(change)
    };
    let mut all = Vec::new();
    for (past, members) in [(Past::Formed(1), 1), (Past::Formed(3), 3)] {
        let fits =
            |change: &&Change| change.least_members() <= members || **change == Change::Drain;
        for change in CHANGES.iter().filter(is_planned).filter(fits).copied() {
            all.extend(Incident::all().into_iter().map(|incident| Surrounded {
                past,
                incident,
                change,
            }));
        }
    }

    let share = by_depth(2999, 23, 1);
    let first = usize::try_from(seeds(1)[0]).unwrap() % share;
    match std::env::var("ONLY") {
        Ok(only) => all.retain(|run| format!("{run:?}").contains(&only)),
        Err(_) => all = all.into_iter().skip(first).step_by(share).collect(),
    }
    try_all(&all);
}

#[test]
fn no_member_restarts_with_a_ca_that_the_others_distrust() {
    let deleted = Incident::Object(Resource::Secret, Act::Delete);
    let runs = [
        (1, deleted, ROTATE),
        (3, deleted, ROTATE),
        (1, Incident::OtherCa, SYNC),
        (3, Incident::OtherCa, SYNC),
    ];

    let runs = runs.map(|(members, incident, change)| Surrounded {
        past: Past::Formed(members),
        incident,
        change,
    });
    try_all(&runs[..by_depth(1, runs.len(), runs.len())]);
}

/// The changes that end pods, after the incidents that make that dangerous.
#[test]
fn no_change_releases_a_deleted_claim_or_a_held_set() {
    let [claims, set] = [Resource::Claim, Resource::Object(Kind::StatefulSet)]
        .map(|it| Incident::Object(it, Act::Hold));
    let mut all = Vec::new();
    for change in [Change::Update, Change::Hibernate, Change::Drain, RESTORE] {
        for past in [Past::Formed(1), Past::Formed(3)] {
            all.extend([claims, set].map(|incident| Surrounded { past, incident, change }));
        }
    }

    try_all(&all.into_iter().step_by(stride(9)).collect::<Vec<_>>());
}
