//! Decides whether etcd may start on a restored volume.
//!
//! Volume snapshots are of different moments. If a quorum of older ones began without the newest one, it would write other
//! entries at indices that the newest one has committed. So only the newest volumes start, and no more than a quorum needs.
//! Their leader needs every vote, and so has the newest WAL.

use super::facts::{Facts, Sibling};
use super::{Step, claim, own_cluster, replace_data, wait};
use crate::member::stamp::{RestoredVolume, Stamp};
use crate::member::{Owner, Volume, WaitReason, quorum};

/// What is known about a volume that has another PVC than when etcd last started on it.
#[derive(Debug)]
pub(crate) struct Restored {
    pub(crate) volume: RestoredVolume,
    /// How many voters of this Etcd its data lists.
    pub(crate) voters: usize,
    /// Whether it lists other voters, too.
    pub(crate) is_shared: bool,
    /// All other pods of the Etcd.
    pub(crate) siblings: Vec<(Sibling, Stamp)>,
}

impl Restored {
    /// Returns the step that takes the place of a start, and notes in the stamp what the other members need for theirs.
    pub(crate) fn decide(&self, facts: &Facts, stamp: &mut Stamp) -> Step {
        let step = self.step(facts);
        if step != Step::Start {
            stamp.restored = Some(self.volume.clone());
        } else if facts.live().is_none() {
            let others = self.siblings.iter().filter_map(|(_, stamp)| stamp.restored.as_ref());
            let older = others.filter(|other| **other < self.volume);
            stamp.older_claims = older.map(|older| older.claim.clone()).collect();
        }
        step
    }

    fn step(&self, facts: &Facts) -> Step {
        let fact = format!("{} was restored", claim(facts));
        if let Some((member, live)) = own_cluster(facts) {
            let fits = self.siblings.iter().any(|(_, stamp)| stamp.older_claims.contains(&self.volume.claim));
            if fits {
                return Step::Start;
            }
            let why = format!("{fact}, and the cluster has gone on without it");
            return replace_data(facts, live, member, &why)
                .unwrap_or_else(|| wait(WaitReason::RolledBack, why));
        }
        if self.volume.learner {
            return wait(
                WaitReason::RolledBack,
                format!("{fact} with a learner's data, and waits for a quorum of the voters"),
            );
        }
        let newer = self.siblings.iter().filter(|(sibling, stamp)| self.may_be_newer(sibling, stamp));
        let newer: Vec<&str> = newer.map(|(sibling, _)| sibling.pod.as_str()).collect();
        if newer.len() < quorum(self.voters) {
            return Step::Start;
        }
        let Owner { name, namespace, .. } = &facts.config.owner;
        let remedy = if self.is_shared {
            "delete its PVC and its pod".to_owned()
        } else {
            format!("go on without it: etcd-warden recover {name} -n {namespace}")
        };
        let newer = newer.join(", ");
        let message = format!(
            "{fact}, and waits for {newer}, whose data may be newer. If a volume won't return, {remedy}"
        );
        wait(WaitReason::RolledBack, message)
    }

    /// Whether another pod may start with newer data. It may unless it reports otherwise.
    fn may_be_newer(&self, sibling: &Sibling, stamp: &Stamp) -> bool {
        if let Some(other) = &stamp.restored {
            return !other.learner && *other > self.volume;
        }
        let is_empty = sibling.volume == Some(Volume::Empty);
        let is_damaged = matches!(sibling.volume, Some(Volume::Unreadable(_)))
            && sibling.why == Some(WaitReason::DataLost);
        let never_votes = matches!(sibling.why, Some(WaitReason::RolledBack | WaitReason::Removed));
        !is_empty && !is_damaged && !never_votes
    }
}
