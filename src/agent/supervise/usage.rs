//! Measures what the report says about the WAL, the database and the resources of a running etcd.

use std::time::{Duration, Instant};

use crate::agent::membership::preflight::room_to_join;
use crate::agent::report::meter::Meter;
use crate::agent::report::reporter::Reporter;
use crate::agent::state::Agent;
use crate::agent::volume::v2_store::V2RequestCache;
use crate::base::pb::etcdserverpb::StatusResponse;

/// Time after which an applied entry is on the disk, too.
const SYNCED_WITHIN: Duration = Duration::from_secs(10);

/// How far a running etcd has applied the WAL. etcd may apply an entry a moment before the entry is
/// on this member's disk, so only an index that was observed some time ago counts.
#[derive(Debug, Default)]
pub(crate) struct AppliedIndex {
    /// An index that was applied at least `SYNCED_WITHIN` ago.
    written: Option<u64>,
    /// The index that becomes `written` next, and when it was observed.
    seen: Option<(u64, Instant)>,
}

impl AppliedIndex {
    /// Notes etcd's applied index. Returns an earlier index that is surely on the disk, if any.
    pub(super) fn note(&mut self, index: u64, now: Instant) -> Option<u64> {
        if let Some((before, since)) = self.seen
            && now.duration_since(since) >= SYNCED_WITHIN
        {
            self.written = Some(before);
            self.seen = None;
        }

        self.seen.get_or_insert((index, now));
        self.written
    }
}

impl Agent {
    /// Reports whether the WAL holds requests of the v2 API, at which etcd 3.7 would exit. Call it
    /// only for a voter: a learner may not have received the whole WAL yet.
    pub(super) async fn report_v2(&mut self, cache: &mut V2RequestCache) {
        let Ok(binary) = &self.context.binary else { return };
        cache.observe(binary.release, &self.context.volume).await;
        if let Some(reporter) = &mut self.reporter {
            reporter.report().holds_v2 = cache.holds();
        }
    }

    pub(super) async fn report_usage(&mut self, meter: &mut Meter, status: &StatusResponse) {
        let Some(usage) = self.reporter.as_mut().map(Reporter::usage) else { return };
        usage.database_bytes = status.db_size.unsigned_abs();
        usage.in_use_bytes = status.db_size_in_use.unsigned_abs();
        let needed = room_to_join(usage.database_bytes);
        usage.lacks_room = self.context.volume.free().is_ok_and(|free| free < needed);

        if status.leader != 0
            && meter.is_due(Instant::now())
            && let Ok(metrics) = self.context.local.metrics().await
        {
            meter.note(&metrics, Instant::now(), usage);
        }
    }
}

/// Returns the percentage of the quota that a database uses, in coarse steps, so that the report
/// rarely changes. Returns `None` below 80%.
pub(super) fn quota_used(database: u64, quota: u64) -> Option<u8> {
    const PERCENT_MIN: u64 = 80;
    const PERCENT_STEP: u64 = 5;

    let percent = database.saturating_mul(100).checked_div(quota)?.min(100);
    if percent < PERCENT_MIN {
        return None;
    }
    u8::try_from(percent / PERCENT_STEP * PERCENT_STEP).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quota_is_reported_from_80_percent_in_steps() {
        let percent_used = |database| quota_used(database, 1000);
        assert_eq!(
            [799, 800, 849, 850, 2000].map(percent_used),
            [None, Some(80), Some(80), Some(85), Some(100)]
        );
        assert_eq!(quota_used(1, 0), None);
    }

    #[test]
    fn applied_index_counts_once_it_is_written() {
        let mut applied = AppliedIndex::default();
        let start = Instant::now();
        assert_eq!(applied.note(5, start), None);
        assert_eq!(applied.note(900, start + SYNCED_WITHIN / 2), None);
        assert_eq!(applied.note(950, start + SYNCED_WITHIN), Some(5));
        assert_eq!(applied.note(999, start + SYNCED_WITHIN * 3 / 2), Some(5));
        assert_eq!(applied.note(999, start + SYNCED_WITHIN * 2), Some(950));
    }
}
