//! Counts over time, in bounded memory.

use std::collections::BTreeMap;

use jiff::Timestamp;

/// Lengths of spans in seconds, each a multiple of the one before. The first is an hour, which
/// users need most often; the others are for longer periods.
pub(crate) const UNITS: [i64; 10] =
    [HOUR, 3 * HOUR, 6 * HOUR, 12 * HOUR, DAY, 7 * DAY, 28 * DAY, 84 * DAY, 336 * DAY, 3360 * DAY];

const HOUR: i64 = 3600;
const DAY: i64 = 24 * HOUR;

/// The longest span: the last of [`UNITS`], doubled 11 times. Spans are aligned to 1970, so one
/// such span covers all earlier timestamps, and another all later ones.
const LONGEST_SPAN_SECONDS: i64 = 2048 * 3360 * DAY;

/// Maximum number of spans: enough for the hours of more than a year.
const SPANS_MAX: usize = 10_000;

/// Counts events per hour, or per longer span if there are too many hours.
#[derive(Clone, Debug, Default)]
pub(crate) struct Timeline {
    /// Counts by the start of their span, in seconds.
    spans: BTreeMap<i64, u64>,
    /// Index of the spans' length in [`UNITS`].
    unit_index: usize,
}

/// A span of time, with the number of events.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize)]
pub(crate) struct Span {
    /// The start of the span.
    pub start: Timestamp,
    /// Number of events.
    #[serde(rename = "records")]
    pub count: u64,
}

impl Timeline {
    /// Counts an event.
    pub(crate) fn add(&mut self, at: Timestamp) {
        *self.spans.entry(span_start(at.as_second(), self.seconds())).or_default() += 1;
        while self.spans.len() > SPANS_MAX && self.unit_index + 1 < UNITS.len() {
            self.unit_index += 1;
            self.spans = merge_spans(&self.spans, self.seconds());
        }
    }

    /// Returns the length of a span.
    pub(crate) fn seconds(&self) -> i64 {
        UNITS.get(self.unit_index).copied().unwrap_or(i64::MAX)
    }

    /// Returns the spans that contain events.
    pub(crate) fn spans(&self) -> Vec<Span> {
        self.spans.iter().filter_map(|(start, count)| span(*start, *count)).collect()
    }

    /// Returns the length in seconds and the list of all spans from the first to the last,
    /// including empty ones. Uses the shortest length that needs at most `most` spans. If `most` is
    /// 1 and the events are on both sides of 1970, returns two.
    pub(crate) fn at_most(&self, most: usize) -> (i64, Vec<Span>) {
        let (Some((first, _)), Some((last, _))) =
            (self.spans.first_key_value(), self.spans.last_key_value())
        else {
            return (self.seconds(), Vec::new());
        };

        let unit = units()
            .filter(|unit| *unit >= self.seconds())
            .find(|unit| count_spans(*first, *last, *unit).is_some_and(|count| count <= most))
            .unwrap_or(LONGEST_SPAN_SECONDS);
        let spans = merge_spans(&self.spans, unit);

        let mut all = Vec::new();
        let mut at = span_start(*first, unit);
        while at <= *last {
            all.extend(span(at, spans.get(&at).copied().unwrap_or_default()));
            at += unit;
        }
        (unit, all)
    }
}

/// Returns the name of a span's length, such as `hour`, `3 hours`, `day` or `7 days`.
pub(crate) fn span_name(seconds: i64) -> String {
    let (length, name) =
        if seconds % DAY == 0 { (seconds / DAY, "day") } else { (seconds / HOUR, "hour") };
    if length == 1 { name.to_owned() } else { format!("{length} {name}s") }
}

/// Returns [`UNITS`], followed by longer spans, each twice as long as the one before.
fn units() -> impl Iterator<Item = i64> {
    let longer = std::iter::successors(UNITS.last().copied(), |unit| Some(unit * 2));
    UNITS.into_iter().chain(longer.skip(1).take_while(|unit| *unit <= LONGEST_SPAN_SECONDS))
}

/// Returns how many spans of `unit` seconds are needed from the second `first` to the second
/// `last`.
fn count_spans(first: i64, last: i64, unit: i64) -> Option<usize> {
    usize::try_from((span_start(last, unit) - span_start(first, unit)) / unit + 1).ok()
}

fn span_start(second: i64, unit: i64) -> i64 {
    second.div_euclid(unit) * unit
}

fn merge_spans(spans: &BTreeMap<i64, u64>, unit: i64) -> BTreeMap<i64, u64> {
    spans.iter().fold(BTreeMap::new(), |mut all, (at, count)| {
        *all.entry(span_start(*at, unit)).or_default() += count;
        all
    })
}

fn span(start: i64, count: u64) -> Option<Span> {
    // The earliest span may begin before the earliest valid timestamp.
    let start = Timestamp::from_second(start.max(Timestamp::MIN.as_second())).ok()?;
    Some(Span { start, count })
}

#[cfg(test)]
mod tests {
    use super::*;
    use jiff::SignedDuration;

    fn timeline(times: impl IntoIterator<Item = Timestamp>) -> Timeline {
        times.into_iter().fold(Timeline::default(), |mut timeline, at| {
            timeline.add(at);
            timeline
        })
    }

    fn timestamp(text: &str) -> Timestamp {
        text.parse().unwrap()
    }

    fn shown(spans: &[Span]) -> Vec<(String, u64)> {
        spans.iter().map(|span| (span.start.to_string(), span.count)).collect()
    }

    #[test]
    fn at_most_includes_empty_spans() {
        let timeline = timeline(
            ["2026-11-29T16:59:59Z", "2026-11-29T16:00:00Z", "2026-11-29T18:00:00Z"].map(timestamp),
        );
        let hours =
            [("2026-11-29T16:00:00Z", 2), ("2026-11-29T17:00:00Z", 0), ("2026-11-29T18:00:00Z", 1)]
                .map(|(start, count)| (start.to_owned(), count));
        let (seconds, spans) = timeline.at_most(3);
        assert_eq!(seconds, 3600);
        assert_eq!(shown(&spans), hours);

        let coarser = [("2026-11-29T15:00:00Z", 2), ("2026-11-29T18:00:00Z", 1)]
            .map(|(start, count)| (start.to_owned(), count));
        let (seconds, spans) = timeline.at_most(2);
        assert_eq!(seconds, 3 * 3600);
        assert_eq!(shown(&spans), coarser);
        assert_eq!(shown(&timeline.spans()).len(), 2, "hours without a record are left out");
    }

    #[test]
    fn timeline_of_many_hours_uses_longer_spans() {
        let first = timestamp("2000-01-01T00:00:00Z");
        let times = (0..50_000).map(|hours| first + SignedDuration::from_hours(hours));
        let timeline = timeline(times.chain([Timestamp::MIN, Timestamp::MAX]));
        assert!(timeline.spans().len() <= SPANS_MAX);
        assert_eq!(timeline.seconds(), 6 * 3600);

        let total: u64 = timeline.spans().iter().map(|span| span.count).sum();
        assert_eq!(total, 50_002);
        for most in [2, 3, 24, 72] {
            let (seconds, spans) = timeline.at_most(most);
            assert!(spans.len() <= most, "{most}: {} of {seconds}", spans.len());
            assert!(spans.len() * 2 >= most, "{most}: {} of {seconds}", spans.len());
            assert_eq!(spans.iter().map(|span| span.count).sum::<u64>(), 50_002);
        }

        let (_, spans) = timeline.at_most(1);
        assert_eq!(spans.len(), 2, "before and after 1970");
    }

    #[test]
    fn empty_timeline_has_no_spans() {
        let (_, spans) = Timeline::default().at_most(10);
        assert!(spans.is_empty());
    }
}
