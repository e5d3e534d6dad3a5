//! Decides whether another Etcd is in the same cluster. Only member lists can prove that: anybody
//! can name the same source, and equal URLs give equal cluster ids.

use std::collections::BTreeSet;

use super::pod::Pod;
use crate::base::member::{MemberId, WaitReason};
use crate::controller::etcd::Etcd;

/// The ids of an Etcd's members, and the ids that the Etcd's agents see in their cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct MemberIds {
    own: BTreeSet<MemberId>,
    /// The ids in the member lists that aren't the Etcd's own.
    listed: BTreeSet<MemberId>,
    /// The part of `listed` that comes from pods which have a member, or only wait for their turn
    /// to join.
    listed_by_members: BTreeSet<MemberId>,
    /// Whether an agent has a member list.
    has_list: bool,
    /// Whether a member answers linearizable reads, so that its member list is current.
    is_current: bool,
}

impl MemberIds {
    pub(crate) fn new(etcd: &Etcd, pods: &[Pod]) -> Self {
        // A removed member, and a volume of another cluster, say nothing about this cluster.
        let is_inside = |pod: &&Pod| {
            !pod.membership().is_removed() && pod.wait_reason() != Some(WaitReason::ForeignData)
        };
        let inside = || pods.iter().filter(is_inside);
        let known =
            etcd.status.members.iter().filter_map(|member| member.id.as_ref()?.parse().ok());
        let own: BTreeSet<MemberId> = inside().filter_map(Pod::member_id).chain(known).collect();

        let is_other = |id: &MemberId| !own.contains(id);
        Self {
            listed: inside().flat_map(listed_ids).filter(is_other).collect(),
            listed_by_members: inside()
                .filter(|pod| is_member_or_about_to_join(pod))
                .flat_map(listed_ids)
                .filter(is_other)
                .collect(),
            has_list: inside().any(|pod| listed_ids(pod).next().is_some()),
            is_current: pods.iter().any(Pod::proves_quorum),
            own,
        }
    }

    pub(super) fn has_members(&self) -> bool {
        !self.own.is_empty()
    }

    pub(super) const fn has_list(&self) -> bool {
        self.has_list
    }

    /// Whether this Etcd's lists have a member of another owner.
    pub(super) fn lists_others(&self) -> bool {
        !self.listed.is_empty()
    }

    /// Whether the other Etcd's last lists have a member of this Etcd.
    pub(super) fn is_listed_by(&self, other: &Self) -> bool {
        !self.own.is_disjoint(&other.listed)
    }

    /// Whether no member of this Etcd answers, and the other Etcd's current list has no member of
    /// this Etcd.
    pub(super) fn is_removed_from(&self, other: &Self) -> bool {
        !self.is_current && other.is_current && other.listed.is_disjoint(&self.own)
    }

    /// Whether both Etcds are in one cluster: the lists of one have a member of the other. The
    /// other Etcd's tenant could forge its pods' reports, so its lists count only while this Etcd
    /// has no current list to disprove them.
    pub(super) fn is_connected_to(&self, other: &Self) -> bool {
        let lists_other = !self.listed.is_disjoint(&other.own);
        let is_listed_by_other = !self.own.is_disjoint(&other.listed_by_members);
        lists_other || (is_listed_by_other && !self.is_current)
    }
}

fn listed_ids(pod: &Pod) -> impl Iterator<Item = MemberId> {
    pod.report().into_iter().flat_map(|report| &report.members).map(|member| member.id)
}

/// Whether a pod has a member, or adds a member as soon as the cluster accepts one.
fn is_member_or_about_to_join(pod: &Pod) -> bool {
    use WaitReason::{CatchingUp, OtherLearner, Space, Unhealthy};
    pod.member_id().is_some()
        || matches!(pod.wait_reason(), None | Some(CatchingUp | OtherLearner | Space | Unhealthy))
}
