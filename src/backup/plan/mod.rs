//! Turns the listing of a store and a moment into the plan for a recovery, or into a blocker.
//! Planning reads no object. Every command, the retention and the reports use this planner.
//!
//! A store can have several timelines, and also etcd-druid's backups: full snapshots and deltas,
//! which belong to no timeline. [`plan`] chooses in three steps:
//!
//! 1. The timeline. That is the only head or, for a time, the head or ancestor that covers the
//!    time. If several could be meant, a person must choose.
//! 2. The full snapshots from which that timeline's WAL leads to the moment.
//! 3. Whether etcd-druid's backups win over that plan. They win for the latest state or a revision
//!    if their deltas continue after the head, and otherwise if only they have the moment.

mod blocker;
#[cfg(test)]
mod tests;

use jiff::{SignedDuration, Timestamp};

pub(crate) use self::blocker::PlanBlocker;
use super::catalog::Catalog;
use super::druid::{self, ChainError};
use super::index::RaftIndex;
use super::note::Note;
use super::object::Full;
use super::origin::digest_of_moment;
use super::runs::{Period, Reach};
use super::timeline::Timeline;
use crate::base::util::moment::{Moment, Target, TimelineId};
use crate::base::util::time::shown;

/// The names of snapshots have whole seconds.
const SECOND: SignedDuration = SignedDuration::from_secs(1);
/// How many periods a blocker lists on each side of the wanted time.
const NEAREST_PERIODS: usize = 2;

/// What a recovery starts from.
#[derive(Clone, Debug)]
pub(crate) enum RecoveryPlan<'c> {
    /// A full snapshot and the following WAL. `fulls` are the snapshots that lead to the moment,
    /// the best snapshot first.
    Wal { timeline: &'c Timeline, fulls: Vec<Full> },
    /// A full snapshot and the deltas of etcd-backup-restore.
    Druid(druid::Chain),
}

/// The moment that a restore uses unless a person names one.
pub(crate) const DEFAULT: Moment = Moment { target: Target::Latest, cluster: None };

/// Plans the recovery of a moment.
pub(crate) fn plan(catalog: &Catalog, moment: Moment) -> Result<RecoveryPlan<'_>, PlanBlocker> {
    let Moment { target, cluster } = moment;
    let mut timelines = catalog.select(cluster);
    // `backup import` makes a timeline of a single snapshot file, whose age is unknown. Such a
    // timeline counts only if the moment names it, or if the store has no other snapshots.
    let counts_imports = || cluster.is_some() || catalog.snapshot_names_except_imports().is_empty();
    timelines.retain(|timeline| !timeline.is_imported() || counts_imports());
    if timelines.is_empty() {
        return plan_druid(catalog, moment);
    }

    let head = match catalog.heads(cluster).as_slice() {
        [head] => *head,
        // Each timeline is noted as replaced by another one, so any of them may be meant.
        [] => return Err(PlanBlocker::Heads { choices: list_choices(&timelines) }),
        several => return Err(PlanBlocker::Heads { choices: list_choices(several) }),
    };

    let chosen = match target {
        Target::Latest => Ok(head),
        Target::Time(time) => find_timeline_at(catalog, &timelines, head, time),
        Target::Before(_) | Target::Revision(_) => {
            check_only_head_is_meant(catalog, &timelines, head, moment).map(|()| head)
        }
    };
    let own = chosen.and_then(|timeline| {
        Ok(RecoveryPlan::Wal { timeline, fulls: choose_fulls(timeline, target)? })
    });
    // etcd-druid's backups have no cluster id, so a moment with an id never means them.
    if cluster.is_some() { own } else { choose_own_or_druid(catalog, head, moment, own) }
}

/// Chooses between `own`, the result of planning with our timelines, and etcd-druid's backups. A
/// prefix has both kinds after a takeover from etcd-druid, or after a hand-back to it.
fn choose_own_or_druid<'c>(
    catalog: &'c Catalog,
    head: &Timeline,
    moment: Moment,
    own: Result<RecoveryPlan<'c>, PlanBlocker>,
) -> Result<RecoveryPlan<'c>, PlanBlocker> {
    let Some(foreign) = newest_foreign(catalog) else { return own };
    let is_after_head =
        |backup: &druid::Snapshot| backup.taken.duration_since(head.extent().time) > SECOND;
    // Only etcd-druid writes deltas, so a later delta proves that it ran after the head ended.
    let has_later_deltas = deltas(catalog).any(|delta| is_after_head(&delta));

    // A cluster that was taken over from etcd-druid continues its revisions. So a head with lower
    // revisions may have started empty, unless `backup keep` chose it or a restore began it.
    let is_head_intended =
        head.notes.iter().any(|note| matches!(note, Note::Kept(_) | Note::Parent(_)));
    let head_may_lack_data = !is_head_intended && foreign.revision > head.highest_revision();

    match (moment.target, own) {
        (Target::Latest, _) if has_later_deltas => plan_druid(catalog, moment),
        // Without later deltas, `foreign` proves nothing: it can also be a snapshot of ours whose
        // timeline was deleted. So a person must choose.
        (Target::Latest, _) if is_after_head(&foreign) || head_may_lack_data => {
            Err(PlanBlocker::Undescribed { snapshot: foreign.name, head: head.id })
        }
        // Several of our timelines may be meant. The fallback below must not hide that question.
        (_, Err(blocker @ PlanBlocker::Ambiguous { .. })) => Err(blocker),
        // Our plan doesn't show that the WAL reaches the revision, so the later backups go first.
        (Target::Revision(_), Ok(own)) if has_later_deltas => {
            Ok(plan_druid(catalog, moment).unwrap_or(own))
        }
        // Our timelines lack the moment. If etcd-druid's backups lack it too, report our blocker.
        (Target::Time(_) | Target::Revision(_), Err(blocker)) if has_deltas(catalog) => {
            plan_druid(catalog, moment).map_err(|_| blocker)
        }
        (_, own) => own,
    }
}

/// Fails if a cluster has already been restored from this moment of a timeline, unless the moment
/// is the default. A manifest that still names an old moment would otherwise restore it again after
/// the next disaster, and lose all writes since the first restore.
pub(crate) fn check_first_use(
    catalog: &Catalog,
    timeline: &Timeline,
    moment: Moment,
) -> Result<(), PlanBlocker> {
    if moment == DEFAULT {
        return Ok(());
    }

    let was_restored_from_moment = |child: &&Timeline| match child.parent() {
        Some(parent) => {
            parent.replacement.directory == timeline.directory()
                && parent.moment == digest_of_moment(moment)
        }
        // Releases up to 0.8.0 didn't record the moment, so any replacement of the timeline counts.
        None => child
            .notes
            .iter()
            .any(|note| matches!(note, Note::Replaces(it) if it.directory == timeline.directory())),
    };
    let mut candidates = catalog.timelines.iter().filter(|child| catalog.had_backups(child));
    let child = candidates.rfind(was_restored_from_moment);
    child.map_or(Ok(()), |child| Err(PlanBlocker::Used { child: child.id }))
}

/// Returns the newest *foreign* backup: a full snapshot or a delta that belongs to no timeline.
pub(crate) fn newest_foreign(catalog: &Catalog) -> Option<druid::Snapshot> {
    let all =
        catalog.druid_snapshot_names().into_iter().filter_map(|name| druid::Snapshot::parse(&name));
    all.max_by_key(|snapshot| snapshot.taken)
}

fn deltas(catalog: &Catalog) -> impl Iterator<Item = druid::Snapshot> {
    let all = catalog.snapshots.keys().filter_map(|name| druid::Snapshot::parse(name));
    all.filter(|snapshot| !snapshot.is_full)
}

/// Whether the store has deltas, which only etcd-druid's sidecar etcd-backup-restore writes.
pub(crate) fn has_deltas(catalog: &Catalog) -> bool {
    deltas(catalog).next().is_some()
}

fn no_backup(catalog: &Catalog, which: String) -> PlanBlocker {
    PlanBlocker::NoBackup { store: catalog.store.clone(), which }
}

/// Returns the timeline that covers a time: the head, or one of its ancestors. Fails if several of
/// them cover the time, or if only a timeline outside of that lineage does.
fn find_timeline_at<'c>(
    catalog: &'c Catalog,
    timelines: &[&'c Timeline],
    head: &'c Timeline,
    time: Timestamp,
) -> Result<&'c Timeline, PlanBlocker> {
    let ancestors = catalog.with_ancestors(vec![head]);
    let (lineage, mut unrelated): (Vec<&Timeline>, Vec<&Timeline>) =
        timelines.iter().partition(|timeline| ancestors.iter().any(|it| it.id == timeline.id));

    let has_time = |timeline: &&Timeline| choose_fulls(timeline, Target::Time(time)).is_ok();
    let found: Vec<&Timeline> = lineage.iter().copied().filter(has_time).collect();
    unrelated.retain(has_time);

    let choices = match found.as_slice() {
        [timeline] => return Ok(timeline),
        [] if unrelated.is_empty() => return find_timeline_with_gap_at(&lineage, time),
        [] => [unrelated, vec![head]].concat(),
        _ => found,
    };
    Err(PlanBlocker::Ambiguous { wanted: format!("{time:.0}"), choices: list_choices(&choices) })
}

/// Finds the best explanation for a time that no timeline covers. Returns a timeline that has WAL
/// entries around that time without knowing when they were applied, so that [`choose_fulls`] offers
/// their indices. Without such a timeline, fails with the nearest recoverable periods.
fn find_timeline_with_gap_at<'c>(
    timelines: &[&'c Timeline],
    time: Timestamp,
) -> Result<&'c Timeline, PlanBlocker> {
    let gap = |timeline: &&Timeline| timeline.unmarked().find(|gap| gap.contains(time));
    let periods = timelines.iter().flat_map(|timeline| timeline.periods());
    let with_gap = timelines.iter().copied().filter(|timeline| gap(timeline).is_some());
    // The gap that begins last wins: a cluster that was replaced and came back has a gap that spans
    // its replacement's whole backup.
    with_gap.max_by_key(gap).ok_or_else(|| outside(time, periods.collect()))
}

/// Fails if a moment's index or revision may refer to another timeline than the head. These numbers
/// repeat across timelines, and the person may have read the number from an earlier timeline, or
/// from the head's successor that has no backup yet.
fn check_only_head_is_meant(
    catalog: &Catalog,
    timelines: &[&Timeline],
    head: &Timeline,
    moment: Moment,
) -> Result<(), PlanBlocker> {
    let mut choices = timelines.to_vec();
    choices.retain(|timeline| timeline.id != head.id);
    let wanted = match moment.target {
        Target::Latest | Target::Time(_) => return Ok(()),
        Target::Before(index) => {
            let index = RaftIndex(index);
            let has_previous_entry =
                |(first, last): (RaftIndex, RaftIndex)| first < index && index <= last + 1;
            choices.retain(|timeline| timeline.indices().is_some_and(has_previous_entry));
            format!("entry {index}")
        }
        Target::Revision(wanted) => {
            choices.retain(|timeline| {
                timeline.all_fulls().any(|full| full.revision <= wanted)
                    && wanted <= timeline.highest_revision()
            });
            format!("revision {wanted}")
        }
    };

    if moment.cluster.is_none() {
        let without_backups = catalog.timelines.iter().filter(|timeline| !timeline.has_backups());
        choices.extend(without_backups.filter(|later| {
            let replaces_head = later.replaced(head).is_some();
            let is_of_same_cluster = later.id.cluster == head.id.cluster;
            replaces_head || (is_of_same_cluster && later.id.number > head.id.number)
        }));
    }
    if choices.is_empty() {
        return Ok(());
    }

    choices.push(head);
    Err(PlanBlocker::Ambiguous { wanted, choices: list_choices(&choices) })
}

fn list_choices(timelines: &[&Timeline]) -> Vec<(TimelineId, Option<Period>)> {
    timelines.iter().map(|timeline| (timeline.id, span(&timeline.periods()))).collect()
}

fn span(periods: &[Period]) -> Option<Period> {
    Some(Period { from: periods.first()?.from, until: periods.last()?.until })
}

/// Returns the blocker for a time that is in none of these periods.
pub(super) fn outside(time: Timestamp, mut periods: Vec<Period>) -> PlanBlocker {
    periods.sort_by_key(|period| period.from);
    let next = periods.partition_point(|period| period.from <= time);
    let periods = periods
        .into_iter()
        .take(next + NEAREST_PERIODS)
        .skip(next.saturating_sub(NEAREST_PERIODS))
        .collect();
    PlanBlocker::Outside { wanted: format!("{time:.0}"), periods }
}

/// Returns the snapshots from which a timeline's WAL leads to a moment. The result has at least one
/// snapshot. The newest snapshot comes first, since it needs the shortest WAL.
pub(crate) fn choose_fulls(timeline: &Timeline, target: Target) -> Result<Vec<Full>, PlanBlocker> {
    let fulls = &timeline.fulls;
    let Some(oldest) = fulls.first() else { return Err(PlanBlocker::NoSnapshot(timeline.id)) };
    let matching = |leads_to_target: &dyn Fn(&Full) -> bool| {
        let found: Vec<Full> = fulls.iter().rev().copied().filter(leads_to_target).collect();
        (!found.is_empty()).then_some(found)
    };

    match target {
        Target::Latest => {
            let last = find_last_entry(timeline)?;
            Ok(matching(&|full| timeline.reach(full).last == last).unwrap_or_default())
        }
        Target::Time(time) => {
            let is_same_second =
                |full: &Full| full.taken <= time && time.duration_since(full.taken) < SECOND;
            // WAL entries have no times, so the backup records a mark of the applied index every
            // second. In a gap without marks, only a snapshot of that very second has the state.
            if let Some(gap) = timeline.unmarked().find(|gap| gap.contains(time)) {
                return matching(&is_same_second).ok_or(PlanBlocker::Unmarked {
                    id: timeline.id,
                    time,
                    gap,
                });
            }
            matching(&|full| {
                is_same_second(full) || (full.taken <= time && time <= timeline.reach(full).until)
            })
            .ok_or_else(|| outside(time, timeline.periods()))
        }
        Target::Before(index) => {
            let index = RaftIndex(index);
            // A snapshot may already contain the entries up to `max_index`, and a replay can't take
            // an entry back. So `index` must lie after `max_index`, and at most one past the WAL.
            let range = |full: &Full| full.max_index + 1..=timeline.reach(full).last + 1;
            matching(&|full| range(full).contains(&index)).ok_or_else(|| {
                let mut ranges: Vec<_> =
                    fulls.iter().map(range).filter(|it| !it.is_empty()).collect();
                ranges.dedup_by_key(|range| *range.end());
                PlanBlocker::Index { index, ranges }
            })
        }
        // The names of the WAL's objects have no revisions. So only the replay shows whether the
        // WAL reaches `wanted`.
        Target::Revision(wanted) => matching(&|full| full.revision <= wanted)
            .ok_or(PlanBlocker::EarlyRevision { wanted, first: oldest.revision }),
    }
}

/// Returns the last entry of a timeline. Fails if no snapshot and WAL lead to that entry, or if the
/// state after it may not be the newest.
fn find_last_entry(timeline: &Timeline) -> Result<RaftIndex, PlanBlocker> {
    let reached = timeline.fulls.iter().map(|full| timeline.reach(full)).max();
    let Reach { last, until } = reached.ok_or(PlanBlocker::NoSnapshot(timeline.id))?;
    if timeline.indices().is_some_and(|(_, highest)| highest > last) {
        return Err(PlanBlocker::Gap { missing: last + 1, until });
    }

    // A later snapshot with fewer entries means that the cluster may have been rewound.
    let is_later_with_fewer_entries = |full: &&Full| full.taken > until && full.max_index < last;
    match timeline.unusable.iter().find(is_later_with_fewer_entries) {
        Some(full) if timeline.is_behind(full) => {
            Err(PlanBlocker::Behind { snapshot: full.snapshot_name(), until, before: last + 1 })
        }
        _ => Ok(last),
    }
}

/// Plans the recovery of a moment from etcd-druid's backups alone.
pub(crate) fn plan_druid(
    catalog: &Catalog,
    moment: Moment,
) -> Result<RecoveryPlan<'_>, PlanBlocker> {
    let Moment { target, cluster } = moment;
    if let Some(cluster) = cluster {
        return Err(no_backup(catalog, format!(" of cluster {cluster}")));
    }

    // Our snapshots count too: after a hand-back, etcd-druid's deltas can follow one of them.
    let names = catalog.snapshot_names_except_imports();
    // `which` completes the message "STORE has no backup".
    let which = match target {
        _ if names.is_empty() => return Err(no_backup(catalog, String::new())),
        Target::Latest => String::new(),
        Target::Time(time) => format!(" from before {time:.0}"),
        Target::Revision(revision) => format!(" from before revision {revision}"),
        Target::Before(_) => return Err(PlanBlocker::NoRequests),
    };

    let chain = druid::chain(&names, target).ok_or_else(|| no_backup(catalog, which))?;
    if chain.changes.iter().chain([&chain.full]).any(|snapshot| snapshot.name.contains(".lzw")) {
        let which =
            " that can be read: it is compressed with lzw. Restore it with etcdbrctl".to_owned();
        return Err(no_backup(catalog, which));
    }

    let which = match druid::find_error(&names, &chain, target) {
        None => return Ok(RecoveryPlan::Druid(chain)),
        Some(ChainError::Gap { after }) => format!(
            " of revision {}, so the wanted state is unknown: to accept the loss of all later \
             writes, recover with --revision {after}",
            after + 1
        ),
        Some(ChainError::End { newest }) => {
            format!(" from after {newest}: choose an earlier time, or none for the newest state")
        }
    };
    Err(no_backup(catalog, which))
}

/// Describes each snapshot of a timeline that can't be used, and a gap in its WAL.
pub(crate) fn describe_losses(timeline: &Timeline) -> Vec<String> {
    let snapshots = timeline.unusable.iter().map(|full| {
        let why = if timeline.is_behind(full) {
            "has fewer entries than an earlier snapshot"
        } else {
            "is missing"
        };
        format!("{} {why}", full.snapshot_name())
    });
    let gap = match choose_fulls(timeline, Target::Latest) {
        Err(PlanBlocker::Gap { missing, until }) if timeline.undecryptable.is_empty() => {
            Some(format!("entry {missing} is missing, so the WAL after {} is lost", shown(until)))
        }
        _ => None,
    };
    let undecryptable = timeline
        .undecryptable
        .iter()
        .map(|full| format!("{} needs another key", full.snapshot_name()));
    snapshots.chain(undecryptable).chain(gap).collect()
}
