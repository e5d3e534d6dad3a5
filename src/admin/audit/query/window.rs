//! Sorts records by time, as far as bounded memory allows.

use std::collections::BTreeMap;

use jiff::Timestamp;

use super::item::Recorded;

/// Default size: enough for the logs of several containers, one after the other, at the kubelet's
/// size of 10 MiB each.
const DEFAULT_BYTES: usize = 32 * 1024 * 1024;

/// Memory that a record takes in addition to its line.
const RECORD_BYTES: usize = 1024;

/// Keeps records until they exceed the window's size, and then returns the oldest first. A late
/// record is sorted in if the window still reaches back far enough; otherwise it is returned out of
/// order, and counted as late.
#[derive(Debug)]
pub(crate) struct Window {
    bytes_max: usize,
    bytes: usize,
    /// Sorted by time. Records with the same time stay in the order of arrival.
    held: BTreeMap<(Timestamp, u64), Box<Recorded>>,
    added: u64,
    /// Time of the newest record that was returned.
    newest_returned: Option<Timestamp>,
    late: u64,
}

impl Default for Window {
    fn default() -> Self {
        Self::new(DEFAULT_BYTES)
    }
}

impl Window {
    /// Creates a window of `bytes_max` bytes.
    pub(crate) fn new(bytes_max: usize) -> Self {
        Self {
            bytes_max,
            bytes: 0,
            held: BTreeMap::new(),
            added: 0,
            newest_returned: None,
            late: 0,
        }
    }

    /// Adds a record.
    pub(crate) fn add(&mut self, mut recorded: Recorded) {
        recorded.shrink();
        self.bytes += size(&recorded);
        self.held.insert((recorded.entry.time.at, self.added), Box::new(recorded));
        self.added += 1;
    }

    /// Removes and returns the oldest record if the records exceed the window's size.
    pub(crate) fn pop_if_full(&mut self) -> Option<Recorded> {
        if self.bytes > self.bytes_max { self.pop_oldest() } else { None }
    }

    /// Removes and returns the oldest record.
    pub(crate) fn pop_oldest(&mut self) -> Option<Recorded> {
        let ((at, _), recorded) = self.held.pop_first()?;
        self.bytes -= size(&recorded);
        if self.newest_returned.is_some_and(|newest_returned| at < newest_returned) {
            self.late += 1;
        } else {
            self.newest_returned = Some(at);
        }
        Some(*recorded)
    }

    /// Returns how many records arrived too late to be sorted in.
    pub(crate) fn late(&self) -> u64 {
        self.late
    }
}

fn size(recorded: &Recorded) -> usize {
    recorded.line().len() + RECORD_BYTES
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::admin::audit::query::item::tests::recorded;

    /// Sends records of these minutes through a window for `room` records. Returns them in the
    /// order in which they leave it, and how many were late.
    fn pass_through_window(minutes: &[u32], room: usize) -> (Vec<String>, u64) {
        let record_at = |minute: u32, uid: usize| {
            recorded(|record| {
                record.time = format!("2026-11-29T16:{minute:02}:00.000Z");
                record.uid = format!("{uid:03}");
            })
        };

        let mut window = Window::new(room * size(&record_at(0, 0)));
        let mut added = Vec::new();
        let label = |recorded: Recorded| {
            format!("{}/{}", &recorded.entry.time.text[14..16], recorded.entry.uid)
        };

        for (uid, minute) in minutes.iter().enumerate() {
            window.add(record_at(*minute, uid));
            added.extend(std::iter::from_fn(|| window.pop_if_full()).map(label));
        }

        assert!(window.held.len() <= room);
        added.extend(std::iter::from_fn(|| window.pop_oldest()).map(label));
        (added, window.late())
    }

    #[test]
    fn window_sorts_by_time_then_arrival() {
        let (added, late) = pass_through_window(&[3, 4, 5, 1, 4, 6], 9);
        assert_eq!(added, ["01/003", "03/000", "04/001", "04/004", "05/002", "06/005"]);
        assert_eq!(late, 0);
    }

    #[test]
    fn record_beyond_window_counts_as_late() {
        let (added, late) = pass_through_window(&[2, 3, 4, 5, 1, 2, 6], 2);
        assert_eq!(added, ["02/000", "03/001", "01/004", "02/005", "04/002", "05/003", "06/006"]);
        assert_eq!(late, 2);
        let (_, late) = pass_through_window(&[1, 2, 3, 1], 0);
        assert_eq!(late, 1);
    }
}
