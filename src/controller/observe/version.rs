//! Derives the cluster's version: the oldest minor of etcd that a voter of any owner runs. Every
//! member must run that minor or the next.

use super::membership::other_voters;
use super::observed::Observed;
use super::pod::Pod;
use crate::controller::safeguard::Safeguard;
use crate::etcd::Minor;

/// Returns the cluster's version, or `None` if no agent has ever reported one.
pub(crate) fn cluster_version(observed: &Observed) -> Option<Minor> {
    let inputs = &observed.inputs;
    if !Safeguard::JudgeAllVoters.is_on() {
        return None;
    }

    let version_of = |pod: &Pod| Minor::of_version(pod.stamp().cluster.cluster_version.as_ref()?);
    let serving = inputs.pods.iter().filter(|pod| pod.proves_quorum());
    let served = serving.filter_map(version_of).max();
    if let Some(version) = served.max(oldest_of_all_voters(observed)) {
        return Some(version);
    }

    // The data of a stopped member may be from before the last update.
    let last = inputs.etcd.status.cluster_version.as_deref().and_then(Minor::of_version);
    let stored = inputs.pods.iter().filter_map(version_of).max();
    if inputs.is_joining() { stored.or(last) } else { stored.max(last) }
}

/// Returns the oldest minor if all voters are this Etcd's, and serve. etcd raises its version to
/// that minor within seconds, before the agents can report so.
fn oldest_of_all_voters(observed: &Observed) -> Option<Minor> {
    if !other_voters(observed).is_empty() {
        return None;
    }

    let minor_of =
        |ordinal| observed.inputs.pod(ordinal).filter(|pod| pod.proves_quorum())?.minor();
    let minors: Option<Vec<Minor>> = (0..observed.target.pods).map(minor_of).collect();
    minors?.into_iter().min()
}
