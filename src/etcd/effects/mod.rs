//! What a change of an Etcd does to its cluster: who leaves, whether pods restart, what is deleted, who is locked out, and what
//! has no effect.
//!
//! Each field declares what changing it can do, and this module works out what an edit does. Admission and `lint` announce the
//! result. The controller takes from here who leaves and what it ignores. `controller::tests::effects` holds declarations and
//! announcements against the controller's writes.

mod access;
mod backups;
mod edit;
mod ignored;
mod pods;
mod volumes;

use std::collections::{BTreeSet, HashSet};
use std::ops::Range;

use serde_json::Value;

use super::checks::Quantity;
use super::json::raw::items_of;
use super::{Effect, Minor, PEER_PORT, declared};

pub(crate) use backups::Backups;
pub(crate) use edit::Edit;
pub(crate) use ignored::{ignored_fields, why_ignored};

const BOOTSTRAP: &str = "spec.etcd.bootstrapWithExistingCluster";
const SERVER_PORT: &str = "spec.etcd.serverPort";

/// What is known of the cluster before a change.
#[derive(Clone, Debug, Default)]
pub(crate) struct Cluster<'a> {
    /// The name of its Etcd.
    pub(crate) name: &'a str,
    /// Whether members are registered, with their peer URLs and volumes.
    pub(crate) has_members: bool,
    /// The members that a complete join has recorded, unless all have left.
    pub(crate) sources: Vec<&'a str>,
    /// Whether it has voters of others.
    pub(crate) is_shared: bool,
    /// Whether etcd-warden's controller runs it. What etcd-druid restarts or ignores isn't known.
    pub(crate) has_controller: bool,
}

/// The effects of a change.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Effects {
    /// The source members that leave the cluster.
    pub(crate) leaving_sources: Vec<String>,
    /// The ordinals of the Etcd's own members that leave it.
    pub(crate) leaving_members: Range<u64>,
    /// The fields for which the members restart.
    pub(crate) restart: Vec<&'static str>,
    /// The fields for which they get other CPU or memory.
    pub(crate) resize: Vec<&'static str>,
    pub(crate) backups: Backups,
    /// All other effects.
    pub(crate) consequences: Vec<Consequence>,
}

/// An effect of a change, with the field that causes it and a sentence for people.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Consequence {
    pub(crate) effect: Effect,
    pub(crate) field: &'static str,
    pub(crate) sentence: String,
}

impl Effects {
    fn add(&mut self, effect: Effect, field: &'static str, sentence: impl Into<String>) {
        self.consequences.push(Consequence { effect, field, sentence: sentence.into() });
    }

    fn add_ineffective(&mut self, field: &'static str, why: &str) {
        self.add(Effect::Ineffective, field, format!("the change of {field} has no effect: {why}"));
    }

    fn add_restart(&mut self, field: &'static str) {
        if !self.restart.contains(&field) {
            self.restart.push(field);
        }
    }
}

/// Returns the effects of a change.
pub(crate) fn effects(edit: &Edit<'_>, cluster: &Cluster<'_>) -> Effects {
    let mut effects = Effects::default();
    let [before, after] = edit.replicas();
    if cluster.has_members && 0 < after && after < before {
        effects.leaving_members = after..before;
    }
    let ends_sharing = find_leaving_sources(edit, cluster, &mut effects);
    let cluster = &Cluster { is_shared: cluster.is_shared && !ends_sharing, ..cluster.clone() };
    if cluster.has_controller {
        if ends_sharing {
            access::find_after_sources(edit, &mut effects);
        }
        pods::find(edit, cluster, &mut effects);
        find_registered(edit, &mut effects);
        access::find(edit, cluster, &mut effects);
        volumes::find(edit, &mut effects);
        find_downgrade(edit, &mut effects);
    }
    backups::find(edit, cluster, &mut effects);
    if !cluster.has_controller || before == 0 || after == 0 {
        effects.restart.clear();
        effects.resize.clear();
    }
    // A hibernated Etcd in Git shows no members, and still has its volumes, backups and clients.
    let is_kept = |effect| cluster.has_members || before == 0 && effect != Effect::Ineffective;
    effects.consequences.retain(|consequence| is_kept(consequence.effect));
    effects
}

/// Returns whether the last of them leaves.
fn find_leaving_sources(edit: &Edit<'_>, cluster: &Cluster<'_>, effects: &mut Effects) -> bool {
    let unlisted = |block: &Value| {
        let listed = items_of(&block["members"]).iter().filter_map(|member| member["name"].as_str());
        leaving_sources(cluster.sources.iter().copied(), listed)
    };
    let Some([old, new]) = edit.change(BOOTSTRAP, unlisted) else { return false };
    let left: HashSet<&str> = old.into_iter().collect();
    effects.leaving_sources =
        new.iter().copied().filter(|name| !left.contains(name)).map(str::to_owned).collect();
    new.len() == cluster.sources.len()
}

/// Returns the source members that must leave: the join has recorded them, and the spec no longer lists their names.
pub(crate) fn leaving_sources<'r, 'l>(
    recorded: impl Iterator<Item = &'r str>,
    listed: impl Iterator<Item = &'l str>,
) -> Vec<&'r str> {
    let listed: HashSet<&str> = listed.collect();
    recorded.filter(|name| !listed.contains(name)).collect()
}

/// Parses a quantity that is a string or a number.
pub(crate) fn quantity(value: &Value) -> Option<Quantity> {
    match value {
        Value::String(text) => Quantity::read(text),
        Value::Number(number) => Quantity::read(&number.to_string()),
        _ => None,
    }
}

fn find_downgrade(edit: &Edit<'_>, effects: &mut Effects) {
    const IMAGE: &str = "spec.etcd.image";
    const BACKUPS: &str = "this Etcd can't restore the backups from before";
    let is_allowed = || edit.values("spec.etcd.allowDowngrade")[1] == true;
    let sentence = match edit.change(IMAGE, |image| Minor::of_image(image.as_str()?)) {
        Some([Some(old), Some(new)]) if new < old => {
            format!("etcd is downgraded from {old} to {new}: {BACKUPS}")
        }
        Some([None, _] | [_, None]) if is_allowed() => {
            format!("etcd is downgraded if the new image has an earlier minor: {BACKUPS}")
        }
        _ => return,
    };
    effects.add(Effect::Downgrade, IMAGE, sentence);
}

/// Finds the changes of what members are registered with, and keep for good.
fn find_registered(edit: &Edit<'_>, effects: &mut Effects) {
    const ADVERTISED: &str = "spec.etcd.additionalAdvertisePeerURLs";
    const WHY: &str = "members keep the peer URLs that they are registered with";
    if changes_peer_port(edit) {
        effects.add_ineffective(SERVER_PORT, WHY);
    }
    let [before, after] = edit.replicas();
    if edit.change(ADVERTISED, |entries| advertised(entries, before.min(after))).is_some() {
        effects.add_ineffective(ADVERTISED, WHY);
    }
}

fn changes_peer_port(edit: &Edit<'_>) -> bool {
    edit.change(SERVER_PORT, |port| port.as_u64().unwrap_or_else(|| PEER_PORT.into())).is_some()
}

/// Returns the further peer URLs of the first members, by ordinal.
fn advertised(entries: &Value, members: u64) -> BTreeSet<(u64, String)> {
    let entries = items_of(entries).iter().filter_map(|entry| {
        let ordinal = entry["memberName"].as_str()?.rsplit('-').next()?.parse().ok()?;
        (ordinal < members).then(|| (ordinal, entry["urls"].to_string().replace("https:", "http:")))
    });
    entries.collect()
}

/// Whether a container requests as much CPU and memory as its limits allow, which the `QoS` class `Guaranteed` needs.
pub(crate) fn is_guaranteed(resources: &Value) -> bool {
    let size = |kind: &str, name: &str| {
        let size = resources.get(kind)?.get(name)?;
        Quantity::read(&size.as_str().map_or_else(|| size.to_string(), str::to_owned))
    };
    ["cpu", "memory"].iter().all(|name| {
        size("limits", name)
            .is_some_and(|limit| size("requests", name).is_none_or(|request| request == limit))
    })
}
