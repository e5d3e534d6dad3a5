//! Validates a change of etcd's minor version against the voters of all owners.

use crate::controller::observe::membership::other_voters;
use crate::controller::observe::version::cluster_version;
use crate::controller::observe::{Observed, Pod};
use crate::controller::safeguard::Safeguard;
use crate::controller::way_out::{Edit, WayOut};
use crate::etcd::Minor;

/// Why the cluster's voters don't allow another minor now.
pub(super) enum MinorStays {
    /// The voters in the way are about to leave, or to be updated.
    Waits(String),
    /// A person has to write an image of the minor that fits.
    Misfit { why: String, fitting: Minor },
}

/// Returns the earlier minor version that the spec wants, if etcd's downgrade is needed to get
/// there, and the spec allows it.
pub(crate) fn downgrade_target(observed: &Observed) -> Option<Minor> {
    let before = Minor::of_image(observed.inputs.present_image()?)?;
    let after = Minor::of_image(observed.wanted_image()?)?;
    // While a voter has the earlier version, so has the cluster: the spec only reverts an update.
    let own_voter_has_it =
        observed.inputs.pods.iter().any(|pod| pod.proves_quorum() && pod.minor() == Some(after));
    let other_voter_has_it = !other_voters(observed).is_empty()
        && cluster_version(observed).is_some_and(|version| version <= after);
    let only_reverts_update = own_voter_has_it || other_voter_has_it;
    (observed.inputs.etcd.spec.etcd.allow_downgrade
        && before.can_go_back_to(after)
        && !only_reverts_update)
        .then_some(after)
}

/// Returns `None` if the cluster's voters allow the change from one minor to another.
pub(super) fn why_minor_stays(
    observed: &Observed,
    before: Minor,
    after: Minor,
) -> Option<MinorStays> {
    let etcd = &observed.inputs.etcd;
    if etcd.status.members.is_empty() || !Safeguard::JudgeAllVoters.is_on() {
        return None;
    }

    let cluster_minor = cluster_version(observed);
    let has_source = etcd.source_member_count() > 0 && !observed.target.ignores_source_endpoints;
    // An update only to the minor that the cluster has already doesn't raise the cluster's version.
    let rises = after > before && cluster_minor.is_none_or(|cluster_minor| after > cluster_minor);
    if rises && has_source {
        let why = "the minor of etcd stays until the source has left".to_owned();
        // Once the spec no longer names the source, its members leave without further action.
        return Some(match etcd.spec.source() {
            Some(_) => MinorStays::Misfit { why, fitting: before },
            None => MinorStays::Waits(why),
        });
    }

    let cluster_minor = cluster_minor?;
    if after < cluster_minor && downgrade_target(observed).is_none() {
        let why =
            format!("the cluster has version {cluster_minor}, whose data etcd {after} can't read");
        return Some(MinorStays::Misfit { why, fitting: cluster_minor });
    }

    if after < before
        && downgrade_target(observed).is_none()
        && let Some(pod) = find_starting_pod(observed)
    {
        let why = format!("{pod} is starting, and may raise the cluster's version to {before}");
        return Some(MinorStays::Waits(why));
    }

    let next = cluster_minor.next();
    if !rises || after <= next {
        return None;
    }
    let why = format!("a voter runs etcd {cluster_minor}, and {after} is more than one minor away");
    // The rollout of `before` is under way, and raises the cluster's version when it ends.
    let is_rolling_out =
        before == next && before.may_become(after) && other_voters(observed).is_empty();
    Some(if is_rolling_out {
        MinorStays::Waits(why)
    } else {
        MinorStays::Misfit { why, fitting: next }
    })
}

/// Names a pod that may be starting etcd while no member serves. The last known version then proves
/// nothing. A pod that can't start, or whose agent waits, changes no version.
fn find_starting_pod(observed: &Observed) -> Option<String> {
    let inputs = &observed.inputs;
    if inputs.pods.iter().any(|pod| pod.proves_quorum() && !pod.is_terminating) {
        return None;
    }

    let is_held_up = |pod: &Pod| pod.trouble.is_some() || pod.wait_reason().is_some();
    let mut ordinals = 0..observed.target.pods;
    let starting = ordinals.find(|ordinal| !inputs.pod(*ordinal).is_some_and(is_held_up))?;
    Some(inputs.etcd.pod_name(starting))
}

/// Returns the way out for an image whose minor doesn't fit.
pub(super) fn write_image_of(observed: &Observed, minor: Minor) -> WayOut {
    WayOut::edit(&observed.inputs.etcd, Edit::Correct("spec.etcd.image"))
        .saying(format!("Write an image of etcd {minor}"))
}
