//! Collects the facts for `decide::restored`, which decides whether etcd may start on a restored
//! volume. A volume counts as restored if its PVC has another UID than at etcd's last start, or if
//! it was found to be rolled back. A *claim* here is such a UID.

use crate::agent::decide::facts::Facts;
use crate::agent::decide::peer::PeerMember;
use crate::agent::decide::restored::{Restored, StoredVoters, shows_vote};
use crate::agent::decide::{Blocker, Step, was_rolled_back};
use crate::agent::state::Agent;
use crate::backup::data_dir::wal;
use crate::base::member::stamp::RestoredVolume;
use crate::base::member::{Config, MemberId, WaitReason};

impl Agent {
    /// Decides again if `step` would start etcd on a restored volume. Returns `None` if `step`
    /// stands.
    pub(super) async fn check_restored(
        &mut self,
        facts: &Facts,
        step: &Step,
    ) -> Result<Option<Step>, Blocker> {
        let last_claim = self.context.volume.last_claim();
        let claim = self.claim.get().cloned().flatten();
        // Take this out of the report: `decide` below puts it back if etcd still can't start.
        // Reusing it saves reading the WAL again.
        let known = self.reporter()?.stamp().volume.restored.take();
        let has_new_claim = last_claim.is_some() && claim.is_some() && last_claim != claim;
        let is_restored = has_new_claim || was_rolled_back(facts);
        if *step != Step::Start || !is_restored {
            return Ok(None);
        }

        // Without access to the PVC, the pod's name identifies the volume.
        let claim = claim.unwrap_or_else(|| facts.pod());
        let members = self.context.volume.stored_cluster().members;
        let volume = match known {
            Some(known) => known,
            None => self.read_restored(claim, facts, &members)?,
        };
        let voters = members.iter().filter(|member| !member.learner);
        let voters: Vec<&str> = voters.map(|voter| voter.name.as_str()).collect();
        let empty =
            self.context.api.configuration().await?.empty_voters.count(&volume.claim, &voters);
        let restored = Restored {
            volume,
            voters: count_voters(&members, &facts.config).with_empty(empty),
            siblings: self.context.api.siblings(&facts.config, facts.ordinal).await?,
        };

        let step = restored.decide(facts, self.reporter()?.stamp());
        if step == Step::Start {
            // Store the report before etcd starts. As soon as the cluster answers, the pods with
            // older volumes must find their claims in its `older_claims`.
            self.confirm_report().await?;
        }
        Ok(Some(step))
    }

    /// Reports the replica count that the database's member list implies. It is set only while no
    /// cluster answers, if all voters belong to this Etcd, and if it differs from the spec.
    pub(super) fn report_stored_replicas(&mut self, facts: &Facts, stored: &[PeerMember]) {
        let members = if facts.live().is_none() { stored } else { &[] };
        let voters = members.iter().filter(|member| !member.learner);
        let ordinals: Option<Vec<u32>> =
            voters.map(|voter| facts.config.ordinal_of(&voter.name)).collect();
        let replicas = ordinals.into_iter().flatten().max().map(|last| last.saturating_add(1));

        if let Some(reporter) = &mut self.reporter {
            reporter.stamp().volume.stored_replicas =
                replicas.filter(|replicas| *replicas != facts.config.replicas);
        }
    }

    fn read_restored(
        &self,
        claim: String,
        facts: &Facts,
        members: &[PeerMember],
    ) -> Result<RestoredVolume, Blocker> {
        let last = wal::last_entry(&self.context.volume.data());
        let last = last
            .map_err(|error| Blocker::new(WaitReason::DataLost, error.to_string()))?
            .unwrap_or_default();
        let voters = members.iter().filter(|member| !member.learner);
        let voters: Vec<MemberId> = voters.map(|voter| MemberId(voter.id)).collect();
        let own = facts.identity().and_then(|own| own.id_in(own.cluster()));
        let learner = !shows_vote(own, &voters, last.index);
        Ok(RestoredVolume { term: last.term, index: last.index, claim, learner })
    }
}

/// Counts the voters of a database. If the database lists no members, all pods of the Etcd count.
fn count_voters(members: &[PeerMember], config: &Config) -> StoredVoters {
    let mut voters = Vec::new();
    for voter in members.iter().filter(|member| !member.learner) {
        match config.ordinal_of(&voter.name) {
            // Skip a voter that has no pod: the snapshot is from before the Etcd was scaled in.
            Some(ordinal) if ordinal >= config.replicas => {}
            ordinal => {
                // A voter without a name hasn't started yet, and counts as this Etcd's.
                let is_own = ordinal.is_some() || voter.name.is_empty();
                voters.push((voter.id, is_own));
            }
        }
    }

    if members.is_empty() {
        let is_own = true;
        voters.extend((0..config.replicas).map(|ordinal| (u64::from(ordinal), is_own)));
    }
    StoredVoters::count(&voters)
}
