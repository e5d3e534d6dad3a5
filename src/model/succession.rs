//! New clusters that succeed an Etcd's: what agents do on their volumes for that, and what must be
//! in the new cluster.

use std::collections::BTreeMap;

use crate::agent::TaskSuccess;
use crate::agent::decide::facts::Facts;
use crate::agent::volume::record::{MembershipState, Record, RecordState};
use crate::agent::volume::succession::{Move, next_move};
use crate::base::member::{
    ClusterId, ClusterRecord, FORMER_CLUSTERS, LastEntry, Preparation, Task,
};

use super::etcd::{Log, initial};
use super::world::{Volume, World};

/// What a volume has of other clusters than its member's.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Aside {
    prepared: Option<(Log, Record)>,
    former: BTreeMap<ClusterId, Log>,
}

/// A prepared cluster.
#[derive(Clone, Debug)]
pub(super) struct Successor {
    /// The token of its permit, which names the Etcd and the task.
    token: String,
    /// The log that it was copied from. `None` for a backup.
    from: Option<Log>,
    /// The longest log of that cluster which any volume had then.
    longest: usize,
}

impl Volume {
    fn log_of(&self, cluster: ClusterId) -> Option<Log> {
        self.log
            .filter(|log| log.cluster == cluster)
            .or_else(|| self.aside.former.get(&cluster).copied())
    }
}

impl World {
    /// Moves data if a new cluster has succeeded the member's. Returns whether it has.
    pub(super) fn follow_succession(&mut self, site: usize, volume: &str, facts: &Facts) -> bool {
        let site = &self.sites[site];
        let former =
            site.text(&ClusterRecord::name(&site.etcd.name), FORMER_CLUSTERS).unwrap_or_default();
        let former: Vec<ClusterId> =
            former.split_whitespace().map(|id| id.parse().unwrap()).collect();
        let (recorded, own) = (
            facts.controller_view().and_then(|view| view.formed),
            self.volumes.get_mut(volume).unwrap(),
        );
        let is_prepared =
            own.aside.prepared.as_ref().is_some_and(|(log, _)| Some(log.cluster) == recorded);
        let Some(next) = next_move(facts, &former, is_prepared) else { return false };

        match next {
            Move::Retire(cluster) => {
                own.aside.former.extend(own.log.take().map(|log| (cluster, log)));
                own.record = RecordState::None;
            }
            Move::Adopt(_) => {
                let (log, record) = own.aside.prepared.take().unwrap();
                (own.log, own.record) = (Some(log), RecordState::Record(Box::new(record)));
                own.claim = None;
                self.upkeep.alarms.clear();
            }
        }

        self.event(format!("{volume}: {next:?}"));
        true
    }

    /// Carries out a task that only needs the volume. Returns its result, or `None` if it has
    /// failed.
    pub(super) fn work_on_volume(
        &mut self,
        volume: &str,
        facts: &Facts,
        task: &Task,
    ) -> Option<TaskSuccess> {
        let own = self.volumes.get_mut(volume)?;
        match task {
            Task::Inspect { cluster } => own
                .log_of(*cluster)
                .map(|log| LastEntry { term: 1, index: log.length as u64 }.into()),
            Task::Discard { cluster } => {
                own.aside.former.remove(cluster);
                Some("discarded".to_owned().into())
            }
            Task::Prepare(new) => {
                self.prepare(volume, facts, new).map(|()| "prepared".to_owned().into())
            }
            other => panic!("the model doesn't know {other:?}"),
        }
    }

    fn prepare(
        &mut self,
        volume: &str,
        facts: &Facts,
        Preparation { permit, from, .. }: &Preparation,
    ) -> Option<()> {
        let (id, cluster) = (permit.member(&facts.name())?, permit.cluster()?);
        if self.volumes[volume]
            .aside
            .prepared
            .as_ref()
            .is_some_and(|(log, _)| log.cluster == cluster)
        {
            return Some(());
        }

        let logs = self.volumes.values().filter_map(|volume| volume.log_of((*from)?));
        let longest = logs.map(|log| log.length).max().unwrap_or_default();
        let from = match from {
            Some(from) => Some(self.volumes[volume].log_of(*from)?),
            None => None,
        };

        let token = permit.token.clone();
        self.upkeep.successors.insert(cluster, Successor { token, from, longest });
        let length = self.clusters.entry(cluster).or_insert_with(|| initial(permit)).length;
        let record =
            Record { starts: 0, ..facts.next_record(MembershipState::Running { id, cluster }) };
        self.volumes.get_mut(volume)?.aside.prepared =
            Some((Log { member: id, cluster, length }, record));
        Some(())
    }

    pub(super) fn abandon_preparation(&mut self, volume: &str) {
        self.volumes.get_mut(volume).unwrap().aside.prepared = None;
    }

    /// Checks a cluster that accepts its first write. Returns whether it succeeds the others.
    pub(super) fn check_successor(&mut self, cluster: ClusterId) -> bool {
        let Some(Successor { token, from, longest }) = self.upkeep.successors.remove(&cluster)
        else {
            return false;
        };
        self.check_consent(cluster, &token);

        // A person has given up what was only on lost volumes.
        let kept = self.volumes.values().filter_map(|volume| volume.log_of(from?.cluster));
        let kept = kept.map(|log| log.length).fold(longest, usize::max);
        if let Some(from) = from.filter(|from| from.length < kept) {
            self.violation(format!(
                "{cluster} begins with {} of {kept} entries: acknowledged writes are lost",
                from.length
            ));
        }

        true
    }

    /// Checks that no task gives up the writes of a cluster that began after the task was created.
    fn check_consent(&mut self, cluster: ClusterId, token: &str) {
        if let Some(later) = self.upkeep.later_clusters.get(token) {
            self.violation(format!("{token} replaces {later}, which began after its request"));
        }

        for site in self.sites.iter().filter(|site| token.starts_with(&site.etcd.uid)) {
            for task in &site.tasks {
                let uid = task["metadata"]["uid"].as_str().unwrap();
                self.upkeep.later_clusters.insert(format!("{}/{uid}", site.etcd.uid), cluster);
            }
        }
    }
}
