//! The deletion of an Etcd: its members leave a combined cluster first; then its objects go, the pods before the rest.

use jiff::SignedDuration;

use super::departure::{Hindered, next_to_leave, propose_removal};
use super::hibernation::propose_stop;
use super::objects;
use super::restart::{is_down, needs_repair, propose};
use super::revocation::of_members;
use super::template::KEPT;
use crate::controller::kind::Kind;
use crate::controller::observe::{LiveObject, Observed, Pod, RelatedEtcd, replacement};
use crate::controller::plan::{DeletionStage, Plan, Priority, Progress, Write};
use crate::controller::render::Rendered;
use crate::etcd::{ALLOW_DELETION, ALLOW_QUORUM_LOSS, DEFINITION};
use crate::member::WaitReason;

/// What comes next in a deletion.
#[derive(Clone, Debug, PartialEq)]
enum DeletionPlan {
    /// The members' configuration is changed, so that no member joins any more.
    StopJoins(Vec<Write>),
    /// Members have to leave, and none can now: why.
    Waits(String),
    /// The same, but members that can't leave are given up after a while: which, and the writes meanwhile.
    GivesUp(String, Vec<Write>),
    /// The members stay in their cluster, and others need their votes: why.
    VotesNeeded(String),
    /// Pods are created or replaced, since only they can take their members out.
    RepairPods(Vec<Write>),
    /// A member is asked to leave.
    RequestRemoval(String),
    /// The StatefulSet is corrected, since it would delete the PVCs.
    RetainClaims(String, Vec<Write>),
    /// Objects are deleted.
    DeleteObjects(Vec<Write>),
    /// Objects are terminating: which.
    Terminating(String),
    /// Nothing is left.
    RemoveFinalizer,
}

/// How long, in seconds, members that may be given up are waited for after the last one has left. A restart takes less.
const PATIENCE: i64 = 60;

pub(super) fn next(observed: &Observed, plan: &mut Plan) -> Progress {
    if !observed.etcd.is_terminating {
        return Progress::Done;
    }
    let before = plan.writes().len();
    let failed = if observed.failures.is_empty() { "" } else { ", which fails: see status.lastErrors" };
    let next = decide(observed, plan);
    let waits = matches!(
        next,
        DeletionPlan::Waits(_) | DeletionPlan::VotesNeeded(_) | DeletionPlan::RetainClaims(..)
    );
    let (stage, message, writes) = match next {
        DeletionPlan::StopJoins(writes) => {
            let message =
                format!("the members' configuration is changed, so that none joins any more{failed}");
            (DeletionStage::MembersLeave, message, writes)
        }
        DeletionPlan::Waits(why) => {
            let refusal = observed.refusal.as_ref().map(|refusal| format!("; {KEPT}: {refusal}"));
            (DeletionStage::MembersLeave, why + &refusal.unwrap_or_default(), Vec::new())
        }
        DeletionPlan::RequestRemoval(why) => (DeletionStage::MembersLeave, why, Vec::new()),
        DeletionPlan::VotesNeeded(why) => (DeletionStage::VotesNeeded, why, Vec::new()),
        DeletionPlan::GivesUp(why, writes) => (DeletionStage::GivingUp, why, writes),
        DeletionPlan::RepairPods(writes) => {
            let message = format!("pods are created that can take their members out{failed}");
            (DeletionStage::MembersLeave, message, writes)
        }
        DeletionPlan::RetainClaims(why, writes) => (DeletionStage::ObjectsGo, why, writes),
        DeletionPlan::Terminating(what) => (DeletionStage::ObjectsGo, what, Vec::new()),
        DeletionPlan::DeleteObjects(writes) => {
            (DeletionStage::ObjectsGo, "no member has to leave a cluster any more".to_owned(), writes)
        }
        DeletionPlan::RemoveFinalizer => {
            (DeletionStage::NothingIsLeft, "nothing is left".to_owned(), vec![Write::RemoveFinalizer])
        }
    };
    (plan.deletion, plan.status.upgrade) = (Some(stage), None);
    plan.write(writes);
    if plan.writes().len() == before {
        of_members(observed, plan);
    }
    if stage == DeletionStage::ObjectsGo
        && let Err(why) = observed.check_nodes()
    {
        return Progress::Stalled(why);
    }
    if waits { Progress::Stalled(message) } else { Progress::Working(message) }
}

/// Plans what comes next. Members that can leave do so in order, also if a loss of quorum is allowed: that only decides what
/// becomes of the others.
fn decide(observed: &Observed, plan: &mut Plan) -> DeletionPlan {
    // Pods without a StatefulSet would outlive the Etcd.
    let is_ending = observed.etcd.status.is_true("Left") && replacement::of(&observed.etcd).is_none();
    if !observed.namespace_ends
        && !is_ending
        && observed.stateful_set().is_none()
        && observed.pods.iter().any(|pod| !pod.is_terminating)
        && let Some(plan) = create_pods(observed)
    {
        return plan;
    }
    // Members that were given up aren't waited for again, and no pod is created for them.
    if observed.etcd.status.is_true("Left") {
        return delete_objects(observed);
    }
    if observed.definition_ends {
        return DeletionPlan::Waits(format!(
            "the custom resource definition {DEFINITION} is being deleted, and every Etcd with it; their clusters keep \
             running. To delete them all: kubectl annotate crd {DEFINITION} {ALLOW_DELETION}=true. To keep them, save the \
             manifests first, and apply definition and manifests again afterwards: the volumes stay, and the clusters go on \
             with their data"
        ));
    }
    let is_giving_up = observed.etcd.status.condition("Left").is_some_and(|left| left.reason == "GivingUp");
    match let_members_leave(observed, plan) {
        None => await_joiners(observed, plan).unwrap_or_else(|| delete_objects(observed)),
        Some(DeletionPlan::Waits(_)) if may_be_given_up(observed) => {
            give_up_after_a_while(observed, Vec::new())
        }
        // No pod can be repaired there, so any wait may be endless.
        Some(DeletionPlan::Waits(why)) if observed.namespace_ends => DeletionPlan::Waits(
            why + &advise_to_give_up_if(observed, "this lasts, and the cluster is no longer needed"),
        ),
        // The configuration also records how far each member is, so it keeps changing. That must not restart the wait.
        Some(DeletionPlan::StopJoins(writes)) if is_giving_up && may_be_given_up(observed) => {
            give_up_after_a_while(observed, writes)
        }
        Some(next) => next,
    }
}

/// Plans what comes next while members have to leave; nothing once none has to.
fn let_members_leave(observed: &Observed, plan: &mut Plan) -> Option<DeletionPlan> {
    if let Some(first) = stop_joins(observed).or_else(|| unrecorded_member(observed)) {
        return Some(first);
    }
    if !is_combined(observed) {
        return None;
    }
    let staying: Vec<&Pod> = observed.pods.iter().filter(|pod| !observed.is_outside(pod)).collect();
    let without_pod = members_without_pod(observed);
    if let Some(member) = without_pod.first().filter(|_| !observed.namespace_ends || staying.is_empty()) {
        return Some(
            create_pods(observed).unwrap_or_else(|| DeletionPlan::Waits(why_no_pod(observed, member))),
        );
    }
    let has_to_leave = !staying.is_empty()
        && observed.etcd.status.members.iter().any(|member| stays(observed, &member.name));
    has_to_leave.then(|| {
        repair_pods(observed, plan, &staying).unwrap_or_else(|| request_removal(observed, plan, &staying))
    })
}

/// Keeps the members of a cluster that others have joined, while those need their votes.
fn await_joiners(observed: &Observed, plan: &Plan) -> Option<DeletionPlan> {
    let set = observed.stateful_set().filter(|set| observed.etcd.sources() == 0 && set.kept_pods() > 0)?;
    // A joiner leaves only while all voters are healthy.
    let leaves = |related: &&RelatedEtcd| {
        let is_next = observed.namespace_ends && related.namespace == observed.etcd.namespace;
        related.is_joiner && (related.is_terminating || is_next)
    };
    if !observed.etcd.allows_quorum_loss()
        && let Some(joiner) = observed.related_etcds.iter().find(leaves)
    {
        let why = format!("the members of the Etcd {} leave the cluster first", joiner.etcd);
        return Some(DeletionPlan::RequestRemoval(why));
    }
    let wait = plan.check(observed, &propose_stop(observed, Write::delete(set))).err()?;
    Some(DeletionPlan::VotesNeeded(wait.message()?.to_owned()))
}

/// Whether members that can't leave may stay behind in the cluster's list: their administrator allows it, or their namespace
/// is being deleted, where no pod can be created or scheduled that could take them out.
fn may_be_given_up(observed: &Observed) -> bool {
    let never_runs =
        |member: &str| observed.pod_of(member).is_none_or(|pod| !pod.is_running && pod.node.is_none());
    let mut members = observed.etcd.status.members.iter();
    observed.etcd.allows_quorum_loss()
        || observed.namespace_ends && members.any(|member| never_runs(&member.name))
}

fn give_up_after_a_while(observed: &Observed, writes: Vec<Write>) -> DeletionPlan {
    let who: Vec<String> = staying_members(observed).collect();
    let message = format!(
        "{} can't leave the cluster now, and stay in its list as dead members if that lasts for {PATIENCE} s: see the condition \
         AllMembersReady",
        who.join(", ")
    );
    // The wait begins again with each member that leaves, since the condition's time changes with its message.
    let since = observed.etcd.status.condition("Left").filter(|left| left.reason == "GivingUp");
    let is_over = who.len() == observed.etcd.status.members.len()
        && since.is_some_and(|left| {
            observed.is_older(&left.last_update_time, SignedDuration::from_secs(PATIENCE))
        });
    // Nothing will create these pods again.
    let is_futile = observed.pods.is_empty() && (observed.target.pods == 0 || observed.namespace_ends);
    if is_over || is_futile { delete_objects(observed) } else { DeletionPlan::GivesUp(message, writes) }
}

/// Makes sure that no member is added any more while others leave. An agent reads its configuration again before it adds its
/// member, and reports that it has seen the deletion.
fn stop_joins(observed: &Observed) -> Option<DeletionPlan> {
    let running: Vec<&Pod> =
        observed.pods.iter().filter(|pod| pod.is_running && !pod.is_terminating).collect();
    if observed.etcd.sources() == 0 || running.is_empty() {
        return None;
    }
    // An agent that doesn't report may lack an object that it needs for that.
    let is_silent = running.iter().any(|pod| pod.report().is_none());
    let is_wanted = |object: &Rendered| match object.kind {
        Kind::ConfigMap => true,
        Kind::StatefulSet => false,
        _ => is_silent && has_no_owner(object),
    };
    match writes_for(observed, is_wanted) {
        Ok(writes) if writes.is_empty() => {}
        Ok(writes) => return Some(DeletionPlan::StopJoins(writes)),
        Err(problem) => return Some(DeletionPlan::Waits(problem)),
    }
    let Some(unaware) = running.iter().find(|pod| may_add_itself(pod)) else {
        return added_without_pod(observed, &running);
    };
    let wait = unaware.waits_for().unwrap_or_else(|| format!("{} is about to start", unaware.name));
    Some(DeletionPlan::Waits(format!("{wait}; it has not seen yet that no member joins any more")))
}

/// Waits for a pod that is about to be created again, while the cluster lists a member that was never started: that pod may
/// have added it, and then only that pod can remove it.
fn added_without_pod(observed: &Observed, running: &[&Pod]) -> Option<DeletionPlan> {
    let listed = running.iter().filter_map(|pod| pod.report()).flat_map(|report| &report.members);
    let entry = listed.into_iter().find(|listed| listed.learner && listed.name.is_empty())?;
    let is_created =
        observed.stateful_set().is_some_and(|set| !set.is_terminating) && !observed.namespace_ends;
    let without_pod = observed.missing_pod().filter(|_| is_created)?;
    Some(DeletionPlan::Waits(format!(
        "{} has no pod, and may have added the member {}, which never started",
        observed.etcd.member(without_pod),
        entry.id
    )))
}

/// Waits for the status to show every member that the cluster still lists: only those are asked to leave.
fn unrecorded_member(observed: &Observed) -> Option<DeletionPlan> {
    if observed.etcd.sources() == 0 {
        return None;
    }
    let mut listed = (0..observed.target.pods).filter_map(|ordinal| {
        Some((observed.etcd.member(ordinal), observed.listed_id(ordinal)?.to_string()))
    });
    let is_recorded = |name: &str, id: &str| {
        let mut members = observed.etcd.status.members.iter();
        members.any(|member| member.name == name && member.id.as_deref() == Some(id))
    };
    let (name, id) = listed.find(|(name, id)| !is_recorded(name, id))?;
    Some(DeletionPlan::Waits(format!("{name} is still in the cluster, by the id {id}")))
}

/// Whether an object outlives a foreground deletion of the Etcd: those that members need to leave have no owner.
fn has_no_owner(object: &Rendered) -> bool {
    object.object.pointer("/metadata/ownerReferences").is_none()
}

/// Creates the pods of members that have none, so that they can leave.
fn create_pods(observed: &Observed) -> Option<DeletionPlan> {
    let writes = writes_for(observed, has_no_owner).ok().filter(|_| observed.target.pods > 0)?;
    (!writes.is_empty()).then_some(DeletionPlan::RepairPods(writes))
}

/// Returns the steps that apply the selected objects, or the first problem with them.
fn writes_for(observed: &Observed, is_selected: impl Fn(&Rendered) -> bool) -> Result<Vec<Write>, String> {
    let mut problems = Vec::new();
    let writes = objects::apply(observed, is_selected, &mut problems);
    problems.into_iter().next().map_or(Ok(writes), |problem| Err(problem.message))
}

/// Whether an agent may be about to add its member. One whose member has an id is asked to leave instead.
fn may_add_itself(pod: &Pod) -> bool {
    pod.may_join() && pod.report().is_none_or(|report| report.id.is_none())
}

/// Names the members that stay in another owner's cluster when their pods go.
pub(in crate::controller) fn orphaned_members(observed: &Observed) -> Option<String> {
    let named = staying_members(observed).collect::<Vec<_>>().join(", ");
    (is_combined(observed) && !named.is_empty()).then_some(named)
}

/// Names the members that haven't left, with their ids.
fn staying_members(observed: &Observed) -> impl Iterator<Item = String> + '_ {
    let staying = observed.etcd.status.members.iter().filter(|member| stays(observed, &member.name));
    staying.map(|member| format!("{} ({})", member.name, member.id.as_deref().unwrap_or("no id")))
}

/// Whether its members are, or may be, in a cluster that outlives this Etcd.
fn is_combined(observed: &Observed) -> bool {
    observed.etcd.sources() > 0 && !observed.etcd.status.members.is_empty()
}

/// Lists the members that are in the cluster and have no pod that could take them out.
fn members_without_pod(observed: &Observed) -> Vec<String> {
    let names = observed.etcd.status.members.iter().map(|member| &member.name);
    names.filter(|name| observed.pod_of(name).is_none()).cloned().collect()
}

fn stays(observed: &Observed, member: &str) -> bool {
    observed.pod_of(member).is_none_or(|pod| !observed.is_outside(pod))
}

fn why_no_pod(observed: &Observed, member: &str) -> String {
    let next = if observed.namespace_ends {
        "and none can be created in a namespace that is being deleted"
    } else if observed.target.pods == 0 {
        "since the Etcd is hibernated: set spec.replicas to the number of its members, and they wake up and leave"
    } else {
        "and its StatefulSet is about to create one"
    };
    format!("{member} has no pod that could take it out of the cluster, {next}")
}

/// Names what helps if the cluster that was joined doesn't let a member go: it may be gone for good. For any other reason to
/// wait, this would be the wrong advice.
fn advice_to_give_up(observed: &Observed, leaving: &Pod) -> String {
    if observed.namespace_ends || !leaving.wait_reason().is_some_and(WaitReason::is_about_the_cluster) {
        return String::new();
    }
    advise_to_give_up_if(observed, "the cluster that it joined is gone for good")
}

fn advise_to_give_up_if(observed: &Observed, condition: &str) -> String {
    format!(
        " (if {condition}, delete the members as they are: kubectl annotate etcd {} -n {} {ALLOW_QUORUM_LOSS}=true)",
        observed.etcd.name, observed.etcd.namespace,
    )
}

/// Replaces a pod whose member can't leave since the pod, or etcd in it, doesn't run (an image that can't be pulled, a node
/// that is too small), if the spec has been corrected since.
fn repair_pods(observed: &Observed, plan: &mut Plan, staying: &[&Pod]) -> Option<DeletionPlan> {
    // A pod that is deleted there isn't created again.
    if observed.namespace_ends {
        return None;
    }
    let is_stuck = |pod: &&&Pod| is_down(observed, pod) || needs_repair(observed, pod);
    let stuck = staying.iter().filter(|pod| !pod.is_terminating && observed.lists(pod)).filter(is_stuck);
    let mut stuck = stuck.peekable();
    stuck.peek()?;
    let writes = writes_for(observed, |object| object.kind == Kind::StatefulSet).ok()?;
    if !writes.is_empty() {
        return Some(DeletionPlan::RepairPods(writes));
    }
    let revision = observed.revision()?;
    let restart = |pod| propose(observed, pod, Write::restart(pod, "the spec has changed"), Priority::Repair);
    let is_granted = stuck.any(|pod| pod.revision != revision && plan.pass(observed, restart(pod)).is_ok());
    is_granted.then_some(DeletionPlan::RepairPods(Vec::new()))
}

/// Asks one member at a time to leave.
fn request_removal(observed: &Observed, plan: &mut Plan, staying: &[&Pod]) -> DeletionPlan {
    let granted = next_to_leave(staying).and_then(|(pod, request)| {
        // If the others may be given up, a member goes as soon as its agent finds that they keep the quorum.
        let (proposal, message) = propose_removal(pod, request, may_be_given_up(observed));
        plan.pass(observed, proposal).map(|()| DeletionPlan::RequestRemoval(message)).map_err(|wait| {
            Hindered {
                why: wait.message().unwrap_or_default().to_owned(),
                pod: staying.iter().copied().find(|pod| !pod.is_ready),
            }
        })
    });
    granted.unwrap_or_else(|Hindered { why, pod }| {
        let advice = pod.map(|pod| advice_to_give_up(observed, pod)).unwrap_or_default();
        DeletionPlan::Waits(format!("{why}{advice}"))
    })
}

/// Deletes the StatefulSet with its pods, then all other objects.
fn delete_objects(observed: &Observed) -> DeletionPlan {
    let own = observed.objects.iter().filter(|object| observed.owns(object));
    let (sets, others): (Vec<_>, Vec<_>) = own.partition(|object| object.kind == Kind::StatefulSet);
    let delete = |objects: Vec<&LiveObject>, which: &str| {
        let remaining: Vec<_> =
            objects.into_iter().filter(|object| !object.is_terminating).map(Write::delete).collect();
        if remaining.is_empty() {
            DeletionPlan::Terminating(format!("{which} are terminating"))
        } else {
            DeletionPlan::DeleteObjects(remaining)
        }
    };
    if let Err(why) = observed.check_retention()
        && sets.iter().any(|set| !set.is_terminating)
    {
        let writes = writes_for(observed, |object| object.kind == Kind::StatefulSet);
        return DeletionPlan::RetainClaims(why, writes.unwrap_or_default());
    }
    if !sets.is_empty() {
        return delete(sets, "its pods");
    }
    if let Some(pod) = observed.pods.first() {
        return DeletionPlan::Terminating(format!("{} is terminating", pod.name));
    }
    if others.is_empty() { DeletionPlan::RemoveFinalizer } else { delete(others, "its objects") }
}
