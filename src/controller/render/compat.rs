//! The released way to render, as an adapter. The controller doesn't use this module.
#![deprecated = "rendering isn't part of the library's future API"]
#![allow(deprecated, reason = "adapters use each other")]

use std::collections::BTreeMap;

use super::protection::TlsLevel;
use super::target::{Frozen, Others, Target};
use super::{Installation, RenderError, Rendered, Settings, render_for};
use crate::controller::etcd::Etcd;
use crate::member::{MemberId, Starts};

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
    /// The current image, if the members can't change to the spec's image yet.
    pub image: Option<String>,
    /// Client endpoints of the source cluster in the existing pods, once the join is complete.
    /// Changes of the spec have no effect on these endpoints any more.
    pub source_endpoints: Option<Vec<String>>,
    /// Members of other Etcds that join the same cluster, with their peer URLs.
    pub related_members: BTreeMap<String, Vec<String>>,
    /// The highest number of starts that each member has reported.
    pub starts: Starts,
    /// Whether the pods can read the backup from which a new cluster is restored.
    pub restores: bool,
    /// Number of members that remain, if others have to leave.
    pub remaining: Option<u32>,
    /// The last id of each member that has left in a scale-in, by pod.
    pub departed: BTreeMap<String, MemberId>,
}

/// Renders every object of an Etcd.
pub fn render(
    etcd: &Etcd,
    settings: &Settings,
    render_inputs: &RenderInputs,
) -> Result<Vec<Rendered>, RenderError> {
    let inputs = render_inputs.clone();
    let mut target = Target {
        members: inputs.remaining.unwrap_or(etcd.spec.replicas),
        others: inputs.others,
        has_voter: inputs.has_voter,
        is_joined: inputs.is_joined,
        frozen: inputs.frozen,
        storage: inputs.storage,
        image: inputs.image,
        source_endpoints: inputs.source_endpoints,
        related_members: inputs.related_members,
        starts: inputs.starts,
        restores: inputs.restores,
        departed: inputs.departed,
        ..Target::from_etcd(etcd)
    };

    // Registered members need stages to switch their peer URLs.
    let peers = &mut target.protection.peers;
    if let Some(kept) = target.frozen.as_ref().map(|frozen| &frozen.protection.peers)
        && (kept.level == TlsLevel::Plain) != (peers.level == TlsLevel::Plain)
    {
        peers.clone_from(kept);
    }
    render_for(
        &Installation { settings: settings.clone(), ..Installation::default() },
        etcd,
        &target,
    )
}
