//! A member's pod, and what the agent's report says about the member. The module `read_pod` parses
//! both.
//!
//! A report's *stamp* has the time of the report, and the agent's findings about the volume, the
//! keys and the cluster. An *eviction* here isn't Kubernetes': an agent removes another member from
//! etcd's cluster.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use jiff::Timestamp;
use k8s_openapi::api::core::v1::Pod as KubernetesPod;

use super::node::Placement;
use crate::base::member::stamp::Stamp;
use crate::base::member::{
    BackupReport, BootstrapPermit, MemberId, Report, Role, SecurityReport, TaskResult, Usage,
    Volume, WaitReason,
};
use crate::controller::observe::claim::Claim;
use crate::controller::safeguard::Safeguard;
use crate::controller::typed::Whole;

/// The message about an outvoted member, after the member's name.
pub(super) const HAS_OTHER_DATA: &str = "has other data than most voters";

/// Label with the revision of a StatefulSet that a pod is of.
pub(crate) const REVISION: &str = "controller-revision-hash";

/// A member's pod.
#[derive(Clone, Debug, Default, PartialEq)]
#[allow(clippy::struct_excessive_bools, reason = "what is seen of it, each apart")]
pub(crate) struct Pod {
    pub(crate) name: String,
    pub(crate) uid: String,
    pub(crate) resource_version: String,
    /// The pod's ordinal in the StatefulSet, which is also the member's ordinal.
    pub(crate) ordinal: u32,
    /// Whether the pod is being deleted.
    pub(crate) is_terminating: bool,
    /// Whether the agent answers the readiness probe, and the node is alive.
    pub(crate) is_ready: bool,
    /// Whether the container of etcd runs.
    pub(crate) is_running: bool,
    /// Why the agent can't start, according to the scheduler or the kubelet.
    pub(crate) trouble: Option<String>,
    /// The revision of the StatefulSet from which the pod was created.
    pub(crate) revision: String,
    /// The pod's PVC, once the PVC is observed.
    pub(crate) claim: Option<Claim>,
    /// A time by which the pod had mounted its volume. `None` until the volume is mounted.
    pub(crate) mounted_by: Option<Timestamp>,
    /// The whole pod object, if the pod isn't of the StatefulSet's present revision.
    pub(crate) outdated_object: Option<Whole<KubernetesPod>>,
    /// The bootstrap permit in the pod's annotation.
    pub(crate) permit: Option<HeldPermit>,
    /// The pod's own member, if the agent was asked to remove that member.
    pub(crate) removal_requested: Option<MemberId>,
    /// Another member that the agent was asked to remove.
    pub(crate) eviction_requested: Option<MemberId>,
    /// The request id of the last task that the agent was given.
    pub(crate) task_requested: Option<String>,
    /// The id of the request to compare the members. Unlike a task, a comparison keeps
    /// nothing else waiting.
    pub(crate) comparison_requested: Option<String>,
    /// The request id of the last snapshot that was requested of the backup process.
    pub(crate) snapshot_requested: Option<String>,
    pub(crate) created: Option<Timestamp>,
    /// The agent's report.
    pub(crate) report_state: ReportState,
    /// The report of the backup process.
    pub(crate) backup: Option<BackupReport>,
    /// The names in etcd of the source members that were renamed in the report, to their names in
    /// the spec.
    pub(crate) real_names: BTreeMap<MemberId, String>,
    pub(crate) node: Option<String>,
    pub(crate) placement: Placement,
    /// When the pod last became ready, by the node's clock.
    pub(crate) ready_since: Option<Timestamp>,
    /// The whole pod, with what admission has added to the template.
    pub(crate) whole: Whole<KubernetesPod>,
    /// Whether a `VerticalPodAutoscaler` decides the pod's requests.
    pub(crate) has_vertical_autoscaler: bool,
}

/// The bootstrap permit in a pod's annotation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum HeldPermit {
    /// A permit.
    Valid(BootstrapPermit),
    /// An annotation that can't be parsed as a permit.
    Invalid,
}

/// The report in a pod's annotation.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) enum ReportState {
    /// The agent hasn't reported yet.
    #[default]
    Missing,
    /// An earlier container wrote the report.
    Stale,
    /// The report doesn't count, for this reason.
    Invalid(String),
    /// The report doesn't count any more, since the agent hasn't renewed it.
    Expired {
        /// Since when the agent is silent.
        why: String,
        /// The agent's last findings.
        stamp: Box<Stamp>,
    },
    /// The report is current and valid.
    Current(Box<Report>),
}

impl ReportState {
    /// Whether the present container has written a report that doesn't count.
    pub(crate) const fn is_rejected(&self) -> bool {
        matches!(self, Self::Invalid(_) | Self::Expired { .. })
    }
}

/// Whether a pod's member still belongs to its cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Membership {
    /// Nothing shows that the member is gone.
    Presumed,
    /// The agent gave its id up to join again, and no member may join any more.
    Abandoned,
    /// etcd has told the agent that its member was removed.
    Removed,
    /// The agent has recorded on the volume that its member left at the controller's request.
    Left,
    /// Another pod's agent has removed the member at the controller's request.
    Evicted,
    /// The pod has no member, and none may join any more.
    NeverJoined,
}

impl Membership {
    /// Whether the pod's own agent has seen the removal of its member.
    pub(crate) const fn is_removed(self) -> bool {
        matches!(self, Self::Removed | Self::Left)
    }

    /// Whether the departure is complete. `Removed` and `Abandoned` aren't enough: the agent has
    /// yet to record the departure on the volume, so that the next pod on that volume knows.
    pub(crate) const fn is_departed(self) -> bool {
        matches!(self, Self::Left | Self::Evicted | Self::NeverJoined)
    }
}

impl Pod {
    /// Whether the pod is ready, and its report is invalid or expired. The cluster may well have a
    /// quorum then.
    pub(crate) const fn serves_without_report(&self) -> bool {
        self.is_ready && self.report_state.is_rejected()
    }

    /// Returns the role to show to a person. A member doesn't lead any more if another leader has a
    /// later term, or finds the member unhealthy.
    pub(crate) fn role_among(&self, pods: &[Self]) -> Option<Role> {
        let role = self.role()?;
        let mut leaders =
            pods.iter().filter(|pod| pod.uid != self.uid && pod.role() == Some(Role::Leader));
        if role == Role::Leader && leaders.any(|leader| self.is_deposed_by(leader)) {
            return Some(Role::Voter);
        }
        Some(role)
    }

    fn is_deposed_by(&self, leader: &Self) -> bool {
        if let Some(own_term) = self.stamp().cluster.term
            && let Some(other_term) = leader.stamp().cluster.term
        {
            return other_term > own_term;
        }

        let mut seen = leader.report().into_iter().flat_map(|report| &report.members);
        seen.any(|member| Some(member.id) == self.member_id() && member.unhealthy)
    }

    /// Whether the mounted PVC is being deleted, or is gone.
    pub(crate) fn has_deleted_claim(&self) -> bool {
        let is_deleted = match &self.claim {
            Some(claim) => claim.is_deleted,
            // The pod has mounted a volume, so its PVC did exist.
            None => self.mounted_by.is_some(),
        };
        is_deleted && Safeguard::KeepDeletedClaims.is_on()
    }

    /// Whether a member's data exists only as long as this pod does.
    pub(crate) fn keeps_deleted_claim(&self) -> bool {
        let stays = !self.is_terminating && self.placement != Placement::Unschedulable;
        let is_empty = self
            .report()
            .is_some_and(|report| report.volume == Volume::Empty && report.role.is_none());
        self.has_deleted_claim() && stays && !is_empty && !self.membership().is_removed()
    }

    /// Returns the UID of the pod's PVC, which identifies the volume.
    pub(crate) fn claim_uid(&self) -> Option<&String> {
        self.claim.as_ref().map(|claim| &claim.uid)
    }

    /// Returns the agent's report, if the report is current and valid.
    pub(crate) fn report(&self) -> Option<&Report> {
        match &self.report_state {
            ReportState::Current(report) => Some(report),
            ReportState::Missing
            | ReportState::Stale
            | ReportState::Invalid(_)
            | ReportState::Expired { .. } => None,
        }
    }

    /// Returns what the agent reports about TLS and authentication.
    pub(crate) fn security(&self) -> Option<&SecurityReport> {
        Some(&self.report()?.security)
    }

    /// Whether an etcd user may still have a watch at this member, on keys that it may no longer
    /// read.
    pub(crate) fn has_stale_watches(&self) -> bool {
        let logins = self.security().and_then(|security| security.logins.as_ref());
        logins.is_some_and(|logins| logins.has_stale_watches)
    }

    /// Returns what the member uses. All values are unknown without a current report.
    pub(crate) fn usage(&self) -> Usage {
        self.report().map_or_default(|report| report.usage)
    }

    /// Returns the stamp of a current or an expired report, or else an empty stamp.
    pub(crate) fn stamp(&self) -> &Stamp {
        static EMPTY: LazyLock<Stamp> = LazyLock::new(Stamp::default);

        match &self.report_state {
            ReportState::Current(report) => &report.stamp,
            ReportState::Expired { stamp, .. } => stamp,
            ReportState::Missing | ReportState::Stale | ReportState::Invalid(_) => &EMPTY,
        }
    }

    /// Says why the member doesn't use the certificates in the Secrets.
    pub(crate) fn rejected_certificates(&self) -> Option<String> {
        let why = self.security()?.rejected.as_ref()?;
        Some(format!("{} keeps its former certificates: {why}", self.name))
    }

    /// Says with which peer the member has no TLS handshake.
    pub(crate) fn failed_handshake(&self) -> Option<&String> {
        self.security()?.handshake.as_ref()
    }

    /// Returns the member's reported id.
    pub(crate) fn member_id(&self) -> Option<MemberId> {
        self.report()?.id
    }

    /// Returns the member's reported role in the cluster.
    pub(crate) fn role(&self) -> Option<Role> {
        self.report()?.role
    }

    /// Returns the reported minor version of etcd.
    pub(crate) fn minor(&self) -> Option<crate::etcd::Minor> {
        crate::etcd::Minor::of_version(self.report()?.etcd_version.as_deref()?)
    }

    /// Whether the member reports that it votes.
    pub(crate) fn is_voter(&self) -> bool {
        matches!(self.role(), Some(Role::Voter | Role::Leader))
    }

    /// Returns what the pod's own report shows about its member.
    pub(crate) fn membership(&self) -> Membership {
        match self.report() {
            Some(report) if report.left => Membership::Left,
            _ if self.wait_reason() == Some(WaitReason::Removed) => Membership::Removed,
            Some(report) if report.id.is_some() && self.gave_up_joining() => Membership::Abandoned,
            _ => Membership::Presumed,
        }
    }

    /// Whether the member answers linearizable reads, according to both the readiness probe and the
    /// report.
    pub(crate) fn proves_quorum(&self) -> bool {
        self.is_ready && self.is_voter() && self.wait_reason() != Some(WaitReason::Unhealthy)
    }

    /// Whether the backup process can take a snapshot with everything that was written until now. A
    /// member without a quorum may lack the latest writes.
    pub(crate) fn can_take_snapshot(&self) -> bool {
        self.proves_quorum()
            && self.backup.as_ref().is_some_and(|backup| backup.failure().is_none())
    }

    /// Whether the container, the agent or etcd isn't up yet, without any sign of trouble.
    pub(crate) fn is_starting(&self) -> bool {
        let is_new = match &self.report_state {
            ReportState::Missing | ReportState::Stale => true,
            ReportState::Invalid(_) | ReportState::Expired { .. } => false,
            ReportState::Current(report) => {
                report.role.is_none()
                    && matches!(self.wait_reason(), None | Some(WaitReason::CatchingUp))
            }
        };
        !self.is_ready && (!self.is_running || is_new)
    }

    /// Whether the removal of the pod's present member was requested. The member may have joined
    /// again under another id meanwhile.
    pub(crate) fn is_leaving(&self) -> bool {
        self.removal_requested.is_some_and(|member| self.member_id().is_none_or(|id| id == member))
    }

    /// Returns the result of the task with this request id.
    pub(crate) fn result_of(&self, request_id: &str) -> Option<&TaskResult> {
        self.report()?.result_of(request_id)
    }

    /// Returns the request id of a task for which the agent has reported no result yet.
    pub(crate) fn open_task(&self) -> Option<&str> {
        self.task_requested.as_deref().filter(|request_id| self.result_of(request_id).is_none())
    }

    /// Whether the pod runs no etcd because an alarm (`Unhealthy`), or the size of the database
    /// (`Space`), keeps the member from joining.
    pub(crate) fn awaits_alarm(&self) -> bool {
        let is_blocked =
            matches!(self.wait_reason(), Some(WaitReason::Unhealthy | WaitReason::Space));
        !self.is_ready && self.role().is_none() && is_blocked
    }

    /// Whether the agent has removed `member` at the controller's request.
    pub(crate) fn has_evicted(&self, member: MemberId) -> bool {
        let eviction = self.report().and_then(|report| report.eviction.as_ref());
        eviction.is_some_and(|eviction| eviction.member == member && eviction.waiting.is_none())
    }

    /// Whether the agent reports that etcd can't run in the pod. A restart then costs the cluster
    /// nothing.
    pub(crate) fn runs_no_etcd(&self) -> bool {
        !self.is_ready
            && self.role().is_none()
            && self.wait_reason().is_some_and(WaitReason::prevents_etcd)
    }

    /// Whether the cluster has no member of this pod, and the agent won't add one: it has given up
    /// joining, or its volume holds another cluster's data.
    ///
    /// `id` is the member's id in the status. Without it, the member list is searched by name. That
    /// can also find a member of an Etcd with the same name in another Kubernetes cluster.
    pub(crate) fn has_never_joined(&self, id: Option<MemberId>) -> bool {
        let Some(report) = self.report() else { return false };
        if report.stamp.volume.is_foreign && Safeguard::MatchCluster.is_on() {
            return has_no_member_next_to_foreign_data(report, id);
        }

        let is_listed = report.members.iter().any(|listed| match id {
            Some(id) => listed.id == id,
            None => listed.name == report.name,
        });
        report.id.is_none() && !report.members.is_empty() && !is_listed && self.gave_up_joining()
    }

    /// Whether the pod's learner has withdrawn before it had copied all data, and waits for room in
    /// the leader's quota.
    pub(crate) fn is_withdrawn(&self) -> bool {
        self.stamp().cluster.quota_blocker.is_some()
            && self.wait_reason() == Some(WaitReason::Unhealthy)
    }

    /// Whether the agent reports a member's data on the pod's volume.
    pub(crate) fn has_data(&self) -> bool {
        self.report().is_some_and(|report| matches!(report.volume, Volume::Data { .. }))
    }

    /// Whether the pod's member reports this alarm.
    pub(crate) fn has_alarm(&self, kind: &str) -> bool {
        self.report().is_some_and(|report| report.alarms.iter().any(|alarm| alarm.kind == kind))
    }

    /// Returns the reason for which the agent reports to wait.
    pub(crate) fn wait_reason(&self) -> Option<WaitReason> {
        Some(self.report()?.waiting.as_ref()?.why)
    }

    /// Whether the pod has no member, and the agent has seen that no member may join any more. If
    /// the member list lacks the reported id, the agent has given that id up to join again.
    pub(crate) fn gave_up_joining(&self) -> bool {
        let Some(report) = self.report() else { return false };
        // This reason is about the Etcd, not the pod: it is being deleted, or scaled in.
        if self.wait_reason() != Some(WaitReason::Terminating) {
            return false;
        }
        let Some(id) = report.id else { return true };
        !report.members.is_empty() && report.members.iter().all(|listed| listed.id != id)
    }

    /// Whether the agent may be about to add a member: the volume has no data, and the agent hasn't
    /// seen yet that the member isn't wanted. An agent that has lost data, or can't use its volume,
    /// waits for a person and adds no member.
    pub(crate) fn may_join(&self) -> bool {
        let Some(report) = self.report() else { return true };
        let may_add = match (&report.volume, self.wait_reason()) {
            (Volume::Data { .. }, _)
            | (_, Some(WaitReason::DataLost))
            | (Volume::Unreadable(_), Some(WaitReason::Configuration)) => false,
            (Volume::Empty | Volume::Unreadable(_), _) => !report.left,
        };
        may_add && !self.gave_up_joining()
    }

    /// Explains what the pod waits for. Returns `None` if a current report shows no wait.
    pub(crate) fn waits_for(&self) -> Option<String> {
        let what = match &self.report_state {
            _ if self.is_terminating => match &self.trouble {
                Some(trouble) => format!(" is terminating, and {trouble}"),
                None => " is terminating".to_owned(),
            },
            ReportState::Missing | ReportState::Stale => match &self.trouble {
                Some(trouble) => format!(" {trouble}"),
                None => " has not reported yet".to_owned(),
            },
            ReportState::Invalid(why) | ReportState::Expired { why, .. } => {
                format!(" reports what doesn't count: {why}")
            }
            ReportState::Current(report) if report.waiting.is_none() && self.is_outvoted() => {
                format!(" {HAS_OTHER_DATA}, and is out of the Service")
            }
            ReportState::Current(report) => {
                // The manual is ordered by wait reasons, so the message names the reason.
                let waiting = report.waiting.as_ref()?;
                format!(": {} [{}]", waiting.message, waiting.why)
            }
        };
        Some(format!("{}{what}", self.name))
    }

    /// Explains why the member isn't a ready voter.
    pub(crate) fn explain_unready(&self) -> String {
        self.waits_for().unwrap_or_else(|| format!("{} is not ready", self.name))
    }
}

/// Whether the cluster has no member of a pod whose volume holds another cluster's data. The agent
/// adds no member then, but the pod may have had another volume, with the member `id`.
fn has_no_member_next_to_foreign_data(report: &Report, id: Option<MemberId>) -> bool {
    // Without a member list, only an `id` other than the foreign data's points to such a member.
    if report.members.is_empty() {
        let is_id_of_volume =
            |id| matches!(report.volume, Volume::Data { member, .. } if member == id);
        return id.is_none_or(is_id_of_volume);
    }
    report.members.iter().all(|listed| Some(listed.id) != id && listed.name != report.name)
}
