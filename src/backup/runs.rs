//! The runs of a WAL's parts that have no gap, and how far they lead from a snapshot.

use jiff::Timestamp;

use super::index::RaftIndex;
use super::object::{Full, Part};

/// An unbroken period in which every moment can be recovered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Period {
    pub from: Timestamp,
    pub until: Timestamp,
}

/// The stretches of a WAL that have no gap, the oldest first. Each stretch is represented as one
/// part.
#[derive(Clone, Debug)]
pub(super) struct Runs(Vec<Part>);

/// How far a snapshot and the following WAL lead.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Reach {
    pub(crate) last: RaftIndex,
    pub(crate) until: Timestamp,
}

impl Runs {
    /// Joins parts that are sorted by their entries.
    pub(super) fn from_parts(parts: &[Part]) -> Self {
        let mut runs: Vec<Part> = Vec::new();
        for part in parts {
            match runs.last_mut().filter(|run| part.first <= run.last + 1) {
                Some(run) => {
                    run.last = run.last.max(part.last);
                    run.until = run.until.max(part.until);
                }
                None => runs.push(*part),
            }
        }
        Self(runs)
    }

    /// Returns how far the WAL after a snapshot leads.
    pub(super) fn reach(&self, full: &Full) -> Reach {
        let run = self.0.get(self.0.partition_point(|run| run.last < full.min_index));
        let run = run.filter(|run| run.first <= full.min_index + 1);
        match run {
            Some(run) => Reach { last: run.last, until: run.until.max(full.taken) },
            None => Reach { last: full.min_index, until: full.taken },
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::backup::object::Object;
    use crate::backup::plan::PlanBlocker;
    use crate::backup::testing::{at_second, best_full, full_at, part_of, timeline_of};
    use crate::backup::timeline::Timeline;
    use crate::base::member::ClusterId;
    use crate::base::util::moment::Target;

    const CLUSTER: ClusterId = ClusterId(7);

    fn full(min_index: u64, max_index: u64, taken: i64) -> Object {
        Object::Full(
            CLUSTER,
            Full { max_index: RaftIndex(max_index), ..full_at(min_index, 1, taken) },
        )
    }

    fn part(first: u64, last: u64, until: i64) -> Object {
        Object::Part(CLUSTER, part_of(first, last, until))
    }

    /// Returns the last entry and the last time that the first snapshot and its chain lead to.
    fn end(timeline: &Timeline) -> (u64, Timestamp) {
        let full = &timeline.fulls[0];
        let chain = timeline.chain(full);
        let last = chain.iter().map(|part| part.last).fold(full.min_index, Ord::max);
        let until = chain.iter().map(|part| part.until).fold(full.taken, Timestamp::max);
        (last.0, until)
    }

    #[test]
    fn log_is_followed_to_its_first_gap() {
        let objects = [full(10, 12, 100), part(5, 20, 110), part(21, 30, 120), part(32, 40, 130)];
        let timeline = timeline_of(&objects);
        assert_eq!(end(&timeline), (30, at_second(120)));
        assert_eq!(timeline.chain(&timeline.fulls[0]).len(), 2);
        assert_eq!(timeline.periods(), [Period { from: at_second(100), until: at_second(120) }]);
    }

    #[test]
    fn overlapping_and_empty_parts_belong_to_the_chain() {
        // Two members shipped the same log, and then nothing was written for a while.
        let objects = [
            full(0, 0, 100),
            part(1, 20, 110),
            part(11, 25, 115),
            part(1, 15, 112),
            part(26, 25, 400),
        ];
        assert_eq!(end(&timeline_of(&objects)), (25, at_second(400)));
    }

    #[test]
    fn time_between_the_wal_and_a_snapshot_is_unknown() {
        let timeline = timeline_of(&[full(0, 0, 100), part(1, 30, 110), full(30, 30, 150)]);
        let period = |from, until| Period { from: at_second(from), until: at_second(until) };
        assert_eq!(timeline.periods(), [period(100, 110), period(150, 150)]);
        assert!(best_full(&timeline, Target::Time(at_second(130))).is_err());
    }

    #[test]
    fn moment_is_recovered_from_the_newest_snapshot_before_it() {
        let objects = [
            full(10, 12, 100),
            part(11, 30, 200),
            full(25, 28, 190),
            full(60, 61, 500),
            part(61, 70, 510),
        ];
        let timeline = timeline_of(&objects);
        let found = |target| best_full(&timeline, target).map(|full| full.min_index.0);
        assert_eq!(found(Target::Latest), Ok(60));
        assert_eq!(found(Target::Time(at_second(150))), Ok(10));
        assert_eq!(found(Target::Time(at_second(195))), Ok(25));
        assert_eq!(found(Target::Before(13)), Ok(10));
        assert_eq!(found(Target::Before(28)), Ok(10));
        assert_eq!(found(Target::Before(31)), Ok(25));
        assert_eq!(found(Target::Before(71)), Ok(60));

        for index in [12, 40] {
            let ranges = vec![RaftIndex(13)..=RaftIndex(31), RaftIndex(62)..=RaftIndex(71)];
            let blocker = PlanBlocker::Index { index: RaftIndex(index), ranges };
            assert_eq!(found(Target::Before(index)), Err(blocker));
        }

        for target in [Target::Time(at_second(99)), Target::Time(at_second(300))] {
            let error = found(target).unwrap_err().to_string();
            assert!(
                error.ends_with(
                    "1970-01-01T00:01:40Z to 1970-01-01T00:03:20Z, 1970-01-01T00:08:20Z to \
                     1970-01-01T00:08:30Z"
                ),
                "{error}"
            );
        }
    }

    proptest! {
        /// Whatever is in a store, a chain has every entry from its snapshot to its end.
        #[test]
        fn chains_have_no_gap(
            parts in proptest::collection::vec((1_u64..60, 0_u64..20, 0_i64..500), 0..30),
            base in 0_u64..30
        ) {
            let mut objects = vec![full(base, base + 2, 100)];
            objects.extend(parts.iter().map(|(first, length, until)| part(
                *first, first + length, *until
            )));
            let timeline = timeline_of(&objects);
            let chain = timeline.chain(&timeline.fulls[0]);
            let (last, _) = end(&timeline);
            for index in (base + 1..=last).map(RaftIndex) {
                prop_assert!(chain.iter().any(|part| part.first <= index && index <= part.last));
            }
            // Nothing that continues it was left out.
            prop_assert_eq!(timeline.reach(&timeline.fulls[0]).last.0, last);
            let next = RaftIndex(last + 1);
            prop_assert!(!timeline.parts.iter().any(|part| part.first <= next && part.last >= next));
        }
    }
}
