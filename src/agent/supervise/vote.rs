//! Compares the voters after the alarm `CORRUPT`, and fails the readiness probe of an outvoted
//! member. Each agent compares for itself, so this needs neither the controller nor the API server.
//!
//! The *vote* here is no Raft election: it is the result of that comparison. A member is *outvoted*
//! if a majority of the voters agree on other keys than it has.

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
    /// Derives the outvoted members from the last comparison, and begins the next comparison when
    /// it is due.
    pub(super) async fn update_outvoted_members(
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
            let members = self.members_to_compare(&seen, voters);
            comparer.spawn(|_| compare_for_vote(members, own));
        }
    }

    /// Finds out before etcd starts whether its member was outvoted, even in an earlier pod. If so,
    /// etcd starts with its client port on loopback only.
    pub(crate) fn recall_vote(&mut self, record: &Record) {
        self.vote.recall(record.membership.identity(), self.context.volume.outvoted_member());
        self.store_vote();
        self.publish_vote();
        if self.vote.is_lost() {
            self.set_withdrawal(Some(Withdrawal::Closed));
        }
    }

    /// Writes to the volume whether this member is outvoted. An error is only logged: a member with
    /// a damaged disk must still leave the Service.
    fn store_vote(&self) {
        if let Err(error) = self.context.volume.note_outvoted(self.vote.loser()) {
            tracing::warn!(%error, "can't note on the volume whether the member is outvoted");
        }
    }

    /// Passes the result on to the readiness probe and to the report.
    fn publish_vote(&mut self) {
        self.context.local.set_outvoted(self.vote.is_lost());
        if let Some(reporter) = &mut self.reporter {
            reporter.stamp().keys.outvoted = self.vote.outvoted().to_vec();
        }
    }
}

/// Compares the voters, and sorts them into groups with equal keys.
///
/// If the revisions already show that a member has lost writes, the comparison reads no keys, and
/// returns no groups. The other voters are then compared alone: if they are equal, `own` differs.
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
