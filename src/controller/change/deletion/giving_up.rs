//! Decides when a deletion goes on although members can't leave, and says how a person allows that.
//!
//! To *give a member up* is to delete its pod while the shared cluster still lists the member.

use jiff::SignedDuration;

use super::{DeletionPlan, delete_objects, staying_members};
use crate::base::member::WaitReason;
use crate::controller::observe::{Inputs, Observed, Pod};
use crate::controller::plan::Write;
use crate::controller::way_out::{Edit, WayOut};
use crate::etcd::{ConditionType, MemberUrl, Reason};

/// How many seconds the controller waits before it gives members up, counted from the last
/// departure. A restart takes less.
const GIVE_UP_SECONDS: i64 = 60;

/// Whether members that can't leave may stay in the cluster's member list. That holds if a person
/// has allowed a loss of quorum. In a terminating namespace, it also holds if a member's pod can
/// never run again, or if the rest of the cluster is deleted too.
pub(super) fn may_be_given_up(inputs: &Inputs) -> bool {
    let never_runs = |member: &str| {
        inputs.pod_of(member).is_none_or(|pod| !pod.is_running && pod.node.is_none())
    };
    let mut members = inputs.etcd.status.members.iter();
    let is_stuck =
        inputs.is_namespace_terminating && members.any(|member| never_runs(&member.name));
    inputs.etcd.allows_quorum_loss() || is_stuck || is_source_deleted_too(inputs)
}

/// Whether all other voters are pods that are deleted with the namespace. That isn't assumed if
/// another Etcd shares the cluster: such an Etcd keeps its members until these have left.
fn is_source_deleted_too(inputs: &Inputs) -> bool {
    let etcd = &inputs.etcd;
    if !inputs.is_namespace_terminating || inputs.sharing_etcd().is_some() {
        return false;
    }

    let recorded = etcd.status.bootstrap_with_existing_cluster.as_ref().map(|join| &join.members);
    let sources = recorded.or_else(|| Some(&etcd.spec.source()?.members));
    let is_here = |voter: &String| {
        let mut named = sources.into_iter().flatten().filter(|source| source.name == *voter);
        named.any(|source| source.peer_urls.iter().any(|url| is_in_namespace(url, &etcd.namespace)))
    };
    let others = &etcd.status.other_voters;
    !others.is_empty() && others.iter().all(is_here)
}

/// Whether a URL names a pod of this namespace, as in `POD.SERVICE.NAMESPACE.svc`. A name without
/// `POD` may lead to machines outside, and any other domain to another Kubernetes cluster.
fn is_in_namespace(url: &str, namespace: &str) -> bool {
    let host = MemberUrl::read(url).host();
    let host = host.trim_end_matches('.');
    let host = host.strip_suffix(".cluster.local").unwrap_or(host);
    host.strip_suffix(&format!(".{namespace}.svc")).is_some_and(|name| name.contains('.'))
}

/// Waits for [`GIVE_UP_SECONDS`], with `writes` meanwhile, and then deletes the objects.
pub(super) fn give_up_after_a_while(observed: &Observed, writes: Vec<Write>) -> DeletionPlan {
    let inputs = &observed.inputs;
    let staying: Vec<String> = staying_members(&observed.inputs).collect();
    let message = format!(
        "{} can't leave the cluster now, and stay in its list as dead members if that lasts for \
         {GIVE_UP_SECONDS} s: see the condition AllMembersReady, and status.lastErrors",
        staying.join(", ")
    );

    // The wait begins again with each member that leaves, since the condition's time changes with
    // the condition's message.
    let giving_up =
        inputs.etcd.status.find(ConditionType::Left).filter(|left| left.reason == Reason::GivingUp);
    let timeout = SignedDuration::from_secs(GIVE_UP_SECONDS);
    let has_no_new_departure = staying.len() == inputs.etcd.status.members.len();
    let is_over = has_no_new_departure
        && giving_up.is_some_and(|left| inputs.is_older(&left.last_update_time, timeout));

    // Without pods no member can leave, so waiting is of no use.
    let no_pod_will_run =
        inputs.pods.is_empty() && (observed.target.pods == 0 || inputs.is_namespace_terminating);
    if is_over || no_pod_will_run {
        delete_objects(observed)
    } else {
        DeletionPlan::GivesUp(message, writes)
    }
}

/// Returns the way out for a member that can't leave because it is broken, or because the joined
/// cluster may be gone for good. Returns `None` for any other wait, where that would be wrong.
pub(super) fn find_reason_to_give_up(observed: &Observed, leaving: &Pod) -> Option<WayOut> {
    if observed.inputs.is_namespace_terminating {
        return None;
    }
    if observed.inputs.is_broken(leaving)
        && let Some(id) = observed.inputs.member_id(leaving.ordinal)
    {
        let condition = format!("it won't return, and you have run etcdctl member remove {id}");
        return Some(give_up_if(observed, &condition));
    }

    let awaits_cluster = leaving.wait_reason().is_some_and(WaitReason::is_about_the_cluster);
    awaits_cluster.then(|| give_up_if(observed, "the cluster that it joined is gone for good"))
}

pub(super) fn give_up_if(observed: &Observed, condition: &str) -> WayOut {
    WayOut::edit(&observed.inputs.etcd, Edit::AllowQuorumLoss)
        .saying(format!("If {condition}, delete the members as they are"))
}
