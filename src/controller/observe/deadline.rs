//! How long an Etcd has waited without progress. Each kind of wait has a deadline, after which the Etcd is stalled.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use jiff::{SignedDuration, Timestamp};

/// So many milestones are remembered. A member that keeps failing returns to earlier ones, which is no progress.
const MILESTONES: usize = 32;

/// What an Etcd waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::controller) enum Wait {
    /// The next step of Kubernetes or of a member. A node may have to be provisioned first.
    Step,
    /// Work that takes longer with more data.
    Data,
    /// A time that the administrator has chosen, such as a monthly maintenance window.
    Schedule,
}

impl Wait {
    pub(in crate::controller) const fn deadline(self) -> SignedDuration {
        match self {
            Self::Step => SignedDuration::from_mins(10),
            Self::Data => SignedDuration::from_hours(6),
            Self::Schedule => SignedDuration::from_hours(35 * 24),
        }
    }
}

/// Since when each kind of wait has lasted without a new milestone.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(in crate::controller) struct Waits {
    since: BTreeMap<Wait, Timestamp>,
    milestones: VecDeque<u64>,
}

impl Waits {
    /// Returns what follows if these waits are open at a milestone.
    pub(in crate::controller) fn next(&self, open: &[Wait], milestone: u64, now: Timestamp) -> Self {
        let mut next = if open.is_empty() { Self::default() } else { self.clone() };
        if !next.milestones.contains(&milestone) {
            next.since.clear();
            next.milestones.push_front(milestone);
            next.milestones.truncate(MILESTONES);
        }
        next.since.retain(|wait, _| open.contains(wait));
        for wait in open {
            next.since.entry(*wait).or_insert(now);
        }
        next
    }

    pub(in crate::controller) fn expire_shortest(&mut self) {
        if let Some(since) = self.since.values_mut().next() {
            *since = Timestamp::UNIX_EPOCH;
        }
    }

    pub(in crate::controller) fn is_overdue(&self, wait: Wait, now: Timestamp) -> bool {
        self.since.get(&wait).is_some_and(|since| now.duration_since(*since) >= wait.deadline())
    }

    pub(in crate::controller) fn time_to_deadline(&self, now: Timestamp) -> Option<Duration> {
        let left = self.since.iter().map(|(wait, since)| wait.deadline() - now.duration_since(*since));
        left.filter_map(|left| left.try_into().ok()).min()
    }
}
