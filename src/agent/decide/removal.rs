//! Rows for a member that leaves its cluster, or was removed from it.

use super::common::{claim, ids_in_log, own_cluster, wait};
use super::facts::Facts;
use super::record::{MembershipState, Record};
use super::{Step, entry};
use crate::member::{MemberId, WaitReason};

pub(super) fn leave(facts: &Facts) -> Option<Step> {
    if let Some(MembershipState::Left { id, .. }) = facts.own_record().map(|record| &record.membership) {
        return Some(after_leaving(facts, *id));
    }

    let request = facts.controller_view()?.removal_request.as_ref()?;
    match ids_in_log(facts) {
        Some((member, _)) if member == request.member => follow_request_with_log(facts, member),
        Some(_) => None,
        None => follow_request_without_log(facts, request.member),
    }
}

/// Returns the record of a member that has left on request, if no member list can show that any
/// more: the cluster may be shut down right after the removal. etcd's own database is the proof then.
pub(crate) fn note_of_removal(facts: &Facts, is_removed: impl FnOnce(MemberId) -> bool) -> Option<Record> {
    let (id, cluster) = ids_in_log(facts)?;
    let view = facts.controller_view()?;
    if facts.live().is_some() || view.removal_request.as_ref()?.member != id {
        return None;
    }

    // After an older volume was put back, the cluster may have this member by another id.
    let is_latest_id = facts.own_record()?.membership == MembershipState::Running { id, cluster }
        && view.starts_seen.iter().all(|seen| seen.member == id);
    (is_latest_id && is_removed(id)).then(|| facts.next_record(MembershipState::Left { id, cluster }))
}

fn follow_request_without_log(facts: &Facts, requested: MemberId) -> Option<Step> {
    let in_list = facts.live().and_then(|live| entry::own(facts, live)).map(|member| member.id);
    let is_own = [facts.recorded_id(), in_list].contains(&Some(requested));
    is_own.then_some(Step::Leave(requested))
}

fn follow_request_with_log(facts: &Facts, member: MemberId) -> Option<Step> {
    if is_member_of_another_etcd(facts, member) {
        return None;
    }
    // A cluster that doesn't answer may have no quorum without this very member. So it runs until the others can do without it.
    let cluster_answers = facts.live().is_some();
    cluster_answers.then(|| leave_with_data(facts, member))
}

/// Whether the volume is that of another Etcd, whose member the cluster still has. The controller takes the id in a removal
/// request from the volume, so following it would remove that member.
fn is_member_of_another_etcd(facts: &Facts, member: MemberId) -> bool {
    let Some(written) = facts.record().and_then(|record| record.config.as_ref()) else { return false };
    let is_listed = facts.live().is_some_and(|live| live.lists(member));
    is_listed && written.owner.name != facts.config.owner.name
}

/// Leaves the cluster by the id on the volume. If the volume was exchanged, the list may have this member by another id, too.
/// Then it only forgets the one that is out, and leaves by the other one next.
fn leave_with_data(facts: &Facts, member: MemberId) -> Step {
    let has_another_id = own_cluster(facts).is_some_and(|(_, live)| {
        let is_out = !live.lists(member);
        is_out && live.members.iter().any(|other| entry::is_of(&facts.config, facts.ordinal, other))
    });
    if has_another_id { Step::Forget } else { Step::Leave(member) }
}

/// Decides for a member that has left its cluster: it stays down. If it is wanted again, or if a new Etcd of the same name
/// got its `PersistentVolumeClaim`, the pod starts over once the member list shows that the member is gone.
fn after_leaving(facts: &Facts, id: MemberId) -> Step {
    let is_of_this_etcd = facts.own_record().is_some_and(|record| record.etcd == facts.config.owner.uid);
    if !is_of_this_etcd {
        return after_leaving_earlier_etcd(facts, id);
    }
    if !facts.config.wants(facts.ordinal) {
        return wait(WaitReason::Removed, format!("member {id} left the cluster, and stays down"));
    }
    forget_once_unlisted(facts, id, format!("member {id} left the cluster, whose list still has it"))
}

fn after_leaving_earlier_etcd(facts: &Facts, id: MemberId) -> Step {
    let message = format!(
        "{} is that of member {id}, which left its cluster with an earlier Etcd of this name: if nobody needs its \
         data, delete the PVC and the pod",
        claim(facts)
    );
    let may_join = facts.config.source.is_some();
    if may_join { forget_once_unlisted(facts, id, message) } else { wait(WaitReason::Removed, message) }
}

fn forget_once_unlisted(facts: &Facts, id: MemberId, message_while_listed: String) -> Step {
    match &facts.cluster {
        Err(unseen) => wait(unseen.why, unseen.message.clone()),
        Ok(live) if live.lists(id) => wait(WaitReason::Removed, message_while_listed),
        Ok(_) => Step::Forget,
    }
}

/// Sets aside a log with the id of a removed entry. etcd was started for the entry that was added last, but took the id
/// of the one that was removed before, because the peer that it asked lagged behind. No member owns that log, and the
/// new entry has never been used.
pub(super) fn took_a_removed_id(facts: &Facts) -> Option<Step> {
    let (member, live) = own_cluster(facts)?;
    let added = facts.recorded_id().filter(|id| *id != member)?;
    let is_learner = live.member(added).is_some_and(|entry| entry.learner);
    (is_learner && !live.lists(member)).then_some(Step::SetAside)
}

/// Notes that a member has left which wasn't wanted at that time. Another member has removed it, or its agent was stopped
/// before it could note that itself.
pub(super) fn removed_as_planned(facts: &Facts) -> Option<Step> {
    let (member, live) = own_cluster(facts)?;
    let is_planned =
        !facts.config.wants(facts.ordinal) || facts.config.departed.get(&facts.pod()) == Some(&member);
    if !is_planned || live.lists(member) {
        return None;
    }
    Some(leave_with_data(facts, member))
}

/// Repeats a removal that etcd has not answered. This member's join had failed and it was removing itself, but the list
/// still has it as a learner. If it started instead, the old request could still take effect afterwards.
pub(super) fn removal_without_answer(facts: &Facts) -> Option<Step> {
    let (member, live) = own_cluster(facts)?;
    let is_removing_itself =
        matches!(facts.own_record()?.membership, MembershipState::Rejoining { id, .. } if id == member);
    (is_removing_itself && live.member(member)?.learner).then_some(Step::RemoveOwn(member))
}

pub(super) fn removed_itself(facts: &Facts) -> Option<Step> {
    let (member, live) = own_cluster(facts)?;
    let record = facts.own_record()?;
    let is_removing_itself =
        matches!(record.membership, MembershipState::Rejoining { id, .. } if id == member);
    let is_own_removal = is_removing_itself || record.given_up == Some(member);
    (is_own_removal && !live.lists(member)).then_some(Step::SetAside)
}

pub(super) fn removed_by_somebody(facts: &Facts) -> Option<Step> {
    let (member, live) = own_cluster(facts)?;
    if live.lists(member) {
        return None;
    }

    let message = format!(
        "member {member} was removed from cluster {}: delete {} and the pod to join again",
        live.cluster,
        claim(facts)
    );
    Some(wait(WaitReason::Removed, message))
}
