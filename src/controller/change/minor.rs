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

/// Returns the earlier minor version that the spec wants, while the pod template has the later
/// version.
pub(crate) fn downgrade_target(observed: &Observed) -> Option<Minor> {
    let before = Minor::of_image(observed.inputs.present_image()?)?;
    let after = Minor::of_image(observed.wanted_image()?)?;
    // While a voter has the earlier version, so has the cluster: the spec only reverts an update.
    let is_own_there =
        observed.inputs.pods.iter().any(|pod| pod.proves_quorum() && pod.minor() == Some(after));
    let is_other_there = !other_voters(observed).is_empty()
        && cluster_version(observed).is_some_and(|version| version <= after);
    let is_there = is_own_there || is_other_there;
    (observed.inputs.etcd.spec.etcd.allow_downgrade && before.can_go_back_to(after) && !is_there)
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

    let version = cluster_version(observed);
    let has_source = etcd.sources() > 0 && !observed.target.has_source_left;
    // Members that the cluster has left behind may catch up.
    let rises = after > before && version.is_none_or(|version| after > version);
    if rises && has_source {
        let why = "the minor of etcd stays until the source has left".to_owned();
        return Some(match etcd.spec.source() {
            Some(_) => MinorStays::Misfit { why, fitting: before },
            None => MinorStays::Waits(why),
        });
    }

    let version = version?;
    if after < version && downgrade_target(observed).is_none() {
        let why = format!("the cluster has version {version}, whose data etcd {after} can't read");
        return Some(MinorStays::Misfit { why, fitting: version });
    }

    if after < before
        && downgrade_target(observed).is_none()
        && let Some(pod) = find_starting_pod(observed)
    {
        let why = format!("{pod} is starting, and may raise the cluster's version to {before}");
        return Some(MinorStays::Waits(why));
    }

    let next = version.next();
    if !rises || after <= next {
        return None;
    }
    let why = format!("a voter runs etcd {version}, and {after} is more than one minor away");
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
