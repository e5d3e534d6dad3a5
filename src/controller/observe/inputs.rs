//! The inputs of a decision: an Etcd, the Etcd's existing objects, and the members' pods.

use std::collections::{BTreeMap, BTreeSet};

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::batch::v1::CronJob;
use k8s_openapi::api::core::v1::{
    PersistentVolumeClaim, Pod as KubernetesPod, PodSpec, ResourceQuota,
};
use serde_json::Value;

use super::claim::Claim;
use super::deadline::Waits;
use super::node::{Blame, LostNodes, Placement};
use super::object::LiveObject;
use super::pod::{Membership, Pod};
use super::quota::Trial;
use super::related_etcd::RelatedEtcd;
use super::source_set::SourceSet;
use super::succession::Succession;
use super::write_backoff::WriteBackoff;
use crate::base::member::{ClusterId, ClusterRecord, Config, MemberId, Report, SeenStarts};
use crate::controller::diff::Adjustments;
use crate::controller::etcd::Etcd;
use crate::controller::kind::Kind;
use crate::controller::ops_task::OpsTask;
use crate::controller::render::template_of;
use crate::controller::render::{ETCD_IMAGE, Installation, current_revision, image};
use crate::controller::safeguard::Safeguard;
use crate::controller::secret::Secret;
use crate::controller::sync_error::{SyncError, SyncErrorCode};
use crate::controller::typed::{MetadataExt as _, PodLike, Whole};

/// All that a decision depends on: what the API server has about an Etcd, what the administrator
/// has set, and what became of the last writes.
#[derive(Clone, Debug, Default)]
#[allow(clippy::struct_excessive_bools, reason = "independent facts")]
pub(crate) struct Inputs {
    pub(crate) etcd: Etcd,
    pub(crate) installation: Installation,
    /// Every object that has a name of one of the Etcd's objects.
    pub(crate) objects: Vec<LiveObject>,
    pub(crate) pods: Vec<Pod>,
    /// The PVCs, by pod name. Some are listed even without a pod: the PVC of the spare member that
    /// a replacement has added for a while, and during a deletion every member's PVC.
    pub(crate) claims: BTreeMap<String, Claim>,
    /// The bound PVCs of all possible members, by ordinal. Looked up until the cluster is recorded.
    pub(crate) bound_claims: BTreeMap<u32, Claim>,
    /// The last reports of pods that are gone, by pod.
    pub(crate) last_reports: Vec<(String, SeenStarts)>,
    /// Whether the namespace is being deleted. Looked up for a deletion, and before an irreversible
    /// write.
    pub(crate) is_namespace_terminating: bool,
    /// Whether the Etcds' CRD is being deleted, and lacks the annotation `ALLOW_DELETION` by which
    /// a person confirms that. Looked up only while the Etcd is being deleted.
    pub(crate) is_crd_terminating: bool,
    /// The `EtcdOpsTasks` about the Etcd. `None` if their CRD isn't installed.
    pub(crate) tasks: Option<Vec<OpsTask>>,
    /// Etcds with members in the same cluster, or that join the same cluster.
    pub(crate) related_etcds: Vec<RelatedEtcd>,
    /// The `StatefulSets` that run source members which have to leave.
    pub(crate) source_sets: Vec<SourceSet>,
    /// Why a new Etcd doesn't join its source yet.
    pub(crate) awaited_source: Option<String>,
    /// The existing Secrets that the Etcd names or gets. `None` if the Secrets can't be read.
    pub(crate) secrets: Option<Vec<Secret>>,
    /// The Etcd's Certificates of cert-manager, by name.
    pub(crate) certificates: BTreeMap<String, Value>,
    /// Why a Secret or a Certificate can't be read or written.
    pub(crate) secrets_error: Option<String>,
    /// The `CronJob` of any owner that has the name of the verification job.
    pub(crate) verification: Option<Whole<CronJob>>,
    /// Why the verification job can't be read or written.
    pub(crate) verification_error: Option<String>,
    /// Whether the `ServiceAccount` that the spec names doesn't exist.
    pub(crate) lacks_account: bool,
    /// Why the administrator forbids the store in the spec.
    pub(crate) refused_store: Option<String>,
    /// Why the Etcd has no turn yet to restart members after an upgrade of etcd-warden.
    pub(crate) upgrade_waits: Option<String>,
    /// The namespace's `ResourceQuotas`. Read for autoscaling, and before an irreversible write.
    pub(crate) quotas: Vec<ResourceQuota>,
    /// The results of this reconciliation's dry runs of pods, each with the pod's template. They
    /// show whether a pod could be created and started.
    pub(crate) trials: Vec<(Value, Trial)>,
    /// The pods and PVCs of any manager, if the Etcd is or was etcd-druid's.
    pub(crate) inventory: Option<Inventory>,
    /// What failed when the last decision was applied.
    pub(crate) write_errors: Vec<SyncError>,
    /// The failures of the last disruptive write.
    pub(crate) backoff: Option<WriteBackoff>,
    /// Since when the Etcd has waited, as of the last decision.
    pub(crate) waits: Waits,
    /// How webhooks and the API server have changed the applied objects.
    pub(crate) adjustments: Adjustments,
    pub(crate) now: Timestamp,
}

/// An Etcd's pods and PVCs for a takeover, whether etcd-druid or the controller manages them.
#[derive(Clone, Debug, Default)]
pub(crate) struct Inventory {
    pub(crate) pods: Vec<Whole<KubernetesPod>>,
    pub(crate) claims: Vec<PersistentVolumeClaim>,
    /// The namespace and name of a pod of etcd-druid's controller, if one runs.
    pub(crate) druid: Option<String>,
}

impl Inputs {
    /// Returns the pod template of the Etcd's StatefulSet, with all its fields.
    pub(crate) fn template(&self) -> Option<&Value> {
        Some(template_of(self.stateful_set()?.json()))
    }

    /// Returns the pod spec in the template of the Etcd's StatefulSet.
    pub(crate) fn template_spec(&self) -> Option<&PodSpec> {
        self.typed_set().map(PodLike::pod_spec)
    }

    /// Returns what pods were last created from. While the StatefulSet is missing, the first pod
    /// stands for it.
    pub(crate) fn last_template(&self) -> Option<&dyn PodLike> {
        if let Some(set) = self.typed_set() {
            return Some(set);
        }
        // Without a StatefulSet, every pod counts as outdated, unless the Etcd is being deleted.
        Some(&**self.pods.first()?.outdated_object.as_ref()?)
    }

    /// Returns the revision of the pod template, once the StatefulSet's controller has seen the
    /// template.
    pub(crate) fn revision(&self) -> Option<&str> {
        current_revision(self.typed_set()?)
    }

    /// Whether a pod is of the StatefulSet's present revision.
    pub(crate) fn is_current(&self, pod: &Pod) -> bool {
        Some(pod.revision.as_str()) == self.revision()
    }

    /// Returns the StatefulSet's present image of etcd. If the StatefulSet was deleted, returns the
    /// image that the ConfigMap records.
    pub(crate) fn present_image(&self) -> Option<&str> {
        if let Some(set) = self.typed_set() {
            return image(set);
        }
        if !Safeguard::RecreateAsItWas.is_on() {
            return None;
        }
        self.config_map()?.metadata().annotation(ETCD_IMAGE)
    }

    /// Whether an outdated pod and the template have different values in this annotation.
    pub(crate) fn differs_in(&self, pod: &Pod, annotation: &str) -> bool {
        let Some(pod) = &pod.outdated_object else { return false };
        let Some(set) = self.typed_set() else { return false };
        pod.pod_annotation(annotation) != set.pod_annotation(annotation)
    }

    /// Returns the node of a pod, if the node doesn't answer.
    pub(crate) fn lost_node<'p>(&self, pod: &'p Pod) -> Option<&'p str> {
        if pod.placement.is_lost(self.now) { pod.node.as_deref() } else { None }
    }

    /// Checks that all pods can terminate. A pod on a lost node never terminates, and its etcd
    /// could still run.
    pub(crate) fn check_nodes(&self) -> Result<(), LostNodes> {
        let nodes: BTreeSet<String> =
            self.pods.iter().filter_map(|pod| self.lost_node(pod)).map(str::to_owned).collect();
        if nodes.is_empty() { Ok(()) } else { Err(LostNodes { nodes }) }
    }

    /// Whether a pod is on a lost node, or can't be scheduled on a node that has the pod's volume.
    pub(crate) fn is_stranded(&self, pod: &Pod) -> bool {
        let has_volume = pod.claim.as_ref().is_some_and(|claim| claim.capacity.is_some());
        let finds_no_node = pod.placement == Placement::Unschedulable
            && has_volume
            && pod.trouble.as_deref().map(Blame::from_message) != Some(Blame::Spec);
        self.lost_node(pod).is_some() || finds_no_node
    }

    /// Whether a pod is stranded, but perhaps only by its own requests or constraints. No advice
    /// may delete the volume of such a pod.
    pub(crate) fn may_only_lack_room(&self, pod: &Pod) -> bool {
        self.is_stranded(pod)
            && pod.placement == Placement::Unschedulable
            && pod.trouble.as_deref().map(Blame::from_message) == Some(Blame::Unclear)
    }

    /// Returns why the last write of a kind has failed.
    pub(crate) fn write_error(&self, code: SyncErrorCode) -> Option<&String> {
        self.write_errors.iter().find(|error| error.code == code).map(|error| &error.message)
    }

    /// Whether a time in the status lies at least `span` back.
    pub(crate) fn is_older(&self, time: &str, span: SignedDuration) -> bool {
        time.parse().is_ok_and(|time| self.now.duration_since(time) >= span)
    }

    /// Returns another Etcd that has members in the cluster, or is about to. The old Etcd of a
    /// finished migration doesn't count.
    pub(crate) fn sharing_etcd(&self) -> Option<&RelatedEtcd> {
        self.related_etcds.iter().find(|related| !related.has_left)
    }

    /// Whether a member reports this alarm.
    pub(crate) fn has_alarm(&self, kind: &str) -> bool {
        self.pods.iter().any(|pod| pod.has_alarm(kind))
    }

    /// Lists the agents' reports that are current and valid.
    pub(crate) fn reports(&self) -> impl Iterator<Item = &Report> {
        self.pods.iter().filter_map(Pod::report)
    }

    pub(crate) fn succession(&self) -> Option<Succession<'_>> {
        Succession::from_etcd(&self.etcd)
    }

    /// Returns the number of pods, if a succession decides that number.
    pub(crate) fn succession_pod_count(&self) -> Option<u32> {
        self.succession()?.pods(&self.etcd)
    }

    /// Finds a member's pod by the member's name.
    pub(crate) fn pod_of(&self, member: &str) -> Option<&Pod> {
        self.pods.iter().find(|pod| self.etcd.member(pod.ordinal) == member)
    }

    /// Finds a pod by its ordinal.
    pub(crate) fn pod(&self, ordinal: u32) -> Option<&Pod> {
        self.pods.iter().find(|pod| pod.ordinal == ordinal)
    }

    /// Finds an object of any owner.
    pub(crate) fn object(&self, kind: Kind, name: &str) -> Option<&LiveObject> {
        self.objects.iter().find(|object| object.kind == kind && object.name == name)
    }

    /// Finds an object of this Etcd.
    pub(crate) fn own_object(&self, kind: Kind, name: &str) -> Option<&LiveObject> {
        self.object(kind, name).filter(|object| self.owns(object))
    }

    /// Returns the members' present configuration. `None` if the ConfigMap is missing or can't be
    /// parsed.
    pub(crate) fn config(&self) -> Option<Config> {
        let found = self.object(Kind::ConfigMap, &Config::name(&self.etcd.name))?;
        Config::read(found.entry(Config::KEY)?).ok()
    }

    /// Whether an automatic disruption that isn't urgent may begin now.
    pub(crate) fn is_maintenance_time(&self) -> bool {
        self.etcd.spec.maintenance_window.as_ref().is_none_or(|window| window.is_open(self.now))
    }

    /// Finds the record of the cluster, of any owner.
    pub(crate) fn cluster_record(&self) -> Option<&LiveObject> {
        self.object(Kind::ConfigMap, &ClusterRecord::name(&self.etcd.name))
    }

    /// Returns the cluster id in the record of any owner.
    pub(crate) fn recorded_cluster(&self) -> Option<ClusterId> {
        self.cluster_record()?.entry(ClusterRecord::KEY)?.parse().ok()
    }

    /// Finds the Etcd's own ConfigMap for its members.
    pub(crate) fn config_map(&self) -> Option<&LiveObject> {
        self.own_object(Kind::ConfigMap, &Config::name(&self.etcd.name))
    }

    /// Finds the Etcd's own StatefulSet.
    pub(crate) fn stateful_set(&self) -> Option<&LiveObject> {
        self.own_object(Kind::StatefulSet, &self.etcd.name)
    }

    /// Finds the Etcd's own StatefulSet, as k8s-openapi's type.
    pub(crate) fn typed_set(&self) -> Option<&StatefulSet> {
        self.stateful_set()?.as_set()
    }

    /// Returns how many pods a hibernation has yet to stop. `None` if there are none, if
    /// `spec.replicas` isn't 0, or if a succession decides the number of pods.
    pub(crate) fn pods_to_stop(&self) -> Option<u32> {
        if self.etcd.spec.replicas > 0 || self.succession_pod_count().is_some() {
            return None;
        }

        let pods = match self.stateful_set() {
            Some(set) => set.kept_pods(),
            // While the StatefulSet is recreated, the pods run without an owner.
            None => self
                .pods
                .iter()
                .filter(|pod| !pod.is_terminating)
                .map(|pod| pod.ordinal + 1)
                .max()?,
        };
        (pods > 0).then_some(pods)
    }

    /// Whether the status lists the member of a pod.
    pub(crate) fn is_listed_in_status(&self, pod: &Pod) -> bool {
        let name = self.etcd.member(pod.ordinal);
        self.etcd.status.members.iter().any(|member| member.name == name)
    }

    /// Returns what all reports and the status show about a pod's member.
    pub(crate) fn membership(&self, pod: &Pod) -> Membership {
        let is_evicted = self.member_id(pod.ordinal).is_some_and(|id| self.is_evicted(id));
        match pod.membership() {
            Membership::Left => Membership::Left,
            _ if is_evicted => Membership::Evicted,
            _ if pod.has_never_joined(self.known_id(pod.ordinal)) => Membership::NeverJoined,
            reported => reported,
        }
    }

    /// Returns the id that a member's pod reports, or else the id in the status.
    pub(crate) fn member_id(&self, ordinal: u32) -> Option<MemberId> {
        self.pod(ordinal).and_then(Pod::member_id).or_else(|| self.known_id(ordinal))
    }

    /// Returns the id of a member in the status.
    fn known_id(&self, ordinal: u32) -> Option<MemberId> {
        let name = self.etcd.member(ordinal);
        let member = self.etcd.status.members.iter().find(|member| member.name == name)?;
        member.id.as_deref()?.parse().ok()
    }

    /// Whether another member has removed `member` at the controller's request.
    pub(crate) fn is_evicted(&self, member: MemberId) -> bool {
        self.pods.iter().any(|pod| pod.has_evicted(member))
    }
}
