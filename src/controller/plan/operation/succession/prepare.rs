//! The stages while the present cluster still runs: a member is chosen, and prepares the new one.
#![allow(clippy::result_large_err, reason = "an `Err` is the decision that comes first")]

use jiff::Timestamp;

use super::{ANSWER, NO_DATA, Origin, Successor, shared, size};
use crate::controller::observe::succession::{INSPECT, JOIN, PREPARE, START, STOP, Succession};
use crate::controller::observe::{Observed, Pod};
use crate::controller::plan::operation::kind::{
    Fault, MEMBER_FAILED, NOT_READY, Next, Stage, follow, why_no_voter,
};
use crate::controller::plan::proposal::{Cost, Disruption, Priority, Proposal};
use crate::controller::render::current_revision;
use crate::etcd::Operation;
use crate::member::{Action, BootstrapPermit, ClusterId, LastEntry, Preparation, Role, Volume};

/// Seconds for the preparation, which reads a whole backup.
const PREPARE_TIME: u64 = 6 * 3600;

/// Decides the stages before the members stop. An error is what comes first.
pub(super) fn prepare<'a>(
    kind: &impl Successor,
    observed: &Observed<'a>,
    operation: &Operation,
    earlier: &[Operation],
) -> Result<Next<'a>, Next<'a>> {
    let is_ahead = |other: &&Operation| {
        other.is_active()
            && other.replicas.is_some()
            && !Succession { operation: other }.is_at(&[START, JOIN])
    };
    if let Some(other) = earlier.iter().find(is_ahead) {
        return Err(Next::Waits(format!("waits: {} comes first", other.title())));
    }
    let origin =
        present(observed).and_then(|present| kind.origin(observed, present)).map_err(Next::Failed)?;
    if operation.stage.is_none() {
        let inspects = kind.member().is_none() && matches!(origin, Origin::Volumes { .. });
        let stage = Stage::new(if inspects { INSPECT } else { PREPARE }, None, "begins".to_owned());
        return Ok(Next::Enter(Stage { replicas: Some(size(observed.etcd)), ..stage }, None));
    }
    if let Some(result) = operation.results_of(PREPARE).next() {
        if result.failed {
            let message = format!("{}: {}; the cluster wasn't replaced", result.member, result.message);
            return Err(Next::Failed(Fault::new(MEMBER_FAILED, message)));
        }
        check_complete(observed, operation, &origin).map_err(Next::Failed)?;
        let least = observed.etcd.ordinal(&result.member).unwrap_or_default().saturating_add(1);
        let stage = Stage::new(STOP, None, "all members stop".to_owned());
        return Ok(Next::Enter(Stage { replicas: Some(size(observed.etcd).max(least)), ..stage }, None));
    }
    if let Some(next) = follow(observed, operation, PREPARE, &operation.occasion()) {
        return Ok(next);
    }
    let chosen = operation.member.as_deref().or_else(|| kind.member());
    let pod = match (chosen, &origin) {
        (Some(member), _) => {
            observed.pod_of(member).ok_or_else(|| Next::Waits(why_no_voter(observed, member)))?
        }
        (None, Origin::Backup(_)) => {
            least_needed(observed).ok_or_else(|| Next::Waits("no member reports".to_owned()))?
        }
        (None, Origin::Volumes { cluster, needed }) => newest(observed, operation, *cluster, *needed)?,
    };
    ask_to_prepare(observed, operation, pod, origin)
}

/// Returns the present cluster, if it has no other members than this Etcd's.
fn present(observed: &Observed<'_>) -> Result<ClusterId, Fault> {
    let etcd = observed.etcd;
    if let Some(related) = observed.related_etcds.first() {
        return Err(shared(etcd, &format!("the Etcd {}", related.etcd)));
    }
    if observed.render_inputs.others.all > 0 {
        return Err(shared(etcd, "its source, or other voters"));
    }
    match &observed.record {
        Some(Ok(record)) => Ok(record.cluster),
        Some(Err(why)) => {
            Err(Fault::new(NOT_READY, format!("the record of its cluster can't be read: {why}")))
        }
        None => {
            let message = format!(
                "{} has no cluster yet: to begin with a backup, annotate it with etcd-warden.dev/restore",
                etcd.name
            );
            Err(Fault::new(NOT_READY, message))
        }
    }
}

fn can_work(pod: &Pod) -> bool {
    !pod.is_terminating && pod.report().is_some()
}

/// Returns the pod that the present cluster can best do without.
fn least_needed<'a>(observed: &Observed<'a>) -> Option<&'a Pod> {
    let is_usable = |pod: &&Pod| {
        // One that isn't ready and doesn't say why may be on a node that is lost.
        let answers = pod.is_ready || pod.wait_reason().is_some();
        can_work(pod)
            && answers
            && pod.report().is_some_and(|report| !matches!(report.volume, Volume::Unreadable(_)))
    };
    let usable = observed.pods.iter().filter(is_usable).filter(|pod| !observed.is_to_leave(pod));
    usable.min_by_key(|pod| (pod.is_ready, pod.role() == Some(Role::Leader), pod.ordinal))
}

/// Asks each member where its log of a cluster ends. Returns the pod with the newest one.
fn newest<'a>(
    observed: &Observed<'a>,
    operation: &Operation,
    cluster: ClusterId,
    needed: usize,
) -> Result<&'a Pod, Next<'a>> {
    let (occasion, etcd) = (format!("{}, {INSPECT}", operation.occasion()), observed.etcd);
    if let Some(note @ Next::Note(_)) = follow(observed, operation, INSPECT, &occasion) {
        return Err(note);
    }
    let has_answered =
        |ordinal: u32| operation.results_of(INSPECT).any(|result| result.member == etcd.member(ordinal));
    let is_unasked = |pod: &&Pod| {
        can_work(pod) && !has_answered(pod.ordinal) && pod.task_requested.as_ref() != Some(&occasion)
    };
    if let Some(pod) = observed.pods.iter().find(is_unasked) {
        let stage = Stage::new(INSPECT, None, "the members are asked how far their data goes".to_owned());
        // An agent of an earlier release doesn't know the task, and no rollout replaces it without a quorum.
        return Err(ask(
            observed,
            operation,
            pod,
            stage,
            (occasion, Action::Inspect { cluster }),
            !pod.proves_quorum(),
        ));
    }
    let is_expected = |ordinal: &u32| {
        !has_answered(*ordinal) && observed.pod(*ordinal).is_none_or(|pod| pod.trouble.is_none())
    };
    if let Some(ordinal) = (0..etcd.spec.replicas).find(is_expected)
        && !has_waited(observed, operation)
    {
        return Err(Next::Waits(format!("{} has not answered yet", etcd.member(ordinal))));
    }
    let logs = operation
        .results_of(INSPECT)
        .filter_map(|result| Some((result.message.parse().ok()?, &result.member)));
    let logs: Vec<(LastEntry, &String)> = logs.collect();
    match logs.iter().min_by_key(|(last, member)| (std::cmp::Reverse(*last), *member)) {
        Some((_, member)) if logs.len() >= needed => {
            observed.pod_of(member).ok_or_else(|| Next::Waits(why_no_voter(observed, member)))
        }
        Some((_, member)) => {
            let message = format!(
                "only {} of the {needed} members that a quorum needs have data of cluster {cluster}, so writes may be missing. \
                 To accept that, repeat it with --from {member}",
                logs.len()
            );
            Err(Next::Failed(Fault::new(NO_DATA, message)))
        }
        None => Err(Next::Failed(Fault::new(
            NO_DATA,
            format!("no member that answers has data of cluster {cluster}: restore a backup"),
        ))),
    }
}

/// Checks that no member with data has returned since the members were compared.
fn check_complete(observed: &Observed<'_>, operation: &Operation, origin: &Origin) -> Result<(), Fault> {
    let Origin::Volumes { cluster, .. } = origin else { return Ok(()) };
    let has_returned = |pod: &&Pod| {
        let has_data = pod.report().is_some_and(
            |report| matches!(report.volume, Volume::Data { cluster: of, .. } if of == *cluster),
        );
        let mut answers =
            operation.results_of(INSPECT).filter(|result| result.member == observed.etcd.member(pod.ordinal));
        // One that is still asked is on a node that doesn't answer.
        has_data && answers.next().map_or_else(|| pod.open_task().is_none(), |answer| answer.failed)
    };
    let returned =
        observed.pods.iter().find(has_returned).filter(|_| operation.results_of(INSPECT).next().is_some());
    returned.map_or(Ok(()), |pod| {
        Err(Fault::new(
            NOT_READY,
            format!("{} has returned with data: the cluster wasn't replaced", pod.name),
        ))
    })
}

fn ask_to_prepare<'a>(
    observed: &Observed<'a>,
    operation: &Operation,
    pod: &'a Pod,
    origin: Origin,
) -> Result<Next<'a>, Next<'a>> {
    let member = observed.etcd.member(pod.ordinal);
    let config = observed.config().filter(|_| can_work(pod));
    let config = config.ok_or_else(|| Next::Waits(why_no_voter(observed, &member)))?;
    let (restore, from) = match origin {
        Origin::Backup(backup) => (Some(backup), None),
        Origin::Volumes { cluster, .. } => (None, Some(cluster)),
    };
    let permit = BootstrapPermit {
        token: format!("{}/{}", observed.etcd.uid, operation.id),
        initial_cluster: config.initial_entries(pod.ordinal),
        restore,
    };
    let stage = Stage::new(PREPARE, Some(member), format!("{} prepares the new cluster", pod.name));
    let stage = Stage { prepares: permit.cluster(), ..stage }.within(PREPARE_TIME);
    let action = Action::Prepare(Box::new(Preparation { permit, from }));
    Ok(ask(observed, operation, pod, stage, (operation.occasion(), action), true))
}

/// Proposes a task. With `needs_template`, an outdated pod is replaced first: only the template gives it access to the backup.
fn ask<'a>(
    observed: &Observed<'a>,
    operation: &Operation,
    pod: &'a Pod,
    stage: Stage,
    (occasion, action): (String, Action),
    needs_template: bool,
) -> Next<'a> {
    let Some(revision) = observed.stateful_set().and_then(|set| current_revision(&set.object)) else {
        return Next::Waits(
            "the StatefulSet's last change has not been seen by its controller yet".to_owned(),
        );
    };
    if let Some(other) = pod.open_task().filter(|_| pod.proves_quorum()) {
        return Next::Waits(format!("{} is at work: {other}", pod.name));
    }
    if !needs_template || pod.revision == revision {
        return Next::Propose(
            stage,
            Proposal::new(Disruption::Task(pod, occasion, action), Cost::Nothing, Priority::Succession),
        );
    }
    let restart = Disruption::Restart(pod, "it helps to prepare a new cluster");
    let cost = if pod.proves_quorum() { Cost::Voter } else { Cost::Nothing };
    // A member that is down may never return, and the cluster is about to stop anyway.
    let all = (0..observed.etcd.spec.replicas).map(|ordinal| observed.etcd.member(ordinal));
    let excused = all.filter(|_| has_waited(observed, operation)).collect();
    let stage = Stage { message: format!("{} restarts first", pod.name), ..stage };
    Next::Propose(stage, Proposal { excused, ..Proposal::new(restart, cost, Priority::Succession) })
}

/// Whether the members have had their time to answer.
fn has_waited(observed: &Observed<'_>, operation: &Operation) -> bool {
    let began = operation.started_at.as_ref().and_then(|time| time.parse::<Timestamp>().ok());
    began.is_none_or(|began| observed.now.duration_since(began) >= ANSWER)
}
