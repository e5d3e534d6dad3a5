//! Checks whether what clients saw of a register is linearizable: as if each operation had happened
//! at one moment between its begin and its end.
//!
//! Each value is written only once. So, for each value, it is enough to compare the first end and
//! the last begin of its operations (Gibbons and Korach, *Testing Shared Memories*, 1997). If the
//! end comes first, the register had this value at least between the two, and no other one. If the
//! begin comes first, all operations with the value may have happened at one moment between the
//! two.

use std::collections::BTreeMap;
use std::time::Duration;

/// A register's value, or `None` before the first write.
pub type Value = Option<u32>;

/// A write or a read. Its times count from the begin of the history.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Operation {
    pub value: Value,
    pub is_write: bool,
    pub begin: Duration,
    /// `None` for a write without a response, which may take effect at any time, or never. Reads
    /// without a response are left out.
    pub end: Option<Duration>,
}

/// All operations with one value.
struct Span {
    value: Value,
    written: Duration,
    first_end: Duration,
    last_begin: Duration,
    is_read: bool,
}

/// Returns why a history isn't linearizable, or `None` if it is.
pub fn find_violation(history: &[Operation]) -> Option<String> {
    let mut spans = BTreeMap::from([(None, Span::new(None, Duration::ZERO, Duration::ZERO))]);
    for write in history.iter().filter(|operation| operation.is_write) {
        let span = Span::new(write.value, write.begin, write.end.unwrap_or(Duration::MAX));
        if spans.insert(write.value, span).is_some() {
            return Some(format!("{:?} was written twice", write.value));
        }
    }

    for read in history.iter().filter(|operation| !operation.is_write) {
        let Some(span) = spans.get_mut(&read.value) else {
            return Some(format!("{:?} was read, which no client has written", read.value));
        };

        let end = read.end.unwrap_or(Duration::MAX);
        if end < span.written {
            return Some(format!("{:?} was read at {end:?}, and written later", read.value));
        }

        span.is_read = true;
        span.first_end = span.first_end.min(end);
        span.last_begin = span.last_begin.max(read.begin);
    }

    // A write that may never have happened excludes nothing.
    let spans: Vec<Span> =
        spans.into_values().filter(|span| span.is_read || span.first_end < Duration::MAX).collect();
    let (mut held, moments): (Vec<Span>, Vec<Span>) =
        spans.into_iter().partition(|span| span.first_end < span.last_begin);
    held.sort_by_key(|span| span.first_end);

    if let Some([one, other]) =
        held.array_windows().find(|[one, other]| other.first_end < one.last_begin)
    {
        return Some(format!("{one} and {other}"));
    }

    let within = |moment: &Span, held: &Span| {
        held.first_end < moment.last_begin && moment.first_end < held.last_begin
    };
    let find = |moment: &Span| {
        held.iter().find(|held| within(moment, held)).map(|held| format!("{held}, and {moment}"))
    };
    moments.iter().find_map(find)
}

impl Span {
    const fn new(value: Value, begin: Duration, end: Duration) -> Self {
        Self { value, written: begin, first_end: end, last_begin: begin, is_read: false }
    }
}

impl std::fmt::Display for Span {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Self { value, first_end, last_begin, .. } = self;
        if first_end < last_begin {
            write!(formatter, "{value:?} was there from {first_end:?} to {last_begin:?}")
        } else {
            write!(
                formatter,
                "{value:?} was there for a moment between {last_begin:?} and {first_end:?}"
            )
        }
    }
}
