//! Every ordered pair of what can happen to a running cluster, with crashes in between. Each
//! operation must end, and the cluster must be whole afterwards.
//!
//! Half of the runs have crashes. A test in `searches` fails unless each mechanism, write,
//! operation, phase and condition occurs in a run. Another one wipes the status during each change.

use std::collections::BTreeSet;
use std::time::Duration;

use serde_json::Value;

use super::changes::{Change, DEFRAGMENT, DISCARD, RECOVER, RESTORE, REVERT};
use super::choices::Choices;
use super::namespace::memory;
use super::obstacles::Obstacle;
use super::run::Run;
use super::upkeep::{CORRUPT, NOSPACE};
use super::world::{Scenario, World};
use crate::base::member::WaitReason;
use crate::controller::Kind;
use crate::controller::way_out::{Action, ObjectChange};

/// Number of steps after the second change during which processes crash.
const CRASHES: usize = 300;
/// Number of steps after which everything has settled that can do so by itself.
const SETTLED: usize = 5000;

/// Two changes, of the first and of the last Etcd of a scenario.
#[derive(Clone, Copy, Debug)]
pub(super) struct Pair {
    pub(super) scenario: Scenario,
    pub(super) changes: [Change; 2],
    /// Decides how soon the second follows, and what crashes. Nothing does if it is even.
    pub(super) seed: u64,
}

pub(super) fn conclude(run: &Run, title: &str) -> Result<BTreeSet<String>, String> {
    let world = run.world.borrow();
    if world.violations.is_empty() {
        return Ok(world.seen.clone());
    }
    Err(format!("{title}: {}\n{}", world.violations.join("; "), world.history.join("\n")))
}

impl Pair {
    /// Does the run without a guard, if one is named. Returns what it has covered. The error has
    /// the violations, and everything that happened before.
    pub(super) fn run(&self, without: &'static str) -> Result<BTreeSet<String>, String> {
        let members = self.scenario.etcds[0].2;
        let title = format!("{:?} of {members}, seed {}", self.changes, self.seed);
        conclude(&self.finish(without), &title)
    }

    fn finish(&self, without: &'static str) -> Run {
        let mut choices = Choices::seeded(self.seed);
        choices.calm = true;
        let mut run = Run::new(&self.scenario, choices, without);
        run.only_crashes = true;
        for site in &mut run.world.borrow_mut().sites {
            for change in self.changes {
                change.prepare(site);
            }
        }
        assert!(settle(&mut run), "no cluster is formed");
        if self.changes.contains(&Change::RenewCa) {
            run.world.borrow_mut().now += Duration::from_hours(600);
        }
        if self.changes.iter().any(|change| [REVERT, DISCARD].contains(change)) {
            RESTORE.happen(&mut run.world.borrow_mut(), 0);
            assert!(settle(&mut run), "no cluster is restored");
        }
        run.world.borrow_mut().upkeep.has_clients = self.seed % 3 == 2;
        run.world.borrow_mut().history.clear();
        run.world.borrow_mut().seen.clear();

        let (crashes, last) = (!self.seed.is_multiple_of(2), self.scenario.etcds.len() - 1);
        run.world.borrow_mut().choices.calm = !crashes;
        run.world.borrow_mut().upkeep.must_serve =
            !crashes && self.is_gentle() && self.scenario.etcds[0].2 >= 3;
        let between = fastrand::Rng::with_seed(self.seed).usize(..400);
        for (site, change, steps) in [
            (0, self.changes[0], between),
            (last, self.changes[1], if crashes { CRASHES } else { 0 }),
        ] {
            change.happen(&mut run.world.borrow_mut(), site);
            run.end_of_pods();

            // The second change meets the takeover.
            if change == Change::HandBack {
                until(&mut run, |world| {
                    world.sites[0].etcd.status.phase.as_deref() == Some("TakingOver")
                });
            }
            (0..steps).for_each(|_| run.step());
        }
        run.world.borrow_mut().choices.calm = true;
        self.outlast_obstacles(&mut run);
        // A deadline ends what can't succeed, and a full database is defragmented once an hour.
        for hours in [1, 1, 24, 1] {
            if settle(&mut run) {
                break;
            }
            let world = &mut *run.world.borrow_mut();
            world.event(format!("{hours} h pass"));
            world.now += Duration::from_hours(hours);
        }
        self.check_end(&mut run.world.borrow_mut());
        run
    }

    fn is_gentle(&self) -> bool {
        self.changes.iter().all(|change| change.is_gentle())
    }

    /// Lets the controller get as far as it can, checks the cluster, and has a person correct the
    /// obstacles.
    fn outlast_obstacles(&self, run: &mut Run) {
        if run.world.borrow().obstacles.is_empty() {
            return;
        }

        for (minutes, rounds) in [(0, 25), (6, 25), (3, 45)] {
            run.world.borrow_mut().now += Duration::from_mins(minutes);
            until_quiet(run, rounds);
        }

        let world = &mut *run.world.borrow_mut();
        if let Some(violation) = self.violation_in_stall(world).filter(|_| !world.is_over()) {
            world.violation(violation);
        }
        for obstacle in std::mem::take(&mut world.obstacles) {
            obstacle.correct(world);
        }
    }

    fn violation_in_stall(&self, world: &World) -> Option<String> {
        let (site, status) = (&world.sites[0], &world.sites[0].etcd.status);
        let (ready, cost) = (
            site.pods.values().filter(|pod| pod.ready).count(),
            world.obstacles.iter().map(|obstacle| obstacle.cost()).sum::<usize>(),
        );

        // A member that is between its removal and its return can't be taken back.
        let cost = cost + usize::from(!world.upkeep.replaced.is_empty());
        let needed = if site.etcd.spec.replicas == 2 && cost > 0 {
            0
        } else {
            (site.etcd.spec.replicas as usize).saturating_sub(cost)
        };

        let is_calm = self.seed.is_multiple_of(2);
        let names = |(kind, words): (&str, &str)| {
            status
                .condition(kind)
                .is_some_and(|it| it.message.contains(words) && it.status != "Unknown")
        };
        let violation = match self.changes {
            _ if is_calm && self.is_gentle() && ready < needed => "healthy members were given up",
            [Change::Lasting(obstacle), Change::Nothing]
            | [Change::Lasting(obstacle @ (Obstacle::LoweredQuota | Obstacle::HiddenQuota)), _]
                if is_calm && !obstacle.cause().is_none_or(names) =>
            {
                "the status doesn't name the cause"
            }
            [Change::Lasting(obstacle), Change::Nothing]
                if is_calm && !obstacle.has_way_out(world) =>
            {
                "Stalled has no way out that ends the obstacle"
            }
            [Change::Lasting(Obstacle::ServiceLabels), Change::Task(..)]
                if status.active_operations().next().is_some() =>
            {
                "an operation waits for a write that it doesn't need"
            }
            [
                Change::Lasting(Obstacle::UpgradeQueue),
                Change::Busy | Change::Drain | Change::Nothing | DEFRAGMENT,
            ] if is_calm
                && site.pods.values().any(|pod| pod.agent() == Some(&world.agent_image())) =>
            {
                "the upgrade begins out of turn"
            }
            _ if status.upgrade.as_ref().is_some_and(|upgrade| upgrade.state == "Running") => {
                "an upgrade without progress keeps its turn"
            }
            _ => return None,
        };
        Some(violation.to_owned())
    }

    fn check_end(&self, world: &mut World) {
        if world.is_over() {
            return;
        }
        let sites = || world.sites.iter().filter(|site| !site.is_gone);
        let active = sites()
            .flat_map(|site| &site.etcd.status.operations)
            .filter(|operation| operation.is_active());
        let mut found: Vec<String> =
            active.map(|operation| format!("never ends: {operation:?}")).collect();
        // These take members or the quorum away from an operation.
        let may_hinder = |change: &Change| {
            matches!(
                change,
                Change::ScaleIn
                    | Change::Hibernate
                    | Change::Delete
                    | Change::Corrupt
                    | Change::Lasting(_)
            )
        };
        let can_complete = world.must_complete() && !world.has_alarm(CORRUPT);
        let must_succeed = can_complete && !self.changes.iter().any(may_hinder);
        // A new cluster ends what the former one was doing. Only these can hinder that itself.
        let has = |changes: &[Change]| self.changes.iter().any(|change| changes.contains(change));
        let is_superseded =
            |task: &&Value| task["status"].to_string().contains("has stopped the cluster");
        let is_second =
            |task: &&Value| task["status"].to_string().contains("is replacing the cluster already");
        let is_hindered = has(&[Change::Delete, Change::LoseDisk, DISCARD])
            || has(&[RECOVER]) && has(&[RESTORE, REVERT, Change::Hibernate, Change::ScaleIn])
            || has(&[REVERT]) && has(&[Change::ScaleIn])
            || self.changes == [RECOVER; 2]
            || self.scenario.sources > 0
            || self.changes.iter().any(|change| matches!(change, Change::Lasting(_)));
        let must_succeed = |task: &&Value| match task["spec"]["config"]
            .as_object()
            .and_then(|kinds| kinds.keys().next())
        {
            Some(kind) if ["restore", "recover", "revert"].contains(&kind.as_str()) => !is_hindered,
            Some(kind)
                if ["rotateCA", "syncAuthentication"].contains(&kind.as_str())
                    && has(&[Change::SwitchSecurity]) =>
            {
                false
            }
            // The recovery follows the loss of most volumes, which a rescue has to report.
            Some(kind)
                if kind == "rescueVolumes"
                    && has(&[RECOVER])
                    && task["status"].to_string().contains("[DataLost]") =>
            {
                false
            }
            _ => must_succeed && self.changes != [DISCARD; 2],
        };
        let requested = sites()
            .flat_map(|site| &site.tasks)
            .filter(|task| task["metadata"]["name"].as_str().unwrap().starts_with("task-"));
        let failed = requested.filter(|task| task["status"]["state"] != "Succeeded");
        found.extend(
            failed
                .filter(|task| must_succeed(task) && !is_superseded(task) && !is_second(task))
                .map(|task| format!("doesn't succeed: {task}")),
        );
        found.extend(
            world
                .upkeep
                .recoveries
                .iter()
                .filter(|_| !is_hindered)
                .map(|_| "the quorum is never shown as lost".to_owned()),
        );

        if can_complete && !is_at_rest(world) {
            world.describe();
            found.push(format!("it never comes about, with the alarms {:?}", world.upkeep.alarms));
        }
        if matches!(self.changes, [Change::Hibernate | Change::NextMinor, Change::Nothing])
            && self.seed.is_multiple_of(2)
        {
            world.check_snapshot("the change");
        }
        for found in found {
            world.violation(found);
        }
    }
}

/// Takes steps until everything is done or a violation is found. Returns `false` if neither
/// happens.
pub(super) fn settle(run: &mut Run) -> bool {
    until(run, is_at_rest)
}

/// Takes steps until nothing has happened for so many rounds.
pub(super) fn until_quiet(run: &mut Run, rounds: usize) {
    let (mut events, mut since) = (0, run.world.borrow().upkeep.rounds);
    until(run, |world| {
        // The ConfigMap follows the members' progress.
        if world.history[events..].iter().any(|event| !event.contains("applies ConfigMap")) {
            since = world.upkeep.rounds;
        }
        events = world.history.len();
        world.upkeep.rounds > since + rounds
    });
}

pub(super) fn until(run: &mut Run, mut is_done: impl FnMut(&mut World) -> bool) -> bool {
    (0..SETTLED).any(|_| {
        run.step();
        let advised = find_advised_new_volume(&run.world.borrow());
        if let Some(action) = advised {
            run.carry_out(0, &action);
        }
        let world = &mut *run.world.borrow_mut();
        world.is_over() || is_done(world)
    })
}

/// Returns the way out that gives the first member the new volume which a person has asked for.
fn find_advised_new_volume(world: &World) -> Option<Action> {
    let site = &world.sites[0];
    let is_asked =
        site.tasks.iter().any(|task| task["spec"]["config"]["replaceMember"]["newVolume"] == true);
    // The status still has the advice while the next pod starts.
    let report = site.pods.get(&0).and_then(|pod| pod.report.as_ref());
    let reason = report.and_then(|(_, report)| Some(report.waiting.as_ref()?.why));
    if !is_asked || reason != Some(WaitReason::Removed) {
        return None;
    }

    let action = site.stall()?.next_step().action();
    let Action::Change(
        ObjectChange::DeleteVolume { ordinal: 0, .. }
        | ObjectChange::SetVolumeAside { ordinal: 0, .. },
    ) = action
    else {
        return None;
    };
    Some(action.clone())
}

pub(super) fn is_at_rest(world: &mut World) -> bool {
    let at_rest =
        world.sites.iter().filter(|site| !site.is_gone && !site.is_stranger).all(|site| {
            let (etcd, budget) =
                (&site.etcd, site.object(Kind::PodDisruptionBudget, &site.etcd.name));
            let allows_evictions = budget.is_some_and(|budget| {
                budget.json()["metadata"]["annotations"]["etcd-warden.dev/evictions-held"].is_null()
            });
            let is_of_class =
                |pod: &super::pod::Pod| site.volumes[&pod.claim].class == etcd.spec.storage_class;

            allows_evictions
                && etcd.status.phase.as_deref() == Some("Running")
                && site.pods.values().all(is_of_class)
                && site.pods.values().all(|pod| {
                    pod.agent() == Some(&world.agent_image())
                        && memory(&pod.template) > site.usage.memory_bytes
                })
                && site.has_large_volumes()
                && site.has_present_issuer()
                && !site.changes_hands()
                && site.job.is_some() == etcd.spec.backup.verification_schedule.is_some()
                && (site.usage.database_bytes == 0
                    || etcd
                        .status
                        .autoscaling
                        .as_ref()
                        .is_some_and(|scaled| scaled.quota.is_some()))
                && !etcd.status.is_true("Stalled")
                && etcd.status.observed_generation == Some(etcd.generation)
                && etcd.status.is_true("AllMembersUpdated")
                && ["TLSReady", "AuthenticationReady"]
                    .iter()
                    .all(|kind| etcd.status.condition(kind).is_none() || etcd.status.is_true(kind))
                && etcd.status.operations.iter().all(|operation| !operation.is_active())
                && site.tasks.iter().all(|task| !task["status"].is_null())
                && world.upkeep.drained.is_empty()
                && !world.has_alarm(NOSPACE)
        });
    at_rest && world.is_complete()
}
