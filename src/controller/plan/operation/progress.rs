//! The records of operations: their admission, stages, deadlines and cancellation, and how long they are kept.

use jiff::{SignedDuration, Timestamp};

use super::kind::{Fault, Kind, Next, Stage, admit, check_running};
use super::sources::{Requested, is_withdrawn, requested};
use super::{Request, defragment, discard, restart, snapshot};
use crate::controller::observe::succession::{STOP, SWITCH, Succession};
use crate::controller::observe::{Observed, Pod};
use crate::controller::ops_task::OpsTask;
use crate::controller::plan::proposal::Proposal;
use crate::controller::plan::step::{PodRequest, VolumeWrite};
use crate::etcd::operation::{Source, State};
use crate::etcd::{Operation, OperationResult};
use crate::member::MemberId;
use crate::text::{escaped, shortened};

/// How long an operation may wait without progress, in seconds, unless its task says otherwise.
const TIMEOUT: u32 = 3600;
/// So many operations of one kind may be queued.
const QUEUE_MAX: usize = 20;
/// So many operations are admitted or rejected in one write of the status.
const BATCH_MAX: usize = 20;
/// So many operations stay in the status after their end.
const HISTORY: usize = 5;
/// Longest message of an operation, in characters.
const MESSAGE_MAX: usize = 600;

/// The operations of an Etcd.
#[derive(Debug, Default)]
pub(in crate::controller) struct Operations<'a> {
    /// Their records, in the order of their admission.
    pub(in crate::controller) records: Vec<Operation>,
    /// The writes that need no grant.
    pub(in crate::controller::plan) requests: Vec<PodRequest>,
    pub(in crate::controller) volumes: Vec<VolumeWrite>,
    /// What they ask of the gate, each with the id of its operation.
    proposed: Vec<(String, Stage, Proposal<'a>)>,
}

impl<'a> Operations<'a> {
    /// Advances the stored operations, and records new ones. Those do nothing before their record is read back.
    pub(in crate::controller::plan) fn plan(observed: &Observed<'a>, tasks: Option<&[OpsTask]>) -> Self {
        let mut all = Self::default();
        for mut operation in observed.etcd.status.operations.iter().cloned() {
            if operation.is_active() {
                let is_withdrawn = is_withdrawn(observed.etcd, tasks, &operation);
                all.advance(observed, &mut operation, is_withdrawn);
            }
            all.records.push(operation);
        }
        let requested = requested(observed, tasks);
        let new: Vec<&Requested> = requested.iter().filter(|new| all.is_new(new)).take(BATCH_MAX).collect();
        for new in new {
            let operation = all.admit(observed, new);
            all.records.push(operation);
        }
        all.forget(observed, &requested, tasks.is_some());
        all
    }

    /// Whether a request has no record yet. A schedule, an alarm or the spec asks for nothing more until its last operation has ended.
    fn is_new(&self, new: &Requested) -> bool {
        let is_automatic = matches!(new.source, Source::Schedule | Source::Alarm | Source::Spec);
        let covers = |known: &Operation| {
            is_automatic && known.is_active() && known.is_from(new.source) && known.kind == new.request.kind
        };
        self.records.iter().all(|known| known.id != new.id && !covers(known))
    }

    fn admit(&self, observed: &Observed<'_>, new: &Requested) -> Operation {
        let mut operation = Operation {
            id: new.id.clone(),
            kind: new.request.kind.clone(),
            parameters: new.request.parameters.to_string(),
            source: new.source.name().to_owned(),
            task: new.task.clone(),
            state: State::Pending.name().to_owned(),
            message: "is queued".to_owned(),
            timeout_seconds: new.timeout_seconds.unwrap_or(TIMEOUT),
            requested_at: time(new.time),
            ..Operation::default()
        };
        operation.renew(observed.now, None);
        let queued = self.active().filter(|other| other.kind == operation.kind).count();
        let full = (new.source == Source::Task && queued >= QUEUE_MAX).then(|| {
            let message =
                format!("{queued} such operations are queued already: wait for them, or cancel some");
            Fault::new("ERR_QUEUE_FULL", message)
        });
        // Between two clusters, the Etcd is observed as if it were hibernated. The operation is checked when its turn comes.
        let is_stopped = observed.succession.is_some_and(|succession| succession.is_at(&[STOP, SWITCH]));
        if let Some(fault) = new.request.admit(observed.etcd).err().filter(|_| !is_stopped).or(full) {
            operation.fail(State::Rejected, &fault, observed.now);
        }
        operation
    }

    fn advance(&mut self, observed: &Observed<'a>, operation: &mut Operation, is_withdrawn: bool) {
        let now = observed.now;
        let kind = match Request::of(operation).read() {
            Ok(kind) => kind,
            Err(fault) => return operation.fail(State::Failed, &fault, now),
        };
        let stops =
            |other: &Succession<'_>| other.is_at(&[STOP, SWITCH]) && other.operation.id != operation.id;
        if let Some(other) = observed.succession.filter(stops).map(|other| other.operation.title()) {
            if operation.is(State::InProgress) {
                let fault = Fault::new("ERR_CLUSTER_REPLACED", format!("{other} has stopped the cluster"));
                return operation.fail(State::Failed, &fault, now);
            }
            return operation.say(&format!("waits: {other} comes first"));
        }
        let next = loop {
            match kind.next(observed, operation, &self.records) {
                Next::Note(result) => operation.note(result, now),
                next => break next,
            }
        };
        let wait = match &next {
            Next::Succeeded(message) => return operation.end(State::Succeeded, message, now),
            Next::Failed(fault) => return operation.fail(State::Failed, fault, now),
            Next::Waits(wait) => wait.clone(),
            Next::Note(_) | Next::Enter(..) | Next::Write(..) | Next::Propose(..) => {
                operation.message.clone()
            }
        };
        let deadline = operation.deadline.as_ref().and_then(|time| time.parse().ok());
        // An operation that is past its last chance to end without effect must not report a failure for a stage that is done.
        let has_moved_on = kind.committed(operation).is_some()
            && matches!(&next, Next::Enter(stage, _) if operation.stage.as_deref() != Some(stage.name));
        let is_late = !has_moved_on && deadline.is_none_or(|time| now >= time);
        if let Some((state, fault)) = reason_to_stop(&*kind, observed, operation, is_withdrawn) {
            // A member that is at work counts as absent only while its request stands.
            if is_late || kind.is_succession() || !is_at_work(observed, operation) {
                return operation.fail(state, &fault, now);
            }
            return operation.say(&format!("{}, and ends after this: {wait}", fault.message));
        }
        if is_late {
            return operation.fail(State::Failed, &kind.expired(observed, &wait), now);
        }
        match next {
            Next::Enter(stage, request) => {
                operation.enter(&stage, now);
                self.requests.extend(request);
            }
            Next::Write(stage, write) => {
                operation.enter(&stage, now);
                self.volumes.push(write);
            }
            Next::Propose(stage, proposal) => self.proposed.push((operation.id.clone(), stage, proposal)),
            _ => operation.say(&wait),
        }
    }

    /// Drops old records. One stays while its request does, which would otherwise count as new.
    fn forget(&mut self, observed: &Observed<'_>, requested: &[Requested], knows_tasks: bool) {
        let mut ended: Vec<&Operation> =
            self.records.iter().filter(|operation| !operation.is_active()).collect();
        ended.sort_by_key(|operation| &operation.ended_at);
        let is_needed = |operation: &&Operation| {
            requested.iter().any(|requested| requested.id == operation.id)
                || operation.is_from(Source::Task) && !knows_tasks
                || observed.pods.iter().any(|pod| holds_request_of(pod, operation))
        };
        let old = ended.into_iter().rev().skip(HISTORY).filter(|operation| !is_needed(operation));
        let old: Vec<String> = old.map(|operation| operation.id.clone()).collect();
        self.records.retain(|operation| !old.contains(&operation.id));
    }

    /// Returns what the operations ask of the gate, the oldest first.
    pub(in crate::controller::plan) fn proposals(&self) -> impl Iterator<Item = &Proposal<'a>> {
        self.proposed.iter().map(|(_, _, proposal)| proposal)
    }

    /// Records the gate's answers to the proposals.
    pub(in crate::controller::plan) fn answer(
        &mut self,
        observed: &Observed<'_>,
        answers: impl Iterator<Item = Result<(), String>>,
    ) {
        for ((id, stage, _), answer) in self.proposed.iter().zip(answers) {
            let Some(operation) = self.records.iter_mut().find(|operation| operation.id == *id) else {
                continue;
            };
            match answer {
                Ok(()) => operation.enter(stage, observed.now),
                Err(why) => operation.say(&format!("waits: {why}")),
            }
        }
    }

    /// Lists those that are queued or running.
    pub(in crate::controller) fn active(&self) -> impl Iterator<Item = &Operation> {
        self.records.iter().filter(|operation| operation.is_active())
    }

    /// Whether the result of a request with this occasion is still awaited. An earlier release made requests without a record:
    /// they stand while an operation may be behind them.
    pub(in crate::controller::plan) fn awaits(&self, occasion: &str) -> bool {
        let owner = self.records.iter().find(|operation| occasion.starts_with(&operation.occasion()));
        owner.map_or_else(|| self.active().next().is_some(), Operation::is_active)
    }

    /// Whether an operation may still use what a member has prepared on this occasion.
    pub(in crate::controller::plan) fn is_preparing(&self, occasion: &str) -> bool {
        self.active().any(|operation| operation.cluster_id.is_some() && operation.occasion() == occasion)
    }

    /// Whether all members have deleted their data of a former cluster.
    pub(in crate::controller::plan) fn has_discarded(&self, cluster: &str) -> bool {
        let mut done = self.records.iter().filter(|operation| operation.is(State::Succeeded));
        done.any(|operation| {
            operation.kind == discard::NAME
                && Request::of(operation).parameters.get("cluster").is_some_and(|id| id == cluster)
        })
    }

    /// Whether an operation removes the member with this id.
    pub(in crate::controller::plan) fn removes(&self, id: MemberId) -> bool {
        self.active().any(|operation| operation.member_id == Some(id.to_string()))
    }

    /// Returns a restart that is queued or running.
    pub(in crate::controller) fn restart(&self) -> Option<&Operation> {
        self.active().find(|operation| operation.kind == restart::NAME)
    }

    /// Returns the defragmentation that is queued or running, or else the last one.
    pub(in crate::controller) fn defragmentation(&self) -> Option<&Operation> {
        self.latest(defragment::NAME)
    }

    /// Does the same for any kind.
    pub(in crate::controller) fn latest(&self, kind: &str) -> Option<&Operation> {
        let all = || self.records.iter().filter(|operation| operation.kind == kind);
        all().find(|operation| operation.is_active()).or_else(|| all().next_back())
    }

    /// Whether one is running that is neither a restart, which counts as an update, nor a snapshot, which disrupts nothing.
    pub(in crate::controller) fn is_maintaining(&self) -> bool {
        let mut running = self.active().filter(|operation| operation.is(State::InProgress));
        running.any(|operation| ![restart::NAME, snapshot::NAME].contains(&operation.kind.as_str()))
    }
}

/// Returns how an operation ends that must not go on.
fn reason_to_stop(
    kind: &dyn Kind,
    observed: &Observed<'_>,
    operation: &Operation,
    is_withdrawn: bool,
) -> Option<(State, Fault)> {
    if kind.committed(operation).is_some() {
        return check_running(kind, observed.etcd).err().map(|fault| (State::Failed, fault));
    }
    if is_withdrawn {
        return Some((State::Cancelled, Fault::new("ERR_CANCELLED", "was cancelled".to_owned())));
    }
    let state = if operation.is(State::Pending) { State::Rejected } else { State::Failed };
    admit(kind, observed.etcd).err().map(|fault| (state, fault))
}

fn is_at_work(observed: &Observed<'_>, operation: &Operation) -> bool {
    let mut open = observed.pods.iter().filter_map(Pod::open_task);
    open.any(|occasion| occasion.starts_with(&operation.occasion()))
}

fn holds_request_of(pod: &Pod, operation: &Operation) -> bool {
    let mut occasions = pod.task_requested.iter().chain(&pod.snapshot_requested);
    occasions.any(|occasion| occasion.starts_with(&operation.occasion()))
}

fn time(moment: Timestamp) -> String {
    format!("{moment:.0}")
}

impl Operation {
    fn say(&mut self, message: &str) {
        self.message = escaped(&shortened(message, MESSAGE_MAX));
    }

    /// Sets the deadline after progress.
    fn renew(&mut self, now: Timestamp, seconds: Option<u64>) {
        let seconds =
            i32::try_from(seconds.unwrap_or_else(|| self.timeout_seconds.into())).unwrap_or(i32::MAX);
        let deadline = now.checked_add(SignedDuration::from_secs(seconds.into())).unwrap_or(Timestamp::MAX);
        self.deadline = Some(time(deadline));
    }

    fn enter(&mut self, stage: &Stage, now: Timestamp) {
        if (self.stage.as_deref(), &self.member) != (Some(stage.name), &stage.member) {
            self.renew(now, stage.seconds);
        }
        State::InProgress.name().clone_into(&mut self.state);
        self.started_at.get_or_insert_with(|| time(now));
        (self.stage, self.member) = (Some(stage.name.to_owned()), stage.member.clone());
        self.member_id = stage.removes.map(|id| id.to_string()).or_else(|| self.member_id.take());
        self.claim_uid = stage.deletes.clone().or_else(|| self.claim_uid.take());
        self.cluster_id = stage.prepares.map(|id| id.to_string()).or_else(|| self.cluster_id.take());
        self.replicas = stage.replicas.or(self.replicas);
        self.say(&stage.message);
    }

    fn note(&mut self, result: OperationResult, now: Timestamp) {
        self.results
            .push(OperationResult { message: escaped(&shortened(&result.message, MESSAGE_MAX)), ..result });
        self.member = None;
        self.renew(now, None);
    }

    fn end(&mut self, state: State, message: &str, now: Timestamp) {
        state.name().clone_into(&mut self.state);
        (self.ended_at, self.deadline, self.member) = (Some(time(now)), None, None);
        self.say(message);
    }

    fn fail(&mut self, state: State, fault: &Fault, now: Timestamp) {
        self.code = Some(fault.code.to_owned());
        self.end(state, &fault.message, now);
    }
}
