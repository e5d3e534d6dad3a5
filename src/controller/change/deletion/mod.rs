//! Deletes an Etcd. The members first leave a shared cluster. Then the pods are deleted, and then
//! the other objects.

mod giving_up;
mod joins;
mod leaving;

use super::hibernation::propose_stop;
use super::objects;
use super::revocation::revoke_member_requests;
use super::template::TEMPLATE_KEPT;
use crate::controller::kind::Kind;
use crate::controller::observe::{LiveObject, Observed, RelatedEtcd, replacement};
use crate::controller::plan::{DeletionStage, Plan, Progress, Write};
use crate::controller::problem::Problem;
use crate::controller::render::Rendered;
use crate::etcd::{ALLOW_DELETION, ConditionType, DEFINITION, Reason};
use giving_up::{advise_to_give_up_if, give_up_after_a_while, may_be_given_up};
use leaving::let_members_leave;

/// What comes next in a deletion.
#[derive(Clone, Debug, PartialEq)]
enum DeletionPlan {
    /// The members' configuration is changed, so that no member joins any more.
    StopJoins(Vec<Write>),
    /// Members have to leave, and no member can leave now. The text says why.
    Waits(String),
    /// Members can't leave, and are given up after a while. Has the message, and the writes that
    /// are needed meanwhile.
    GivesUp(String, Vec<Write>),
    /// The members stay in their cluster, because other members need their votes.
    VotesNeeded(String),
    /// Pods are created or replaced, since a member needs its pod to leave.
    RepairPods(Vec<Write>),
    /// A member is asked to leave.
    RequestRemoval(String),
    /// The StatefulSet is corrected, since its retention policy would delete the PVCs.
    RetainClaims(String, Vec<Write>),
    /// Objects are deleted.
    DeleteObjects(Vec<Write>),
    /// Objects are terminating. The text names the objects.
    Terminating(String),
    /// Nothing is left.
    RemoveFinalizer,
}

pub(super) fn next(observed: &Observed, plan: &mut Plan) -> Progress {
    if !observed.etcd.is_terminating {
        return Progress::Done;
    }

    let before = plan.writes().len();
    let failed =
        if observed.failures.is_empty() { "" } else { ", which fails: see status.lastErrors" };
    let next = decide(observed, plan);
    let waits = matches!(
        next,
        DeletionPlan::Waits(_) | DeletionPlan::VotesNeeded(_) | DeletionPlan::RetainClaims(..)
    );

    let (stage, message, writes) = match next {
        DeletionPlan::StopJoins(writes) => {
            let message = format!(
                "the members' configuration is changed, so that none joins any more{failed}"
            );
            (DeletionStage::MembersLeave, message, writes)
        }
        DeletionPlan::Waits(why) => {
            let refusal =
                observed.refusal.as_ref().map(|refusal| format!("; {TEMPLATE_KEPT}: {refusal}"));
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
        DeletionPlan::DeleteObjects(writes) => (
            DeletionStage::ObjectsGo,
            "no member has to leave a cluster any more".to_owned(),
            writes,
        ),
        DeletionPlan::RemoveFinalizer => (
            DeletionStage::NothingIsLeft,
            "nothing is left".to_owned(),
            vec![Write::RemoveFinalizer],
        ),
    };

    plan.deletion = Some(stage);
    plan.status.upgrade = None;
    plan.write(writes);
    if plan.writes().len() == before {
        revoke_member_requests(observed, plan);
    }

    if stage == DeletionStage::ObjectsGo
        && let Err(why) = observed.check_nodes()
    {
        return Progress::stalled(&why);
    }
    if waits { Progress::Stalled(message) } else { Progress::Working(message) }
}

/// Plans the next step. Members that can leave do so in order, even if a loss of quorum is allowed.
/// That permission only decides what becomes of the members that can't leave.
fn decide(observed: &Observed, plan: &mut Plan) -> DeletionPlan {
    let have_left = observed.etcd.status.holds(ConditionType::Left);
    let is_ending = have_left && replacement::find_replacement(&observed.etcd).is_none();

    // Pods without a StatefulSet would outlive the Etcd.
    let has_orphaned_pods =
        observed.stateful_set().is_none() && observed.pods.iter().any(|pod| !pod.is_terminating);
    if has_orphaned_pods
        && !observed.namespace_ends
        && !is_ending
        && let Some(repair) = create_pods(observed)
    {
        return repair;
    }

    // The controller doesn't wait again for members that were given up, and creates no pods for
    // such members.
    if have_left {
        return delete_objects(observed);
    }
    if observed.definition_ends {
        return DeletionPlan::Waits(format!(
            "the CRD {DEFINITION} is being deleted, and every Etcd with it; their clusters keep \
             running. To delete them all: kubectl annotate crd {DEFINITION} {ALLOW_DELETION}=true. \
             To keep them, save the manifests first, and apply definition and manifests again \
             afterwards: the volumes stay, and the clusters go on with their data"
        ));
    }

    let is_giving_up = observed.etcd.status.has_reason(ConditionType::Left, Reason::GivingUp);
    match let_members_leave(observed, plan) {
        None => await_joiners(observed, plan).unwrap_or_else(|| delete_objects(observed)),
        Some(DeletionPlan::Waits(_)) if may_be_given_up(observed) => {
            give_up_after_a_while(observed, Vec::new())
        }
        // No pod can be repaired in a terminating namespace, so any wait may be endless.
        Some(DeletionPlan::Waits(why)) if observed.namespace_ends => DeletionPlan::Waits(
            why + &advise_to_give_up_if(
                observed,
                "this lasts, and the cluster is no longer needed",
            ),
        ),
        // The configuration keeps changing, since it records each member's progress. Such a change
        // must not restart the wait.
        Some(DeletionPlan::StopJoins(writes)) if is_giving_up && may_be_given_up(observed) => {
            give_up_after_a_while(observed, writes)
        }
        Some(next) => next,
    }
}

/// Keeps the members of a cluster that other Etcds have joined, while the joiners need their votes.
fn await_joiners(observed: &Observed, plan: &Plan) -> Option<DeletionPlan> {
    let set = observed.stateful_set()?;
    if observed.etcd.sources() > 0 || set.kept_pods() == 0 {
        return None;
    }

    // A joiner leaves only while all voters are healthy.
    if !observed.etcd.allows_quorum_loss()
        && let Some(joiner) =
            observed.related_etcds.iter().find(|related| is_leaving_joiner(observed, related))
    {
        let why = format!("the members of the Etcd {} leave the cluster first", joiner.etcd);
        return Some(DeletionPlan::RequestRemoval(why));
    }

    let wait = plan.check(observed, &propose_stop(observed, Write::delete(set))).err()?;
    Some(DeletionPlan::VotesNeeded(wait.message()?.to_owned()))
}

fn is_leaving_joiner(observed: &Observed, related: &RelatedEtcd) -> bool {
    let is_deleted_next = observed.namespace_ends && related.namespace == observed.etcd.namespace;
    related.is_joiner && (related.is_terminating || is_deleted_next)
}

/// Whether an object outlives a foreground deletion of the Etcd. The objects that members need to
/// leave have no owner.
fn has_no_owner(object: &Rendered) -> bool {
    object.object.pointer("/metadata/ownerReferences").is_none()
}

/// Creates the missing pods, so that their members can leave.
fn create_pods(observed: &Observed) -> Option<DeletionPlan> {
    let writes = writes_for(observed, has_no_owner).ok()?;
    if observed.target.pods == 0 || writes.is_empty() {
        return None;
    }
    Some(DeletionPlan::RepairPods(writes))
}

/// Returns the writes that apply the selected objects, or the first problem with these objects.
fn writes_for(
    observed: &Observed,
    is_selected: impl Fn(&Rendered) -> bool,
) -> Result<Vec<Write>, Problem> {
    let mut problems = Vec::new();
    let writes = objects::apply(observed, is_selected, &mut problems);
    match problems.into_iter().next() {
        Some(problem) => Err(problem),
        None => Ok(writes),
    }
}

/// Names the members that stay in another owner's cluster when their pods go.
pub(crate) fn orphaned_members(observed: &Observed) -> Option<String> {
    let named = staying_members(observed).collect::<Vec<_>>().join(", ");
    (is_combined(observed) && !named.is_empty()).then_some(named)
}

/// Names the members that haven't left, with their ids.
fn staying_members(observed: &Observed) -> impl Iterator<Item = String> + '_ {
    let staying =
        observed.etcd.status.members.iter().filter(|member| stays(observed, &member.name));
    staying.map(|member| format!("{} ({})", member.name, member.id.as_deref().unwrap_or("no id")))
}

/// Whether the members are, or may be, in a cluster that outlives this Etcd.
fn is_combined(observed: &Observed) -> bool {
    observed.etcd.sources() > 0 && !observed.etcd.status.members.is_empty()
}

fn stays(observed: &Observed, member: &str) -> bool {
    observed.pod_of(member).is_none_or(|pod| !observed.membership(pod).is_departed())
}

/// Deletes the StatefulSet with its pods, then all other objects.
fn delete_objects(observed: &Observed) -> DeletionPlan {
    let own = observed.objects.iter().filter(|object| observed.owns(object));
    let (sets, others): (Vec<_>, Vec<_>) = own.partition(|object| object.kind == Kind::StatefulSet);

    if let Err(why) = observed.check_retention()
        && sets.iter().any(|set| !set.is_terminating)
    {
        let writes = writes_for(observed, |object| object.kind == Kind::StatefulSet);
        return DeletionPlan::RetainClaims(why.to_string(), writes.unwrap_or_default());
    }
    if !sets.is_empty() {
        return delete_all(sets, "its pods");
    }
    if let Some(pod) = observed.pods.first() {
        return DeletionPlan::Terminating(format!("{} is terminating", pod.name));
    }

    if others.is_empty() {
        DeletionPlan::RemoveFinalizer
    } else {
        delete_all(others, "its objects")
    }
}

/// Deletes the objects that aren't terminating yet. `title` names the objects in the message.
fn delete_all(objects: Vec<&LiveObject>, title: &str) -> DeletionPlan {
    let remaining: Vec<_> =
        objects.into_iter().filter(|object| !object.is_terminating).map(Write::delete).collect();
    if remaining.is_empty() {
        DeletionPlan::Terminating(format!("{title} are terminating"))
    } else {
        DeletionPlan::DeleteObjects(remaining)
    }
}
