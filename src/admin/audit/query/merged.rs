//! Merges several logs by time.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;

use super::item::{Recorded, SkippedLineError};
use super::log::{Log, LogError};

/// Merges the records of several logs, such as those of two servers, by time. Records of the same
/// log keep their order.
#[derive(Debug, Default)]
pub(super) struct Merged {
    logs: BTreeMap<LogNumber, Log>,
    /// The next record of each log that has one, the oldest first.
    ahead: BTreeMap<(Timestamp, LogNumber), Recorded>,
    /// The logs whose next record must be read into `ahead`. A log that returns none stays out of
    /// this set until `ahead` is empty.
    to_read: BTreeSet<LogNumber>,
}

/// A log's place in the order in which the logs were added.
type LogNumber = u64;

impl Merged {
    /// Adds a log, without the files that an earlier log has.
    pub(super) fn add(&mut self, mut log: Log) {
        for earlier in self.logs() {
            log.skip_files_of(earlier);
        }

        let number = self.logs.last_key_value().map_or(0, |(last, _)| last + 1);
        self.logs.insert(number, log);
        self.to_read.insert(number);
    }

    /// Closes the logs that `keep` rejects, unless their next record is still in `ahead`.
    pub(super) fn retain(&mut self, keep: impl Fn(&Log) -> bool) {
        let has_record = |number| self.ahead.keys().any(|(_, of_log)| *of_log == number);
        self.logs.retain(|number, log| keep(log) || has_record(*number));
    }

    /// Returns the next record, or `None` if no log has one now. Passes the lines that are skipped
    /// on the way to `skip`. After an error, the other logs can still be read.
    pub(super) fn next_record(
        &mut self,
        skip: &mut dyn FnMut(SkippedLineError),
    ) -> Result<Option<Recorded>, LogError> {
        while let Some(number) = self.to_read.pop_first() {
            if let Some(log) = self.logs.get_mut(&number)
                && let Some(recorded) = next_record_of(log, skip)?
            {
                self.ahead.insert((recorded.entry.time.at, number), recorded);
            }
        }

        let Some(((_, number), oldest)) = self.ahead.pop_first() else {
            // No log has a record now, so the next call tries all of them again.
            self.to_read.extend(self.logs.keys());
            return Ok(None);
        };
        self.to_read.insert(number);
        Ok(Some(oldest))
    }

    /// Returns the logs.
    pub(super) fn logs(&self) -> impl Iterator<Item = &Log> {
        self.logs.values()
    }

    /// Whether no log can have any more lines.
    pub(super) fn is_over(&self) -> bool {
        self.ahead.is_empty() && self.logs().all(Log::is_over)
    }
}

fn next_record_of(
    log: &mut Log,
    skip: &mut dyn FnMut(SkippedLineError),
) -> Result<Option<Recorded>, LogError> {
    loop {
        match log.next_item()? {
            Some(Ok(recorded)) => return Ok(Some(recorded)),
            Some(Err(skipped)) => skip(skipped),
            None => return Ok(None),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::admin::audit::query::Follow;
    use crate::admin::audit::query::item::tests::recorded;
    use std::fs;

    #[test]
    fn merged_records_are_sorted_by_time() {
        let directory = tempfile::tempdir().unwrap();
        let log = |name: &str, seconds: &[u32]| {
            let mut text = String::from("foreign\n");
            for second in seconds {
                let record =
                    recorded(|record| record.time = format!("2026-11-29T16:00:{second:02}Z"));
                text += &(String::from_utf8(record.line().to_vec()).unwrap() + "\n");
            }

            let path = directory.path().join(name);
            fs::write(&path, text).unwrap();
            Log::open(&path, Follow::No).unwrap()
        };

        let mut merged = Merged::default();
        merged.add(log("a", &[1, 4, 5]));
        merged.add(log("b", &[2, 3, 6]));
        merged.add(log("c", &[]));
        let (mut times, mut skipped) = (Vec::new(), 0);
        while let Some(recorded) = merged.next_record(&mut |_| skipped += 1).unwrap() {
            times.push(recorded.entry.time.text[17..19].to_owned());
        }

        assert_eq!(
            (times, skipped),
            (["01", "02", "03", "04", "05", "06"].map(String::from).to_vec(), 3)
        );
        assert!(merged.is_over());
    }
}
