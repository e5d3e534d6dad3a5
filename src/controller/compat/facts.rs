//! The released types of inputs.

use std::collections::BTreeMap;

use jiff::Timestamp;

use super::observed::{ClaimFacts, KnownTask, Neighbour, Pod, PodFacts, RelatedEtcd};
use crate::controller::etcd::Etcd;
use crate::controller::kind::Kind;
use crate::controller::observe::{self, Derived, Inputs, LiveObject};
use crate::controller::ops_task::OpsTask;
use crate::controller::problem::Problem;
use crate::controller::render::{Installation, Settings};
use crate::controller::secret::Secret;
use crate::member::{ClusterRecord, Config, MemberId, SecurityReport, SeenStarts};

/// What the API server has about an Etcd, and what an administrator has set.
#[derive(Clone, Copy, Debug)]
pub struct Facts<'a> {
    /// The Etcd.
    pub etcd: &'a Etcd,
    /// Every object that has a name of one of the Etcd's objects.
    pub objects: &'a [LiveObject],
    /// The pods of the Etcd's StatefulSet.
    pub pods: &'a [Pod],
    /// The last reports of pods that are gone, by pod.
    pub last_reports: &'a [(String, SeenStarts)],
    /// Whether the namespace is being deleted, so that no pod can be created. Looked up for a
    /// deletion, and before an irreversible step.
    pub namespace_ends: bool,
    /// Whether the CRD is being deleted, which deletes every Etcd, and nobody has confirmed the
    /// deletion. Looked up for a deletion.
    pub definition_ends: bool,
    /// The `EtcdOpsTasks` about this Etcd, by name. `None` if their CRD isn't installed.
    pub ops_tasks: Option<&'a BTreeMap<String, KnownTask>>,
    /// Etcds with members in the same cluster, or that join the same cluster.
    pub related_etcds: &'a [RelatedEtcd],
    /// The administrator's settings.
    pub settings: &'a Settings,
    /// What failed when the last decision was applied.
    pub failures: &'a [Problem],
    /// The present time.
    pub now: Timestamp,
}

/// The facts that operations, evictions and security depend on.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct MoreFacts {
    /// The `EtcdOpsTasks` about the Etcd. `None` if the tasks aren't known.
    pub tasks: Option<Vec<OpsTask>>,
    /// More about each of the related Etcds.
    pub neighbours: Vec<Neighbour>,
    /// The existing Secrets that the Etcd names or gets. `None` if the Secrets aren't known.
    pub secrets: Option<Vec<Secret>>,
    /// What the members report about TLS and authentication, by pod.
    pub security: BTreeMap<String, SecurityReport>,
    /// Further facts about the pods, by name.
    #[allow(clippy::zero_sized_map_values, reason = "the type is released")]
    pub pods: BTreeMap<String, PodFacts>,
    /// The PVCs of the pods, and the PVC of a spare member whose pod is gone, by pod.
    pub claims: BTreeMap<String, ClaimFacts>,
}

impl<'a> Facts<'a> {
    /// Finds a member's pod by the member's name.
    pub fn pod_of(&self, member: &str) -> Option<&'a Pod> {
        self.pods.iter().find(|pod| self.etcd.member(pod.ordinal) == member)
    }

    /// Finds a pod by its ordinal.
    pub fn pod(&self, ordinal: u32) -> Option<&'a Pod> {
        self.pods.iter().find(|pod| pod.ordinal == ordinal)
    }

    /// Finds an object of any owner.
    pub fn object(&self, kind: Kind, name: &str) -> Option<&'a LiveObject> {
        self.objects.iter().find(|object| object.kind == kind && object.name == name)
    }

    /// Returns the members' present configuration. `None` if the ConfigMap is missing or can't be
    /// parsed.
    pub fn config(&self) -> Option<Config> {
        self.observed().config()
    }

    /// Finds the record of the cluster, of any owner.
    pub fn cluster_record(&self) -> Option<&'a LiveObject> {
        self.object(Kind::ConfigMap, &ClusterRecord::name(&self.etcd.name))
    }

    /// Finds the Etcd's own StatefulSet.
    pub fn stateful_set(&self) -> Option<&'a LiveObject> {
        self.object(Kind::StatefulSet, &self.etcd.name).filter(|set| set.belongs_to(&self.etcd.uid))
    }

    /// Whether the status lists the member of a pod.
    pub fn lists(&self, pod: &Pod) -> bool {
        self.observed().lists(&pod.to_own())
    }

    /// Whether a pod's member is in no cluster, and never will be.
    pub fn is_outside(&self, pod: &Pod) -> bool {
        self.observed().membership(&pod.to_own()).is_departed()
    }

    /// Returns the id that a member's pod reports, or else the id in the status.
    pub fn member_id(&self, ordinal: u32) -> Option<MemberId> {
        self.observed().member_id(ordinal)
    }

    /// Whether another member has removed `member` at the controller's request.
    pub fn is_evicted(&self, member: MemberId) -> bool {
        self.observed().is_evicted(member)
    }

    /// Lists who waits for what: each wanted member without a pod, and each for whose pod `reason`
    /// returns something. Adds the command that shows more where a pod is missing or hasn't
    /// reported.
    pub fn waits(&self, reason: impl Fn(&Pod) -> Option<String>) -> Vec<String> {
        self.observed().waits(|pod| reason(self.pod(pod.ordinal)?))
    }

    /// Whether the join is complete, now or once.
    pub fn is_joined(&self) -> bool {
        self.observed().is_joined()
    }

    /// Counts the members of a shared cluster that came from the source cluster.
    pub fn sources(&self) -> usize {
        self.observed().etcd.sources()
    }

    fn observed(&self) -> Derived {
        Derived::new(self.with(MoreFacts::default()))
    }

    pub(super) fn with(&self, more: MoreFacts) -> Inputs {
        let pod = |pod: &Pod| {
            let security = more.security.get(&pod.name).cloned().unwrap_or_default();
            observe::Pod { security, ..pod.to_own() }
        };
        let task = |(name, known): (&String, &KnownTask)| {
            OpsTask::named(name, known.created, known.has_ended)
        };

        Inputs {
            etcd: self.etcd.clone(),
            installation: Installation {
                settings: self.settings.clone(),
                ..Installation::default()
            },
            objects: self.objects.to_vec(),
            pods: self.pods.iter().map(pod).collect(),
            claims: more.claims.into_iter().map(|(pod, claim)| (pod, claim.into_own())).collect(),
            last_reports: self.last_reports.to_vec(),
            namespace_ends: self.namespace_ends,
            definition_ends: self.definition_ends,
            pods_lack_comparisons: true,
            tasks_lack_specs: more.tasks.is_none(),
            tasks: more.tasks.or_else(|| Some(self.ops_tasks?.iter().map(task).collect())),
            related_etcds: self
                .related_etcds
                .iter()
                .map(|related| related.to_own(&more.neighbours))
                .collect(),
            secrets: more.secrets,
            failures: self.failures.to_vec(),
            now: self.now,
            ..Inputs::default()
        }
    }
}
