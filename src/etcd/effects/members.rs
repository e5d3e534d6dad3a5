//! Which members of a source leave, and what registered members keep.

use std::collections::{BTreeSet, HashSet};

use super::edit::{ClusterFacts, Edit};
use super::result::Effects;
use crate::etcd::desired::Desired;

pub(super) const SERVER_PORT: &str = "spec.etcd.serverPort";

/// Finds the source members that an edit removes from the cluster. Returns whether the last source
/// member leaves.
pub(super) fn find_leaving_sources(
    edit: &Edit<'_>,
    cluster: &ClusterFacts<'_>,
    effects: &mut Effects,
) -> bool {
    let Some([old, new]) = edit.change(|desired| unlisted_sources(desired, cluster)) else {
        return false;
    };

    let left: HashSet<&str> = old.into_iter().collect();
    effects.leaving_sources =
        new.iter().copied().filter(|name| !left.contains(name)).map(str::to_owned).collect();
    new.len() == cluster.sources.len()
}

fn unlisted_sources<'c>(desired: Desired<'_>, cluster: &ClusterFacts<'c>) -> Vec<&'c str> {
    let listed = desired.spec.source().into_iter().flat_map(|source| &source.members);
    leaving_sources(cluster.sources.iter().copied(), listed.map(|member| member.name.as_str()))
}

/// Returns the source members that must leave: the members that the join has recorded and the spec
/// no longer lists.
pub(crate) fn leaving_sources<'r, 'l>(
    recorded: impl Iterator<Item = &'r str>,
    listed: impl Iterator<Item = &'l str>,
) -> Vec<&'r str> {
    let listed: HashSet<&str> = listed.collect();
    recorded.filter(|name| !listed.contains(name)).collect()
}

/// Finds the changes of what members are registered with, and keep for good.
pub(super) fn find_registered(edit: &Edit<'_>, effects: &mut Effects) {
    const INEFFECTIVE_REASON: &str = "members keep the peer URLs that they are registered with";

    if edit.changes(Desired::peer_port) {
        effects.add_ineffective(SERVER_PORT, INEFFECTIVE_REASON);
    }

    let [before, after] = edit.replicas();
    if edit.changes(|desired| advertised_urls(desired, before.min(after))) {
        effects.add_ineffective("spec.etcd.additionalAdvertisePeerURLs", INEFFECTIVE_REASON);
    }
}

/// Returns the further peer URLs of the first members, by ordinal, and all with one scheme.
fn advertised_urls(desired: Desired<'_>, members: u64) -> BTreeSet<(u64, Vec<String>)> {
    let entries = desired.spec.etcd.additional_advertise_peer_urls.iter().filter_map(|entry| {
        let ordinal = entry.member_name.rsplit('-').next()?.parse().ok()?;
        let urls = entry.urls.iter().map(|url| url.replace("https:", "http:"));
        (ordinal < members).then(|| (ordinal, urls.collect()))
    });
    entries.collect()
}
