//! `status`: its fields, and queries about its conditions and operations.
//!
//! The rules read the borrowed `Status`, and the controller reads and writes `OwnedStatus`. Only
//! the owned struct has the fields in `unread { … }`, which no rule reads.
//!
//! A field is declared as `"jsonName" => rust_name: ParsedType as OwnedType`. `?` makes it an
//! `Option`, and `#[audit(…)]` says which strings the audit log may record. A field's doc comment
//! is its text in the CRD. [`super`] explains the rest.

use super::data_origin::DataOrigin;
use super::operation::{FormerCluster, Operation};
use super::security::Binding;
use super::source_member::{OwnedSourceMember, SourceMember};
use super::tuning::{Autoscaled, Recommendation, Upgrade};
use crate::etcd::json::fields::{owned, resource};
use crate::etcd::json::scalar::{Int32, Int64, Text};
use crate::etcd::json::schema::Time;
use crate::etcd::{
    BOOTSTRAPPED, ConditionStatus, ConditionType, Reason, SCALE_OPERATION_COMPLETE, SOURCES_LEFT,
};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;

resource! {
    impl 'a;
    /// `status`.
    pub struct Status<'a>, OwnedStatus = "an object" {
        /// What is true for the cluster, with one entry for each type: Ready, Writable,
        /// AllMembersReady, AllMembersUpdated, BootstrappedWithExistingCluster and others.
        "conditions" => conditions: [Condition<'a>] as [OwnedCondition],
        /// Known members of this Etcd.
        "members" => members: [MemberStatus<'a>] as [OwnedMemberStatus],
        /// Record of the completed join. Written once, and never changed.
        "bootstrapWithExistingCluster" => bootstrap_with_existing_cluster: Snapshot<'a>? as OwnedSnapshot,
        /// Names of the voters in the cluster that don't belong to this Etcd: members of the
        /// source, and of other Etcds that have joined.
        #[audit(KEY)]
        "otherVoters" => other_voters: [Text<'a>],
        /// The oldest minor version of etcd that a voter runs, such as 3.6. Each member must run
        /// this minor or the next.
        #[audit(KEY)]
        "clusterVersion" => cluster_version: Text<'a>?,
        /// Generation of the spec that the controller has applied.
        "observedGeneration" => observed_generation: Int64?,
        /// Number of members with the present settings.
        "currentReplicas" => current_replicas: Int32?,
        /// Number of members that are ready.
        "readyReplicas" => ready_replicas: Int32?,
    }
    unread {
        /// Whether the cluster has a quorum, and all members are as the spec wants them.
        "ready" => ready: bool?,
        /// Number of members that the StatefulSet should have.
        "replicas" => replicas: i32?,
        /// Labels of the pods, for /scale.
        "selector" => selector: String?,
        /// Deprecated: use selector.
        "labelSelector" => label_selector: LabelSelector?,
        /// Whether the members use TLS for each other.
        "peerUrlTLSEnabled" => peer_url_tls_enabled: bool?,
        /// The StatefulSet with the members.
        "etcd" => etcd: CrossVersionRef?,
        /// The last operation of the controller.
        "lastOperation" => last_operation: LastOperation?,
        /// The last errors of the controller. Empty once they are fixed.
        "lastErrors" => last_errors: [LastError],
        /// What the controller is doing with the Etcd: Bootstrapping, Joining, Running, Scaling,
        /// Updating, Maintaining, Restoring, Hibernating, Hibernated or Deleting. For a cluster of
        /// etcd-druid: Unmanaged, TakingOver or HandingBack.
        #[audit(ENUM)]
        "phase" => phase: String?,
        /// How the cluster is: Ready, Critical (it has a quorum, but lacks a member, or has
        /// authentication that the spec lacks), NotReady (it has no quorum, or rejects writes),
        /// Provisioning, Halted (hibernated) or Unknown.
        #[audit(ENUM)]
        "health" => health: String?,
        /// Progress of the join, such as 2/3 joined.
        "join" => join: String?,
        /// Number of attempts to create the cluster.
        "bootstrapAttempt" => bootstrap_attempt: u32?,
        /// UIDs of the PVCs for the last attempt to create the cluster. A permit is only valid for
        /// these volumes.
        #[audit(OBJECT_NAME)]
        "bootstrapVolumes" => bootstrap_volumes: [String],
        /// Whether the annotation etcd-warden.dev/restore has been set while the Etcd waits for its
        /// cluster. It stays true if the annotation is removed before the restore ends.
        "restoreRequested" => restore_requested: bool?,
        /// The operations that are queued or running, and the last ones that have ended.
        "operations" => operations: [Operation],
        /// The clusters that the present one has succeeded, by a restore or a recovery. The last
        /// one is the newest.
        "formerClusters" => former_clusters: [FormerCluster],
        /// Which data the cluster has begun with. Absent if that is unknown, as for a cluster that
        /// was already in the volumes.
        "dataOrigin" => data_origin: DataOrigin?,
        /// The Secret that applications connect with, as the Service Binding specification expects
        /// it.
        "binding" => binding: Binding?,
        /// Identifies the cluster and the passwords for which authentication was last enabled. It
        /// reveals no password.
        "authenticationRevision" => authentication_revision: String?,
        /// When the passwords last changed.
        "passwordsChangedAt" => passwords_changed_at: Time?,
        /// The values that autoscaling has put in force, and why.
        "autoscaling" => autoscaling: Autoscaled?,
        /// How far the members are with the restart after an upgrade of etcd-warden. Absent if none
        /// is due.
        "upgrade" => upgrade: Upgrade?,
        /// What should be done before it does harm.
        "recommendations" => recommendations: [Recommendation],
    }
}

resource! {
    impl 'a;
    /// One condition.
    pub struct Condition<'a>, OwnedCondition = "an object" {
        /// What the condition is about.
        #[audit(IDENTIFIER)]
        "type" => kind: Text<'a>,
        /// True, False or Unknown.
        #[audit(ENUM)]
        "status" => status: Text<'a>,
        /// Reason as one word, for programs.
        #[audit(IDENTIFIER)]
        "reason" => reason: Text<'a>,
    }
    unread {
        /// Reason as a sentence, for people.
        "message" => message: String,
        /// When the status last changed.
        "lastTransitionTime" => last_transition_time: Time,
        /// When the controller last wrote the condition.
        "lastUpdateTime" => last_update_time: Time,
    }
}

resource! {
    impl 'a;
    /// One member that was seen.
    pub struct MemberStatus<'a>, OwnedMemberStatus = "an object" {
        /// Name of the member.
        #[audit(KEY)]
        "name" => name: Text<'a>,
    }
    unread {
        /// Id of the member in the cluster, in hexadecimal.
        #[audit(OBJECT_NAME)]
        "id" => id: String?,
        /// Leader, Member (a voter) or Learner.
        #[audit(ENUM)]
        "role" => role: String?,
        /// Ready, NotReady or Unknown.
        #[audit(ENUM)]
        "status" => status: String,
        /// Reason for the status as one word.
        #[audit(IDENTIFIER)]
        "reason" => reason: String,
        /// When the status last changed.
        "lastTransitionTime" => last_transition_time: Time,
    }
}

resource! {
    impl 'a;
    /// `status.bootstrapWithExistingCluster`: the record of a completed join. Despite its name, it
    /// is no snapshot of etcd's data.
    pub struct Snapshot<'a>, OwnedSnapshot = "an object" {
        /// When the join was complete.
        "joinedAt" => joined_at: Text<'a> as Time,
        /// Members of the source at that time.
        "members" => members: [SourceMember<'a>] as [OwnedSourceMember],
    }
}

owned! {
    /// `status.etcd`.
    pub struct CrossVersionRef {
        /// API version.
        #[audit(LABEL_KEY)]
        "apiVersion" => api_version: String?,
        /// Kind of the object.
        #[audit(IDENTIFIER)]
        "kind" => kind: String,
        /// Name of the object.
        #[audit(OBJECT_NAME)]
        "name" => name: String,
    }
}

owned! {
    /// `status.lastOperation`.
    pub struct LastOperation {
        /// Create, Reconcile or Delete.
        #[audit(ENUM)]
        "type" => kind: String,
        /// Processing, Succeeded, Error or Requeue.
        #[audit(ENUM)]
        "state" => state: String,
        /// What the controller does, for people.
        "description" => description: String,
        /// Id of this run. The controller's log contains it too.
        #[audit(OBJECT_NAME)]
        "runID" => run_id: String,
        /// When the controller wrote this.
        "lastUpdateTime" => last_update_time: Time,
    }
}

owned! {
    /// One of `status.lastErrors`.
    pub struct LastError {
        /// Error code, for programs.
        "code" => code: String,
        /// The error, for people.
        "description" => description: String,
        /// When it happened.
        "observedAt" => observed_at: Time,
    }
}

impl Status<'_> {
    /// Returns the conditions of one type, with their indices.
    pub(crate) fn conditions_of(
        &self,
        kind: &str,
    ) -> impl Iterator<Item = (usize, &Condition<'_>)> {
        self.conditions
            .get()
            .into_iter()
            .flatten()
            .enumerate()
            .filter_map(|(index, condition)| Some((index, condition.get()?)))
            .filter(move |(_, condition)| condition.kind.text() == Some(kind))
    }

    /// Whether a condition is `True`. If the list contains the type several times, each entry must
    /// be `True`.
    fn is_true(&self, kind: &str) -> bool {
        let mut conditions = self.conditions_of(kind).peekable();
        conditions.peek().is_some()
            && conditions.all(|(_, condition)| condition.has(ConditionStatus::True))
    }

    fn is_false(&self, kind: ConditionType) -> bool {
        self.conditions_of(kind.into()).any(|(_, condition)| condition.has(ConditionStatus::False))
    }

    /// Whether `DataVolumesReady` is `False`. A member's PVC may then be terminating, and exist
    /// only for as long as its pod does.
    pub(crate) fn has_unready_volume(&self) -> bool {
        self.is_false(ConditionType::DataVolumesReady)
    }

    /// Whether the join into the existing cluster is complete.
    pub(crate) fn bootstrapped(&self) -> bool {
        self.is_true(BOOTSTRAPPED)
    }

    /// Whether the source members have left the shared cluster.
    pub(crate) fn sources_left(&self) -> bool {
        self.is_true(SOURCES_LEFT)
    }

    /// Whether the Etcd's controller can remove members from a running cluster. Only such a
    /// controller writes `ScaleOperationComplete`, so the condition's presence suffices.
    pub(crate) fn can_scale_in(&self) -> bool {
        self.conditions_of(SCALE_OPERATION_COMPLETE).next().is_some()
    }

    /// Whether `ScaleOperationComplete` is `False` for this reason.
    pub(crate) fn is_scaling_for(&self, reason: Reason) -> bool {
        self.conditions_of(SCALE_OPERATION_COMPLETE).any(|(_, condition)| {
            condition.has(ConditionStatus::False) && condition.reason.text() == Some(reason.into())
        })
    }

    /// Whether the cluster is etcd-druid's, or is being taken over from or handed back to
    /// etcd-druid.
    pub(crate) fn is_not_taken_over(&self) -> bool {
        self.is_false(ConditionType::TakenOver)
    }

    /// Returns the number of members in the status.
    pub(crate) fn member_count(&self) -> usize {
        self.members.get().map_or(0, Vec::len)
    }
}

impl Condition<'_> {
    pub(crate) fn has(&self, status: ConditionStatus) -> bool {
        self.status.text() == Some(status.into())
    }
}

impl OwnedCondition {
    /// Whether the condition's status is known, and isn't the healthy status.
    pub fn is_bad(&self) -> bool {
        let good = match self.kind.parse() {
            Ok(
                ConditionType::ClusterIdMismatch
                | ConditionType::Reconciling
                | ConditionType::Stalled,
            ) => ConditionStatus::False,
            _ => ConditionStatus::True,
        };
        self.status != good && self.status != ConditionStatus::Unknown
    }
}

impl OwnedStatus {
    /// Returns the condition of a type, if any.
    pub(crate) fn condition(&self, kind: &str) -> Option<&OwnedCondition> {
        self.conditions.iter().find(|condition| condition.kind == kind)
    }

    /// Whether a condition is `True`.
    pub(crate) fn is_true(&self, kind: &str) -> bool {
        self.condition(kind).is_some_and(|condition| condition.status == ConditionStatus::True)
    }

    /// Like [`Self::condition`], for a [`ConditionType`].
    pub(crate) fn find(&self, kind: ConditionType) -> Option<&OwnedCondition> {
        self.condition(kind.into())
    }

    /// Returns the message of `MembersAgree: False`, which says how the members' keys differ.
    pub(crate) fn recorded_difference(&self) -> Option<&String> {
        let condition = self.find(ConditionType::MembersAgree)?;
        (condition.status == ConditionStatus::False).then_some(&condition.message)
    }

    /// Like [`Self::is_true`], for a [`ConditionType`].
    pub(crate) fn holds(&self, kind: ConditionType) -> bool {
        self.is_true(kind.into())
    }

    /// Whether a condition has this reason.
    pub(crate) fn has_reason(&self, kind: ConditionType, reason: Reason) -> bool {
        self.find(kind).is_some_and(|condition| condition.reason == reason)
    }

    /// Returns the status of a condition.
    pub(crate) fn status_of(&self, kind: ConditionType) -> Option<ConditionStatus> {
        self.find(kind)?.status.parse().ok()
    }

    /// Lists the operations that are queued or running.
    pub(crate) fn active_operations(&self) -> impl Iterator<Item = &Operation> {
        self.operations.iter().filter(|operation| operation.is_active())
    }

    /// Returns the operation of a kind that is queued or running, or else the last operation of
    /// that kind.
    pub(crate) fn latest_operation(&self, kind: &str) -> Option<&Operation> {
        let all = || self.operations.iter().filter(|operation| operation.kind == kind);
        all().find(|operation| operation.is_active()).or_else(|| all().next_back())
    }

    /// Whether every pod matches the spec. That includes pods which only await the restart after an
    /// upgrade of etcd-warden (`UpgradePending`).
    pub(crate) fn is_up_to_date(&self) -> bool {
        let kind = ConditionType::AllMembersUpdated;
        self.holds(kind) || self.has_reason(kind, Reason::UpgradePending)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::etcd::Etcd;

    #[test]
    fn join_is_complete_if_all_its_conditions_are_true() {
        for (statuses, complete) in [
            (&[][..], false),
            (&["True"], true),
            (&["False"], false),
            (&["Unknown"], false),
            (&["true"], false),
            (&["True", "True"], true),
            (&["True", "False"], false),
            (&["False", "True"], false),
        ] {
            let conditions: Vec<String> = statuses
                .iter()
                .map(|status| format!(r#"{{"type":"{BOOTSTRAPPED}","status":"{status}"}}"#))
                .collect();
            let json = format!(
                r#"{{"status": {{"conditions": [{{"type":"Ready","status":"True"}}{}{}]}}}}"#,
                if conditions.is_empty() { "" } else { "," },
                conditions.join(",")
            );
            let object = Etcd::read(&json).unwrap();
            assert_eq!(
                object.get().unwrap().status.get().unwrap().bootstrapped(),
                complete,
                "{statuses:?}"
            );
        }
    }
}
