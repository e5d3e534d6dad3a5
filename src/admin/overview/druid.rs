//! Shows an Etcd that etcd-druid runs. Its pods have no agents, so only its status tells about the
//! members.

use super::members::{Affiliation, Member};
use crate::base::member::Role;
use crate::controller::Etcd;
use crate::controller::observe::Pod;
use crate::controller::status::Phase;
use crate::etcd::{DRUID_FINALIZER, MemberReadiness, OwnedMemberStatus};

/// Whether etcd-druid runs an Etcd. `pods` are those with the controller's labels.
pub(super) fn is_run_by_druid(etcd: &Etcd, pods: &[Pod]) -> bool {
    let status = &etcd.status;
    let is_unmanaged =
        status.phase.is_none() || Phase::from_status(status) == Some(Phase::Unmanaged);
    is_unmanaged && pods.is_empty() && etcd.finalizers.iter().any(|name| name == DRUID_FINALIZER)
}

pub(super) fn members(etcd: &Etcd) -> Vec<Member> {
    etcd.status.members.iter().map(member).collect()
}

fn member(listed: &OwnedMemberStatus) -> Member {
    let role = match listed.role.as_deref() {
        Some("Leader") => Some(Role::Leader),
        Some("Member") => Some(Role::Voter),
        Some("Learner") => Some(Role::Learner),
        _ => None,
    };
    let is_known = listed.status != MemberReadiness::Unknown;

    Member {
        name: listed.name.clone(),
        of: Affiliation::Own,
        id: listed.id.clone(),
        role,
        ready: is_known.then(|| listed.status == MemberReadiness::Ready),
        etcd_version: None,
        trouble: None,
        waiting: None,
        progress: None,
        watches: None,
    }
}
