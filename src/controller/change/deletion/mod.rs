//! Deletes an Etcd. The members first leave a shared cluster. Then the pods are deleted, and then
//! the other objects.
//!
//! The condition `Left` turns `True` once no member has to leave any more. A *joiner* is another
//! Etcd that has joined this Etcd's cluster.

mod giving_up;
mod joins;
mod leaving;

use super::hibernation::propose_stop;
use super::objects;
use super::revocation::revoke_member_requests;
use super::template::explain_kept_template;
use crate::controller::kind::Kind;
use crate::controller::observe::{Inputs, LiveObject, Observed, RelatedEtcd, replacement};
use crate::controller::plan::{DeletionStage, Plan, Progress, Write};

use crate::controller::render::Rendered;
use crate::controller::way_out::{Cause, ObjectChange, Stall, WayOut};
use crate::etcd::{ConditionType, DEFINITION};
use giving_up::{give_up_after_a_while, give_up_if, may_be_given_up};
use leaving::let_members_leave;

/// What comes next in a deletion.
#[derive(Clone, Debug, PartialEq)]
enum DeletionPlan {
    /// The members' configuration is changed, so that no member joins any more.
    StopJoins(Vec<Write>),
    /// Members have to leave, and no member can leave now.
    Waits(Progress),
    /// Members can't leave, and are given up after a while. Has the message, and the writes that
    /// are needed meanwhile.
    GivesUp(String, Vec<Write>),
    /// The members stay in their cluster, because other members need their votes.
    VotesNeeded(Stall),
    /// Pods are created or replaced, since a member needs its pod to leave.
    RepairPods(Vec<Write>),
    /// A member is asked to leave, or the members of a joiner leave first.
    RequestRemoval(String),
    /// The StatefulSet is corrected, since its retention policy would delete the PVCs.
    RetainClaims(Stall, Vec<Write>),
    /// Objects are deleted.
    DeleteObjects(Vec<Write>),
    /// Objects are terminating. The text names the objects.
    Terminating(String),
    /// Nothing is left.
    RemoveFinalizer,
}

pub(super) fn next(observed: &Observed, plan: &mut Plan) -> Progress {
    if !observed.inputs.etcd.is_terminating {
        return Progress::Done;
    }

    let earlier_writes = plan.writes().len();
    let working = |message: &str| Progress::Working(message.to_owned());
    let writing = |message: &str| match observed.inputs.write_errors.first() {
        Some(write_error) => {
            let preface = format!("{message}, which fails: ");
            Stall::from_sync_error(observed, write_error).with_preface(&preface).into()
        }
        None => working(message),
    };

    let (stage, progress, writes) = match decide(observed, plan) {
        DeletionPlan::StopJoins(writes) => {
            let message = "the members' configuration is changed, so that none joins any more";
            (DeletionStage::MembersLeave, writing(message), writes)
        }
        DeletionPlan::Waits(wait) => {
            (DeletionStage::MembersLeave, add_kept_template(observed, wait), Vec::new())
        }
        DeletionPlan::RequestRemoval(why) => {
            (DeletionStage::MembersLeave, working(&why), Vec::new())
        }
        DeletionPlan::VotesNeeded(stall) => (DeletionStage::VotesNeeded, stall.into(), Vec::new()),
        DeletionPlan::GivesUp(why, writes) => (DeletionStage::GivingUp, working(&why), writes),
        DeletionPlan::RepairPods(writes) => {
            let message = "pods are created that can take their members out";
            (DeletionStage::MembersLeave, writing(message), writes)
        }
        DeletionPlan::RetainClaims(stall, writes) => {
            (DeletionStage::ObjectsGo, stall.into(), writes)
        }
        DeletionPlan::Terminating(what) => (DeletionStage::ObjectsGo, working(&what), Vec::new()),
        DeletionPlan::DeleteObjects(writes) => {
            let progress = explain_failure(observed, "its objects can't be deleted: ", &writes)
                .unwrap_or_else(|| working("no member has to leave a cluster any more"));
            (DeletionStage::ObjectsGo, progress, writes)
        }
        DeletionPlan::RemoveFinalizer => {
            let writes = vec![Write::RemoveFinalizer];
            let progress = explain_failure(observed, "its finalizer can't be removed: ", &writes)
                .unwrap_or_else(|| working("nothing is left"));
            (DeletionStage::NothingIsLeft, progress, writes)
        }
    };

    plan.deletion = Some(stage);
    plan.status.upgrade = None;
    plan.write(writes);
    let has_written = plan.writes().len() != earlier_writes;
    if !has_written {
        revoke_member_requests(observed, plan);
    }
    if matches!(stage, DeletionStage::MembersLeave | DeletionStage::GivingUp) {
        plan.write(record_progress(observed));
    }

    if stage == DeletionStage::ObjectsGo
        && let Err(lost) = observed.inputs.check_nodes()
    {
        return Stall::from_lost_nodes(observed, &lost).into();
    }
    progress
}

/// Returns a stall if the last attempt of one of these writes has failed.
fn explain_failure(observed: &Observed, preface: &str, writes: &[Write]) -> Option<Progress> {
    let error = writes.iter().find_map(|write| observed.inputs.write_error(write.code()?))?;
    Some(Stall::from_rejection(error).with_preface(preface).into())
}

/// Adds to a wait why the StatefulSet keeps its former pod template, if it does: a corrected spec
/// doesn't reach the pods then.
fn add_kept_template(observed: &Observed, wait: Progress) -> Progress {
    let Some(kept) = explain_kept_template(observed) else { return wait };
    let stall = into_stall(observed, wait);
    let kept = kept.with_preface(&format!("{}; ", stall.cause()));
    stall.ways_out().cloned().fold(kept, Stall::or).into()
}

/// Waits for the members. That ends by itself, unless something is wrong with the cluster.
fn wait_for_members(observed: &Observed, why: &str) -> Progress {
    Stall::from_cluster_state(observed, why)
        .map_or_else(|| Progress::Waits(why.to_owned()), Progress::from)
}

/// Gives a wait that may need a person its ways out.
fn into_stall(observed: &Observed, wait: Progress) -> Stall {
    match wait {
        Progress::Stalled(stall) => stall,
        wait => Stall::from_cluster(observed, wait.message().unwrap_or_default()),
    }
}

/// Whether the members' configuration says that the Etcd is being deleted.
fn is_announced(observed: &Observed) -> bool {
    observed.inputs.config_map().is_some()
        && observed.inputs.config().is_some_and(|config| config.ending)
}

/// Keeps the members' start counts and committed indexes in their ConfigMap up to date. They change
/// all the time while a voter is down, so the deletion doesn't wait for this write.
fn record_progress(observed: &Observed) -> Vec<Write> {
    if !is_announced(observed) {
        return Vec::new();
    }
    objects::apply(observed, |object| object.kind == Kind::ConfigMap, &mut Vec::new())
}

/// Plans the next step. Members that can leave do so in order, even if a loss of quorum is allowed.
/// That permission only decides what becomes of the members that can't leave.
fn decide(observed: &Observed, plan: &mut Plan) -> DeletionPlan {
    let inputs = &observed.inputs;
    let etcd = &inputs.etcd;
    let have_left = etcd.status.holds(ConditionType::Left);
    // A replacement of volumes also deletes the StatefulSet, and leaves the pods running.
    let are_pods_being_deleted = have_left && replacement::find_replacement(etcd).is_none();

    // Pods without a StatefulSet would outlive the Etcd.
    let has_orphaned_pods =
        inputs.stateful_set().is_none() && inputs.pods.iter().any(|pod| !pod.is_terminating);
    if has_orphaned_pods
        && !inputs.is_namespace_terminating
        && !are_pods_being_deleted
        && let Some(repair) = create_pods(observed)
    {
        return repair;
    }

    // The controller doesn't wait again for members that were given up, and creates no pods for
    // such members.
    if have_left {
        return delete_objects(observed);
    }
    if inputs.is_crd_terminating {
        let cause = format!(
            "the CRD {DEFINITION} is being deleted, and every Etcd with it; their clusters keep \
             running"
        );
        let delete = WayOut::change(etcd, ObjectChange::AllowCrdDeletion);
        let keep = WayOut::repair(Cause::Manual("uninstall.md")).saying(
            "To keep them, save the manifests first, and apply definition and manifests again \
             afterwards: the volumes stay, and the clusters go on with their data. All steps",
        );
        return DeletionPlan::Waits(Stall::new(cause, delete).or(keep).into());
    }

    match let_members_leave(observed, plan) {
        None => await_joiners(observed, plan).unwrap_or_else(|| delete_objects(observed)),
        Some(DeletionPlan::Waits(_)) if may_be_given_up(inputs) => {
            give_up_after_a_while(observed, Vec::new())
        }
        // No pod can be repaired in a terminating namespace, so any wait may be endless.
        Some(DeletionPlan::Waits(wait)) if inputs.is_namespace_terminating => {
            let give_up = give_up_if(observed, "this lasts, and the cluster is no longer needed");
            DeletionPlan::Waits(into_stall(observed, wait).or(give_up).into())
        }
        // Writes that fail may keep failing, so they count as a wait.
        Some(DeletionPlan::StopJoins(writes) | DeletionPlan::RepairPods(writes))
            if may_be_given_up(inputs) && !inputs.write_errors.is_empty() =>
        {
            give_up_after_a_while(observed, writes)
        }
        Some(next) => next,
    }
}

/// Keeps the members of a cluster that other Etcds have joined, while the joiners need their votes.
fn await_joiners(observed: &Observed, plan: &Plan) -> Option<DeletionPlan> {
    let inputs = &observed.inputs;
    let set = inputs.stateful_set()?;
    let is_joiner_itself = inputs.etcd.source_member_count() > 0;
    if is_joiner_itself || set.kept_pods() == 0 {
        return None;
    }

    // A joiner leaves only while all voters are healthy.
    if !inputs.etcd.allows_quorum_loss()
        && let Some(joiner) =
            inputs.related_etcds.iter().find(|related| is_leaving_joiner(inputs, related))
    {
        let why = format!("the members of the Etcd {} leave the cluster first", joiner.etcd);
        return Some(DeletionPlan::RequestRemoval(why));
    }

    let stop = propose_stop(observed, Write::delete(set));
    let Err(wait) = plan.check(observed, &stop) else { return None };
    Some(DeletionPlan::VotesNeeded(into_stall(observed, wait)))
}

fn is_leaving_joiner(inputs: &Inputs, related: &RelatedEtcd) -> bool {
    let is_deleted_next =
        inputs.is_namespace_terminating && related.namespace == inputs.etcd.namespace;
    related.is_joiner && (related.is_terminating || is_deleted_next)
}

/// Whether an object outlives a foreground deletion of the Etcd. The objects that members need to
/// leave have no owner.
fn has_no_owner(object: &Rendered) -> bool {
    !object.has_owner()
}

/// Creates the missing pods, so that their members can leave.
fn create_pods(observed: &Observed) -> Option<DeletionPlan> {
    let writes = writes_for(observed, has_no_owner).ok()?;
    if observed.target.pods == 0 || writes.is_empty() {
        return None;
    }
    Some(DeletionPlan::RepairPods(writes))
}

/// Returns the writes that apply the selected objects, or the first error with these objects.
/// Leaves out what [`record_progress`] writes.
fn writes_for(
    observed: &Observed,
    is_selected: impl Fn(&Rendered) -> bool,
) -> Result<Vec<Write>, Stall> {
    let is_announced = is_announced(observed);
    let is_step = |object: &Rendered| {
        is_selected(object) && !(is_announced && object.kind == Kind::ConfigMap)
    };

    let mut errors = Vec::new();
    let writes = objects::apply(observed, is_step, &mut errors);
    match errors.first() {
        Some(error) => Err(objects::explain_sync_error(observed, error)),
        None => Ok(writes),
    }
}

/// Names the members that stay in another owner's cluster when their pods go.
pub(crate) fn orphaned_members(inputs: &Inputs) -> Option<String> {
    let named = staying_members(inputs).collect::<Vec<_>>().join(", ");
    (is_in_shared_cluster(inputs) && !named.is_empty()).then_some(named)
}

/// Names the members that haven't left, with their ids.
fn staying_members(inputs: &Inputs) -> impl Iterator<Item = String> + '_ {
    let staying = inputs.etcd.status.members.iter().filter(|member| stays(inputs, &member.name));
    staying.map(|member| format!("{} ({})", member.name, member.id.as_deref().unwrap_or("no id")))
}

/// Whether the members are, or may be, in a cluster that outlives this Etcd.
fn is_in_shared_cluster(inputs: &Inputs) -> bool {
    inputs.etcd.source_member_count() > 0 && !inputs.etcd.status.members.is_empty()
}

fn stays(inputs: &Inputs, member: &str) -> bool {
    inputs.pod_of(member).is_none_or(|pod| !inputs.membership(pod).is_departed())
}

/// Deletes the StatefulSet with its pods, then all other objects.
fn delete_objects(observed: &Observed) -> DeletionPlan {
    let own = observed.inputs.objects.iter().filter(|object| observed.inputs.owns(object));
    let (sets, others): (Vec<_>, Vec<_>) = own.partition(|object| object.kind == Kind::StatefulSet);

    // The StatefulSet's retention policy would delete the PVCs with it.
    if let Err(why) = observed.check_retention()
        && sets.iter().any(|set| !set.is_terminating)
    {
        let writes = writes_for(observed, |object| object.kind == Kind::StatefulSet);
        return DeletionPlan::RetainClaims(
            Stall::from_risk(observed, &why),
            writes.unwrap_or_default(),
        );
    }
    if !sets.is_empty() {
        return delete_all(sets, "its pods");
    }
    if let Some(pod) = observed.inputs.pods.first() {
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
