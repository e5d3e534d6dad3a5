//! Decides which cluster may back up to a prefix, and finds the clusters that have shared one.
//!
//! A successor begins after its predecessor's last sign of life. A cluster that ran earlier is a
//! copy or a stranger, however long the owner is silent afterwards.

use jiff::{SignedDuration, Timestamp};

use super::catalog::Catalog;
use super::history::{History, TimelineId};
use super::label::Label;
use super::restore::time_of_revision;
use crate::base::member::ClusterId;

/// A beginning has whole seconds, and may come from another machine's clock.
const REWIND_OVERLAP_MAX: SignedDuration = SignedDuration::from_secs(10);

/// A timeline that is to be backed up to a prefix.
#[derive(Clone, Copy, Debug)]
pub(super) struct Claimant<'a> {
    pub(super) timeline: TimelineId,
    /// The clusters that the member's own volume shows as replaced in place.
    pub(super) predecessors: &'a [ClusterId],
}

/// Whether a timeline may be backed up to a prefix.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Claim {
    Granted,
    /// This cluster has uploaded recently, and may still run.
    Undecided(ClusterId),
    /// This cluster was alive after the claimant began.
    Refused(ClusterId),
}

/// The first known start of etcd with a member's WAL.
#[derive(Clone, Copy, Debug)]
pub(super) struct WalStart {
    pub(super) time: Timestamp,
    /// Whether the WAL reaches back to the beginning of the cluster.
    pub(super) is_first: bool,
}

impl Claimant<'_> {
    /// Returns the timelines that could own the prefix instead.
    pub(super) fn others<'c>(&self, catalog: &'c Catalog) -> Vec<&'c History> {
        let mut others = catalog.select(None);
        others.retain(|other| {
            TimelineId::for_directory(self.timeline.cluster, other.directory()).is_none()
                && !other.is_imported()
                && !self.predecessors.contains(&other.id.cluster)
        });
        others
    }

    /// Returns the time to record as the timeline's beginning. Returns `None` if that time would
    /// hide a rival without proof.
    pub(super) fn find_beginning(&self, catalog: &Catalog, start: WalStart) -> Option<Timestamp> {
        let own = catalog.find(self.timeline.directory());
        let earliest = own.and_then(History::since).unwrap_or(start.time).min(start.time);

        // The clocks of two nodes must not make a predecessor a rival.
        let histories = catalog.histories.iter();
        let replaced = histories.filter(|other| self.predecessors.contains(&other.id.cluster));
        let began = replaced.filter_map(History::last_alive).fold(earliest, Timestamp::max);

        let hides_rival = self.others(catalog).into_iter().any(|other| {
            own.is_some_and(|own| own.is_rival_of(other)) && other.last_alive() <= Some(began)
        });
        (start.is_first || !hides_rival).then_some(began)
    }

    /// Decides the claim of a timeline that has run since `began`.
    pub(super) fn claim(&self, catalog: &Catalog, began: Timestamp, now: Timestamp) -> Claim {
        let is_new = catalog.select(Some(self.timeline.cluster)).is_empty();
        let directory = self.timeline.directory();
        // Beginnings have whole seconds.
        let first_backup = |history: &History| history.described().map(|full| full.taken).min();
        let own_rank = (Some(began), catalog.find(directory).and_then(first_backup), directory);
        let mut earlier = self.others(catalog);
        earlier.retain(|other| {
            is_new || (other.since(), first_backup(other), other.directory()) < own_rank
        });

        if let Some(owner) = earlier.iter().rfind(|other| other.last_alive() > Some(began)) {
            return Claim::Refused(owner.id.cluster);
        }

        earlier.retain(|other| other.replaced().is_none() && other.timeline.is_active(now));
        earlier.last().map_or(Claim::Granted, |owner| Claim::Undecided(owner.id.cluster))
    }
}

impl History {
    /// Returns the beginning that a backup process has recorded.
    pub(super) fn began(&self) -> Option<Timestamp> {
        let times = self.labels.iter().filter_map(|label| match label {
            Label::Began(at) => Some(*at),
            _ => None,
        });
        times.min()
    }

    /// Returns the earliest time at which the timeline's cluster is known to have run.
    pub(super) fn since(&self) -> Option<Timestamp> {
        self.described().map(|full| full.taken).chain(self.began()).min()
    }

    /// Returns the last time at which the timeline's cluster is known to have been backed up.
    pub(super) fn last_alive(&self) -> Option<Timestamp> {
        let answers = self.labels.iter().filter_map(|label| match label {
            Label::Alive(at) => Some(*at),
            _ => None,
        });
        answers.chain(self.end()).max()
    }

    /// Whether another cluster has asked for a sign of life before `now`, and has got none.
    pub(super) fn owes_answer(&self, now: Timestamp) -> bool {
        let answered = self.last_alive();
        self.labels.iter().any(|label| match label {
            Label::Asked(at) => Some(*at) >= answered && *at < now,
            _ => false,
        })
    }

    /// Whether both timelines have backups, and are of two clusters that ran at the same time.
    pub(super) fn is_rival_of(&self, other: &Self) -> bool {
        let is_candidate = |one: &Self, other: &Self| {
            one.end().is_some()
                && !one.is_imported()
                && TimelineId::for_directory(one.id.cluster, other.directory()).is_none()
                && one.began_before_end_of(other)
        };
        is_candidate(self, other) && is_candidate(other, self)
    }

    /// Whether this timeline was still backed up after the next one of its cluster id had begun. A
    /// rewind can't do that, but two clusters that were started with the same flags can.
    pub(super) fn has_outlived_rewind_to(&self, later: &Self) -> bool {
        let overlap = self.end().zip(later.since()).map(|(end, since)| end.duration_since(since));
        self.id.cluster == later.id.cluster
            && self.id.number < later.id.number
            && overlap.is_some_and(|overlap| overlap > REWIND_OVERLAP_MAX)
    }

    fn began_before_end_of(&self, other: &Self) -> bool {
        let estimate = if self.began().is_none() { self.restored_after(other) } else { None };
        self.since().into_iter().chain(estimate).any(|began| Some(began) < other.last_alive())
    }

    /// Returns when this timeline's cluster was restored, if that was after the restore of `other`.
    /// Releases up to 0.7.0 recorded no beginning, but a restore sets the revision by the clock.
    fn restored_after(&self, other: &Self) -> Option<Timestamp> {
        let restored = time_of_revision(self.described().map(|full| full.revision).min()?)?;
        // A cluster that etcdutl has restored inherits the revision of its snapshot.
        let inherited = time_of_revision(other.highest_revision());
        let is_own = inherited.is_none_or(|time| restored.duration_since(time).as_secs() > 0);
        is_own.then_some(restored)
    }
}

impl Catalog {
    /// Returns the timelines of other clusters that ran at the same time as a timeline's cluster,
    /// with its id or another.
    pub(super) fn rivals_of(&self, history: &History) -> Vec<&History> {
        let is_rival = |other: &&History| {
            history.is_rival_of(other)
                || history.has_outlived_rewind_to(other)
                || other.has_outlived_rewind_to(history)
        };
        self.histories.iter().filter(is_rival).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::backup::object::{Note, Part};
    use crate::backup::plan::{Refusal, plan};
    use crate::backup::restore::next_revision;
    use crate::backup::retention::{Fulls, Retention};
    use crate::backup::testing::{at_second, full_at};
    use crate::backup::timeline::Target;
    use crate::base::util::moment::Moment;

    const PRODUCTION: ClusterId = ClusterId(7 << 32);
    const COPY: ClusterId = ClusterId(9 << 32);
    /// In January 2027.
    const START: i64 = 1_799_000_000;
    const CLAIMANT: Claimant<'_> =
        Claimant { timeline: TimelineId { cluster: COPY, number: 1 }, predecessors: &[] };

    fn at(second: i64) -> Timestamp {
        at_second(START + second)
    }

    fn backups(cluster: ClusterId, revision: i64, from: i64, until: i64) -> Vec<String> {
        let full = full_at(5, revision, START + from);
        let part = Part { first: 6, last: 9, until: at(until) };
        vec![full.name(cluster), full.snapshot_name(), part.name(cluster)]
    }

    fn production_and(more: &[String]) -> Catalog {
        Catalog::of_names([&backups(PRODUCTION, 3, 0, 1000), more].concat())
    }

    /// Returns what release 0.7.0 leaves if a cluster is restored, and takes the prefix later.
    fn taken_over(restored: i64) -> Vec<String> {
        let mut names = backups(COPY, next_revision(9, at(restored)), 1400, 2000);
        names.push(Label::Replaced(at(1401)).name(PRODUCTION));
        names
    }

    fn plan_of(catalog: &Catalog, target: Target, cluster: Option<ClusterId>) -> Option<Refusal> {
        plan(catalog, Moment { target, cluster }, false).err()
    }

    #[test]
    fn silence_frees_a_prefix_only_for_a_later_cluster() {
        let ended = [Note::Ended(at(1001)).name(PRODUCTION)];
        let answered = [Label::Alive(at(1130)).name(PRODUCTION)];
        for (more, began, now, expected) in [
            (&[][..], 900, 1010, Claim::Refused(PRODUCTION)),
            (&[], 900, 999_999, Claim::Refused(PRODUCTION)),
            (&ended, 900, 999_999, Claim::Refused(PRODUCTION)),
            (&answered, 1100, 999_999, Claim::Refused(PRODUCTION)),
            (&[], 1100, 1359, Claim::Undecided(PRODUCTION)),
            (&[], 1100, 1360, Claim::Granted),
            (&ended, 1000, 1002, Claim::Granted),
        ] {
            let claim = CLAIMANT.claim(&production_and(more), at(began), at(now));
            assert_eq!(claim, expected, "{more:?}, {began}, {now}");
        }
    }

    #[test]
    fn cluster_that_replaced_the_owner_in_place_never_waits() {
        let successor = Claimant { predecessors: &[PRODUCTION], ..CLAIMANT };
        let catalog = production_and(&[]);
        assert_eq!(successor.claim(&catalog, at(990), at(1001)), Claim::Granted);

        let start = WalStart { time: at(990), is_first: true };
        assert_eq!(successor.find_beginning(&catalog, start), Some(at(1000)));
        assert_eq!(CLAIMANT.find_beginning(&catalog, start), Some(at(990)));
    }

    #[test]
    fn owner_that_returns_keeps_its_prefix() {
        let catalog = production_and(&backups(COPY, 50, 500, 1005));
        let owner =
            Claimant { timeline: TimelineId { cluster: PRODUCTION, number: 1 }, ..CLAIMANT };
        assert_eq!(owner.claim(&catalog, at(0), at(1010)), Claim::Granted);
        assert_eq!(CLAIMANT.claim(&catalog, at(500), at(9999)), Claim::Refused(PRODUCTION));
    }

    #[test]
    fn copy_that_took_over_under_0_7_0_is_named_and_expires_nothing() {
        let catalog = production_and(&taken_over(900));
        for target in [Target::Latest, Target::Time(at(1500)), Target::Revision(1 << 60)] {
            let refusal = plan_of(&catalog, target, None).unwrap().to_string();
            assert!(refusal.contains(&format!("--cluster {PRODUCTION}")), "{refusal}");
            assert!(refusal.contains(&format!("--cluster {COPY}")), "{refusal}");
        }
        assert_eq!(plan_of(&catalog, Target::Latest, Some(PRODUCTION)), None);
        assert_eq!(plan_of(&catalog, Target::Time(at(500)), None), None, "before the copy");

        let retention = Retention { fulls: Fulls::Newest(0), log: SignedDuration::ZERO };
        assert_eq!(retention.expired_names(&catalog, COPY, at(99_999_999)), [""; 0]);
    }

    #[test]
    fn cluster_that_was_restored_after_the_loss_is_no_rival() {
        assert_eq!(plan_of(&production_and(&taken_over(1100)), Target::Latest, None), None);
    }

    #[test]
    fn estimated_rival_is_dropped_only_with_proof() {
        let catalog = production_and(&taken_over(900));
        let start = |time, is_first| WalStart { time: at(time), is_first };
        assert_eq!(CLAIMANT.find_beginning(&catalog, start(1900, false)), None);
        assert_eq!(CLAIMANT.find_beginning(&catalog, start(950, false)), Some(at(950)));
        assert_eq!(CLAIMANT.find_beginning(&catalog, start(1010, true)), Some(at(1010)));

        let successor = Claimant { predecessors: &[PRODUCTION], ..CLAIMANT };
        let began = successor.find_beginning(&catalog, start(1900, false)).unwrap();
        let recorded = [taken_over(900), vec![Label::Began(began).name(COPY)]].concat();
        assert_eq!(plan_of(&production_and(&recorded), Target::Latest, None), None);
    }

    #[test]
    fn question_gets_one_answer() {
        let owes = |labels: &[Label], now| {
            let names = labels.iter().map(|label| label.name(PRODUCTION));
            Catalog::of_names(names).histories[0].owes_answer(at(now))
        };
        assert!(owes(&[Label::Asked(at(5))], 6));
        assert!(owes(&[Label::Alive(at(2)), Label::Asked(at(5))], 6));
        assert!(!owes(&[Label::Asked(at(5))], 5));
        assert!(!owes(&[Label::Asked(at(5)), Label::Alive(at(6))], 9));
    }
}
