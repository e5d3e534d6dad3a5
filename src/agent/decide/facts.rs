//! Defines the facts from which an agent decides. This module sends no requests and changes
//! nothing.
//!
//! The *record* is the agent's file next to etcd's data. The *recorded cluster* is the one that the
//! controller has stored in the ConfigMap `<name>-cluster`. A *sibling* is another pod of the Etcd.

use std::time::Duration;

use crate::base::member;
use crate::base::member::{
    BootstrapPermit, ClusterId, Config, Identity, MemberId, RemovalRequest, SeenStarts,
};

use crate::agent::decide::peer::Peer;
use crate::agent::decide::record::{MembershipState, Record, RecordState};
use crate::etcd::Release;

/// Everything that a decision depends on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Facts {
    /// The member's configuration. While the API server doesn't answer, this is the last
    /// configuration that the agent read.
    pub config: Config,
    /// Ordinal of this pod.
    pub ordinal: u32,
    /// Content of etcd's data directory.
    pub data: Data,
    /// Index of the last entry of etcd's WAL. `None` if there is no WAL, or if the WAL's end can't
    /// be read.
    pub last_entry: Option<u64>,
    /// The agent's record next to the data.
    pub record: RecordState,
    /// The cluster that answers at the client endpoints, or why there is no linearizable member
    /// list.
    pub cluster: Result<Live, MemberListError>,
    /// Answers from the peer URLs of the joined cluster, which need no quorum. The agent asks the
    /// peers only if the volume has a WAL and there is no linearizable member list.
    pub peers: Vec<Peer>,
    /// What the agent read from the API server, or why nothing could be read.
    pub controller_view: Result<ControllerView, String>,
    /// How long the API server hasn't answered.
    pub unanswered_for: Duration,
    /// How long a join may make no progress before the join counts as failed.
    pub progress_timeout: Duration,
}

/// Content of etcd's data directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Data {
    /// There is no data.
    None,
    /// There is a member's WAL.
    Log(Identity),
    /// etcd started, but exited before writing a WAL. The member has neither voted nor acknowledged
    /// an entry.
    WithoutLog,
    /// There is data, but the WAL can't be read. The text explains why.
    Unreadable(String),
}

impl Data {
    /// Returns the member whose WAL this is.
    pub(crate) const fn identity(&self) -> Option<Identity> {
        match self {
            Self::Log(identity) => Some(*identity),
            Self::None | Self::WithoutLog | Self::Unreadable(_) => None,
        }
    }
}

/// What the agent reads from the API server: requests of the controller, and reports of the pods.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ControllerView {
    /// Id of the recorded cluster, once this Etcd has formed or joined one.
    pub formed: Option<ClusterId>,
    /// The bootstrap permit that this pod has.
    pub permit: Option<BootstrapPermit>,
    /// Token of the bootstrap permit that this pod used last.
    pub used_permit: Option<String>,
    /// The controller's request to remove a member.
    pub removal_request: Option<RemovalRequest>,
    /// The member id, number of starts and committed index that this pod has reported. Has up to
    /// two items: from the pod's last report, and from the controller's copy of an earlier one.
    pub starts_seen: Vec<SeenStarts>,
    /// What the other pods report about their volumes.
    pub siblings: Vec<Sibling>,
}

/// Another pod of the StatefulSet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Sibling {
    /// Name of the pod.
    pub pod: String,
    /// Content of the pod's volume. `None` if the pod hasn't reported.
    pub volume: Option<member::Volume>,
    /// The reason to wait that the pod reports.
    pub why: Option<member::WaitReason>,
    /// Whether the pod reports that its member has left the cluster.
    pub has_left: bool,
}

impl Sibling {
    /// Reads what a pod reports, if it has reported.
    pub(crate) fn new(pod: &str, report: Option<&member::Report>) -> Self {
        Self {
            pod: pod.to_owned(),
            volume: report.map(|report| report.volume.clone()),
            why: report.and_then(|report| Some(report.waiting.as_ref()?.why)),
            has_left: report.is_some_and(|report| report.left),
        }
    }
}

/// Whether the agent's etcd runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum EtcdProcess {
    Running,
    Stopped,
}

/// Explains why there is no list of the cluster's members.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub(crate) struct MemberListError {
    /// Kind of the reason.
    pub why: member::WaitReason,
    /// Message for a person.
    pub message: String,
}

/// A running cluster, according to a linearizable member list and the members' own status.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Live {
    /// Id of the cluster.
    pub cluster: ClusterId,
    /// Members of the cluster.
    pub members: Vec<Member>,
    /// Alarms that are raised, as text for a person.
    pub alarms: Vec<String>,
}

/// One member of a running cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Member {
    /// Id of the member.
    pub id: MemberId,
    /// Name of the member. Empty if the member's etcd has never started.
    pub name: String,
    /// Peer URLs, exactly as etcd lists them.
    pub peer_urls: Vec<String>,
    /// Whether the member is a learner, which has no vote.
    pub learner: bool,
    /// How long the member has been observed to be healthy. `None` if the member is unhealthy or
    /// wasn't observed.
    pub healthy_for: Option<Duration>,
    /// Why the member is unhealthy or wasn't observed.
    pub unhealthy: Option<String>,
    /// The etcd release, if the member reports one.
    pub release: Option<Release>,
    /// How long this agent has seen the member in the member list.
    pub listed_for: Duration,
}

impl Live {
    /// Returns the members that have a vote.
    pub(crate) fn voters(&self) -> impl Iterator<Item = &Member> {
        self.members.iter().filter(|member| !member.learner)
    }

    /// Returns the entry with this id.
    pub(crate) fn member(&self, id: MemberId) -> Option<&Member> {
        self.members.iter().find(|member| member.id == id)
    }

    /// Whether the member list has this id.
    pub(crate) fn lists(&self, id: MemberId) -> bool {
        self.member(id).is_some()
    }

    /// Whether this is the member's own cluster, and no longer lists the member.
    pub(crate) fn has_removed(&self, identity: Identity) -> bool {
        identity.id_in(self.cluster).is_some_and(|id| !self.lists(id))
    }

    /// Whether the member with this id is a learner of the cluster.
    pub(crate) fn is_learner(&self, id: MemberId) -> bool {
        self.members.iter().any(|member| member.id == id && member.learner)
    }
}

impl Member {
    /// Whether the member is healthy, and has been so for at least this long.
    pub(crate) fn is_healthy_for(&self, time: Duration) -> bool {
        self.healthy_for.is_some_and(|healthy_for| healthy_for >= time)
    }

    /// Whether the member was added, but its etcd has never started.
    pub(crate) const fn never_started(&self) -> bool {
        self.learner && self.name.is_empty()
    }

    /// Identifies the member for a person: by name, if there is one, by id and by peer URLs.
    pub(crate) fn title(&self) -> String {
        let name = match self.name.as_str() {
            "" if self.learner => "a learner that hasn't started",
            "" => "a member that hasn't started",
            name => name,
        };
        format!("{name} ({}, {})", self.id, self.peer_urls.join(" "))
    }

    /// Identifies the member for a person, and explains why the member is unhealthy.
    pub(crate) fn trouble(&self) -> String {
        match &self.unhealthy {
            Some(error) => format!("{}: {error}", self.title()),
            None => self.title(),
        }
    }
}

/// Names the voters that haven't been healthy for `time` yet. Suggests checking the network too,
/// since this pod can't tell a member that is down from a broken link.
pub(crate) fn describe_awaited(voters: &[&Member], time: Duration) -> String {
    let mut awaited = voters.iter().filter(|voter| !voter.is_healthy_for(time));
    let troubles: Vec<String> = awaited.clone().map(|voter| voter.trouble()).collect();

    let has_unhealthy = awaited.any(|voter| voter.unhealthy.is_some());
    let advice = if has_unhealthy {
        ". If a named member runs, check the network from this pod to it"
    } else {
        ""
    };
    troubles.join("; ") + advice
}

impl Facts {
    /// Whether the cluster may have members without an agent: the Etcd joins a source, or takes
    /// over a volume of etcd-druid.
    pub(crate) fn came_from_elsewhere(&self) -> bool {
        let is_recorded = self.controller_view().is_some_and(|view| view.formed.is_some());
        // An agent writes a record before it starts etcd, and etcd-druid writes none.
        let is_taken_over = is_recorded && self.record().is_none();
        self.config.source.is_some() || is_taken_over
    }

    /// Returns this member's name.
    pub(crate) fn name(&self) -> String {
        self.config.member(self.ordinal)
    }

    /// Returns the name of this member's pod.
    pub(crate) fn pod(&self) -> String {
        self.config.pod(self.ordinal)
    }

    /// Returns the volume's record, or `None` if the record is missing or unreadable.
    pub(crate) fn record(&self) -> Option<&Record> {
        self.record.readable()
    }

    /// Returns the volume's record if this pod wrote the record. Another pod's record came with
    /// that pod's volume.
    pub(crate) fn own_record(&self) -> Option<&Record> {
        self.record().filter(|record| record.pod == self.pod())
    }

    /// Returns what the agent read from the API server, or `None` if nothing could be read.
    pub(crate) fn controller_view(&self) -> Option<&ControllerView> {
        self.controller_view.as_ref().ok()
    }

    /// Returns the running cluster, or `None` if there is no member list.
    pub(crate) fn live(&self) -> Option<&Live> {
        self.cluster.as_ref().ok()
    }

    /// Whether this Etcd has ever formed or joined a cluster, according to the API server, this
    /// volume's record or the other pods' data.
    pub(crate) fn was_formed(&self) -> bool {
        let recorded = self.controller_view().is_some_and(|view| view.formed.is_some());
        let has_cluster = self.record().is_some_and(|record| record.membership.cluster().is_some());
        recorded || has_cluster || self.sibling_data().next().is_some()
    }

    /// Returns the other pods that have data, each with the ids of its member and cluster.
    pub(crate) fn sibling_data(&self) -> impl Iterator<Item = (&Sibling, MemberId, ClusterId)> {
        let siblings = self.controller_view().into_iter().flat_map(|view| &view.siblings);
        siblings.filter_map(|sibling| match sibling.volume {
            Some(member::Volume::Data { member, cluster, .. }) => Some((sibling, member, cluster)),
            Some(member::Volume::Empty | member::Volume::Unreadable(_)) | None => None,
        })
    }

    /// Returns the member in the record that this pod wrote on the volume.
    pub(crate) fn recorded_identity(&self) -> Option<Identity> {
        self.own_record()?.membership.identity()
    }

    /// Returns the recorded member's id, if that member belongs to this cluster.
    pub(crate) fn recorded_id(&self, live: &Live) -> Option<MemberId> {
        self.recorded_identity()?.id_in(live.cluster)
    }

    /// Returns the member whose WAL the volume holds.
    pub(crate) const fn identity(&self) -> Option<Identity> {
        self.data.identity()
    }

    /// Returns the cluster that the volume's member belongs to, by the WAL or else by the record.
    pub(crate) fn cluster_in_volume(&self) -> Option<ClusterId> {
        self.identity().map(Identity::cluster).or_else(|| self.record()?.membership.cluster())
    }

    /// Returns this Etcd's cluster, if known: the recorded cluster, the cluster in which this Etcd
    /// has run the volume's member, or else the cluster that answers.
    pub(crate) fn cluster_of_etcd(&self) -> Option<ClusterId> {
        let formed = self.controller_view().and_then(|view| view.formed);
        let record = self.record().filter(|record| record.etcd == self.config.owner.uid);
        formed.or_else(|| record?.membership.cluster()).or_else(|| Some(self.live()?.cluster))
    }

    /// Whether the volume holds data of another cluster than this Etcd's.
    pub(crate) fn holds_another_cluster(&self) -> bool {
        let Some(held) = self.cluster_in_volume() else { return false };
        self.data != Data::None && self.cluster_of_etcd().is_some_and(|own| own != held)
    }

    /// Returns the member id in the WAL, or `None` if the WAL is known to be of another cluster
    /// than this Etcd's. The result may be compared with the ids in the controller's requests.
    pub(crate) fn id_in_log(&self) -> Option<MemberId> {
        let identity = self.identity()?;
        identity.id_in(self.cluster_of_etcd().unwrap_or_else(|| identity.cluster()))
    }

    /// Returns the highest number of starts and committed index that this pod has reported for a
    /// member id. Returns `None` if the API server shows no such report.
    pub(crate) fn seen(&self, id: MemberId) -> Option<SeenStarts> {
        let seen =
            self.controller_view()?.starts_seen.iter().filter(|seen| seen.member == id).copied();
        seen.reduce(|one, other| SeenStarts {
            starts: one.starts.max(other.starts),
            committed: one.committed.max(other.committed),
            ..one
        })
    }

    /// Returns the volume's next record, with this membership state. Continues to count the starts.
    pub(crate) fn next_record(&self, membership: MembershipState) -> Record {
        let before = self.own_record();
        Record {
            etcd: self.config.owner.uid.clone(),
            pod: self.pod(),
            starts: before.map_or(0, |record| record.starts),
            membership,
            given_up: before.and_then(|record| match record.membership {
                MembershipState::Rejoining { id, .. } => Some(id),
                _ => record.given_up,
            }),
            rolled_back: None,
            release: before.and_then(|record| record.release.clone()),
            // The record keeps the source's URLs after the configuration has dropped the source.
            source_urls: match (&self.config.source, before) {
                (Some(source), _) => source.peer_urls(),
                (None, Some(before)) => before.joined_urls(),
                (None, None) => Vec::new(),
            },
            config: Some(self.config.clone()),
        }
    }

    /// Returns the record of a member that has left, or `None` if the volume holds another
    /// cluster's data: nothing is written on such a volume.
    pub(crate) fn record_of_departure(&self, left: Identity) -> Option<Record> {
        let membership = left.store(|id, cluster| MembershipState::Left { id, cluster });
        (!self.holds_another_cluster()).then(|| self.next_record(membership))
    }

    /// Whether the volume's record shows that the member with this id was added, but never started.
    pub(crate) fn is_prepared(&self, id: MemberId) -> bool {
        let Some(record) = self.own_record() else { return false };
        matches!(record.membership, MembershipState::Prepared { .. })
            && self.live().is_some_and(|live| self.recorded_id(live) == Some(id))
    }
}
