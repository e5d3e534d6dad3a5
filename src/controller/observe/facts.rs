//! The input of a decision: an Etcd, the objects that exist for it, and its members' pods.

use std::collections::BTreeMap;

use jiff::Timestamp;
use serde_json::Value;

use crate::controller::etcd::Etcd;
use crate::controller::kind::Kind;
use crate::controller::ops_task::{KnownTask, OpsTask};
use crate::controller::problem::Problem;
use crate::controller::render::{BELONGS_TO, Settings};
use crate::controller::secret::Secret;
use crate::etcd::{BOOTSTRAPPED, SOURCES_LEFT};
use crate::member::{ClusterRecord, Config, MemberId, SecurityReport, SeenStarts};

use super::claim::ClaimFacts;
use super::pod::{Pod, PodFacts};
use super::related_etcd::{Neighbour, RelatedEtcd};
use super::source_set::SourceSet;

/// Begins the hint, in conditions, to the command that shows more. Its output omits it.
pub const SEE_STATUS: &str = "if it lasts, see etcd-warden status";

/// An object that exists in the API server.
#[derive(Clone, Debug, PartialEq)]
pub struct LiveObject {
    /// Its kind.
    pub kind: Kind,
    /// Its name.
    pub name: String,
    /// Its UID.
    pub uid: String,
    /// Whether it is being deleted.
    pub is_terminating: bool,
    /// The whole object.
    pub object: Value,
}

/// What the API server has about an Etcd, and what an administrator has set.
#[derive(Clone, Copy, Debug)]
pub struct Facts<'a> {
    /// The Etcd.
    pub etcd: &'a Etcd,
    /// Every object that has a name of one of the Etcd's objects.
    pub objects: &'a [LiveObject],
    /// The pods of its StatefulSet.
    pub pods: &'a [Pod],
    /// The last reports of pods that are gone, by pod.
    pub last_reports: &'a [(String, SeenStarts)],
    /// Whether the namespace is being deleted, so that no pod can be created in it. Looked up for a deletion, and before
    /// an irreversible step.
    pub namespace_ends: bool,
    /// Whether the definition of Etcds is being deleted, which deletes every Etcd, and nobody has confirmed that. Looked up
    /// for a deletion.
    pub definition_ends: bool,
    /// The `EtcdOpsTasks` about this Etcd, by name. `None` if their definition isn't installed.
    pub ops_tasks: Option<&'a BTreeMap<String, KnownTask>>,
    /// Etcds with members in the same cluster, or that join the same one.
    pub related_etcds: &'a [RelatedEtcd],
    /// The administrator's settings.
    pub settings: &'a Settings,
    /// What failed when the last decision was applied.
    pub failures: &'a [Problem],
    /// Now.
    pub now: Timestamp,
}

/// The facts that operations, evictions and security depend on. [`Facts`] can't get new fields, since other crates construct it.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct MoreFacts {
    /// The `EtcdOpsTasks` about the Etcd. `None` if they aren't known.
    pub tasks: Option<Vec<OpsTask>>,
    /// More about each of the related Etcds.
    pub neighbours: Vec<Neighbour>,
    /// The Secrets that it names or gets, as far as they exist. `None` if they aren't known.
    pub secrets: Option<Vec<Secret>>,
    /// What its members report about TLS and authentication, by pod.
    pub security: BTreeMap<String, SecurityReport>,
    /// More about its pods, by name.
    pub pods: BTreeMap<String, PodFacts>,
    /// The claims of its pods, and that of a spare member whose pod is gone, by pod.
    pub claims: BTreeMap<String, ClaimFacts>,
    /// Whether the `ServiceAccount` that it names doesn't exist.
    pub(in crate::controller) lacks_account: bool,
    /// The `StatefulSets` that run source members which have to leave.
    pub(in crate::controller) source_sets: Vec<SourceSet>,
    /// Why it isn't its turn to restart members after an upgrade of etcd-warden.
    pub(in crate::controller) upgrade_waits: Option<String>,
    /// Its Certificates of cert-manager, by name.
    pub(in crate::controller) certificates: BTreeMap<String, Value>,
    /// Why one of those Secrets or Certificates can't be read or written.
    pub(in crate::controller) secrets_fault: Option<String>,
    /// The `CronJob` with the name of the one that verifies its backups.
    pub(in crate::controller) verification: Option<Value>,
    /// Why that can't be read or written.
    pub(in crate::controller) verification_fault: Option<String>,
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

    /// Returns the members' present configuration, if it can be read.
    pub fn config(&self) -> Option<Config> {
        let found = self.object(Kind::ConfigMap, &Config::name(&self.etcd.name))?;
        Config::read(found.object.get("data")?.get(Config::KEY)?.as_str()?).ok()
    }

    /// Whether a disruption may begin that nobody has requested, and that can wait.
    pub(in crate::controller) fn is_maintenance_time(&self) -> bool {
        self.etcd.spec.maintenance_window.as_ref().is_none_or(|window| window.is_open(self.now))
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
        let name = self.etcd.member(pod.ordinal);
        self.etcd.status.members.iter().any(|member| member.name == name)
    }

    /// Whether a pod's member is in no cluster, and never will be.
    pub fn is_outside(&self, pod: &Pod) -> bool {
        let is_evicted = self.member_id(pod.ordinal).is_some_and(|id| self.is_evicted(id));
        is_evicted || pod.is_outside(self.known_id(pod.ordinal))
    }

    /// Returns the id of a member, as its pod reports it or as it was last known.
    pub fn member_id(&self, ordinal: u32) -> Option<MemberId> {
        let reported = self.pod(ordinal).and_then(|pod| pod.report()?.id);
        reported.or_else(|| self.known_id(ordinal))
    }

    /// Returns the id of a member in the status.
    fn known_id(&self, ordinal: u32) -> Option<MemberId> {
        let name = self.etcd.member(ordinal);
        self.etcd.status.members.iter().find(|member| member.name == name)?.id.as_deref()?.parse().ok()
    }

    /// Whether another member has removed this one at the controller's request.
    pub fn is_evicted(&self, member: MemberId) -> bool {
        self.pods.iter().any(|pod| pod.has_evicted(member))
    }

    /// Lists who waits for what: each wanted member without a pod, and each for whose pod `reason` returns something. Adds
    /// the command that shows more where a pod is missing or hasn't reported.
    pub fn waits(&self, reason: impl Fn(&Pod) -> Option<String>) -> Vec<String> {
        let Etcd { namespace, name, spec, .. } = self.etcd;
        let of = |ordinal| match self.pod(ordinal) {
            None => Some(format!("{name}-{ordinal} has no pod yet")),
            Some(pod) => reason(pod),
        };
        let is_silent = |ordinal| self.pod(ordinal).is_none_or(Pod::is_silent);
        let mut waits: Vec<String> = (0..spec.replicas).filter_map(of).collect();
        if !waits.is_empty() && (0..spec.replicas).any(is_silent) {
            waits.push(format!("{SEE_STATUS} {name} -n {namespace}"));
        }
        waits
    }

    /// Whether the join is complete, now or once.
    pub fn is_joined(&self) -> bool {
        let status = &self.etcd.status;
        status.bootstrap_with_existing_cluster.is_some() || status.is_true(BOOTSTRAPPED)
    }

    /// Counts the members of a combined cluster that came from the source cluster.
    pub fn sources(&self) -> usize {
        let status = &self.etcd.status;
        if status.is_true(SOURCES_LEFT) {
            return 0;
        }
        match (&status.bootstrap_with_existing_cluster, self.etcd.spec.source()) {
            (Some(snapshot), _) => snapshot.members.len(),
            (None, Some(source)) => source.members.len(),
            (None, None) => 0,
        }
    }
}

impl LiveObject {
    /// Whether it was created for the Etcd with this UID.
    pub fn belongs_to(&self, uid: &str) -> bool {
        let annotations = self.object.pointer("/metadata/annotations");
        annotations.and_then(|annotations| annotations.get(BELONGS_TO)).and_then(Value::as_str) == Some(uid)
    }
}
