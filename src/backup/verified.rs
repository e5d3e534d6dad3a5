//! Verifies backups: restores every snapshot, replays the following WAL, and compares the keys with
//! the cluster's hashes.
//!
//! It also checks the *marks* in the WAL's parts, which say which entry was applied at which time.
//! A time in a gap between marks can't be recovered. `backup list` reads only the names of objects,
//! so it knows such a gap only from a note in the store.

use std::collections::BTreeMap;

use bytes::Bytes;
use jiff::Timestamp;

use super::base::read_description;
use super::cursor::{Cursor, Wal, prefetch};
use super::error::RecoveryError;
use super::index::RaftIndex;
use super::marks::{Unmarked, find_unmarked};
use super::note::{Check, Note};
use super::object::{Full, Part};
use super::plan::PlanBlocker;
use super::replay::{Recovered, Recovery, parse_part};
use super::runs::Period;
use super::store::Store;
use super::timeline::Timeline;
use crate::base::pb::backuppb::Mark;
use crate::base::util::time::next_second;

/// What was verified of a timeline.
#[derive(Clone, Debug)]
pub(crate) struct Verified {
    /// The timeline's last state.
    pub(crate) recovered: Recovered,
    /// The time of that state.
    pub(crate) until: Timestamp,
    /// The revisions at which the keys had the cluster's hash.
    pub(crate) compared: Vec<i64>,
    /// Whether a hash was compared for the last snapshot or the following WAL.
    pub(crate) is_newest_compared: bool,
    /// The gaps between marks that had no note yet. They have one now, if the store can be written.
    pub(crate) unmarked: Vec<Unmarked>,
    /// Whether the last state lacks keys of the v2 API that the cluster had at the last snapshot,
    /// or afterwards.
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
        let mut newest = None;
        for (position, full) in fulls.iter().enumerate() {
            let replayed = replay(recovery, timeline, full, fulls.get(position + 1)).await?;
            compared.extend(&replayed.compared);
            marks.extend(replayed.marks.iter().cloned());
            newest = Some((replayed, timeline.reach(full).until));
        }

        let (newest, until) = newest.ok_or(PlanBlocker::NoSnapshot(timeline.id))?;
        let is_newest_compared = !newest.compared.is_empty();
        let Replayed { recovered, lacks_v2, .. } = newest;
        let unmarked = find_unnoted_gaps(recovery.store, timeline, fulls, marks).await?;
        for gap in &unmarked {
            let name = Note::Unmarked(*gap).name(recovery.cluster);
            if let Err(error) = recovery.store.create(&name, Bytes::new()).await {
                tracing::warn!(%error, "backup list goes on showing a time that can't be recovered");
            }
        }

        Ok(Self { recovered, until, compared, is_newest_compared, unmarked, lacks_v2 })
    }
}

/// The result of the replay from one snapshot.
struct Replayed {
    recovered: Recovered,
    /// The revisions at which the keys had the cluster's hash.
    compared: Vec<i64>,
    /// The parts that were read, each with its marks.
    marks: Vec<(Part, Vec<Mark>)>,
    /// Whether the result lacks keys of the v2 API.
    lacks_v2: bool,
}

/// Restores a snapshot, and replays the WAL up to the next snapshot, or as far as it has no gap. On
/// the way, compares the keys with each hash that the cluster has recorded.
async fn replay(
    recovery: &Recovery<'_>,
    timeline: &Timeline,
    full: &Full,
    next_full: Option<&Full>,
) -> Result<Replayed, RecoveryError> {
    let (base, description) = recovery.download_full(full).await?;
    let mut last_index: RaftIndex = timeline.reach(full).last;
    let mut checks: Vec<Check> =
        timeline.hashes().filter(|check| check.index >= base.index).collect();
    checks.extend(description.check);

    // If the WAL reaches the next snapshot, the replay stops there, and must lead to that
    // snapshot's hash. A snapshot's last entry has an index from `min_index` to `max_index`, or
    // `max_index + 1` if etcd was just applying that entry.
    if let Some(next_full) = next_full
        && next_full.min_index <= last_index
    {
        last_index = last_index.min(next_full.max_index + 1);
        checks.extend(read_description(recovery.store, recovery.cluster, next_full).await?.check);
    }

    // Hashes beyond the replay are dropped. The snapshot's own hash stays even then, since it needs
    // no WAL.
    checks.retain(|check| check.index <= last_index || Some(*check) == description.check);
    checks.sort_by_key(|check| check.index);

    let wal = Wal::fetch(recovery.store, timeline, full, Some(last_index));
    let mut cursor = Cursor::new(recovery, base, wal);
    let mut compared = Vec::new();
    for Check { index, hash } in checks {
        cursor.advance_to(index.min(last_index)).await?;
        if cursor.compare(hash).await? {
            compared.push(hash.revision);
        }
    }

    cursor.advance_to(last_index).await?;
    let marks = cursor.read.clone();
    let lacks_v2 = description.lacks_v2 || cursor.has_dropped_v2;
    Ok(Replayed { recovered: cursor.finish().await?, compared, marks, lacks_v2 })
}

/// Returns the gaps between marks that `backup list` still shows as recoverable. Adds the marks of
/// the parts that the replay didn't need to `marks_by_part`.
async fn find_unnoted_gaps(
    store: &Store,
    timeline: &Timeline,
    fulls: &[Full],
    mut marks_by_part: BTreeMap<Part, Vec<Mark>>,
) -> Result<Vec<Unmarked>, RecoveryError> {
    let unread = timeline.parts.iter().filter(|part| !marks_by_part.contains_key(part));
    let to_read: Vec<Part> =
        unread.filter(|part| follows_snapshot(timeline, fulls, part)).copied().collect();

    let mut fetched = prefetch(store, timeline, &to_read);
    for part in to_read {
        let content = parse_part(timeline.directory(), &part, &fetched.next().await?)?;
        marks_by_part.insert(part, content.marks().collect());
    }

    let mut marks: Vec<Mark> =
        marks_by_part.into_values().flatten().chain(fulls.iter().map(Full::mark)).collect();
    marks.sort_by_key(|mark| mark.time);
    // Each index is raised to the highest so far: a mark of a member that lags, or of a snapshot,
    // can have a lower index than an earlier mark.
    let mut highest = 0;
    for mark in &mut marks {
        highest = mark.index.max(highest);
        mark.index = highest;
    }

    let periods = timeline.periods();
    let verified_from = fulls.first().map_or(Timestamp::MAX, |full| full.taken);
    Ok(find_unmarked(&marks)
        .filter(|gap| is_shown_as_recoverable(gap, &periods, verified_from))
        .collect())
}

/// Whether a part belongs to the unbroken WAL after one of these snapshots.
fn follows_snapshot(timeline: &Timeline, fulls: &[Full], part: &Part) -> bool {
    fulls.iter().any(|full| full.min_index <= part.last && part.last <= timeline.reach(full).last)
}

/// Whether one of the recoverable periods has a whole second in the gap, at or after
/// `verified_from`.
fn is_shown_as_recoverable(gap: &Unmarked, periods: &[Period], verified_from: Timestamp) -> bool {
    let first_unknown = next_second(gap.last_known());
    periods.iter().any(|period| {
        let from = period.from.max(verified_from).max(first_unknown);
        gap.contains(from) && from <= period.until
    })
}
