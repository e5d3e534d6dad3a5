//! Before the members of a deleted Etcd leave a shared cluster, none may join any more, and the
//! status must show all that have joined.

use super::{DeletionPlan, has_no_owner, wait_for_members, writes_for};
use crate::controller::kind::Kind;
use crate::controller::observe::{Observed, Pod};
use crate::controller::render::Rendered;

/// Makes sure that no member is added while other members leave. An agent reads the configuration
/// again before adding its member, and reports that it has seen the deletion.
pub(super) fn stop_joins(observed: &Observed) -> Option<DeletionPlan> {
    let running: Vec<&Pod> =
        observed.inputs.pods.iter().filter(|pod| pod.is_running && !pod.is_terminating).collect();
    let has_source = observed.inputs.etcd.source_member_count() > 0;
    if !has_source || running.is_empty() {
        return None;
    }

    // An agent that doesn't report may lack an object that reporting needs.
    let is_silent = running.iter().any(|pod| pod.report().is_none());

    match writes_for(observed, |object| is_needed_to_stop_joins(object, is_silent)) {
        Ok(writes) if writes.is_empty() => {}
        Ok(writes) => return Some(DeletionPlan::StopJoins(writes)),
        Err(stall) => return Some(DeletionPlan::Waits(stall.into())),
    }

    let Some(unaware) = running.iter().find(|pod| may_add_itself(pod)) else {
        return await_pod_of_unstarted_member(observed, &running);
    };

    let wait = unaware.waits_for().unwrap_or_else(|| format!("{} is about to start", unaware.name));
    let cause = format!("{wait}; it has not seen yet that no member joins any more");
    Some(DeletionPlan::Waits(wait_for_members(observed, &cause)))
}

/// Whether an object has to be applied: the ConfigMap, which announces the deletion, and for a
/// silent agent also what it needs to report. The objects that members need have no owner
/// reference, so that they outlive a foreground deletion.
fn is_needed_to_stop_joins(object: &Rendered, has_silent_agent: bool) -> bool {
    match object.kind {
        Kind::ConfigMap => true,
        Kind::StatefulSet => false,
        _ => has_silent_agent && has_no_owner(object),
    }
}

/// Whether an agent may be about to add its member. A member that has an id is asked to leave
/// instead.
fn may_add_itself(pod: &Pod) -> bool {
    pod.may_join() && pod.report().is_none_or(|report| report.id.is_none())
}

/// Waits for a pod that is about to be created again, while the cluster lists a member that was
/// never started. That pod may have added the member, and no other pod can remove the member then.
fn await_pod_of_unstarted_member(observed: &Observed, running: &[&Pod]) -> Option<DeletionPlan> {
    let listed = running.iter().filter_map(|pod| pod.report()).flat_map(|report| &report.members);
    // etcd lists a member without a name until its first start.
    let unstarted = listed.into_iter().find(|listed| listed.learner && listed.name.is_empty())?;
    let will_create_pods = observed.inputs.stateful_set().is_some_and(|set| !set.is_terminating)
        && !observed.inputs.is_namespace_terminating;
    if !will_create_pods {
        return None;
    }

    let without_pod = observed.missing_pod()?;
    let cause = format!(
        "{} has no pod, and may have added the member {}, which never started",
        observed.inputs.etcd.member(without_pod),
        unstarted.id
    );
    Some(DeletionPlan::Waits(wait_for_members(observed, &cause)))
}

/// Waits for the status to show every member that the cluster still lists: only members in the
/// status are asked to leave.
pub(super) fn unrecorded_member(observed: &Observed) -> Option<DeletionPlan> {
    let etcd = &observed.inputs.etcd;
    let has_source = etcd.source_member_count() > 0;
    if !has_source {
        return None;
    }

    let recorded = &etcd.status.members;
    for ordinal in 0..observed.target.pods {
        let Some(id) = observed.listed_id(ordinal).map(|id| id.to_string()) else { continue };
        let name = etcd.member(ordinal);
        if !recorded.iter().any(|member| member.name == name && member.id.as_ref() == Some(&id)) {
            let cause = format!("{name} is still in the cluster, by the id {id}");
            return Some(DeletionPlan::Waits(wait_for_members(observed, &cause)));
        }
    }

    None
}
