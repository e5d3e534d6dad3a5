//! `replaceVolumes`: the members move to volumes of the spec's class and size, one at a time. A
//! spare member joins first, so the cluster never has fewer voters than before, and a class that
//! provides no volume does no harm. `rescueVolumes` does the same for the members whose PVCs are
//! deleted.
//!
//! | stage | what happens |
//! |---|---|
//! | `Renew` | the StatefulSet gets the template for the new PVCs |
//! | `Spare` | a spare member joins, or the next member to move is chosen |
//! | `Remove`, `Join` | the chosen member is removed, its PVC is deleted, and the member joins on a new PVC |
//! | `Retire` | the spare member leaves, and its PVC is deleted |

use std::ops::ControlFlow;

use jiff::SignedDuration;
use serde::Deserialize;

use super::kind::{NOT_READY, Next, OperationError, OperationKind, StageEntry, why_no_voter};
use super::replace_member::{ReplaceMember, await_handshake, is_removed};
use crate::base::member::{MemberId, Role, WaitReason};
use crate::controller::change::objects::renewed_set;
use crate::controller::etcd::Etcd;
use crate::controller::observe::membership::has_quorum;
use crate::controller::observe::replacement::{REPLACE_VOLUMES, is_under_way, needs_spare};
use crate::controller::observe::{CORRUPT, Inputs, NOSPACE, Observed, Pod};
use crate::controller::plan::{Cost, Priority, Proposal, Write};
use crate::etcd::Operation;
use crate::etcd::operation::OpStage;

pub(super) const NAME: &str = REPLACE_VOLUMES;

/// How long a storage class may take to provide the spare member's volume.
const PROVIDED_WITHIN: SignedDuration = SignedDuration::from_mins(10);
/// How long a removed member has to join again. The spare member stays meanwhile.
const REJOIN_SECONDS: u64 = 24 * 3600;

#[derive(Debug, Deserialize)]
pub(super) struct ReplaceVolumes {}

impl OperationKind for ReplaceVolumes {
    fn describe(&self) -> String {
        "a spare member joins, each member moves to a new volume and its former PVC is deleted, \
         and the spare one leaves"
            .to_owned()
    }

    fn admit(&self, etcd: &Etcd, _: u32) -> Result<(), OperationError> {
        let message = "spec.replaceVolumes isn't set, which allows the deletion of PVCs";
        if etcd.spec.replace_volumes {
            Ok(())
        } else {
            Err(OperationError::new(NOT_READY, message))
        }
    }

    fn committed(&self, operation: &Operation) -> Option<String> {
        committed(operation)
    }

    fn next(&self, observed: &Observed, operation: &Operation, earlier: &[Operation]) -> Next {
        if let Some(wait) = await_earlier(earlier) {
            return wait;
        }

        let stage = operation.stage().unwrap_or(OpStage::Renew);
        if stage == OpStage::Retire {
            return retire_spare(observed, operation);
        }
        if stage == OpStage::Renew
            && let Some(wait) = why_cannot_begin(observed)
        {
            return Next::Waits(wait);
        }

        // The next two steps can also follow `Renew`, since the spec may change again meanwhile.
        let same_stage = |message| StageEntry::new(stage, operation.member.clone(), message);
        if let Some(next) = renew_stateful_set(observed, same_stage)
            .or_else(|| delete_unbound_claim(observed, same_stage))
        {
            return next;
        }
        if stage == OpStage::Renew && !observed.wants_other_volumes() {
            return Next::Succeeded("all volumes are as the spec wants them".to_owned());
        }
        move_members(observed, operation, |pod| observed.claim_to_replace(&pod.name).is_some())
    }
}

#[derive(Debug, Deserialize)]
pub(super) struct RescueVolumes {}

impl OperationKind for RescueVolumes {
    fn describe(&self) -> String {
        "each member whose PVC is deleted leaves the cluster, and joins again on a new volume. \
         With fewer than three members, a spare one joins first, and leaves afterwards"
            .to_owned()
    }

    fn committed(&self, operation: &Operation) -> Option<String> {
        committed(operation)
    }

    fn next(&self, observed: &Observed, operation: &Operation, earlier: &[Operation]) -> Next {
        if let Some(wait) = await_earlier(earlier) {
            return wait;
        }
        match operation.stage() {
            Some(OpStage::Retire) => retire_spare(observed, operation),
            None if let Some(next) = before_rescue(observed) => next,
            _ => move_members(observed, operation, |pod| {
                observed.on_deleted_claims().any(|other| other.ordinal == pod.ordinal)
            }),
        }
    }
}

/// Ends a rescue that has nothing to move or no quorum, or makes it wait. Returns `None` if the
/// rescue can begin.
fn before_rescue(observed: &Observed) -> Option<Next> {
    let Some(why) = observed.explain_deleted_claims() else {
        return Some(match explain_lost_data(&observed.inputs) {
            Some(why) => Next::Failed(OperationError::new(
                NOT_READY,
                format!("no deleted PVC has data left to move; {why}"),
            )),
            None => Next::Succeeded("no member's PVC is deleted".to_owned()),
        });
    };
    if !has_quorum(observed) {
        return Some(Next::Failed(OperationError::new(NOT_READY, why)));
    }

    why_incomplete(observed).map(Next::Waits)
}

fn explain_lost_data(inputs: &Inputs) -> Option<String> {
    inputs.pods.iter().find(|pod| pod.wait_reason() == Some(WaitReason::DataLost))?.waits_for()
}

fn committed(operation: &Operation) -> Option<String> {
    let is_moving = operation.is_at(&[OpStage::Remove, OpStage::Join]);
    is_moving.then(|| "a member is being moved, and has to join again".to_owned())
}

fn describe_success(operation: &Operation) -> String {
    let who =
        if operation.kind == NAME { "all members" } else { "the members whose PVCs were deleted" };
    format!("{who} have moved to new volumes")
}

fn await_earlier(earlier: &[Operation]) -> Option<Next> {
    let first = earlier.iter().find(|other| is_under_way(other))?;
    Some(Next::Waits(format!("{} is carried out first", first.title())))
}

/// Moves the selected members, one after the other. The operation returns to the stage `Spare`
/// after each member.
fn move_members(
    observed: &Observed,
    operation: &Operation,
    is_selected: impl Fn(&Pod) -> bool,
) -> Next {
    match operation.stage().filter(|stage| *stage != OpStage::Renew) {
        Some(OpStage::Spare) => choose_next_member(observed, operation, is_selected),
        Some(stage) if let Some(next) = move_member(observed, operation, stage) => next,
        _ => Next::Enter(StageEntry::for_cluster(
            OpStage::Spare,
            "the next member is chosen".to_owned(),
        )),
    }
}

/// Says why no volume is replaced yet: the cluster is incomplete, or a change of the image waits.
fn why_cannot_begin(observed: &Observed) -> Option<String> {
    why_incomplete(observed)
        .or_else(|| crate::controller::change::image::next(observed).message().map(str::to_owned))
}

fn why_incomplete(observed: &Observed) -> Option<String> {
    if observed.inputs.etcd.spec.replicas == 0 {
        return Some("no spare member joins while spec.replicas is 0".to_owned());
    }
    let is_incomplete = observed.cluster_record.is_none()
        || observed.inputs.succession().is_some()
        || observed.inputs.is_joining();
    is_incomplete.then(|| "the cluster isn't complete yet".to_owned())
}

/// Recreates the StatefulSet with the template for the new PVCs, since Kubernetes doesn't let that
/// template change.
fn renew_stateful_set(
    observed: &Observed,
    same_stage: impl Fn(String) -> StageEntry,
) -> Option<Next> {
    let Some(set) = observed.inputs.stateful_set().filter(|set| !set.is_terminating) else {
        return Some(Next::Waits("the StatefulSet is being renewed".to_owned()));
    };
    let has_outdated_claim_template = set
        .as_set()
        .is_some_and(|set| observed.creates_other_claims(set, |size, wanted| size != wanted));
    if !has_outdated_claim_template {
        return None;
    }

    Some(match renewed_set(observed) {
        Ok(successor) => {
            let write = Write::OrphanPods { uid: set.uid.clone(), successor };
            Next::EnterAndWrite(
                same_stage("the StatefulSet is renewed, without a restart".to_owned()),
                write,
            )
        }
        Err(wait) => wait.into(),
    })
}

/// Deletes a PVC that has never got a volume, and doesn't fit the spec any more.
fn delete_unbound_claim(
    observed: &Observed,
    same_stage: impl Fn(String) -> StageEntry,
) -> Option<Next> {
    observed.inputs.pods.iter().filter(|pod| !pod.is_running).find_map(|pod| {
        let claim =
            observed.claim_to_replace(&pod.name).filter(|claim| claim.capacity.is_none())?;
        let write =
            Write::DeleteClaim { claim: claim.into(), pod: Some(pod.into()), by_force: false };
        Some(Next::EnterAndWrite(
            same_stage(format!("the PVC {} has no volume, and is created again", claim.name)),
            write,
        ))
    })
}

/// Returns `Continue` with the spare member's pod once that member votes. Until then, returns
/// `Break` with the operation's next step. The spare member has the highest ordinal.
fn await_spare(observed: &Observed) -> ControlFlow<Next, &Pod> {
    let inputs = &observed.inputs;
    let last = observed.target.members.saturating_sub(1);
    let spare = inputs.etcd.member(last);
    let pod = inputs.pod(last);
    if let Some(ready) = pod.filter(|pod| pod.proves_quorum()) {
        return ControlFlow::Continue(ready);
    }

    let why = why_no_voter(observed, &spare);
    if let Some(pod) = pod
        && let Some(claim) = &pod.claim
        && claim.capacity.is_none()
        && let Some(since) = pod.created
    {
        let hint = claim.hint(&inputs.etcd.namespace);
        let why = format!("the spare member has no volume, and no other is moved: {why}; {hint}");
        if inputs.now.duration_since(since) >= PROVIDED_WITHIN {
            return ControlFlow::Break(Next::Failed(OperationError::new("ERR_NO_VOLUME", why)));
        }
        return ControlFlow::Break(Next::Enter(StageEntry::new(OpStage::Spare, Some(spare), why)));
    }

    let message = format!("the spare member joins: {why}");
    ControlFlow::Break(Next::Enter(StageEntry::new(OpStage::Spare, Some(spare), message)))
}

/// Proposes to remove the next selected member, once the spare member votes. If none is left,
/// retires the spare member.
fn choose_next_member(
    observed: &Observed,
    operation: &Operation,
    is_selected: impl Fn(&Pod) -> bool,
) -> Next {
    let inputs = &observed.inputs;
    let etcd = &inputs.etcd;
    let spare = if needs_spare(etcd, operation) {
        match await_spare(observed) {
            ControlFlow::Continue(spare) => Some(spare),
            ControlFlow::Break(step) => return step,
        }
    } else {
        None
    };

    let to_move = inputs.pods.iter().filter(|pod| !observed.is_to_leave(pod) && is_selected(pod));
    let is_spare = |pod: &Pod| spare.is_some_and(|spare| spare.ordinal == pod.ordinal);
    // The highest rank moves first: a member that is down, then the spare member, then the other
    // followers, and the leader last. The spare member itself is selected only if its own PVC has
    // to go too, as after another change of the spec.
    let rank =
        |pod: &&Pod| (!pod.is_ready, is_spare(pod), pod.role() != Some(Role::Leader), pod.ordinal);
    let Some(pod) = to_move.max_by_key(rank) else {
        // A member whose PVC isn't observed may still have to move.
        let lacks_claim =
            |ordinal: &u32| inputs.pod(*ordinal).is_none_or(|pod| pod.claim.is_none());
        if let Some(ordinal) = (0..observed.target.members).find(lacks_claim) {
            return Next::Waits(why_no_voter(observed, &etcd.member(ordinal)));
        }
        let Some(spare) = spare else { return Next::Succeeded(describe_success(operation)) };

        let member = Some(etcd.member(spare.ordinal));
        let stage = StageEntry::new(OpStage::Retire, member, "the spare member leaves".to_owned());
        return Next::Enter(StageEntry { deletes: spare.claim_uid().cloned(), ..stage });
    };
    if let Some(alarm) = [CORRUPT, NOSPACE].into_iter().find(|alarm| inputs.has_alarm(alarm)) {
        return Next::Waits(format!(
            "no member could join again while {alarm} is raised: see the condition Writable"
        ));
    }
    if let Some(wait) = await_handshake(observed, pod) {
        return wait;
    }

    match inputs.member_id(pod.ordinal) {
        Some(id) => match remove(observed, pod.ordinal, id) {
            // The record gets the PVC's UID before the member leaves, and keeps it from then on.
            Next::Propose(stage, proposal) => {
                Next::Propose(StageEntry { deletes: pod.claim_uid().cloned(), ..stage }, proposal)
            }
            next => next,
        },
        None => Next::Waits(why_no_voter(observed, &etcd.member(pod.ordinal))),
    }
}

/// Proposes a member's removal as `replaceMember` does, or says what it waits for.
fn remove(observed: &Observed, ordinal: u32, id: MemberId) -> Next {
    let member = observed.inputs.etcd.member(ordinal);
    ReplaceMember::with_new_volume(member).remove(observed, ordinal, id)
}

/// Goes on with the member that is being moved. Returns `None` once the member is back, or isn't
/// wanted any more.
fn move_member(observed: &Observed, operation: &Operation, stage: OpStage) -> Option<Next> {
    let member = operation.member.as_ref()?;
    let former = operation.member_id.as_ref()?.parse().ok()?;
    let ordinal = observed
        .inputs
        .etcd
        .ordinal(member)
        .filter(|ordinal| *ordinal < observed.target.members)?;
    let joins = |message| {
        StageEntry::new(OpStage::Join, Some(member.clone()), message).within(REJOIN_SECONDS)
    };

    if stage == OpStage::Remove {
        return Some(if is_removed(observed, ordinal, former) {
            Next::Enter(joins(format!("{member} has left the cluster")))
        } else {
            remove(observed, ordinal, former)
        });
    }

    let pod = observed.inputs.pod(ordinal);
    let has_new_id = |pod: &Pod| pod.member_id().is_some_and(|id| id != former);

    // Only the recorded PVC is known to hold nothing that the cluster needs.
    let is_on_former_claim =
        |pod: &&Pod| pod.claim_uid() == operation.claim_uid.as_ref() && !has_new_id(pod);
    if let Some(pod) = pod.filter(is_on_former_claim)
        && let Some(claim) = &pod.claim
    {
        let by_force = observed.inputs.lost_node(pod).is_some();
        let write = Write::DeleteClaim { claim: claim.into(), pod: Some(pod.into()), by_force };
        let message = format!("{member} has left the cluster, and its PVC is deleted");
        return Some(Next::EnterAndWrite(joins(message), write));
    }

    // The pod still runs on a volume whose PVC is gone, or whose name another PVC has. Only a new
    // pod gets a PVC that lasts.
    if let Some(pod) = pod
        && pod.claim.is_none()
        && pod.has_deleted_claim()
        && !pod.is_terminating
        && !has_new_id(pod)
    {
        let restart = Write::restart(pod, "its PVC is gone");
        let message = format!("{member} has left the cluster, and its pod is replaced");
        return Some(Next::Propose(
            joins(message),
            Proposal::new(restart, Cost::Nothing, Priority::Repair),
        ));
    }

    let is_back = pod.is_some_and(|pod| has_new_id(pod) && pod.proves_quorum());
    if is_back {
        return None;
    }

    let message = format!("{member} joins again: {}", why_no_voter(observed, member));
    Some(Next::Enter(joins(message)))
}

/// Waits until the spare member and its pod are gone, and then deletes its PVC.
fn retire_spare(observed: &Observed, operation: &Operation) -> Next {
    let inputs = &observed.inputs;
    let done = || Next::Succeeded(describe_success(operation));
    let ordinal = operation.member.as_ref().and_then(|member| inputs.etcd.ordinal(member));
    // If `spec.replicas` was raised meanwhile, the spare member stays as an ordinary member.
    let Some(ordinal) = ordinal.filter(|ordinal| *ordinal >= observed.target.members) else {
        return done();
    };
    if ordinal < observed.target.pods || inputs.pod(ordinal).is_some() {
        return Next::Waits(
            "the spare member leaves: see the condition ScaleOperationComplete".to_owned(),
        );
    }
    let Some(claim) = inputs.claims.get(&inputs.etcd.pod_name(ordinal)) else {
        return done();
    };
    if Some(&claim.uid) != operation.claim_uid.as_ref() {
        return done();
    }

    let message = "the spare member's PVC is deleted".to_owned();
    let stage = StageEntry::new(OpStage::Retire, operation.member.clone(), message);
    Next::EnterAndWrite(
        stage,
        Write::DeleteClaim { claim: claim.into(), pod: None, by_force: false },
    )
}
