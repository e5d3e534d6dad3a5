//! Runs in which people edit the Etcds of a cluster at random: at any moment, and several times
//! before the controller reacts.
//!
//! People edit the size, the source, annotations and the image, set each value of
//! `tests/support/spec-values.yaml`, and delete Etcds. There are two searches:
//!
//! - Admission validates each edit, with a late view of the stored Etcds. No admitted sequence may
//!   cost the quorum or the data, unless a warning has said so or an annotation allows it. No pod
//!   may run a forbidden image.
//! - Admission accepts everything, apart from two rules that the CRD enforces. The controller must
//!   then keep the quorum by itself, and say why it waits.

use std::collections::BTreeSet;
use std::sync::LazyLock;
use std::time::Duration;

use fastrand::Rng;
use serde_json::{Value, json};
use strum::VariantArray;

use super::changes::Change;
use super::choices::Choices;
use super::harm::Editing;
use super::kubernetes::Kubernetes;
use super::obstacles::Obstacle;
use super::pairs::{settle, until_quiet};
use super::pod::{ETCD, TYPO};
use super::run::Run;
use super::searches::{BOOTSTRAP, JOIN_ONE, JOIN_THREE, TWO_ETCDS, one};
use super::world::{Scenario, World};
use crate::controller::tests::effects::spec_values::{Sample, samples};
use crate::etcd::{ALLOW_QUORUM_LOSS, DELETION_PROTECTION, SCALE_OPERATION_COMPLETE};
use crate::webhook::admission::Enforcement;

const SOURCE: &str = "bootstrapWithExistingCluster";

static VALUES: LazyLock<Vec<Vec<Sample>>> = LazyLock::new(|| samples(|group| &group.values));

/// What a person does to an Etcd.
#[derive(Clone, Copy, Debug, PartialEq, Eq, strum::VariantArray)]
pub(super) enum Edit {
    ScaleIn,
    ScaleOut,
    Hibernate,
    /// Removes the source from the spec, or puts it back.
    SwitchSource,
    DropSourceMember,
    /// Sets or removes the annotation that allows a loss of the quorum.
    AllowQuorumLoss,
    Protect,
    Delete,
    Image,
    ImageWithTypo,
    ForbiddenImage,
    /// Requests more than the `LimitRange` allows.
    OverLimit,
    /// Names another storage class, and allows the members to move to it.
    ReplaceVolumes,
    /// Switches TLS and authentication on, or off.
    SwitchSecurity,
    /// Gives any field one of the values of the property tests.
    Field,
}

/// Who has members in the cluster.
#[derive(Clone, Copy, Debug, strum::EnumIter)]
pub(super) enum Cluster {
    ThreeJoinThree,
    OneJoinsThree,
    TwoEtcdsJoin,
    TwoJoinAnEtcdOfTwo,
    Three,
    TwoJoinThree,
    ThreeJoinOne,
    TwoJoinAnEtcdOfOne,
    One,
}

impl Cluster {
    /// Returns how it begins, and how many members an Etcd has that joins the first one later.
    const fn scenario(self) -> (Scenario, Option<u32>) {
        match self {
            Self::ThreeJoinThree => (JOIN_THREE, None),
            Self::OneJoinsThree => (one(3, 1, None), None),
            Self::TwoEtcdsJoin => (TWO_ETCDS, None),
            Self::TwoJoinAnEtcdOfTwo => {
                (Scenario { sources: 0, etcds: &[(0, "source", 2)], wish: None }, Some(2))
            }
            Self::Three => (BOOTSTRAP, None),
            Self::TwoJoinThree => (one(3, 2, None), None),
            Self::ThreeJoinOne => (JOIN_ONE, None),
            Self::TwoJoinAnEtcdOfOne => {
                (Scenario { sources: 0, etcds: &[(0, "source", 1)], wish: None }, Some(2))
            }
            Self::One => (one(0, 1, None), None),
        }
    }
}

/// A run with random edits.
#[derive(Clone, Copy, Debug)]
pub(super) struct Edits {
    pub(super) seed: u64,
    pub(super) cluster: Cluster,
    pub(super) enforcement: Enforcement,
    /// What people do. The seed chooses if it is empty.
    pub(super) kinds: &'static [Edit],
}

impl Edits {
    /// Does the run without some guards. Returns what it has covered. The error has the violations,
    /// and everything that happened before.
    pub(super) fn run(self, without: &'static str) -> Result<BTreeSet<String>, String> {
        let mut random = Rng::with_seed(self.seed);
        let (scenario, joiner) = self.cluster.scenario();
        let mut run = begin(&scenario, self, without);

        // The controller may stop the source's members by their StatefulSet.
        if scenario.sources > 0 && scenario.etcds.len() == 1 && self.seed % 4 == 1 {
            run.world.borrow_mut().source_replicas = Some(scenario.sources + 1);
        }
        if random.bool() {
            run.world.borrow_mut().sites.iter_mut().for_each(|site| Change::Nothing.prepare(site));
        }

        if let Some(replicas) = joiner {
            assert!(settle(&mut run), "no source is formed");
            run.world.borrow_mut().add_joiner(replicas);
        }

        if random.u8(..4) == 0 {
            (0..random.usize(..500)).for_each(|_| run.step());
        } else {
            assert!(settle(&mut run), "no cluster is formed");
            if scenario.sources == 3 && random.u8(..4) == 0 {
                Obstacle::DeadSource.begin(&mut run.world.borrow_mut());
                (0..100).for_each(|_| run.step());
            }
        }

        {
            let world = &mut *run.world.borrow_mut();
            world.choices.calm = random.u8(..4) > 0;
            let editing = world.editing.as_mut().unwrap();
            (editing.is_calm, editing.has_slow_pods) = (world.choices.calm, random.u8(..3) == 0);
        }

        // With few kinds in a run, long sequences of them are likely.
        let any: Vec<Edit> = (0..random.usize(2..6)).map(|_| Edit::any(&mut random)).collect();
        let kinds = if self.kinds.is_empty() { &any } else { self.kinds };
        for _ in 0..random.usize(3..10) {
            let at = random.usize(..run.world.borrow().sites.len());
            random.choice(kinds).unwrap().make(&mut run.world.borrow_mut(), at, &mut random);
            let steps = [0, 0, random.usize(..30), random.usize(..300)][random.usize(..4)];
            (0..steps).for_each(|_| run.step());

            if steps > 30 || random.bool() {
                run.world.borrow_mut().deliver_to_server();
            }
        }

        self.finish(run, &mut random)
    }

    /// Lets the controller get as far as it can. Where it doesn't stop members, it must say why,
    /// and the annotation must end that.
    fn finish(self, mut run: Run, random: &mut Rng) -> Result<BTreeSet<String>, String> {
        run.world.borrow_mut().choices.calm = true;
        until_quiet(&mut run, 18);
        let waiting = run.world.borrow_mut().explained_waits();
        if !waiting.is_empty() {
            for at in &waiting {
                run.world.borrow_mut().end_wait(*at, random);
            }
            for minutes in [0, 2] {
                run.world.borrow_mut().now += Duration::from_mins(minutes);
                until_quiet(&mut run, 18);
                if waiting.iter().all(|at| !run.world.borrow().sites[*at].is_yet_to_stop()) {
                    break;
                }
            }
        }

        let world = &mut *run.world.borrow_mut();
        if !world.is_over() && waiting.iter().any(|at| world.sites[*at].is_yet_to_stop()) {
            world.violation("a wait outlasts its remedy".to_owned());
        }

        if world.violations.is_empty() {
            return Ok(std::mem::take(&mut world.seen));
        }
        Err(format!("{self:?}: {}\n{}", world.violations.join("; "), world.history.join("\n")))
    }
}

pub(super) fn begin(scenario: &Scenario, edits: Edits, without: &'static str) -> Run {
    let mut choices = Choices::seeded(edits.seed);
    choices.calm = true;
    let mut run = Run::new(scenario, choices, without);
    run.only_crashes = true;

    let mut world = run.world.borrow_mut();
    (world.admission.enforcement, world.admission.is_late) = (edits.enforcement, true);
    world.editing.insert(Editing::default()).is_calm = true;

    // No log has entries of etcd 3.5.
    world.upkeep.v2_until = Some(Duration::ZERO);
    world.deliver_to_server();
    drop(world);
    run
}

impl Edit {
    /// Prefers the edits that change who votes, and those with many values.
    fn any(random: &mut Rng) -> Self {
        let more = [
            Self::ScaleIn,
            Self::ScaleOut,
            Self::Hibernate,
            Self::Hibernate,
            Self::Delete,
            Self::Field,
            Self::Field,
        ];
        random.choice([Self::VARIANTS, &more].concat()).unwrap()
    }

    fn make(self, world: &mut World, at: usize, random: &mut Rng) {
        if world.is_over() || world.sites[at].is_gone {
            return;
        }

        let etcd = world.sites[at].etcd.clone();
        let set = |world: &mut World, patch: Value| {
            world.event(format!("a person patches {}: {patch}", etcd.name));
            world.update(at, |manifest| json_patch::merge(manifest, &patch))
        };
        let set_etcd =
            |world: &mut World, patch: Value| set(world, json!({"spec": {"etcd": patch}}));
        let switch = |world: &mut World, key: &str| {
            let value = (!etcd.annotations.contains_key(key)).then_some("true");
            set(world, json!({"metadata": {"annotations": {key: value}}}))
        };

        let is_admitted = match self {
            Self::ScaleIn => world.resize(at, random.u32(1..etcd.spec.replicas.max(2)), random),
            Self::ScaleOut => {
                world.resize(at, random.u32(etcd.spec.replicas.min(4) + 1..=5), random)
            }
            Self::Hibernate => world.resize(at, 0, random),
            Self::SwitchSource => {
                let former =
                    etcd.spec.source().is_none().then(|| world.spec["etcd"][SOURCE].clone());
                set_etcd(world, json!({SOURCE: former}))
            }
            Self::DropSourceMember => {
                let mut members =
                    etcd.spec.source().map_or_default(|source| source.members.clone());
                members.pop().is_some() && set_etcd(world, json!({SOURCE: {"members": members}}))
            }
            Self::AllowQuorumLoss => switch(world, ALLOW_QUORUM_LOSS),
            Self::Protect => switch(world, DELETION_PROTECTION),
            Self::Delete => {
                world.event(format!("a person deletes {}", etcd.name));
                world.delete(at)
            }
            Self::Image => set_etcd(
                world,
                json!({"image": random.choice([None, Some("etcd:v3.6.5"), Some("etcd:v3.7.0")])}),
            ),
            Self::ImageWithTypo => set_etcd(world, json!({"image": format!("{TYPO}{ETCD}")})),
            Self::ForbiddenImage => set_etcd(world, json!({"image": format!("elsewhere/{ETCD}")})),
            Self::OverLimit => {
                set_etcd(world, json!({"resources": {"requests": {"memory": "2Gi"}}}))
            }
            Self::ReplaceVolumes => set(
                world,
                json!({
                    "spec": {
                        "replaceVolumes": true,
                        "storageClass": format!("class-{}", random.u8(..2))
                    }
                }),
            ),
            Self::SwitchSecurity => {
                let wanted = etcd
                    .spec
                    .security
                    .tls
                    .is_none()
                    .then(|| json!({"tls": {}, "authentication": {}}));
                set(world, json!({"spec": {"security": wanted}}))
            }
            Self::Field => {
                let values = random.choice(VALUES.iter()).unwrap();
                let sample = random.choice(values).unwrap();
                world.event(format!("a person writes {sample:?} into {}", etcd.name));
                world.update(at, |manifest| sample.write_into(&mut manifest["spec"]))
            }
        };

        world
            .seen
            .insert(format!("edit {self:?} {}", if is_admitted { "admitted" } else { "rejected" }));
        if is_admitted {
            let moments = [
                (etcd.is_terminating, "a deletion"),
                (
                    etcd.spec.source().is_some()
                        && etcd.status.bootstrap_with_existing_cluster.is_none(),
                    "a join",
                ),
                (etcd.status.observed_generation != Some(etcd.generation), "another edit"),
            ];

            world.seen.extend(
                moments.iter().filter(|(is, _)| *is).map(|(_, what)| format!("edit during {what}")),
            );
            world.note_dismissals(at);

            let spec = &world.sites[at].etcd.spec;
            if etcd.spec.replicas == 0 && spec.replicas == 0 && *spec != etcd.spec {
                world.editing.as_mut().unwrap().has_edit_in_hibernation = true;
            }
        }
    }
}

impl Kubernetes {
    /// Whether its members run, although it is to hibernate or to go.
    pub(super) fn is_yet_to_stop(&self) -> bool {
        let is_to_stop = self.etcd.is_terminating || self.etcd.spec.replicas == 0;
        is_to_stop && !self.is_gone && self.wanted_pods() > Some(0)
    }
}

impl World {
    /// Creates an Etcd that joins the first one.
    pub(super) fn add_joiner(&mut self, replicas: u32) {
        let source = &self.sites[0];
        let member = |ordinal| {
            let name = source.pod(ordinal);
            json!({"peerUrls": [format!("http://{name}.source-peer.shop.svc:2380")], "name": name})
        };
        let members: Vec<Value> = (0..source.etcd.spec.replicas).map(member).collect();
        let source = json!({"members": members, "clientEndpoints": ["http://source-client:2379"]});
        self.spec = json!({"replicas": replicas, "etcd": {SOURCE: source}});
        self.sites.push(Kubernetes::new(0, "main", &self.spec));
        self.editing.as_mut().unwrap().source = Some(0);
    }

    /// Changes `spec.replicas`, in the Etcd or in its Scale.
    fn resize(&mut self, at: usize, replicas: u32, random: &mut Rng) -> bool {
        self.event(format!("a person scales {} to {replicas}", self.sites[at].etcd.name));
        if random.bool() {
            self.scale(at, replicas)
        } else {
            self.update(at, |manifest| manifest["spec"]["replicas"] = replicas.into())
        }
    }

    /// Notes the members that an Etcd's spec asks to leave, or to move to other volumes.
    fn note_dismissals(&mut self, at: usize) {
        let (etcd, editing) = (&self.sites[at].etcd, self.editing.as_mut().unwrap());
        let first = if etcd.spec.replace_volumes {
            Some(0)
        } else {
            Some(etcd.spec.replicas).filter(|it| *it > 0)
        };
        editing.dismissed.extend(
            first.into_iter().flat_map(|first| first..6).map(|ordinal| etcd.member(ordinal)),
        );

        let kept = || etcd.spec.source().into_iter().flat_map(|source| &source.members);
        let joined = self.spec["etcd"][SOURCE]["members"].as_array();
        let joined = joined.into_iter().flatten().filter_map(|member| member["name"].as_str());
        let is_source = editing.source == Some(at);
        let dropped = joined.filter(|name| !is_source && kept().all(|kept| kept.name != *name));
        editing.dismissed.extend(dropped.map(str::to_owned));
    }

    /// Lists the Etcds that are yet to stop their members. Each must say why.
    fn explained_waits(&mut self) -> Vec<usize> {
        let waiting =
            (0..self.sites.len()).filter(|at| !self.is_over() && self.sites[*at].is_yet_to_stop());
        let waiting: Vec<usize> = waiting.collect();
        for at in &waiting {
            let etcd = &self.sites[*at].etcd;
            let kind = if etcd.is_terminating { "Left" } else { SCALE_OPERATION_COMPLETE };
            if etcd.status.condition(kind).is_none_or(|condition| condition.status != "False") {
                self.violation(format!("{} keeps its members, and doesn't say why", etcd.name));
            }
        }

        waiting
    }

    /// Takes a hibernation back, or allows the loss of the quorum.
    fn end_wait(&mut self, at: usize, random: &mut Rng) {
        let site = &self.sites[at];
        if !site.etcd.is_terminating && random.bool() {
            let pods = site.wanted_pods().unwrap();
            self.event(format!("a person takes the hibernation of {} back", site.etcd.name));
            if self.update(at, |manifest| manifest["spec"]["replicas"] = pods.into()) {
                return;
            }
        }

        if !self.sites[at].etcd.allows_quorum_loss() {
            Edit::AllowQuorumLoss.make(self, at, random);
        }
    }
}
