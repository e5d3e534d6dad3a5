//! A member's pod, and what its agent reported.

use std::collections::BTreeMap;
use std::sync::Arc;

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::{ContainerStatus, Pod as KubernetesPod};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use kube::ResourceExt as _;
use serde::Deserialize as _;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::node::{Placement, condition};
use crate::controller::etcd::Etcd;
use crate::controller::observe::claim::Claim;
use crate::controller::safeguard::Safeguard;
use crate::etcd::desired::CONTAINER;
use crate::member::format::decode;
use crate::member::stamp::{Stamp, VALID};
use crate::member::{
    Action, ActionRequest, BACKUP_REPORT, BOOTSTRAP_PERMIT, BackupReport, BootstrapPermit, EVICTION_REQUEST,
    EvictionRequest, Listed, MEMBER_REPORT, MemberId, REMOVAL_REQUEST, RemovalRequest, Report, Role,
    SNAPSHOT_REQUEST, SecurityReport, SnapshotRequest, TASK_REQUEST, TaskResult, Usage, Volume, WaitReason,
    Waiting,
};
use crate::util::renamed;

/// Label with the revision of a StatefulSet that a pod is of.
pub(in crate::controller) const REVISION: &str = "controller-revision-hash";

/// A member's pod.
#[derive(Clone, Debug, Default, PartialEq)]
#[allow(clippy::struct_excessive_bools, reason = "what is seen of it, each apart")]
pub(crate) struct Pod {
    pub(crate) name: String,
    pub(crate) uid: String,
    pub(crate) resource_version: String,
    /// Its number in the StatefulSet, which is its member's too.
    pub(crate) ordinal: u32,
    /// Whether it is being deleted.
    pub(crate) is_terminating: bool,
    /// Whether its agent answers the readiness probe, and its node is alive.
    pub(crate) is_ready: bool,
    /// Whether the container of etcd runs.
    pub(crate) is_running: bool,
    /// Why its agent can't start, as the scheduler or the kubelet says.
    pub(crate) trouble: Option<String>,
    /// Revision of the StatefulSet that it was created from.
    pub(crate) revision: String,
    /// The claim of its volume, once that is observed.
    pub(in crate::controller) claim: Option<Claim>,
    /// A time by which it had mounted its volume. `None` until it has.
    pub(in crate::controller) mounted_by: Option<Timestamp>,
    /// The whole pod as the API server has it, if it isn't of the StatefulSet's present revision.
    pub(crate) outdated: Option<Value>,
    /// The bootstrap permit that it holds.
    pub(crate) permit: Option<HeldPermit>,
    /// The member whose removal was requested of it.
    pub(crate) removal_requested: Option<MemberId>,
    /// The other member that it was asked to remove.
    pub(crate) eviction_requested: Option<MemberId>,
    /// The occasion of the task that it was given last.
    pub(crate) task_requested: Option<String>,
    /// The occasion on which it is to compare the members. Unlike a task, that keeps nothing else waiting.
    pub(in crate::controller) comparison_requested: Option<String>,
    /// The occasion of the snapshot that was requested of its backup process last.
    pub(crate) snapshot_requested: Option<String>,
    pub(crate) created: Option<Timestamp>,
    /// What its agent reports.
    pub(crate) report_state: ReportState,
    /// What its backup reports.
    pub(crate) backup: Option<BackupReport>,
    pub(in crate::controller) usage: Usage,
    /// It counts only with the report.
    pub(in crate::controller) security: SecurityReport,
    pub(in crate::controller) stamp: Stamp,
    /// The names in etcd of the members that its report lists under an alias.
    pub(in crate::controller) real_names: BTreeMap<MemberId, String>,
    pub(in crate::controller) node: Option<String>,
    pub(in crate::controller) placement: Placement,
    /// When it last became ready, by the clock of its node.
    pub(in crate::controller) ready_since: Option<Timestamp>,
    /// The whole pod, with what admission has added to its template.
    pub(in crate::controller) whole: Arc<Value>,
    /// Whether a `VerticalPodAutoscaler` decides its requests.
    pub(in crate::controller) has_vertical_autoscaler: bool,
}

/// The bootstrap permit in a pod's annotation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum HeldPermit {
    /// A permit.
    Valid(BootstrapPermit),
    /// Something that can't be read as one.
    Invalid,
}

/// The report in a pod's annotation.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum ReportState {
    /// There is none yet.
    #[default]
    Missing,
    /// An earlier container wrote it.
    Stale,
    /// It doesn't count: why.
    Invalid(String),
    /// It counts.
    Current(Box<Report>),
}

impl ReportState {
    /// An agent that reports under the former name can't read a permit. Its pod is replaced instead of getting one.
    fn of_agent(mut self, is_former: bool) -> Self {
        if let Self::Current(report) = &mut self
            && let Some(waiting) = &mut report.waiting
            && is_former
            && waiting.why == WaitReason::AwaitingBootstrap
        {
            waiting.why = WaitReason::Configuration;
            "its agent is of an earlier release".clone_into(&mut waiting.message);
        }
        self
    }
}

impl Pod {
    /// Reads a pod of a StatefulSet. Returns nothing for a pod of another owner.
    pub(crate) fn read(whole: Value, etcd: &Etcd, stateful_set: &str) -> Option<Self> {
        Self::read_if(whole, etcd, |owner| owner.is_some_and(|owner| owner.uid == stateful_set))
    }

    /// Reads a pod with the controller's labels. While the StatefulSet is deleted and created again, its pods have the former
    /// owner, none, or the next.
    pub(in crate::controller) fn read_labelled(whole: Value, etcd: &Etcd) -> Option<Self> {
        Self::read_if(whole, etcd, |owner| {
            owner.is_none_or(|owner| owner.kind == "StatefulSet" && owner.name == etcd.name)
        })
    }

    fn read_if(
        whole: Value,
        etcd: &Etcd,
        has_owner: impl Fn(Option<&OwnerReference>) -> bool,
    ) -> Option<Self> {
        let pod = &KubernetesPod::deserialize(&whole).ok()?;
        let metadata = &pod.metadata;
        if !has_owner(metadata.owner_references.iter().flatten().find(|owner| owner.controller == Some(true)))
        {
            return None;
        }
        let name = metadata.name.clone()?;
        let ordinal = name.strip_prefix(&etcd.name)?.strip_prefix('-')?;
        let ordinal = crate::etcd::ordinal(ordinal).and_then(|ordinal| u32::try_from(ordinal).ok())?;
        let annotation = |key: &str| renamed::annotation(metadata.annotations.as_ref(), key);
        let present_report = pod.annotations().get(MEMBER_REPORT);
        let started = container(pod).and_then(running_since);
        let report_state = report_state(annotation(MEMBER_REPORT), started, etcd, ordinal)
            .of_agent(present_report.is_none());
        let counting = present_report.filter(|_| matches!(report_state, ReportState::Current(_)));
        let ready = condition(pod, "Ready", "True");
        let mut read = Self {
            name,
            uid: metadata.uid.clone()?,
            resource_version: metadata.resource_version.clone()?,
            ordinal,
            is_terminating: metadata.deletion_timestamp.is_some(),
            is_ready: ready.is_some(),
            is_running: started.is_some(),
            trouble: trouble(pod),
            revision: pod.labels().get(REVISION).cloned().unwrap_or_default(),
            claim: None,
            mounted_by: mounted_by(pod),
            outdated: None,
            permit: annotation(BOOTSTRAP_PERMIT)
                .map(|text| decode(text).map_or(HeldPermit::Invalid, HeldPermit::Valid)),
            removal_requested: decoded(annotation(REMOVAL_REQUEST)).map(|it: RemovalRequest| it.member),
            eviction_requested: decoded(annotation(EVICTION_REQUEST)).map(|it: EvictionRequest| it.member),
            task_requested: None,
            comparison_requested: None,
            real_names: BTreeMap::new(),
            snapshot_requested: decoded(annotation(SNAPSHOT_REQUEST)).map(|it: SnapshotRequest| it.occasion),
            created: metadata.creation_timestamp.as_ref().map(|created| created.0),
            report_state,
            backup: decoded(annotation(BACKUP_REPORT).filter(|text| text.len() <= Report::BYTES_MAX)),
            usage: counting.map(|report| Usage::read(report)).unwrap_or_default(),
            security: counting.map(|report| SecurityReport::read(report)).unwrap_or_default(),
            stamp: counting.map(|report| Stamp::read(report)).unwrap_or_default(),
            node: pod.spec.as_ref().and_then(|spec| spec.node_name.clone()),
            placement: Placement::of(pod),
            ready_since: ready.and_then(|ready| ready.last_transition_time.as_ref()).map(|time| time.0),
            whole: whole.into(),
            // Its webhook writes this on each pod that it may change.
            has_vertical_autoscaler: pod.annotations().contains_key("vpaObservedContainers"),
        };
        read.set_task(decoded(annotation(TASK_REQUEST)));
        read.use_aliases(etcd);
        if read.placement == Placement::Lost {
            read.lose_node(&read.node.clone().unwrap_or_default());
        }
        Some(read)
    }

    pub(in crate::controller) fn set_task(&mut self, mut request: Option<ActionRequest>) {
        let comparison = request.take_if(|request| request.task == Action::CompareMembers);
        self.comparison_requested = comparison.map(|request| request.occasion);
        self.task_requested = request.map(|request| request.occasion);
    }

    /// Gives the source members in its report the names that they have in the spec.
    pub(in crate::controller) fn use_aliases(&mut self, etcd: &Etcd) {
        let ReportState::Current(report) = &mut self.report_state else { return };
        let recorded =
            etcd.status.bootstrap_with_existing_cluster.iter().flat_map(|snapshot| &snapshot.members);
        let sources = recorded.chain(etcd.spec.source().into_iter().flat_map(|source| &source.members));
        for listed in &mut report.members {
            let Some(checksums) = self.stamp.peer_checksums.get(&listed.id) else { continue };
            if let Some(source) = sources.clone().find(|source| source.has_url_among(checksums)) {
                let real = std::mem::replace(&mut listed.name, source.name.clone());
                self.real_names.insert(listed.id, real);
            }
        }
    }

    /// Returns how much longer its report counts. `None` if there is none, or it has no time.
    pub(in crate::controller) fn time_to_expiry(&self, now: Timestamp) -> Option<SignedDuration> {
        self.report()?;
        Some(VALID - now.duration_since(self.stamp.time()?))
    }

    /// Forgets a report that wasn't renewed. That of a pod on a lost node has nothing left that could be outdated.
    pub(crate) fn expire_report(&mut self, now: Timestamp) {
        let is_expired = self.time_to_expiry(now).is_some_and(|left| left.is_negative());
        if let Some(written) = self.stamp.time().filter(|_| is_expired && !self.placement.is_lost(now)) {
            let why = format!(
                "its agent hasn't reported since {written}. Check that the pod reaches the API server, and its node's clock: \
                 kubectl logs {} -c {CONTAINER}",
                self.name
            );
            (self.report_state, self.usage) = (ReportState::Invalid(why), Usage::default());
        }
    }

    /// Whether it is ready, and its report doesn't count. The cluster may well have a quorum then.
    pub(in crate::controller) const fn serves_without_report(&self) -> bool {
        self.is_ready && matches!(self.report_state, ReportState::Invalid(_))
    }

    /// Forgets what a pod on a lost node has said about the cluster. Its etcd may still run there.
    pub(in crate::controller) fn lose_node(&mut self, node: &str) {
        self.trouble = Some(format!("is on the node {node}, which doesn't answer"));
        if let ReportState::Current(report) = &mut self.report_state {
            (report.role, report.members, report.alarms) = Default::default();
            let message = format!("its node {node} doesn't answer");
            report.waiting = Some(Waiting { why: WaitReason::Unreachable, message, since: String::new() });
        }
    }

    /// Returns its role for a person. It doesn't lead any more if another pod does in a later term, or sees it as unhealthy.
    pub(crate) fn role_among(&self, pods: &[Self]) -> Option<Role> {
        let own = self.report()?;
        let mut leaders = pods.iter().filter(|pod| pod.uid != self.uid && pod.role() == Some(Role::Leader));
        let is_deposed = leaders.any(|leader| {
            let mut seen = leader.report().into_iter().flat_map(|report| &report.members);
            match (leader.stamp.term, self.stamp.term) {
                (Some(other), Some(term)) => other > term,
                _ => seen.any(|member| Some(member.id) == own.id && member.unhealthy),
            }
        });
        own.role.map(|role| if role == Role::Leader && is_deposed { Role::Voter } else { role })
    }

    /// Gives it the PVC that its spec names, unless that was created after the pod had mounted an earlier one.
    pub(in crate::controller) fn set_claim(&mut self, claim: Option<Claim>) {
        self.claim = claim.filter(|claim| self.mounted_by.is_none() || claim.created <= self.mounted_by);
    }

    /// Whether the PVC that it has mounted is being deleted, or is gone.
    pub(in crate::controller) fn has_deleted_claim(&self) -> bool {
        let is_deleted = match &self.claim {
            Some(claim) => claim.is_deleted,
            None => self.mounted_by.is_some(),
        };
        is_deleted && Safeguard::KeepDeletedClaims.is_on()
    }

    /// Whether a member's data exists only as long as this pod does.
    pub(super) fn keeps_deleted_claim(&self) -> bool {
        let stays = !self.is_terminating && self.placement != Placement::Unschedulable;
        let is_empty =
            self.report().is_some_and(|report| report.volume == Volume::Empty && report.role.is_none());
        self.has_deleted_claim() && stays && !is_empty && !self.is_out()
    }

    /// Returns the UID of its volume's claim, by which the volume is known again.
    pub(crate) fn claim_uid(&self) -> Option<&String> {
        self.claim.as_ref().map(|claim| &claim.uid)
    }

    /// Returns the report, if it counts.
    pub(crate) fn report(&self) -> Option<&Report> {
        match &self.report_state {
            ReportState::Current(report) => Some(report),
            ReportState::Missing | ReportState::Stale | ReportState::Invalid(_) => None,
        }
    }

    /// Returns what it reports about TLS and authentication.
    pub(in crate::controller) fn security(&self) -> Option<&SecurityReport> {
        self.report().map(|_| &self.security)
    }

    /// Says why its member doesn't use the certificates in its Secrets.
    pub(in crate::controller) fn rejected_certificates(&self) -> Option<String> {
        let why = self.security()?.rejected.as_ref()?;
        Some(format!("{} keeps its former certificates: {why}", self.name))
    }

    /// Says with which peer it has no handshake.
    pub(in crate::controller) fn failed_handshake(&self) -> Option<&String> {
        self.security()?.handshake.as_ref()
    }

    /// Returns its role in the cluster, as it reports it.
    pub(crate) fn role(&self) -> Option<Role> {
        self.report()?.role
    }

    /// Returns the minor of its etcd, as it reports it.
    pub(in crate::controller) fn minor(&self) -> Option<crate::etcd::Minor> {
        crate::etcd::Minor::of_version(self.report()?.etcd_version.as_deref()?)
    }

    /// Whether it reports that it votes.
    pub(crate) fn is_voter(&self) -> bool {
        matches!(self.role(), Some(Role::Voter | Role::Leader))
    }

    /// Whether its member has left the cluster, or was removed.
    pub(in crate::controller) fn is_out(&self) -> bool {
        self.has_left() || self.wait_reason() == Some(WaitReason::Removed)
    }

    /// Whether it answers linearizable reads, by its probe and by its own report.
    pub(crate) fn proves_quorum(&self) -> bool {
        self.is_ready && self.is_voter() && self.wait_reason() != Some(WaitReason::Unhealthy)
    }

    /// Whether its backup process can take a snapshot with everything that was written until now. A member without a quorum may
    /// lack what was written since it lost it.
    pub(crate) fn can_take_snapshot(&self) -> bool {
        self.proves_quorum() && self.backup.as_ref().is_some_and(|backup| backup.failure().is_none())
    }

    /// Whether its container, its agent or its etcd isn't up yet, without any sign of trouble.
    pub(crate) fn is_starting(&self) -> bool {
        let is_new = match &self.report_state {
            ReportState::Missing | ReportState::Stale => true,
            ReportState::Invalid(_) => false,
            ReportState::Current(report) => {
                report.role.is_none() && matches!(self.wait_reason(), None | Some(WaitReason::CatchingUp))
            }
        };
        !self.is_ready && (!self.is_running || is_new)
    }

    /// Whether the removal of its present member was requested. It may have joined again under another id meanwhile.
    pub(crate) fn is_leaving(&self) -> bool {
        let id = self.report().and_then(|report| report.id);
        self.removal_requested.is_some_and(|member| id.is_none_or(|id| id == member))
    }

    /// Whether its member has left the cluster at the controller's request.
    pub(crate) fn has_left(&self) -> bool {
        self.report().is_some_and(|report| report.left)
    }

    /// Returns the result of the task that it was given on this occasion.
    pub(crate) fn result_of(&self, occasion: &str) -> Option<&TaskResult> {
        self.report()?.result_of(occasion)
    }

    /// Returns the occasion of a task that it was given, and of which it has reported no result.
    pub(in crate::controller) fn open_task(&self) -> Option<&str> {
        self.task_requested.as_deref().filter(|occasion| self.result_of(occasion).is_none())
    }

    /// Whether it runs no etcd because an alarm, or the size of the database, keeps it from joining.
    pub(in crate::controller) fn awaits_alarm(&self) -> bool {
        let is_blocked = matches!(self.wait_reason(), Some(WaitReason::Unhealthy | WaitReason::Space));
        !self.is_ready && self.role().is_none() && is_blocked
    }

    /// Whether it has removed another member at the controller's request.
    pub(crate) fn has_evicted(&self, member: MemberId) -> bool {
        let eviction = self.report().and_then(|report| report.eviction.as_ref());
        eviction.is_some_and(|eviction| eviction.member == member && eviction.waiting.is_none())
    }

    /// Whether it reports that etcd can't run in it: a restart costs its cluster nothing more.
    pub(crate) fn runs_no_etcd(&self) -> bool {
        !self.is_ready && self.role().is_none() && self.wait_reason().is_some_and(WaitReason::prevents_etcd)
    }

    /// Whether it has no member in any cluster, and never will: it left; or it had no id, saw a list without itself, and gave
    /// up joining. A pod whose member has an id reports itself when that has left, so that the next pod on its volume knows.
    /// `id` is the last known one. Without it the name decides, although an Etcd of that name in another Kubernetes cluster may
    /// have joined.
    pub(crate) fn is_outside(&self, id: Option<MemberId>) -> bool {
        let is_unlisted = |report: &Report| {
            let is_it = |listed: &Listed| id.map_or(listed.name == report.name, |id| listed.id == id);
            report.id.is_none() && !report.members.is_empty() && !report.members.iter().any(is_it)
        };
        self.has_left() || self.gave_up_joining() && self.report().is_some_and(is_unlisted)
    }

    /// Whether its member has been removed from the cluster, and the agent only has to record that.
    pub(crate) fn is_unlisted(&self) -> bool {
        let has_id = self.report().is_some_and(|report| report.id.is_some());
        has_id && (self.gave_up_joining() || self.wait_reason() == Some(WaitReason::Removed))
    }

    /// Returns why it waits, as it reports it.
    pub(crate) fn wait_reason(&self) -> Option<WaitReason> {
        Some(self.report()?.waiting.as_ref()?.why)
    }

    /// Whether it has no member, and has seen that it must not join any more. An id that no list shows is one that it gave up
    /// to join again.
    pub(crate) fn gave_up_joining(&self) -> bool {
        self.report().is_some_and(|report| {
            let is_aware = self.wait_reason() == Some(WaitReason::Terminating);
            let gave_up =
                |id| !report.members.is_empty() && report.members.iter().all(|listed| listed.id != id);
            is_aware && report.id.is_none_or(gave_up)
        })
    }

    /// Whether its agent may be about to add a member: its volume has no data, and it hasn't seen yet that the member isn't
    /// wanted. One that has lost data, or can't use its volume, waits for a person and adds none.
    pub(crate) fn may_join(&self) -> bool {
        let may_add = |report: &Report| match (&report.volume, self.wait_reason()) {
            (Volume::Data { .. }, _)
            | (_, Some(WaitReason::DataLost))
            | (Volume::Unreadable(_), Some(WaitReason::Configuration)) => false,
            (Volume::Empty | Volume::Unreadable(_), _) => !report.left,
        };
        self.report().is_none_or(may_add) && !self.gave_up_joining()
    }

    /// Whether nothing shows yet why it makes no progress.
    pub(crate) fn is_silent(&self) -> bool {
        let has_no_report = matches!(self.report_state, ReportState::Missing | ReportState::Stale);
        has_no_report && self.trouble.is_none() && !self.is_terminating
    }

    /// Explains what it waits for; nothing if it doesn't report that it waits.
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
            ReportState::Invalid(why) => format!(" reports what doesn't count: {why}"),
            ReportState::Current(report) => {
                // The documentation is ordered by reasons.
                let waiting = report.waiting.as_ref()?;
                format!(": {} [{:?}]", waiting.message, waiting.why)
            }
        };
        Some(format!("{}{what}", self.name))
    }
}

fn decoded<T: DeserializeOwned>(annotation: Option<&str>) -> Option<T> {
    decode(annotation?).ok()
}

fn report_state(
    annotation: Option<&str>,
    started: Option<Timestamp>,
    etcd: &Etcd,
    ordinal: u32,
) -> ReportState {
    let (Some(text), Some(started)) = (annotation, started) else {
        return if annotation.is_some() { ReportState::Stale } else { ReportState::Missing };
    };
    let report = match Report::read(text) {
        Ok(report) => report,
        Err(why) => return ReportState::Invalid(why),
    };
    match report.started.parse::<Timestamp>() {
        Err(_) => ReportState::Invalid(format!("started {:?} is no time", report.started)),
        Ok(began) if began < started => ReportState::Stale,
        Ok(_) if report.name != etcd.member(ordinal) => ReportState::Invalid(format!(
            "it is about {:?}, and this is {:?}",
            report.name,
            etcd.member(ordinal)
        )),
        Ok(_) => ReportState::Current(Box::new(report)),
    }
}

/// The API server dates the scheduling, and the node the initialization. The later time is right even if one clock lags.
fn mounted_by(pod: &KubernetesPod) -> Option<Timestamp> {
    let time = |kind| Some(condition(pod, kind, "True")?.last_transition_time.as_ref()?.0);
    let initialized = time("Initialized")?;
    time("PodScheduled").max(Some(initialized))
}

fn container(pod: &KubernetesPod) -> Option<&ContainerStatus> {
    let statuses = pod.status.as_ref()?.container_statuses.as_ref()?;
    statuses.iter().find(|status| status.name == CONTAINER)
}

/// Returns the earliest time at which the agent of a running container can have started. Runtimes note the start after the
/// process runs, which may be in a later second.
fn running_since(status: &ContainerStatus) -> Option<Timestamp> {
    let noted = status.state.as_ref()?.running.as_ref()?.started_at.as_ref()?.0;
    let before = status.last_state.as_ref().and_then(|state| state.terminated.as_ref()?.finished_at.as_ref());
    let earliest = match before {
        Some(ended) => ended.0.checked_add(SignedDuration::from_secs(1)),
        None => noted.checked_sub(SignedDuration::from_secs(if status.restart_count == 0 { 10 } else { 0 })),
    };
    Some(earliest.map_or(noted, |earliest| earliest.min(noted)))
}

/// Returns what the scheduler or the kubelet reports as trouble.
fn trouble(pod: &KubernetesPod) -> Option<String> {
    if let Some(unscheduled) = condition(pod, "PodScheduled", "False") {
        return Some(format!("can't be scheduled: {}", unscheduled.message.as_deref().unwrap_or_default()));
    }
    let status = pod.status.as_ref()?;
    let mut all = status.init_container_statuses.iter().chain(&status.container_statuses).flatten();
    all.find_map(|status| {
        let waiting = status.state.as_ref()?.waiting.as_ref()?;
        let (reason, message) = (waiting.reason.as_deref()?, waiting.message.as_deref().unwrap_or_default());
        // Every pod passes through these.
        let is_usual = matches!(reason, "PodInitializing" | "ContainerCreating");
        (!is_usual).then(|| format!("can't start its container {}: {reason}: {message}", status.name))
    })
}
