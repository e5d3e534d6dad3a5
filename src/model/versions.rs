//! The releases of etcd that members run, and the version of their cluster.

use super::etcd::Log;
use super::world::World;
use crate::agent::decide::observations::StoredCluster;
use crate::agent::decide::peer::PeerMember;
use crate::base::member::{ClusterId, MemberId};
use crate::etcd::Release;

/// What a source member runs, unless a run says otherwise.
const SOURCE_RELEASE: Release = Release::new(3, 6, 16);

impl World {
    pub(super) fn release_of(&self, member: MemberId) -> Option<Release> {
        let is_source = |name| self.volumes[name].log.is_some_and(|log| log.member == member);
        let of_source = self.source.iter().any(is_source).then_some(SOURCE_RELEASE);
        self.upkeep.releases.get(&member).copied().or(of_source)
    }

    /// Returns the oldest release of a voter.
    pub(super) fn cluster_version(&self, cluster: ClusterId) -> Option<Release> {
        let voters = self.members(cluster).into_iter().filter(|member| !member.learner);
        voters.filter_map(|voter| self.release_of(voter.id)).min()
    }

    pub(super) fn stored_cluster(&self, log: Option<Log>) -> StoredCluster {
        let Some(log) = log else { return StoredCluster::default() };
        let members = self.clusters[&log.cluster].members(log.length).into_iter();
        let members = members.map(|member| PeerMember {
            id: member.id.0,
            name: member.name,
            learner: member.learner,
            ..PeerMember::default()
        });
        StoredCluster { members: members.collect(), version: self.cluster_version(log.cluster) }
    }

    /// Notes the release of a member that has started. It crashes on the entries of a voter that is
    /// two minors behind.
    pub(super) fn note_release(&mut self, log: Log, release: Release) {
        self.upkeep.releases.insert(log.member, release);
        if let Some(oldest) = self.cluster_version(log.cluster)
            && release.minor > oldest.minor.next()
        {
            self.violation(format!("etcd {release} runs next to a voter of {}", oldest.minor));
        }
    }
}
