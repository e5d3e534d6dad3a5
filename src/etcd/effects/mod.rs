//! What a change of an Etcd does to its cluster: who leaves, whether pods restart, what has no effect, and what becomes of
//! the backups.
//!
//! Admission and `lint` announce the result. The controller takes from here who leaves and what it ignores, and
//! `controller::tests::effects` holds the whole result against its plan. Objects are JSON, with the CRD's defaults.

mod ignored;
mod pods;

use std::collections::{BTreeSet, HashSet};
use std::ops::Range;

use serde_json::Value;

use super::PEER_PORT;
use super::backup_place::StoreType;
use super::checks::Quantity;
use super::raw::{at, items_of};

pub(crate) use ignored::{ignored_fields, why_ignored};

const SOURCES: &str = "spec.etcd.bootstrapWithExistingCluster.members";

/// What is known of the cluster before a change.
#[derive(Clone, Debug, Default)]
pub(crate) struct Cluster<'a> {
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
    /// The fields whose change has no effect, each with the reason.
    pub(crate) ineffective: Vec<(&'static str, &'static str)>,
    pub(crate) backups: Backups,
}

/// What becomes of the backups.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) enum Backups {
    /// They go on at the same place, or begin, or there are none.
    #[default]
    AsBefore,
    Stop,
    /// They go to another place, because these fields of the store differ.
    Move(Vec<&'static str>),
}

/// Returns the effects of a change.
pub(crate) fn effects(old: &Value, new: &Value, cluster: &Cluster<'_>) -> Effects {
    let leaving_from = |object| leaving_sources(cluster.sources.iter().copied(), source_names(object));
    let left: HashSet<&str> = leaving_from(old).into_iter().collect();
    let leaving = leaving_from(new).into_iter().filter(|name| !left.contains(name));
    let (before, after) = (replicas(old), replicas(new));
    let mut effects = Effects {
        leaving_sources: leaving.map(str::to_owned).collect(),
        leaving_members: if cluster.has_members && 0 < after && after < before {
            after..before
        } else {
            0..0
        },
        backups: backups(place(old, cluster), place(new, cluster)),
        ..Effects::default()
    };
    if cluster.has_controller && before > 0 && after > 0 {
        (effects.restart, effects.resize) = pods::changes(old, new, cluster);
        // The pods lose the source's endpoints when its last member has left.
        if !effects.leaving_sources.is_empty() && leaving_from(new).len() == cluster.sources.len() {
            effects.restart.push("spec.etcd.bootstrapWithExistingCluster");
            effects.resize.clear();
        }
    }
    if cluster.has_controller && cluster.has_members {
        effects.ineffective = ineffective(old, new, cluster);
    }
    effects
}

/// Returns the source members that must leave: the join has recorded them, and the spec no longer lists their names.
pub(crate) fn leaving_sources<'r, 'l>(
    recorded: impl Iterator<Item = &'r str>,
    listed: impl Iterator<Item = &'l str>,
) -> Vec<&'r str> {
    let listed: HashSet<&str> = listed.collect();
    recorded.filter(|name| !listed.contains(name)).collect()
}

fn source_names(object: &Value) -> impl Iterator<Item = &str> {
    items_of(at(object, SOURCES)).iter().filter_map(|member| member["name"].as_str())
}

fn replicas(object: &Value) -> u64 {
    at(object, "spec.replicas").as_u64().unwrap_or_default()
}

/// Parses a quantity that is a string or a number.
pub(crate) fn quantity(value: &Value) -> Option<Quantity> {
    match value {
        Value::String(text) => Quantity::read(text),
        Value::Number(number) => Quantity::read(&number.to_string()),
        _ => None,
    }
}

/// Lists the changes of what members keep for good.
fn ineffective(old: &Value, new: &Value, cluster: &Cluster<'_>) -> Vec<(&'static str, &'static str)> {
    const REGISTERED: &str = "members keep the peer URLs that they are registered with";
    let both = |path| (at(old, path), at(new, path));
    let port = |port: &Value| port.as_u64().unwrap_or_else(|| PEER_PORT.into());
    let (ports, tls) = (both("spec.etcd.serverPort"), (pods::peer_tls(old), pods::peer_tls(new)));
    let sizes = both("spec.storageCapacity");
    let tls_stays = if tls.0.is_null() {
        "the peers stay unencrypted while the cluster has members of others"
    } else {
        "the peers stay encrypted while the cluster has members of others"
    };
    let members = replicas(old).min(replicas(new));
    let changes = [
        ("spec.etcd.serverPort", port(ports.0) != port(ports.1), REGISTERED),
        ("spec.etcd.peerUrlTls", cluster.is_shared && tls.0.is_null() != tls.1.is_null(), tls_stays),
        (
            "spec.etcd.additionalAdvertisePeerURLs",
            advertised(old, members) != advertised(new, members),
            REGISTERED,
        ),
        (
            "spec.storageCapacity",
            quantity(sizes.0).zip(quantity(sizes.1)).is_some_and(|(old, new)| new < old)
                && at(new, "spec.replaceVolumes") != true,
            "volumes can't shrink without spec.replaceVolumes",
        ),
    ];
    changes.into_iter().filter(|(_, is_changed, _)| *is_changed).map(|(field, _, why)| (field, why)).collect()
}

/// Returns the further peer URLs of the first members, by ordinal.
fn advertised(object: &Value, members: u64) -> BTreeSet<(u64, String)> {
    let entries = items_of(at(object, "spec.etcd.additionalAdvertisePeerURLs")).iter().filter_map(|entry| {
        let ordinal = entry["memberName"].as_str()?.rsplit('-').next()?.parse().ok()?;
        (ordinal < members).then(|| (ordinal, entry["urls"].to_string().replace("https:", "http:")))
    });
    entries.collect()
}

/// Where backups go: the type of the store, and its endpoint, container and prefix.
type Place<'v> = (StoreType, [&'v str; 3]);

fn place<'v>(object: &'v Value, cluster: &Cluster<'_>) -> Option<Place<'v>> {
    let text = |name: &str| at(object, "spec.backup.store")[name].as_str().unwrap_or_default();
    let kind =
        StoreType::of(text("provider")).filter(|kind| !cluster.has_controller || kind.is_supported())?;
    let endpoint = if kind == StoreType::Local { "" } else { text("endpointOverride").trim_end_matches('/') };
    Some((kind, [endpoint, text("container"), text("prefix").trim_matches('/')]))
}

fn backups(old: Option<Place<'_>>, new: Option<Place<'_>>) -> Backups {
    match (old, new) {
        (Some(_), None) => Backups::Stop,
        (Some(old), Some(new)) if old != new => {
            let parts = ["endpointOverride", "container", "prefix"].into_iter().zip(old.1.iter().zip(new.1));
            let parts = parts.filter(|(_, (old, new))| *old != new).map(|(name, _)| name);
            Backups::Move((old.0 != new.0).then_some("provider").into_iter().chain(parts).collect())
        }
        _ => Backups::AsBefore,
    }
}
