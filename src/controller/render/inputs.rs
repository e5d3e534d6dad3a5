//! What the rendered objects depend on, next to the Etcd itself.

use std::collections::BTreeMap;

use serde_json::Value;

use crate::member::{Config, MemberId, Starts};

use crate::controller::render::backup::is_of_store;
use crate::controller::render::names::CONTAINER;
use crate::controller::render::protection::Protection;

/// What the rendered objects depend on, next to the Etcd itself.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RenderInputs {
    /// Voters of the cluster that don't belong to this Etcd.
    pub others: Others,
    /// Whether one of this Etcd's members has a vote.
    pub has_voter: bool,
    /// Whether the join is complete. The source cluster is no longer rendered then.
    pub is_joined: bool,
    /// The settings that members are registered with. `None` while there are no members.
    pub frozen: Option<Frozen>,
    /// Size of the volumes in the existing volume claim template, which can't be changed.
    pub storage: Option<String>,
    /// The current image, if the members have to keep it for now although another one is wanted.
    pub image: Option<String>,
    /// Client endpoints of the source cluster in the existing pods, once the join is complete. Changes of the spec
    /// have no effect on them any more.
    pub source_endpoints: Option<Vec<String>>,
    /// Members of other Etcds that join the same cluster, with their peer URLs.
    pub related_members: BTreeMap<String, Vec<String>>,
    /// The highest number of starts that each member has reported.
    pub starts: Starts,
    /// Whether the pods can read the backup that a new cluster begins with.
    pub restores: bool,
    /// Number of members that remain, if others have to leave.
    pub remaining: Option<u32>,
    /// The last id of each member that has left since fewer were wanted, by pod.
    pub departed: BTreeMap<String, MemberId>,
}

/// Voters of a cluster that don't belong to this Etcd.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Others {
    /// Number of these voters.
    pub all: usize,
    /// Number of these voters that don't answer.
    pub dead: usize,
}

/// Settings that can't change once members are registered: a change would replace the peer URLs of a running cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Frozen {
    /// The configuration that was rendered last.
    pub config: Config,
    /// How the existing pods use TLS and authentication.
    pub(in crate::controller) protection: Protection,
}

impl Frozen {
    /// Reads the settings from the existing objects. Fails if the ConfigMap can't be read.
    pub fn of(config_map: &Value, stateful_set: Option<&Value>) -> Result<Self, String> {
        let text = config_map.get("data").and_then(|data| data.get(Config::KEY)).and_then(Value::as_str);
        let config = Config::read(text.ok_or_else(|| format!("it has no {}", Config::KEY))?)?;
        Ok(Self { protection: Protection::read(config_map, &config, stateful_set)?, config })
    }
}

/// Returns the size of the volumes in a StatefulSet.
pub(in crate::controller) fn storage(stateful_set: &Value) -> Option<String> {
    stateful_set
        .pointer("/spec/volumeClaimTemplates/0/spec/resources/requests/storage")?
        .as_str()
        .map(str::to_owned)
}

/// Returns the class of the volumes in a StatefulSet, unless it is the default one.
pub(in crate::controller) fn storage_class(stateful_set: &Value) -> Option<&str> {
    stateful_set.pointer("/spec/volumeClaimTemplates/0/spec/storageClassName")?.as_str()
}

/// Returns the image from which the pods of a StatefulSet copy their agent.
pub(in crate::controller) fn agent_image(stateful_set: &Value) -> Option<&str> {
    let containers = stateful_set.pointer("/spec/template/spec/initContainers")?.as_array()?;
    containers.iter().find(|container| container["name"] == COPY_AGENT)?["image"].as_str()
}

/// Name of the init container.
pub(super) const COPY_AGENT: &str = "copy-agent";

/// Flag of the agent with the client endpoints of this Etcd and of the cluster that it joins.
pub(super) const SERVICE_ENDPOINTS: &str = "--service-endpoints";

/// Returns the image of etcd in a StatefulSet.
pub(in crate::controller) fn image(stateful_set: &Value) -> Option<&str> {
    container(stateful_set)?.get("image")?.as_str()
}

/// Whether the container of etcd in a StatefulSet can read a backup.
pub(in crate::controller) fn can_restore(stateful_set: &Value) -> bool {
    let mounts = container(stateful_set).and_then(|container| container["volumeMounts"].as_array());
    mounts.is_some_and(|mounts| mounts.iter().any(|mount| is_of_store(&mount["mountPath"])))
}

fn container(stateful_set: &Value) -> Option<&Value> {
    let containers = stateful_set.pointer("/spec/template/spec/containers")?.as_array()?;
    containers.iter().find(|container| container["name"] == CONTAINER)
}

/// Returns the client endpoints of the source cluster that a StatefulSet passes to its pods.
pub(in crate::controller) fn source_endpoints(stateful_set: &Value) -> Option<Vec<String>> {
    let container = container(stateful_set)?;
    let command: Vec<&str> = container["command"].as_array()?.iter().filter_map(Value::as_str).collect();
    let at = command.iter().position(|word| *word == SERVICE_ENDPOINTS)?;
    Some(command.get(at + 1)?.split(',').skip(1).map(str::to_owned).collect())
}

/// Returns the revision of a StatefulSet's present template, once its controller has seen it.
pub(in crate::controller) fn current_revision(set: &Value) -> Option<&str> {
    let generation = set.pointer("/metadata/generation")?;
    let observed = set.pointer("/status/observedGeneration")?;
    set.pointer("/status/updateRevision")?.as_str().filter(|_| generation == observed)
}
