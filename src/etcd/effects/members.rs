//! Which members of a source leave, and what registered members keep.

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
    let changes_urls = |port| {
        edit.changes(|desired| advertised_urls(desired, port, before.min(after)))
            || edit.changes(|desired| overrides_for_same_members(desired, port))
    };
    if changes_urls(Port::Peers) {
        let is_former = edit.changes(|desired| &desired.spec.etcd.additional_advertise_peer_urls);
        let field = if is_former { FORMER_PEER_URLS } else { Port::Peers.urls_field() };
        effects.add_ineffective(field, INEFFECTIVE_REASON);
    }
    if changes_urls(Port::Clients) {
        let reason = "members keep the client URLs that they have";
        effects.add_ineffective(Port::Clients.urls_field(), reason);
    }
}

/// Returns the further URLs of the first members, by ordinal, all with one scheme, and whether they
/// replace the pod's own.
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

/// Whether a block has `overrideDefaultURL`, and the same members on both sides. An [`Edit`] omits
/// such a list.
fn overrides_for_same_members(desired: Desired<'_>, port: Port) -> bool {
    let block = desired.urls_block(port);
    block.is_some_and(|block| block.members.is_empty() && block.override_default_url)
}
