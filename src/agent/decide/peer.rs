//! What a member answers at a peer URL.

use serde::Deserialize;

use crate::base::member::{ClusterId, MemberId};
use crate::etcd::Release;

/// A member that answers at a peer URL.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Peer {
    /// The URL.
    pub url: String,
    /// The cluster that the member belongs to.
    pub cluster: ClusterId,
    /// The member's etcd release.
    pub release: Option<Release>,
    /// The cluster version, which is the lowest minor of all members. `None` until the cluster has
    /// decided on a version.
    pub cluster_version: Option<Release>,
    /// The member list, after the changes that this member has applied. The list may lag behind.
    pub members: Vec<PeerMember>,
}

/// An entry of a peer's member list.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub(crate) struct PeerMember {
    /// Id of the member.
    pub id: u64,
    /// Name of the member. Empty if the member has never started.
    pub name: String,
    /// The member's peer URLs.
    #[serde(rename = "peerURLs")]
    pub peer_urls: Vec<String>,
    /// The member's client URLs.
    #[serde(rename = "clientURLs")]
    pub client_urls: Vec<String>,
    /// Whether the member is a learner.
    #[serde(rename = "isLearner")]
    pub learner: bool,
}

impl Peer {
    /// Whether the peer's member list has this id.
    pub(crate) fn lists(&self, id: MemberId) -> bool {
        self.members.iter().any(|member| member.id == id.0)
    }
}
