//! Finds the requests that a cluster applied around a time, for `backup log`.
//!
//! WAL entries have no times. But the backup stores the WAL in *parts* that also have *marks*,
//! which say when the member had applied which entry. A request lies between two marks.

use std::collections::BTreeMap;

use jiff::Timestamp;

use super::cursor::prefetch;
use super::error::RecoveryError;
use super::index::RaftIndex;
use super::marks::time_of;
use super::object::Part;
use super::replay::parse_part;
use super::request::{Description, revokes_lease};
use super::runs::Period;
use super::store::Store;
use super::timeline::Timeline;
use crate::base::pb::backuppb::record::Content;

/// A request, and the period in which etcd applied the request.
pub(crate) struct Applied {
    pub(crate) period: Period,
    pub(crate) request: Description,
}

/// Returns the parts that can have entries of a time window.
pub(crate) fn parts_of(timeline: &Timeline, window: Period) -> Vec<Part> {
    let parts = &timeline.parts;
    // An entry's time is between the surrounding marks, which may be in the previous and the next
    // part.
    let first = timeline.parts_around(window.from).first().map_or_default(|part| part.first);
    let last = parts.iter().filter(|part| part.until > window.until).map(|part| part.last).min();
    let is_near = |part: &&Part| part.first >= first && last.is_none_or(|last| part.last <= last);
    parts.iter().filter(is_near).copied().collect()
}

/// Returns the requests of a time that may concern keys with a prefix, by their index. Reports and
/// skips unreadable parts.
pub(crate) async fn find_requests(
    store: &Store,
    timeline: &Timeline,
    parts: &[Part],
    window: Period,
    prefix: &[u8],
    report_unreadable: fn(&Part, &RecoveryError),
) -> Result<BTreeMap<RaftIndex, Applied>, RecoveryError> {
    // Until the first mark, the time of the oldest snapshot serves as the lower bound.
    let last_mark = timeline.fulls.first().map(|full| full.taken);
    let mut search = Search { window, last_mark, undated: Vec::new(), found: BTreeMap::new() };
    let mut fetched = prefetch(store, timeline, parts);
    for part in parts {
        let records = match parse_part(timeline.directory(), part, &fetched.next().await?) {
            Ok(content) => content.records,
            Err(error) => {
                report_unreadable(part, &error);
                continue;
            }
        };
        for record in records {
            match record.content {
                Some(Content::Entry(entry)) => {
                    let Some(request) = Description::of(&entry) else { continue };
                    // The WAL doesn't say which keys a lease had, so any revocation may matter.
                    if request.concerns(prefix) || revokes_lease(&entry) {
                        search.undated.push((entry.raft_index(), request));
                    }
                }
                Some(Content::Mark(mark)) => search.date_requests(time_of(&mark)),
                None => {}
            }
        }
    }

    // Requests after the last mark get that mark's time: the member has stopped before the next.
    if let Some(last_mark) = search.last_mark {
        search.date_requests(last_mark);
    }
    Ok(search.found)
}

struct Search {
    window: Period,
    last_mark: Option<Timestamp>,
    /// The requests since `last_mark`, with their indices.
    undated: Vec<(RaftIndex, Description)>,
    found: BTreeMap<RaftIndex, Applied>,
}

impl Search {
    /// Dates the requests before a mark, and keeps the requests if their period overlaps the
    /// window.
    fn date_requests(&mut self, mark: Timestamp) {
        let period = Period { from: self.last_mark.unwrap_or(mark).min(mark), until: mark };
        self.last_mark = Some(mark);
        if period.until < self.window.from || period.from > self.window.until {
            self.undated.clear();
            return;
        }

        for (index, request) in self.undated.drain(..) {
            // Two members may have uploaded the same entries.
            self.found.entry(index).or_insert(Applied { period, request });
        }
    }
}
