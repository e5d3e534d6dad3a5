//! Follows audit logs as `tail -f` does, and keeps the newest rejections and warnings for the web
//! page. The page shows one *entry* for all records of the same request.

use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use serde_json::{Value, json};

use super::rejection::UiRejection;
use crate::admin::audit::query::{LogError, Reader};
use crate::admin::audit::report::Groups;
use crate::webhook::audit::Decision;

/// Number of entries that are kept.
const ENTRIES_MAX: usize = 200;
/// After reading so many rejections without reaching the end of the logs, the page says that it is
/// still reading.
const BACKLOG_MIN: u64 = 500;

struct CollectedRejections {
    groups: Groups<UiRejection>,
    /// Whether the logs have records that weren't read yet.
    is_reading: bool,
    /// The names of the logs from which more records can come.
    watched: Vec<String>,
    /// Number of lines that weren't records.
    skipped: u64,
    /// Why records may be missing now.
    gaps: Vec<String>,
    /// Why logs are no longer read.
    errors: Vec<String>,
}

impl CollectedRejections {
    fn all_notes(&self) -> Vec<&str> {
        let reading =
            "Still reading the log: the count is incomplete, and newer rejections follow.";
        let notes = self.errors.iter().chain(&self.gaps).map(String::as_str);
        self.is_reading.then_some(reading).into_iter().chain(notes).collect()
    }
}

#[derive(Clone)]
pub(crate) struct Rejected(Arc<Mutex<CollectedRejections>>);

impl Rejected {
    /// Starts a thread that collects the reader's rejections, until its logs or the process end.
    pub(crate) fn follow(mut reader: Reader) -> io::Result<Self> {
        let decisions = [Decision::Rejected, Decision::Warned];
        reader.selector.filter.decisions = decisions.into();
        reader.selector.add_crd_rejections(&decisions);

        let rejected = Self(Arc::new(Mutex::new(CollectedRejections {
            // No limit in bytes is needed, since `UiRejection` bounds the size of each entry.
            groups: Groups::new(ENTRIES_MAX, usize::MAX),
            is_reading: true,
            watched: reader.watched(),
            skipped: 0,
            gaps: reader.describe_gaps(),
            errors: Vec::new(),
        })));

        let collector = rejected.clone();
        let thread = std::thread::Builder::new().name("rejections".to_owned());
        thread.spawn(move || collector.collect(reader))?;
        Ok(rejected)
    }

    fn lock(&self) -> MutexGuard<'_, CollectedRejections> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn collect(&self, mut reader: Reader) {
        loop {
            // After an error in one log, the other logs can still be read.
            while let Err(error) = self.read_to_end(&mut reader) {
                self.add_error(&error);
            }

            self.copy_reader_state(&reader);
            if reader.is_over() {
                return;
            }
            if let Err(error) = reader.wait() {
                self.add_error(&error);
            }
        }
    }

    /// Adds the rejections that the logs have now.
    fn read_to_end(&self, reader: &mut Reader) -> Result<(), LogError> {
        let before = self.lock().groups.added();
        while let Some(recorded) = reader.next_record()? {
            let mut collected = self.lock();
            collected.groups.add(recorded, UiRejection::new);
            collected.is_reading |= collected.groups.added() - before > BACKLOG_MIN;
        }
        Ok(())
    }

    fn add_error(&self, error: &LogError) {
        self.lock().errors.push(format!("Later rejections are missing: {error}"));
    }

    fn copy_reader_state(&self, reader: &Reader) {
        // Do this before locking: it reads the file system, which must not keep a page waiting.
        let gaps = reader.describe_gaps();

        let mut collected = self.lock();
        collected.gaps = gaps;
        collected.watched = reader.watched();
        collected.skipped = reader.skipped();
        collected.is_reading = false;
    }

    /// Returns the newest record of each entry, without its manifest.
    pub(super) fn to_json(&self) -> Value {
        let collected = self.lock();
        let records: Vec<_> = collected
            .groups
            .newest_first()
            .map(|(_, group)| group.newest.to_json(group.times))
            .collect();
        json!({
            "records": records,
            "count": collected.groups.added(),
            "skipped": collected.skipped,
            "notes": collected.all_notes()
        })
    }

    /// Returns all entries for a page that has seen `count` records. An entry has HTML only if it
    /// has got a later record. Records are numbered in the order in which they were read.
    pub(super) fn entries_after(&self, count: u64) -> Value {
        let collected = self.lock();
        let entries = collected.groups.newest_first().map(|((time, number), group)| {
            let has_changed = group.last > count;
            let html = has_changed.then(|| group.newest.to_html(group.times));
            json!({
                "id": group.first,
                "rank": [time.as_millisecond(), number],
                "times": group.times,
                "html": html
            })
        });
        let entries: Vec<_> = entries.collect();

        json!({
            "entries": entries,
            "count": collected.groups.added(),
            "skipped": collected.skipped,
            "notes": collected.all_notes(),
            "watched": collected.watched,
            "isReading": collected.is_reading,
        })
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;
    use std::path::Path;
    use std::time::{Duration, Instant};

    use jiff::Timestamp;

    use super::*;
    use crate::admin::audit::query::{Follow, Selector};

    fn follow(log: &Path) -> Rejected {
        let reader = Reader::open(&[log.to_owned()], Selector::default(), Follow::Yes);
        Rejected::follow(reader.unwrap()).unwrap()
    }

    fn record(stage: &str, decision: &str) -> Value {
        let sample = include_str!("../../../tests/compat/0.5.0/audit.log");
        let mut record: Value = serde_json::from_str(sample.lines().next().unwrap()).unwrap();
        let changes =
            json!({"stage": stage, "decision": decision, "code": null, "provisional": null});
        json_patch::merge(&mut record, &changes);
        record["time"] = json!(format!("{:.3}", Timestamp::now()));
        record
    }

    #[test]
    fn count_is_complete_unless_the_page_says_so() {
        let folder = tempfile::tempdir().unwrap();
        let line = |number: u32| {
            let mut record = record("validate", "rejected");
            record["uid"] = json!(number.to_string());
            record.to_string()
        };
        let log = folder.path().join("audit.log");
        std::fs::write(&log, (0..200).map(line).collect::<Vec<_>>().join("\n")).unwrap();
        std::fs::write(folder.path().join("audit.log.1.gz"), "").unwrap();
        let rejected = follow(&log);

        let started = Instant::now();
        let mut page = rejected.entries_after(u64::MAX);
        while page["notes"].to_string().contains("Still reading") {
            assert!(started.elapsed() < Duration::from_secs(30));
            std::thread::sleep(Duration::from_millis(1));
            page = rejected.entries_after(u64::MAX);
        }

        assert_eq!(page["count"], 200);
        assert!(page["notes"].to_string().contains("audit.log.1.gz is next to the log"), "{page}");
    }

    #[test]
    fn busy_log_hides_no_rejection_by_the_crd() {
        let mut log = tempfile::NamedTempFile::new().unwrap();
        writeln!(log, "{}", record("mutate", "found")).unwrap();
        let rejected = follow(log.path());

        let started = Instant::now();
        while rejected.to_json()["count"] == 0 {
            assert!(started.elapsed() < Duration::from_secs(30));
            writeln!(log, "{}", record("validate", "allowed")).unwrap();
            std::thread::sleep(Duration::from_millis(100));
        }
    }
}
