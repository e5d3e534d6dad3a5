//! Which operations are requested now: by tasks, by annotations, by the schedule, by a full
//! database, and by the spec.
//!
//! A *source* here is what requests an operation. Only `before_source_stop` is about the source
//! cluster of a migration.
//!
//! Each request has an id, and no second operation is created for an id that has a record. So what
//! an id contains, such as the hour or the generation, decides when a request is repeated.

use std::collections::BTreeMap;

use jiff::{SignedDuration, Timestamp};
use serde_json::json;

use super::{OpRequest, authenticate, defragment, downgrade, lead, replace_volumes, restart};
use crate::base::member::MemberId;
use crate::base::text::sha256;
use crate::controller::change::autoscaling::wants_defragmentation;
use crate::controller::change::minor::downgrade_target;
use crate::controller::change::source_stop::{LeadershipTransfer, transfer};
use crate::controller::etcd::Etcd;
use crate::controller::observe::membership::{cluster_members, has_departed};
use crate::controller::observe::{Inputs, NOSPACE, Observed};
use crate::controller::ops_task::OpsTask;
use crate::etcd::checks::Schedule;
use crate::etcd::operation::{OpSource, OpState};
use crate::etcd::{DEFRAGMENT, LEAD, Operation, RESTART};

/// How long an annotation for `lead` or `defragment`, or a time of the schedule, counts. A missed
/// request isn't repeated later.
const REQUEST_LIFETIME: SignedDuration = SignedDuration::from_hours(1);

/// An operation that a source asks for.
pub(super) struct RequestedOperation {
    pub(super) id: String,
    pub(super) request: OpRequest,
    pub(super) source: OpSource,
    pub(super) time: Timestamp,
    /// The name of the `EtcdOpsTask` that requests the operation.
    pub(super) task: Option<String>,
    pub(super) timeout_seconds: Option<u32>,
}

impl RequestedOperation {
    const fn new(source: OpSource, id: String, request: OpRequest, time: Timestamp) -> Self {
        Self { id, request, source, time, task: None, timeout_seconds: None }
    }
}

/// Lists what is requested now, the oldest first.
pub(super) fn requested(observed: &Observed) -> Vec<RequestedOperation> {
    let tasks = observed.inputs.tasks.as_deref().unwrap_or_default();
    // A copy of a task, as from a restored namespace, was handled already under another UID.
    let mut all: Vec<RequestedOperation> =
        tasks.iter().filter(|task| task.is_active() && !task.is_copy()).map(task_request).collect();
    if observed.target.pods > 0 && !observed.inputs.etcd.is_terminating {
        all.extend(
            annotated(&observed.inputs.etcd).filter(|requested| is_due(observed, requested)),
        );
        if observed.cluster().is_some() {
            all.extend(scheduled(observed));
            all.extend(for_full_database(observed));
            all.extend(authentication(observed));
            all.extend(changes_of_spec(observed));
            all.extend(before_source_stop(observed));
        }
    }

    all.sort_by(|one, other| (one.time, &one.id).cmp(&(other.time, &other.id)));
    all
}

/// Whether the request for an operation was withdrawn. A request by an alarm or by the spec can't
/// be withdrawn.
pub(super) fn is_withdrawn(observed: &Observed, operation: &Operation) -> bool {
    let etcd = &observed.inputs.etcd;
    let tasks = observed.inputs.tasks.as_deref();
    if operation.is_from(OpSource::Task) {
        tasks.is_some_and(|tasks| {
            tasks.iter().all(|task| task.uid != operation.id || task.is_terminating)
        })
    } else if operation.is_from(OpSource::Annotation) {
        annotated(etcd).all(|requested| requested.id != operation.id)
    } else {
        operation.is_from(OpSource::Schedule) && etcd.spec.etcd.defragmentation_schedule.is_none()
    }
}

fn task_request(task: &OpsTask) -> RequestedOperation {
    RequestedOperation {
        task: Some(task.name.clone()),
        timeout_seconds: task.spec.timeout_seconds,
        ..RequestedOperation::new(
            OpSource::Task,
            task.uid.clone(),
            OpRequest::from_task(task),
            task.created,
        )
    }
}

/// Lists what the annotations ask for, whatever their times.
fn annotated(etcd: &Etcd) -> impl Iterator<Item = RequestedOperation> {
    let mut all = Vec::new();
    let mut add = |id, kind, parameters, time| {
        all.push(RequestedOperation::new(
            OpSource::Annotation,
            id,
            OpRequest::new(kind, parameters),
            time,
        ));
    };
    if let Some(Ok(time)) = request_time(etcd, RESTART) {
        let parameters = json!({"createdBefore": time.to_string()});
        add(format!("restart by request of {time}"), restart::NAME, parameters, time);
    }

    if let Some(Ok(time)) = request_time(etcd, DEFRAGMENT) {
        add(format!("request of {time}"), defragment::NAME, json!({}), time);
    }

    if let Some(Ok((member, time))) = lead_requested(etcd) {
        let id = format!("{member} leads, by request of {time}");
        add(id, lead::NAME, json!({"member": member}), time);
    }
    all.into_iter()
}

/// Returns how long it is until the next annotation or schedule is due. The clock of a command that
/// has written an annotation may be ahead.
pub(crate) fn time_to_next_request(inputs: &Inputs) -> Option<std::time::Duration> {
    let schedule = inputs.etcd.spec.etcd.defragmentation_schedule.as_deref();
    let scheduled = schedule.and_then(|schedule| Schedule::read(schedule)?.next(inputs.now));
    let times = annotated(&inputs.etcd).map(|requested| requested.time).chain(scheduled);
    times.filter_map(|time| time.duration_since(inputs.now).try_into().ok()).min()
}

/// Returns the annotation that can request a kind of operation instead of a task.
pub(crate) fn annotation_of(kind: &str) -> Option<&'static str> {
    match kind {
        restart::NAME => Some(RESTART),
        defragment::NAME => Some(DEFRAGMENT),
        lead::NAME => Some(LEAD),
        _ => None,
    }
}

/// Whether an annotation counts now. An annotation stays in the manifest, and must not count again
/// in a later cluster.
fn is_due(observed: &Observed, requested: &RequestedOperation) -> bool {
    let age = observed.inputs.now.duration_since(requested.time);
    // A restart doesn't expire: it is due while any pod is older than the request.
    if requested.request.kind == restart::NAME {
        let is_older =
            |created: Option<Timestamp>| created.is_some_and(|created| created < requested.time);
        return !age.is_negative() && observed.inputs.pods.iter().any(|pod| is_older(pod.created));
    }
    (SignedDuration::ZERO..REQUEST_LIFETIME).contains(&age) && observed.cluster().is_some()
}

/// Asks for the defragmentation of the schedule's latest time within [`REQUEST_LIFETIME`].
fn scheduled(observed: &Observed) -> Option<RequestedOperation> {
    let schedule =
        Schedule::read(observed.inputs.etcd.spec.etcd.defragmentation_schedule.as_deref()?)?;
    let first = schedule.next(observed.inputs.now.checked_sub(REQUEST_LIFETIME).ok()?);
    let times = std::iter::successors(first, |time| schedule.next(*time));
    let time = times.take_while(|time| *time <= observed.inputs.now).last()?;
    let request = OpRequest::new(defragment::NAME, json!({}));
    Some(RequestedOperation::new(OpSource::Schedule, format!("schedule of {time}"), request, time))
}

/// Asks for a defragmentation while the database is full, or autoscaling wants one. That is
/// repeated once an hour, since etcd compacts its history meanwhile.
///
/// For a full database, it is also repeated after pods were replaced, since new pods may have a
/// higher quota, and after the members with the alarm have left, since etcd keeps their alarms. A
/// failed defragmentation of a full database is repeated once.
fn for_full_database(observed: &Observed) -> Option<RequestedOperation> {
    let inputs = &observed.inputs;
    let hour = round_down(inputs.now, SignedDuration::from_hours(1))?;
    let request = OpRequest::new(defragment::NAME, json!({}));
    if !inputs.has_alarm(NOSPACE) {
        if !wants_defragmentation(observed) {
            return None;
        }
        let id = format!("the database is mostly unused at {hour}");
        return Some(RequestedOperation::new(OpSource::Alarm, id, request, inputs.now));
    }

    let mut pods_hash =
        sha256(inputs.pods.iter().map(|pod| pod.uid.as_str()).collect::<String>().as_bytes());
    pods_hash.truncate(6);
    let mut id = format!("the database is full at {hour}, pods {pods_hash}");
    let alarms = inputs.reports().flat_map(|report| &report.alarms);
    if alarms.filter(|alarm| alarm.kind == NOSPACE).all(|it| has_departed(observed, it.member)) {
        // With the number in the id, each further departure requests a new defragmentation.
        let members = cluster_members(observed).unwrap_or_default().len();
        id = format!("{id}, of members that have left, while {members} remain");
    }
    let retry_id = format!("again, {id}");

    // Once the retry has a record, its id stays, even if the record of the failure is dropped.
    let mut records = inputs.etcd.status.operations.iter();
    if records.any(|known| known.id == retry_id || (known.id == id && known.is(OpState::Failed))) {
        id = retry_id;
    }
    Some(RequestedOperation::new(OpSource::Alarm, id, request, inputs.now))
}

/// Asks for the operations that changes of the spec need. A failed operation is repeated with the
/// next generation.
fn changes_of_spec(observed: &Observed) -> Vec<RequestedOperation> {
    let mut all = Vec::new();
    if observed.inputs.succession().is_some() {
        return all;
    }

    if observed.wants_other_volumes() {
        all.push(for_generation(&observed.inputs, replace_volumes::NAME));
    }
    if downgrade_target(observed).is_some() {
        all.push(for_generation(&observed.inputs, downgrade::NAME));
    }
    all
}

fn for_generation(inputs: &Inputs, kind: &str) -> RequestedOperation {
    let generation = inputs.etcd.generation;
    // An operation that has ended because the cluster was replaced begins again in the new cluster.
    let id = match inputs.etcd.status.former_clusters.last() {
        Some(former) => format!("{kind} for generation {generation} after cluster {}", former.id),
        None => format!("{kind} for generation {generation}"),
    };
    RequestedOperation::new(OpSource::Spec, id, OpRequest::new(kind, json!({})), inputs.now)
}

/// Asks for the transfer of leadership that precedes the stop of a source member.
fn before_source_stop(observed: &Observed) -> Option<RequestedOperation> {
    let LeadershipTransfer { id, to } = transfer(observed)?;
    Some(RequestedOperation::new(
        OpSource::Spec,
        id,
        OpRequest::new(lead::NAME, json!({"member": to})),
        observed.inputs.now,
    ))
}

/// Asks for the users of the spec. An attempt that fails is repeated in the next minute.
fn authentication(observed: &Observed) -> Option<RequestedOperation> {
    let revision = authenticate::pending_authentication(observed)?;
    let minute = round_down(observed.inputs.now, SignedDuration::from_mins(1))?;
    let id = format!(
        "generation {} at {minute}, {:.8}",
        observed.inputs.etcd.generation,
        sha256(revision.as_bytes())
    );
    Some(RequestedOperation::new(
        OpSource::Spec,
        id,
        OpRequest::new(authenticate::NAME, json!({})),
        observed.inputs.now,
    ))
}

/// Rounds a time down to a multiple of `interval`. An id with that time changes once per interval.
fn round_down(time: Timestamp, interval: SignedDuration) -> Option<Timestamp> {
    let seconds = interval.as_secs();
    Timestamp::from_second(time.as_second().div_euclid(seconds).saturating_mul(seconds)).ok()
}

/// Why the request in an annotation can't be read.
#[derive(Debug, thiserror::Error)]
enum UnreadableRequest {
    #[error(
        "the annotation {annotation} has {text:?}, which is no time such as 2026-12-20T18:00:00Z"
    )]
    NoTime { annotation: &'static str, text: String },
    #[error(
        "the annotation {LEAD} has {text:?}, which is no member with a time, such as \"{etcd}-0 \
         2026-12-20T18:00:00Z\""
    )]
    NoMemberWithTime { text: String, etcd: String },
}

/// Reads the time in an annotation that requests an operation.
fn request_time(
    etcd: &Etcd,
    annotation: &'static str,
) -> Option<Result<Timestamp, UnreadableRequest>> {
    let text = etcd.annotations.get(annotation)?;
    Some(text.parse().map_err(|_| UnreadableRequest::NoTime { annotation, text: text.clone() }))
}

/// Returns the member that is to lead, and the time of the request.
fn lead_requested(etcd: &Etcd) -> Option<Result<(String, Timestamp), UnreadableRequest>> {
    let text = etcd.annotations.get(LEAD)?;
    if let Some((member, time)) = text.split_once(' ')
        && etcd.ordinal(member).is_some_and(|ordinal| ordinal < etcd.spec.replicas)
        && let Ok(time) = time.parse()
    {
        return Some(Ok((member.to_owned(), time)));
    }

    Some(Err(UnreadableRequest::NoMemberWithTime { text: text.clone(), etcd: etcd.name.clone() }))
}

/// Lists the requests in annotations that can't be read. A request for a leader isn't reported once
/// the named member has left.
pub(crate) fn unusable_requests(
    etcd: &Etcd,
    departed: &BTreeMap<String, MemberId>,
) -> impl Iterator<Item = String> {
    let times = [request_time(etcd, DEFRAGMENT), request_time(etcd, RESTART)].into_iter().flatten();
    let member = etcd.annotations.get(LEAD).and_then(|text| text.split(' ').next());
    let has_left = member
        .and_then(|member| etcd.ordinal(member))
        .is_some_and(|ordinal| departed.contains_key(&etcd.pod_name(ordinal)));
    let lead = if has_left { None } else { lead_requested(etcd).and_then(Result::err) };

    times.filter_map(Result::err).chain(lead).map(|error| error.to_string())
}
