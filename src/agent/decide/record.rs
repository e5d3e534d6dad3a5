//! The history of a volume, which the agent records next to etcd's data.

use serde::{Deserialize, Serialize};

use crate::base::member::format::known;
use crate::base::member::{ClusterId, Config, Identity, MemberId, Source};

/// The history of a volume.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Record {
    /// UID of the Etcd that the volume belongs to.
    pub etcd: String,
    /// The pod that the volume belongs to. Another pod's name means that the volume was that pod's
    /// before.
    pub pod: String,
    /// How often etcd was started.
    pub starts: u64,
    /// The state of the volume's member.
    #[serde(rename = "life")]
    pub membership: MembershipState,
    /// The last id that the member gave up in order to join again. If that removal takes effect
    /// late, this shows that the member itself requested it, and not a person.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub given_up: Option<MemberId>,
    /// The member whose volume was found to be rolled back to an older state.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rolled_back: Option<MemberId>,
    /// The etcd release that ran last.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub release: Option<String>,
    /// The peer URLs of the source that the member has joined. They outlive the Etcd's status.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub source_urls: Vec<String>,
    /// The member's configuration as last read, so that etcd can start without the API server.
    /// `None` if another release wrote the configuration in another format.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "known")]
    pub config: Option<Config>,
}

impl Record {
    /// Returns the peer URLs of the source that the member has joined. Prefers those in the stored
    /// configuration, since the records of etcd-warden up to 0.7.0 have no `source_urls`.
    pub(crate) fn joined_urls(&self) -> Vec<String> {
        let configured = self.config.as_ref().and_then(|config| config.source.as_ref());
        configured.map_or_else(|| self.source_urls.clone(), Source::peer_urls)
    }
}

/// The state of a volume's member.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum MembershipState {
    /// The member uses this bootstrap permit. etcd has written no WAL yet, and so has acknowledged
    /// nothing.
    #[serde(rename = "forming")]
    Bootstrapping {
        /// The permit's token.
        token: String,
    },
    /// The member has asked to be added to this cluster, and has no answer yet. So a listed learner
    /// that never started may be this member.
    #[serde(rename = "asked")]
    Asked {
        /// The cluster.
        cluster: ClusterId,
    },
    /// The member is in the member list, and its etcd was never started.
    #[serde(rename = "prepared")]
    Prepared {
        /// Id of the member.
        id: MemberId,
        /// Id of the cluster.
        cluster: ClusterId,
    },
    /// etcd was started.
    #[serde(rename = "running")]
    Running {
        /// Id of the member.
        id: MemberId,
        /// Id of the cluster.
        cluster: ClusterId,
    },
    /// The member removes itself, or has done so, to join again with another id.
    #[serde(rename = "rejoining")]
    Rejoining {
        /// The id that the member gives up.
        id: MemberId,
        /// Id of the cluster.
        cluster: ClusterId,
    },
    /// The member has left for good, at the controller's request.
    #[serde(rename = "left")]
    Left {
        /// The id that the member had.
        id: MemberId,
        /// The cluster that the member left.
        cluster: ClusterId,
    },
}

impl MembershipState {
    /// Whether etcd has written no WAL in this state, and so has acknowledged nothing.
    pub(crate) const fn had_no_log(&self) -> bool {
        matches!(self, Self::Bootstrapping { .. } | Self::Asked { .. } | Self::Prepared { .. })
    }

    /// Returns the state of a member whose etcd was started.
    pub(crate) fn running(identity: Identity) -> Self {
        identity.store(|id, cluster| Self::Running { id, cluster })
    }

    /// Returns the member, or `None` before the member is listed.
    pub(crate) const fn identity(&self) -> Option<Identity> {
        match self {
            Self::Bootstrapping { .. } | Self::Asked { .. } => None,
            Self::Prepared { id, cluster }
            | Self::Running { id, cluster }
            | Self::Rejoining { id, cluster }
            | Self::Left { id, cluster } => Some(Identity::new(*id, *cluster)),
        }
    }

    /// Returns the cluster that the member belongs or belonged to, or `None` before the member is
    /// listed.
    pub(crate) const fn cluster(&self) -> Option<ClusterId> {
        match self {
            Self::Bootstrapping { .. } | Self::Asked { .. } => None,
            Self::Prepared { cluster, .. }
            | Self::Running { cluster, .. }
            | Self::Rejoining { cluster, .. }
            | Self::Left { cluster, .. } => Some(*cluster),
        }
    }
}

/// The agent's record next to the data.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RecordState {
    /// There is no record.
    None,
    /// The record was read.
    Record(Box<Record>),
    /// The record exists, but can't be read. The text explains why.
    Unreadable(String),
}

impl RecordState {
    /// Repairs a record that a bug of etcd-warden up to 0.7.0 has written: it says that the WAL's
    /// member has `Left`, but names another cluster than the WAL does. The state becomes `Running`
    /// again. The record's Etcd and source are cleared, since they don't belong to the data either.
    pub(crate) fn without_false_departure(mut self, in_log: Option<Identity>) -> Self {
        if let Self::Record(record) = &mut self
            && let Some(held) = in_log
            && let MembershipState::Left { id, cluster } = record.membership
            && cluster != held.cluster()
            && Identity::new(id, held.cluster()) == held
        {
            record.membership = MembershipState::running(held);
            record.etcd.clear();
            if let Some(config) = &mut record.config {
                config.source = None;
            }
        }
        self
    }

    /// Returns the namespace in which the record was written, if that differs from `namespace`.
    pub(crate) fn copied_from(&self, namespace: &str) -> Option<&str> {
        let config = self.readable()?.config.as_ref()?;
        let origin = config.owner.namespace.as_str();
        (origin != namespace).then_some(origin)
    }

    /// Returns the record, or `None` if the record is missing or unreadable.
    pub(crate) fn readable(&self) -> Option<&Record> {
        match self {
            Self::Record(record) => Some(record),
            Self::None | Self::Unreadable(_) => None,
        }
    }
}
