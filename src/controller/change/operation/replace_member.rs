//! `replaceMember`: a member leaves the cluster, and joins again under a new id, with a copy of the
//! others' data.
//!
//! | stage | what happens |
//! |---|---|
//! | `Compare` | after the alarm `CORRUPT`: the other voters must have the same keys, or the wrong member was named |
//! | `Remove` | the member leaves, and sets its data aside. For a new volume, the data stays, and another member removes a member that is down |
//! | `ClearAlarm` | `CORRUPT` is cleared, since no member joins while the alarm is raised |
//! | `Join` | the member joins again. For a new volume, the PVC is deleted first: by a person, or with `deleteVolume` |

use jiff::SignedDuration;
use serde::Deserialize;

use super::kind::{
    NO_MEMBER, NOT_READY, Next, OperationError, OperationKind, StageEntry, available_pods,
    end_with, follow_task, has_only_one_member, ordinal, why_no_voter,
};
use crate::base::member::{EvictionRequest, MemberId, RemovalRequest, Task};
use crate::controller::change::tls::failed_handshake;
use crate::controller::etcd::Etcd;
use crate::controller::observe::membership::{has_quorum, is_down, member_lists_with_quorum};

use crate::controller::observe::{CORRUPT, Membership, NOSPACE, Observed, Pod};
use crate::controller::plan::{Cost, Priority, Proposal, Write};
use crate::controller::way_out::{Stall, WayOut};
use crate::etcd::Operation;
use crate::etcd::operation::OpStage;

pub(super) const NAME: &str = "replaceMember";

/// Seconds in which the voters hash their databases.
const COMPARE_SECONDS: u64 = 900;
/// How long an agent needs at most for a removal, including the time for its clients to move.
const REMOVED_WITHIN: SignedDuration = SignedDuration::from_mins(2);

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct ReplaceMember {
    member: String,
    /// Whether the member gets a new volume, for which a person deletes the PVC.
    #[serde(default)]
    new_volume: bool,
    /// Whether the member gets a new volume, for which the controller deletes the PVC.
    #[serde(default)]
    delete_volume: bool,
}

impl OperationKind for ReplaceMember {
    fn describe(&self) -> String {
        let member = &self.member;
        if self.delete_volume {
            format!(
                "{member} is removed from the cluster, its PVC and its pod are deleted, and it \
                 joins again on a new volume"
            )
        } else if self.new_volume {
            format!(
                "{member} is removed from the cluster, and joins again once you have deleted its \
                 PVC and its pod"
            )
        } else {
            format!(
                "{member} leaves the cluster, sets its data aside, and joins again with a copy of \
                 the others' data"
            )
        }
    }

    fn admit(&self, etcd: &Etcd, pods: u32) -> Result<(), OperationError> {
        ordinal(etcd, pods, &self.member)?;
        if has_only_one_member(etcd, pods) {
            let message = format!(
                "{} is this Etcd's only member, so no other could give it the data: scale out \
                 first, or restore a backup",
                self.member
            );
            return Err(OperationError::new(NOT_READY, message));
        }

        Ok(())
    }

    fn committed(&self, operation: &Operation) -> Option<String> {
        let has_begun = operation.member_id.is_some();
        has_begun
            .then(|| format!("the removal of {} has begun, and it has to join again", self.member))
    }

    fn is_commit_uncertain(&self, operation: &Operation) -> bool {
        operation.is_at(&[OpStage::Remove])
    }

    fn has_had_no_effect(&self, observed: &Observed, operation: &Operation) -> bool {
        let Some(id) = operation.member_id.as_deref().and_then(|id| id.parse().ok()) else {
            return true;
        };
        let Some(ordinal) = observed.inputs.etcd.ordinal(&self.member) else { return true };

        // Whether the stage began at least `REMOVED_WITHIN` ago. Its start isn't stored, but was
        // `timeout` before the deadline.
        let timeout = SignedDuration::from_secs(operation.timeout_seconds.into());
        let is_late = operation
            .deadline
            .as_ref()
            .is_some_and(|time| observed.inputs.is_older(time, REMOVED_WITHIN - timeout));
        let is_listed = member_lists_with_quorum(observed)
            .all(|list| list.iter().any(|member| member.id == id));
        is_late && has_quorum(observed) && is_listed && !is_removed(observed, ordinal, id)
    }

    fn next(&self, observed: &Observed, operation: &Operation, _: &[Operation]) -> Next {
        if observed.target.members == 0 {
            return Next::Waits("no member runs".to_owned());
        }

        let ordinal = ordinal(&observed.inputs.etcd, observed.target.pods, &self.member).ok();
        let Some(ordinal) = ordinal.filter(|ordinal| *ordinal < observed.target.members) else {
            return Next::Failed(OperationError::new(
                NO_MEMBER,
                format!("{} isn't wanted any more", self.member),
            ));
        };
        // The id is stored when the removal begins.
        let Some(former) = operation.member_id.as_deref().and_then(|id| id.parse().ok()) else {
            return self.begin(observed, operation, ordinal);
        };
        if operation.stage() == Some(OpStage::Remove) && !is_removed(observed, ordinal, former) {
            // A member that crashes just after its removal can't report the removal. Only the other
            // members' lists show it.
            if let Some(pod) = observed.inputs.pod(ordinal)
                && pod.is_unresponsive()
                && !pod.stamp().volume.disk_fails
                && pod.removal_requested == Some(former)
                && !self.has_had_no_effect(observed, operation)
            {
                let why = why_no_voter(observed, &self.member);
                return Next::Waits(format!(
                    "{} may have left the cluster already: {why}",
                    self.member
                ));
            }
            return self.remove(observed, ordinal, former);
        }
        if let Some(next) =
            self.compare_voters(observed, operation, OpStage::ClearAlarm, Task::ClearCorruption)
        {
            return next;
        }

        self.join(observed, operation, ordinal, Some(former))
    }
}

impl ReplaceMember {
    const fn gets_new_volume(&self) -> bool {
        self.new_volume || self.delete_volume
    }

    /// Decides what is next while no removal has begun.
    fn begin(&self, observed: &Observed, operation: &Operation, ordinal: u32) -> Next {
        let inputs = &observed.inputs;
        if let Some(next) = self.replace_unlisted(observed, operation, ordinal) {
            return next;
        }
        let Some(id) = inputs.member_id(ordinal) else {
            return Next::Waits(why_no_voter(observed, &self.member));
        };

        // An earlier operation has removed the member.
        if self.delete_volume
            && inputs.is_evicted(id)
            && let Some(pod) = inputs.pod(ordinal)
            && inputs.is_broken(pod)
        {
            let mut stage = StageEntry::new(
                OpStage::Remove,
                Some(self.member.clone()),
                format!("{} has left the cluster", self.member),
            );
            stage.removes = Some(id);
            stage.deletes = pod.claim_uid().cloned();
            return Next::Enter(stage);
        }
        if let Some(next) = self.before_removal(observed, operation, id) {
            return next;
        }

        self.remove(observed, ordinal, id)
    }

    /// Gives a new volume to a member that the cluster doesn't list, which needs no removal. After
    /// `recover`, the pod of such a member still waits for its lost volume. Returns `None` in any
    /// other case.
    fn replace_unlisted(
        &self,
        observed: &Observed,
        operation: &Operation,
        ordinal: u32,
    ) -> Option<Next> {
        // Without a removal, only this function can have entered `Join`. There is no former id.
        if operation.is_at(&[OpStage::Join]) {
            return Some(self.join(observed, operation, ordinal, None));
        }

        let pod = observed.inputs.pod(ordinal)?;
        if !self.delete_volume || !observed.inputs.is_broken(pod) {
            return None;
        }

        let is_listed = observed.inputs.member_id(ordinal).is_some()
            || member_lists_with_quorum(observed)
                .flatten()
                .any(|listed| listed.name == self.member);
        if !has_quorum(observed) || is_listed {
            return None;
        }

        let message = format!("{} isn't in the cluster", self.member);
        let stage = StageEntry::new(OpStage::Join, Some(self.member.clone()), message);
        Some(Next::Enter(StageEntry { deletes: pod.claim_uid().cloned(), ..stage }))
    }

    /// Returns what has to happen before the member is removed.
    fn before_removal(
        &self,
        observed: &Observed,
        operation: &Operation,
        id: MemberId,
    ) -> Option<Next> {
        let inputs = &observed.inputs;
        if let Some(pod) = inputs.pod_of(&self.member)
            && pod.usage().lacks_room
            && !self.gets_new_volume()
        {
            let message = format!(
                "{} wasn't removed: it would keep its present data, and its volume has no room for \
                 two more copies of the database. Enlarge the volume, or run {}",
                self.member,
                WayOut::replace(observed, pod).command(&inputs.etcd)
            );
            return Some(Next::Failed(OperationError::new("ERR_NO_SPACE", message)));
        }
        if self.gets_new_volume()
            && let Some(pod) = inputs.pod_of(&self.member)
            && let Some(wait) = await_handshake(observed, pod)
        {
            return Some(wait);
        }
        if let Some(next) = self.compare_voters(
            observed,
            operation,
            OpStage::Compare,
            Task::Compare { without: id },
        ) {
            return Some(next);
        }

        // A full database must be defragmented before the member can join again. But no member
        // defragments while a voter is down, so a member that is down is removed first.
        let is_down = inputs
            .pod_of(&self.member)
            .is_some_and(|pod| inputs.is_stranded(pod) || pod.runs_no_etcd());
        if inputs.has_alarm(NOSPACE) && !is_down {
            let wait = "the database is full, and no member can join until the alarm is cleared: \
                        see the condition Writable";
            return Some(Next::Waits(wait.to_owned()));
        }
        None
    }

    /// Asks another member to compare the voters, if `CORRUPT` is raised. In the stage
    /// `ClearAlarm`, that member also clears the alarm. Returns `None` without the alarm, or once
    /// the voters agree.
    fn compare_voters(
        &self,
        observed: &Observed,
        operation: &Operation,
        stage: OpStage,
        task: Task,
    ) -> Option<Next> {
        if let Some(result) = operation.results_of(stage).next() {
            return result.failed.then(|| end_with(result));
        }

        let request_id = format!("{}, {stage}", operation.request_id());
        if let Some(next) = follow_task(observed, operation, stage, &request_id) {
            return Some(next);
        }
        if !observed.inputs.has_alarm(CORRUPT) {
            return None;
        }
        let Some(pod) = self.find_helper(observed) else { return Some(self.wait_for_helper()) };

        // The member that has left can't join again until the alarm is cleared.
        let priority =
            if stage == OpStage::ClearAlarm { Priority::Remedy } else { Priority::Operation };
        let cost = if stage == OpStage::ClearAlarm { Cost::Nothing } else { Cost::Turn };
        let message = format!("{} compares the keys of the other voters", pod.name);
        let stage = StageEntry::new(stage, Some(observed.inputs.etcd.member(pod.ordinal)), message)
            .within(COMPARE_SECONDS);
        Some(Next::Propose(
            stage,
            Proposal::new(Write::task(pod, request_id, task), cost, priority),
        ))
    }

    pub(super) const fn with_new_volume(member: String) -> Self {
        Self { member, new_volume: true, delete_volume: false }
    }

    /// Proposes the member's removal, or says what it waits for. A member that keeps its volume
    /// removes itself, since its agent has to set the data aside.
    pub(super) fn remove(&self, observed: &Observed, ordinal: u32, id: MemberId) -> Next {
        let inputs = &observed.inputs;
        let name = &self.member;
        let own_pod = inputs.pod(ordinal);
        let gets_new_volume = self.gets_new_volume();
        if !gets_new_volume
            && let Some(pod) = own_pod
            && pod.is_unresponsive()
        {
            let message = format!(
                "{name} can't leave the cluster by itself: {}",
                why_no_voter(observed, name)
            );
            return Next::Failed(OperationError::new(NOT_READY, message));
        }

        if let Some(asked) = inputs.pods.iter().find(|pod| is_asked_to_remove(pod, id)) {
            let eviction =
                asked.report().and_then(|report| report.eviction.as_ref()?.waiting.clone());
            let wait = eviction.or_else(|| asked.waits_for());
            return Next::Waits(
                wait.unwrap_or_else(|| format!("{name} is being removed from the cluster")),
            );
        }
        if own_pod.is_some_and(Pod::proves_quorum)
            && let Some(link) = inputs.broken_links().first()
        {
            return Next::Waits(format!(
                "{name} stays until it could join again: {}",
                link.describe()
            ));
        }

        let write = if gets_new_volume {
            let Some(remover) = self.choose_remover(observed, ordinal) else {
                return self.wait_for_helper();
            };
            let Some(config) = inputs.config() else { return self.wait_for_helper() };
            let request = EvictionRequest {
                member: id,
                name: name.clone(),
                peer_urls: config.peer_urls(ordinal),
            };
            Write::RequestEviction(remover.into(), request)
        } else if let Some(pod) = own_pod
            && pod.report().is_some()
        {
            Write::RequestRemoval(pod.into(), RemovalRequest { member: id })
        } else {
            return Next::Waits(why_no_voter(observed, name));
        };

        let message = format!("{name} is being removed from the cluster");
        let mut stage = StageEntry::new(OpStage::Remove, Some(name.clone()), message);
        stage.removes = Some(id);
        if self.delete_volume {
            let Some(claim) = inputs.claims.get(&inputs.etcd.pod_name(ordinal)) else {
                return Next::Waits(why_no_voter(observed, name));
            };
            stage.deletes = Some(claim.uid.clone());
        }

        // Removing a voter that is down costs no vote, so it doesn't wait for the other voters'
        // health. If two voters are down, that wait would never end.
        let is_lost = own_pod.is_some_and(|pod| inputs.is_broken(pod))
            && has_quorum(observed)
            && is_down(observed, id);
        let proposal = Proposal {
            excused: vec![name.clone()],
            replaces: own_pod
                .filter(|pod| gets_new_volume && pod.is_ready)
                .map(|pod| pod.name.clone()),
            ..Proposal::new(
                write,
                if is_lost { Cost::Turn } else { Cost::Voter },
                Priority::Operation,
            )
        };
        Next::Propose(stage, proposal)
    }

    /// Chooses the pod that removes the member. Returns `None` unless another member could do the
    /// removal.
    fn choose_remover<'a>(&self, observed: &'a Observed, ordinal: u32) -> Option<&'a Pod> {
        let helper = self.find_helper(observed)?;
        // The member may be the one with corrupt data, so it isn't asked to remove itself.
        if observed.inputs.has_alarm(CORRUPT) {
            return Some(helper);
        }

        // Only the member itself can send its clients to the other members first.
        let itself = available_pods(observed)
            .find(|pod| pod.ordinal == ordinal && pod.open_task().is_none());
        Some(itself.unwrap_or(helper))
    }

    /// Decides what is next until the member votes again. `former` is its id before the removal, if
    /// the cluster listed it.
    fn join(
        &self,
        observed: &Observed,
        operation: &Operation,
        ordinal: u32,
        former: Option<MemberId>,
    ) -> Next {
        let inputs = &observed.inputs;
        let name = &self.member;
        let pod = inputs.pod(ordinal);
        let id = pod.and_then(Pod::member_id);
        if let Some(id) = id
            && Some(id) != former
            && pod.is_some_and(Pod::proves_quorum)
        {
            return Next::Succeeded(format!("{name} votes again, as member {id}"));
        }

        let stage = |message| StageEntry::new(OpStage::Join, Some(name.clone()), message);
        let Some(pod) = pod else { return Next::Enter(stage(format!("{name} joins again"))) };
        if self.delete_volume {
            let has_new_member = id.is_some() && id != former;
            if !has_new_member
                && let Some(claim) = &pod.claim
                && Some(&claim.uid) == operation.claim_uid.as_ref()
            {
                let by_force = inputs.lost_node(pod).is_some();
                let write =
                    Write::DeleteClaim { claim: claim.into(), pod: Some(pod.into()), by_force };
                let message = format!("{name} has left the cluster, and its PVC is deleted");
                return Next::EnterAndWrite(stage(message), write);
            }

            let message = format!("{name} joins again: {}", why_no_voter(observed, name));
            return Next::Enter(stage(message));
        }

        // The pod is still on the former volume if it reports the former id. A pod that can't start
        // reports nothing, and is assumed to be there until the status has a new id.
        let is_stuck = pod.trouble.is_some() && inputs.member_id(ordinal) == former;
        if self.new_volume && (id == former || is_stuck) {
            let delete = WayOut::new_volume(observed, pod).saying("To give it a new volume");
            let stall = Stall::new(format!("{name} has left the cluster"), delete);
            // Enter `Join` before stalling. For a broken member, the status shows a stall already.
            if operation.is_at(&[OpStage::Join]) && !inputs.is_broken(pod) {
                return Next::Stalled(stall);
            }
            return Next::Enter(stage(stall.into()));
        }

        // The pod was replaced, and the request with it, before the agent could record the
        // departure. The new agent assumes that a person has removed the member, so repeat the
        // request.
        if let Some(former) = former
            && id == Some(former)
            && pod.membership() != Membership::Left
            && pod.removal_requested != Some(former)
        {
            let removal = Write::RequestRemoval(pod.into(), RemovalRequest { member: former });
            let stage = stage(format!("{name} is asked to set its data aside"));
            return Next::Propose(stage, Proposal::new(removal, Cost::Nothing, Priority::Repair));
        }

        let message = if pod.role().is_none() {
            why_no_voter(observed, name)
        } else {
            format!("{name} joins again")
        };
        Next::Enter(stage(message))
    }

    /// Returns another member that can act for the cluster.
    fn find_helper<'a>(&self, observed: &'a Observed) -> Option<&'a Pod> {
        let is_free = |pod: &&Pod| pod.open_task().is_none();
        available_pods(observed)
            .filter(is_free)
            .find(|pod| observed.inputs.etcd.member(pod.ordinal) != self.member)
    }

    fn wait_for_helper(&self) -> Next {
        Next::Waits(format!(
            "no other member of this Etcd than {} has a quorum and is free",
            self.member
        ))
    }
}

fn is_asked_to_remove(pod: &Pod, id: MemberId) -> bool {
    let is_leaving = pod.removal_requested == Some(id) && !pod.is_unresponsive();
    is_leaving || pod.eviction_requested == Some(id)
}

/// Whether the cluster is known to have no member with this id any more. Only the member's own list
/// counts: another member's list may be older than the member's join.
pub(super) fn is_removed(observed: &Observed, ordinal: u32, id: MemberId) -> bool {
    if observed.inputs.is_evicted(id) {
        return true;
    }
    let Some(report) = observed.inputs.pod(ordinal).and_then(Pod::report) else { return false };

    let is_unlisted =
        !report.members.is_empty() && report.members.iter().all(|listed| listed.id != id);
    let has_left = report.left && report.id == Some(id);
    is_unlisted || has_left
}

/// Returns a wait if `pod` works, and a pod with the new TLS settings fails its handshakes. The
/// successor of `pod` would get those settings too.
pub(super) fn await_handshake(observed: &Observed, pod: &Pod) -> Option<Next> {
    if !pod.is_ready {
        return None;
    }
    failed_handshake(observed).map(Next::Waits)
}
