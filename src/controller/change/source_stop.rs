//! Stops a source member by scaling its StatefulSet down, before the member is removed from the
//! cluster. A member of etcd-druid or of Bitnami's chart that is removed while it runs would add
//! itself again.
//!
//! The StatefulSet isn't the controller's. Its owner allows the stop with the annotation
//! `etcd-warden.dev/replaced-by`, which names this Etcd.

use serde_json::json;

use super::departure::evictions;
use crate::base::member::Role;
use crate::controller::kind::{Kind, Resource};
use crate::controller::observe::Observed;
use crate::controller::observe::membership::has_quorum;
use crate::controller::observe::source_set::{SourceSet, find_pod, leaving};
use crate::controller::plan::{
    Cost, Draft, Mechanism, MergePatch, Priority, Progress, Proposal, Write,
};
use crate::controller::way_out::{Edit, ObjectChange, Stall, WayOut};
use crate::etcd::OwnedSourceMember;

/// A transfer of leadership to this Etcd, before a source member stops. Otherwise a stopping leader
/// would hand over just when its clients connect to other members, and a login that fails at that
/// moment ends the client's watches.
pub(super) struct LeadershipTransfer {
    /// The id of the transfer's operation.
    pub(super) id: String,
    pub(super) to: String,
}

pub(super) fn next(observed: &Observed, draft: &mut Draft) -> Progress {
    let set = match next_to_stop(observed) {
        Ok(Some(set)) => set,
        Ok(None) => return Progress::Done,
        Err(wait) => return wait,
    };

    let member = &set.member;
    // A StatefulSet with N replicas keeps the ordinals below N.
    let replicas = json!({"spec": {"replicas": set.ordinal}});
    let patch =
        MergePatch::for_object(Resource::Object(Kind::StatefulSet), &set.object.metadata, replicas);
    let proposal = Proposal {
        preface: format!("{member} isn't stopped yet: "),
        ..Proposal::new(Write::StopSource(member.clone(), patch), Cost::Voter, Priority::Departure)
    };

    // Wait until the transfer's operation has ended, even if it has failed: the transfer only
    // spares clients.
    let mut ended = draft.plan.status.operations.iter().filter(|operation| !operation.is_active());
    if let Some(LeadershipTransfer { id, to }) = transfer(observed)
        && !ended.any(|operation| operation.id == id)
    {
        return match draft.plan.check(observed, &proposal) {
            Ok(()) => Progress::Waits(format!("{to} takes over leadership before {member} stops")),
            Err(why) => why,
        };
    }

    draft.propose(Mechanism::SourceStop, proposal, format!("{member} is being stopped"))
}

/// Returns the transfer that precedes the next stop, unless a member of this Etcd leads.
pub(super) fn transfer(observed: &Observed) -> Option<LeadershipTransfer> {
    let etcd = &observed.inputs.etcd;
    let Ok(Some(set)) = next_to_stop(observed) else { return None };
    if observed.inputs.pods.iter().any(|pod| pod.role() == Some(Role::Leader)) {
        return None;
    }

    Some(LeadershipTransfer {
        id: format!("before {} stops, generation {}", set.member, etcd.generation),
        to: etcd.member(0),
    })
}

/// Returns the StatefulSet of the member that stops next, or `None` if no member has to stop. The
/// error says what the stop waits for.
fn next_to_stop(observed: &Observed) -> Result<Option<&SourceSet>, Progress> {
    let inputs = &observed.inputs;
    if inputs.source_sets.is_empty() {
        return Ok(None);
    }
    if let Some(why) = explain_stopped_voter(observed) {
        return Err(Progress::Stalled(why));
    }

    // The members that are due for removal, in the order in which `departure` removes them.
    let evictions = evictions(observed).unwrap_or_default();
    let is_asked = |id| inputs.pods.iter().any(|pod| pod.eviction_requested == Some(id));
    let Some(first) = evictions.first() else { return Ok(None) };
    // A member that is down, as after its stop, is ready for its removal.
    if first.is_down {
        return Ok(None);
    }
    // A removal that is under way ends first, so that only one voter goes at a time.
    if evictions.iter().any(|eviction| is_asked(eviction.request.member)) {
        return Ok(None);
    }

    // A member that runs in no known StatefulSet can't be stopped from here.
    let Some(set) = observed.source_set(&first.request.name) else { return Ok(None) };
    let is_scaled_down = set.is_scaled_below_member();
    if is_scaled_down {
        return Err(Progress::Waits(format!("{} is being stopped", set.member)));
    }

    // Without permission to scale the StatefulSet down, the member is removed while it runs, unless
    // it would rejoin.
    let may_scale_down = set.may_be_scaled_down_by(&inputs.etcd);
    if !may_scale_down {
        if !set.rejoins() {
            return Ok(None);
        }
        let cause = format!("{} would add itself again after its removal", set.member);
        let change = ObjectChange::AllowSourceStop { set: set.title() };
        return Err(Stall::new(cause, WayOut::change(&inputs.etcd, change)).into());
    }

    check_order(observed, set)?;
    Ok(Some(set))
}

/// Checks that no member with a higher ordinal has to stay, since a StatefulSet stops its last pod
/// first.
fn check_order(observed: &Observed, set: &SourceSet) -> Result<(), Progress> {
    let etcd = &observed.inputs.etcd;
    let member = &set.member;
    let is_later = |other: &&OwnedSourceMember| has_higher_ordinal(other, set);

    if let Some(source) = etcd.spec.source()
        && let Some(later) = source.members.iter().find(is_later)
    {
        let cause = format!("its StatefulSet can't stop {member} before {}", later.name);
        let drop = WayOut::edit(etcd, Edit::Correct("spec.etcd.bootstrapWithExistingCluster"))
            .saying("Remove that from the spec, too");
        return Err(Stall::new(cause, drop).into());
    }

    // These members are dropped from the spec, but stay until their data is known to be on the
    // others.
    let held = observed.held_sources();
    let held_later = leaving(etcd)
        .into_iter()
        .filter(is_later)
        .find(|later| held.contains(&later.name.as_str()));
    if let Some(later) = held_later {
        return Err(Progress::Waits(format!(
            "its StatefulSet can't stop {member} before {}, which waits for the members to agree",
            later.name
        )));
    }

    Ok(())
}

/// Whether a source member runs in the same StatefulSet as `set.member`, with a higher ordinal.
fn has_higher_ordinal(other: &OwnedSourceMember, set: &SourceSet) -> bool {
    let Some(pod) = find_pod(other) else { return false };
    // A title has the form `NAME -n NAMESPACE`.
    let is_in_same_set = format!("{} -n {}", pod.set, pod.namespace) == set.title();
    is_in_same_set && pod.ordinal > set.ordinal
}

/// Says how to restart a stopped voter that the quorum needs.
fn explain_stopped_voter(observed: &Observed) -> Option<Stall> {
    let voters = observed
        .inputs
        .source_sets
        .iter()
        .filter(|set| observed.inputs.etcd.status.other_voters.contains(&set.member));
    let scaled_down = voters.filter(|set| set.is_scaled_below_member());
    let set = scaled_down.max_by_key(|set| set.ordinal)?;
    if has_quorum(observed) {
        return None;
    }

    let cause = format!("{} is stopped, and the quorum needs its vote", set.member);
    let start = ObjectChange::ScaleSource { set: set.title(), replicas: set.ordinal + 1 };
    Some(Stall::new(cause, WayOut::change(&observed.inputs.etcd, start)))
}
