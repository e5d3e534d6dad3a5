//! What a kind of operation has to decide, and what kinds share.

use crate::base::member::{ClusterId, MemberId};
use crate::controller::etcd::Etcd;

use crate::controller::observe::{Inputs, Observed, Pod};
use crate::controller::plan::{Progress, Proposal, Write};
use crate::controller::way_out::{Stall, WayOut};
use crate::etcd::operation::OpStage;
use crate::etcd::{ConditionType, Operation, OperationResult};

/// Code of a request for a member that the Etcd doesn't have.
pub(crate) const NO_MEMBER: &str = "ERR_NO_SUCH_MEMBER";
/// Code of a request that the Etcd is in no state for.
pub(super) const NOT_READY: &str = "ERR_ETCD_NOT_READY";
/// Code of a request that would affect the members of others.
pub(super) const SHARED: &str = "ERR_SHARED_CLUSTER";
/// Code of a task that a member has failed at.
pub(super) const MEMBER_FAILED: &str = "ERR_MEMBER_FAILED";

/// The parameters of one kind of operation, with that kind's decisions. All decisions are pure.
pub(super) trait OperationKind {
    /// Says what will happen, for a person.
    fn describe(&self) -> String;

    /// Whether the operation replaces the present cluster by a new cluster. Such an operation wakes
    /// a hibernated Etcd.
    fn is_succession(&self) -> bool {
        false
    }

    /// Checks that the operation is possible with `pods` pods. The check is repeated for as long as
    /// the operation can be cancelled.
    fn admit(&self, _etcd: &Etcd, _pods: u32) -> Result<(), OperationError> {
        Ok(())
    }

    /// Decides the next step. `earlier` are the operations that were requested before `operation`.
    fn next(&self, observed: &Observed, operation: &Operation, earlier: &[Operation]) -> Next;

    /// Says why the operation can't be cancelled any more. It is then *committed*, which has
    /// nothing to do with raft.
    fn committed(&self, _operation: &Operation) -> Option<String> {
        None
    }

    /// Whether the step that has committed the operation may still turn out to have had no effect,
    /// as a request to remove a member that no agent carries out.
    fn is_commit_uncertain(&self, _operation: &Operation) -> bool {
        false
    }

    /// Whether the committing step has had no effect, so that the operation can be cancelled after
    /// all.
    fn has_had_no_effect(&self, _observed: &Observed, _operation: &Operation) -> bool {
        false
    }

    /// Returns the failure of an operation that has reached its deadline while it waited for
    /// `wait`.
    fn expired(&self, _observed: &Observed, wait: &str) -> OperationError {
        OperationError::new(
            "ERR_DEADLINE_EXCEEDED",
            format!("no progress until its deadline: {wait}"),
        )
    }
}

/// What is next in an operation.
pub(super) enum Next {
    /// The operation has succeeded, with this message.
    Succeeded(String),
    Failed(OperationError),
    /// Nothing can be done now. The text says what the operation waits for.
    Waits(String),
    /// The operation waits for something that probably needs a person.
    Stalled(Stall),
    /// A member has a result, which is added to the operation's record. Then `next` is called
    /// again.
    Note(OperationResult),
    /// The operation enters a stage, or stays in it, without asking the gate.
    Enter(StageEntry),
    /// Like `Enter`, with a write that takes no voter away.
    EnterAndWrite(StageEntry, Write),
    /// The operation stores a parameter for later stages, by name and value. It goes on in the next
    /// reconciliation.
    Remember(&'static str, String),
    /// The operation enters a stage if the gate grants the proposal.
    Propose(StageEntry, Proposal),
}

impl From<Progress> for Next {
    fn from(wait: Progress) -> Self {
        match wait {
            Progress::Stalled(why) => Self::Stalled(why),
            wait => Self::Waits(wait.message().unwrap_or_default().to_owned()),
        }
    }
}

/// The entry into a stage. Each stage has its own deadline.
#[derive(Debug)]
pub(super) struct StageEntry {
    pub(super) name: OpStage,
    /// The member that the stage is about.
    pub(super) member: Option<String>,
    /// The member id that the stage removes from the cluster.
    pub(super) removes: Option<MemberId>,
    /// The UID of the PVC that the stage deletes.
    pub(super) deletes: Option<String>,
    /// The cluster that the stage prepares.
    pub(super) prepares: Option<ClusterId>,
    /// How many members run during a succession.
    pub(super) replicas: Option<u32>,
    /// The stage's time limit, if it differs from the operation's timeout.
    pub(super) seconds: Option<u64>,
    /// What happens in the stage.
    pub(super) message: String,
}

impl StageEntry {
    pub(super) const fn new(name: OpStage, member: Option<String>, message: String) -> Self {
        Self {
            name,
            member,
            removes: None,
            deletes: None,
            prepares: None,
            replicas: None,
            seconds: None,
            message,
        }
    }

    /// Returns the entry into a stage that is about no single member.
    pub(super) const fn for_cluster(name: OpStage, message: String) -> Self {
        Self::new(name, None, message)
    }

    /// Sets the stage's time limit.
    pub(super) fn within(self, seconds: u64) -> Self {
        Self { seconds: Some(seconds), ..self }
    }
}

/// Why an operation fails, or is rejected.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct OperationError {
    /// The error code, for programs. Where etcd-druid has a code for the same failure, the codes
    /// are equal.
    pub(crate) code: &'static str,
    pub(crate) message: String,
}

impl OperationError {
    pub(super) fn new(code: &'static str, message: impl Into<String>) -> Self {
        Self { code, message: message.into() }
    }

    /// Says with whom an Etcd shares its cluster, and what would happen to those members.
    pub(super) fn shared(etcd: &Etcd, others: &str, consequence: &str) -> Self {
        Self::new(SHARED, format!("{} shares its cluster with {others}, {consequence}", etcd.name))
    }
}

/// Checks the preconditions of every operation, and then the preconditions of this kind.
pub(super) fn admit(
    kind: &dyn OperationKind,
    etcd: &Etcd,
    pods: u32,
) -> Result<(), OperationError> {
    check_running(kind, etcd, pods)?;
    kind.admit(etcd, pods)
}

/// Checks that an Etcd is meant to have running members.
pub(super) fn check_running(
    kind: &dyn OperationKind,
    etcd: &Etcd,
    pods: u32,
) -> Result<(), OperationError> {
    if etcd.is_terminating {
        return Err(OperationError::new("ERR_GET_ETCD", format!("{} is being deleted", etcd.name)));
    }
    if pods == 0 && !kind.is_succession() {
        // An Etcd without wanted pods is `Ready` only until its members have stopped.
        let state = if etcd.status.holds(ConditionType::Ready) {
            "to hibernate"
        } else {
            "hibernated, and has no members now"
        };
        let message = format!("{} is {state}: set its spec.replicas", etcd.name);
        return Err(OperationError::new(NOT_READY, message));
    }

    Ok(())
}

/// Checks that the cluster has no voters of others.
pub(super) fn check_alone(etcd: &Etcd, consequence: &str) -> Result<(), OperationError> {
    let others = &etcd.status.other_voters;
    if others.is_empty() {
        Ok(())
    } else {
        Err(OperationError::shared(etcd, &others.join(", "), consequence))
    }
}

/// Returns the ordinal of a member that an Etcd has.
pub(super) fn ordinal(etcd: &Etcd, pods: u32, member: &str) -> Result<u32, OperationError> {
    if let Some(ordinal) = etcd.ordinal(member)
        && ordinal < pods
    {
        return Ok(ordinal);
    }

    let members: Vec<String> = (0..pods).map(|ordinal| etcd.member(ordinal)).collect();
    Err(OperationError::new(NO_MEMBER, format!("{member:?} is no member: {}", members.join(", "))))
}

/// Follows the task that members were given in a stage. Returns `None` if no member works on the
/// task, and all results are recorded.
pub(super) fn follow_task(
    observed: &Observed,
    operation: &Operation,
    stage: OpStage,
    request_id: &str,
) -> Option<Next> {
    let inputs = &observed.inputs;
    for pod in &inputs.pods {
        let Some(result) = pod.result_of(request_id) else { continue };
        let member = inputs.etcd.member(pod.ordinal);
        if operation.results_of(stage).all(|noted| noted.member != member) {
            let message = result.message.clone();
            let new = OperationResult {
                stage: stage.to_string(),
                member,
                message,
                failed: result.failed,
                last_term: result.last_entry.map(|entry| entry.term),
                last_index: result.last_entry.map(|entry| entry.index),
            };
            return Some(Next::Note(new));
        }
    }

    let pod = inputs.pods.iter().find(|pod| pod.open_task() == Some(request_id))?;
    if inputs.lost_node(pod).is_some() || pod.has_failing_disk() {
        return Some(Next::Failed(OperationError::new(
            MEMBER_FAILED,
            pod.waits_for().unwrap_or_default(),
        )));
    }
    Some(Next::Waits(describe_work(inputs, operation, stage)))
}

fn describe_work(inputs: &Inputs, operation: &Operation, stage: OpStage) -> String {
    let pod = operation.member.as_ref().and_then(|member| inputs.pod_of(member));
    let member = operation.member.as_deref().unwrap_or("a member");
    if let Some(step) = pod.and_then(|pod| pod.stamp().volume.preparing.as_ref()) {
        return format!("{member} {step}");
    }

    let wait = pod.and_then(Pod::waits_for);
    wait.unwrap_or_else(|| format!("{member} is at work: {}", stage.to_string().to_lowercase()))
}

/// Ends an operation with the result of its only task.
pub(super) fn end_with(result: &OperationResult) -> Next {
    let message = format!("{}: {}", result.member, result.message);
    if result.failed {
        Next::Failed(OperationError::new(MEMBER_FAILED, message))
    } else {
        Next::Succeeded(message)
    }
}

/// Lists the pods that can carry out a task for the whole cluster.
pub(super) fn available_pods(observed: &Observed) -> impl Iterator<Item = &Pod> {
    let is_able = |pod: &&Pod| pod.proves_quorum() && !pod.is_terminating && !pod.is_leaving();
    observed.inputs.pods.iter().filter(is_able).filter(|pod| !observed.is_to_leave(pod))
}

/// Whether no other member could give the data to a replaced member.
pub(super) const fn has_only_one_member(etcd: &Etcd, pods: u32) -> bool {
    pods == 1 && etcd.status.other_voters.is_empty()
}

/// Says why a member doesn't vote. If that needs a person, the text of a stall adds the way out.
pub(super) fn why_no_voter(observed: &Observed, member: &str) -> String {
    let inputs = &observed.inputs;
    let Some(pod) = inputs.pod_of(member) else { return format!("{member} has no pod") };
    let why = pod.waits_for().unwrap_or_else(|| format!("{member} is not ready"));
    if inputs.may_only_lack_room(pod) {
        return Stall::new(why, WayOut::check_requests(observed)).into();
    }

    // The kubelet may not have noticed the failing disk yet.
    let disk_fails = pod.stamp().volume.disk_fails && pod.role().is_none();
    let is_replaceable = !has_only_one_member(&inputs.etcd, observed.target.pods);
    if is_replaceable && (inputs.is_stranded(pod) || disk_fails) {
        return Stall::new(why, WayOut::replace(observed, pod)).into();
    }
    why
}
