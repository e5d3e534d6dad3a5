//! Merges several logs by time.

use std::path::Path;

use super::item::{Recorded, Skipped};
use super::log::{Log, LogError};

/// Merges the records of several logs, such as those of two servers, by time. Records of the same
/// log keep their order.
#[derive(Debug)]
pub(crate) struct Merged {
    logs: Vec<(Log, Option<Recorded>)>,
}

impl Merged {
    /// Creates the merge of these logs, and reads nothing yet.
    pub(crate) fn new(logs: Vec<Log>) -> Self {
        Self { logs: logs.into_iter().map(|log| (log, None)).collect() }
    }

    /// Returns the next record. Passes the lines that are skipped on the way to `skip`.
    pub(crate) fn next_record(
        &mut self,
        skip: &mut dyn FnMut(Skipped),
    ) -> Result<Option<Recorded>, LogError> {
        // Merging needs the next record of every log. A single log doesn't need that, and a
        // followed log may not have one yet.
        if let [(log, _)] = self.logs.as_mut_slice() {
            return next_record_of(log, skip);
        }

        for (log, ahead) in self.logs.iter_mut().filter(|(_, ahead)| ahead.is_none()) {
            *ahead = next_record_of(log, skip)?;
        }

        let first = self.logs.iter_mut().filter(|(_, ahead)| ahead.is_some());
        let first =
            first.min_by_key(|(_, ahead)| ahead.as_ref().map(|recorded| recorded.entry.time.at));
        Ok(first.and_then(|(_, ahead)| ahead.take()))
    }

    /// Whether `path` leads to a file of one of the logs.
    pub(crate) fn reads(&self, path: &Path) -> bool {
        self.logs.iter().any(|(log, _)| log.reads(path))
    }

    /// Whether standard output leads to a file of one of the logs.
    pub(crate) fn reads_stdout(&self) -> bool {
        self.logs.iter().any(|(log, _)| log.reads_stdout())
    }

    /// Whether a server that writes one of the logs uses `path`.
    pub(crate) fn claims(&self, path: &Path) -> bool {
        self.logs.iter().any(|(log, _)| log.claims(path))
    }

    /// Returns the logs.
    pub(crate) fn logs(&self) -> impl Iterator<Item = &Log> {
        self.logs.iter().map(|(log, _)| log)
    }

    /// Whether no log can have any more lines.
    pub(crate) fn is_over(&self) -> bool {
        self.logs.iter().all(|(log, ahead)| ahead.is_none() && log.is_over())
    }
}

fn next_record_of(
    log: &mut Log,
    skip: &mut dyn FnMut(Skipped),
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
            Log::open(&path).unwrap()
        };

        let mut merged =
            Merged::new(vec![log("a", &[1, 4, 5]), log("b", &[2, 3, 6]), log("c", &[])]);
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
