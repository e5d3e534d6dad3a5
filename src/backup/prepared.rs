//! Recovers a moment from whatever a store contains: the backups of etcd-warden, or the backups of
//! etcd-druid.
//!
//! The planner sees only the names of objects. [`Prepared`] completes its plan with the *marks* in
//! the WAL's *parts*, which say when the member had applied which entry, and then carries it out.

use std::path::Path;

use jiff::Timestamp;

use super::base::read_description;
use super::catalog::Catalog;
use super::cursor::{Cursor, ScratchDatabase, Wal, parts_until};
use super::druid::{self, ChangesError};
use super::error::RecoveryError;
use super::index::RaftIndex;
use super::marks::{index_at, time_of};
use super::object::{Full, Part};
use super::origin::{RestorePlan, digest_of_moment};
use super::plan::{PlanBlocker, RecoveryPlan, check_first_use, outside, plan};
use super::replay::{Progress, Recovered, Recovery, read_part};
use super::runs::{Period, Reach};
use super::store::{AHEAD, Prefetch, Store};
use super::timeline::Timeline;
use super::tools::Tools;
use crate::base::member::ClusterId;
use crate::base::member::restored_data::RestoredFrom;
use crate::base::pb::backuppb::Mark;
use crate::base::util::moment::{Moment, Target};
use crate::etcd::Minor;

/// A plan that is ready to be carried out. A wanted time has been resolved to a WAL entry.
#[derive(Debug)]
pub(crate) struct Prepared {
    pub(crate) target: Target,
    pub(crate) source: Source,
    /// No backup in the store leads to a higher revision.
    highest_revision: i64,
    /// Whether another timeline has replaced the plan's timeline.
    pub(crate) is_former: bool,
    /// Set if a cluster has already been restored from this moment. A manifest must not restore it
    /// again.
    pub(crate) repetition: Option<PlanBlocker>,
    /// The digest of the moment. The new cluster records it, so that a repetition is noticed.
    moment: u64,
}

/// The objects that a recovery reads.
#[derive(Debug)]
pub(crate) enum Source {
    /// One of these snapshots, and the WAL up to the entry `last`. For a revision, only the replay
    /// finds that entry.
    Wal { timeline: Box<Timeline>, fulls: Vec<Full>, last: Option<RaftIndex> },
    /// Backups of etcd-druid. `sizes` has the size of each delta. `fallback` leads to the same
    /// state from an older full snapshot, in case that of `chain` is damaged.
    Druid { chain: druid::Chain, sizes: Vec<u64>, fallback: Option<druid::Chain> },
}

/// A recovered state, and its time.
#[derive(Debug)]
pub(crate) struct Outcome {
    pub(crate) recovered: Recovered,
    /// The cluster had this state at some time in this period. The period has no end if no mark
    /// follows the last entry.
    pub(crate) time: Period,
    /// Why newer snapshots weren't used.
    pub(crate) skipped: Vec<RecoveryError>,
    /// No backup in the store leads to a higher revision.
    pub(super) highest_revision: i64,
    /// Whether the state lacks keys of the v2 API that the cluster had.
    pub(crate) lacks_v2: bool,
    pub(super) from: RestoredFrom,
    pub(super) plan: Option<RestorePlan>,
}

/// The snapshot that a recovery starts from.
pub(super) struct Start {
    pub(super) full: Full,
    pub(super) base: Recovered,
    /// Why newer snapshots weren't used.
    pub(super) skipped: Vec<RecoveryError>,
    lacks_v2: bool,
}

impl Prepared {
    /// Plans the recovery of a moment.
    pub(crate) async fn read(store: &Store, moment: Moment) -> Result<Self, RecoveryError> {
        Self::read_with(store, moment, plan).await
    }

    /// Does the same with a given planner, such as [`super::plan::plan_druid`].
    pub(crate) async fn read_with(
        store: &Store,
        moment: Moment,
        planner: fn(&Catalog, Moment) -> Result<RecoveryPlan<'_>, PlanBlocker>,
    ) -> Result<Self, RecoveryError> {
        let catalog = Catalog::read(store).await?;
        let target = moment.target;
        let source = match planner(&catalog, moment)? {
            RecoveryPlan::Wal { timeline, mut fulls } => {
                let best = fulls.first().ok_or(PlanBlocker::NoSnapshot(timeline.id))?;
                let last = find_index(store, timeline, best, target).await?;
                // The other snapshots are fallbacks, and must lead to the same entry.
                fulls.retain(|full| last.is_none_or(|last| last <= timeline.reach(full).last));
                Source::Wal { timeline: Box::new(timeline.clone()), fulls, last }
            }
            RecoveryPlan::Druid(chain) => {
                // A delta of unknown size counts as `AHEAD`, so it is fetched alone.
                let size = |delta: &druid::Snapshot| catalog.snapshots.get(&delta.name).copied();
                let sizes =
                    chain.changes.iter().map(|delta| size(delta).unwrap_or(AHEAD)).collect();
                let fallback =
                    druid::fallback_chain(catalog.snapshot_names_except_imports(), &chain, target);
                Source::Druid { chain, sizes, fallback }
            }
        };

        let (is_former, repetition) = match &source {
            Source::Wal { timeline, .. } => (
                catalog.replaced_at(timeline).is_some(),
                check_first_use(&catalog, timeline, moment).err(),
            ),
            Source::Druid { .. } => (false, None),
        };
        let highest_revision = highest_revision(&catalog);
        let moment = digest_of_moment(moment);
        Ok(Self { target, source, highest_revision, is_former, repetition, moment })
    }

    /// Returns the timeline that the plan uses, or `None` if the backups are etcd-druid's.
    pub(crate) fn timeline(&self) -> Option<&Timeline> {
        match &self.source {
            Source::Wal { timeline, .. } => Some(timeline),
            Source::Druid { .. } => None,
        }
    }

    /// Fails if a replay might not reach the wanted revision. For callers that can't afford to try
    /// the replay.
    pub(crate) async fn check_revision(&self, store: &Store) -> Result<(), RecoveryError> {
        let (Source::Wal { timeline, fulls, .. }, Target::Revision(wanted)) =
            (&self.source, self.target)
        else {
            return Ok(());
        };

        // Only a snapshot that is certainly not past the revision will do. It may have a higher
        // revision than its name says, because of writes while it was requested.
        let highest_in = |full: &Full| full.highest_revision_at(full.max_index);
        let Some(full) = fulls.iter().find(|full| highest_in(full) <= wanted) else {
            let certain = fulls.iter().map(highest_in).min().unwrap_or(wanted);
            return Err(PlanBlocker::UncertainRevision { wanted, certain }.into());
        };

        let last = read_last_revision(store, timeline, full).await?;
        if wanted > last { Err(PlanBlocker::LateRevision { wanted, last }.into()) } else { Ok(()) }
    }

    /// Returns the earliest minor of etcd that can recover the moment, according to the snapshot
    /// and the last part.
    pub(crate) async fn least_minor(&self, store: &Store) -> Option<Minor> {
        let Source::Wal { timeline, fulls, last } = &self.source else { return None };
        let directory = timeline.directory();
        let full = fulls.first()?;

        // An unreadable object is no error here, since the recovery handles that case itself.
        let snapshot_minor =
            Minor::of_version(&read_description(store, directory, full).await.ok()?.etcd);
        // For a revision, the last entry is unknown, and so is the last part.
        let last_part =
            if last.is_some() { parts_until(timeline, full, *last).pop() } else { None };
        let Some(part) = last_part else { return snapshot_minor };
        let Ok(content) = read_part(store, directory, &part).await else { return snapshot_minor };
        snapshot_minor.max(Minor::of_version(&content.header.etcd))
    }

    /// Recovers the moment in `scratch`, an empty directory.
    pub(crate) async fn recover(
        &self,
        store: &Store,
        tools: &Tools,
        scratch: &Path,
        progress: &(dyn Fn(Progress) + Sync),
    ) -> Result<Outcome, RecoveryError> {
        let cluster = self.timeline().map_or(ClusterId(0), Timeline::directory);
        let recovery = Recovery { store, cluster, tools, scratch, progress };
        let (recovered, time, skipped, lacks_v2, plan) = match &self.source {
            Source::Wal { timeline, fulls, last } => {
                // The first snapshot is nearly always usable, so its WAL is fetched meanwhile.
                let prefetched = fulls.first().map(|best| Wal::fetch(store, timeline, best, *last));
                let Start { full, base, skipped, lacks_v2 } =
                    self.download_first(&recovery, fulls).await?;
                let wal = match prefetched {
                    Some(wal) if fulls.first() == Some(&full) => wal,
                    prefetched => {
                        // A fallback snapshot needs other parts, so this stops the prefetch.
                        drop(prefetched);
                        Wal::fetch(store, timeline, &full, *last)
                    }
                };

                let mut cursor = Cursor::new(&recovery, base, wal);
                let advanced = cursor.advance_to_target(self.target).await;
                advanced.map_err(|error| error.after(cursor.index))?;

                let time =
                    time_of_state(self.target, timeline, &full, &cursor.marks(), cursor.index);
                let lacks_v2 = lacks_v2 || cursor.has_dropped_v2;
                let recovered = cursor.finish().await?;
                let snapshot = full.snapshot_name();
                let plan = RestorePlan { snapshot, extent: timeline.extent(), moment: self.moment };
                (recovered, time, skipped, lacks_v2, Some(plan))
            }
            Source::Druid { chain, sizes, fallback } => {
                let mut skipped = Vec::new();
                let mut result = recover_of_druid(&recovery, chain, sizes, self.target).await;
                if let Err(damage @ (RecoveryError::Snapshot(_) | RecoveryError::Database(_))) =
                    result
                {
                    let Some(longer) = fallback else {
                        let revision = chain.full.revision;
                        return Err(RecoveryError::Full { cause: Box::new(damage), revision });
                    };

                    skipped.push(damage);
                    let sizes = vec![AHEAD; longer.changes.len()];
                    result = recover_of_druid(&recovery, longer, &sizes, self.target).await;
                }

                let (recovered, time) = result?;
                let lacks_v2 = false;
                let plan = None;
                (recovered, time, skipped, lacks_v2, plan)
            }
        };

        if let Target::Revision(expected) = self.target
            && recovered.revision != expected
        {
            return Err(RecoveryError::Revision { found: recovered.revision, expected });
        }

        let highest_revision = self.highest_revision.max(recovered.revision);
        // The state has the writes until the period's beginning for certain, but maybe no later
        // ones.
        let until = time.from;
        let from = self.timeline().map_or(RestoredFrom::Druid { until }, |timeline| {
            let id = timeline.id;
            let imported = timeline.is_imported();
            RestoredFrom::Backup { cluster: id.cluster, timeline: id.number, until, imported }
        });
        Ok(Outcome { recovered, time, skipped, highest_revision, lacks_v2, from, plan })
    }

    /// Downloads the first of `fulls` that is undamaged, and isn't already past the target.
    pub(super) async fn download_first(
        &self,
        recovery: &Recovery<'_>,
        fulls: &[Full],
    ) -> Result<Start, RecoveryError> {
        let mut skipped = Vec::new();
        let mut too_new = None;
        for full in fulls {
            let (base, lacks_v2) = match recovery.download_full(full).await {
                Ok((base, description)) => (base, description.lacks_v2),
                Err(error) if error.is_about_object() => {
                    skipped.push(error);
                    continue;
                }
                Err(error) => return Err(error),
            };
            // A snapshot also contains the writes during its request, which its name doesn't show.
            too_new = match self.target {
                Target::Revision(wanted) if base.revision > wanted => {
                    Some(PlanBlocker::EarlyRevision { wanted, first: base.revision })
                }
                Target::Before(index) if base.index >= RaftIndex(index) => {
                    let last =
                        self.timeline().map_or(base.index, |timeline| timeline.reach(full).last);
                    let ranges = vec![base.index + 1..=last + 1];
                    Some(PlanBlocker::Index { index: RaftIndex(index), ranges })
                }
                _ => return Ok(Start { full: *full, base, skipped, lacks_v2 }),
            };
        }

        if let Some(damage) = skipped.into_iter().next() {
            return Err(damage);
        }
        Err(too_new.unwrap_or(PlanBlocker::Empty(recovery.cluster)).into())
    }
}

/// Returns a period in which the cluster had the state after the entry `index`, at some time.
pub(super) fn time_of_state(
    target: Target,
    timeline: &Timeline,
    full: &Full,
    marks: &[Mark],
    index: RaftIndex,
) -> Period {
    let Reach { last, until: end } = timeline.reach(full);
    let mark_before = marks.iter().rfind(|mark| mark.raft_index() <= index);
    let from = mark_before.map_or(full.taken, time_of).max(full.taken);

    // A time by which the entry had been applied: from a mark, else from the snapshot if that
    // contains the entry, else from the name of a later part.
    let applied_by = marks.iter().find(|mark| mark.raft_index() >= index).map(time_of);
    let applied_by = applied_by.or_else(|| (index <= full.min_index).then_some(full.taken));
    let applied_by = applied_by.or_else(|| find_time_after(timeline, index, from));

    let (from, until) = match (target, applied_by) {
        (Target::Time(time), _) => (time, time),
        (_, None) => (from, Timestamp::MAX),
        // The entry is the last that the snapshot leads to, so its state lasted until `end`. That
        // doesn't hold for an entry after the WAL's last mark, which is younger than `end`.
        (_, Some(until)) if index >= last && until <= end => (end, end),
        (_, Some(until)) => (from.min(until), until),
    };
    Period { from, until }
}

/// Returns a time by which the entry `index` had been applied, from the names of parts alone: the
/// time of the first part that begins after the entry, and has a mark later than `from`.
fn find_time_after(timeline: &Timeline, index: RaftIndex, from: Timestamp) -> Option<Timestamp> {
    // A part's time may come from a mark before the entry: a part without marks repeats the time of
    // the previous part, and another member's part can overlap. So the time must exceed those of
    // all parts that begin no later than the entry.
    let (before, after): (Vec<Part>, Vec<Part>) =
        timeline.parts.iter().partition(|part| part.first <= index);
    let known = before.iter().map(|part| part.until).fold(from, Timestamp::max);
    after.iter().map(|part| part.until).find(|until| *until > known)
}

/// Returns the last entry that a moment contains. `None` for a revision.
async fn find_index(
    store: &Store,
    timeline: &Timeline,
    full: &Full,
    target: Target,
) -> Result<Option<RaftIndex>, RecoveryError> {
    let time = match target {
        Target::Latest => return Ok(Some(timeline.reach(full).last)),
        Target::Before(index) => return Ok(Some(RaftIndex(index) - 1)),
        Target::Revision(_) => return Ok(None),
        Target::Time(time) => time,
    };

    let mut marks = vec![full.mark()];
    if time <= timeline.reach(full).until && time > full.taken {
        for part in timeline.parts_around(time).iter().filter(|part| part.last >= full.min_index) {
            marks.extend(read_part(store, timeline.directory(), part).await?.marks());
        }
    }

    match index_at(&marks, time) {
        Ok(index) => Ok(Some(index.min(timeline.reach(full).last))),
        Err(Some(gap)) => Err(PlanBlocker::Unmarked { id: timeline.id, time, gap }.into()),
        Err(None) => Err(outside(time, timeline.periods()).into()),
    }
}

/// Returns the revision of the last mark that the WAL after a snapshot has.
async fn read_last_revision(
    store: &Store,
    timeline: &Timeline,
    full: &Full,
) -> Result<i64, RecoveryError> {
    for part in timeline.chain(full).iter().rev() {
        if let Some(mark) = read_part(store, timeline.directory(), part).await?.marks().next_back()
        {
            return Ok(mark.revision.max(full.revision));
        }
    }
    Ok(full.revision)
}

/// Returns a revision that no backup in a store exceeds.
fn highest_revision(catalog: &Catalog) -> i64 {
    let own = catalog.timelines.iter().map(Timeline::highest_revision);
    let foreign =
        catalog.snapshots.keys().filter_map(|name| Some(druid::Snapshot::parse(name)?.revision));
    own.chain(foreign).max().unwrap_or_default()
}

/// Recovers from a full snapshot of etcd-backup-restore, and the deltas since then.
async fn recover_of_druid(
    recovery: &Recovery<'_>,
    chain: &druid::Chain,
    sizes: &[u64],
    target: Target,
) -> Result<(Recovered, Period), RecoveryError> {
    let names = chain.changes.iter().map(|delta| delta.name.clone());
    let mut fetched = Prefetch::start(recovery.store, names.zip(sizes.iter().copied()));
    let base = recovery.download(&chain.full.name).await?;
    // The revision that the database has once the deltas so far are applied.
    let mut expected = base.revision;
    let mut database = ScratchDatabase::new(recovery.tools, recovery.scratch, base.database);
    let at = |time: Timestamp| Period { from: time, until: time };

    let mut time = at(chain.full.taken);
    for druid::Snapshot { name, taken, revision: named_revision, .. } in &chain.changes {
        if target == Target::Revision(expected) {
            break;
        }

        let damaged = |error, after| RecoveryError::Changes { name: name.clone(), error, after };
        let delta = druid::read_delta(name, &fetched.next().await?, expected, target);
        let delta = delta.map_err(|error| damaged(error, expected))?;
        // A delta ends before the revision in its name if the target is inside it, or if it is
        // truncated.
        let ends_early = delta.revision < *named_revision;
        if target == Target::Latest && ends_early {
            return Err(damaged(ChangesError::Missing(delta.revision + 1), delta.revision));
        }

        if delta.revision > expected {
            time = if ends_early { Period { from: time.until, until: *taken } } else { at(*taken) };
        }

        expected = delta.revision;
        for request in delta.requests {
            database.apply(request).await?;
        }
    }

    let (database, found) = database.finish().await?;
    if found != expected {
        return Err(RecoveryError::Revision { found, expected });
    }

    let time = if let Target::Time(wanted) = target { at(wanted) } else { time };
    Ok((Recovered { database, index: base.index, revision: found }, time))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::backup::object::Object;
    use crate::backup::testing::{at_second, full_at, part_of, timeline_of};

    #[test]
    fn overlapping_part_says_nothing_about_the_last_entry() {
        let cluster = ClusterId(7 << 32);
        let full = full_at(10, 10, 100);
        let parts = [110, 111].map(|until| part_of(11, 20, until).name(cluster));
        let catalog =
            Catalog::of_names([[full.name(cluster), full.snapshot_name()], parts].concat());
        let marks = [Mark { time: 110_000, index: 19, revision: 19 }];
        let time =
            time_of_state(Target::Latest, &catalog.timelines[0], &full, &marks, RaftIndex(20));
        assert_eq!((time.from, time.until), (at_second(110), Timestamp::MAX));
    }

    #[test]
    fn entries_between_the_last_mark_and_a_gap_have_a_period() {
        let full = full_at(9, 9, 10);
        let cluster = ClusterId(7 << 32);
        let timeline = timeline_of(&[
            Object::Full(cluster, full),
            Object::Part(cluster, part_of(10, 50, 20)),
            Object::Part(cluster, part_of(70, 80, 30)),
        ]);

        for (marked, until) in [(50, at_second(20)), (18, at_second(30))] {
            let marks = [Mark { time: 20_000, index: marked, revision: 0 }];
            let period = time_of_state(Target::Before(51), &timeline, &full, &marks, RaftIndex(50));
            assert_eq!(period, Period { from: at_second(20), until });
        }
    }
}
