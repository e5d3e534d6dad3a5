//! `status.members`: each member that has an id.

use std::collections::BTreeSet;

use super::time;
use crate::base::member::Role;
use crate::controller::observe::membership::LEARNER;
use crate::controller::observe::{Membership, Observed, Pod};
use crate::etcd::{MemberReadiness, OwnedMemberStatus};

/// Lists the members that have an id, sorted by name. A member without a pod or a report stays in
/// the list with its last id, and is dropped only once it has left the cluster. That matters, since
/// the controller bootstraps no new cluster while the list has members.
pub(super) fn members(observed: &Observed) -> Vec<OwnedMemberStatus> {
    let etcd = &observed.inputs.etcd;
    let status = &etcd.status;
    let names = (0..observed.target.pods).map(|ordinal| etcd.member(ordinal));
    let names: BTreeSet<String> =
        names.chain(status.members.iter().map(|member| member.name.clone())).collect();
    let pods = observed.target.pods;
    let is_stopped = pods == 0;

    let mut members = Vec::new();
    for name in names {
        // A scale-in takes a pod away only after its member has left. Hibernation takes all pods
        // away, and the members stay.
        if !is_stopped && etcd.ordinal(&name).is_some_and(|ordinal| ordinal >= pods) {
            continue;
        }
        let before = status.members.iter().find(|member| member.name == name);
        members.extend(member(observed, name, before));
    }

    members
}

fn member(
    observed: &Observed,
    name: String,
    before: Option<&OwnedMemberStatus>,
) -> Option<OwnedMemberStatus> {
    let inputs = &observed.inputs;
    let etcd = &inputs.etcd;
    let pod = inputs.pod_of(&name);
    let report = pod.and_then(Pod::report);

    // `Left` means at the controller's request. A member that is out of the cluster for another
    // reason may join again, unless the Etcd is being deleted.
    let is_gone = |pod: &Pod| {
        pod.membership() == Membership::Left
            || (etcd.is_terminating && inputs.membership(pod).is_departed())
    };
    if pod.is_some_and(is_gone) {
        return None;
    }

    let mut id = report.and_then(|report| report.id);
    // A pod with a new volume reports no id, while the cluster still lists the id of its old one.
    // A deletion has to remove that member too.
    if id.is_none() && etcd.is_terminating {
        id = etcd.ordinal(&name).and_then(|ordinal| observed.listed_id(ordinal));
    }

    let id = match id {
        Some(id) => Some(id.to_string()),
        None => before.and_then(|before| before.id.clone()),
    };

    if id.is_none() && before.is_none() {
        return None;
    }

    let (status, reason) = match (pod, report) {
        _ if observed.target.pods == 0 && inputs.succession().is_some() => {
            (MemberReadiness::Unknown, "Restoring".to_owned())
        }
        _ if observed.target.pods == 0 => (MemberReadiness::Unknown, "Hibernated".to_owned()),
        (None, _) => (MemberReadiness::Unknown, "NoPod".to_owned()),
        (Some(pod), _) if inputs.lost_node(pod).is_some() => {
            (MemberReadiness::Unknown, "NodeLost".to_owned())
        }
        (Some(_), None) => (MemberReadiness::Unknown, "NoReport".to_owned()),
        (Some(pod), Some(_)) if pod.is_ready && pod.is_voter() => {
            (MemberReadiness::Ready, "Votes".to_owned())
        }
        (Some(_), Some(report)) => {
            let reason = report.waiting.as_ref().map(|waiting| waiting.why.to_string());
            (MemberReadiness::NotReady, reason.unwrap_or_else(|| "NotReady".to_owned()))
        }
    };

    let last_transition_time = match before {
        Some(before) if before.status == status => before.last_transition_time.clone(),
        _ => time(inputs.now),
    };
    Some(OwnedMemberStatus {
        name,
        id,
        role: pod
            .and_then(|pod| pod.role_among(&inputs.pods))
            .map(|role| role_name(role).to_owned()),
        status: status.to_string(),
        reason,
        last_transition_time,
    })
}

const fn role_name(role: Role) -> &'static str {
    match role {
        Role::Learner => LEARNER,
        Role::Voter => "Member",
        Role::Leader => "Leader",
    }
}
