//! Verifies backups: restores every snapshot, replays the following WAL, and compares the keys with
//! the cluster's hashes.

use std::collections::BTreeMap;

use bytes::Bytes;
use jiff::Timestamp;

use super::base::read_description;
use super::cursor::{Cursor, Wal, prefetch};
use super::error::RecoveryError;
use super::marks::{Unmarked, find_unmarked};
use super::note::Note;
use super::object::{Full, Part};
use super::plan::Refusal;
use super::prepared::mark_of;
use super::replay::{Recovered, Recovery, parse_part};
use super::runs::Period;
use super::snapshot::Check;
use super::store::Store;
use super::timeline::Timeline;
use crate::base::pb::backuppb::Mark;
use crate::base::util::time::next_second;

/// What was verified of a timeline.
#[derive(Clone, Debug)]
pub(crate) struct Verified {
    /// The timeline's last state. `until` is the time of that state.
    pub(crate) recovered: Recovered,
    pub(crate) until: Timestamp,
    /// The revisions at which the keys had the cluster's hash.
    pub(crate) compared: Vec<i64>,
    /// Whether a hash was compared for the last snapshot or the following WAL.
    pub(crate) is_newest_compared: bool,
    /// Times without marks that the listing didn't show. The listing shows these times from now on,
    /// if the store can be written.
    pub(crate) unmarked: Vec<Unmarked>,
    /// Whether the cluster had keys of the v2 API at the last snapshot, or afterwards.
    pub(crate) lacks_v2: bool,
}

impl Verified {
    /// Verifies these snapshots of a timeline, the oldest first, and all that their WAL leads to.
    pub(crate) async fn verify(
        recovery: &Recovery<'_>,
        timeline: &Timeline,
        fulls: &[Full],
    ) -> Result<Self, RecoveryError> {
        let mut compared = Vec::new();
        let mut marks = BTreeMap::new();
        let mut last = None;
        for (place, full) in fulls.iter().enumerate() {
            let before = compared.len();
            let replayed =
                replay(recovery, timeline, (full, fulls.get(place + 1)), &mut compared, &mut marks)
                    .await?;
            last = Some((replayed, timeline.reach(full).until, compared.len() > before));
        }

        let (Replayed { recovered, lacks_v2 }, until, is_newest_compared) =
            last.ok_or(Refusal::NoSnapshot(timeline.id))?;
        let unmarked = find_unlisted(recovery.store, timeline, fulls, marks).await?;
        for gap in &unmarked {
            let name = Note::Unmarked(*gap).name(recovery.cluster);
            if let Err(error) = recovery.store.create(&name, Bytes::new()).await {
                tracing::warn!(%error, "backup list goes on showing a time that can't be recovered");
            }
        }

        Ok(Self { recovered, until, compared, is_newest_compared, unmarked, lacks_v2 })
    }
}

struct Replayed {
    recovered: Recovered,
    /// Whether the result lacks keys of the v2 API.
    lacks_v2: bool,
}

/// Replays the WAL from a snapshot up to the next snapshot, or to the end, and compares at each
/// hash on the way.
async fn replay(
    recovery: &Recovery<'_>,
    timeline: &Timeline,
    (full, next): (&Full, Option<&Full>),
    compared: &mut Vec<i64>,
    marks: &mut BTreeMap<Part, Vec<Mark>>,
) -> Result<Replayed, RecoveryError> {
    let (base, description) = recovery.download_full(full).await?;
    let mut last = timeline.reach(full).last;
    let mut checks: Vec<Check> =
        timeline.hashes().filter(|check| check.index >= base.index).collect();
    checks.extend(description.check);

    if let Some(next) = next.filter(|next| next.at_least <= last) {
        last = last.min(next.at_most + 1);
        checks.extend(read_description(recovery.store, recovery.cluster, next).await?.check);
    }

    checks.retain(|check| check.index <= last || Some(*check) == description.check);
    checks.sort_by_key(|check| check.index);
    let mut cursor =
        Cursor::new(recovery, base, Wal::fetch(recovery.store, timeline, full, Some(last)));
    for Check { index, hash } in checks {
        cursor.advance_to(index.min(last)).await?;
        if cursor.compare(hash).await? {
            compared.push(hash.revision);
        }
    }

    cursor.advance_to(last).await?;
    marks.extend(cursor.read.iter().cloned());
    let lacks_v2 = description.lacks_v2 || cursor.has_dropped_v2;
    Ok(Replayed { recovered: cursor.finish().await?, lacks_v2 })
}

/// Reads the parts that the replay didn't need. Returns the times without marks that the listing
/// still offers.
async fn find_unlisted(
    store: &Store,
    timeline: &Timeline,
    fulls: &[Full],
    mut read: BTreeMap<Part, Vec<Mark>>,
) -> Result<Vec<Unmarked>, RecoveryError> {
    let unread = timeline.parts.iter().filter(|part| !read.contains_key(part));
    let rest: Vec<Part> =
        unread.filter(|part| follows_snapshot(timeline, fulls, part)).copied().collect();

    let mut fetched = prefetch(store, timeline, &rest);
    for part in rest {
        read.insert(
            part,
            parse_part(timeline.directory(), &part, &fetched.next().await?)?.marks().collect(),
        );
    }

    let mut marks: Vec<Mark> =
        read.into_values().flatten().chain(fulls.iter().map(mark_of)).collect();
    marks.sort_by_key(|mark| mark.time);
    let mut highest = 0;
    for mark in &mut marks {
        highest = mark.index.max(highest);
        mark.index = highest;
    }

    let periods = timeline.periods();
    let first = fulls.first().map_or(Timestamp::MAX, |full| full.taken);
    Ok(find_unmarked(&marks).filter(|gap| is_offered(gap, &periods, first)).collect())
}

/// Whether a part belongs to the unbroken WAL after one of these snapshots.
fn follows_snapshot(timeline: &Timeline, fulls: &[Full], part: &Part) -> bool {
    fulls.iter().any(|full| full.at_least <= part.last && part.last <= timeline.reach(full).last)
}

/// Whether the periods offer a whole second in a gap, at or after the time `first`.
fn is_offered(gap: &Unmarked, periods: &[Period], first: Timestamp) -> bool {
    let second = next_second(gap.last_known());
    periods.iter().any(|period| {
        let from = period.from.max(first).max(second);
        gap.contains(from) && from <= period.until
    })
}
