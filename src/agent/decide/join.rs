//! Rows of the decision table for a member without data, which joins its cluster for the first time
//! or again. The rows are in the table's order: each returns `None` if it doesn't match, and relies
//! on the earlier rows.
//!
//! An *entry* is an item of etcd's member list. `facts.seen(id)` and `view.starts_seen` show what
//! this pod has reported earlier, and so outlast a lost volume.

use super::acceptance::{blocker_of_add, blocker_of_replacement};
use super::common::{describe_pvc, wait};
use super::facts::{Data, Facts, Live, Member, Sibling};
use super::{Step, entry};
use crate::base::member::{Volume, WaitReason};

/// Whether this member has no data and belongs to a cluster: to the source cluster, or to a cluster
/// that is known to be this Etcd's. A cluster that merely answers proves nothing.
fn has_to_join(facts: &Facts) -> bool {
    facts.data == Data::None && (facts.config.source.is_some() || facts.was_formed())
}

/// Returns the cluster that answers, if this member has yet to join.
fn cluster_to_join(facts: &Facts) -> Option<&Live> {
    if has_to_join(facts) { facts.live() } else { None }
}

/// Prevents the join of a member that isn't wanted any more, after a deletion or a scale-in. The
/// controller relies on this: a member that reports `Terminating` has no entry in the member list,
/// and won't add itself later.
pub(super) fn ending(facts: &Facts) -> Option<Step> {
    if facts.config.wants(facts.ordinal) || !has_to_join(facts) {
        return None;
    }

    if let Some(live) = facts.live() {
        let has_own_entry = entry::own(facts, live).is_some_and(|own| !answers_elsewhere(own));
        // Later rows deal with an entry that is, or may be, this member's.
        if has_own_entry || entry::unstarted_with_own_urls(facts, live).is_some() {
            return None;
        }
    }

    let message = if facts.config.ending {
        "the Etcd is being deleted: no member joins any more".to_owned()
    } else {
        format!(
            "the Etcd is reduced to {} members: this one doesn't join any more",
            facts.config.remaining()
        )
    };
    Some(wait(WaitReason::Terminating, message))
}

/// Waits while the cluster returns no member list, and says whether data was lost.
pub(super) fn unreachable(facts: &Facts) -> Option<Step> {
    if !has_to_join(facts) {
        return None;
    }

    let error = facts.cluster.as_ref().err()?;
    let view = facts.controller_view()?;

    let empty = |sibling: &Sibling| sibling.volume == Some(Volume::Empty);
    let knows_all_pods =
        view.siblings.len() + 1 == usize::try_from(facts.config.replicas).unwrap_or(usize::MAX);
    if facts.config.source.is_none() && knows_all_pods && view.siblings.iter().all(empty) {
        let message = "every member of this Etcd has lost its data. Unless a retained PV or a \
                       joined Etcd still has it, restore a backup; or delete the Etcd and create \
                       it again, to start empty";
        return Some(wait(WaitReason::DataLost, message));
    }

    // The volume was lost if this pod has reported a member, and the volume's record names none.
    let lost = match view.starts_seen.iter().max_by_key(|seen| seen.starts) {
        Some(lost) if facts.recorded_identity().is_none() => lost,
        _ => return Some(wait(error.why, error.message.clone())),
    };

    let remedy = if facts.sibling_data().next().is_some() {
        "recover from a surviving member, or restore a backup"
    } else {
        "restore a backup"
    };

    let message = format!(
        "{}; {} is empty, where member {} was: it joins again once the others have a quorum. If \
         they have one, check the network; if most volumes are lost, {remedy}",
        error.message,
        describe_pvc(facts),
        lost.member
    );
    Some(wait(WaitReason::DataLost, message))
}

/// Waits if the cluster that answers isn't the one that the controller or the volume has recorded.
pub(super) fn another_cluster_answers(facts: &Facts) -> Option<Step> {
    let live = cluster_to_join(facts)?;
    let formed =
        facts.controller_view()?.formed.or_else(|| facts.own_record()?.membership.cluster())?;
    if live.cluster == formed {
        return None;
    }

    let message = format!(
        "cluster {} answers at the endpoints, and the recorded one is {formed}: look where they \
         lead to",
        live.cluster
    );
    Some(wait(WaitReason::SourceMismatch, message))
}

/// Returns the cluster and this member's own entry in the member list, if the volume has no data.
fn entry_without_data(facts: &Facts) -> Option<(&Live, &Member)> {
    let live = cluster_to_join(facts)?;
    Some((live, entry::own(facts, live)?))
}

/// Protects a member that answers, although this volume has no data. That member runs in another
/// Kubernetes cluster, with the same name and URL as this member.
pub(super) fn runs_elsewhere(facts: &Facts) -> Option<Step> {
    let (_, own) = entry_without_data(facts)?;
    if !answers_elsewhere(own) {
        return None;
    }

    let message = format!(
        "{} answers, and the volume of this pod is empty, so it runs elsewhere: in an Etcd of that \
         name in another Kubernetes cluster, mostly. If so, delete this one and create it under \
         another name; nothing was changed",
        own.title()
    );
    Some(wait(WaitReason::Collision, message))
}

/// Whether this member's entry has started and is healthy. This pod has no data, so another pod
/// must be answering.
const fn answers_elsewhere(own: &Member) -> bool {
    own.healthy_for.is_some() && !own.never_started()
}

/// Starts a member that was added and has never run.
pub(super) fn own_entry_prepared(facts: &Facts) -> Option<Step> {
    let (_, own) = entry_without_data(facts)?;
    // The record alone can't prove that: the volume may have been rolled back to the moment before
    // the first start. A promotion or a reported start reveals this.
    let was_started = !own.learner || facts.seen(own.id).is_some_and(|seen| seen.starts > 0);
    (facts.is_prepared(own.id) && !was_started).then_some(Step::StartExisting(own.id))
}

/// Removes this member's entry if it is a learner, to join again.
pub(super) fn own_entry_learner(facts: &Facts) -> Option<Step> {
    let (live, own) = entry_without_data(facts)?;
    if !own.learner {
        return None;
    }

    let is_known = facts.recorded_id(live) == Some(own.id) || facts.seen(own.id).is_some();
    // `RemoveOwn` records the id as this member's, and `RemoveStray` doesn't. An unknown id may be
    // that of a pod of the same name in another Kubernetes cluster, which may still start its etcd.
    Some(if is_known { Step::RemoveOwn(own.id) } else { Step::RemoveStray(own.id) })
}

/// Removes the entry of a voter whose disk was lost, once the cluster would accept a replacement.
pub(super) fn own_entry_voter(facts: &Facts) -> Option<Step> {
    let (live, own) = entry_without_data(facts)?;
    match blocker_of_replacement(facts, live, own) {
        Some(blocker) => Some(wait(blocker.why, format!("its disk was lost; {}", blocker.message))),
        None => Some(Step::RemoveOwn(own.id)),
    }
}

pub(super) fn collision(facts: &Facts) -> Option<Step> {
    let live = cluster_to_join(facts)?;
    let other = entry::collision(facts, live)?;
    Some(wait(
        WaitReason::Collision,
        format!("{}; nothing was changed", explain_collision(facts, other)),
    ))
}

/// Explains a collision and the remedy. An Etcd's name can't be changed, and neither can the URLs
/// that follow from the name.
fn explain_collision(facts: &Facts, other: &Member) -> String {
    let name = facts.name();
    let title = other.title();

    if other.never_started() && entry::matches_ordinal(&facts.config, facts.ordinal, other) {
        return format!(
            "{title} has this member's URL, and nothing shows who added it: an earlier pod whose \
             volume is lost, or an Etcd of that name in another Kubernetes cluster. It is removed \
             if it hasn't started after {} s, and this member joins then",
            facts.progress_timeout.as_secs()
        );
    }

    if entry::matches_ordinal(&facts.config, facts.ordinal, other) {
        return format!(
            "{title} has this member's name and URL, and nothing shows that it was this Etcd's: an \
             Etcd of that name in another Kubernetes cluster may have joined. If so, delete this \
             one and create it under another name, since memberNamePrefix leaves the URL as it is. \
             If that member is gone for good, remove it: etcdctl member remove {}",
            other.id
        );
    }

    if other.name == name {
        return format!(
            "its name {name} is that of {title}, a member of another Etcd of that name, mostly: \
             create one of the two again, under another name or with memberNamePrefix"
        );
    }

    format!(
        "its peer URL {} is that of {title}: take it off that member \
         (etcdctl member update {} --peer-urls=…), or give this Etcd another name",
        facts.config.peer_urls(facts.ordinal).join(" or "),
        other.id
    )
}

/// Removes a learner of this Etcd whose ordinal no pod will have, since it blocks every add.
pub(super) fn stray_learner(facts: &Facts) -> Option<Step> {
    let live = cluster_to_join(facts)?;
    entry::stray(facts, live).map(|stray| Step::RemoveStray(stray.id))
}

pub(super) fn add_not_accepted(facts: &Facts) -> Option<Step> {
    let live = cluster_to_join(facts)?;
    blocker_of_add(facts, live).map(Step::Wait)
}

pub(super) fn add(facts: &Facts) -> Option<Step> {
    cluster_to_join(facts).is_some().then_some(Step::Add)
}
