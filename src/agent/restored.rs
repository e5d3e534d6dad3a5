//! Collects what the decision about a restored volume needs.

use crate::agent::decide::facts::Facts;
use crate::agent::decide::peer::PeerMember;
use crate::agent::decide::restored::Restored;
use crate::agent::decide::{Blocked, Step};
use crate::agent::state::Agent;
use crate::data_dir::{database, wal};
use crate::member::WaitReason;
use crate::member::stamp::RestoredVolume;

impl Agent {
    /// Returns what takes the place of a decided step, if that would start etcd on a restored volume.
    pub(super) async fn check_restored(
        &mut self,
        facts: &Facts,
        step: &Step,
    ) -> Result<Option<Step>, Blocked> {
        let last = self.context.volume.last_claim();
        let new_claim =
            self.claim.get().cloned().flatten().filter(|claim| last.is_some_and(|last| last != *claim));
        let known = self.reporter()?.stamp().restored.take();
        let (Step::Start, Some(claim)) = (step, new_claim) else { return Ok(None) };
        let names: Vec<String> =
            (0..facts.config.replicas).map(|ordinal| facts.config.member(ordinal)).collect();
        // The snapshot may be from before the Etcd was scaled.
        let members = self.read_members();
        let voters = || members.iter().filter(|member| !member.learner);
        let own_voters =
            voters().filter(|voter| voter.name.is_empty() || names.contains(&voter.name)).count();
        let is_learner = members.iter().any(|member| member.learner && member.name == facts.name());
        let restored = Restored {
            volume: known.map_or_else(|| self.read_restored(claim, is_learner), Ok)?,
            voters: if members.is_empty() { names.len() } else { own_voters },
            is_shared: own_voters < voters().count(),
            siblings: self.context.api.siblings(&facts.config, facts.ordinal).await?,
        };
        let step = restored.decide(facts, self.reporter()?.stamp());
        if step == Step::Start {
            // The older volumes must find themselves in the stamp as soon as the cluster answers.
            self.confirm_report().await?;
        }
        Ok(Some(step))
    }

    fn read_restored(&self, claim: String, learner: bool) -> Result<RestoredVolume, Blocked> {
        let last = wal::last_entry(&self.context.volume.data());
        let last =
            last.map_err(|error| Blocked::new(WaitReason::DataLost, error.to_string()))?.unwrap_or_default();
        Ok(RestoredVolume { term: last.term, index: last.index, claim, learner })
    }

    /// Returns the members in the database, or none if it can't be read.
    fn read_members(&self) -> Vec<PeerMember> {
        let stored =
            database::members(&self.context.volume.data().join("member/snap/db")).unwrap_or_default();
        stored.iter().filter_map(|json| serde_json::from_slice(json).ok()).collect()
    }
}
