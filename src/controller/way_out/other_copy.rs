//! The proof that the data on a member's volume exists elsewhere.
//!
//! A member *serves* if it answers linearizable reads. Its volume is *lasting* if its PVC isn't
//! being deleted.

use std::collections::BTreeSet;

use jiff::Timestamp;

use crate::base::member::{ClusterId, MemberId, StoreListing, Volume, quorum};
use crate::controller::observe::membership::has_quorum;
use crate::controller::observe::{CORRUPT, Observed, Pod, RelatedEtcd};

/// Proves that a quorum serves a volume's data from other volumes, or that a backup has it. Only
/// this file creates the proof, and every way out that deletes data needs it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct OtherCopy(());

impl OtherCopy {
    /// Returns the proof for a pod's volume.
    pub(crate) fn find(observed: &Observed, pod: &Pod) -> Option<Self> {
        // If members differ, this volume may have the right copy.
        let is_disputed = observed.difference().is_some()
            || observed.inputs.has_alarm(CORRUPT)
            || etcds_in_cluster(observed).any(|related| related.knows_difference);
        if is_disputed {
            return None;
        }

        let served = find_served_cluster(observed, pod)?;
        let is_served = match pod.report().map(|report| &report.volume) {
            // No copy of another cluster's data is known, and `revert` may need that data.
            Some(Volume::Data { cluster, .. }) => *cluster == served,
            Some(Volume::Empty) => true,
            Some(Volume::Unreadable(_)) if pod.stamp().volume.is_foreign => false,
            // The volume can't tell whose data it has. If `status.members` lists the pod's member,
            // that member has been in this cluster, so take the data to be this cluster's.
            Some(Volume::Unreadable(_)) | None => observed.inputs.is_listed_in_status(pod),
        };
        is_served.then_some(Self(()))
    }

    /// Returns the one member whose keys differ from those of a majority, with the proof that this
    /// majority serves. The agents' comparison names the member, or else etcd's alarm `CORRUPT`.
    pub(crate) fn find_outvoted(observed: &Observed) -> Option<(&Pod, Self)> {
        let inputs = &observed.inputs;
        let mut blamed: Vec<MemberId> = observed.outvoted().iter().map(|it| it.id).collect();
        if blamed.is_empty() {
            let alarms = inputs.reports().flat_map(|report| &report.alarms);
            blamed.extend(alarms.filter(|alarm| alarm.kind == CORRUPT).map(|alarm| alarm.member));
        }

        let mut blamed = blamed.into_iter();
        let id = blamed.next()?;
        let are_several_blamed = blamed.any(|other| other != id);

        // It takes two voters to outvote a third. Only this Etcd's voters are counted, which shows
        // no majority in a cluster that also has voters of other owners.
        let own_voters = inputs.pods.iter().filter(|pod| pod.is_voter()).count();
        let is_shared = observed.target.others.voters > 0;
        if are_several_blamed || own_voters < 3 || is_shared {
            return None;
        }

        let pod = inputs.pods.iter().find(|pod| inputs.member_id(pod.ordinal) == Some(id))?;
        find_served_cluster(observed, pod).map(|_| (pod, Self(())))
    }

    /// Returns the proof that a backup has the data, and until when.
    pub(crate) fn find_in_backup(observed: &Observed) -> Option<(Self, Timestamp)> {
        let reports = observed.inputs.pods.iter().filter_map(|pod| pod.backup.as_ref());
        // A backup container that has started without its etcd has only listed the store.
        let until = reports.filter_map(|report| match &report.listing {
            Some(StoreListing::Backups(found)) => Some(found.until),
            _ => report.until.as_ref()?.parse().ok(),
        });
        let until = until.max()?;
        Some((Self(()), until))
    }

    /// Whether the members of other Etcds that serve from lasting volumes are a quorum of all
    /// voters.
    pub(crate) fn have_others_a_lasting_quorum(observed: &Observed) -> bool {
        let count_lasting = |related: &RelatedEtcd| {
            related.serving.iter().filter(|member| !related.endangered.contains(member)).count()
        };
        let lasting: usize = etcds_in_cluster(observed).map(count_lasting).sum();

        // Prefer the other Etcds' member lists. This Etcd's status is stale while none of its own
        // members reports a list.
        let listed_voters = listed_elsewhere(observed).len();
        if listed_voters > 0 {
            return lasting >= quorum(listed_voters);
        }

        // A stale status can miss voters, but there are at least the `lasting` ones that serve now.
        let status = &observed.inputs.etcd.status;
        let other_voters = status.other_voters.len().max(lasting);
        lasting >= quorum(status.members.len() + other_voters)
    }
}

fn etcds_in_cluster(observed: &Observed) -> impl Iterator<Item = &RelatedEtcd> {
    observed.inputs.related_etcds.iter().filter(|related| !observed.serves_another_cluster(related))
}

/// Returns the voters that the serving members of other Etcds list.
fn listed_elsewhere(observed: &Observed) -> BTreeSet<MemberId> {
    etcds_in_cluster(observed).flat_map(|related| related.voters.iter().copied()).collect()
}

/// Whether the member lists of other Etcds have a member of this Etcd. The same cluster id isn't
/// enough: a source that was restored to a time before the join has it, but none of the later
/// writes.
fn is_listed_elsewhere(observed: &Observed) -> bool {
    let listed = listed_elsewhere(observed);
    let mut own =
        observed.inputs.pods.iter().filter_map(|pod| observed.inputs.member_id(pod.ordinal));
    own.any(|id| listed.contains(&id))
}

/// Returns the cluster that has a quorum, and is served from a lasting volume other than `pod`'s:
/// by another member of this Etcd, or else by the members of other Etcds.
fn find_served_cluster(observed: &Observed, pod: &Pod) -> Option<ClusterId> {
    let mut others = observed.inputs.pods.iter().filter(|other| other.name != pod.name);
    let voter = others.find(|other| other.proves_quorum() && !other.has_deleted_claim());
    match voter {
        Some(voter) if has_quorum(observed) => voter.report()?.cluster,
        _ if OtherCopy::have_others_a_lasting_quorum(observed) && is_listed_elsewhere(observed) => {
            observed.cluster()
        }
        _ => None,
    }
}
