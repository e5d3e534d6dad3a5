//! Keeps the records of operations: admission, stages, deadlines, cancellation and history.
//!
//! A *record* is an entry of `status.operations`.

use jiff::{SignedDuration, Timestamp};

use super::OpRequest;
use super::downgrade::snapshot_after_downgrade;
use super::kind::{Next, OperationError, OperationKind, StageEntry, admit, check_running};
use super::sources::{RequestedOperation, is_withdrawn, requested};
use super::succession::rival::check_rivals;
use crate::base::text::{escaped, shortened};
use crate::controller::observe::succession::Succession;
use crate::controller::observe::{Inputs, Observed, Pod};
use crate::controller::plan::{Draft, Write};
use crate::controller::render::with;
use crate::etcd::operation::{MESSAGE_MAX, OpSource, OpState};
use crate::etcd::{Operation, OperationResult};

/// How long an operation may wait without progress, unless the task sets a timeout.
const DEFAULT_TIMEOUT_SECONDS: u32 = 3600;
/// How many operations of one kind may be queued.
const QUEUE_MAX: usize = 20;
/// How many operations are admitted or rejected in one write of the status.
const BATCH_MAX: usize = 20;
/// How many ended operations stay in the status.
const ENDED_MAX: usize = 5;

/// Advances the stored operations, and records new requests. A new operation does nothing before
/// its record is read back.
pub(crate) fn advance(observed: &Observed, draft: &mut Draft) {
    // The records are in the order of admission.
    let mut records = Vec::new();
    for mut operation in std::mem::take(&mut draft.plan.status.operations) {
        if operation.is_active() {
            advance_one(observed, draft, &mut operation, &records);
        }
        records.push(operation);
    }

    let requested = requested(observed);
    let unrecorded: Vec<&RequestedOperation> =
        requested.iter().filter(|new| is_new(new, &records)).take(BATCH_MAX).collect();
    for new in unrecorded {
        records.push(create_record(observed, new, &records));
    }

    forget_old_records(&observed.inputs, &requested, &mut records);
    draft.plan.status.operations = records;
    if !observed.inputs.etcd.is_terminating {
        draft.plan.write(snapshot_after_downgrade(observed).map(Write::CreateOpsTask));
    }
}

/// Whether a request has no record yet. A schedule, an alarm or the spec asks for nothing more
/// until its last operation has ended.
fn is_new(new: &RequestedOperation, records: &[Operation]) -> bool {
    let is_automatic = matches!(new.source, OpSource::Schedule | OpSource::Alarm | OpSource::Spec);
    let mut running = records.iter().filter(|known| known.is_active() && known.is_from(new.source));
    let is_covered = is_automatic && running.any(|known| known.kind == new.request.kind);
    !is_covered && records.iter().all(|known| known.id != new.id)
}

/// Creates the record of a request, which is queued or rejected.
fn create_record(
    observed: &Observed,
    new: &RequestedOperation,
    records: &[Operation],
) -> Operation {
    let mut operation = Operation {
        id: new.id.clone(),
        kind: new.request.kind.clone(),
        parameters: new.request.parameters.to_string(),
        source: new.source.name().to_owned(),
        task: new.task.clone(),
        state: OpState::Pending.name().to_owned(),
        message: "is queued".to_owned(),
        timeout_seconds: new.timeout_seconds.unwrap_or(DEFAULT_TIMEOUT_SECONDS),
        requested_at: format_time(new.time),
        ..Operation::default()
    };

    operation.renew_deadline(observed.inputs.now, None);
    if let Err(error) = check_request(observed, new, records) {
        operation.fail(OpState::Rejected, &error, observed.inputs.now);
    }
    operation
}

/// Checks that the controller would accept a request now: first the admission, and then the
/// operation's first step.
pub(crate) fn preflight(observed: &Observed, request: &OpRequest) -> Result<(), OperationError> {
    check_admission(observed, request, &observed.inputs.etcd.status.operations)?;
    // While a succession has stopped all pods, no first step can be tried.
    if observed.inputs.succession().is_some_and(Succession::is_stopped) {
        return Ok(());
    }

    let queued = Operation {
        kind: request.kind.clone(),
        parameters: request.parameters.to_string(),
        state: OpState::Pending.name().to_owned(),
        ..Operation::default()
    };

    match request.read()?.next(observed, &queued, &observed.inputs.etcd.status.operations) {
        Next::Failed(error) => Err(error),
        _ => Ok(()),
    }
}

fn check_admission(
    observed: &Observed,
    request: &OpRequest,
    earlier: &[Operation],
) -> Result<(), OperationError> {
    check_rivals(observed, request, earlier)?;

    // While a succession has stopped all pods, `admit_with` would take the Etcd for hibernated. The
    // operation is checked when its turn comes.
    let is_stopped = observed.inputs.succession().is_some_and(Succession::is_stopped);
    if !is_stopped {
        request.admit_with(&observed.inputs.etcd, observed.target.pods)?;
    }
    Ok(())
}

/// Checks that a request is possible, and that the queue of its kind has room.
fn check_request(
    observed: &Observed,
    new: &RequestedOperation,
    records: &[Operation],
) -> Result<(), OperationError> {
    check_admission(observed, &new.request, records)?;
    let queued =
        records.iter().filter(|other| other.is_active() && other.kind == new.request.kind).count();
    if new.source == OpSource::Task && queued >= QUEUE_MAX {
        let message =
            format!("{queued} such operations are queued already: wait for them, or cancel some");
        return Err(OperationError::new("ERR_QUEUE_FULL", message));
    }
    Ok(())
}

/// Lets an active operation take its next step, unless it has to end.
fn advance_one(
    observed: &Observed,
    draft: &mut Draft,
    operation: &mut Operation,
    earlier: &[Operation],
) {
    let now = observed.inputs.now;
    let request = OpRequest::from_operation(operation);
    let kind = match request.read() {
        Ok(kind) => kind,
        Err(error) => return operation.fail(OpState::Failed, &error, now),
    };

    // Check again for an earlier succession. This one may have been admitted while that was stuck,
    // or by an earlier release.
    if operation.is(OpState::Pending)
        && let Err(error) = check_rivals(observed, &request, earlier)
    {
        return operation.fail(OpState::Rejected, &error, now);
    }

    let has_stopped_pods =
        |other: &Succession<'_>| other.is_stopped() && other.operation.id != operation.id;
    if let Some(other) =
        observed.inputs.succession().filter(has_stopped_pods).map(|other| other.operation.title())
    {
        if operation.is(OpState::InProgress) {
            let error = OperationError::new(
                "ERR_CLUSTER_REPLACED",
                format!("{other} has stopped the cluster"),
            );
            return operation.fail(OpState::Failed, &error, now);
        }
        return operation.set_message(&format!("waits: {other} comes first"));
    }

    let next = loop {
        match kind.next(observed, operation, earlier) {
            Next::Note(result) => operation.note(result, now),
            Next::Remember(name, value) => {
                operation.parameters =
                    with(OpRequest::from_operation(operation).parameters, name, Some(value.into()))
                        .to_string();
                return;
            }
            next => break next,
        }
    };

    let wait = match &next {
        Next::Succeeded(message) => return operation.end(OpState::Succeeded, message, now),
        Next::Failed(error) => return operation.fail(OpState::Failed, error, now),
        Next::Waits(wait) => wait.clone(),
        Next::Stalled(stall) => stall.to_string(),
        Next::Note(_)
        | Next::Enter(_)
        | Next::EnterAndWrite(..)
        | Next::Remember(..)
        | Next::Propose(..) => operation.message.clone(),
    };

    let deadline = operation.deadline.as_ref().and_then(|time| time.parse().ok());
    // A committed operation that is about to enter its next stage isn't late: the deadline was for
    // a stage that is done.
    let has_moved_on = kind.committed(operation).is_some()
        && matches!(
            &next,
            Next::Enter(stage) | Next::EnterAndWrite(stage, _)
                if operation.stage() != Some(stage.name)
        );
    let is_late = !has_moved_on && deadline.is_none_or(|time| now >= time);

    if let Some((state, error)) = reason_to_stop(&*kind, observed, operation) {
        // Let a member finish its task first. Ending the operation revokes the request, and the
        // gate would no longer count the busy member as absent. A succession doesn't wait.
        if is_late || kind.is_succession() || !is_at_work(&observed.inputs, operation) {
            return operation.fail(state, &error, now);
        }
        return operation.set_message(&format!("{}, and ends after this: {wait}", error.message));
    }
    if is_late {
        return operation.fail(OpState::Failed, &kind.expired(observed, &wait), now);
    }

    match next {
        Next::Enter(stage) => operation.enter(&stage, now),
        Next::EnterAndWrite(stage, write) => {
            operation.enter(&stage, now);
            draft.plan.write([write]);
        }
        Next::Propose(stage, proposal) => {
            let mut entered = operation.clone();
            entered.enter(&stage, now);
            draft.propose_stage(entered, proposal);
        }
        Next::Stalled(stall) => {
            draft.plan.stalled_operations.insert(operation.id.clone(), stall);
            operation.set_message(&wait);
        }
        _ => operation.set_message(&wait),
    }
}

/// Drops the records of old operations. A record stays as long as its request, which would
/// otherwise count as new.
fn forget_old_records(
    inputs: &Inputs,
    requested: &[RequestedOperation],
    records: &mut Vec<Operation>,
) {
    let mut ended: Vec<&Operation> =
        records.iter().filter(|operation| !operation.is_active()).collect();
    ended.sort_by_key(|operation| &operation.ended_at);

    let old = ended
        .into_iter()
        .rev()
        .skip(ENDED_MAX)
        .filter(|operation| !is_record_needed(inputs, requested, operation));
    let old: Vec<String> = old.map(|operation| operation.id.clone()).collect();
    records.retain(|operation| !old.contains(&operation.id));
}

fn is_record_needed(
    inputs: &Inputs,
    requested: &[RequestedOperation],
    operation: &Operation,
) -> bool {
    // While the tasks can't be read, the operation's task may still exist.
    let may_have_task = operation.is_from(OpSource::Task) && inputs.tasks.is_none();
    may_have_task
        || requested.iter().any(|requested| requested.id == operation.id)
        || inputs.pods.iter().any(|pod| holds_request_of(pod, operation))
}

/// Returns how an operation ends that must not go on.
fn reason_to_stop(
    kind: &dyn OperationKind,
    observed: &Observed,
    operation: &Operation,
) -> Option<(OpState, OperationError)> {
    let is_cancelled_in_time = is_withdrawn(observed, operation)
        && kind.is_commit_uncertain(operation)
        && kind.has_had_no_effect(observed, operation);
    if kind.committed(operation).is_some() && !is_cancelled_in_time {
        // Only a deletion or a hibernation of the Etcd is a reason to stop a committed operation.
        let error = check_running(kind, &observed.inputs.etcd, observed.target.pods).err();
        return error.map(|error| (OpState::Failed, error));
    }
    if is_withdrawn(observed, operation) {
        return Some((OpState::Cancelled, OperationError::new("ERR_CANCELLED", "was cancelled")));
    }

    let state = if operation.is(OpState::Pending) { OpState::Rejected } else { OpState::Failed };
    admit(kind, &observed.inputs.etcd, observed.target.pods).err().map(|error| (state, error))
}

fn is_at_work(inputs: &Inputs, operation: &Operation) -> bool {
    let working = inputs.pods.iter().filter(|pod| !pod.is_unresponsive() && !pod.runs_no_etcd());
    let mut open = working.filter_map(Pod::open_task);
    open.any(|request_id| operation.has_requested(request_id))
}

fn holds_request_of(pod: &Pod, operation: &Operation) -> bool {
    let mut request_ids = pod.task_requested.iter().chain(&pod.snapshot_requested);
    request_ids.any(|request_id| operation.has_requested(request_id))
}

fn format_time(moment: Timestamp) -> String {
    format!("{moment:.0}")
}

impl Operation {
    /// Sets the deadline to `seconds` from now, or without them to the operation's timeout.
    fn renew_deadline(&mut self, now: Timestamp, seconds: Option<u64>) {
        let seconds = i32::try_from(seconds.unwrap_or_else(|| self.timeout_seconds.into()))
            .unwrap_or(i32::MAX);
        let deadline =
            now.checked_add(SignedDuration::from_secs(seconds.into())).unwrap_or(Timestamp::MAX);
        self.deadline = Some(format_time(deadline));
    }

    fn enter(&mut self, stage: &StageEntry, now: Timestamp) {
        if self.stage() != Some(stage.name) || self.member != stage.member {
            self.renew_deadline(now, stage.seconds);
        }

        OpState::InProgress.name().clone_into(&mut self.state);
        self.started_at.get_or_insert_with(|| format_time(now));
        self.stage = Some(stage.name.to_string());
        self.member.clone_from(&stage.member);

        if let Some(member) = stage.removes {
            self.member_id = Some(member.to_string());
        }
        if let Some(claim) = &stage.deletes {
            self.claim_uid = Some(claim.clone());
        }
        if let Some(cluster) = stage.prepares {
            self.cluster_id = Some(cluster.to_string());
        }

        self.replicas = stage.replicas.or(self.replicas);
        self.set_message(&stage.message);
    }

    fn note(&mut self, result: OperationResult, now: Timestamp) {
        let message = escaped(&shortened(&result.message, MESSAGE_MAX));
        self.results.push(OperationResult { message, ..result });
        self.member = None;
        self.renew_deadline(now, None);
    }

    fn end(&mut self, state: OpState, message: &str, now: Timestamp) {
        state.name().clone_into(&mut self.state);
        self.ended_at = Some(format_time(now));
        self.deadline = None;
        self.member = None;
        self.set_message(message);
    }

    fn fail(&mut self, state: OpState, error: &OperationError, now: Timestamp) {
        self.code = Some(error.code.to_owned());
        self.end(state, &error.message, now);
    }
}
