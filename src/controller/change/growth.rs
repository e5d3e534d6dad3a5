//! Expands volumes: one PVC at a time, and the leader's last, so that a failing driver harms only
//! one member. A volume grows while its member serves, so the cluster needn't be healthy: a full
//! disk may be why it is unhealthy.

use jiff::SignedDuration;

use crate::base::member::Role;
use crate::controller::observe::{Claim, Inputs, Observed, Pod};
use crate::controller::plan::{Plan, Progress, Write};
use crate::controller::sync_error::SyncErrorCode;
use crate::controller::way_out::{Cause, Stall, WayOut};

/// How long other volumes wait for a volume whose node has yet to expand it. The node may be down.
const NODE_EXPANSION_TIMEOUT: SignedDuration = SignedDuration::from_mins(10);

/// Which volumes grow next. Empty if each volume has at least the wanted size.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct GrowthPlan<'a> {
    /// Which volume is growing, and what hinders the growth. The other volumes wait meanwhile.
    pub(crate) waits: Option<String>,
    /// The PVC that requests the wanted size next, with its pod.
    pub(crate) next: Option<(&'a Pod, &'a Claim)>,
    /// The PVCs whose request the API server has rejected, each with the error. These requests are
    /// repeated.
    pub(crate) rejected: Vec<(&'a Pod, &'a Claim, String)>,
}

/// Decides which volumes grow next.
pub(crate) fn growth(observed: &Observed) -> GrowthPlan<'_> {
    let Some(wanted) = observed.demanded_size() else {
        return GrowthPlan::default();
    };

    // A volume that is large enough is left alone, whatever its PVC requests.
    let staying = observed.inputs.pods.iter().filter(|pod| !observed.is_to_leave(pod));
    let too_small =
        staying.filter(|pod| observed.claim_to_replace(&pod.name).is_none()).filter_map(|pod| {
            let claim = pod.claim.as_ref().filter(|claim| !claim.is_deleted)?;
            (claim.capacity()? < wanted).then_some((pod, claim))
        });

    // A PVC that requests more than is wanted is patched too: its request may have been too large
    // for the storage, and the spec corrected since.
    let (requested, to_request): (Vec<_>, Vec<_>) =
        too_small.partition(|(_, claim)| claim.requested() == Some(wanted));

    let waits = requested
        .iter()
        .find(|(pod, claim)| holds_up_others(&observed.inputs, pod, claim))
        .map(|(pod, claim)| {
            let why = claim.error.as_ref().map_or_default(|error| format!(": {error}"));
            format!("the volume of {} grows to {}{why}", pod.name, claim.requested)
        });

    let rejection =
        |pod: &Pod| observed.inputs.write_error(SyncErrorCode::GrowVolume(pod.ordinal)).cloned();
    // The lowest rank is next: a PVC with such an unfinished request, then followers, then the
    // leader.
    let rank = |pod: &Pod, claim: &Claim| {
        (!claim.is_growing(), pod.role() == Some(Role::Leader), pod.ordinal)
    };
    let untried = to_request.iter().copied().filter(|(pod, _)| rejection(pod).is_none());
    let next =
        if waits.is_none() { untried.min_by_key(|(pod, claim)| rank(pod, claim)) } else { None };
    let rejected = to_request
        .iter()
        .filter_map(|(pod, claim)| Some((*pod, *claim, rejection(pod)?)))
        .collect();
    GrowthPlan { waits, next, rejected }
}

/// Whether the other volumes must wait for a volume that is growing.
fn holds_up_others(inputs: &Inputs, pod: &Pod, claim: &Claim) -> bool {
    if inputs.has_lost_volume(pod) {
        return false;
    }
    // The timeout only runs once the expansion waits for the node.
    let since = claim.awaits_node.unwrap_or(inputs.now);
    claim.error.is_some() || inputs.now.duration_since(since) < NODE_EXPANSION_TIMEOUT
}

/// Requests the next expansion. Growth neither waits for another mechanism nor delays one.
pub(super) fn next(observed: &Observed, plan: &mut Plan) -> Progress {
    let GrowthPlan { waits, next, rejected } = growth(observed);
    let size = observed.target.storage_capacity.as_text();
    let all = next.into_iter().chain(rejected.iter().map(|(pod, claim, _)| (*pod, *claim)));
    plan.write(all.map(|(pod, claim)| Write::GrowVolume {
        ordinal: pod.ordinal,
        claim: claim.into(),
        size: size.to_string(),
    }));

    if let Some(why) = waits {
        Progress::Working(why)
    } else if let Some((pod, _)) = next {
        Progress::Working(format!("the volume of {} is about to grow", pod.name))
    } else if let Some((pod, _, why)) = rejected.first() {
        let steps = WayOut::repair(Cause::Storage)
            .saying("Let its StorageClass allow the expansion, or set spec.storageCapacity back");
        Stall::new(format!("the volume of {} can't grow: {why}", pod.name), steps).into()
    } else {
        Progress::Done
    }
}
