//! Rows for a volume with data. etcd starts only on data that is known to be this member's.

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
    let is_bootstrapping = matches!(membership, MembershipState::Bootstrapping { .. });
    let has_same_ids = membership.identity() == Some(identity);
    *etcd == facts.config.owner.uid && (is_bootstrapping || has_same_ids)
}

fn is_own_by_api_server(facts: &Facts, identity: Identity) -> bool {
    let Some(formed) = facts.controller_view().and_then(|view| view.formed) else { return false };
    identity.id_in(formed).is_some_and(|member| facts.seen(member).is_some())
}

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
    let volumes = 1 + facts.sibling_data().filter(|(_, _, of)| *of == cluster).count();
    if volumes >= needed {
        return Some(Step::Start);
    }

    let unknown: Vec<&str> = view
        .siblings
        .iter()
        .filter(|pod| pod.volume.is_none())
        .map(|pod| pod.pod.as_str())
        .collect();
    let next = if unknown.is_empty() {
        ": if that cluster had another number of members, set spec.replicas to that".to_owned()
    } else {
        format!(", {} not heard of yet", unknown.join(", "))
    };

    let message = format!(
        "{} holds {identity}, which an earlier Etcd has run; {volumes} of {needed} volumes that a \
         quorum needs are there{next}",
        describe_pvc(facts)
    );
    Some(wait(WaitReason::DataLost, message))
}

/// Sets aside data that the cluster can do without, while the cluster answers: without a WAL, etcd
/// has acknowledged nothing, and a learner's data is a copy.
pub(super) fn useless_data(facts: &Facts) -> Option<Step> {
    if facts.holds_another_cluster() {
        return None;
    }

    let without_log = facts.data == Data::Half;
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

pub(super) fn unreadable(facts: &Facts) -> Option<Step> {
    let error = match (&facts.data, &facts.record) {
        (Data::Unreadable(error), _) => error.clone(),
        // If the cluster answers, an empty volume has lost its data, whatever the record contained.
        (Data::None, RecordState::Unreadable(error)) if facts.live().is_none() => {
            let message = format!(
                "{} has no data, and its record can't be read ({error}), so it may have been a \
                 member's",
                describe_pvc(facts)
            );
            return Some(wait(WaitReason::DataLost, message));
        }
        (Data::Half, _) => "half a data directory, without a log".to_owned(),
        (Data::None | Data::Log(_), _) => return None,
    };

    let message = format!(
        "{} holds what can't be read ({error}), and nothing was changed",
        describe_pvc(facts)
    );
    Some(wait(WaitReason::DataLost, message))
}
