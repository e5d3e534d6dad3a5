//! All that `status` shows of an Etcd.

use jiff::Timestamp;
use k8s_openapi::api::core::v1::ObjectReference;
use k8s_openapi::api::events::v1::Event as KubernetesEvent;
use serde::Serialize;

use super::druid;
use super::members::{self, Member, Votes};
use super::migration::Migration;
use super::stored_messages::without_hint;
use crate::controller::observe::Pod;
use crate::controller::status::stall::{MEMBER_WAY_OUT, WAY_OUT};
use crate::controller::{self, Etcd};
use crate::etcd::{
    Autoscaled, ConditionType, DataOrigin, FormerCluster, LastError, Operation, OwnedCondition,
    OwnedStatus, RESTORE, Reason, Recommendation, Upgrade,
};

/// How many of the latest events are shown.
const EVENTS_MAX: usize = 10;

/// The state of an Etcd. The field names are the format of `status --output json`.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Summary {
    pub(crate) namespace: String,
    pub(crate) name: String,
    pub(crate) uid: String,
    /// The phase, in one word. `None` if no controller has written a phase.
    pub(crate) phase: Option<String>,
    /// Whether etcd-druid runs the cluster. Its members are then those in the status.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) run_by_druid: bool,
    /// The progress of a join, such as `2/3 joined`. `None` if the Etcd joins no existing cluster.
    pub(crate) join: Option<String>,
    /// Number of members in the spec.
    pub(crate) replicas: u32,
    /// Whether the controller has reconciled the current spec.
    pub(crate) up_to_date: bool,
    /// Ids of the clusters that members report: one, if the cluster is healthy.
    pub(crate) clusters: Vec<String>,
    /// Which data the cluster has begun with, if that is known.
    pub(crate) data_origin: Option<DataOrigin>,
    /// The value of the annotation by which a new Etcd restores a backup.
    #[serde(skip)]
    pub(crate) requested_restore: Option<String>,
    /// Votes of the cluster; `None` if no pod reports the member list.
    pub(crate) votes: Option<Votes>,
    /// This Etcd's members, then the other members of the cluster.
    pub(crate) members: Vec<Member>,
    /// The conditions in the status.
    pub(crate) conditions: Vec<OwnedCondition>,
    /// The last errors in the status.
    pub(crate) errors: Vec<LastError>,
    /// What a person should do to prevent harm, one sentence each.
    pub(crate) advice: Vec<String>,
    /// The latest events of the Etcd and warnings about its objects, newest last. `None` if events
    /// can't be listed.
    pub(crate) events: Option<Vec<Event>>,
    /// How many more voters the cluster can lose, if all external voters are healthy. `None` unless
    /// the cluster has a quorum.
    pub(crate) may_fail: Option<usize>,
    /// The conditions that show a problem.
    pub(crate) problems: Vec<OwnedCondition>,
    /// The operations in the status.
    pub(crate) operations: Vec<Operation>,
    /// The former clusters whose data is kept.
    pub(crate) former_clusters: Vec<FormerCluster>,
    /// The recommendations from which `advice` is made, in the same order, with their commands.
    pub(crate) recommendations: Vec<Recommendation>,
    /// The values that autoscaling has put in force.
    pub(crate) autoscaling: Option<Autoscaled>,
    /// The restart that is due after an upgrade of etcd-warden.
    pub(crate) upgrade: Option<Upgrade>,
    /// The condition that shows that clients can't read or write.
    #[serde(skip)]
    pub(crate) outage: Option<OwnedCondition>,
    #[serde(skip)]
    pub(crate) migration: Option<Migration>,
}

/// One event.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Event {
    /// When the event was last seen, in RFC 3339 and UTC.
    pub time: String,
    /// The object that the event is about, in kubectl's notation, such as `pod/main-0`.
    pub object: String,
    /// `Normal` or `Warning`.
    #[serde(rename = "type")]
    pub kind: String,
    /// The reason, in one word.
    pub reason: String,
    /// The message for a person.
    pub message: String,
    /// How often the event was seen.
    pub count: u32,
}

impl Summary {
    /// Summarizes an Etcd, its pods and its events.
    pub(crate) fn new(etcd: Etcd, pods: &[Pod], events: Option<&[KubernetesEvent]>) -> Self {
        let run_by_druid = druid::is_run_by_druid(&etcd, pods);
        let members =
            if run_by_druid { druid::members(&etcd) } else { members::members(&etcd, pods) };
        let recommendations = etcd.status.recommendations.clone();
        let outage = find_outage(&etcd.status, pods.iter().any(|pod| pod.is_ready)).cloned();
        // etcd-druid's status doesn't list the voters of other owners.
        let votes = if run_by_druid { None } else { members::votes(pods, &members) };
        let migration = if run_by_druid { None } else { Migration::find(&etcd, &members) };
        let status = etcd.status;
        let is_requested = status.restore_requested == Some(true);
        let requested_restore =
            if is_requested { etcd.annotations.get(RESTORE).cloned() } else { None };

        Self {
            namespace: etcd.namespace,
            name: etcd.name,
            uid: etcd.uid,
            phase: status.phase,
            run_by_druid,
            join: status.join,
            replicas: etcd.spec.replicas,
            up_to_date: status.observed_generation == Some(etcd.generation),
            clusters: members::clusters(pods),
            data_origin: status.data_origin,
            requested_restore,
            votes,
            members,
            problems: problems(&status.conditions).collect(),
            conditions: status.conditions,
            errors: status.last_errors,
            advice: recommendations.iter().map(sentence).collect(),
            events: events.map(latest_events),
            may_fail: votes
                .filter(Votes::prove_quorum)
                .map(|votes| votes.ready + votes.external - votes.needed),
            operations: status.operations,
            former_clusters: status
                .former_clusters
                .into_iter()
                .filter(|former| !former.discarded)
                .collect(),
            recommendations,
            autoscaling: status.autoscaling,
            upgrade: status.upgrade,
            outage,
            migration,
        }
    }

    /// Returns the way out of a stall or an outage. Controllers up to 0.7.0 write none.
    pub(super) fn way_out(&self) -> Option<&Recommendation> {
        self.recommendations.iter().find(|recommendation| is_way_out(recommendation))
    }
}

pub(super) fn is_way_out(recommendation: &Recommendation) -> bool {
    [WAY_OUT, MEMBER_WAY_OUT].contains(&recommendation.kind.as_str())
}

/// Returns the condition that shows that clients can't read or write. Missing reports count as an
/// outage only if no pod is ready, since a ready member may serve without reporting.
pub(super) fn find_outage(status: &OwnedStatus, has_ready_pod: bool) -> Option<&OwnedCondition> {
    let ready = status.find(ConditionType::Ready)?;
    let is_down = ready.reason == Reason::QuorumLost
        || (ready.reason == Reason::NotReported && !has_ready_pod);
    if is_down {
        Some(ready)
    } else {
        status.find(ConditionType::Writable).filter(|writable| writable.is_bad())
    }
}

/// Lists the conditions with a problem. Leaves out `AllMembersReady`, since each member's line
/// shows why it isn't ready. A partition shows in no such line, so the condition stays for that.
pub(super) fn problems(conditions: &[OwnedCondition]) -> impl Iterator<Item = OwnedCondition> {
    let bad = conditions.iter().filter(|condition| {
        condition.is_bad()
            && (condition.kind != ConditionType::AllMembersReady
                || condition.reason == Reason::MembersPartitioned)
    });
    bad.map(|condition| OwnedCondition {
        message: without_hint(&condition.message).to_owned(),
        ..condition.clone()
    })
}

pub(crate) fn sentence(recommendation: &Recommendation) -> String {
    format!("{}: {}", recommendation.action, recommendation.evidence)
}

fn latest_events(events: &[KubernetesEvent]) -> Vec<Event> {
    let mut events: Vec<(Timestamp, Event)> = events.iter().map(read_event).collect();
    events.sort_by_key(|(time, _)| *time);
    let too_old = events.len().saturating_sub(EVENTS_MAX);
    events.into_iter().skip(too_old).map(|(_, event)| event).collect()
}

fn read_event(event: &KubernetesEvent) -> (Timestamp, Event) {
    let series = event.series.as_ref();
    let created = || event.metadata.creation_timestamp.as_ref().map(|time| time.0);
    let first = event.event_time.as_ref().map(|time| time.0);
    let last = series.map(|series| series.last_observed_time.0);

    // The kubelet and the controllers of Kubernetes still set only the deprecated fields.
    let deprecated = || event.deprecated_last_timestamp.as_ref().map(|time| time.0);
    let time = last.or_else(deprecated).or(first).or_else(created).unwrap_or_default();
    let count = series.map(|series| series.count).or(event.deprecated_count);
    let event = Event {
        time: controller::time(time),
        object: event.regarding.as_ref().map_or_default(object_title),
        kind: event.type_.clone().unwrap_or_default(),
        reason: event.reason.clone().unwrap_or_default(),
        message: event.note.clone().unwrap_or_default(),
        count: count.and_then(|count| u32::try_from(count).ok()).unwrap_or(1),
    };
    (time, event)
}

fn object_title(regarding: &ObjectReference) -> String {
    let or_empty = |text: &Option<String>| text.clone().unwrap_or_default();
    format!("{}/{}", or_empty(&regarding.kind).to_lowercase(), or_empty(&regarding.name))
}
