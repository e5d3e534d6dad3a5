//! Reads a member's pod and the agent's report, and drops the obsolete parts of the report.

use std::collections::BTreeMap;

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::{ContainerStatus, Pod as KubernetesPod};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use kube::ResourceExt as _;
use serde::de::DeserializeOwned;

use super::node::{Placement, condition};
use super::pod::{HeldPermit, Pod, REVISION, ReportState};
use crate::base::member::format::decode;
use crate::base::member::stamp::REPORT_LIFETIME;
use crate::base::member::{
    BACKUP_REPORT, BOOTSTRAP_PERMIT, BackupReport, EVICTION_REQUEST, EvictionRequest,
    MEMBER_REPORT, REMOVAL_REQUEST, RemovalRequest, Report, SNAPSHOT_REQUEST, SnapshotRequest,
    TASK_REQUEST, TaskRequest, WaitReason, Waiting,
};
use crate::controller::etcd::Etcd;
use crate::controller::observe::claim::Claim;
use crate::controller::typed::Whole;
use crate::etcd::desired::CONTAINER;

/// How long a pod's first container may have run before the start time that the runtime reports.
const START_NOTED_WITHIN: SignedDuration = SignedDuration::from_secs(10);

impl ReportState {
    /// Turns a wait for a bootstrap permit into a configuration error, so that the pod is replaced
    /// instead of getting a permit. The agent of the first release can't read a permit.
    fn withhold_bootstrap(&mut self) {
        if let Self::Current(report) = self
            && let Some(waiting) = &mut report.waiting
            && waiting.why == WaitReason::AwaitingBootstrap
        {
            waiting.why = WaitReason::Configuration;
            "its agent is of an earlier release".clone_into(&mut waiting.message);
        }
    }
}

impl Pod {
    /// Reads a pod of a StatefulSet. Returns nothing for a pod of another owner.
    pub(crate) fn read(
        whole: Whole<KubernetesPod>,
        etcd: &Etcd,
        stateful_set: &str,
    ) -> Option<Self> {
        Self::read_if(whole, etcd, |owner| owner.is_some_and(|owner| owner.uid == stateful_set))
    }

    /// Reads a pod with the controller's labels. While the StatefulSet is recreated, the pods have
    /// the former owner, no owner, or the next owner.
    pub(crate) fn read_labelled(whole: Whole<KubernetesPod>, etcd: &Etcd) -> Option<Self> {
        Self::read_if(whole, etcd, |owner| {
            owner.is_none_or(|owner| owner.kind == "StatefulSet" && owner.name == etcd.name)
        })
    }

    fn read_if(
        whole: Whole<KubernetesPod>,
        etcd: &Etcd,
        accepts_owner: impl Fn(Option<&OwnerReference>) -> bool,
    ) -> Option<Self> {
        let pod = &*whole.clone();
        let metadata = &pod.metadata;
        let owner =
            metadata.owner_references.iter().flatten().find(|owner| owner.controller == Some(true));
        if !accepts_owner(owner) {
            return None;
        }

        let name = metadata.name.clone()?;
        let ordinal = name.strip_prefix(&etcd.name)?.strip_prefix('-')?;
        let ordinal =
            crate::etcd::ordinal(ordinal).and_then(|ordinal| u32::try_from(ordinal).ok())?;
        let annotation =
            |key: &str| crate::base::member::find_annotation(metadata.annotations.as_ref(), key);
        // `annotation` also finds the names that the first release used. This lookup doesn't.
        let has_present_report_name = pod.annotations().contains_key(MEMBER_REPORT);
        let started = container(pod).and_then(running_since);

        let mut report_state = report_state(annotation(MEMBER_REPORT), started, etcd, ordinal);
        if !has_present_report_name {
            report_state.withhold_bootstrap();
        }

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
            outdated_object: None,
            permit: annotation(BOOTSTRAP_PERMIT)
                .map(|text| decode(text).map_or(HeldPermit::Invalid, HeldPermit::Valid)),
            removal_requested: decoded(annotation(REMOVAL_REQUEST))
                .map(|request: RemovalRequest| request.member),
            eviction_requested: decoded(annotation(EVICTION_REQUEST))
                .map(|request: EvictionRequest| request.member),
            task_requested: None,
            comparison_requested: None,
            real_names: BTreeMap::new(),
            snapshot_requested: decoded(annotation(SNAPSHOT_REQUEST))
                .map(|request: SnapshotRequest| request.request_id),
            created: metadata.creation_timestamp.as_ref().map(|created| created.0),
            report_state,
            backup: annotation(BACKUP_REPORT)
                .filter(|text| text.len() <= Report::BYTES_MAX)
                .and_then(|text| BackupReport::read(text).ok()),
            node: pod.spec.as_ref().and_then(|spec| spec.node_name.clone()),
            placement: Placement::from_pod(pod),
            ready_since: ready
                .and_then(|ready| ready.last_transition_time.as_ref())
                .map(|time| time.0),
            // The autoscaler's webhook writes this annotation on each pod that the autoscaler may
            // change.
            has_vertical_autoscaler: pod.annotations().contains_key("vpaObservedContainers"),
            whole,
        };

        read.set_task(decoded(annotation(TASK_REQUEST)));
        read.use_aliases(etcd);
        if read.placement == Placement::Lost {
            read.lose_node(&read.node.clone().unwrap_or_default());
        }
        Some(read)
    }

    pub(crate) fn set_task(&mut self, mut request: Option<TaskRequest>) {
        let comparison = request.take_if(|request| request.task.reports_in_stamp());
        self.comparison_requested = comparison.map(|request| request.request_id);
        self.task_requested = request.map(|request| request.request_id);
    }

    /// Renames the source members in the report to their names in the spec. That concerns members
    /// whose name in etcd a spec can't have. They are recognized by the checksums of their peer
    /// URLs.
    pub(crate) fn use_aliases(&mut self, etcd: &Etcd) {
        let ReportState::Current(report) = &mut self.report_state else { return };
        let recorded = etcd
            .status
            .bootstrap_with_existing_cluster
            .iter()
            .flat_map(|join_record| &join_record.members);
        let sources =
            recorded.chain(etcd.spec.source().into_iter().flat_map(|source| &source.members));

        for listed in &mut report.members {
            let Some(checksums) = report.stamp.cluster.peer_checksums.get(&listed.id) else {
                continue;
            };
            if let Some(source) = sources.clone().find(|source| source.has_url_among(checksums)) {
                let real = std::mem::replace(&mut listed.name, source.name.clone());
                self.real_names.insert(listed.id, real);
            }
        }
    }

    /// Returns how much longer the report counts. `None` if there is no current report, or the
    /// report has no time.
    pub(crate) fn time_to_expiry(&self, now: Timestamp) -> Option<SignedDuration> {
        Some(REPORT_LIFETIME - now.duration_since(self.report()?.stamp.time()?))
    }

    /// Invalidates a report that wasn't renewed. The report of a pod on a lost node stays, since
    /// [`Self::lose_node`] clears the parts that could be outdated.
    pub(crate) fn expire_report(&mut self, now: Timestamp) {
        let is_expired = self.time_to_expiry(now).is_some_and(|left| left.is_negative());
        if is_expired
            && !self.placement.is_lost(now)
            && let Some(written) = self.stamp().time()
        {
            let why = format!("its agent hasn't reported since {written}");
            self.report_state = ReportState::Expired { why, stamp: Box::new(self.stamp().clone()) };
        }
    }

    /// Forgets what a pod on a lost node has reported about the cluster. etcd may still run on that
    /// node.
    pub(crate) fn lose_node(&mut self, node: &str) {
        self.trouble = Some(format!("is on the node {node}, which doesn't answer"));
        if let ReportState::Current(report) = &mut self.report_state {
            report.role = None;
            report.members.clear();
            report.alarms.clear();
            let message = format!("its node {node} doesn't answer");
            report.waiting =
                Some(Waiting { why: WaitReason::Unreachable, message, since: String::new() });
        }
    }

    /// Sets the PVC that the pod's spec names, unless the PVC was created after the pod had mounted
    /// an earlier PVC.
    pub(crate) fn set_claim(&mut self, claim: Option<Claim>) {
        self.claim =
            claim.filter(|claim| self.mounted_by.is_none() || claim.created <= self.mounted_by);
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
    let Some(text) = annotation else { return ReportState::Missing };
    let Some(started) = started else { return ReportState::Stale };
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

/// Returns a time by which a pod had mounted its volume, or `None` until the pod is initialized.
/// `PodScheduled` is dated by the API server's clock, and `Initialized` by the node's. The later
/// time is right even if one clock lags.
fn mounted_by(pod: &KubernetesPod) -> Option<Timestamp> {
    let time = |kind| Some(condition(pod, kind, "True")?.last_transition_time.as_ref()?.0);
    let initialized = time("Initialized")?;
    time("PodScheduled").max(Some(initialized))
}

fn container(pod: &KubernetesPod) -> Option<&ContainerStatus> {
    let statuses = pod.status.as_ref()?.container_statuses.as_ref()?;
    statuses.iter().find(|status| status.name == CONTAINER)
}

/// Returns the earliest time at which the agent of a running container can have started. Runtimes
/// note the start after the process runs, which may be in a later second.
fn running_since(status: &ContainerStatus) -> Option<Timestamp> {
    let noted = status.state.as_ref()?.running.as_ref()?.started_at.as_ref()?.0;
    let previous_exit = status
        .last_state
        .as_ref()
        .and_then(|state| state.terminated.as_ref()?.finished_at.as_ref());
    let earliest = match previous_exit {
        // Times are in whole seconds, and the previous agent may have started in its last second.
        Some(ended) => ended.0.checked_add(SignedDuration::from_secs(1)),
        None if status.restart_count == 0 => noted.checked_sub(START_NOTED_WITHIN),
        // A previous container has ended at an unknown time, so any margin could admit its report.
        None => Ok(noted),
    };
    Some(earliest.map_or(noted, |earliest| earliest.min(noted)))
}

/// Returns what the scheduler or the kubelet reports as trouble.
fn trouble(pod: &KubernetesPod) -> Option<String> {
    if let Some(unscheduled) = condition(pod, "PodScheduled", "False") {
        return Some(format!(
            "can't be scheduled: {}",
            unscheduled.message.as_deref().unwrap_or_default()
        ));
    }

    let status = pod.status.as_ref()?;
    let mut all = status.init_container_statuses.iter().chain(&status.container_statuses).flatten();
    all.find_map(|status| {
        if status.name == CONTAINER && is_out_of_memory(status) {
            return Some(
                "was killed for lack of memory (OOMKilled): raise spec.etcd.resources.limits.memory"
                    .to_owned(),
            );
        }

        let waiting = status.state.as_ref()?.waiting.as_ref()?;
        let reason = waiting.reason.as_deref()?;
        let message = waiting.message.as_deref().unwrap_or_default();

        // Every pod passes through these two states.
        if matches!(reason, "PodInitializing" | "ContainerCreating") {
            return None;
        }
        Some(format!("can't start its container {}: {reason}: {message}", status.name))
    })
}

/// Whether the kernel has killed a container, and the container is still down. With cgroup v2, the
/// agent is killed together with etcd.
fn is_out_of_memory(status: &ContainerStatus) -> bool {
    let Some(state) = &status.state else { return false };
    let last_exit =
        state.terminated.as_ref().or_else(|| status.last_state.as_ref()?.terminated.as_ref());
    state.running.is_none()
        && last_exit.is_some_and(|exit| exit.reason.as_deref() == Some("OOMKilled"))
}
