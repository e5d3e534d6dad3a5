//! Every ordered pair of what can happen to a running cluster, with crashes in between. Each operation must end, and the cluster
//! must be whole afterwards.

use std::time::Duration;

use etcd_warden::controller::Kind;
use etcd_warden::member::Alarm;
use serde_json::{Value, json};

use super::choices::Choices;
use super::run::Run;
use super::upkeep::{CORRUPT, NOSPACE};
use super::world::{Scenario, Shared, World};

/// Number of steps after the second change during which processes crash.
const CRASHES: usize = 300;
/// Number of steps after which everything has settled that can do so by itself.
const SETTLED: usize = 2500;

/// What happens to a running cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Change {
    /// An `EtcdOpsTask` of this kind, with these parameters.
    Task(&'static str, &'static str),
    /// A change of the spec that replaces the pods.
    Update,
    /// TLS and authentication are switched on, or off again.
    SwitchSecurity,
    Resize,
    ScaleIn,
    /// A hibernation, until the last pod is gone.
    Hibernate,
    Delete,
    /// The eviction of the second pod, which is tried until it is admitted.
    Drain,
    /// The database reaches its quota.
    Fill,
    LoseDisk,
    /// A member has other data, and a person has it replaced.
    Corrupt,
}

pub const DEFRAGMENT: Change = Change::Task("defragment", "{}");
pub const RESTART: Change = Change::Task("restart", "{}");
pub const RESTORE: Change = Change::Task("restore", r#"{"moment": "latest"}"#);
/// Two disks are lost first.
const RECOVER: Change = Change::Task("recover", "{}");
/// These two are about the cluster that an earlier restore has replaced.
const REVERT: Change = Change::Task("revert", "{}");
const DISCARD: Change = Change::Task("discard", "{}");
/// These two are about a cluster with TLS and authentication.
const ROTATE: Change = Change::Task("rotateCA", r#"{"overlapSeconds": 10}"#);
const SYNC: Change = Change::Task("syncAuthentication", "{}");
/// The spec requests these two.
const MOVE: Change = Change::Task("replaceVolumes", "{}");
const DOWNGRADE: Change = Change::Task("downgrade", "{}");
const REPLACE: Change = Change::Task("replaceMember", r#"{"member": "main-1"}"#);

/// All changes. A test checks that no kind of operation is missing.
pub const CHANGES: &[Change] = &[
    DEFRAGMENT,
    RESTART,
    REPLACE,
    Change::Task("replaceMember", r#"{"member": "main-0", "newVolume": true}"#),
    Change::Task("compact", "{}"),
    Change::Task("lead", r#"{"member": "main-2"}"#),
    Change::Task("onDemandSnapshot", r#"{"type": "full"}"#),
    RESTORE,
    RECOVER,
    REVERT,
    DISCARD,
    ROTATE,
    SYNC,
    MOVE,
    DOWNGRADE,
    Change::SwitchSecurity,
    Change::Update,
    Change::Resize,
    Change::ScaleIn,
    Change::Hibernate,
    Change::Delete,
    Change::Drain,
    Change::Fill,
    Change::LoseDisk,
    Change::Corrupt,
];

/// Two changes, of the first and of the last Etcd of a scenario.
#[derive(Clone, Copy, Debug)]
pub struct Pair {
    pub scenario: Scenario,
    pub changes: [Change; 2],
    /// Decides how soon the second follows, and what crashes. Nothing does if it is even.
    pub seed: u64,
}

impl Pair {
    /// Does the run without a guard, if one is named. The error has the violations, and everything that happened before.
    pub fn run(&self, without: &'static str) -> Result<(), String> {
        let world = self.finish(without);
        let world = world.borrow();
        if world.violations.is_empty() {
            return Ok(());
        }
        Err(format!(
            "{:?}, seed {}: {}\n{}",
            self.changes,
            self.seed,
            world.violations.join("; "),
            world.history.join("\n")
        ))
    }

    fn finish(&self, without: &'static str) -> Shared {
        let mut choices = Choices::seeded(self.seed);
        choices.calm = true;
        let mut run = Run::new(&self.scenario, choices, without);
        run.only_crashes = true;
        for site in &mut run.world.borrow_mut().sites {
            let store = json!({"provider": "aws", "container": "backups", "prefix": site.etcd.name});
            site.etcd.spec.backup.store = serde_json::from_value(store).unwrap();
        }
        if self.changes.iter().any(|change| [ROTATE, SYNC].contains(change)) {
            Change::SwitchSecurity.happen(&mut run.world.borrow_mut(), 0);
        }
        assert!(settle(&mut run), "no cluster is formed");
        if self.changes.iter().any(|change| [REVERT, DISCARD].contains(change)) {
            RESTORE.happen(&mut run.world.borrow_mut(), 0);
            assert!(settle(&mut run), "no cluster is restored");
        }
        run.world.borrow_mut().history.clear();

        let (crashes, last) = (!self.seed.is_multiple_of(2), self.scenario.etcds.len() - 1);
        run.world.borrow_mut().choices.calm = !crashes;
        let between = fastrand::Rng::with_seed(self.seed).usize(..400);
        for (site, change, steps) in
            [(0, self.changes[0], between), (last, self.changes[1], if crashes { CRASHES } else { 0 })]
        {
            change.happen(&mut run.world.borrow_mut(), site);
            run.end_of_pods();
            (0..steps).for_each(|_| run.step());
        }
        run.world.borrow_mut().choices.calm = true;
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
        run.world
    }

    fn check_end(&self, world: &mut World) {
        if world.is_over() {
            return;
        }
        let sites = || world.sites.iter().filter(|site| !site.is_gone);
        let active =
            sites().flat_map(|site| &site.etcd.status.operations).filter(|operation| operation.is_active());
        let mut found: Vec<String> = active.map(|operation| format!("never ends: {operation:?}")).collect();
        // These take members or the quorum away from an operation.
        let may_hinder = |change: &Change| {
            matches!(change, Change::ScaleIn | Change::Hibernate | Change::Delete | Change::Corrupt)
        };
        let can_complete = world.must_complete() && !world.has_alarm(CORRUPT);
        let must_succeed = can_complete && !self.changes.iter().any(may_hinder);
        // A new cluster ends what the former one was doing. Only these can hinder that itself.
        let has = |changes: &[Change]| self.changes.iter().any(|change| changes.contains(change));
        let is_superseded = |task: &&Value| task["status"].to_string().contains("has stopped the cluster");
        let is_hindered = has(&[Change::Delete, Change::LoseDisk, DISCARD])
            || has(&[RECOVER]) && has(&[RESTORE, REVERT, Change::Hibernate, Change::ScaleIn])
            || has(&[REVERT]) && has(&[Change::ScaleIn])
            || self.changes == [RECOVER; 2]
            || self.scenario.sources > 0;
        let must_succeed =
            |task: &&Value| match task["spec"]["config"].as_object().and_then(|kinds| kinds.keys().next()) {
                Some(kind) if ["restore", "recover", "revert"].contains(&kind.as_str()) => !is_hindered,
                Some(kind)
                    if ["rotateCA", "syncAuthentication"].contains(&kind.as_str())
                        && has(&[Change::SwitchSecurity]) =>
                {
                    false
                }
                _ => must_succeed && self.changes != [DISCARD; 2],
            };
        let failed =
            sites().flat_map(|site| &site.tasks).filter(|task| task["status"]["state"] != "Succeeded");
        found.extend(
            failed
                .filter(|task| must_succeed(task) && !is_superseded(task))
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
        let statuses: Vec<String> = sites().map(|site| json!(site.etcd.status).to_string()).collect();
        if can_complete && !is_done(world) {
            world.describe();
            found.push(format!(
                "it never comes about, with the alarms {:?}: {}",
                world.upkeep.alarms,
                statuses.join("\n")
            ));
        }
        for found in found {
            world.violation(found);
        }
    }
}

/// Takes steps until everything is done or a violation is found. Returns `false` if neither happens.
fn settle(run: &mut Run) -> bool {
    (0..SETTLED).any(|_| {
        run.step();
        if delete_claim_on_advice(&mut run.world.borrow_mut()) {
            run.end_of_pods();
        }
        let world = &mut *run.world.borrow_mut();
        world.is_over() || is_done(world)
    })
}

/// Deletes the claim of a member that reports its removal. Returns whether there is one.
fn delete_claim_on_advice(world: &mut World) -> bool {
    let site = &mut world.sites[0];
    let is_asked = site.tasks.iter().any(|task| task["spec"]["config"]["replaceMember"]["newVolume"] == true);
    let waiting = site.pods.get(&0).and_then(|pod| pod.report.as_ref()?.1.waiting.as_ref());
    let is_advised = is_asked && waiting.is_some_and(|waiting| waiting.message.contains("delete the claim"));
    if is_advised {
        site.claims.remove(&0);
        site.delete_pod(0);
        world.event("a person deletes claim and pod of main-0");
    }
    is_advised
}

fn is_done(world: &mut World) -> bool {
    let at_rest = world.sites.iter().filter(|site| !site.is_gone).all(|site| {
        let (etcd, budget) = (&site.etcd, site.object(Kind::PodDisruptionBudget, &site.etcd.name));
        let allows_evictions = budget.is_some_and(|budget| {
            budget.object["metadata"]["annotations"]["etcd-warden.dev/evictions-held"].is_null()
        });
        let is_of_class =
            |pod: &super::kubernetes::Pod| site.classes.get(&pod.claim) == etcd.spec.storage_class.as_ref();
        allows_evictions
            && site.pods.values().all(is_of_class)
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

impl Change {
    fn happen(self, world: &mut World, at: usize) {
        world.event(format!("{self:?} at {}", world.sites[at].etcd.name));
        let (time, site) = (world.time(), &mut world.sites[at]);
        let (replicas, number) = (site.etcd.spec.replicas, site.next());
        let second = site.pods.get(&1).and_then(|pod| pod.report.as_ref()?.1.id);
        let mut raise = |kind: &str| {
            world.upkeep.alarms.extend(second.map(|member| Alarm { kind: kind.to_owned(), member }));
        };
        match self {
            MOVE => {
                world.upkeep.replaced.extend((0..=replicas).map(|ordinal| site.etcd.member(ordinal)));
                site.change(|etcd| {
                    (etcd.spec.replace_volumes, etcd.spec.storage_class) =
                        (true, Some(format!("class-{number}")));
                });
            }
            // A second one takes the first back.
            DOWNGRADE => site.change(|etcd| {
                let etcd = &mut etcd.spec.etcd;
                (etcd.allow_downgrade, etcd.image) =
                    (true, etcd.image.is_none().then(|| "etcd:v3.5.30".to_owned()));
            }),
            Self::Task(kind, parameters) => {
                let mut parameters: Value = serde_json::from_str(parameters).unwrap();
                if [REVERT, DISCARD].contains(&self) {
                    parameters["cluster"] = site.etcd.status.former_clusters[0].id.as_str().into();
                }
                if kind == "replaceMember" {
                    world.upkeep.replaced.insert(parameters["member"].as_str().unwrap().to_owned());
                }
                let (name, created) = (format!("task-{number}"), format!("{time:.0}"));
                let mut tasks = &mut site.tasks;
                if self == RECOVER {
                    world.damaged.extend([1, 2].iter().filter_map(|ordinal| site.claims.remove(ordinal)));
                    site.pods.retain(|ordinal, _| *ordinal == 0);
                    tasks = &mut world.upkeep.recoveries;
                }
                tasks.push(json!({
                    "apiVersion": "v", "kind": "EtcdOpsTask", "metadata": {"name": name, "uid": name, "creationTimestamp": created},
                    "spec": {"etcdName": site.etcd.name, "config": {kind: parameters}},
                }));
            }
            Self::Update => site.change(|etcd| etcd.spec.etcd.snapshot_count = number),
            Self::SwitchSecurity => site.change(|etcd| {
                let wanted = if etcd.spec.security.tls.is_none() {
                    json!({"tls": {}, "authentication": {}})
                } else {
                    json!({})
                };
                etcd.spec.security = serde_json::from_value(wanted).unwrap();
            }),
            Self::Resize => site.change(|etcd| {
                let resources = json!({"requests": {"cpu": format!("{number}m"), "memory": "128Mi"}});
                etcd.spec.etcd.resources = serde_json::from_value(resources).unwrap();
            }),
            // Admission rejects these.
            Self::ScaleIn | Self::Hibernate if replicas == 0 || site.etcd.is_terminating => {}
            Self::ScaleIn => site.change(|etcd| etcd.spec.replicas = 1),
            Self::Hibernate => {
                site.change(|etcd| etcd.spec.replicas = 0);
                world.upkeep.wakes.insert(at, replicas);
            }
            Self::Delete => site.change(|etcd| etcd.is_terminating = true),
            Self::Drain => drop(world.upkeep.drained.insert((at, 1))),
            Self::Fill => {
                raise(NOSPACE);
                world.upkeep.defragmented.clear();
            }
            Self::LoseDisk => {
                world.damaged.extend(site.claims.remove(&2));
                site.delete_pod(2);
            }
            Self::Corrupt => {
                raise(CORRUPT);
                REPLACE.happen(world, at);
            }
        }
    }
}
