//! Rolling changes: one pod at a time, the leader last, and only while the cluster can do without it.

use jiff::Timestamp;
use serde_json::Value;

use super::proposal::{Cost, Disruption, Priority, Proposal};
use super::resize::{RESIZING, Resize, resize};
use super::restart::{check_replaceable, next_pod, propose};
use crate::controller::observe::upgrade::is_waiting;
use crate::controller::observe::{NOSPACE, Observed, Pod, SnapshotFirst};
use crate::controller::render::protection::Port;
use crate::controller::render::{CONFIG_HASH, current_revision};
use crate::member::Role;

/// How long it takes, in seconds, until every node has brought a changed Secret into its pods: a kubelet syncs a pod about
/// once a minute, and reads the Secret from a cache.
const SECRET_SPREAD: i64 = 180;

/// What becomes of pods that aren't up to date.
#[derive(Clone, Debug, PartialEq)]
pub(in crate::controller) enum RolloutPlan<'a> {
    /// Every pod is up to date.
    Done,
    /// Some aren't, and none can be replaced now: why.
    Waits(String),
    /// This pod is replaced, and why.
    Replace(&'a Pod, &'static str),
    /// This pod's containers get other resources while they run.
    Resize(&'a Pod, Vec<Value>),
    /// This pod is marked with this revision: before its containers get other resources, and afterwards.
    Mark(&'a Pod, String),
}

impl<'a> RolloutPlan<'a> {
    /// Returns what it asks of the gate.
    pub(super) fn proposal(&self, observed: &Observed<'a>) -> Option<Proposal<'a>> {
        let (pod, disruption) = match self.clone() {
            Self::Done | Self::Waits(_) => return None,
            Self::Mark(pod, revision) if revision != RESIZING => {
                return Some(Proposal::new(Disruption::Mark(pod, revision), Cost::Nothing, Priority::Repair));
            }
            Self::Mark(pod, revision) => (pod, Disruption::Mark(pod, revision)),
            Self::Replace(pod, because) => (pod, Disruption::Restart(pod, because)),
            Self::Resize(pod, containers) => (pod, Disruption::Resize(pod, containers)),
        };
        let priority = if may_raise_quota(observed, pod) { Priority::Remedy } else { Priority::Rollout };
        Some(propose(observed, pod, disruption, priority))
    }
}

/// Whether the database is full, and the pod would get other settings of etcd.
fn may_raise_quota(observed: &Observed<'_>, pod: &Pod) -> bool {
    let hash = |pod: &Value| pod.pointer("/metadata/annotations")?.get(CONFIG_HASH).cloned();
    let template = observed.stateful_set().and_then(|set| set.object.pointer("/spec/template"));
    let differs =
        pod.outdated.as_ref().zip(template).is_some_and(|(pod, template)| hash(pod) != hash(template));
    differs && observed.has_alarm(NOSPACE)
}

/// Plans which pod is replaced next.
pub(super) fn plan<'a>(observed: &Observed<'a>) -> RolloutPlan<'a> {
    let Some(set) = observed.stateful_set().map(|set| &set.object) else { return RolloutPlan::Done };
    let Some(revision) = current_revision(set) else {
        let why = "the StatefulSet's last change has not been seen by its controller yet";
        return RolloutPlan::Waits(why.to_owned());
    };
    // A pod whose member is to leave isn't replaced before.
    let staying = observed.pods.iter().filter(|pod| !observed.is_to_leave(pod));
    let is_due = |pod: &&Pod| !is_waiting(observed.upgrade.as_ref()) || !pod.is_ready;
    let outdated = staying.filter(is_due).filter_map(|pod| Some((pod, reason(observed, pod, revision)?)));
    let outdated: Vec<(&'a Pod, &'static str)> = outdated.collect();
    let snapshot = || observed.snapshot_first.as_ref().and_then(SnapshotFirst::why);
    if outdated.is_empty() {
        let retained = || observed.retained_image.as_ref().map(|retained| retained.why.clone());
        return snapshot()
            .or_else(retained)
            .or_else(|| {
                observed
                    .installation
                    .times
                    .map(|_| "heartbeat-interval and election-timeout change one after the other".to_owned())
            })
            .or_else(|| switch(observed))
            .map_or(RolloutPlan::Done, RolloutPlan::Waits);
    }
    if let Err(why) = check_replaceable(observed) {
        return RolloutPlan::Waits(why);
    }

    for (pod, _) in &outdated {
        match resize(observed, pod, set) {
            Resize::Done => return RolloutPlan::Mark(pod, revision.to_owned()),
            Resize::UnderWay(why) => {
                let why = if why.is_empty() { why } else { format!(": {why}") };
                return RolloutPlan::Waits(format!("{} gets its new CPU and memory{why}", pod.name));
            }
            Resize::Needed(_) | Resize::Impossible => {}
        }
    }
    let update = |(pod, reason): (&'a Pod, &'static str)| match resize(observed, pod, set) {
        Resize::Needed(_) if pod.revision != RESIZING => RolloutPlan::Mark(pod, RESIZING.to_owned()),
        Resize::Needed(containers) => RolloutPlan::Resize(pod, containers),
        _ => RolloutPlan::Replace(pod, reason),
    };
    if let Some(wait) = leader_before_others(observed, &outdated, revision) {
        return RolloutPlan::Waits(wait);
    }
    let pods: Vec<&'a Pod> = outdated.iter().map(|(pod, _)| *pod).collect();
    match next_pod(observed, &pods) {
        Ok(next) => {
            outdated.into_iter().find(|(pod, _)| pod.uid == next.uid).map_or(RolloutPlan::Done, update)
        }
        Err(why) => RolloutPlan::Waits(why),
    }
}

/// Says which port has yet to get the TLS that the spec wants.
fn switch(observed: &Observed<'_>) -> Option<String> {
    let port = Port::ALL
        .into_iter()
        .find(|port| observed.security.is_switching(*port) && !observed.pods.is_empty())?;
    Some(
        observed
            .security
            .faults
            .first()
            .cloned()
            .unwrap_or_else(|| format!("TLS for {} is being changed", port.name())),
    )
}

/// Why a pod has to be replaced; nothing if it is up to date.
fn reason(observed: &Observed<'_>, pod: &Pod, revision: &str) -> Option<&'static str> {
    if pod.revision != revision {
        return Some("the spec has changed");
    }
    if pod.claim.as_ref().is_some_and(|claim| claim.needs_another_pod(pod.created, observed.now)) {
        return Some("its volume has grown, and its file system grows when it is mounted again");
    }
    let changed = pod.report().is_some_and(|report| report.ca_changed);
    changed.then_some("its authority has changed, which etcd reads only when it starts")
}

/// Makes a leader wait that is the first to see a changed authority, until the others see it too: it would hand leadership to
/// a member that is restarted next.
fn leader_before_others(
    observed: &Observed<'_>,
    outdated: &[(&Pod, &'static str)],
    revision: &str,
) -> Option<String> {
    let [(leader, _)] = outdated else { return None };
    if leader.role() != Some(Role::Leader) || !leader.is_ready || leader.revision != revision {
        return None;
    }
    let before =
        observed.etcd.status.condition("AllMembersUpdated").filter(|before| before.status == "False");
    let began = before.and_then(|before| before.last_transition_time.parse::<Timestamp>().ok());
    let began = began.unwrap_or(observed.now);
    let is_old = |pod: &&Pod| {
        let started = pod.report().and_then(|report| report.started.parse::<Timestamp>().ok());
        pod.name != leader.name && started.is_some_and(|started| started < began)
    };
    let other = observed.pods.iter().find(is_old)?;
    (observed.now.as_second() - began.as_second() < SECRET_SPREAD).then(|| {
        format!(
            "{} leads, and its authority has changed: it is replaced after {}, whose node has not brought the changed \
             Secret yet",
            leader.name, other.name
        )
    })
}
