//! An agent in the model that looks for wrong data.

use super::super::etcd::Log;
use super::Agent;
use crate::agent::decide::entry::has_other_members;
use crate::agent::decide::facts::{Facts, Live};
use crate::agent::decide::running::Withdrawal;
use crate::agent::decide::vote::Vote;
use crate::agent::membership::join::has_foreign_voter;
use crate::agent::volume::record::Record;
use crate::base::member::{Config, MemberId};

impl Agent {
    pub(super) fn update_outvoted_members(&mut self, log: Log, live: &Live) {
        let world = self.world.borrow();
        if !world.upkeep.wrong_data.is_present() || world.lacks("vote") {
            return;
        }

        let voters: Vec<MemberId> = live.voters().map(|voter| voter.id).collect();
        let answering = live.voters().filter(|voter| voter.healthy_for.is_some());
        let mut comparison = world.upkeep.wrong_data.compare(answering.map(|voter| voter.id));
        if world.lacks("majority") && comparison.groups.len() > 1 {
            let others = voters.iter().copied().filter(|id| *id != log.member).collect();
            comparison.groups = vec![vec![log.member], others];
        }
        drop(world);

        if self.vote.is_needed(&self.report.as_ref().unwrap().alarms) {
            self.vote.count(&comparison, &voters, (log.member, log.cluster));
        } else {
            self.vote = Vote::default();
        }
        self.publish_vote();
    }

    pub(super) fn recall_vote(&mut self, record: &Record) {
        let world = self.world.borrow();
        let on_volume = if world.lacks("stored vote") {
            None
        } else {
            world.upkeep.wrong_data.losers.get(&self.volume).copied().flatten()
        };
        drop(world);

        self.vote.recall(record.membership.identity(), on_volume);
        if self.vote.is_lost() {
            self.withdrawal = Some(Withdrawal::Closed);
        }
        self.publish_vote();
    }

    fn publish_vote(&mut self) {
        let volume = self.volume.clone();
        self.world.borrow_mut().upkeep.wrong_data.losers.insert(volume, self.vote.loser());
        self.set_withdrawal(self.withdrawal);
        if let Some(report) = &mut self.report {
            report.stamp.keys.outvoted = self.vote.outvoted().to_vec();
        }
    }

    pub(super) fn choose_hash_check(&self, facts: &Facts) {
        let world = &mut *self.world.borrow_mut();
        let is_shared = match facts.live() {
            Some(live) => has_foreign_voter(facts, live),
            None => self.endpoints.asks_source && !world.source.is_empty(),
        };

        let unchecked = &mut world.upkeep.wrong_data.unchecked;
        unchecked.remove(&self.volume);
        unchecked.extend(is_shared.then(|| self.volume.clone()));
    }

    pub(super) fn report_hash_check(&mut self, config: &Config, live: &Live) {
        let wrong_data = &self.world.borrow().upkeep.wrong_data;
        self.report.as_mut().unwrap().stamp.keys.lacks_hash_check = wrong_data.reports_hash_check
            && wrong_data.unchecked.contains(&self.volume)
            && !has_other_members(config, live);
    }
}
