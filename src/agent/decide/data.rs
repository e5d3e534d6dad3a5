//! Rows of the decision table for a volume with data. etcd starts only on data that is known to be
//! this member's. Each row returns `None` if it doesn't match, and relies on the earlier rows.
//!
//! `facts.identity()` has the member and cluster ids in the WAL. The *record* is the agent's file
//! next to the data. `view.formed` is the cluster that the controller has recorded for this Etcd.

use super::common::{describe_pvc, own_cluster, wait};
use super::facts::{Data, Facts};
use super::peer::Peer;
use super::record::{MembershipState, Record, RecordState};
use super::{Step, entry};
use crate::base::member::{Identity, MemberId, Owner, WaitReason, quorum};

/// Prevents a copy of a volume from running. etcd takes the peers from the data directory, so the
/// copy would act as the original's member.
pub(super) fn another_namespaces_data(facts: &Facts) -> Option<Step> {
    let Owner { namespace, .. } = &facts.config.owner;
    let origin = facts.record.copied_from(namespace)?;
    let message = format!(
        "{} is a copy from the namespace {origin}, and must not contact the cluster there",
        describe_pvc(facts)
    );
    Some(wait(WaitReason::ForeignData, message))
}

/// Waits if the data belongs to another member of this cluster, as after swapping or cloning PVCs.
pub(super) fn another_members_data(facts: &Facts) -> Option<Step> {
    let member = facts.id_in_log()?;
    let other = other_owner(facts, member)?;

    let claim = describe_pvc(facts);
    let is_removed = own_cluster(facts).is_some_and(|(_, live)| !live.lists(member));
    let message = if is_removed {
        format!(
            "{claim} holds the data of {other}, whose member {member} was removed from the \
             cluster"
        )
    } else {
        format!(
            "{claim} holds the data of {other} (member {member}): give each pod its own PVC again; \
             nothing was changed"
        )
    };
    Some(wait(WaitReason::ForeignData, message))
}

/// Names the other pod or member that the data belongs to: by the record, the member list, or the
/// other pods' reports.
fn other_owner(facts: &Facts, member: MemberId) -> Option<String> {
    if let Some(record) = facts.record() {
        if record.pod == facts.pod() {
            return None;
        }
        return Some(record.pod.clone());
    }

    if let Some((_, live)) = own_cluster(facts)
        && let Some(listed) = live.member(member)
    {
        let is_own = entry::own(facts, live).is_some_and(|own| own.id == member);
        let has_another_name = !listed.name.is_empty() && listed.name != facts.name();
        if !is_own && has_another_name {
            return Some(listed.name.clone());
        }
    }

    let (sibling, ..) = facts.sibling_data().find(|(_, id, _)| *id == member)?;
    Some(sibling.pod.clone())
}

/// Starts etcd if the data is this member's: by the member list or, without a list, by the record,
/// or else by what the API server knows.
pub(super) fn own_data(facts: &Facts) -> Option<Step> {
    let identity = facts.identity()?;
    if facts.holds_another_cluster() {
        return None;
    }

    let is_own = match facts.live() {
        Some(live) => identity.id_in(live.cluster).is_some_and(|id| live.lists(id)),
        None if facts.record().is_some() => is_own_by_record(facts, identity),
        None => is_own_by_api_server(facts, identity),
    };
    is_own.then_some(Step::Start)
}

fn is_own_by_record(facts: &Facts, identity: Identity) -> bool {
    let Some(Record { etcd, membership, .. }) = facts.own_record() else { return false };
    // The record of a bootstrap is written before etcd's start, and has no ids to compare.
    let is_bootstrapping = matches!(membership, MembershipState::Bootstrapping { .. });
    let has_same_ids = membership.identity() == Some(identity);
    *etcd == facts.config.owner.uid && (is_bootstrapping || has_same_ids)
}

/// Whether the WAL is of the recorded cluster, and this pod has reported the WAL's member before.
fn is_own_by_api_server(facts: &Facts, identity: Identity) -> bool {
    let Some(formed) = facts.controller_view().and_then(|view| view.formed) else { return false };
    identity.id_in(formed).is_some_and(|member| facts.seen(member).is_some())
}

/// Waits if the WAL's cluster differs from the recorded cluster, the cluster that answers, or the
/// cluster in another pod's data.
pub(super) fn another_clusters_data(facts: &Facts) -> Option<Step> {
    let identity = facts.identity()?;
    let cluster = identity.cluster();
    let formed = facts.controller_view().and_then(|view| view.formed);
    let live = facts.live().map(|live| live.cluster);
    let sibling = facts.sibling_data().map(|(_, _, cluster)| cluster);
    let other = formed.into_iter().chain(live).chain(sibling).find(|other| *other != cluster)?;

    // A restored Etcd begins with one replica, so only the first pod can have restored data.
    let may_be_restored = facts.config.source.is_none() && facts.ordinal == 0;
    let restored =
        "; if it was restored, delete the Etcd, keep the PVC, and create it again with one replica";
    let message = format!(
        "{} holds data of {identity}, and this is cluster {other}{}; nothing was changed",
        describe_pvc(facts),
        if may_be_restored { restored } else { "" }
    );
    Some(wait(WaitReason::ForeignData, message))
}

/// Handles data that `own_data` couldn't confirm while no cluster answers, as when the Etcd was
/// created again on its old PVCs. Starts etcd if a peer lists the member or, without a source, if
/// the pods have enough volumes of that cluster for a quorum. Otherwise waits.
pub(super) fn former_cluster(facts: &Facts) -> Option<Step> {
    let identity = facts.identity()?;
    let cluster = identity.cluster();
    let error = facts.cluster.as_ref().err()?;
    let view = facts.controller_view()?;

    // The cluster may have no quorum without this very member, so one peer that lists the member is
    // proof enough.
    let lists_member = |peer: &Peer| identity.id_in(peer.cluster).is_some_and(|id| peer.lists(id));
    if facts.came_from_elsewhere() && facts.peers.iter().any(lists_member) {
        return Some(Step::Start);
    }
    if facts.config.source.is_some() {
        let message = format!(
            "{}; {} holds {identity} already: it is started once another member of that cluster \
             answers at its peer URL",
            error.message,
            describe_pvc(facts)
        );
        return Some(wait(error.why, message));
    }

    let needed = quorum(usize::try_from(facts.config.replicas).unwrap_or(usize::MAX));
    let sibling_volumes = facts.sibling_data().filter(|(_, _, of)| *of == cluster).count();
    let volumes = sibling_volumes + 1;
    if volumes >= needed {
        return Some(Step::Start);
    }

    let unreported: Vec<&str> = view
        .siblings
        .iter()
        .filter(|pod| pod.volume.is_none())
        .map(|pod| pod.pod.as_str())
        .collect();
    let hint = if unreported.is_empty() {
        ": if that cluster had another number of members, set spec.replicas to that".to_owned()
    } else {
        format!(", {} not heard of yet", unreported.join(", "))
    };

    let message = format!(
        "{} holds {identity}, which an earlier Etcd has run; {volumes} of {needed} volumes that a \
         quorum needs are there{hint}",
        describe_pvc(facts)
    );
    Some(wait(WaitReason::DataLost, message))
}

/// Renames a data directory that the cluster can do without, once the cluster answers. That is a
/// directory without a WAL, for which etcd has acknowledged nothing, or a learner's unreadable
/// data, which is only a copy.
pub(super) fn useless_data(facts: &Facts) -> Option<Step> {
    if facts.holds_another_cluster() {
        return None;
    }

    let without_log = facts.data == Data::WithoutLog;
    let is_unreadable = matches!(facts.data, Data::Unreadable(_));
    let is_learner = |live| entry::own(facts, live).is_some_and(|own| own.learner);

    match &facts.cluster {
        Ok(_) if without_log => Some(Step::SetAside),
        Ok(live) if is_unreadable && is_learner(live) => Some(Step::SetAside),
        Err(error) if without_log && facts.own_record().is_some() => {
            Some(wait(error.why, error.message.clone()))
        }
        _ => None,
    }
}

/// Waits for a person if the data or the record can't be read, or the data lacks a WAL.
pub(super) fn unreadable(facts: &Facts) -> Option<Step> {
    let error = match (&facts.data, &facts.record) {
        (Data::Unreadable(error), _) => error.clone(),
        // An unreadable record matters only while no cluster answers. With a member list, the rows
        // for a join handle the empty volume, whatever the record contained.
        (Data::None, RecordState::Unreadable(error)) if facts.live().is_none() => {
            let message = format!(
                "{} has no data, and its record can't be read ({error}), so it may have been a \
                 member's",
                describe_pvc(facts)
            );
            return Some(wait(WaitReason::DataLost, message));
        }
        (Data::WithoutLog, _) => "half a data directory, without a log".to_owned(),
        (Data::None | Data::Log(_), _) => return None,
    };

    let message = format!(
        "{} holds what can't be read ({error}), and nothing was changed",
        describe_pvc(facts)
    );
    Some(wait(WaitReason::DataLost, message))
}
