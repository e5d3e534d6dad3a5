//! How long an Etcd has waited without progress. Each kind of wait has a deadline, after which the
//! Etcd is stalled.
//!
//! Progress is measured in *milestones*: hashes of how far the pods and the operations are. A
//! milestone that wasn't seen before restarts all times.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use jiff::{SignedDuration, Timestamp};

/// How many milestones are remembered. A member that keeps failing returns to earlier milestones,
/// which is no progress.
const MILESTONES_MAX: usize = 32;
/// An obstacle that lasts this long is a stall. A restart of a webhook, or a pull of an image,
/// passes sooner.
pub(crate) const PATIENCE: SignedDuration = SignedDuration::from_mins(2);

/// What an Etcd waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Wait {
    /// The next step of Kubernetes or of a member. A node may have to be provisioned first.
    Step,
    /// Work that takes longer with more data.
    Data,
    /// A time that the administrator has chosen, such as a monthly maintenance window.
    Schedule,
}

impl Wait {
    pub(crate) const fn deadline(self) -> SignedDuration {
        match self {
            Self::Step => SignedDuration::from_mins(10),
            Self::Data => SignedDuration::from_hours(6),
            Self::Schedule => SignedDuration::from_hours(35 * 24),
        }
    }
}

/// Since when each kind of wait has lasted without a new milestone.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Waits {
    since: BTreeMap<Wait, Timestamp>,
    milestones: VecDeque<u64>,
    /// Since when a member has had a request without a result.
    pub(crate) requested_since: Option<Timestamp>,
    /// For how long a member has kept failing to start or to join.
    pub(crate) failed_starts: Streak,
    /// For how long there has been a stall of any kind.
    pub(crate) stalls: Streak,
}

/// For how long a problem has kept occurring since the last milestone, with short interruptions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Streak {
    /// The first and the last time at which the problem was seen.
    times: Option<(Timestamp, Timestamp)>,
    /// Whether the problem was absent at the last reconciliation.
    is_interrupted: bool,
}

impl Streak {
    /// Records whether the problem is seen now. An interruption ends the streak only after
    /// [`PATIENCE`], so neither another attempt nor a write of the controller counts as progress.
    pub(crate) fn update(&mut self, is_seen: bool, now: Timestamp) {
        let was_interrupted = self.is_interrupted || !is_seen;
        self.times.take_if(|(_, last)| was_interrupted && now.duration_since(*last) > PATIENCE);
        self.is_interrupted = !is_seen && self.times.is_some();
        if is_seen {
            let (_, last) = self.times.get_or_insert((now, now));
            *last = now;
        }
    }

    /// Begins a streak that is still empty at an earlier time.
    pub(crate) fn begin_at(&mut self, since: Timestamp) {
        self.update(true, since);
    }

    /// Whether the streak has lasted for [`PATIENCE`].
    pub(crate) fn has_lasted(self) -> bool {
        self.times.is_some_and(|(first, last)| last.duration_since(first) >= PATIENCE)
    }

    /// Returns the time until the streak will have lasted, if it is still seen then.
    fn time_left(self, now: Timestamp) -> Option<SignedDuration> {
        let (first, _) = self.times?;
        Some(PATIENCE - now.duration_since(first))
    }
}

impl Waits {
    /// Returns the next times, given the open waits and the present milestone.
    pub(crate) fn next(&self, open: &[Wait], milestone: u64, now: Timestamp) -> Self {
        let mut next = if open.is_empty() { Self::default() } else { self.clone() };
        if !next.milestones.contains(&milestone) {
            next.since.clear();
            next.failed_starts = Streak::default();
            next.stalls = Streak::default();
            next.milestones.push_front(milestone);
            next.milestones.truncate(MILESTONES_MAX);
        }

        next.since.retain(|wait, _| open.contains(wait));
        for wait in open {
            next.since.entry(*wait).or_insert(now);
        }
        next
    }

    /// Makes the open wait with the shortest deadline overdue.
    pub(crate) fn expire_shortest(&mut self) {
        if let Some(since) = self.since.values_mut().next() {
            *since = Timestamp::UNIX_EPOCH;
        }
    }

    pub(crate) fn is_overdue(&self, wait: Wait, now: Timestamp) -> bool {
        self.since.get(&wait).is_some_and(|since| now.duration_since(*since) >= wait.deadline())
    }

    pub(crate) fn time_to_deadline(&self, now: Timestamp) -> Option<Duration> {
        let left =
            self.since.iter().map(|(wait, since)| wait.deadline() - now.duration_since(*since));
        let patience = [self.failed_starts, self.stalls].map(|streak| streak.time_left(now));
        left.chain(patience.into_iter().flatten()).filter_map(|left| left.try_into().ok()).min()
    }
}
