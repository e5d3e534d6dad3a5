//! Compares the voters after the alarm `CORRUPT`, and fails the readiness probe of an outvoted
//! member. Each agent compares for itself, so this needs neither the controller nor the API server.

use std::sync::Arc;

use crate::agent::decide::running::Withdrawal;
use crate::agent::decide::vote::Vote;
use crate::agent::membership::comparison::{ComparedMembers, Comparer};
use crate::agent::state::Agent;
use crate::agent::volume::record::Record;
use crate::base::member::comparison::{Comparison, Verdict};
use crate::base::member::{Alarm, MemberId};
use crate::etcd_client::List;

impl Agent {
    /// Counts the last comparison, and begins the next one when it is due.
    pub(super) async fn hold_vote(
        &mut self,
        comparer: &mut Comparer,
        own: MemberId,
        list: &List,
        alarms: &[Alarm],
    ) {
        if !self.vote.is_needed(alarms) {
            comparer.reset();
            self.vote = Vote::default();
            return self.publish_vote();
        }

        if let Some(reporter) = &mut self.reporter {
            comparer.note_members(&reporter.report().members);
        }
        let voters = list.members.iter().filter(|member| !member.is_learner);
        let voters: Vec<MemberId> = voters.map(|voter| MemberId(voter.id)).collect();
        if let Some(comparison) = comparer.result(None) {
            self.vote.count(&comparison, &voters, (own, list.cluster));
            self.store_vote();
        }
        self.publish_vote();

        if comparer.is_due()
            && let Ok(seen) = self.observe_cluster().await
        {
            let voters = self.members_to_compare(&seen, voters);
            comparer.spawn(|_| compare_for_vote(voters, own));
        }
    }

    /// Lets an outvoted member's etcd start without clients.
    pub(crate) fn recall_vote(&mut self, record: &Record) {
        self.vote.recall(record.membership.identity(), self.context.volume.outvoted_member());
        self.store_vote();
        self.publish_vote();
        if self.vote.is_lost() {
            self.set_withdrawal(Some(Withdrawal::Closed));
        }
    }

    /// A damaged disk may reject the note, and the member must still leave the Service.
    fn store_vote(&self) {
        if let Err(error) = self.context.volume.note_outvoted(self.vote.loser()) {
            tracing::warn!(%error, "can't note on the volume whether the member is outvoted");
        }
    }

    fn publish_vote(&mut self) {
        self.context.local.set_outvoted(self.vote.is_lost());
        if let Some(reporter) = &mut self.reporter {
            reporter.stamp().keys.outvoted = self.vote.outvoted().to_vec();
        }
    }
}

/// Compares the voters. Their revisions alone show that a member has lost writes, and no keys are
/// read then. The own member is the one that differs if all others are equal.
async fn compare_for_vote(voters: ComparedMembers, own: MemberId) -> Comparison {
    let mut others = voters.clone();
    others.members.retain(|id| *id != own);

    let all = voters.compare(Arc::default()).await;
    if all.verdict != Verdict::Different || all.group_of(&[own]).is_some() {
        return all;
    }

    let rest = others.compare(Arc::default()).await;
    if rest.verdict != Verdict::Equal {
        return all;
    }
    Comparison { groups: vec![vec![own], rest.groups.concat()], ..all }
}
