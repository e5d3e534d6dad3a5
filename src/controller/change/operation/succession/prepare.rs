//! The stages while the present cluster still runs: a member is chosen, and prepares the new
//! cluster.
#![allow(clippy::result_large_err, reason = "a wait or a failure is a `Next`, too")]

use std::ops::ControlFlow;

use jiff::Timestamp;

use super::{ANSWER_TIMEOUT, DataOrigin, NO_DATA, SPLIT_WARNING, Successor, awake_size};
use crate::base::member::{BootstrapPermit, ClusterId, LastEntry, Preparation, Role, Task, Volume};
use crate::controller::change::operation::OperationError;
use crate::controller::change::operation::kind::{
    MEMBER_FAILED, NOT_READY, Next, StageEntry, follow_task, why_no_voter,
};
use crate::controller::change::size::advise_size;
use crate::controller::observe::copies::LostCopies;

use crate::controller::observe::{Inputs, Observed, Pod};
use crate::controller::plan::{Cost, Priority, Proposal, Write};
use crate::controller::way_out::{Stall, WayOut};
use crate::etcd::operation::OpStage;
use crate::etcd::{Operation, OperationResult};

const INSPECTION_MESSAGE: &str = "the members are asked how far their data goes";
const BEING_RECORDED: &str = "the present cluster is being recorded";

/// Seconds for the preparation, which reads a whole backup.
const PREPARE_SECONDS: u64 = 6 * 3600;

/// Decides the stages before the members stop. The error is a wait or a failure.
pub(super) fn prepare(
    kind: &impl Successor,
    observed: &Observed,
    operation: &Operation,
) -> Result<Next, Next> {
    let inputs = &observed.inputs;
    let etcd = &inputs.etcd;
    let present =
        if kind.gives_up_others() { abandoned_cluster(observed) } else { own_cluster(observed) };
    let present = present.map_err(Next::Failed)?;
    let origin = kind.origin(observed, present).map_err(Next::Failed)?;
    check_claims(observed).map_err(Next::Failed)?;
    inputs.check_nodes().map_err(|lost| wait_for(Stall::from_lost_nodes(observed, &lost)))?;
    check_preparer(inputs, operation).map_err(Next::Failed)?;

    let replicas = awake_size(etcd, observed.target.pods);
    if operation.stage.is_none() {
        let inspects = kind.member().is_none() && matches!(origin, DataOrigin::Volumes { .. });
        let stage = if inspects {
            StageEntry::for_cluster(OpStage::Inspect, INSPECTION_MESSAGE.to_owned())
        } else {
            StageEntry::for_cluster(
                OpStage::Prepare,
                "a member is chosen to prepare the new cluster".to_owned(),
            )
        };
        return Ok(Next::Enter(StageEntry { replicas: Some(replicas), ..stage }));
    }
    // If other voters are given up, their silence comes first, and `await_silence` waits for the
    // record.
    if observed.cluster_record.is_none() && !kind.gives_up_others() {
        return Err(Next::Waits(BEING_RECORDED.to_owned()));
    }
    if let Some(result) = operation.results_of(OpStage::Prepare).next() {
        return stop_members(kind, observed, operation, &origin, result, replicas);
    }
    if let Some(next) = follow_task(observed, operation, OpStage::Prepare, &operation.request_id())
    {
        return Ok(next);
    }

    let chosen = operation.member.as_deref().or_else(|| kind.member());
    let pod = match (chosen, &origin) {
        (Some(member), _) => {
            inputs.pod_of(member).ok_or_else(|| Next::Waits(why_no_voter(observed, member)))?
        }
        (None, DataOrigin::Backup(_)) => {
            least_needed_pod(observed).ok_or_else(|| why_none_can_restore(observed))?
        }
        (None, DataOrigin::Volumes { cluster, needed }) => {
            match find_newest_pod(observed, operation, *cluster, *needed) {
                ControlFlow::Continue(pod) => pod,
                ControlFlow::Break(step) => return Ok(step),
            }
        }
    };

    // The agent of an outdated pod may be too old to probe the other voters. `ask_to_prepare`
    // replaces that pod first.
    if kind.gives_up_others() && inputs.is_current(pod) {
        await_silence(observed, &etcd.member(pod.ordinal))?;
    }
    ask_to_prepare(observed, operation, pod, origin)
}

/// Enters the stage `Stop` after the preparation has ended with `result`, if the members can
/// return. The error is a wait or a failure.
fn stop_members(
    kind: &impl Successor,
    observed: &Observed,
    operation: &Operation,
    origin: &DataOrigin,
    result: &OperationResult,
    replicas: u32,
) -> Result<Next, Next> {
    let inputs = &observed.inputs;
    let etcd = &inputs.etcd;
    if result.failed {
        let message = format!("{}: {}; the cluster wasn't replaced", result.member, result.message);
        return Err(Next::Failed(OperationError::new(MEMBER_FAILED, message)));
    }

    check_no_member_returned(observed, operation, origin).map_err(Next::Failed)?;
    if let Some(wait) = await_working_template(observed)
        && inputs.pods.iter().any(Pod::proves_quorum)
    {
        return Err(wait);
    }

    for pod in &inputs.pods {
        inputs
            .check_deletion(&pod.name)
            .map_err(|why| wait_for(Stall::from_no_successor(observed, &why)))?;
    }

    if kind.gives_up_others() {
        await_silence(observed, &result.member)?;
    }

    // The member with the prepared data needs a pod, even if the Etcd was scaled in meanwhile.
    let least = etcd.ordinal(&result.member).unwrap_or_default().saturating_add(1);
    let stage = StageEntry::for_cluster(OpStage::Stop, "all members stop".to_owned());
    Ok(Next::Enter(StageEntry { replicas: Some(replicas.max(least)), ..stage }))
}

fn wait_for(stall: Stall) -> Next {
    Next::Stalled(stall.with_preface("waits: "))
}

/// Checks that the chosen member hasn't lost its node or its disk. Waiting would never end, since a
/// `replaceMember` would in turn wait for this operation.
fn check_preparer(inputs: &Inputs, operation: &Operation) -> Result<(), OperationError> {
    let has_prepared = operation.results_of(OpStage::Prepare).map(|result| &result.member).next();
    let pod = operation.member.as_ref().or(has_prepared).and_then(|member| inputs.pod_of(member));
    let Some(pod) = pod else { return Ok(()) };

    let is_old =
        pod.created.is_some_and(|created| inputs.now.duration_since(created) >= ANSWER_TIMEOUT);
    let has_lost_node = inputs.is_stranded(pod) && is_old;
    if pod.has_failing_disk() || has_lost_node {
        let why = pod.waits_for().unwrap_or_default();
        return Err(OperationError::new(
            MEMBER_FAILED,
            format!("{why}; the cluster wasn't replaced"),
        ));
    }
    Ok(())
}

/// Checks that the volumes outlast their pods. The volumes hold both the prepared data and the
/// present data.
pub(super) fn check_claims(observed: &Observed) -> Result<(), OperationError> {
    let Err(why) = observed.check_copies(LostCopies::Cluster) else { return Ok(()) };
    let stall =
        Stall::from_risk(observed, &why).with_preface("the cluster wasn't replaced, since ");
    Err(OperationError::new(NOT_READY, stall))
}

/// Returns the present cluster, if all its members belong to this Etcd.
fn own_cluster(observed: &Observed) -> Result<ClusterId, OperationError> {
    let etcd = &observed.inputs.etcd;
    if let Some(related) = observed.inputs.sharing_etcd() {
        return Err(OperationError::shared(
            etcd,
            &format!("the Etcd {}", related.etcd),
            SPLIT_WARNING,
        ));
    }
    if observed.target.others.voters > 0 {
        return Err(OperationError::shared(etcd, "its source, or other voters", SPLIT_WARNING));
    }
    recorded_cluster(observed)
}

/// Returns the present cluster, unless something shows that its other voters aren't lost.
fn abandoned_cluster(observed: &Observed) -> Result<ClusterId, OperationError> {
    let etcd = &observed.inputs.etcd;
    if let Some(related) = observed.find_etcd_in_cluster() {
        return Err(OperationError::shared(
            etcd,
            &format!("the Etcd {}", related.etcd),
            SPLIT_WARNING,
        ));
    }
    if let Some((pod, names)) = observed.find_answering_voters() {
        let consequence = format!(
            "where {} still gets an answer. The cluster wasn't replaced: restore its quorum, or \
             stop all other voters for good",
            pod.name
        );
        return Err(OperationError::shared(etcd, &names.join(", "), &consequence));
    }

    // If `spec.replicas` has to change first, `recorded_cluster` fails with that advice.
    if observed.cluster_record.is_some() || advise_size(observed).is_some() {
        return recorded_cluster(observed);
    }
    observed.unrecorded_shared_cluster().ok_or_else(|| {
        let message =
            format!("no member of {} is known to vote, and a learner may lack data", etcd.name);
        OperationError::new(NO_DATA, message)
    })
}

/// Waits until `member` has just probed all voters of other owners without an answer, and the
/// present cluster is recorded. A probe from before the member's preparation doesn't count: the
/// agent no longer reports it.
fn await_silence(observed: &Observed, member: &str) -> Result<(), Next> {
    if !observed.inputs.pod_of(member).is_some_and(|pod| observed.proves_silence(pod)) {
        let others = observed.inputs.etcd.status.other_voters.join(", ");
        return Err(Next::Waits(format!("{member} checks that nothing answers from {others}")));
    }
    if observed.cluster_record.is_none() {
        return Err(Next::Waits(BEING_RECORDED.to_owned()));
    }
    Ok(())
}

fn recorded_cluster(observed: &Observed) -> Result<ClusterId, OperationError> {
    let etcd = &observed.inputs.etcd;
    match &observed.cluster_record {
        Some(Ok(record)) => Ok(record.cluster),
        Some(Err(why)) => Err(OperationError::new(
            NOT_READY,
            format!("the record of its cluster can't be read: {why}"),
        )),
        None if let Some(advice) = advise_size(observed) => Err(OperationError::new(
            NOT_READY,
            format!("{} has no cluster yet. {}", etcd.name, advice.way_out()),
        )),
        None if let Some(cluster) = observed.inherited_cluster() => Ok(cluster),
        None => {
            let message = format!(
                "{} has no cluster yet: to begin with a backup, annotate it with \
                 etcd-warden.dev/restore",
                etcd.name
            );
            Err(OperationError::new(NOT_READY, message))
        }
    }
}

fn can_work(pod: &Pod) -> bool {
    !pod.is_terminating && pod.report().is_some()
}

/// Says why no member can restore the backup onto its volume. If all volumes are lost, a person has
/// to replace one, since they may have the last copies of the present data.
fn why_none_can_restore(observed: &Observed) -> Next {
    match observed.inputs.pods.first() {
        Some(pod)
            if observed.inputs.pods.iter().all(|pod| observed.inputs.has_lost_volume(pod)) =>
        {
            let cause = format!("no member has a usable volume ({})", pod.explain_unready());
            Next::Stalled(Stall::new(cause, WayOut::new_volume(observed, pod)))
        }
        _ => Next::Waits("no member reports".to_owned()),
    }
}

/// Returns the pod that the present cluster can best do without.
fn least_needed_pod(observed: &Observed) -> Option<&Pod> {
    let usable = observed
        .inputs
        .pods
        .iter()
        .filter(|pod| can_restore_backup(pod) && !observed.is_to_leave(pod));
    usable.min_by_key(|pod| {
        (pod.has_unusable_volume(), pod.is_ready, pod.role() == Some(Role::Leader), pod.ordinal)
    })
}

fn can_restore_backup(pod: &Pod) -> bool {
    // A pod that isn't ready and reports no reason may be on a lost node.
    let answers = pod.is_ready || pod.wait_reason().is_some();
    let is_readable =
        pod.report().is_some_and(|report| !matches!(report.volume, Volume::Unreadable(_)));
    can_work(pod) && answers && is_readable
}

/// Asks each member where its WAL of a cluster ends. Returns `Continue` with the pod that has the
/// newest WAL, or until then `Break` with the operation's next step.
fn find_newest_pod<'a>(
    observed: &'a Observed,
    operation: &Operation,
    cluster: ClusterId,
    needed: usize,
) -> ControlFlow<Next, &'a Pod> {
    let request_id = format!("{}, {}", operation.request_id(), OpStage::Inspect);
    let etcd = &observed.inputs.etcd;
    if let Some(note @ Next::Note(_)) =
        follow_task(observed, operation, OpStage::Inspect, &request_id)
    {
        return ControlFlow::Break(note);
    }

    let has_answered = |ordinal: u32| find_inspection(observed, operation, ordinal).is_some();
    let mut silent =
        observed.inputs.pods.iter().filter(|pod| can_work(pod) && !has_answered(pod.ordinal));
    if let Some(pod) = silent.find(|pod| pod.task_requested.as_ref() != Some(&request_id)) {
        let stage = StageEntry::for_cluster(OpStage::Inspect, INSPECTION_MESSAGE.to_owned());
        // An agent of an earlier release doesn't know the task, and without a quorum no rollout
        // replaces its pod. So an outdated pod without a quorum is replaced here.
        let task = Write::task(pod, request_id, Task::Inspect { cluster });
        let template = if pod.proves_quorum() { PodTemplate::Any } else { PodTemplate::Current };
        return ControlFlow::Break(propose_task(observed, operation, pod, stage, task, template));
    }

    let may_answer = |pod: &Pod| pod.trouble.is_none() && !pod.has_failing_disk();
    let mut unanswered = (0..observed.target.pods).filter(|ordinal| !has_answered(*ordinal));
    if let Some(ordinal) =
        unanswered.find(|ordinal| observed.inputs.pod(*ordinal).is_none_or(may_answer))
        && !is_answer_timeout_over(observed, operation)
    {
        let why = format!("{} has not answered yet", etcd.member(ordinal));
        return ControlFlow::Break(Next::Waits(why));
    }

    let member = match member_with_newest_log(operation, cluster, needed) {
        Ok(member) => member,
        Err(error) => return ControlFlow::Break(Next::Failed(error)),
    };
    match observed.inputs.pod_of(member) {
        Some(pod) => ControlFlow::Continue(pod),
        None => ControlFlow::Break(Next::Waits(why_no_voter(observed, member))),
    }
}

/// Returns a member's answer to the question where its WAL ends.
fn find_inspection<'o>(
    observed: &Observed,
    operation: &'o Operation,
    ordinal: u32,
) -> Option<&'o OperationResult> {
    let member = observed.inputs.etcd.member(ordinal);
    operation.results_of(OpStage::Inspect).find(|result| result.member == member)
}

fn last_entry(inspection: &OperationResult) -> Option<LastEntry> {
    Some(LastEntry { term: inspection.last_term?, index: inspection.last_index? })
}

/// Compares the members' answers, of which `needed` must show data.
fn member_with_newest_log(
    operation: &Operation,
    cluster: ClusterId,
    needed: usize,
) -> Result<&str, OperationError> {
    let logs = operation
        .results_of(OpStage::Inspect)
        .filter_map(|result| Some((last_entry(result)?, &result.member)));
    let logs: Vec<(LastEntry, &String)> = logs.collect();
    let Some(&(_, member)) =
        logs.iter().min_by_key(|(last, member)| (std::cmp::Reverse(*last), *member))
    else {
        let message =
            format!("no member that answers has data of cluster {cluster}: restore a backup");
        return Err(OperationError::new(NO_DATA, message));
    };
    if logs.len() < needed {
        let message = format!(
            "only {} of the {needed} members that a quorum needs have data of cluster {cluster}, \
             so writes may be missing. To accept that, repeat it with --from {member}",
            logs.len()
        );
        return Err(OperationError::new(NO_DATA, message));
    }

    Ok(member)
}

/// Checks that no member with data has returned since the members were compared.
fn check_no_member_returned(
    observed: &Observed,
    operation: &Operation,
    origin: &DataOrigin,
) -> Result<(), OperationError> {
    let DataOrigin::Volumes { cluster, .. } = origin else { return Ok(()) };
    let were_compared = operation.results_of(OpStage::Inspect).next().is_some();
    if !were_compared {
        return Ok(());
    }

    let mut missed = observed.inputs.pods.iter().filter(|pod| was_missed(observed, operation, pod));
    let Some(pod) = missed.find(|pod| has_data_of(pod, *cluster)) else { return Ok(()) };

    Err(OperationError::new(
        NOT_READY,
        format!("{} has returned with data: the cluster wasn't replaced", pod.name),
    ))
}

/// Whether the inspection has got no usable answer from a pod.
fn was_missed(observed: &Observed, operation: &Operation, pod: &Pod) -> bool {
    match find_inspection(observed, operation, pod.ordinal) {
        Some(answer) => answer.failed,
        // A pod that still has the request is on a node that doesn't answer.
        None => pod.open_task().is_none(),
    }
}

fn has_data_of(pod: &Pod, wanted: ClusterId) -> bool {
    let Some(report) = pod.report() else { return false };
    matches!(report.volume, Volume::Data { cluster, .. } if cluster == wanted)
}

fn ask_to_prepare(
    observed: &Observed,
    operation: &Operation,
    pod: &Pod,
    origin: DataOrigin,
) -> Result<Next, Next> {
    let member = observed.inputs.etcd.member(pod.ordinal);
    let config = match observed.inputs.config() {
        Some(config) if can_work(pod) => config,
        _ => return Err(Next::Waits(why_no_voter(observed, &member))),
    };
    let (restore, from) = match origin {
        DataOrigin::Backup(_) if let Some(why) = &observed.template_blocker => {
            let why = Stall::from_pod_blocker(observed, why);
            return Err(Next::Waits(format!("waits: no pod can get access to the backup: {why}")));
        }
        DataOrigin::Backup(backup) => (Some(backup), None),
        DataOrigin::Volumes { cluster, .. } => (None, Some(cluster)),
    };

    let permit = BootstrapPermit {
        token: format!("{}/{}", observed.inputs.etcd.uid, operation.id),
        initial_cluster: config.initial_entries(pod.ordinal),
        restore,
    };
    let stage = StageEntry::new(
        OpStage::Prepare,
        Some(member),
        format!("{} prepares the new cluster", pod.name),
    );
    let stage = StageEntry { prepares: permit.cluster(), ..stage }.within(PREPARE_SECONDS);
    let preparation = Task::Prepare(Box::new(Preparation { permit, from }));
    let task = Write::task(pod, operation.request_id(), preparation);
    Ok(propose_task(observed, operation, pod, stage, task, PodTemplate::Current))
}

/// The template that a pod needs for a task.
#[derive(Clone, Copy, PartialEq, Eq)]
enum PodTemplate {
    Any,
    /// An outdated pod is replaced first: only the current template has access to the backup.
    Current,
}

fn propose_task(
    observed: &Observed,
    operation: &Operation,
    pod: &Pod,
    stage: StageEntry,
    task: Write,
    template: PodTemplate,
) -> Next {
    let Some(revision) = observed.inputs.revision() else {
        return Next::Waits(
            "the StatefulSet's last change has not been seen by its controller yet".to_owned(),
        );
    };
    if pod.open_task().is_some() && pod.proves_quorum() {
        return Next::Waits(format!("{} is at work on another request", pod.name));
    }
    if template == PodTemplate::Any || pod.revision == revision {
        return Next::Propose(stage, Proposal::new(task, Cost::Nothing, Priority::Succession));
    }
    if pod.proves_quorum()
        && let Some(stall) = await_working_template(observed)
    {
        return stall;
    }

    let restart = Write::restart(pod, "it helps to prepare a new cluster");
    let cost = if pod.proves_quorum() { Cost::Voter } else { Cost::Nothing };

    // After the timeout, the restart no longer waits for any member's health: a member that is down
    // may never return, and the cluster is about to stop anyway.
    let all = (0..observed.target.pods).map(|ordinal| observed.inputs.etcd.member(ordinal));
    let excused =
        if is_answer_timeout_over(observed, operation) { all.collect() } else { Vec::new() };
    let stage = StageEntry { message: format!("{} restarts first", pod.name), ..stage };
    Next::Propose(stage, Proposal { excused, ..Proposal::new(restart, cost, Priority::Succession) })
}

/// Returns a stall if the present pod template seems broken: one of its pods can't start, and none
/// has reported. No serving member should stop then.
fn await_working_template(observed: &Observed) -> Option<Next> {
    let current = || observed.inputs.pods.iter().filter(|pod| observed.inputs.is_current(pod));
    if current().any(|pod| pod.report().is_some()) {
        return None;
    }
    let pod = current().find(|pod| pod.trouble.is_some() && !observed.inputs.is_stranded(pod))?;
    let stall = Stall::from_member(observed, pod);
    Some(wait_for(stall.with_preface("no serving member stops while a new pod can't start: ")))
}

/// Whether the members have had their time to answer.
fn is_answer_timeout_over(observed: &Observed, operation: &Operation) -> bool {
    let began = operation.started_at.as_ref().and_then(|time| time.parse::<Timestamp>().ok());
    began.is_none_or(|began| observed.inputs.now.duration_since(began) >= ANSWER_TIMEOUT)
}
