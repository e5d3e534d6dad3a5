//! Which objects in a store are no longer needed.
//!
//! A part of the WAL stays as long as a recovery within the retention period needs it, so that the
//! period has no gap. The newest snapshot and its WAL always stay, whatever their age.

use jiff::civil::{Date, ISOWeekDate, Weekday};
use jiff::tz::TimeZone;
use jiff::{SignedDuration, Timestamp};

use super::catalog::Catalog;
use super::note::Note;
use super::object::{Full, Object, Part};
use super::stored_notes;
use super::timeline::Timeline;
use crate::base::member::ClusterId;

/// For how long the last state of a replaced timeline stays. A cluster that was replaced by
/// mistake may have no other copy.
const REPLACED_RETENTION: SignedDuration = SignedDuration::from_hours(30 * 24);

/// Which full snapshots to keep. The policies are those of etcd-backup-restore.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fulls {
    /// This number of the newest snapshots.
    Newest(usize),
    /// All snapshots of this hour, and the last snapshot of each earlier hour of today, of every
    /// day for eight days, and of every week for five weeks.
    Exponential,
}

/// What to keep.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Retention {
    pub fulls: Fulls,
    /// For how long every moment stays recoverable.
    pub log: SignedDuration,
}

impl Fulls {
    /// Whether to keep the snapshot at `position` in `all`, which has the oldest snapshot first.
    fn keep(self, position: usize, full: &Full, all: &[Full], now: Timestamp) -> bool {
        match self {
            Self::Newest(number) => position.saturating_add(number) >= all.len(),
            Self::Exponential => {
                let own_period = period(full.taken, now);
                let next_period = all.get(position + 1).and_then(|next| period(next.taken, now));
                let is_last_of_period = next_period != own_period;
                own_period.is_some_and(|own| own == RetentionPeriod::ThisHour || is_last_of_period)
            }
        }
    }
}

/// A period of which the last snapshot stays.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum RetentionPeriod {
    ThisHour,
    Hour(i8),
    Day(Date),
    Week(ISOWeekDate),
}

/// Returns the period that a snapshot belongs to, or `None` if the snapshot is too old.
fn period(taken: Timestamp, now: Timestamp) -> Option<RetentionPeriod> {
    let taken = taken.to_zoned(TimeZone::UTC);
    let now = now.to_zoned(TimeZone::UTC);

    let days = (now.date() - taken.date()).get_days();
    match days {
        ..=0 if taken.hour() == now.hour() => Some(RetentionPeriod::ThisHour),
        ..=0 => Some(RetentionPeriod::Hour(taken.hour())),
        1..=7 => Some(RetentionPeriod::Day(taken.date())),
        8..=35 => {
            let week = taken.date().iso_week_date();
            ISOWeekDate::new(week.year(), week.week(), Weekday::Monday)
                .ok()
                .map(RetentionPeriod::Week)
        }
        _ => None,
    }
}

impl Retention {
    /// Returns the objects that can be deleted.
    pub(crate) fn expired(&self, timeline: &Timeline, now: Timestamp) -> Vec<Object> {
        let begin = now.saturating_sub(self.log).unwrap_or(Timestamp::MIN);
        // The snapshot from which the beginning of the retention period is recovered. It stays, and
        // so does everything after it.
        let needed =
            timeline.fulls.iter().rposition(|full| full.taken <= begin).unwrap_or_default();
        let Some(oldest_with_wal) = timeline.fulls.get(needed) else { return Vec::new() };

        // Older snapshots may stay without their WAL, so that only the snapshots themselves can be
        // recovered.
        let older = timeline.fulls.iter().enumerate().take(needed);
        let expired = older
            .filter(|(position, full)| !self.fulls.keep(*position, full, &timeline.fulls, now));
        let expired = expired.map(|(_, full)| full);
        let parts: Vec<&Part> =
            timeline.parts.iter().filter(|part| part.last < oldest_with_wal.min_index).collect();

        // A snapshot that is lost or otherwise unusable expires once a later one has all its
        // entries.
        let superseded = timeline.unusable.iter().filter(|full| {
            let mut later = timeline.fulls.iter().filter(|later| later.taken > full.taken);
            later.any(|later| later.min_index >= full.max_index)
        });

        // A note about WAL entries expires with those entries.
        let last_deleted = parts.iter().map(|part| part.last).max().unwrap_or_default();
        let notes = timeline.notes.iter().filter(|note| match note {
            Note::Unmarked(unmarked) => unmarked.after < last_deleted,
            Note::Hash(check) => check.index <= last_deleted,
            _ => is_outdated(note, timeline, now),
        });
        to_objects(timeline, parts, expired.chain(superseded), notes)
    }

    /// Returns the names of all objects in a store that the backup of the timeline `current`
    /// deletes. Of other timelines, only replaced ones expire, and only while the store has
    /// a single head.
    pub(crate) fn expired_names(
        &self,
        catalog: &Catalog,
        current: ClusterId,
        now: Timestamp,
    ) -> Vec<String> {
        let Some(own) = catalog.find(current).filter(|own| !own.fulls.is_empty()) else {
            return Vec::new();
        };

        let mut objects = self.expired(own, now);
        if matches!(catalog.heads(None).as_slice(), [head] if head.id == own.id) {
            for other in &catalog.timelines {
                let Some(replaced_at) = catalog.replaced_at(other) else { continue };
                // Either of the two clusters may have had a clock that was behind.
                let age = now.duration_since(replaced_at.max(other.extent().time));
                let has_wholly_expired = age > REPLACED_RETENTION.max(self.log);
                objects.extend(if has_wholly_expired {
                    let notes =
                        other.notes.iter().filter(|note| !prevents_second_restore(catalog, note));
                    to_objects(other, &other.parts, other.all_fulls(), notes)
                } else {
                    self.expired(other, now)
                });
            }
        }

        let snapshots = objects.iter().filter_map(Object::snapshot_name);
        let snapshots = snapshots.filter(|name| !is_still_described(catalog, &objects, name));
        objects.iter().map(Object::name).chain(snapshots).collect()
    }
}

/// Whether a note records a restore from a named moment that the store still has. The note must
/// stay, since it keeps a manifest from restoring that moment again.
fn prevents_second_restore(catalog: &Catalog, note: &Note) -> bool {
    let Note::Parent(parent) = note else { return false };
    let was_moment_named = parent.moment != 0;
    was_moment_named
        && catalog.find(parent.replacement.directory).is_some_and(Timeline::has_backups)
}

/// Whether a note says nothing any more, although its timeline stays.
fn is_outdated(note: &Note, timeline: &Timeline, now: Timestamp) -> bool {
    match *note {
        Note::Verified { at, .. } => Some(at) < timeline.verified(),
        Note::Ended(at) => {
            timeline.notes.iter().any(|it| matches!(it, Note::Ended(to) if *to > at))
        }
        // Followers read this note within minutes.
        Note::Leads(at) => now.duration_since(at) > SignedDuration::from_hours(1),
        Note::Stored(kind, at) => stored_notes::is_outdated(kind, at, timeline),
        Note::TimelineOf(_)
        | Note::Imported
        | Note::Member(_)
        | Note::Parent(_)
        | Note::Replaces(_)
        | Note::Retires(_)
        | Note::Kept(_)
        | Note::Unmarked(_)
        | Note::Hash(_)
        | Note::FullWanted(_) => false,
    }
}

/// Whether a description that isn't among the `expired` objects refers to a snapshot. Two members
/// that take a snapshot of the same revision in the same second describe one file.
fn is_still_described(catalog: &Catalog, expired: &[Object], snapshot: &str) -> bool {
    catalog.timelines.iter().any(|timeline| {
        timeline.all_fulls().any(|full| {
            full.snapshot_name() == snapshot
                && !expired.contains(&Object::Full(timeline.directory(), *full))
        })
    })
}

fn to_objects<'t>(
    timeline: &Timeline,
    parts: impl IntoIterator<Item = &'t Part>,
    fulls: impl IntoIterator<Item = &'t Full>,
    notes: impl IntoIterator<Item = &'t Note>,
) -> Vec<Object> {
    let id = timeline.directory();
    let parts = parts.into_iter().map(|part| Object::Part(id, *part));
    let fulls = fulls.into_iter().map(|full| Object::Full(id, *full));
    parts.chain(fulls).chain(notes.into_iter().map(|note| Object::Note(id, *note))).collect()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::backup::index::RaftIndex;
    use crate::backup::testing::{at_second, best_full, full_at, part_of, timeline_of};
    use crate::base::util::moment::Target;

    const CLUSTER: ClusterId = ClusterId(7);
    const HOUR: i64 = 3600;

    /// A snapshot in every hour, and a part of the log in every half.
    fn day() -> Vec<Object> {
        let fulls = (0..24).map(|hour| {
            let index = u64::try_from(hour * 100).unwrap();
            let full = full_at(index, 1, hour * HOUR);
            Object::Full(CLUSTER, Full { max_index: full.min_index + 3, ..full })
        });

        let parts = (0..48).map(|half| {
            let index = u64::try_from(half * 50).unwrap();
            Object::Part(CLUSTER, part_of(index + 1, index + 50, (half + 1) * HOUR / 2))
        });
        fulls.chain(parts).collect()
    }

    fn left(retention: &Retention, now: Timestamp) -> Timeline {
        let mut objects = day();
        let expired = retention.expired(&timeline_of(&objects), now);
        objects.retain(|object| !expired.contains(object));
        timeline_of(&objects)
    }

    #[test]
    fn old_snapshots_stay_without_their_log() {
        let retention = Retention { fulls: Fulls::Newest(5), log: SignedDuration::from_hours(2) };
        let left = left(&retention, at_second(24 * HOUR));
        let hours: Vec<i64> = left.fulls.iter().map(|full| full.taken.as_second() / HOUR).collect();
        assert_eq!(hours, [19, 20, 21, 22, 23]);
        let firsts: Vec<u64> = left.parts.iter().map(|part| part.first.0).collect();
        assert_eq!(firsts, [2151, 2201, 2251, 2301, 2351]);
    }

    #[test]
    fn newest_chain_stays_however_old_it_is() {
        let retention = Retention { fulls: Fulls::Newest(0), log: SignedDuration::ZERO };
        let left = left(&retention, at_second(9999 * HOUR));
        assert_eq!(left.fulls.len(), 1);
        assert_eq!(left.newest(), Some(at_second(24 * HOUR)));
        let only_notes = timeline_of(&[Object::Note(CLUSTER, Note::Imported)]);
        assert_eq!(retention.expired(&only_notes, at_second(0)), []);
    }

    #[test]
    fn exponential_keeps_fewer_of_the_older_ones() {
        let now: Timestamp = "2026-12-20T10:30:00Z".parse().unwrap();
        // One in every ten minutes for fifty days.
        let taken = (0..50 * 144).rev().map(|number| now - SignedDuration::from_mins(number * 10));
        let fulls = (1..).zip(taken).map(|(index, taken)| Full::at(RaftIndex(index), 1, taken));

        let objects: Vec<Object> = fulls.map(|full| Object::Full(CLUSTER, full)).collect();
        let timeline = timeline_of(&objects);
        let retention = Retention { fulls: Fulls::Exponential, log: SignedDuration::ZERO };
        let expired = retention.expired(&timeline, now);
        let kept =
            timeline.fulls.iter().filter(|full| !expired.contains(&Object::Full(CLUSTER, **full)));
        let kept: Vec<String> =
            kept.map(|full| full.taken.strftime("%m-%d %H:%M").to_string()).collect();
        assert_eq!(kept.iter().filter(|time| time.starts_with("12-20 10")).count(), 4);
        assert_eq!(kept.iter().filter(|time| time.starts_with("12-20 0")).count(), 10);

        let older: Vec<&str> =
            kept.iter().map(String::as_str).filter(|time| !time.starts_with("12-20")).collect();
        assert_eq!(
            older,
            [
                "11-15 23:50",
                "11-22 23:50",
                "11-29 23:50",
                "12-06 23:50",
                "12-12 23:50",
                "12-13 23:50",
                "12-14 23:50",
                "12-15 23:50",
                "12-16 23:50",
                "12-17 23:50",
                "12-18 23:50",
                "12-19 23:50",
            ]
        );
    }

    fn names(objects: &[Object]) -> Vec<String> {
        let snapshots = objects.iter().filter_map(Object::snapshot_name);
        objects.iter().map(Object::name).chain(snapshots).collect()
    }

    const LEAST: Retention = Retention { fulls: Fulls::Newest(0), log: SignedDuration::ZERO };

    #[test]
    fn replaced_timeline_keeps_its_last_state_for_30_days() {
        let (new, replaced) = (ClusterId(1 << 40), 25 * HOUR);
        let successor = full_at(1, 9, replaced);
        let label = Note::Replaces(timeline_of(&day()).replacement(at_second(replaced))).name(new);
        let left = |days: i64, more: Vec<String>| {
            let mut all = [names(&day()), more].concat();
            let expired = LEAST.expired_names(
                &Catalog::of_names(all.clone()),
                new,
                at_second(replaced + days * 24 * HOUR),
            );
            all.retain(|name| !expired.contains(name));
            Catalog::of_names(all).find(CLUSTER).map(|old| (old.fulls.len(), old.newest()))
        };

        let successor = names(&[Object::Full(new, successor)]);
        let both = [successor.clone(), vec![label.clone()]].concat();
        let end = Some(at_second(24 * HOUR));
        assert_eq!(left(30, both.clone()), Some((1, end)));
        assert_eq!(left(31, both), None);
        assert_eq!(left(31, successor), Some((24, end)), "nothing says that it was replaced");
        assert_eq!(left(31, vec![label]), Some((24, end)), "its successor has no snapshot");
    }

    #[test]
    fn lost_snapshot_lets_no_other_one_expire() {
        let mut all = names(&day());
        all.retain(|name| *name != format!("v2/Full-00000000-00000001-{}.gz", 23 * HOUR));
        let expired =
            LEAST.expired_names(&Catalog::of_names(all.clone()), CLUSTER, at_second(99 * HOUR));
        all.retain(|name| !expired.contains(name));
        let periods = Catalog::of_names(all).find(CLUSTER).unwrap().periods();
        assert_eq!(
            (periods[0].from, periods[0].until),
            (at_second(22 * HOUR), at_second(24 * HOUR))
        );
    }

    proptest! {
        #[test]
        fn kept_time_stays_recoverable(
            fulls in 0_usize..30, hours in 0_i64..30, now in 23_i64..40, ago in 0.0..1.0_f64
        ) {
            let retention = Retention {
                fulls: Fulls::Newest(fulls), log: SignedDuration::from_hours(hours)
            };
            let left = left(&retention, at_second(now * HOUR));
            prop_assert!(left.fulls.len() >= fulls.clamp(1, 24));
            #[
                allow(
                    clippy::cast_precision_loss, clippy::cast_possible_truncation,
                    reason = "small numbers"
                )
            ]
            let time = now * HOUR - ((hours * HOUR) as f64 * ago) as i64;
            if (0..=24 * HOUR).contains(&time) {
                prop_assert!(best_full(&left, Target::Time(at_second(time))).is_ok());
            }
        }
    }
}
