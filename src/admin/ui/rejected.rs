//! Follows audit logs, and keeps their newest rejections.

use std::collections::{BTreeSet, HashSet};
use std::hash::{BuildHasher as _, RandomState};
use std::path::{Path, PathBuf};
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, sync_channel};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use jiff::Timestamp;
use serde_json::{Value, json};

use super::rejection::UiRejection;
use crate::admin::audit::query::{Item, Log, LogError, Pairs, Recorded};
use crate::admin::audit::report::Groups;
use crate::webhook::audit::Decision;

/// Number of entries that are kept. All repeats of a request are one entry.
const ENTRIES_MAX: usize = 200;
/// Number of records that wait for the collector. Each record can have 8 MiB.
const WAITING_MAX: usize = 8;
/// For a shorter time, a log may be missing because it is being rotated.
const ROTATION_TIME: Duration = Duration::from_secs(1);

/// Why audit logs can't be followed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum FollowError {
    #[error(transparent)]
    Log(#[from] LogError),
    #[error("can't start threads: {0}")]
    Thread(#[from] std::io::Error),
}

struct CollectedRejections {
    groups: Groups<UiRejection>,
    /// The logs that are still being read, by their display names.
    watched: Vec<String>,
    skipped: u64,
    /// Why later records may be missing.
    notes: Vec<String>,
    /// The watched logs that no file has the name of.
    missing: BTreeSet<String>,
}

impl CollectedRejections {
    fn all_notes(&self) -> Vec<String> {
        let missing = self.missing.iter().map(|name| {
            format!(
                "{name} is missing, so later rejections are too, until the file is there again."
            )
        });
        self.notes.iter().cloned().chain(missing).collect()
    }
}

#[derive(Clone)]
pub(crate) struct Rejected(Arc<Mutex<CollectedRejections>>);

impl Rejected {
    /// Starts a thread for each log, and a collector thread. The threads exit with the process.
    pub(crate) fn follow(paths: &[PathBuf]) -> Result<Self, FollowError> {
        let watched = paths.iter().map(|path| log_name(path)).collect();
        let collected = CollectedRejections {
            groups: Groups::new(ENTRIES_MAX),
            watched,
            skipped: 0,
            notes: Vec::new(),
            missing: BTreeSet::new(),
        };
        let rejected = Self(Arc::new(Mutex::new(collected)));
        let (sender, receiver) = sync_channel(WAITING_MAX);
        let thread = |name: &str| std::thread::Builder::new().name(name.to_owned());

        for path in paths {
            let log = Log::open(path)?.follow();
            let reader = rejected.clone();
            let sender = sender.clone();
            let name = log_name(path);
            thread("audit-log").spawn(move || reader.read_log(log, &name, &sender))?;
        }

        let collector = rejected.clone();
        thread("rejections").spawn(move || collector.collect(&receiver))?;
        Ok(rejected)
    }

    fn lock(&self) -> MutexGuard<'_, CollectedRejections> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Forwards the records of a log to the collector, and finally notes why no more records
    /// follow.
    fn read_log(&self, log: Log, name: &str, sender: &SyncSender<Item>) {
        let why = self.forward_records(log, name, sender);

        let mut collected = self.lock();
        collected.notes.push(why);
        collected.watched.retain(|other| other != name);
    }

    /// Sends the records of a log until the log ends or fails. Returns the reason, as a note for the
    /// page.
    fn forward_records(&self, mut log: Log, name: &str, sender: &SyncSender<Item>) -> String {
        let mut seen_at = Instant::now();
        loop {
            match log.next_item() {
                // The collector runs as long as any reader.
                Ok(Some(item)) => drop(sender.send(item)),
                Ok(None) if let Some(file) = log.binary_file() => {
                    return format!("{file} wasn't read, since it isn't text: unpack it first.");
                }
                Ok(None) if log.is_over() => {
                    return "The input has ended, so later rejections are missing.".to_owned();
                }
                Ok(None) => {
                    if !log.is_missing() {
                        seen_at = Instant::now();
                        self.lock().missing.remove(name);
                    } else if seen_at.elapsed() > ROTATION_TIME {
                        self.lock().missing.insert(name.to_owned());
                    }
                    std::thread::sleep(Duration::from_millis(200));
                }
                Err(error) => return format!("Later rejections are missing: {error}"),
            }
        }
    }

    fn collect(&self, receiver: &Receiver<Item>) {
        let mut pairs = Pairs::new(Timestamp::now());
        // Two names can lead to one record, and a newer copy of a log has the old records again.
        let hasher = RandomState::new();
        let mut seen = HashSet::new();
        loop {
            let next = pairs.receive(receiver);
            let is_over = matches!(next, Err(RecvTimeoutError::Disconnected));
            match next {
                Ok(Ok(recorded)) if !seen.insert(hasher.hash_one(recorded.line())) => {}
                Ok(Ok(recorded)) => {
                    pairs.add(recorded).iter().for_each(|recorded| self.add(recorded));
                }
                Ok(Err(_)) => self.lock().skipped += 1,
                Err(_) => {}
            }

            while let Some(alone) = pairs.next_alone(is_over) {
                self.add(&alone);
            }

            if is_over {
                return;
            }
        }
    }

    fn add(&self, recorded: &Recorded) {
        if recorded.entry.decision != Decision::Allowed {
            let rejection = UiRejection::new(recorded);
            self.lock().groups.add(recorded, rejection);
        }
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

    /// Returns all entries for a page that has seen `count` records. Only the entries that have
    /// changed since have HTML.
    pub(super) fn entries_after(&self, count: u64) -> Value {
        let collected = self.lock();
        let entries = collected.groups.newest_first().map(|((time, number), group)| {
            let html = (group.last > count).then(|| group.newest.to_html(group.times));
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
            "watched": collected.watched.iter().filter(|it| !collected.missing.contains(*it)).collect::<Vec<_>>(),
        })
    }
}

fn log_name(log: &Path) -> String {
    if log.as_os_str() == "-" { "standard input".to_owned() } else { log.display().to_string() }
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;
    use std::time::Instant;

    use super::*;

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
    fn busy_log_hides_no_rejection_by_the_crd() {
        let mut log = tempfile::NamedTempFile::new().unwrap();
        writeln!(log, "{}", record("mutate", "found")).unwrap();
        let rejected = Rejected::follow(&[log.path().to_owned()]).unwrap();

        let started = Instant::now();
        while rejected.to_json()["count"] == 0 {
            assert!(started.elapsed() < Duration::from_secs(30));
            writeln!(log, "{}", record("validate", "allowed")).unwrap();
            std::thread::sleep(Duration::from_millis(100));
        }
    }
}
