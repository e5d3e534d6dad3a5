//! The controller in the model. It makes the product's own decision, based on what its watches have delivered. Its
//! writes may fail.

use std::borrow::Cow;
use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use etcd_warden::controller::render::Settings;
use etcd_warden::controller::{
    Facts, Kind, MoreFacts, Neighbour, OpsTask, PodRequest, Reconciliation, RelatedEtcd, ReportState, Step,
    reconcile,
};
use etcd_warden::member::format::{decode, encode};
use etcd_warden::member::{Config, SNAPSHOT_REQUEST, SeenStarts, SnapshotRequest, TASK_REQUEST, WaitReason};

use super::kubernetes::Kubernetes;
use super::run::pause;
use super::world::{Shared, World};

/// Whether a controller is taking a voter away. It does so for one Etcd at a time.
pub type Disruption = Rc<Cell<bool>>;

struct Controller {
    world: Shared,
    site: usize,
    settings: Settings,
    /// What the watches have delivered last, for all Etcds.
    known: Vec<Kubernetes>,
}

/// The lock of a controller. Dropping it releases the lock, however the work ends.
struct Alone(Disruption);

impl Drop for Alone {
    fn drop(&mut self) {
        self.0.set(false);
    }
}

/// Reconciles one Etcd until its task is dropped.
pub async fn run(world: Shared, site: usize, disruption: Disruption) {
    let known = world.borrow().sites.clone();
    let settings =
        Settings { etcd_image: Some("etcd:v3.6.16".to_owned()), agent_image: "etcd-warden:1".to_owned() };
    let mut controller = Controller { world, site, settings, known };
    // After a decision without steps, there is nothing to decide until an object changes, or some time has passed.
    let mut settled = None;
    loop {
        pause().await;
        if controller.known[site].is_gone {
            continue;
        }
        if controller.world.borrow_mut().choices.choose(2) == 0 {
            controller.refresh();
        }
        let version = controller.known.iter().map(Kubernetes::version).sum::<u64>();
        let now = controller.world.borrow().now;
        if settled.is_some_and(|(seen, until)| seen == version && now < until) {
            continue;
        }
        let mut decided = controller.decide();
        let mut alone = None;
        if decided.is_disruptive() {
            while disruption.replace(true) {
                pause().await;
            }
            alone = Some(Alone(Rc::clone(&disruption)));
        }
        let reads_again = !controller.world.borrow().lacks("fresh_read");
        if reads_again && decided.is_irreversible(&controller.known[site].etcd.status) {
            pause().await;
            controller.refresh();
            decided = controller.decide();
            if alone.is_none() && decided.is_disruptive() {
                continue;
            }
        }
        let has_no_writes = decided.decision.steps.is_empty()
            && decided.requests.is_empty()
            && decided.secrets.is_empty()
            && decided.volumes.is_empty();
        let is_settled = has_no_writes && decided.decision.status == controller.known[site].etcd.status;
        let again = Duration::from_secs(if decided.has_deadline { 15 } else { 600 });
        settled = is_settled.then_some((version, now + again));
        controller.apply_decision(&decided).await;
        drop(alone);
    }
}

impl Controller {
    fn own(&self) -> &Kubernetes {
        &self.known[self.site]
    }

    fn refresh(&mut self) {
        self.known.clone_from(&self.world.borrow().sites);
        if self.world.borrow().lacks("cluster_record") {
            self.known[self.site].forget_cluster();
        }
    }

    /// Returns the other Etcds in this Kubernetes cluster, which join the same etcd cluster.
    fn related_etcds(&self) -> (Vec<RelatedEtcd>, Vec<Neighbour>) {
        let others = self.known.iter().filter(|other| other.place == self.own().place && !other.is_gone);
        let others = others.filter(|other| other.etcd.name != self.own().etcd.name);
        let related_etcd = |other: &Kubernetes| {
            let config = other.text(&Config::name(&other.etcd.name), Config::KEY);
            let (config, pods) = (config.and_then(|text| Config::read(text).ok()), other.read_pods());
            let budget =
                other.object(Kind::PodDisruptionBudget, &other.etcd.name).map(|budget| &budget.object);
            (
                RelatedEtcd::new(&other.etcd, config.as_ref(), &pods),
                Neighbour::new(&other.etcd, &pods, budget),
            )
        };
        others.map(related_etcd).unzip()
    }

    fn decide(&self) -> Reconciliation {
        let (own, world) = (self.own(), self.world.borrow());
        let last_reports: Vec<(String, SeenStarts)> =
            own.last_reports.iter().map(|(pod, seen)| (pod.clone(), *seen)).collect();
        let mut pods = own.read_pods();
        for pod in &mut pods {
            if world.lacks("open_requests") {
                pod.task_requested = None;
            }
            if let (true, ReportState::Current(report)) = (world.lacks("remedy"), &mut pod.report_state) {
                let is_alarm = |why| matches!(why, WaitReason::Unhealthy | WaitReason::Space);
                report.waiting.take_if(|waiting| is_alarm(waiting.why));
            }
        }
        let (related_etcds, neighbours) = self.related_etcds();
        let mut etcd = Cow::Borrowed(&own.etcd);
        if world.lacks("other_voters") && !own.tasks.is_empty() {
            let status = &mut etcd.to_mut().status;
            status.other_voters.clear();
            status.bootstrap_with_existing_cluster.iter_mut().for_each(|source| source.members.clear());
            for pod in &mut pods {
                if let ReportState::Current(report) = &mut pod.report_state {
                    report.members.retain(|member| member.name.starts_with(&own.etcd.name));
                }
            }
        }
        let mut more = MoreFacts::default();
        more.neighbours = if world.lacks("neighbours") { Vec::new() } else { neighbours };
        (more.secrets, more.security) = (Some(own.secrets.to_vec()), world.security_reports(own));
        more.claims = own.read_claims();
        more.tasks = Some(
            own.tasks
                .iter()
                .map(|task| OpsTask::read(&serde_json::from_value(task.clone()).unwrap()))
                .collect(),
        );
        let facts = Facts {
            etcd: &etcd,
            objects: &own.objects,
            pods: &pods,
            last_reports: &last_reports,
            namespace_ends: false,
            ops_tasks: None,
            definition_ends: false,
            related_etcds: &related_etcds,
            settings: &self.settings,
            failures: &[],
            now: world.time(),
        };
        reconcile(&facts, &more)
    }

    async fn apply_decision(
        &self,
        Reconciliation { decision, requests, secrets, volumes, .. }: &Reconciliation,
    ) {
        for secret in secrets {
            pause().await;
            let world = &mut *self.world.borrow_mut();
            if world.choices.choose(2) == 1 || !world.sites[self.site].write_secret(secret) {
                break;
            }
            world.event(format!("controller: writes {secret:?}"));
        }
        let before = &self.own().etcd;
        if decision.status != before.status {
            pause().await;
            let world = &mut *self.world.borrow_mut();
            let answer = world.choices.choose(3);
            let is_checked = !world.lacks("preconditions");
            let site = &mut world.sites[self.site];
            if is_checked && site.etcd.resource_version != before.resource_version || answer == 2 {
                return;
            }
            site.etcd.resource_version = site.next().to_string();
            site.etcd.status = decision.status.clone();
            if answer == 1 {
                return;
            }
        }
        for step in &decision.steps {
            pause().await;
            let world = &mut *self.world.borrow_mut();
            if world.choices.choose(2) == 1 {
                world.event("a write of the controller fails");
                continue;
            }
            if take(world, self.site, step) {
                let name = world.sites[self.site].etcd.name.clone();
                world.event(match step {
                    Step::Apply { kind, name, .. } => format!("controller: applies {} {name}", kind.name()),
                    step => format!("controller of {name}: {step:?}"),
                });
            }
        }
        for request in requests {
            pause().await;
            let world = &mut *self.world.borrow_mut();
            if world.choices.choose(2) == 0 && annotate(&mut world.sites[self.site], request) {
                world.event(format!("controller: {request:?}"));
            }
        }
        for write in volumes {
            pause().await;
            if self.world.borrow_mut().begin_volume_write(self.site, write) {
                pause().await;
                self.world.borrow_mut().end_volume_write(self.site, write);
            }
        }
    }
}

/// Writes a request to a pod. Returns `false` if its precondition fails.
fn annotate(site: &mut Kubernetes, PodRequest { pod: seen, annotation, value, .. }: &PodRequest) -> bool {
    let version = site.next();
    let mut pods = site.pods.values_mut();
    let Some(pod) = pods.find(|pod| pod.uid == seen.uid && pod.version.to_string() == seen.resource_version)
    else {
        return false;
    };
    pod.version = version;
    match *annotation {
        TASK_REQUEST => pod.task_request = value.as_ref().map(|text| decode(text).unwrap()),
        SNAPSHOT_REQUEST => {
            pod.snapshot_request =
                value.as_ref().map(|text| decode::<SnapshotRequest>(text).unwrap().occasion);
        }
        other => panic!("the model doesn't know {other}"),
    }
    true
}

/// Performs one write. Returns `false` if its precondition fails.
fn take(world: &mut World, site: usize, step: &Step) -> bool {
    let is_checked = !world.lacks("preconditions");
    let kubernetes = &mut world.sites[site];
    let version = kubernetes.next();
    let mut pods = kubernetes.pods.iter_mut();
    let mut find = |seen: &etcd_warden::controller::VersionedRef| {
        let is_same = |ordinal: u32, pod: &super::kubernetes::Pod| {
            let is_seen = pod.uid == seen.uid && pod.version.to_string() == seen.resource_version;
            is_seen || !is_checked && seen.name.ends_with(&format!("-{ordinal}"))
        };
        pods.find(|(ordinal, pod)| is_same(**ordinal, pod))
    };
    match step {
        Step::AddFinalizer => kubernetes.etcd.finalizers.push(etcd_warden::etcd::LEAVE_FINALIZER.to_owned()),
        Step::RemoveFinalizer => kubernetes.is_gone = true,
        Step::Apply { kind, name, uid, object } => {
            return kubernetes.apply(*kind, name, uid.as_deref(), object.clone());
        }
        Step::RecordCluster(cluster) => return kubernetes.record(*cluster),
        Step::Delete { kind, uid, .. } => kubernetes.delete(*kind, uid),
        Step::GrantBootstrap(pod, permit) => match find(pod) {
            Some((_, pod)) => (pod.version, pod.permit) = (version, Some(permit.clone())),
            None => return false,
        },
        Step::RevokeBootstrap(pod) => match find(pod) {
            Some((_, pod)) => (pod.version, pod.permit) = (version, None),
            None => return false,
        },
        Step::RequestRemoval(pod, leave) => match find(pod) {
            Some((_, pod)) => (pod.version, pod.removal_request) = (version, Some(leave.clone())),
            None => return false,
        },
        Step::RequestEviction(pod, eviction) => match find(pod) {
            Some((_, pod)) => (pod.version, pod.eviction_request) = (version, Some(eviction.clone())),
            None => return false,
        },
        Step::RevokeRequests(pod) => match find(pod) {
            Some((_, pod)) => {
                (pod.version, pod.removal_request, pod.eviction_request) = (version, None, None);
                pod.task_request = None;
            }
            None => return false,
        },
        Step::RequestTask(pod, request) => match find(pod) {
            Some((_, pod)) => {
                (pod.version, pod.task_request) = (version, Some(decode(&encode(request)).unwrap()));
            }
            None => return false,
        },
        Step::MarkRevision(pod, revision) => match find(pod) {
            Some((_, pod)) => (pod.version, pod.revision) = (version, revision.clone()),
            None => return false,
        },
        Step::ResizePod { pod, containers } => {
            let Some((ordinal, pod)) = find(pod) else { return false };
            pod.version = version;
            let present = Rc::make_mut(&mut pod.template)["spec"]["containers"].as_array_mut().unwrap();
            for wanted in containers {
                let container = present.iter_mut().find(|container| container["name"] == wanted["name"]);
                container.unwrap()["resources"] = wanted["resources"].clone();
            }
            let ordinal = *ordinal;
            world.check_alone(site, ordinal, "is resized");
        }
        Step::ReplacePod { pod, .. } => match find(pod).map(|(ordinal, _)| *ordinal) {
            Some(ordinal) => {
                world.take_away(site, ordinal, "restarts");
                world.sites[site].delete_pod(ordinal);
            }
            None => return false,
        },
        // No volume grows in these runs, no snapshot precedes a change, and no user allows a loss of quorum.
        Step::CreateOpsTask(_) | Step::ClearQuorumLossPermission | Step::GrowVolume { .. } => {
            world.violation(format!("{step:?}, which was not requested"));
        }
    }
    if *step == Step::RemoveFinalizer {
        let clusters: Vec<_> = world.clusters.keys().copied().collect();
        world.left_unseen |= !clusters.into_iter().any(|cluster| world.leader(cluster).is_some());
    }
    if let Step::GrantBootstrap(seen, _) | Step::RequestRemoval(seen, _) | Step::RequestEviction(seen, _) =
        step
        && world.sites[site].pods.values().all(|pod| pod.uid != seen.uid)
    {
        world.violation(format!("a request for {} reaches the pod that has replaced it", seen.name));
    }
    let site = &world.sites[site];
    let switches =
        site.etcd.status.operations.iter().any(|operation| operation.stage.as_deref() == Some("Switch"));
    let is_expected =
        site.etcd.is_terminating || switches && matches!(step, Step::Delete { kind: Kind::ConfigMap, .. });
    if matches!(step, Step::RemoveFinalizer | Step::Delete { .. }) && !is_expected {
        world.violation(format!("{step:?} for an Etcd that nobody deletes"));
    }
    true
}
