//! What a change does to members: which source members leave, and which changes of URLs have no
//! effect on the members that are already in the cluster.

use std::collections::{BTreeSet, HashSet};

use super::edit::{ClusterFacts, Edit};
use super::result::Effects;
use crate::etcd::desired::{Desired, FORMER_PEER_URLS, Port};

pub(super) const SERVER_PORT: &str = "spec.etcd.serverPort";

/// Finds the source members that an edit removes from the cluster. Returns whether the last source
/// member leaves.
pub(super) fn find_leaving_sources(
    edit: &Edit<'_>,
    cluster: &ClusterFacts<'_>,
    effects: &mut Effects,
) -> bool {
    let change = edit.change(|desired| unlisted_sources(desired, cluster));
    let Some([unlisted_before, unlisted_after]) = change else { return false };

    let dropped_earlier: HashSet<&str> = unlisted_before.into_iter().collect();
    effects.leaving_sources = unlisted_after
        .iter()
        .copied()
        .filter(|name| !dropped_earlier.contains(name))
        .map(str::to_owned)
        .collect();
    unlisted_after.len() == cluster.sources.len()
}

/// Returns the cluster's recorded source members that a spec doesn't list.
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

/// Finds the changes of the peer port and of advertised URLs, which existing members don't follow.
pub(super) fn find_ineffective_urls(edit: &Edit<'_>, effects: &mut Effects) {
    const INEFFECTIVE_REASON: &str = "members keep the peer URLs that they are registered with";

    if edit.changes(Desired::peer_port) {
        effects.add_ineffective(SERVER_PORT, INEFFECTIVE_REASON);
    }

    let [old_replicas, new_replicas] = edit.replicas();
    let staying_members = old_replicas.min(new_replicas);
    let changes_urls = |port| {
        edit.changes(|desired| advertised_urls(desired, port, staying_members))
            || edit.changes(|desired| overrides_for_unchanged_members(desired, port))
    };
    if changes_urls(Port::Peers) {
        // Two fields have peer URLs: `additionalAdvertisePeerURLs`, and its successor.
        let is_in_older_field =
            edit.changes(|desired| &desired.spec.etcd.additional_advertise_peer_urls);
        let field = if is_in_older_field { FORMER_PEER_URLS } else { Port::Peers.urls_field() };
        effects.add_ineffective(field, INEFFECTIVE_REASON);
    }
    if changes_urls(Port::Clients) {
        let reason = "members keep the client URLs that they have";
        effects.add_ineffective(Port::Clients.urls_field(), reason);
    }
}

/// Returns `(ordinal, additional URLs, whether they replace the pod's own URL)` for the ordinals
/// below `members`. Each scheme becomes `http`, so that a switch of TLS doesn't count as a change.
fn advertised_urls(
    desired: Desired<'_>,
    port: Port,
    members: u64,
) -> BTreeSet<(u64, Vec<String>, bool)> {
    let entries = desired.further_urls(port).into_iter().filter_map(|(member, further)| {
        let ordinal = member.rsplit('-').next()?.parse().ok()?;
        let urls = further.urls.iter().map(|url| url.replace("https:", "http:"));
        (ordinal < members).then(|| (ordinal, urls.collect(), further.overrides))
    });
    entries.collect()
}

/// Whether a port's block of `additionalAdvertisedURLs` has `overrideDefaultURL`, and a list of
/// members that the edit leaves unchanged. An [`Edit`] omits an unchanged list, so the list looks
/// empty, and [`advertised_urls`] misses a change of the flag.
fn overrides_for_unchanged_members(desired: Desired<'_>, port: Port) -> bool {
    let block = desired.urls_block(port);
    block.is_some_and(|block| block.members.is_empty() && block.override_default_url)
}
