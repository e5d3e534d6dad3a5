//! A run: which actor takes the next step, and what goes wrong in between.
//!
//! A cluster is bootstrapped, joined, scaled or deleted, or its source's members are stopped and
//! removed. Several Etcds may take part, also from two Kubernetes clusters. Between any two steps,
//! something may fail:
//!
//! - A request gets no answer.
//! - A container is killed, or a pod is deleted.
//! - A volume is lost, restored or swapped.
//! - A member stops or lags.
//! - The controller is late or is replaced, or two controllers run at once.
//!
//! At the end the faults stop, and `person` carries out the ways out in `Stalled`.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use crate::base::member::ClusterId;

use super::choices::Choices;
use super::controller::Disruption;
use super::world::{Scenario, Shared, Volume, Wish, World};
use super::{agent, controller};
use crate::controller::observe::deadline::Wait;
use crate::controller::safeguard::{OFF, Safeguard};
use strum::IntoEnumIterator;

/// The time between two steps.
const STEP: Duration = Duration::from_millis(100);
/// How long an agent or the controller may be delayed.
const DELAY: Duration = Duration::from_secs(8);
/// How long a source member may be down, or receive no log entries.
const DOWN: Duration = Duration::from_secs(20);
/// Number of steps during which faults happen.
const STEPS: usize = 600;
/// The percentage of steps with a fault.
const FAULTS_OF_100: u8 = 2;
/// The same if most faults are of one kind.
const OFTEN_OF_100: u8 = 5;
/// Number of moments at which a user may request something. At the last one, everything has
/// settled.
const WISHES: usize = 6;
/// Number of steps after which everything has settled that can do so by itself.
const SETTLED: usize = 1500;
/// How often the user then does what the condition `Stalled` asks for.
const PERSONS: usize = 6;

/// A fault between two steps.
#[derive(Clone, Copy, Debug)]
pub(super) enum Fault {
    /// The container is killed, and starts again.
    Kill(u32),
    /// The pod is deleted, and created again with its volume.
    Delete(u32),
    /// The pod is deleted with its claim.
    Lose(u32),
    /// The volume is restored to an earlier state.
    Restore(u32),
    /// This member's volume and the next one's are exchanged.
    Swap(u32),
    /// A source member stops for a while.
    Stop(u32),
    /// An agent is delayed.
    Delay(u32),
    /// A member receives no log entries for a while, but still answers.
    Lag(u32),
    /// The controller is killed, and another one takes over.
    Replace,
    /// Two controllers work at the same time.
    Double,
    /// The controller is delayed.
    Stall,
}

const FAULTS: [Fault; 26] = [
    Fault::Kill(0),
    Fault::Kill(1),
    Fault::Kill(2),
    Fault::Delete(0),
    Fault::Delete(1),
    Fault::Delete(2),
    Fault::Lose(0),
    Fault::Lose(1),
    Fault::Lose(2),
    Fault::Restore(0),
    Fault::Restore(1),
    Fault::Restore(2),
    Fault::Swap(0),
    Fault::Swap(1),
    Fault::Stop(1),
    Fault::Stop(2),
    Fault::Stop(3),
    Fault::Delay(0),
    Fault::Delay(1),
    Fault::Delay(2),
    Fault::Lag(1),
    Fault::Lag(2),
    Fault::Lag(3),
    Fault::Replace,
    Fault::Double,
    Fault::Stall,
];

/// Whether a fault, by the option that chooses it, can hit anything in a scenario: the pod or the
/// member that it is about exists at some time.
pub(super) fn may_hit(option: usize, scenario: &Scenario) -> bool {
    let sources = u32::try_from(scenario.sources).unwrap();
    let replicas = scenario.etcds.iter().map(|(_, _, replicas)| *replicas);
    let wished =
        scenario.wish.map_or(0, |wish| if let Wish::Scale(replicas) = wish { replicas } else { 0 });
    let pods = replicas.clone().chain([wished]).max().unwrap_or_default();

    match FAULTS[option - 1] {
        Fault::Kill(pod)
        | Fault::Delete(pod)
        | Fault::Lose(pod)
        | Fault::Restore(pod)
        | Fault::Delay(pod) => pod < pods,
        Fault::Swap(pod) => pod + 1 < pods,
        Fault::Stop(source) => source <= sources,
        // Of all running members, also those of several Etcds.
        Fault::Lag(member) => member < sources + replicas.sum::<u32>().max(pods),
        Fault::Replace | Fault::Double | Fault::Stall => true,
    }
}

/// An actor that takes steps.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Actor {
    Kubernetes,
    Etcd,
    Writer,
    /// The controller of an Etcd, and whether it is the second one.
    Controller(usize, bool),
    /// The agent of an Etcd's member, by its ordinal.
    Agent(usize, u32),
}

type Task = Pin<Box<dyn Future<Output = ()>>>;

/// Lets all other actors take steps.
pub(super) async fn pause() {
    let mut is_over = false;
    std::future::poll_fn(|_| {
        if std::mem::replace(&mut is_over, true) { Poll::Ready(()) } else { Poll::Pending }
    })
    .await;
}

/// A run.
pub(super) struct Run {
    pub(super) world: Shared,
    tasks: BTreeMap<Actor, Task>,
    /// The container and the volume of each agent.
    containers: BTreeMap<(usize, u32), (u64, String)>,
    /// The locks of the first and the second controller, for each Kubernetes cluster.
    disruption: BTreeMap<(usize, bool), Disruption>,
    /// Until when two controllers work.
    doubled: Duration,
    /// What a user will request, and at which step.
    wish: Option<(Wish, usize)>,
    /// Whether the Etcds join an existing cluster.
    has_source: bool,
    /// Source members that have stopped, and until when.
    stopped: BTreeMap<String, Duration>,
    delayed: BTreeMap<Actor, Duration>,
    /// The most frequent fault. All faults are equally likely if it is empty.
    often: &'static str,
    /// Whether only processes and pods fail, and no volume.
    pub(super) only_crashes: bool,
    turn: usize,
}

impl Run {
    /// Prepares a run without the guards of these names, if any.
    pub(super) fn new(scenario: &Scenario, choices: Choices, without: &'static str) -> Self {
        OFF.set(
            Safeguard::iter()
                .find(|guard| without.split(' ').any(|name| name == <&str>::from(guard))),
        );
        let mut world = World::new(scenario, choices, without);
        let wish = scenario
            .wish
            .map(|wish| (wish, STEPS / WISHES * (WISHES - world.choices.choose(WISHES))));
        Self {
            world: Rc::new(RefCell::new(world)),
            tasks: BTreeMap::new(),
            containers: BTreeMap::new(),
            disruption: BTreeMap::new(),
            doubled: Duration::ZERO,
            wish,
            has_source: scenario.sources > 0,
            stopped: BTreeMap::new(),
            delayed: BTreeMap::new(),
            often: "",
            only_crashes: false,
            turn: 0,
        }
    }

    /// Makes nine of ten faults this one.
    pub(super) const fn often(mut self, fault: &'static str) -> Self {
        self.often = fault;
        self
    }

    /// Lets faults happen, and then everything recover. Any remaining problem is a violation, too.
    pub(super) fn finish(mut self) -> Shared {
        // The most frequent fault needs a cluster that it can break, and so more time.
        for _ in 0..if self.often.is_empty() { STEPS } else { 2 * STEPS } {
            self.step();
            if self.world.borrow().is_over() {
                return self.world;
            }
        }

        self.world.borrow_mut().choices.calm = true;
        self.world.borrow_mut().event("nothing goes wrong any more");
        self.world.borrow_mut().obstacles.clear();
        self.delayed.clear();
        self.doubled = Duration::ZERO;

        for _ in 0..=PERSONS {
            let is_settled = self.settle();
            if self.wish.is_some() {
                self.ask();
            } else if is_settled {
                break;
            }

            if !is_settled {
                self.check_waits();
                if !self.follow_advice() {
                    // A wait that should end by itself gets its way out at its deadline.
                    self.world.borrow_mut().now += Wait::Step.deadline().unsigned_abs();
                }
            }
        }

        if self.wish.take().is_some() && self.world.borrow().must_complete() {
            self.world.borrow_mut().violation("what a person wants is never admitted".to_owned());
        }

        self.check_end();
        self.world
    }

    /// Takes steps until everything is complete or a violation is found. Returns `false` if neither
    /// happens.
    pub(super) fn settle(&mut self) -> bool {
        (0..SETTLED).any(|_| {
            self.step();
            let mut world = self.world.borrow_mut();
            world.is_over() || world.is_complete()
        })
    }

    pub(super) fn check_end(&self) {
        let world = &mut *self.world.borrow_mut();
        if world.shares_url {
            return;
        }

        world.describe();
        let messages = |kind: &str| {
            let sites = world
                .sites
                .iter()
                .filter_map(|site| Some(&site.etcd.status.condition(kind)?.message));
            sites.cloned().collect::<Vec<_>>().join("; ")
        };

        let (ready, all, left) = (messages("Ready"), messages("AllMembersReady"), messages("Left"));
        if !world.is_complete() && world.must_complete() && world.violations.is_empty() {
            world.violation(format!(
                "it never comes about, though a quorum has its data: {ready} / {all} / {left}"
            ));
        }

        let clusters: Vec<ClusterId> = world.clusters.keys().copied().collect();
        if self.has_source && world.sites.iter().all(|site| site.is_gone) {
            let members = clusters.iter().flat_map(|cluster| world.members(*cluster));
            let is_left = |name: &String| {
                !(name.starts_with("source") || name.is_empty() && world.left_while_unreachable)
            };
            let left: Vec<String> = members.map(|member| member.name).filter(is_left).collect();
            if !left.is_empty() {
                world.violation(format!("nothing runs of {left:?}, which are still in the list"));
            }
        }
    }

    /// Does what the user requests.
    fn ask(&mut self) {
        let Some((wish, _)) = self.wish.take() else { return };
        let world = &mut *self.world.borrow_mut();
        world.event(format!("a person asks for {wish:?}"));
        let at = world.wished;
        let is_admitted = match wish {
            Wish::Delete => world.delete(at),
            Wish::Scale(replicas) => world.scale(at, replicas),
            Wish::Retire | Wish::StopSource => world.update(at, |manifest| {
                manifest["spec"]["etcd"]
                    .as_object_mut()
                    .unwrap()
                    .remove("bootstrapWithExistingCluster");
            }),
        };

        if !is_admitted {
            self.wish = Some((wish, self.turn + STEPS / WISHES));
        }
    }

    pub(super) fn step(&mut self) {
        let fault = {
            let mut world = self.world.borrow_mut();
            world.now += STEP;
            let versions: u64 =
                world.sites.iter().map(super::kubernetes::Kubernetes::version).sum();
            world.choices.state = versions + world.written;
            let rate = if self.often.is_empty() { FAULTS_OF_100 } else { OFTEN_OF_100 };
            world
                .choices
                .choose_by(FAULTS.len() + 1, rate)
                .checked_sub(1)
                .map(|fault| FAULTS[fault])
        };

        let is_crash = |fault: &Fault| {
            !matches!(
                fault,
                Fault::Lose(_)
                    | Fault::Restore(_)
                    | Fault::Swap(_)
                    | Fault::Double
                    | Fault::Stop(_)
            )
        };

        if let Some(fault) = fault.filter(|fault| !self.only_crashes || is_crash(fault)) {
            let of_kind: Vec<Fault> = FAULTS
                .into_iter()
                .filter(|fault| format!("{fault:?}").starts_with(self.often))
                .collect();
            let number = self.world.borrow().written;
            let often = of_kind[usize::try_from(number).unwrap() % of_kind.len()];
            self.suffer(if self.often.is_empty() || number.is_multiple_of(10) {
                fault
            } else {
                often
            });
        }

        if self.wish.is_some_and(|(_, at)| at == self.turn) {
            self.ask();
        }

        let (sites, is_doubled) =
            (self.world.borrow().sites.len(), self.world.borrow().now < self.doubled);
        if !is_doubled {
            self.tasks.retain(|actor, _| !matches!(actor, Actor::Controller(_, true)));
        }

        let mut actors = vec![Actor::Kubernetes, Actor::Etcd, Actor::Writer];
        actors.extend((0..sites).map(|site| Actor::Controller(site, false)));
        actors.extend((0..sites).filter(|_| is_doubled).map(|site| Actor::Controller(site, true)));
        actors.extend(self.containers.keys().map(|(site, ordinal)| Actor::Agent(*site, *ordinal)));

        let actor = actors[self.turn % actors.len()];
        self.turn += 1;
        let now = self.world.borrow().now;
        if self.delayed.get(&actor).is_some_and(|until| now < *until) {
            return;
        }

        self.restart_source();
        match actor {
            Actor::Kubernetes => self.work_of_kubernetes(),
            Actor::Etcd => self.world.borrow_mut().replicate(),
            Actor::Writer => self.world.borrow_mut().write(),
            Actor::Controller(site, is_second) => {
                let place = self.world.borrow().sites[site].place;
                let disruption = Rc::clone(self.disruption.entry((place, is_second)).or_default());
                self.work(actor, |world| Box::pin(controller::run(world, site, disruption)));
            }
            Actor::Agent(site, ordinal) => {
                self.work(actor, |world| Box::pin(agent::run(world, site, ordinal)));
            }
        }

        self.end_of_pods();
    }

    fn work(&mut self, actor: Actor, begin: impl FnOnce(Shared) -> Task) {
        let world = Rc::clone(&self.world);
        let task = self.tasks.entry(actor).or_insert_with(|| begin(world));
        let _ = task.as_mut().poll(&mut Context::from_waker(Waker::noop()));
    }

    fn restart_source(&mut self) {
        let mut world = self.world.borrow_mut();
        let now = if world.choices.calm { Duration::MAX } else { world.now };
        self.stopped.retain(|member, until| {
            let stays = now < *until;
            if !stays && !world.is_dropped(member) {
                world.run(member, member);
            }
            stays
        });
    }

    fn work_of_kubernetes(&mut self) {
        let mut world = self.world.borrow_mut();
        let is_slow = world.editing.as_ref().is_some_and(|editing| editing.has_slow_pods);
        let may_scale = !is_slow || world.upkeep.rounds.is_multiple_of(6);
        for site in 0..world.sites.len() {
            let now = world.time();
            if may_scale && let Some(done) = world.sites[site].scale(now) {
                world.event(done);
            }
            world.keep_up(site);
        }

        for claim in
            world.sites.iter().flat_map(|site| site.claims.values().cloned()).collect::<Vec<_>>()
        {
            world.volumes.entry(claim).or_insert_with(Volume::empty);
        }

        world.probe();
        world.check_statuses();
        for (number, site) in world.sites.iter().enumerate() {
            for (ordinal, pod) in site.pods.iter().filter(|(_, pod)| pod.runs()) {
                self.containers
                    .entry((number, *ordinal))
                    .or_insert_with(|| (pod.container, pod.claim.clone()));
            }
        }
    }

    /// Ends the containers of deleted pods, and etcd with them. Volumes without a claim are gone.
    pub(super) fn end_of_pods(&mut self) {
        let mut world = self.world.borrow_mut();
        let containers = std::mem::take(&mut self.containers);
        for ((site, ordinal), (container, claim)) in containers {
            if world.sites[site]
                .pods
                .get(&ordinal)
                .is_some_and(|pod| pod.container == container && pod.runs())
            {
                self.containers.insert((site, ordinal), (container, claim));
                continue;
            }

            self.tasks.remove(&Actor::Agent(site, ordinal));
            world.stop(&claim);
        }

        world.remove_unclaimed();
    }

    /// The last of three members loses its volume, and the others do nothing for a minute.
    pub(super) fn lose_volume_of_delayed_members(&mut self) {
        let until = self.world.borrow().now + Duration::from_mins(1);
        self.delayed.extend([0, 1].map(|ordinal| (Actor::Agent(0, ordinal), until)));
        self.suffer(Fault::Lose(2));
    }

    /// The agent of an Etcd's first member does nothing for a minute.
    pub(super) fn freeze_first_agent(&mut self, site: usize) {
        self.delayed
            .insert(Actor::Agent(site, 0), self.world.borrow().now + Duration::from_mins(1));
    }

    pub(super) fn suffer(&mut self, fault: Fault) {
        let mut world = self.world.borrow_mut();
        let until = world.now + DELAY;
        let (Fault::Kill(ordinal)
        | Fault::Delete(ordinal)
        | Fault::Lose(ordinal)
        | Fault::Restore(ordinal)
        | Fault::Swap(ordinal)
        | Fault::Stop(ordinal)
        | Fault::Lag(ordinal)
        | Fault::Delay(ordinal)) = fault
        else {
            world.event(format!("{fault:?}"));
            match fault {
                Fault::Double => self.doubled = until,
                Fault::Replace => {
                    self.tasks.retain(|actor, _| !matches!(actor, Actor::Controller(_, false)));
                }
                _ => self.delayed.extend(
                    (0..world.sites.len()).map(|site| (Actor::Controller(site, false), until)),
                ),
            }

            return;
        };
        if matches!(fault, Fault::Stop(_)) {
            let member = format!("source-{ordinal}");
            if world.stop(&member) {
                world.event(format!("{fault:?}"));
                let until = world.now + DOWN;
                self.stopped.insert(member, until);
            }
            return;
        }
        if matches!(fault, Fault::Lag(_)) {
            let members: Vec<String> = world.running.keys().cloned().collect();
            if let Some(member) = members.get(ordinal as usize) {
                world.event(format!("{member} lags"));
                let until = world.now + DOWN;
                world.lags.insert(member.clone(), until);
            }
            return;
        }

        let sites = world.sites.len();
        let site = world.choices.choose(sites);
        let Some(claim) = world.sites[site].pods.get(&ordinal).map(|pod| pod.claim.clone()) else {
            return;
        };

        match fault {
            Fault::Delay(_) => {
                self.delayed.insert(Actor::Agent(site, ordinal), until);
            }
            Fault::Kill(_) => {
                let container = world.sites[site].next();
                let pod = world.sites[site].pods.get_mut(&ordinal).unwrap();
                (pod.container, pod.version, pod.ready) = (container, container, false);
            }
            Fault::Swap(_) => {
                // That of a pod which isn't needed any more is mounted nowhere.
                let is_mounted = world.sites[site].pods.contains_key(&(ordinal + 1));
                if !is_mounted || !world.sites[site].swap(ordinal, ordinal + 1) {
                    return;
                }
            }
            Fault::Lose(_) => world.lose_disk(site, ordinal),
            Fault::Restore(_) => {
                let older = world.older(site, ordinal, &claim);
                if older.is_empty() {
                    return;
                }

                let copy = older[world.choices.choose(older.len())].clone();
                world.volumes.insert(claim.clone(), copy);
                world.damaged.insert(claim);
                world.sites[site].delete_pod(ordinal);
            }
            _ => {
                world.sites[site].delete_pod(ordinal);
            }
        }

        world.event(format!("{fault:?}"));
        drop(world);
        self.end_of_pods();
    }
}
