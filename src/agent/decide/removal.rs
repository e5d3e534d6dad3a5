//! Rows of the decision table for a member that leaves its cluster, or was removed. Each row
//! returns `None` if it doesn't match.
//!
//! The *record* is the agent's file on the volume, an *entry* is an item of etcd's member list, and
//! *log* means the WAL. `Step::SetAside` renames the data directory, so that the member can join
//! again. `Step::Forget` also deletes the record.

use super::common::{describe_pvc, own_cluster, wait};
use super::facts::{Data, Facts, Live};
use super::record::{MembershipState, Record};
use super::{Step, entry};
use crate::base::member::{ClusterId, Identity, MemberId, WaitReason};

/// Handles a member that has left already, or follows the controller's request to remove it.
pub(super) fn leave(facts: &Facts) -> Option<Step> {
    if let Some(&MembershipState::Left { id, cluster }) =
        facts.own_record().map(|record| &record.membership)
        && !facts.holds_another_cluster()
    {
        return Some(after_leaving(facts, id, cluster));
    }

    let request = facts.controller_view()?.removal_request.as_ref()?;
    match facts.id_in_log() {
        Some(member) if member == request.member => follow_request_with_log(facts, member),
        Some(_) => None,
        None => follow_request_without_log(facts, request.member),
    }
}

/// Returns a new record in the state `Left`, if a requested removal has taken effect and there is
/// no member list to show it: the cluster may be shut down right after the removal. `is_removed`
/// looks the proof up in etcd's own database.
pub(crate) fn note_of_removal(
    facts: &Facts,
    is_removed: impl FnOnce(MemberId) -> bool,
) -> Option<Record> {
    let identity = facts.identity()?;
    let id = facts.id_in_log()?;
    let view = facts.controller_view()?;
    if facts.live().is_some() || view.removal_request.as_ref()?.member != id {
        return None;
    }

    // After an older volume was put back, the cluster may have this member by another id.
    let is_latest_id = facts.own_record()?.membership == MembershipState::running(identity)
        && view.starts_seen.iter().all(|seen| seen.member == id);
    if is_latest_id && is_removed(id) { facts.record_of_departure(identity) } else { None }
}

/// Leaves if the requested id is this member's, according to the record or the member list.
fn follow_request_without_log(facts: &Facts, requested: MemberId) -> Option<Step> {
    let requested = Identity::new(requested, facts.cluster_of_etcd()?);
    let listed = |live| Some(Identity::new(entry::own(facts, live)?.id, live.cluster));
    let in_list = facts.live().and_then(listed);
    let is_own = [facts.recorded_identity(), in_list].contains(&Some(requested));
    is_own.then_some(Step::Leave(requested))
}

fn follow_request_with_log(facts: &Facts, member: MemberId) -> Option<Step> {
    if is_member_of_another_etcd(facts, member) {
        return None;
    }

    // Without a member list, this row doesn't match, and a later row may start etcd: the cluster
    // may have no quorum without this very member.
    let (_, live) = own_cluster(facts)?;
    Some(leave_with_data(facts, live, member))
}

/// Whether the volume is that of another Etcd, whose member the cluster still has. The controller
/// takes the id in a removal request from the volume, so following the request would remove the
/// other Etcd's member.
fn is_member_of_another_etcd(facts: &Facts, member: MemberId) -> bool {
    let Some(written) = facts.record().and_then(|record| record.config.as_ref()) else {
        return false;
    };
    let is_listed = facts.live().is_some_and(|live| live.lists(member));
    is_listed && written.owner.name != facts.config.owner.name
}

/// Leaves the cluster by the id on the volume. If the volume was exchanged, the cluster may list
/// this member by another id, too. The agent then only forgets the removed id, and leaves by the
/// listed id next.
fn leave_with_data(facts: &Facts, live: &Live, member: MemberId) -> Step {
    let has_another_id = !live.lists(member)
        && live
            .members
            .iter()
            .any(|other| entry::matches_ordinal(&facts.config, facts.ordinal, other));
    if has_another_id { Step::Forget } else { Step::Leave(Identity::new(member, live.cluster)) }
}

/// Decides for a member that has left its cluster: the member stays down. If the member is wanted
/// again, or if a new Etcd with a source got the PVC, the pod starts over once the member list
/// shows that the member is gone.
fn after_leaving(facts: &Facts, id: MemberId, cluster: ClusterId) -> Step {
    let left = Identity::new(id, cluster);
    let is_of_this_etcd =
        facts.own_record().is_some_and(|record| record.etcd == facts.config.owner.uid);
    if !is_of_this_etcd {
        return after_leaving_earlier_etcd(facts, left);
    }
    if !facts.config.wants(facts.ordinal) {
        return wait(WaitReason::Removed, format!("member {id} left the cluster, and stays down"));
    }
    forget_once_unlisted(
        facts,
        left,
        format!("member {id} left the cluster, whose list still has it"),
    )
}

fn after_leaving_earlier_etcd(facts: &Facts, left: Identity) -> Step {
    let message = format!(
        "{} is that of {left}, which left its cluster with an earlier Etcd of this name",
        describe_pvc(facts)
    );
    let may_join = facts.config.source.is_some();
    if may_join {
        forget_once_unlisted(facts, left, message)
    } else {
        wait(WaitReason::Removed, message)
    }
}

fn forget_once_unlisted(facts: &Facts, left: Identity, message_while_listed: String) -> Step {
    match &facts.cluster {
        Err(error) => wait(error.why, error.message.clone()),
        Ok(live) if live.has_removed(left) => Step::Forget,
        Ok(live) if live.cluster == left.cluster() => {
            wait(WaitReason::Removed, message_while_listed)
        }
        // From here on, another cluster answers. Its list proves nothing about this member, so only
        // a volume without data may start over.
        Ok(_) if facts.data == Data::None => Step::Forget,
        Ok(live) => wait(
            WaitReason::ForeignData,
            format!("{left} has left, and cluster {} answers in its place", live.cluster),
        ),
    }
}

/// Sets aside a WAL that etcd wrote under the wrong id. During a rejoin, the member's old id is
/// removed and a new one added. If the starting etcd then asks a lagging peer for the member list,
/// it takes the old id. No member owns that WAL, and the new id has never been used.
pub(super) fn took_a_removed_id(facts: &Facts) -> Option<Step> {
    let (member, live) = own_cluster(facts)?;
    let added = facts.recorded_id(live).filter(|id| *id != member)?;
    let is_learner = live.member(added).is_some_and(|entry| entry.learner);
    (is_learner && !live.lists(member)).then_some(Step::SetAside)
}

/// Completes the departure of a member that a scale-in or a deletion has removed. Either another
/// member's agent did that, or this agent was stopped before recording the removal.
pub(super) fn removed_as_planned(facts: &Facts) -> Option<Step> {
    let (member, live) = own_cluster(facts)?;
    // `departed` keeps the id of a member that was scaled in, even if its pod is wanted again.
    let is_planned = !facts.config.wants(facts.ordinal)
        || facts.config.departed.get(&facts.pod()) == Some(&member);
    if !is_planned || live.lists(member) {
        return None;
    }
    Some(leave_with_data(facts, live, member))
}

/// Repeats a removal that etcd has not answered. This member's join had failed and the member was
/// removing itself, but is still listed as a learner. If etcd started instead, the old request
/// could still take effect afterwards.
pub(super) fn removal_without_answer(facts: &Facts) -> Option<Step> {
    let (member, live) = own_cluster(facts)?;
    (is_removing_itself(facts) && live.member(member)?.learner).then_some(Step::RemoveOwn(member))
}

/// Whether the record shows that the WAL's member gives its id up, to join again.
fn is_removing_itself(facts: &Facts) -> bool {
    facts.own_record().is_some_and(|record| {
        matches!(record.membership, MembershipState::Rejoining { .. })
            && record.membership.identity() == facts.identity()
    })
}

/// Sets aside the data of an id that this member has removed in order to join again.
pub(super) fn removed_itself(facts: &Facts) -> Option<Step> {
    let (member, live) = own_cluster(facts)?;
    let record = facts.own_record()?;
    let is_own_removal = is_removing_itself(facts) || record.given_up == Some(member);
    (is_own_removal && !live.lists(member)).then_some(Step::SetAside)
}

/// Waits after a removal that no earlier row explains, such as a person's `etcdctl member remove`.
/// Joining again would undo that removal.
pub(super) fn removed_by_somebody(facts: &Facts) -> Option<Step> {
    let (member, live) = own_cluster(facts)?;
    if live.lists(member) {
        return None;
    }

    // A source that was created again has the same id, and lists no member of this Etcd either.
    let has_sibling = live.members.iter().any(|other| entry::is_sibling(&facts.config, other));
    let caveat = if has_sibling {
        ""
    } else {
        ". If the source was created again, keep the PVC, and stop that source"
    };
    let message = format!(
        "member {member} was removed from cluster {}, and {} still has its data{caveat}",
        live.cluster,
        describe_pvc(facts)
    );
    Some(wait(WaitReason::Removed, message))
}
