//! `status.members`: each member that has an id.

use std::collections::BTreeSet;

use super::time;
use crate::base::member::Role;
use crate::controller::observe::membership::LEARNER;
use crate::controller::observe::{Membership, Observed, Pod};
use crate::etcd::{MemberReadiness, OwnedMemberStatus};

/// Lists the members that have an id, by name. A member that isn't seen keeps only its id. A member
/// is dropped only when it reports that it has left, or is outside of the cluster for good, because
/// listed members forbid a new bootstrap.
pub(super) fn members(observed: &Observed) -> Vec<OwnedMemberStatus> {
    let etcd = &observed.inputs.etcd;
    let status = &etcd.status;
    let names = (0..observed.target.pods).map(|ordinal| etcd.member(ordinal));
    let names: BTreeSet<String> =
        names.chain(status.members.iter().map(|member| member.name.clone())).collect();
    let needed = observed.target.pods;

    let mut members = Vec::new();
    for name in names {
        // A member beyond the needed pods has left.
        if needed > 0 && etcd.ordinal(&name).is_some_and(|ordinal| ordinal >= needed) {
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

    // A member that somebody removed joins again, but not while the Etcd is being deleted.
    let is_gone = |pod: &Pod| {
        pod.membership() == Membership::Left
            || (etcd.is_terminating && inputs.membership(pod).is_departed())
    };
    if pod.is_some_and(is_gone) {
        return None;
    }

    let mut id = report.and_then(|report| report.id);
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
