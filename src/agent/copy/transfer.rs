//! Decides whether a learner receives its snapshot before the quota of the sender, the leader, is
//! full. If not, the learner *withdraws*: it is removed, which ends the transfer. While etcd sends
//! a snapshot, it can't reuse the pages that it frees, so every write takes further pages.
//!
//! etcd compares its quota with the size of the file. Free pages absorb writes until they run out,
//! but a large value needs adjacent ones, and otherwise extends the file.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use jiff::SignedDuration;

use crate::base::member::stamp::QuotaBlocker;
use crate::base::text::size;

/// Rates are averaged over this time.
const RATE_WINDOW: Duration = Duration::from_secs(10);
/// The learner withdraws this long before the quota would be full.
const WITHDRAWAL_LEAD_TIME: Duration = Duration::from_secs(30);

/// The sender's database at one moment.
#[derive(Clone, Copy, Debug)]
pub(super) struct SenderState {
    pub(super) at: Instant,
    /// The size of the file.
    pub(super) bytes: u64,
    /// The bytes in use, including the pages that only the snapshot still needs.
    pub(super) in_use: u64,
    pub(super) revision: u64,
    pub(super) quota: Option<u64>,
}

impl SenderState {
    /// Returns the quota minus `taken` bytes, and minus 2% for a burst of writes. Returns `None` if
    /// the quota is unknown.
    fn room(&self, taken: u64) -> Option<u64> {
        self.quota.map(|quota| (quota - quota / 50).saturating_sub(taken))
    }

    const fn free(&self) -> u64 {
        self.bytes.saturating_sub(self.in_use)
    }

    fn revisions_per_minute(&self, earlier: &Self) -> u64 {
        scale(
            self.revision.saturating_sub(earlier.revision),
            self.at - earlier.at,
            Duration::from_mins(1),
        )
    }
}

/// Extrapolates an `amount` from the `measured` time to the `wanted` time.
fn scale(amount: u64, measured: Duration, wanted: Duration) -> u64 {
    u64::try_from(u128::from(amount) * wanted.as_millis() / measured.as_millis().max(1))
        .unwrap_or(u64::MAX)
}

/// One snapshot that a learner receives.
#[derive(Clone, Debug)]
pub(super) struct Transfer {
    /// The number of earlier snapshots.
    pub(super) earlier: u32,
    began: Instant,
    pub(super) ended: Option<Instant>,
    /// The bytes that have arrived.
    pub(super) received: u64,
    /// The snapshot's expected size: that of the sender's file at the first reading.
    pub(super) total: Option<u64>,
    readings: VecDeque<SenderState>,
}

impl Transfer {
    pub(super) const fn new(earlier: u32, began: Instant) -> Self {
        Self { earlier, began, ended: None, received: 0, total: None, readings: VecDeque::new() }
    }

    /// Adds a reading, and drops those that aren't needed to cover `RATE_WINDOW`.
    pub(super) fn note(&mut self, reading: SenderState) {
        self.total.get_or_insert(reading.bytes);
        while self.readings.get(1).is_some_and(|old| reading.at - old.at >= RATE_WINDOW) {
            self.readings.pop_front();
        }
        self.readings.push_back(reading);
    }

    /// Whether the writes since the snapshot may still be on their way. After a snapshot, the
    /// leader repeats the first entries at each heartbeat until they arrive. The slower the link
    /// was, the longer these repeats block the link, so this allows three times as long as the
    /// snapshot took.
    pub(super) fn awaits_backlog(&self, now: Instant) -> bool {
        self.ended.is_some_and(|ended| now - ended < 3 * (ended - self.began))
    }

    fn bytes_per_second(&self, now: Instant) -> u64 {
        scale(self.received, now - self.began, Duration::from_secs(1))
    }

    fn time_left(&self, now: Instant) -> Option<Duration> {
        let missing = self.total?.saturating_sub(self.received);
        Some(Duration::from_secs(missing.checked_div(self.bytes_per_second(now))? + 1))
    }

    /// Predicts whether the quota fills before the transfer ends, and within
    /// `WITHDRAWAL_LEAD_TIME`. If so, the learner has to withdraw, and this returns the room that
    /// the whole transfer would need. Returns `None` otherwise, or if the quota is unknown.
    ///
    /// If the sender no longer answers, its database is assumed to keep growing at the same rate.
    pub(super) fn quota_blocker(&self, now: Instant) -> Option<QuotaBlocker> {
        let first = self.readings.front()?;
        let last = self.readings.back()?;

        let measured = last.at - first.at;
        let use_growth = |time| scale(last.in_use.saturating_sub(first.in_use), measured, time);
        let file_growth = |time| scale(last.bytes.saturating_sub(first.bytes), measured, time);

        let time_left = self.time_left(now).unwrap_or(WITHDRAWAL_LEAD_TIME);
        let reading_age = now - last.at;
        let horizon = reading_age + time_left.min(WITHDRAWAL_LEAD_TIME);
        let runs_out_of_pages = use_growth(horizon) > last.room(last.in_use)?;
        let file_reaches_quota = file_growth(horizon) > last.room(last.bytes)?;
        if !runs_out_of_pages && !file_reaches_quota {
            return None;
        }

        // A file that grows although it has free pages is fragmented.
        let is_fragmented = file_reaches_quota && last.free() > 0;
        Some(QuotaBlocker {
            needed_bytes: use_growth(now - self.began + time_left),
            revisions_per_minute: last.revisions_per_minute(first),
            fragmented_bytes: is_fragmented.then_some(last.free()),
        })
    }

    pub(super) fn describe(&self, now: Instant) -> String {
        let total =
            self.total.map_or_default(|total| format!(" of {}", size(total.max(self.received))));
        let mut parts = vec![format!(
            "receives a snapshot: {}{total} at {}/s",
            size(self.received),
            size(self.bytes_per_second(now))
        )];

        if let Some(left) = self.time_left(now).and_then(|left| SignedDuration::try_from(left).ok())
        {
            parts.push(format!("about {left:#} left"));
        }

        if self.earlier > 0 {
            parts.push(format!(
                "this is snapshot {}, so the link may be too slow for the writes",
                self.earlier + 1
            ));
        }

        if self.readings.back().is_none_or(|reading| reading.quota.is_none()) {
            parts.push(
                "the leader's quota can't be read, so watch its database's size yourself"
                    .to_owned(),
            );
        }
        parts.join("; ")
    }
}

/// Whether another transfer can succeed after the withdrawal that `quota_blocker` describes: the
/// leader has a quarter more room than is needed at the write rate between two readings.
pub(super) fn has_room_again(
    quota_blocker: QuotaBlocker,
    earlier: &SenderState,
    now: &SenderState,
) -> bool {
    // etcd commits in batches, so half the writes don't take half the pages. The present rate
    // therefore counts double: the need falls only once the rate has more than halved.
    let old_rate = u128::from(quota_blocker.revisions_per_minute.max(1));
    let new_rate = (2 * u128::from(now.revisions_per_minute(earlier))).min(old_rate);
    let needed = u128::from(quota_blocker.needed_bytes) * new_rate / old_rate;

    // The free pages that the writes couldn't use count as taken, until a defragmentation has
    // removed them from the file.
    let unusable = quota_blocker.fragmented_bytes.unwrap_or_default().min(now.free());
    now.room(now.in_use + unusable).is_some_and(|room| u128::from(room) >= needed + needed / 4)
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: u64 = 1 << 20;

    /// 100 MiB, which grow by 0.3 MiB and 50 revisions a second.
    fn reading(began: Instant, second: u64, quota: u64) -> SenderState {
        let bytes = 100 * MIB + second * 3 * MIB / 10;
        let at = began + Duration::from_secs(second);
        SenderState { at, bytes, in_use: bytes, revision: 50 * second, quota: Some(quota * MIB) }
    }

    /// Returns the second in which a copy at 1 MiB/s is withdrawn, if its sender answers for so
    /// long.
    fn withdraw(quota: u64, answers_for: u64) -> Option<(u64, QuotaBlocker)> {
        withdraw_from(answers_for, |began, second| reading(began, second, quota))
    }

    fn withdraw_from(
        answers_for: u64,
        read: impl Fn(Instant, u64) -> SenderState,
    ) -> Option<(u64, QuotaBlocker)> {
        let began = Instant::now();
        let mut transfer = Transfer::new(0, began);
        (0..100).find_map(|second| {
            let reading = read(began, second);
            transfer.received = second * MIB;
            if second < answers_for {
                transfer.note(reading);
            }
            Some((second, transfer.quota_blocker(reading.at)?))
        })
    }

    #[test]
    fn copy_is_withdrawn_only_if_the_quota_would_fill() {
        assert_eq!(withdraw(140, 100), None);
        for answers_for in [5, 100] {
            // The quota would be full after 93 s.
            assert_eq!(withdraw(128, answers_for).unwrap().0, 55);
        }
    }

    /// The same growth, in a file of which 55 MiB are free, with a quota of 128 MiB.
    fn fragmented(began: Instant, second: u64) -> SenderState {
        let dense = reading(began, second, 128);
        SenderState { in_use: dense.bytes - 55 * MIB, ..dense }
    }

    #[test]
    fn copy_is_withdrawn_if_free_pages_absorb_no_write() {
        assert_eq!(withdraw_from(100, fragmented).unwrap().0, 55);

        let absorbing =
            |began, second| SenderState { bytes: 127 * MIB, ..fragmented(began, second) };
        assert_eq!(withdraw_from(100, absorbing), None);
    }

    #[test]
    fn fragmented_copy_is_repeated_after_a_defragmentation() {
        let (_, quota_blocker) = withdraw_from(100, fragmented).unwrap();
        let began = Instant::now();
        let unchanged = fragmented(began, 10);
        let defragmented = SenderState { bytes: unchanged.in_use, ..unchanged };

        assert!(!has_room_again(quota_blocker, &fragmented(began, 0), &unchanged));
        assert!(has_room_again(quota_blocker, &fragmented(began, 0), &defragmented));
    }

    #[test]
    fn copy_is_repeated_with_more_room_or_fewer_writes() {
        let (_, quota_blocker) = withdraw(128, 100).unwrap();
        let began = Instant::now();
        for (quota, revision, is_repeated) in
            [(128, 500, false), (128, 400, false), (256, 500, true), (128, 50, true)]
        {
            let now = SenderState { revision, ..reading(began, 10, quota) };
            assert_eq!(
                has_room_again(quota_blocker, &reading(began, 0, quota), &now),
                is_repeated,
                "{quota} {revision}"
            );
        }
    }
}
