//! Derives Kubernetes events from the changes between the stored and the next status, and from the
//! planned writes.

use crate::base::member::{Task, WaitReason};
use crate::controller::change::deletion::orphaned_members;
use crate::controller::change::growth::growth;
use crate::controller::kind::Kind;
use crate::controller::observe::membership::{LEARNER, has_vote};
use crate::controller::observe::{Inputs, Observed};
use crate::controller::plan::{Mechanism, Plan, Write};
use crate::controller::render::claim_name;
use crate::etcd::operation::OpState;
use crate::etcd::{
    ALLOW_QUORUM_LOSS, ConditionStatus, ConditionType, Operation, OwnedCondition,
    OwnedMemberStatus, OwnedStatus,
};

/// One event about an Etcd.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct EtcdEvent {
    /// The reason, in one word.
    pub reason: String,
    /// The message.
    pub text: String,
    /// Whether the event is a warning.
    pub is_warning: bool,
    /// What the controller did, in one word.
    pub action: &'static str,
    /// The member that the event is about, which names the related pod.
    pub member: Option<String>,
    /// The write that the event announces. It is published only once that write has succeeded.
    pub write: Option<Write>,
}

/// Conditions that cause an event when their status changes.
const CONDITIONS: [ConditionType; 9] = [
    ConditionType::Autoscaling,
    ConditionType::Bootstrapped,
    ConditionType::ClusterIdMismatch,
    ConditionType::Left,
    ConditionType::Ready,
    ConditionType::ScaleOperationComplete,
    ConditionType::Stalled,
    ConditionType::Supported,
    ConditionType::Writable,
];

/// Conditions of a migration, which cause an event when they appear or their reason changes.
const MIGRATION_CONDITIONS: [ConditionType; 2] =
    [ConditionType::MembersAgree, ConditionType::SourcesLeft];

/// Longest text of an event, in bytes. The API server takes 1,024, in which escaped characters
/// count.
const TEXT_MAX: usize = 900;

/// Lists the events of one reconciliation. `after` is the status that it writes.
pub(crate) fn events(observed: &Observed, after: &OwnedStatus, plan: &Plan) -> Vec<EtcdEvent> {
    let inputs = &observed.inputs;
    let before = &inputs.etcd.status;
    let mut all = Vec::new();
    all.extend(CONDITIONS.into_iter().filter_map(|kind| condition_changed(before, after, kind)));
    all.extend(
        MIGRATION_CONDITIONS.into_iter().filter_map(|kind| reason_changed(before, after, kind)),
    );
    for member in &after.members {
        let known = before.members.iter().find(|known| known.name == member.name);
        all.extend(member_changed(known, member));
    }

    for member in &before.members {
        let is_gone = after.members.iter().all(|other| other.name != member.name);
        if is_gone && !inputs.etcd.is_terminating {
            all.push(departed_event(inputs, after, &member.name));
        }
    }

    all.extend(bootstrap_started(before, after));
    all.extend(origin_changed(before, after));
    for error in after.last_errors.iter().filter(|error| !before.last_errors.contains(error)) {
        all.push(EtcdEvent::new(&error.code, "Reconcile", error.description.clone()).warning());
    }

    all.extend(
        after.operations.iter().filter_map(|operation| operation_changed(before, operation)),
    );
    all.extend(
        plan.writes().iter().filter_map(|write| Some(event_for_write(write)?.after_write(write))),
    );
    all.extend(growth_requested(observed, plan));
    all.extend(quorum_given_up(inputs, plan));
    all.into_iter().map(EtcdEvent::cut).collect()
}

/// Returns the event about an origin that is new in the status.
fn origin_changed(before: &OwnedStatus, after: &OwnedStatus) -> Option<EtcdEvent> {
    if after.data_origin == before.data_origin {
        return None;
    }

    let origin = after.data_origin.as_ref()?;
    Some(EtcdEvent::new(
        "DataOrigin",
        "Record",
        format!("cluster {}: {}", origin.cluster_id, origin.message),
    ))
}

fn bootstrap_started(before: &OwnedStatus, after: &OwnedStatus) -> Option<EtcdEvent> {
    if after.bootstrap_attempt == before.bootstrap_attempt {
        return None;
    }

    let attempt = after.bootstrap_attempt?;
    let text = format!("attempt {attempt} to bootstrap a cluster starts, since no member has data");
    Some(EtcdEvent::new("BootstrapStarted", "Bootstrap", text))
}

fn growth_requested(observed: &Observed, plan: &Plan) -> Option<EtcdEvent> {
    if !plan.is_unfinished(Mechanism::Growth) {
        return None;
    }

    // Only `next` gets an event. The plan also repeats the requests that were rejected.
    let (pod, claim) = growth(observed).next?;
    let size = observed.target.storage_capacity.as_text();
    let text = format!("the volume of {} is to grow from {} to {size}", pod.name, claim.requested);
    let grows = |write: &&Write| matches!(write, Write::GrowVolume { ordinal, .. } if *ordinal == pod.ordinal);
    let write = plan.writes().iter().find(grows)?;
    Some(
        EtcdEvent::new("VolumeGrowthRequested", "Update", text).about(&pod.name).after_write(write),
    )
}

fn quorum_given_up(inputs: &Inputs, plan: &Plan) -> Option<EtcdEvent> {
    // Tie the event to the deletion of the StatefulSet, which stops the members, and happens once.
    let deletes_pods =
        |write: &&Write| matches!(write, Write::Delete { kind: Kind::StatefulSet, .. });
    let write = plan.writes().iter().find(deletes_pods)?;

    let members = orphaned_members(inputs)?;
    let text = format!(
        "the quorum is given up: {members} stay in the cluster's list as dead members; if the \
         cluster lives on, remove each: etcdctl member remove ID"
    );
    Some(EtcdEvent::new("QuorumGivenUp", "Leave", text).warning().after_write(write))
}

impl EtcdEvent {
    pub(crate) fn new(reason: &str, action: &'static str, text: String) -> Self {
        Self {
            reason: reason.to_owned(),
            text,
            is_warning: false,
            action,
            member: None,
            write: None,
        }
    }

    /// Returns the event about an operation that has reached a state, or `None` while it is queued.
    pub(crate) fn of_operation(state: OpState, text: String) -> Option<Self> {
        let reason = match state {
            OpState::Pending => return None,
            OpState::InProgress => "OperationStarted".to_owned(),
            ended => format!("Operation{}", ended.name()),
        };
        let is_warning = matches!(state, OpState::Failed | OpState::Rejected);
        Some(Self { is_warning, ..Self::new(&reason, "Operate", text) }.cut())
    }

    pub(crate) fn warning(self) -> Self {
        Self { is_warning: true, ..self }
    }

    fn about(self, member: &str) -> Self {
        Self { member: Some(member.to_owned()), ..self }
    }

    fn after_write(self, write: &Write) -> Self {
        Self { write: Some(write.clone()), ..self }
    }

    /// Keeps the beginning of a long text.
    pub(crate) fn cut(mut self) -> Self {
        if self.text.len() > TEXT_MAX {
            self.text.truncate(self.text.floor_char_boundary(TEXT_MAX - '…'.len_utf8()));
            self.text.push('…');
        }
        self
    }
}

fn condition_changed(
    before: &OwnedStatus,
    after: &OwnedStatus,
    kind: ConditionType,
) -> Option<EtcdEvent> {
    let now: &OwnedCondition = after.find(kind)?;
    let then = before.find(kind).map(|condition| condition.status.as_str());
    let is_bad = now.is_bad();

    // A condition that appears, and `Stalled` at any time, cause an event only with a bad status.
    let has_changed = then != Some(&now.status);
    let must_be_bad = then.is_none() || kind == ConditionType::Stalled;
    let is_news = has_changed && (is_bad || !must_be_bad);

    // These three are `False` while members join or leave, which is no cause for a warning.
    let is_warning = is_bad
        && ![
            ConditionType::Bootstrapped,
            ConditionType::Left,
            ConditionType::ScaleOperationComplete,
        ]
        .contains(&kind);
    is_news.then(|| condition_event(kind, now, is_warning))
}

fn reason_changed(
    before: &OwnedStatus,
    after: &OwnedStatus,
    kind: ConditionType,
) -> Option<EtcdEvent> {
    let now = after.find(kind)?;
    if before.find(kind).is_some_and(|then| then.reason == now.reason) {
        return None;
    }

    Some(condition_event(kind, now, now.status != ConditionStatus::True))
}

fn condition_event(kind: ConditionType, condition: &OwnedCondition, is_warning: bool) -> EtcdEvent {
    let text = format!("{kind} is {}: {}", condition.status, condition.message);
    EtcdEvent { is_warning, ..EtcdEvent::new(&condition.reason, "Observe", text) }
}

fn operation_changed(before: &OwnedStatus, operation: &Operation) -> Option<EtcdEvent> {
    let is_known = before
        .operations
        .iter()
        .any(|known| known.id == operation.id && known.state == operation.state);
    if is_known {
        return None;
    }

    let state = OpState::read(&operation.state)?;
    EtcdEvent::of_operation(state, format!("{}: {}", operation.title(), operation.message))
}

fn member_changed(
    before: Option<&OwnedMemberStatus>,
    member: &OwnedMemberStatus,
) -> Option<EtcdEvent> {
    // The id on a volume with foreign data isn't this member's, so don't announce it as added.
    if member.reason == WaitReason::ForeignData.to_string() {
        return None;
    }

    let name = &member.name;
    let id = member.id.as_deref().unwrap_or_default();
    if before.is_none_or(|before| before.id != member.id) {
        // The first report may have an id and no role yet.
        let text = match &member.role {
            Some(role) => format!("{name} is a {} with id {id}", role.to_lowercase()),
            None => format!("{name} has id {id} in the cluster's member list"),
        };
        return Some(EtcdEvent::new("MemberAdded", "Join", text).about(name));
    }

    let was_learner = before.is_some_and(|before| before.role.as_deref() == Some(LEARNER));
    if !was_learner || !has_vote(member) {
        return None;
    }
    Some(EtcdEvent::new("MemberPromoted", "Join", format!("{name} ({id}) votes")).about(name))
}

/// Returns the event about a member that has left. Names the command that deletes the PVC only
/// after a scale-in, while the other members serve. When a cluster is replaced, all members leave
/// the status, and one volume has the only copy of the new cluster.
fn departed_event(inputs: &Inputs, after: &OwnedStatus, member: &str) -> EtcdEvent {
    let etcd = &inputs.etcd;
    let others_serve = inputs.succession().is_none()
        && etcd.spec.replicas > 0
        && after.holds(ConditionType::Ready);
    let text = match etcd.ordinal(member) {
        Some(ordinal) if others_serve && ordinal >= etcd.spec.replicas => format!(
            "{member} has left the cluster. Its volume stays, and is used again if you scale out. \
             To delete it: kubectl delete pvc {} -n {}",
            claim_name(etcd, &etcd.pod_name(ordinal)),
            etcd.namespace
        ),
        _ => format!("{member} has left the cluster"),
    };
    EtcdEvent::new("MemberLeft", "Leave", text).about(member)
}

fn event_for_write(write: &Write) -> Option<EtcdEvent> {
    Some(match write {
        Write::RecordCluster(cluster) => {
            EtcdEvent::new("ClusterRecorded", "Record", format!("the cluster has id {cluster}"))
        }
        Write::ReplacePod { pod, because } => {
            EtcdEvent::new("PodReplaced", "Update", format!("{} is replaced: {because}", pod.name))
                .about(&pod.name)
        }
        Write::ResizePod { pod, .. } => {
            let text = format!("{} gets its new CPU and memory while it runs", pod.name);
            EtcdEvent::new("PodResized", "Update", text).about(&pod.name)
        }
        Write::RequestRemoval(pod, request) => {
            let text = format!("{} ({}) is asked to leave the cluster", pod.name, request.member);
            EtcdEvent::new("RemovalRequested", "Leave", text).about(&pod.name)
        }
        Write::RequestEviction(pod, request) => {
            let text =
                format!("{} is asked to remove {} ({})", pod.name, request.name, request.member);
            EtcdEvent::new("EvictionRequested", "Leave", text).about(&pod.name)
        }
        Write::RequestTask(pod, request) => {
            let what = match request.task {
                Task::Defragment { .. } => "defragment its database",
                Task::Lead => "lead the cluster",
                _ => return None,
            };
            let text = format!("{} is asked to {what}", pod.name);
            EtcdEvent::new("TaskRequested", "Update", text).about(&pod.name)
        }
        Write::CreateOpsTask(task) => {
            let text = format!("a full snapshot is taken first: EtcdOpsTask {task}");
            EtcdEvent::new("SnapshotRequested", "Update", text)
        }
        Write::RevokeBootstrap(pod) => {
            let text =
                format!("{} must not use its bootstrap permit: a new attempt follows", pod.name);
            EtcdEvent::new("BootstrapRevoked", "Bootstrap", text).about(&pod.name)
        }
        Write::ClearQuorumLossPermission => {
            let text = format!("the annotation {ALLOW_QUORUM_LOSS} was used, and is removed");
            EtcdEvent::new("QuorumLossAllowed", "Update", text)
        }
        Write::DeleteClaim { claim, .. } => {
            EtcdEvent::new("ClaimDeleted", "Update", format!("the PVC {} is deleted", claim.name))
        }
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_event_keeps_its_beginning() {
        let event = EtcdEvent::new("Failed", "Reconcile", "拒".repeat(450)).cut();
        assert_eq!(event.text, "拒".repeat(299) + "…");
    }
}
