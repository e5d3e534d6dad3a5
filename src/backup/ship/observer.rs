//! Asks the member for its status once a second. A prompt answer with a quorum gives a *mark*: a
//! time, with the index and the revision that the member had applied. The marks are kept until the
//! store has them.
//!
//! The observer is a separate task, so that a slow or unreachable store costs no marks.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use jiff::Timestamp;
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, timeout_at};
use tokio_util::task::AbortOnDropHandle;

use crate::backup::index::RaftIndex;
use crate::backup::marks::LATENCY;
use crate::base::pb::backuppb::Mark;
use crate::base::pb::etcdserverpb::{ResponseHeader, StatusResponse};
use crate::etcd_client::{Endpoint, EtcdError};

/// Time between two marks.
pub(super) const EVERY: Duration = Duration::from_secs(1);
/// Maximum number of marks that are kept, which is enough for a day.
const MARKS_MAX: usize = 86_400;

/// One observation of the member.
#[derive(Clone, Debug)]
pub(super) struct Observation {
    /// When the observer began to ask.
    pub(super) began: Instant,
    pub(super) status: Result<StatusResponse, EtcdError>,
    /// The result of a linearizable read before the status. If it is `Ok`, the status contains
    /// everything that the cluster had acknowledged at `began`.
    pub(super) quorum: Result<(), EtcdError>,
    /// A counter that grows whenever the member's data turns out to be replaced or rewound, as by a
    /// restore. If two observations have different values, they aren't of one history.
    pub(super) history_id: u64,
}

impl Observation {
    pub(super) fn header(&self) -> ResponseHeader {
        self.status.as_ref().ok().and_then(|status| status.header).unwrap_or_default()
    }

    /// Returns the last entry that the member has applied, or 0 if the member doesn't answer.
    pub(super) fn applied(&self) -> RaftIndex {
        self.status.as_ref().map_or_default(|status| RaftIndex(status.raft_applied_index))
    }

    /// Returns the last entry that the member has applied. Fails without a quorum, since the
    /// cluster may then have later entries.
    pub(super) fn confirmed(&self) -> Result<RaftIndex, EtcdError> {
        self.status.as_ref().map_err(Clone::clone)?;
        self.quorum.clone().map(|()| self.applied())
    }

    pub(super) fn leads(&self) -> bool {
        self.status.as_ref().is_ok_and(|status| status.leader == self.header().member_id)
    }
}

/// The marks of the member's present history.
#[derive(Debug, Default)]
struct Marks {
    history_id: u64,
    /// The member's cluster id, or 0 before the first answer.
    cluster: u64,
    /// The last index that the member had applied while it had a quorum.
    index: RaftIndex,
    /// The marks that the store doesn't have yet, the oldest first.
    waiting: VecDeque<Mark>,
}

impl Marks {
    fn start_over(&mut self) {
        *self = Self { history_id: self.history_id + 1, ..Self::default() };
    }

    /// Notes a member's cluster and index, and starts over if they show another history. The index
    /// of a member with a quorum only decreases if the cluster was rewound.
    fn see(&mut self, cluster: u64, confirmed: Option<RaftIndex>) {
        if (self.cluster != 0 && self.cluster != cluster)
            || confirmed.is_some_and(|index| index < self.index)
        {
            self.start_over();
        }
        self.cluster = cluster;
        self.index = confirmed.unwrap_or(self.index);
    }

    fn add(&mut self, mark: Mark) {
        // The clock was set back.
        if self.waiting.back().is_some_and(|last| last.time >= mark.time) {
            return;
        }

        // Two marks per index are enough: the first says when the entry was applied, and the last
        // says until when nothing followed. So a third mark replaces the second.
        if self.waiting.iter().rev().take(2).filter(|earlier| earlier.index == mark.index).count()
            == 2
        {
            self.waiting.pop_back();
        }
        if self.waiting.len() >= MARKS_MAX {
            self.waiting.pop_front();
        }
        self.waiting.push_back(mark);
    }
}

/// Gives access to what the observer has seen.
#[derive(Clone, Default)]
pub(super) struct Handle {
    marks: Arc<Mutex<Marks>>,
    observations: watch::Sender<Option<Observation>>,
    wanted: Arc<Notify>,
}

/// Observes a member until the observer is dropped.
#[derive(Default)]
pub(super) struct Observer {
    handle: Handle,
    task: Option<(watch::Sender<Endpoint>, AbortOnDropHandle<()>)>,
}

impl Observer {
    /// Observes the member through this connection from now on.
    pub(super) fn watch(&mut self, endpoint: &Endpoint) {
        match &self.task {
            Some((endpoints, task)) if !task.is_finished() => {
                drop(endpoints.send_replace(endpoint.clone()));
            }
            _ => {
                let (endpoints, current) = watch::channel(endpoint.clone());
                let task = tokio::spawn(self.handle.clone().observe(current));
                self.task = Some((endpoints, AbortOnDropHandle::new(task)));
            }
        }
    }

    pub(super) fn handle(&self) -> Handle {
        self.handle.clone()
    }
}

impl Handle {
    fn marks(&self) -> MutexGuard<'_, Marks> {
        self.marks.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn observe(self, endpoints: watch::Receiver<Endpoint>) {
        loop {
            let began = Instant::now();
            let endpoint = endpoints.borrow().clone();
            let quorum = endpoint.confirm_quorum().await;
            let status = endpoint.status().await;
            let time = Timestamp::now().as_millisecond();
            self.record(Observation { began, status, quorum, history_id: 0 }, time);

            // Waits for the next second, or for a call of `fresh`.
            let _ = timeout_at(began + EVERY, self.wanted.notified()).await;
        }
    }

    /// Makes a mark of an observation, and publishes the observation with its real `history_id`.
    fn record(&self, observation: Observation, time: i64) {
        let mut marks = self.marks();
        let header = observation.header();
        if observation.status.is_ok() {
            marks.see(header.cluster_id, observation.confirmed().ok());
        }
        if let Ok(RaftIndex(index)) = observation.confirmed()
            && observation.began.elapsed() <= LATENCY
        {
            marks.add(Mark { time, index, revision: header.revision });
        }
        self.observations
            .send_replace(Some(Observation { history_id: marks.history_id, ..observation }));
    }

    /// Returns the last observation.
    pub(super) async fn latest(&self) -> Observation {
        self.wait_for(|_| true).await
    }

    /// Returns an observation that begins after this call.
    pub(super) async fn fresh(&self) -> Observation {
        let now = Instant::now();
        self.wanted.notify_one();
        self.wait_for(|observation| observation.began >= now).await
    }

    async fn wait_for(&self, is_wanted: impl Fn(&Observation) -> bool) -> Observation {
        let mut observations = self.observations.subscribe();
        loop {
            if let Some(observation) = observations.borrow_and_update().clone().filter(&is_wanted) {
                return observation;
            }
            // This handle has a sender, so the channel stays open.
            let _ = observations.changed().await;
        }
    }

    /// Returns the marks after `time`, in milliseconds, and before the entry `next`. Returns none
    /// if the member's history is no longer `history_id`.
    pub(super) fn marks_after(&self, history_id: u64, time: i64, next: RaftIndex) -> Vec<Mark> {
        let marks = self.marks();
        let later = marks.waiting.range(marks.waiting.partition_point(|mark| mark.time <= time)..);
        later
            .take_while(|mark| marks.history_id == history_id && mark.raft_index() < next)
            .copied()
            .collect()
    }

    /// Drops the marks up to a time, which the store has.
    pub(super) fn forget_until(&self, time: Timestamp) {
        self.marks().waiting.retain(|mark| mark.time > time.as_millisecond());
    }

    /// Drops all marks, since the marks may belong to another history.
    pub(super) fn start_over(&self) {
        self.marks().start_over();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn marks_of_an_abandoned_history_are_dropped() {
        for (cluster, confirmed, is_kept) in [
            (7, Some(50), true),
            (7, None, true),
            (7, Some(49), false),
            (8, Some(90), false),
            (8, None, false),
        ] {
            let mut marks = Marks::default();
            marks.see(7, Some(RaftIndex(50)));
            marks.add(Mark { time: 1, index: 50, revision: 9 });
            marks.see(cluster, confirmed.map(RaftIndex));
            assert_eq!(
                (marks.history_id, marks.waiting.len()),
                if is_kept { (0, 1) } else { (1, 0) }
            );
        }
    }

    #[test]
    fn idle_cluster_keeps_its_first_and_last_mark() {
        let mut marks = Marks::default();
        for time in [1, 2, 3, 4, 2] {
            marks.add(Mark { time, index: 50, revision: 9 });
        }
        assert_eq!(marks.waiting.iter().map(|mark| mark.time).collect::<Vec<_>>(), [1, 4]);
    }
}
