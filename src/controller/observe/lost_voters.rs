//! Derives whether the cluster could go on without the voters of other owners, from the agents'
//! probes of these voters.
//!
//! If a shared cluster has lost its quorum, `recover` can form a new cluster without those voters.
//! That is safe only if they are *silent*: they answer no probe, and so can't continue as a second
//! cluster.

use std::collections::BTreeSet;

use super::join::clusters;
use super::membership::{LEARNER, has_quorum};
use super::observed::Observed;
use super::pod::Pod;
use super::related_etcd::RelatedEtcd;
use crate::base::member::stamp::VoterProbe;
use crate::base::member::{ClusterId, WaitReason, quorum};

impl Pod {
    /// Returns the agent's last probe of the voters of other owners.
    pub(crate) fn probe(&self) -> Option<&VoterProbe> {
        self.report()?.stamp.cluster.probe.as_ref()
    }

    /// Whether the member's volume fails, or lacks its data.
    pub(super) fn has_lost_data(&self) -> bool {
        matches!(self.wait_reason(), Some(WaitReason::DataLost | WaitReason::RolledBack))
            || self.has_failing_disk()
    }

    /// Whether the member has been promoted. Without a quorum, etcd may not tell its role, so the
    /// role in the probe counts too.
    fn has_vote(&self) -> bool {
        self.is_voter() || self.probe().is_some_and(|probe| probe.is_voter)
    }
}

impl Observed {
    /// Returns a pod that reaches voters of other owners, with their names.
    pub(crate) fn find_answering_voters(&self) -> Option<(&Pod, &[String])> {
        self.inputs.pods.iter().find_map(|pod| {
            let names = pod.probe()?.answering.as_slice();
            (!names.is_empty()).then_some((pod, names))
        })
    }

    /// Whether a pod has just probed all voters of other owners, and no pod reaches one.
    pub(crate) fn proves_silence(&self, pod: &Pod) -> bool {
        pod.probe().is_some_and(|probe| probe.proves_silence(self.inputs.now))
            && self.find_answering_voters().is_none()
    }

    /// Returns another Etcd that is in the cluster, and has a member that may return. A hibernated
    /// Etcd keeps its votes.
    pub(crate) fn find_etcd_in_cluster(&self) -> Option<&RelatedEtcd> {
        self.inputs.related_etcds.iter().find(|related| {
            let is_inside = !related.has_left || self.has_voter_of(related);
            let is_lost = !related.names.is_empty()
                && related.names.iter().all(|name| related.lost.contains(name));
            is_inside && !is_lost
        })
    }

    /// Returns an Etcd that had voters in the cluster, and now serves another one.
    pub(crate) fn find_departed_etcd(&self) -> Option<&RelatedEtcd> {
        let mut related = self.inputs.related_etcds.iter();
        related.find(|related| self.serves_another_cluster(related) && self.has_voter_of(related))
    }

    pub(crate) fn serves_another_cluster(&self, related: &RelatedEtcd) -> bool {
        related.served.is_some_and(|served| Some(served) != self.cluster())
    }

    fn has_voter_of(&self, related: &RelatedEtcd) -> bool {
        related.names.iter().any(|name| self.inputs.etcd.status.other_voters.contains(name))
    }

    /// Returns the shared cluster that all reports name, for an Etcd that hasn't recorded it: the
    /// join is incomplete, or was made by an earlier Etcd. A member must already vote there, since
    /// a learner may lack any part of the data.
    pub(crate) fn unrecorded_shared_cluster(&self) -> Option<ClusterId> {
        let inputs = &self.inputs;
        let reported: BTreeSet<ClusterId> = inputs.reports().flat_map(clusters).collect();
        let is_shared = inputs.is_joining() || !inputs.etcd.status.other_voters.is_empty();
        let is_proved = is_shared && reported.len() == 1 && inputs.pods.iter().any(Pod::has_vote);
        if is_proved { reported.first().copied() } else { None }
    }

    /// Names the voters of other owners if they may be lost, and this Etcd's intact voters are too
    /// few for a quorum. Unless those voters return, only a recovery ends the outage.
    pub(crate) fn voters_to_give_up(&self) -> Option<&[String]> {
        let inputs = &self.inputs;
        let status = &inputs.etcd.status;
        let is_outage = !has_quorum(self) && !inputs.etcd.is_terminating;
        let has_data = inputs.pods.iter().any(|pod| pod.has_data() && !self.is_data_unusable(pod));
        let has_cluster = self.cluster().or_else(|| self.unrecorded_shared_cluster()).is_some();
        let may_be_lost = !status.other_voters.is_empty()
            && self.find_answering_voters().is_none()
            && self.find_etcd_in_cluster().is_none();
        if !is_outage || !has_data || !has_cluster || !may_be_lost || inputs.succession().is_some()
        {
            return None;
        }

        let own = status.members.iter().filter(|member| member.role.as_deref() != Some(LEARNER));
        let needed = quorum(own.clone().count() + status.other_voters.len());
        let is_lost =
            |name: &str| inputs.pod_of(name).is_some_and(|pod| self.is_data_unusable(pod));
        let intact = own.filter(|member| !is_lost(&member.name)).count();
        (intact < needed).then_some(status.other_voters.as_slice())
    }

    /// Whether a member's data is lost, or is on a node where its pod can't run.
    fn is_data_unusable(&self, pod: &Pod) -> bool {
        pod.has_lost_data() || self.inputs.is_stranded(pod)
    }
}
