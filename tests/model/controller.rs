//! The controller in the model. It makes the product's own decision, based on what its watches have delivered. Its
//! writes may fail.

use std::cell::Cell;
use std::rc::Rc;

use etcd_warden::controller::render::Settings;
use etcd_warden::controller::{Decision, Facts, RelatedEtcd, Step, decide};
use etcd_warden::member::{Config, SeenStarts};
use jiff::Timestamp;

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
    // After a decision without steps, there is nothing to decide until an object changes.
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
        if settled == Some(version) {
            continue;
        }
        let mut decision = controller.decide();
        let is_disruptive = decision.steps.iter().any(Step::is_disruptive);
        let mut alone = None;
        if is_disruptive {
            while disruption.replace(true) {
                pause().await;
            }
            alone = Some(Alone(Rc::clone(&disruption)));
        }
        let reads_again = !controller.world.borrow().lacks("fresh_read");
        if reads_again && decision.is_irreversible(&controller.known[site].etcd.status) {
            pause().await;
            controller.refresh();
            decision = controller.decide();
            if !is_disruptive {
                decision.steps.retain(|step| !step.is_disruptive());
            }
        }
        let is_settled = decision.steps.is_empty() && decision.status == controller.known[site].etcd.status;
        settled = is_settled.then_some(version);
        controller.apply_decision(&decision).await;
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
    fn related_etcds(&self) -> Vec<RelatedEtcd> {
        let others = self.known.iter().filter(|other| other.place == self.own().place && !other.is_gone);
        let others = others.filter(|other| other.etcd.name != self.own().etcd.name);
        let related_etcd = |other: &Kubernetes| {
            let config = other.text(&Config::name(&other.etcd.name), Config::KEY);
            let config = config.and_then(|text| Config::read(text).ok());
            RelatedEtcd::new(&other.etcd, config.as_ref(), &other.read_pods())
        };
        others.map(related_etcd).collect()
    }

    fn decide(&self) -> Decision {
        let own = self.own();
        let last_reports: Vec<(String, SeenStarts)> =
            own.last_reports.iter().map(|(pod, seen)| (pod.clone(), *seen)).collect();
        let start: Timestamp = "2026-12-01T00:00:00Z".parse().unwrap();
        decide(&Facts {
            etcd: &own.etcd,
            objects: &own.objects,
            pods: &own.read_pods(),
            last_reports: &last_reports,
            namespace_ends: false,
            ops_tasks: None,
            definition_ends: false,
            related_etcds: &self.related_etcds(),
            settings: &self.settings,
            failures: &[],
            now: start + self.world.borrow().now,
        })
    }

    async fn apply_decision(&self, decision: &Decision) {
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
    }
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
            }
            None => return false,
        },
        Step::ReplacePod { pod, .. } => match find(pod).map(|(ordinal, _)| *ordinal) {
            Some(ordinal) => {
                kubernetes.delete_pod(ordinal);
            }
            None => return false,
        },
        // Nothing is due in these runs, no size changes, there are no backups, and no user allows a loss of quorum.
        Step::RequestTask(..)
        | Step::CreateOpsTask(_)
        | Step::ClearQuorumLossPermission
        | Step::ResizePod { .. }
        | Step::MarkRevision(..)
        | Step::GrowVolume { .. } => {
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
    if matches!(step, Step::RemoveFinalizer | Step::Delete { .. }) && !site.etcd.is_terminating {
        world.violation(format!("{step:?} for an Etcd that nobody deletes"));
    }
    true
}
