//! Decides whether etcd may start on a restored volume.
//!
//! Volume snapshots are of different moments. If a quorum of older volumes began without the newest
//! volume, that quorum would write other entries at indices that the newest volume has committed.
//! So only the newest volumes start, and no more than a quorum needs. Their leader needs every
//! vote, and so has the newest WAL.
//!
//! The pods coordinate through the `Stamp` in their reports. A waiting pod publishes where its WAL
//! ends (`restored`), and a starting pod lists the PVCs that are older than its own
//! (`older_claims`).

use super::Step;
use super::common::{describe_pvc, own_cluster, wait};
use super::facts::{Facts, Sibling};
use super::rollback::replace_data;
use crate::base::member::stamp::{RestoredVolume, Stamp};
use crate::base::member::{MemberId, WaitReason, has_no_vote, quorum};

/// What is known about a volume that has got a new PVC, or was rolled back, since etcd's last
/// start.
#[derive(Debug)]
pub(crate) struct Restored {
    pub(crate) volume: RestoredVolume,
    pub(crate) voters: StoredVoters,
    /// All other pods of the Etcd.
    pub(crate) siblings: Vec<(Sibling, Stamp)>,
}

/// The voters that a volume's data lists.
#[derive(Debug)]
pub(crate) struct StoredVoters {
    /// The number of voters of this Etcd.
    own: usize,
    /// The number of voters of other Etcds, or of no Etcd.
    others: usize,
    is_lowest_id_own: bool,
    /// How many of the other voters are known to have empty volumes.
    empty: usize,
}

impl StoredVoters {
    /// Counts voters, each given as an id and whether the voter belongs to this Etcd.
    pub(crate) fn count(voters: &[(u64, bool)]) -> Self {
        let own = voters.iter().filter(|(_, is_own)| *is_own).count();
        let is_lowest_id_own = voters.iter().min().is_some_and(|(_, is_own)| *is_own);
        Self { own, others: voters.len() - own, is_lowest_id_own, empty: 0 }
    }

    /// Notes how many of the other voters have empty volumes.
    pub(crate) fn with_empty(self, empty: usize) -> Self {
        Self { empty: empty.min(self.others), ..self }
    }

    /// Returns how many of this Etcd's volumes start. The shares of two Etcds add up to exactly a
    /// quorum of their cluster. If the other Etcd has too few volumes with data for its share, all of
    /// those start, and this Etcd makes up the rest.
    fn share(&self) -> usize {
        // Each Etcd starts half of its voters, rounded up. That is one short of a quorum if both
        // numbers are even, so the Etcd with the lowest member id starts a majority of its voters.
        // So does an Etcd that is alone.
        let starts_majority =
            self.others == 0 || (self.others.is_multiple_of(2) && self.is_lowest_id_own);
        let half = if starts_majority { quorum(self.own) } else { self.own.div_ceil(2).max(1) };

        let others_with_data = self.others - self.empty;
        let missing_for_quorum = quorum(self.own + self.others).saturating_sub(others_with_data);
        half.max(missing_for_quorum)
    }
}

/// Whether a volume's data shows that its member is a voter. `voters` are those in the database,
/// and `last_index` is the end of the WAL.
///
/// A database without voters is either a learner's, early in a join, or a founding member's. Only
/// the founding member's WAL has entries at that time.
pub(crate) fn shows_vote(member: Option<MemberId>, voters: &[MemberId], last_index: u64) -> bool {
    if voters.is_empty() { last_index > 0 } else { member.is_some_and(|id| voters.contains(&id)) }
}

impl Restored {
    /// Decides whether etcd starts, waits, or sets the data aside. Notes in this pod's stamp what
    /// the other pods need for their decision.
    pub(crate) fn decide(&self, facts: &Facts, stamp: &mut Stamp) -> Step {
        let step = self.step(facts);
        if step != Step::Start {
            stamp.volume.restored = Some(self.volume.clone());
        } else if facts.live().is_none() {
            let others =
                self.siblings.iter().filter_map(|(_, stamp)| stamp.volume.restored.as_ref());
            let older = others.filter(|other| **other < self.volume);
            stamp.volume.older_claims = older.map(|older| older.claim.clone()).collect();
        }

        step
    }

    fn step(&self, facts: &Facts) -> Step {
        let fact = format!("{} was restored", describe_pvc(facts));
        // The cluster already has a quorum. This volume may follow only if a pod that started has
        // found it older, so that it has no entry which the cluster lacks.
        if let Some((member, live)) = own_cluster(facts) {
            let is_known_as_older = self
                .siblings
                .iter()
                .any(|(_, stamp)| stamp.volume.older_claims.contains(&self.volume.claim));
            if is_known_as_older {
                return Step::Start;
            }

            let why = format!("{fact}, and the cluster has gone on without it");
            return replace_data(facts, live, member, &why)
                .unwrap_or_else(|| wait(WaitReason::RolledBack, why));
        }

        let remedy = if self.voters.others > 0 {
            "see docs/recover.md#a-shared-cluster"
        } else {
            "recover without it"
        };
        if self.volume.learner {
            // The learner may have been promoted before the other snapshots were taken.
            let message = format!(
                "{fact} with a learner's data, and waits for a quorum of the voters. If they all \
                 run and have none, {remedy}"
            );
            return wait(WaitReason::RolledBack, message);
        }

        let newer =
            self.siblings.iter().filter(|(sibling, stamp)| self.may_be_newer(sibling, stamp));
        let newer: Vec<&str> = newer.map(|(sibling, _)| sibling.pod.as_str()).collect();
        if newer.len() < self.voters.share() {
            return Step::Start;
        }

        let newer = newer.join(", ");
        let message = format!(
            "{fact}, and waits for {newer}, whose data may be newer. If a volume won't return, \
             {remedy}"
        );
        wait(WaitReason::RolledBack, message)
    }

    /// Whether another pod may start with newer data. That is assumed unless the pod reports
    /// otherwise.
    fn may_be_newer(&self, sibling: &Sibling, stamp: &Stamp) -> bool {
        if let Some(other) = &stamp.volume.restored {
            return !other.learner && *other > self.volume;
        }

        !has_no_vote(sibling.volume.as_ref(), sibling.why, sibling.has_left)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn volumes_with_data_start_exactly_a_quorum_if_they_have_one() {
        for sizes in (1..=5).flat_map(|one| (1..=5).map(move |other| [one, other])) {
            for empty in (0..sizes[0]).flat_map(|one| (0..=sizes[1]).map(move |other| [one, other]))
            {
                let ids = 0..(sizes[0] + sizes[1]) as u64;
                let started = [0, 1].map(|etcd| {
                    let is_own = |id| (id < sizes[0] as u64) == (etcd == 0);
                    let voters: Vec<_> = ids.clone().map(|id| (id, is_own(id))).collect();
                    let share = StoredVoters::count(&voters).with_empty(empty[1 - etcd]).share();
                    share.min(sizes[etcd] - empty[etcd])
                });

                let with_data = sizes[0] + sizes[1] - empty[0] - empty[1];
                let expected = quorum(sizes[0] + sizes[1]).min(with_data);
                assert_eq!(started[0] + started[1], expected, "{empty:?} of {sizes:?} are empty");
            }
        }
    }

    #[test]
    fn learner_shows_no_vote_before_its_data_lists_it() {
        let [own, other] = [1, 2].map(MemberId);
        assert!(!shows_vote(Some(own), &[], 0));
        assert!(!shows_vote(Some(own), &[other], 40));
        assert!(shows_vote(Some(own), &[other, own], 50));
        assert!(shows_vote(Some(own), &[], 3), "a founding member");
    }

    #[test]
    fn two_etcds_start_exactly_a_quorum() {
        for size in 2..=8 {
            // Each bit says to which Etcd a voter belongs.
            for owners in 1..(1 << size) - 1 {
                let shares = [0, 1].map(|etcd| {
                    let voters: Vec<_> =
                        (0..size).map(|id| (id, (owners >> id) & 1 == etcd)).collect();
                    StoredVoters::count(&voters).share() as u64
                });
                assert_eq!(shares[0] + shares[1], size / 2 + 1, "{owners:b} of {size}");
            }
        }
    }
}
