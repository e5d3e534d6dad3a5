//! Turns the listing of a store and a moment into the plan for a recovery, or into a refusal.
//! Planning reads no object.
//!
//! Every command, the retention and the reports use this planner.

mod refusal;
#[cfg(test)]
mod tests;

use jiff::{SignedDuration, Timestamp};

pub(crate) use self::refusal::Refusal;
use super::catalog::Catalog;
use super::druid::{self, Shortfall};
use super::history::{History, TimelineId};
use super::object::Full;
use super::timeline::Reach;
use super::timeline::{Period, Target};
use crate::base::util::moment::Moment;
use crate::base::util::time::shown;

/// The names of snapshots have whole seconds.
const SECOND: SignedDuration = SignedDuration::from_secs(1);
/// For how long a timeline may still be uploaded after its successor's first snapshot.
const SUCCESSOR_OVERLAP: SignedDuration = SignedDuration::from_hours(1);
/// How many periods a refusal lists on each side of the wanted time.
const NEAREST_PERIODS: usize = 2;

/// What a recovery starts from.
#[derive(Clone, Debug)]
pub(crate) enum RecoveryPlan<'c> {
    /// A full snapshot and the following WAL. `fulls` are the snapshots that lead to the moment,
    /// the best snapshot first.
    Wal { history: &'c History, fulls: Vec<Full> },
    /// A full snapshot and the deltas of etcd-backup-restore.
    Druid(druid::Chain),
}

/// Plans the recovery of a moment. With `of_druid`, only etcd-druid's backups count.
pub(crate) fn plan(
    catalog: &Catalog,
    moment: Moment,
    of_druid: bool,
) -> Result<RecoveryPlan<'_>, Refusal> {
    let Moment { target, cluster } = moment;
    let mut histories = catalog.select(cluster);
    histories.retain(|history| {
        !history.is_imported() || cluster.is_some() || catalog.not_imported().is_empty()
    });

    let newest = if of_druid { None } else { histories.last() };
    let Some(newest) = newest else {
        return match cluster {
            Some(cluster) => Err(no_backup(catalog, format!(" of cluster {cluster}"))),
            None => plan_druid(catalog, target),
        };
    };

    let chosen = match target {
        Target::Latest if let (None, Some(other)) = (cluster, catalog.overshadowed_by(newest)) => {
            refuse_rivals(catalog, newest, target)?;
            let until = other.end().unwrap_or_default();
            return Err(Refusal::Overshadowed { newest: newest.id, other: other.id, until });
        }
        Target::Time(time) => find_timeline_at(&histories, time),
        _ if cluster.is_none() => find_successor(&histories, newest),
        // The timelines of a cluster are numbered in their order.
        _ => Ok(histories.iter().copied().max_by_key(|own| own.directory()).unwrap_or(newest)),
    };

    let own = chosen.and_then(|history| {
        if cluster.is_none() {
            refuse_rivals(catalog, history, target)?;
            refuse_later_numbers(catalog, history, target)?;
        }
        refuse_twins(&histories, history, target)?;
        refuse_earlier_numbers(&histories, history, target)?;
        Ok(RecoveryPlan::Wal { history, fulls: choose_fulls(history, target)? })
    });
    // A prefix has both kinds of backups after a takeover from etcd-druid, or after a hand-back.
    let foreign = if cluster.is_none() { newest_foreign(catalog) } else { None };
    let is_newer =
        |foreign: &druid::Snapshot| newest.end() < foreign.taken.checked_sub(SECOND).ok();
    match (own, foreign, target) {
        (Err(refusal @ Refusal::NoSuccessor { .. }), ..) if !has_deltas(catalog) => Err(refusal),
        (_, Some(foreign), Target::Latest) if is_newer(&foreign) => plan_druid(catalog, target),
        (Err(refusal @ (Refusal::Ambiguous { .. } | Refusal::Rivals { .. })), ..) => Err(refusal),
        (Ok(own), Some(foreign), Target::Revision(_))
            if is_newer(&foreign) && has_deltas(catalog) =>
        {
            Ok(plan_druid(catalog, target).unwrap_or(own))
        }
        (Err(refusal), Some(_), Target::Time(_) | Target::Revision(_)) if has_deltas(catalog) => {
            plan_druid(catalog, target).map_err(|_| refusal)
        }
        (own, ..) => own,
    }
}

/// Returns the newest backup that no timeline describes.
pub(crate) fn newest_foreign(catalog: &Catalog) -> Option<druid::Snapshot> {
    let names = catalog.foreign();
    names
        .iter()
        .filter_map(|name| druid::Snapshot::parse(name))
        .max_by_key(|snapshot| snapshot.taken)
}

/// Whether etcd-backup-restore has written deltas.
pub(crate) fn has_deltas(catalog: &Catalog) -> bool {
    catalog
        .snapshots
        .keys()
        .filter_map(|name| druid::Snapshot::parse(name))
        .any(|snapshot| !snapshot.is_full)
}

fn no_backup(catalog: &Catalog, which: String) -> Refusal {
    Refusal::NoBackup { store: catalog.store.clone(), which }
}

/// Returns the timeline with the newest backup, or the successor that has replaced this timeline at
/// about that time.
fn find_successor<'c>(
    histories: &[&'c History],
    newest: &'c History,
) -> Result<&'c History, Refusal> {
    let Some(at) = newest.replaced() else { return Ok(newest) };
    let successor = histories.iter().copied().rfind(|history| {
        history.replaced().is_none()
            && history.end().is_some_and(|end| at.duration_since(end) < SUCCESSOR_OVERLAP)
    });
    successor.ok_or(Refusal::NoSuccessor { id: newest.id, at })
}

/// Returns the one timeline that has a time.
fn find_timeline_at<'c>(
    histories: &[&'c History],
    time: Timestamp,
) -> Result<&'c History, Refusal> {
    let mut found = histories.to_vec();
    found.retain(|history| choose_fulls(history, Target::Time(time)).is_ok());

    match found.as_slice() {
        [history] => Ok(history),
        [] => {
            // A cluster that was replaced and came back has a gap that spans the other cluster's
            // whole backup.
            let gap = |history: &&History| history.unmarked().find(|gap| gap.contains(time));
            let periods = histories.iter().flat_map(|history| history.periods());
            let with_gap = histories.iter().copied().filter(|history| gap(history).is_some());
            with_gap.max_by_key(gap).ok_or_else(|| outside(time, periods.collect()))
        }
        several => {
            Err(Refusal::Ambiguous { wanted: format!("{time:.0}"), choices: list_choices(several) })
        }
    }
}

/// Fails if another cluster ran next to the chosen one, and had begun by the wanted moment.
fn refuse_rivals(catalog: &Catalog, chosen: &History, target: Target) -> Result<(), Refusal> {
    let mut rivals = catalog.rivals_of(chosen);
    if let Target::Time(time) = target {
        rivals.retain(|rival| rival.since() <= Some(time));
    }
    if rivals.is_empty() {
        return Ok(());
    }

    rivals.push(chosen);
    rivals.sort_by_key(|rival| rival.since());
    Err(Refusal::Rivals { choices: list_choices(&rivals) })
}

/// Fails if two clusters have had the chosen one's id at once, so that any later timeline may be of
/// either.
fn refuse_twins(histories: &[&History], chosen: &History, target: Target) -> Result<(), Refusal> {
    let mut own = histories.to_vec();
    own.retain(|history| history.id.cluster == chosen.id.cluster);
    let has_begun = |later: &&&History| match target {
        Target::Time(time) => later.since() <= Some(time),
        _ => true,
    };

    let mut begun = own.iter().filter(has_begun);
    if begun.any(|later| own.iter().any(|earlier| earlier.has_outlived_rewind_to(later))) {
        own.sort_by_key(|history| history.id.number);
        return Err(Refusal::Rivals { choices: list_choices(&own) });
    }
    Ok(())
}

/// Fails if an index or a revision may have been taken from a successor that has no backup yet.
fn refuse_later_numbers(
    catalog: &Catalog,
    newest: &History,
    target: Target,
) -> Result<(), Refusal> {
    let wanted = match target {
        Target::Latest | Target::Time(_) => return Ok(()),
        Target::Before(index) => format!("entry {index}"),
        Target::Revision(revision) => format!("revision {revision}"),
    };

    let mut choices = vec![newest];
    choices.extend(
        catalog
            .histories
            .iter()
            .filter(|history| history.end().is_none() && history.began() >= newest.last_alive()),
    );
    if choices.len() == 1 {
        return Ok(());
    }
    Err(Refusal::Ambiguous { wanted, choices: list_choices(&choices) })
}

/// Fails if an index or a revision, which means the newest timeline, may have been taken from an
/// earlier one.
fn refuse_earlier_numbers(
    histories: &[&History],
    newest: &History,
    target: Target,
) -> Result<(), Refusal> {
    let mut choices = histories.to_vec();
    choices.retain(|history| history.id != newest.id);
    let wanted = match target {
        Target::Latest | Target::Time(_) => return Ok(()),
        Target::Before(index) => {
            let has = |(first, last): (u64, u64)| first < index && index <= last.saturating_add(1);
            choices.retain(|history| history.indices().is_some_and(has));
            format!("entry {index}")
        }
        Target::Revision(wanted) => {
            choices.retain(|history| {
                history.described().any(|full| full.revision <= wanted)
                    && wanted <= history.highest_revision()
            });
            format!("revision {wanted}")
        }
    };
    if choices.is_empty() {
        return Ok(());
    }

    choices.push(newest);
    Err(Refusal::Ambiguous { wanted, choices: list_choices(&choices) })
}

fn list_choices(histories: &[&History]) -> Vec<(TimelineId, Option<Period>)> {
    histories.iter().map(|history| (history.id, span(&history.periods()))).collect()
}

fn span(periods: &[Period]) -> Option<Period> {
    Some(Period { from: periods.first()?.from, until: periods.last()?.until })
}

/// Returns the refusal for a time that is in none of these periods.
pub(super) fn outside(time: Timestamp, mut periods: Vec<Period>) -> Refusal {
    periods.sort_by_key(|period| period.from);
    let next = periods.partition_point(|period| period.from <= time);
    let periods = periods
        .into_iter()
        .take(next + NEAREST_PERIODS)
        .skip(next.saturating_sub(NEAREST_PERIODS))
        .collect();
    Refusal::Outside { wanted: format!("{time:.0}"), periods }
}

/// Returns the snapshots from which a timeline's WAL leads to a moment. The result has at least one
/// snapshot. The newest snapshot comes first, since it needs the shortest WAL.
pub(crate) fn choose_fulls(history: &History, target: Target) -> Result<Vec<Full>, Refusal> {
    let fulls = &history.timeline.fulls;
    let Some(oldest) = fulls.first() else { return Err(Refusal::NoSnapshot(history.id)) };
    let matching = |leads: &dyn Fn(&Full) -> bool| select_newest_first(fulls, leads);

    match target {
        Target::Latest => {
            let last = find_end(history)?;
            Ok(matching(&|full| history.reach(full).last == last).unwrap_or_default())
        }
        Target::Time(time) => {
            let is_its_time =
                |full: &Full| full.taken <= time && time.duration_since(full.taken) < SECOND;
            if let Some(gap) = history.unmarked().find(|gap| gap.contains(time)) {
                return matching(&is_its_time).ok_or(Refusal::Unmarked {
                    id: history.id,
                    time,
                    gap,
                });
            }
            matching(&|full| {
                is_its_time(full) || (full.taken <= time && time <= history.reach(full).until)
            })
            .ok_or_else(|| outside(time, history.periods()))
        }
        Target::Before(index) => {
            let range = |full: &Full| (full.at_most + 1, history.reach(full).last + 1);
            let contains_index = |(from, to)| (from..=to).contains(&index);
            matching(&|full| contains_index(range(full))).ok_or_else(|| {
                let mut ranges: Vec<_> =
                    fulls.iter().map(range).filter(|(from, to)| from <= to).collect();
                ranges.dedup_by_key(|(_, to)| *to);
                Refusal::Index { index, ranges }
            })
        }
        // The names of parts don't say which revisions the parts lead to.
        Target::Revision(wanted) => matching(&|full| full.revision <= wanted)
            .ok_or(Refusal::EarlyRevision { wanted, first: oldest.revision }),
    }
}

/// Returns the snapshots that meet a condition, the newest first, or `None` if no snapshot does.
fn select_newest_first(fulls: &[Full], leads: &dyn Fn(&Full) -> bool) -> Option<Vec<Full>> {
    let found: Vec<Full> = fulls.iter().rev().copied().filter(leads).collect();
    (!found.is_empty()).then_some(found)
}

/// Returns the last entry of a timeline, if a snapshot and the WAL lead to that entry.
fn find_end(history: &History) -> Result<u64, Refusal> {
    let reached = history.timeline.fulls.iter().map(|full| history.reach(full)).max();
    let Reach { last, until } = reached.ok_or(Refusal::NoSnapshot(history.id))?;
    if history.indices().is_some_and(|(_, highest)| highest > last) {
        return Err(Refusal::Gap { missing: last + 1, until });
    }

    match history.unusable.iter().find(|full| full.taken > until && full.at_most < last) {
        Some(full) if history.is_behind(full) => {
            Err(Refusal::Behind { snapshot: full.snapshot_name(), until, before: last + 1 })
        }
        _ => Ok(last),
    }
}

/// Plans a recovery from the backups of etcd-backup-restore.
fn plan_druid(catalog: &Catalog, target: Target) -> Result<RecoveryPlan<'_>, Refusal> {
    let names = catalog.not_imported();
    let which = match target {
        _ if names.is_empty() => return Err(no_backup(catalog, String::new())),
        Target::Latest => String::new(),
        Target::Time(time) => format!(" from before {time:.0}"),
        Target::Revision(revision) => format!(" from before revision {revision}"),
        Target::Before(_) => return Err(Refusal::NoRequests),
    };

    let chain = druid::chain(&names, target).ok_or_else(|| no_backup(catalog, which))?;
    if chain.changes.iter().chain([&chain.full]).any(|snapshot| snapshot.name.contains(".lzw")) {
        let which =
            " that can be read: it is compressed with lzw. Restore it with etcdbrctl".to_owned();
        return Err(no_backup(catalog, which));
    }

    let which = match druid::find_shortfall(&names, &chain, target) {
        None => return Ok(RecoveryPlan::Druid(chain)),
        Some(Shortfall::Gap { after }) => format!(
            " of revision {}, so the wanted state is unknown: to accept the loss of all later \
             writes, recover with --revision {after}",
            after + 1
        ),
        Some(Shortfall::End { newest }) => {
            format!(" from after {newest}: choose an earlier time, or none for the newest state")
        }
    };
    Err(no_backup(catalog, which))
}

/// Returns what a timeline has lost.
pub(crate) fn describe_losses(history: &History) -> Vec<String> {
    let snapshots = history.unusable.iter().map(|full| {
        let why = if history.is_behind(full) {
            "has fewer entries than an earlier snapshot"
        } else {
            "is missing"
        };
        format!("{} {why}", full.snapshot_name())
    });
    let gap = match choose_fulls(history, Target::Latest) {
        Err(Refusal::Gap { missing, until }) => {
            Some(format!("entry {missing} is missing, so the WAL after {} is lost", shown(until)))
        }
        _ => None,
    };
    snapshots.chain(gap).collect()
}
