//! The released types of pods, claims, tasks and other Etcds. The controller's own types have more
//! fields.

use std::collections::BTreeMap;

use jiff::Timestamp;
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod as KubernetesPod};
use serde_json::{Value, json};

use crate::controller::etcd::Etcd;
use crate::controller::observe::absence::{Absence, Indication};
use crate::controller::observe::{self, HeldPermit, ReportState};
use crate::controller::plan::VersionedRef;
use crate::etcd::checks::Quantity;
use crate::member::{BackupReport, Config, MemberId, Report, Role, TaskResult, WaitReason};

/// Converts in both directions between a released struct and the controller's own, which has at
/// least these fields.
macro_rules! convert {
    ($name:ident: $($field:ident),+ $(; $nested:ident)?) => {
        impl $name {
            pub(crate) fn to_own(&self) -> observe::$name {
                observe::$name {
                    $($field: self.$field.clone(),)+
                    $($nested: self.$nested.as_ref().map(Claim::to_own),)?
                    ..Default::default()
                }
            }

            pub(in crate::controller) fn from_observed(own: observe::$name) -> Self {
                Self { $($field: own.$field,)+ $($nested: own.$nested.map(Claim::from_observed))? }
            }
        }

        impl From<&$name> for VersionedRef {
            fn from(released: &$name) -> Self {
                (&released.to_own()).into()
            }
        }
    };
}

/// Declares methods that call the same methods of the controller's own type.
macro_rules! forward {
    ($($(#[$doc:meta])+ fn $name:ident(&self $(, $argument:ident: $type:ty)*) -> $result:ty;)+) => {
        $($(#[$doc])+ pub fn $name(&self $(, $argument: $type)*) -> $result {
            self.to_own().$name($($argument),*)
        })+
    };
}

/// A member's pod.
#[derive(Clone, Debug, PartialEq)]
#[allow(clippy::struct_excessive_bools, reason = "what is seen of it, each apart")]
pub struct Pod {
    /// The pod's name.
    pub name: String,
    /// The pod's UID.
    pub uid: String,
    /// The pod's resource version.
    pub resource_version: String,
    /// The pod's ordinal in the StatefulSet, which is also the member's ordinal.
    pub ordinal: u32,
    /// Whether the pod is being deleted.
    pub is_terminating: bool,
    /// Whether the agent answers the readiness probe, and the node is alive.
    pub is_ready: bool,
    /// Whether the container of etcd runs.
    pub is_running: bool,
    /// Why the agent can't start, according to the scheduler or the kubelet.
    pub trouble: Option<String>,
    /// The revision of the StatefulSet from which the pod was created.
    pub revision: String,
    /// The pod's PVC, once the PVC is observed.
    pub claim: Option<Claim>,
    /// The whole pod object, if the pod isn't of the StatefulSet's present revision.
    pub outdated: Option<Value>,
    /// The bootstrap permit in the pod's annotation.
    pub permit: Option<HeldPermit>,
    /// The pod's own member, if the agent was asked to remove that member.
    pub removal_requested: Option<MemberId>,
    /// Another member that the agent was asked to remove.
    pub eviction_requested: Option<MemberId>,
    /// The occasion of the last task that the agent was given.
    pub task_requested: Option<String>,
    /// The occasion of the last snapshot that was requested of the backup process.
    pub snapshot_requested: Option<String>,
    /// When the pod was created.
    pub created: Option<Timestamp>,
    /// The agent's report.
    pub report_state: ReportState,
    /// The report of the backup process.
    pub backup: Option<BackupReport>,
}

convert! {
    Pod: name, uid, resource_version, ordinal, is_terminating, is_ready, is_running, trouble,
    revision, outdated,
    permit, removal_requested, eviction_requested, task_requested, snapshot_requested, created,
    report_state,
    backup; claim
}

impl Pod {
    /// Reads a pod of a StatefulSet. Returns nothing for a pod of another owner.
    pub fn read(pod: &KubernetesPod, etcd: &Etcd, stateful_set: &str) -> Option<Self> {
        let read = match observe::replacement::find_replacement(etcd) {
            Some(_) => observe::Pod::read_labelled(json!(pod), etcd),
            None => observe::Pod::read(json!(pod), etcd, stateful_set),
        };
        read.map(Self::from_observed)
    }

    /// Returns the UID of the pod's PVC.
    pub fn claim_uid(&self) -> Option<&String> {
        self.claim.as_ref().map(|claim| &claim.uid)
    }

    /// Returns the agent's report, if the report is current and valid.
    pub fn report(&self) -> Option<&Report> {
        if let ReportState::Current(report) = &self.report_state { Some(report) } else { None }
    }

    /// Returns the result of the task with this occasion.
    pub fn result_of(&self, occasion: &str) -> Option<&TaskResult> {
        self.report()?.result_of(occasion)
    }

    /// Whether the member has left the cluster at the controller's request.
    pub fn has_left(&self) -> bool {
        self.report().is_some_and(|report| report.left)
    }

    /// Whether the pod has no member in any cluster, and never will. `id` is the last known
    /// member id.
    pub fn is_outside(&self, id: Option<MemberId>) -> bool {
        self.has_left() || self.to_own().has_never_joined(id)
    }

    /// Whether the member has been removed from the cluster, and the agent only has to record
    /// the removal.
    pub fn is_unlisted(&self) -> bool {
        let has_id = self.report().is_some_and(|report| report.id.is_some());
        has_id && (self.gave_up_joining() || self.wait_reason() == Some(WaitReason::Removed))
    }

    forward! {
        /// Returns the member's reported role in the cluster.
        fn role(&self) -> Option<Role>;
        /// Whether the member reports that it votes.
        fn is_voter(&self) -> bool;
        /// Whether the member answers linearizable reads, according to both the readiness probe and
        /// the report.
        fn proves_quorum(&self) -> bool;
        /// Whether the backup process can take a snapshot with everything that was written until
        /// now.
        fn can_take_snapshot(&self) -> bool;
        /// Whether the container, the agent or etcd isn't up yet, without any sign of trouble.
        fn is_starting(&self) -> bool;
        /// Whether the removal of the pod's present member was requested.
        fn is_leaving(&self) -> bool;
        /// Whether the agent has removed `member` at the controller's request.
        fn has_evicted(&self, member: MemberId) -> bool;
        /// Whether the agent reports that etcd can't run in the pod. A restart then costs the
        /// cluster nothing.
        fn runs_no_etcd(&self) -> bool;
        /// Returns the reason for which the agent reports to wait.
        fn wait_reason(&self) -> Option<WaitReason>;
        /// Whether the pod has no member, and the agent has seen that no member may join any more.
        fn gave_up_joining(&self) -> bool;
        /// Whether the agent may be about to add a member: the volume has no data, and the agent
        /// hasn't seen yet that the member isn't wanted.
        fn may_join(&self) -> bool;
        /// Whether nothing shows yet why the pod makes no progress.
        fn is_silent(&self) -> bool;
        /// Explains what the pod waits for. Returns `None` if a current report shows no wait.
        fn waits_for(&self) -> Option<String>;
    }
}

/// Further facts about a member's pod. Only the default value can be constructed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct PodFacts {}

/// The claim of a member's volume.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Claim {
    /// The PVC's name.
    pub name: String,
    /// The PVC's UID, which identifies the volume.
    pub uid: String,
    /// The PVC's resource version.
    pub resource_version: String,
    /// The requested size, in the API server's notation.
    pub requested: String,
    /// The size of the volume. `None` until the PVC is bound.
    pub capacity: Option<String>,
    /// Why the volume doesn't grow, in Kubernetes' own words.
    pub fault: Option<String>,
    /// Since when only the file system has to grow, which the node does.
    pub awaits_node: Option<Timestamp>,
}

convert! { Claim: name, uid, resource_version, requested, capacity, fault, awaits_node }

impl Claim {
    /// Reads a claim.
    pub fn read(claim: &PersistentVolumeClaim) -> Option<Self> {
        observe::Claim::read(claim).map(Self::from_observed)
    }

    forward! {
        /// Returns the requested size.
        fn requested(&self) -> Option<Quantity>;
        /// Returns the volume's size.
        fn capacity(&self) -> Option<Quantity>;
        /// Whether the volume is smaller than requested.
        fn is_growing(&self) -> bool;
        /// Whether the volume has to be mounted again to grow, by a pod that is newer than
        /// `created`.
        fn needs_another_pod(&self, created: Option<Timestamp>, now: Timestamp) -> bool;
    }
}

/// A claim with its storage class.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClaimFacts {
    claim: Claim,
    class: Option<String>,
}

impl ClaimFacts {
    /// Combines a PVC with its storage class.
    pub const fn new(claim: Claim, class: Option<String>) -> Self {
        Self { claim, class }
    }

    pub(super) fn into_own(self) -> observe::Claim {
        observe::Claim { class: self.class, ..self.claim.to_own() }
    }
}

/// An `EtcdOpsTask` about an Etcd.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KnownTask {
    /// When the task was created.
    pub created: Timestamp,
    /// Whether the task has ended.
    pub has_ended: bool,
}

/// Another Etcd whose members are in the same cluster, or join that cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RelatedEtcd {
    /// Namespace and name.
    pub etcd: String,
    /// Which member of the related Etcd is unavailable, or has an open request.
    pub unhealthy: Option<String>,
    /// The peer URLs of the members that have an id, by name.
    pub members: BTreeMap<String, Vec<String>>,
}

impl RelatedEtcd {
    /// Derives the facts from the Etcd's pods and its members' configuration.
    pub fn new(etcd: &Etcd, config: Option<&Config>, pods: &[Pod]) -> Self {
        let own = observe::RelatedEtcd::new(
            etcd,
            config,
            &pods.iter().map(Pod::to_own).collect::<Vec<_>>(),
            None,
            None,
        );
        let unhealthy = own.absences.into_iter().next().map(|absence| absence.why);
        Self { etcd: own.etcd, unhealthy, members: own.members }
    }

    pub(super) fn to_own(&self, neighbours: &[Neighbour]) -> observe::RelatedEtcd {
        let absences = self
            .unhealthy
            .iter()
            .map(|why| Absence::new(String::new(), Indication::Pod, why.clone()));
        let more = match neighbours.iter().find(|neighbour| neighbour.own.etcd == self.etcd) {
            Some(neighbour) => neighbour.own.clone(),
            None => observe::RelatedEtcd { absences: absences.collect(), ..Default::default() },
        };
        observe::RelatedEtcd { etcd: self.etcd.clone(), members: self.members.clone(), ..more }
    }
}

/// What a disruption depends on in a [`RelatedEtcd`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Neighbour {
    own: observe::RelatedEtcd,
}

impl Neighbour {
    /// Derives the facts from the Etcd's pods and its `PodDisruptionBudget`, which must have been
    /// read before the pods.
    pub fn new(etcd: &Etcd, pods: &[Pod], budget: Option<&Value>) -> Self {
        let pods = pods.iter().map(Pod::to_own).collect::<Vec<_>>();
        Self { own: observe::RelatedEtcd::new(etcd, None, &pods, budget, None) }
    }
}
