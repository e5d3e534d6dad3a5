//! Tests the controller's decisions, with examples and with random states.

mod autoscaling;
mod bootstrap;
mod chance;
mod clients;
mod comparison;
mod copies;
mod data_origin;
mod deadlines;
mod deletion;
mod departure;
mod druid;
pub(crate) mod effects;
mod first_data;
mod first_volumes;
mod gate;
mod hibernation;
mod join;
mod needed_objects;
mod operations;
mod ops_task;
mod other_copies;
mod outvoted;
mod recommendations;
mod released;
mod repairs;
mod rollout;
mod security;
mod status;
mod status_record;
mod succession;
mod upgrade;
mod volumes;
mod ways_out;

use std::collections::BTreeMap;

use jiff::Timestamp;
use serde_json::{Value, json};

use super::decide::{Reconciled, decide};
use super::diff::with_hash;
use super::etcd::Etcd;
use super::kind::Kind;
use super::observe::{
    Claim, HeldPermit, Inputs, LiveObject, Observed, Pod, RelatedEtcd, ReportState,
};
use super::ops_task::OpsTask;
use super::plan::Write;
use super::render::{Hold, Installation, Target, config, render_for};
use super::sync_error::{SyncError, SyncErrorCode};
use crate::base::member::stamp::ClusterObservations;
use crate::base::member::{
    BootstrapPermit, ClusterId, Config, Listed, MemberId, RemovalRequest, Report, Role, SeenStarts,
    Volume, WaitReason, Waiting,
};
use crate::controller::observe::JsonEdit;
use crate::controller::sample::{to_pod_spec, to_typed, to_whole};
use crate::etcd::LEAVE_FINALIZER;
use crate::long::{by_depth, stride};

/// Asserts that the writes match a pattern, and shows them otherwise.
macro_rules! assert_writes {
    ($writes:expr, $pattern:pat $(if $guard:expr)?) => {{
        let writes = &$writes;
        assert!(matches!(&writes[..], $pattern $(if $guard)?), "{writes:?}");
    }};
}
use assert_writes;

const UID: &str = "5d1c";
const TEMPLATE: &str = "main-new";

/// Changes a world before the controller decides.
type Change = fn(&mut World);

/// An Etcd with its rendered objects, and with pods whose agents wait for a bootstrap permit.
type World = Inputs;

fn installation() -> Installation {
    Installation {
        etcd_image: Some("etcd:v3.6.4".to_owned()),
        agent_image: "etcd-warden:1".to_owned(),
        ..Installation::default()
    }
}

fn etcd(spec: &Value) -> Etcd {
    let metadata = json!({"name": "main", "namespace": "shop", "uid": UID, "resourceVersion": "7", "generation": 2,
        "finalizers": [LEAVE_FINALIZER]});
    let object = json!({"apiVersion": "v", "kind": "Etcd", "metadata": metadata, "spec": spec});
    Etcd::read(&serde_json::from_value(object).unwrap()).unwrap()
}

fn live_object(kind: Kind, name: &str, object: Value) -> LiveObject {
    LiveObject::named(kind, name, &format!("uid-{name}"), object)
}

#[allow(clippy::unnecessary_wraps, reason = "it stands where there may be none")]
fn waits(why: WaitReason) -> Option<Waiting> {
    Some(Waiting {
        why,
        message: format!("because of {why:?}"),
        since: "2026-11-29T20:00:00Z".to_owned(),
    })
}

fn report(ordinal: u32) -> Report {
    let started = "2026-11-29T20:00:00Z".to_owned();
    Report {
        etcd_version: Some("3.6.4".to_owned()),
        waiting: waits(WaitReason::AwaitingBootstrap),
        ..Report::new(UID.to_owned(), started, format!("main-{ordinal}"))
    }
}

/// Returns a claim whose volume has the size that `World::new` asks for.
fn claim(uid: &str) -> Claim {
    let size = "16Gi".to_owned();
    Claim {
        name: format!("main-{uid}"),
        uid: uid.to_owned(),
        requested: size.clone(),
        capacity: Some(size),
        ..Claim::default()
    }
}

fn pod(ordinal: u32, report: Report) -> Pod {
    Pod {
        name: format!("main-{ordinal}"),
        uid: format!("pod-{ordinal}"),
        resource_version: format!("{ordinal}"),
        ordinal,
        is_running: true,
        revision: TEMPLATE.to_owned(),
        claim: Some(claim(&format!("claim-{ordinal}"))),
        report_state: ReportState::Current(Box::new(report)),
        ..Pod::default()
    }
}

fn list(names: &[&str]) -> Vec<Listed> {
    let member = |(at, name): (usize, &&str)| Listed {
        id: MemberId(at as u64),
        name: (*name).to_owned(),
        learner: false,
        unhealthy: false,
    };
    names.iter().enumerate().map(member).collect()
}

/// Returns the pod of a healthy voter in cluster 9.
fn voter(ordinal: u32) -> Pod {
    let role = if ordinal == 0 { Role::Leader } else { Role::Voter };
    let id = MemberId(u64::from(ordinal));
    let mut pod = pod(
        ordinal,
        Report {
            volume: Volume::Data { member: id, cluster: ClusterId(9), starts: 1 },
            id: Some(id),
            cluster: Some(ClusterId(9)),
            role: Some(role),
            members: list(&["main-0", "main-1", "main-2", "src-0"]),
            waiting: None,
            ..report(ordinal)
        },
    );
    pod.is_ready = true;
    pod
}

fn report_mut(pod: &mut Pod) -> &mut Report {
    match &mut pod.report_state {
        ReportState::Current(report) => report,
        _ => panic!("{} has no report", pod.name),
    }
}

fn observations_mut(pod: &mut Pod) -> &mut ClusterObservations {
    &mut report_mut(pod).stamp.cluster
}

/// Lets the agent report that it runs no etcd, and why.
fn lose_role(pod: &mut Pod, why: WaitReason) {
    let report = report_mut(pod);
    report.role = None;
    report.waiting = waits(why);
}

/// Lets the member leave. Its pod keeps running.
fn leave(pod: &mut Pod) {
    pod.is_ready = false;
    report_mut(pod).left = true;
    lose_role(pod, WaitReason::Removed);
}

/// Stops the pod's container.
fn stop(pod: &mut Pod, report_state: ReportState) {
    pod.is_running = false;
    pod.is_ready = false;
    pod.report_state = report_state;
}

impl World {
    fn new(spec: &Value) -> Self {
        let mut sized = json!({"storageCapacity": "16Gi"});
        json_patch::merge(&mut sized, spec);
        let spec = &sized;
        let etcd = etcd(spec);
        let mut world = Self {
            etcd,
            installation: installation(),
            now: "2026-11-29T20:10:00.5Z".parse().unwrap(),
            ..Self::default()
        };

        world.make();
        world.pods =
            (0..world.etcd.spec.replicas).map(|ordinal| pod(ordinal, report(ordinal))).collect();
        world
    }

    /// Creates a world in which every pod holds a bootstrap permit, and no agent has used it yet.
    fn with_the_word() -> (Self, BootstrapPermit) {
        let mut world = Self::new(&three());
        let steps = world.settle();
        let Some(Write::GrantBootstrap(_, permit)) = steps.first().cloned() else {
            panic!("{steps:?}")
        };

        for pod in &mut world.pods {
            pod.permit = Some(HeldPermit::Valid(permit.clone()));
        }
        (world, permit)
    }

    fn running(spec: &Value) -> Self {
        let mut world = Self::new(spec);
        world.pods = (0..world.etcd.spec.replicas).map(voter).collect();
        world.make();
        world
    }

    /// Creates a running cluster that is recorded as cluster 9.
    fn recorded(spec: &Value) -> Self {
        let mut world = Self::running(spec);
        world.record("9");
        world
    }

    /// Creates a recorded cluster whose status is stored.
    fn settled(spec: &Value) -> Self {
        let mut world = Self::recorded(spec);
        world.settle();
        world
    }

    /// Lets every pod report this member list.
    fn set_members(&mut self, names: &[&str]) {
        self.pods.iter_mut().for_each(|pod| report_mut(pod).members = list(names));
    }

    /// Replaces the objects with those that the controller renders now. Keeps the record of the
    /// cluster.
    fn make(&mut self) {
        let observed = super::change::shape(Observed::new(self.clone()));
        let budget = self.objects.iter().find(|object| object.kind == Kind::PodDisruptionBudget);
        let budget = budget.map_or_else(|| json!({}), |budget| budget.json().clone());
        let record: Vec<LiveObject> =
            self.objects.drain(..).filter(|object| object.name == "main-cluster").collect();

        self.objects = render_for(&self.installation, &self.etcd, &observed.target)
            .unwrap()
            .into_iter()
            .map(|mut rendered| {
                let is_budget = rendered.kind == Kind::PodDisruptionBudget;
                if is_budget {
                    Hold::from_budget(&to_typed(&budget))
                        .apply(&mut rendered, observed.target.pods);
                }

                let mut object = with_hash(rendered.object);
                if is_budget {
                    object["status"] = budget["status"].clone();
                }

                if rendered.kind == Kind::StatefulSet {
                    object["metadata"]["generation"] = 1.into();
                    object["status"] = json!({"observedGeneration": 1, "updateRevision": TEMPLATE});
                }
                live_object(rendered.kind, &rendered.name, object)
            })
            .chain(record)
            .collect();
    }

    /// Gives it the objects of an Etcd whose hibernation was granted.
    fn hibernate(&mut self) {
        self.etcd.spec.replicas = 0;
        self.first_mut(Kind::StatefulSet)["spec"]["replicas"] = 0.into();
        self.make();
    }

    /// Checks that the controller revokes all permits, and removes them from the pods.
    fn revoke(&mut self) {
        let revoked = self.settle();
        assert!(!revoked.is_empty(), "{revoked:?}");
        assert!(
            revoked.iter().all(|step| matches!(step, Write::RevokeBootstrap(_))),
            "{revoked:?}"
        );
        self.pods.iter_mut().for_each(|pod| pod.permit = None);
    }

    fn record(&mut self, cluster: &str) {
        let object = json!({
            "metadata": {"annotations": {crate::controller::render::BELONGS_TO: UID}},
            "data": {"cluster-id": cluster}
        });
        self.objects.push(live_object(Kind::ConfigMap, "main-cluster", object));
    }

    /// Returns a text from a ConfigMap.
    fn object_text(&self, name: &str, key: &str) -> &str {
        let map = self
            .objects
            .iter()
            .find(|object| (object.kind, object.name.as_str()) == (Kind::ConfigMap, name));
        map.unwrap().json()["data"][key].as_str().unwrap()
    }

    /// Decides as it would after its budget holds evictions back, or doesn't any more.
    fn decide(&self) -> Reconciled {
        self.clone().reconcile()
    }

    /// Does the same, and keeps the budget.
    fn reconcile(&mut self) -> Reconciled {
        let decided = self.reconcile_once();
        let Some(Write::Apply { kind: Kind::PodDisruptionBudget, uid: Some(_), object, .. }) =
            decided.writes.iter().find(|write| {
                matches!(write, Write::Apply { kind: Kind::PodDisruptionBudget, .. })
            })
        else {
            return decided;
        };
        if Hold::from_budget(&to_typed(object)) == Hold::from_budget(&to_typed(&self.budget())) {
            return decided;
        }

        let status = self.budget()["status"].take();
        *self.budget() = object.clone();
        self.budget()["status"] = status;
        self.reconcile_once()
    }

    fn reconcile_once(&self) -> Reconciled {
        decide(self.clone())
    }

    fn first(&self, kind: Kind) -> &Value {
        self.objects.iter().find(|object| object.kind == kind).unwrap().json()
    }

    fn first_mut(&mut self, kind: Kind) -> JsonEdit<'_> {
        self.objects.iter_mut().find(|object| object.kind == kind).unwrap().json_mut()
    }

    fn budget(&mut self) -> JsonEdit<'_> {
        self.first_mut(Kind::PodDisruptionBudget)
    }

    /// Creates an `EtcdOpsTask`, a second after the last one.
    fn request(&mut self, name: &str, config: &Value) {
        let tasks = self.tasks.get_or_insert_default();
        let created = format!("2026-11-29T20:09:{:02}Z", tasks.len());
        let task = json!({
            "apiVersion": "druid.gardener.cloud/v1alpha1", "kind": "EtcdOpsTask",
            "metadata": {
                "name": name,
                "namespace": "shop",
                "uid": name,
                "creationTimestamp": created
            },
            "spec": {"etcdName": "main", "config": config},
        });
        tasks.push(OpsTask::read(&serde_json::from_value(task).unwrap()));
    }

    /// Returns state and message of the operation of a task.
    fn operation(&self, name: &str) -> OperationState<'_> {
        let operation =
            self.etcd.status.operations.iter().find(|operation| operation.id == name).unwrap();
        OperationState { state: &operation.state, message: &operation.message }
    }

    /// Lets every member report this usage.
    fn uses(&mut self, usage: &Value) {
        for pod in &mut self.pods {
            report_mut(pod).usage = serde_json::from_value(usage.clone()).unwrap();
        }
    }

    fn pass(&mut self, seconds: i64) {
        self.now += jiff::SignedDuration::from_secs(seconds);
    }

    /// Decides repeatedly. Stores the status and applies objects in between. Stops when the
    /// controller plans another kind of step, or nothing is left to write.
    fn settle(&mut self) -> Vec<Write> {
        for _ in 0..5 {
            let decision = self.reconcile();
            let is_settled = decision.status == self.etcd.status && decision.writes.is_empty();
            self.etcd.status = decision.status;
            if is_settled || !decision.writes.iter().all(|step| matches!(step, Write::Apply { .. }))
            {
                return decision.writes;
            }
            self.make();
        }
        panic!("the status never settles");
    }

    fn condition(&self, kind: &str) -> ConditionState {
        let status = self.decide().status;
        let found = status.condition(kind).unwrap_or_else(|| panic!("no {kind}")).clone();
        ConditionState { status: found.status, reason: found.reason, message: found.message }
    }

    #[track_caller]
    fn assert_message_has(&self, kind: &str, words: &str) {
        let condition = self.condition(kind);
        assert!(condition.message.contains(words), "{words:?} is not in {condition:?}");
    }

    #[track_caller]
    fn assert_condition(&self, kind: &str, status: &str, words: &str) {
        let condition = self.condition(kind);
        assert_eq!(condition.status, status, "{condition:?}");
        self.assert_message_has(kind, words);
    }
}

/// A condition without its type and its times.
#[derive(Debug, PartialEq, Eq)]
struct ConditionState {
    status: String,
    reason: String,
    message: String,
}

/// How far an operation is, according to its record in the status.
#[derive(Debug, PartialEq, Eq)]
struct OperationState<'a> {
    state: &'a str,
    message: &'a str,
}

/// Returns a recorded cluster of three, in which nothing is to be done.
fn at_rest(spec: &Value) -> World {
    at_rest_among(spec, &["main-0", "main-1", "main-2"])
}

fn at_rest_among(spec: &Value, voters: &[&str]) -> World {
    let mut world = World::recorded(spec);
    for pod in &mut world.pods {
        pod.created = Some("2026-11-29T20:00:00Z".parse().unwrap());
        report_mut(pod).members = list(voters);
    }

    assert_eq!(world.settle(), []);
    world
}

fn three() -> Value {
    json!({"replicas": 3})
}

fn joining() -> Value {
    json!({"replicas": 3, "etcd": {"bootstrapWithExistingCluster": {
        "members": [{"name": "src-0", "peerUrls": ["http://10.0.0.1:2380"]}],
        "clientEndpoints": ["http://10.0.0.1:2379"]}}})
}

fn given(steps: &[Write]) -> Vec<(String, String)> {
    let grant = |step: &Write| match step {
        Write::GrantBootstrap(pod, permit) => Some((pod.name.clone(), permit.token.clone())),
        _ => None,
    };
    steps.iter().filter_map(grant).collect()
}
