//! Decides which one segment takes the waiting records, and which older records make room.
//!
//! The log consists of a limited number of ConfigMaps, its *segments*. A write changes only one.
//!
//! In a full log, the namespace with the most records should lose its oldest, which [`Rank`]
//! expresses as an order. But the first records in that order are spread over many segments. So the
//! first eighth of the order counts as *expendable*, and a write may drop any expendable records of
//! its segment.

use std::cmp::Reverse;
use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;
use std::{io, slice};

use jiff::Timestamp;

use super::segment::{COMPRESSED_BYTES, Dropped, Header, Line, LineId, Segment, SegmentBuilder};

/// One in so many records of a full log is expendable.
const EXPENDABLE_SHARE: usize = 8;

/// A segment with less room counts as full, unless it can take all waiting records.
const FREE_BYTES_MIN: usize = COMPRESSED_BYTES / 8;

/// The log as it is stored in the cluster.
#[derive(Clone, Debug, Default)]
pub(super) struct Stored {
    /// The segments that this server can read and write, by number.
    pub(super) segments: BTreeMap<usize, Arc<Segment>>,
    /// The number for a new segment. `None` if no further ConfigMap can be created.
    pub(super) unused: Option<usize>,
}

/// One write.
#[derive(Debug)]
pub(super) struct Plan {
    pub(super) number: usize,
    pub(super) segment: Segment,
    /// The lines that have to wait for the next write.
    pub(super) left_over: Vec<Line>,
    /// How many dropped records this write adds to the log's count.
    pub(super) dropped_count: u64,
}

/// How soon a record is dropped: the greater, the sooner. The fields are compared in their order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Rank {
    /// How many newer records its namespace has.
    newer: usize,
    time: Reverse<Timestamp>,
}

/// The segment to write, before it gets the waiting lines.
struct Draft {
    number: usize,
    header: Header,
    /// Its lines that stay.
    kept: Vec<Line>,
    /// Its lines that stay only if there is room, the most valuable first.
    expendable: Vec<Line>,
}

/// Plans the next write. `dropped` are records that no segment counts yet. Returns `None` if no
/// segment can be written.
pub(super) fn plan(
    stored: &Stored,
    mut waiting: Vec<Line>,
    dropped: &Dropped,
    now: Timestamp,
) -> io::Result<Option<Plan>> {
    // Skips the lines that are stored already: a write that has timed out may have succeeded.
    let known: HashSet<&LineId> = stored.ids().collect();
    waiting.retain(|line| !known.contains(&line.id));

    // First choice: append to an existing segment.
    let roomiest = stored.segments.iter().max_by_key(|(_, segment)| segment.free_bytes());
    if let Some((&number, segment)) = roomiest {
        let draft = Draft {
            number,
            header: segment.header.clone(),
            kept: segment.lines()?,
            expendable: Vec::new(),
        };
        let appended = draft.fill(&waiting, dropped.clone(), now)?;

        // Each write is followed by a pause. So one that takes only some of the records is worth it
        // only if the segment has a fair amount of room, and no new segment can be created.
        let takes_all = appended.left_over.is_empty();
        let takes_some = appended.left_over.len() < waiting.len();
        let has_room = takes_some && segment.free_bytes() >= FREE_BYTES_MIN;
        if takes_all || (has_room && stored.unused.is_none()) {
            return Ok(Some(appended));
        }
    }

    // Second choice: create a segment. Last choice: drop stored records.
    let Some(number) = stored.unused else {
        return plan_in_full_log(stored, &waiting, dropped.clone(), now);
    };
    let since = waiting.iter().map(|line| line.id.time).fold(now, Timestamp::min);
    let header = Header { since, ..Header::default() };
    let draft = Draft { number, header, kept: Vec::new(), expendable: Vec::new() };
    draft.fill(&waiting, dropped.clone(), now).map(Some)
}

/// Plans a write that drops expendable records of one segment to make room for the waiting ones.
fn plan_in_full_log(
    stored: &Stored,
    waiting: &[Line],
    mut dropped: Dropped,
    now: Timestamp,
) -> io::Result<Option<Plan>> {
    let ranks = rank(stored.ids().chain(waiting.iter().map(|line| &line.id)));
    let rank_of = |id: &LineId| ranks.get(id).copied();

    let mut stored_ranks: Vec<Option<Rank>> = stored.ids().map(rank_of).collect();
    stored_ranks.sort_unstable_by_key(|rank| Reverse(*rank));
    let expendable_count = stored_ranks.len().div_ceil(EXPENDABLE_SHARE);
    let Some(&threshold) = stored_ranks.get(expendable_count.saturating_sub(1)) else {
        return Ok(None);
    };
    let is_expendable = |id: &LineId| rank_of(id) >= threshold;

    // A waiting record that is itself expendable is dropped at once. It would only displace a
    // record that should stay longer.
    let (surplus, waiting): (Vec<&Line>, Vec<&Line>) =
        waiting.iter().partition(|line| is_expendable(&line.id));
    let waiting: Vec<Line> = waiting.into_iter().cloned().collect();
    for line in surplus {
        dropped.add_record(&line.id.namespace, line.id.time);
    }

    let count_expendable = |it: &Segment| it.ids.iter().filter(|id| is_expendable(id)).count();
    let make_draft = |number: usize, segment: &Segment| -> io::Result<Draft> {
        let (mut expendable, kept): (Vec<Line>, Vec<Line>) =
            segment.lines()?.into_iter().partition(|line| is_expendable(&line.id));
        expendable.sort_by_key(|line| rank_of(&line.id));
        Ok(Draft { number, header: segment.header.clone(), kept, expendable })
    };

    // A candidate has an expendable record for each waiting one. At most the average per segment is
    // required, so that there is always a candidate.
    let required = waiting.len().min(expendable_count / stored.segments.len());
    let candidates = stored.segments.iter().filter(|(_, it)| count_expendable(it) >= required);
    let with_highest_rank = candidates.max_by_key(|(_, it)| it.ids.iter().map(rank_of).max());
    let Some((&number, segment)) = with_highest_rank else { return Ok(None) };

    let usual = make_draft(number, segment)?.fill(&waiting, dropped.clone(), now)?;
    let Some((first, others)) = waiting.split_first() else { return Ok(Some(usual)) };
    let takes_some = usual.left_over.len() < waiting.len();
    if takes_some {
        return Ok(Some(usual));
    }

    // The waiting lines are too long for the room that this segment can free. Repeating that write
    // might drop records forever, so the first line is now either stored or dropped.
    let with_most_expendable = stored.segments.iter().max_by_key(|(_, it)| count_expendable(it));
    let Some((&number, segment)) = with_most_expendable else { return Ok(None) };
    let single = make_draft(number, segment)?.take_or_drop(first, dropped, now)?;
    Ok(Some(Plan { left_over: others.to_vec(), ..single }))
}

fn rank<'a>(ids: impl Iterator<Item = &'a LineId>) -> HashMap<&'a LineId, Rank> {
    let mut newest_first: Vec<&LineId> = ids.collect();
    newest_first.sort_by_key(|id| Reverse(id.time));

    let mut counts: HashMap<&str, usize> = HashMap::new();
    let mut ranks = HashMap::new();
    for id in newest_first {
        let newer = counts.entry(&id.namespace).or_default();
        ranks.insert(id, Rank { newer: *newer, time: Reverse(id.time) });
        *newer += 1;
    }
    ranks
}

impl Stored {
    fn ids(&self) -> impl Iterator<Item = &LineId> {
        self.segments.values().flat_map(|segment| &segment.ids)
    }
}

impl Draft {
    /// Plans a write that takes a line, or else counts it as dropped.
    fn take_or_drop(
        mut self,
        line: &Line,
        mut dropped: Dropped,
        now: Timestamp,
    ) -> io::Result<Plan> {
        let at_end = self.fill(slice::from_ref(line), dropped.clone(), now)?;
        if at_end.left_over.is_empty() {
            return Ok(at_end);
        }

        // Tries the line at the start. The builder only adds a line if it would fit uncompressed,
        // which it does in an empty segment. Once compressed, it may leave room for the kept lines.
        self.kept.insert(0, line.clone());
        let at_start = self.fill(&[], dropped.clone(), now)?;
        if self.kept.iter().all(|kept| at_start.segment.ids.contains(&kept.id)) {
            return Ok(at_start);
        }

        self.kept.remove(0);
        dropped.add_record(&line.id.namespace, line.id.time);
        self.fill(&[], dropped, now)
    }

    /// Builds the segment from the kept lines, then the waiting ones that fit, and then as many
    /// expendable ones as still fit. If a waiting line is left over, no expendable one stays.
    fn fill(&self, waiting: &[Line], mut dropped: Dropped, now: Timestamp) -> io::Result<Plan> {
        let mut builder = SegmentBuilder::new();
        for line in &self.kept {
            // Even a kept line may not fit, if another release has compressed the segment better.
            if !builder.add(line)? {
                dropped.add_record(&line.id.namespace, line.id.time);
            }
        }

        let mut left_over = Vec::new();
        for line in waiting {
            if !builder.add(line)? {
                left_over.push(line.clone());
            }
        }

        let mut has_room = left_over.is_empty();
        for line in &self.expendable {
            has_room = has_room && builder.add(line)?;
            if !has_room {
                dropped.add_record(&line.id.namespace, line.id.time);
            }
        }

        let mut header = Header { written_at: now, ..self.header.clone() };
        header.dropped.add_all(&dropped);
        let segment = builder.finish(header)?;
        Ok(Plan { number: self.number, segment, left_over, dropped_count: dropped.count() })
    }
}

#[cfg(test)]
mod tests {
    use data_encoding::{BASE64, HEXLOWER};

    use super::*;

    /// A log of a few segments, and all that it has been given.
    struct Log {
        stored: Stored,
        size: usize,
        given: i64,
        random: fastrand::Rng,
    }

    impl Log {
        fn new(size: usize) -> Self {
            let stored = Stored { unused: Some(0), ..Stored::default() };
            Self { stored, size, given: 0, random: fastrand::Rng::with_seed(7) }
        }

        /// Returns the next record. About 40 fill a segment.
        fn line(&mut self, namespace: &str) -> Line {
            let noise: Vec<u8> = (0..900).map(|_| self.random.u8(..)).collect();
            self.line_with(namespace, &HEXLOWER.encode(&noise))
        }

        fn line_with(&mut self, namespace: &str, noise: &str) -> Line {
            self.given += 1;
            let time = Timestamp::from_second(self.given).unwrap();
            let object = format!(r#""object":{{"namespace":"{namespace}"}}"#);
            let text = format!("{{\"time\":\"{time}\",{object},\"uid\":\"{noise}\"}}\n");
            Line::new(namespace.to_owned(), time, text.into())
        }

        /// Returns the lines that one write leaves over.
        fn write_once(&mut self, waiting: Vec<Line>) -> Vec<Line> {
            let now = Timestamp::from_second(self.given).unwrap();
            let plan = plan(&self.stored, waiting, &Dropped::default(), now).unwrap().unwrap();
            assert!(plan.segment.compressed.len() <= COMPRESSED_BYTES);

            self.stored.segments.insert(plan.number, Arc::new(plan.segment));
            self.stored.unused = Some(self.stored.segments.len()).filter(|next| *next < self.size);
            plan.left_over
        }

        /// Returns the number of writes.
        fn write(&mut self, namespace: &str, records: usize) -> usize {
            let mut waiting: Vec<Line> = (0..records).map(|_| self.line(namespace)).collect();
            let mut writes = 0;
            while !waiting.is_empty() {
                waiting = self.write_once(waiting);
                writes += 1;
                assert!(writes <= records + self.size, "no progress");
            }

            let kept = self.stored.ids().count() as u64;
            assert_eq!(kept + self.dropped().count(), self.given.unsigned_abs());
            writes
        }

        fn seconds(&self, namespace: &str) -> Vec<i64> {
            let ids = self.stored.ids().filter(|id| id.namespace == namespace);
            let mut seconds: Vec<i64> = ids.map(|id| id.time.as_second()).collect();
            seconds.sort_unstable();
            seconds
        }

        fn dropped(&self) -> Dropped {
            let mut sum = Dropped::default();
            self.stored.segments.values().for_each(|it| sum.add_all(&it.header.dropped));
            sum
        }
    }

    #[test]
    fn single_records_share_a_segment() {
        let mut log = Log::new(4);
        for _ in 0..5 {
            assert_eq!(log.write("shop", 1), 1);
        }

        assert_eq!((log.stored.segments.len(), log.seconds("shop")), (1, vec![1, 2, 3, 4, 5]));
        let segment = &log.stored.segments[&0];
        let read = Segment::decode(segment.header.clone(), segment.compressed.clone()).unwrap();
        assert_eq!(read.ids, segment.ids);
    }

    #[test]
    fn nothing_is_dropped_until_the_segments_are_full() {
        let mut log = Log::new(3);
        for records in [1, 45, 2, 45, 12] {
            log.write("shop", records);
        }
        assert_eq!(log.dropped().count(), 0);
    }

    #[test]
    fn flood_loses_its_own_oldest_records() {
        let mut log = Log::new(3);
        log.write("bank", 10);
        log.write("shop", 150);
        assert_eq!(log.write("bank", 1), 1, "a full log delays no other namespace");
        log.write("shop", 30);

        assert_eq!(log.seconds("bank").len(), 11);
        let dropped = log.dropped();
        assert_eq!(dropped.0.keys().collect::<Vec<_>>(), ["shop"]);
        let newest_dropped = dropped.0["shop"].newest.as_second();
        let complete = log.seconds("shop").into_iter().filter(|second| *second > newest_dropped);
        assert!(complete.count() >= 85, "{dropped:?}, {:?}", log.seconds("shop"));
    }

    #[test]
    fn one_record_displaces_the_very_oldest() {
        let mut log = Log::new(2);
        log.write("shop", 70);
        while log.dropped().count() < 3 {
            log.write("shop", 1);
        }

        let first = i64::try_from(log.dropped().count()).unwrap() + 1;
        assert_eq!(log.seconds("shop"), (first..=log.given).collect::<Vec<_>>());
    }

    #[test]
    fn burst_gets_no_more_than_the_others_have() {
        let mut log = Log::new(2);
        for namespace in ["a", "b", "c", "d"] {
            log.write(namespace, 20);
        }
        log.write("shop", 100);

        for namespace in ["a", "b", "c", "d", "shop"] {
            let kept = log.seconds(namespace).len();
            assert!((13..=20).contains(&kept), "{namespace} has {kept}");
        }
    }

    #[test]
    fn repeated_write_stores_each_record_once() {
        let mut log = Log::new(2);
        let lines = vec![log.line("shop"), log.line("shop")];
        log.write_once(lines.clone());
        log.write_once(lines);
        assert_eq!(log.seconds("shop"), [1, 2]);
    }

    #[test]
    fn long_record_takes_one_write_and_displaces_few() {
        let noise: Vec<u8> = (0..12_000).map(|_| fastrand::u8(..)).collect();
        for (uid, kept) in [("x".repeat(16_000), 1), (BASE64.encode(&noise), 0)] {
            // The oldest records of the namespaces are in different segments.
            let mut log = Log::new(4);
            for namespace in ["a", "b", "c", "d"] {
                log.write(namespace, 40);
            }

            let dropped = log.dropped().count();
            let line = log.line_with("shop", &uid);
            assert!(log.write_once(vec![line]).is_empty());
            assert_eq!(log.seconds("shop").len(), kept);
            assert_eq!(log.dropped().0.contains_key("shop"), kept == 0);
            assert!(log.dropped().count() <= dropped + 2, "{:?}", log.dropped());
        }
    }
}
