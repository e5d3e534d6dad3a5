//! Follows audit logs, and keeps their newest rejections.

use std::path::{Path, PathBuf};
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, sync_channel};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use jiff::Timestamp;
use serde_json::{Value, json};

use super::rejection::Rejection;
use crate::audit::Decision;
use crate::audit::query::{Item, Log, LogError, Pairs, Recorded};
use crate::audit::report::Groups;

/// Number of entries that are kept. All repeats of a request are one entry.
const ENTRIES_MAX: usize = 200;
/// Number of records that wait for the collector. Each can have 8 MiB.
const WAITING_MAX: usize = 8;
/// If a record of `/mutate` has no partner after this time, the CRD has rejected its request.
const QUIET: Duration = Duration::from_secs(1);

/// Why audit logs can't be followed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum FollowError {
    #[error(transparent)]
    Log(#[from] LogError),
    #[error("can't start threads: {0}")]
    Thread(#[from] std::io::Error),
}

struct Found {
    groups: Groups<Rejection>,
    /// The logs that are still being read, as people know them.
    watched: Vec<String>,
    skipped: u64,
    /// Why later records may be missing.
    notes: Vec<String>,
}

#[derive(Clone)]
pub(crate) struct Rejected(Arc<Mutex<Found>>);

impl Rejected {
    /// Starts a thread for each log, and one that collects. They exit with the process.
    pub(crate) fn follow(paths: &[PathBuf]) -> Result<Self, FollowError> {
        let watched = paths.iter().map(|path| name(path)).collect();
        let found = Found { groups: Groups::new(ENTRIES_MAX), watched, skipped: 0, notes: Vec::new() };
        let (rejected, (sender, receiver)) = (Self(Arc::new(Mutex::new(found))), sync_channel(WAITING_MAX));
        let thread = |name: &str| std::thread::Builder::new().name(name.to_owned());

        for path in paths {
            let log = Log::open(path)?.follow();
            let (rejected, sender) = (rejected.clone(), sender.clone());
            let name = name(path);
            let read = move || {
                let why = read(log, &sender);
                let mut found = rejected.found();
                found.notes.push(why);
                found.watched.retain(|other| *other != name);
            };
            thread("audit-log").spawn(read)?;
        }

        let collector = rejected.clone();
        thread("rejections").spawn(move || collector.collect(&receiver))?;
        Ok(rejected)
    }

    fn found(&self) -> MutexGuard<'_, Found> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn collect(&self, receiver: &Receiver<Item>) {
        let mut pairs = Pairs::default();
        let started = Timestamp::now();
        let mut quiet_since = Instant::now();
        loop {
            let next = receiver.recv_timeout(QUIET);
            // While old records are read, the partner may still come from another log.
            if let Ok(Ok(recorded)) = &next
                && (recorded.entry.decision == Decision::Found || recorded.entry.time.at < started)
            {
                quiet_since = Instant::now();
            }

            let is_quiet = next.is_err() || quiet_since.elapsed() >= QUIET;
            let is_over = matches!(next, Err(RecvTimeoutError::Disconnected));
            match next {
                Ok(Ok(recorded)) => pairs.add(recorded).iter().for_each(|recorded| self.add(recorded)),
                Ok(Err(_)) => self.found().skipped += 1,
                Err(_) => {}
            }

            while let Some(alone) = pairs.next_alone(is_quiet) {
                self.add(&alone);
            }

            if is_over {
                return;
            }
        }
    }

    fn add(&self, recorded: &Recorded) {
        if recorded.entry.decision != Decision::Allowed {
            let rejection = Rejection::new(recorded);
            self.found().groups.add(recorded, rejection);
        }
    }

    /// Returns the newest record of each entry, without its manifest.
    pub(super) fn to_json(&self) -> Value {
        let found = self.found();
        let records: Vec<_> =
            found.groups.newest_first().map(|(_, it)| it.newest.to_json(it.times)).collect();
        json!({"records": records, "count": found.groups.added(), "skipped": found.skipped, "notes": found.notes})
    }

    /// Returns all entries for a page that has seen `count` records. Only those that have changed since have HTML.
    pub(super) fn entries_after(&self, count: u64) -> Value {
        let found = self.found();
        let entries = found.groups.newest_first().map(|((time, number), group)| {
            let html = (group.last > count).then(|| group.newest.to_html(group.times));
            json!({"id": group.first, "rank": [time.as_millisecond(), number], "times": group.times, "html": html})
        });
        let entries: Vec<_> = entries.collect();

        json!({
            "entries": entries, "count": found.groups.added(), "skipped": found.skipped, "notes": found.notes,
            "watched": found.watched,
        })
    }
}

fn name(log: &Path) -> String {
    if log.as_os_str() == "-" { "standard input".to_owned() } else { log.display().to_string() }
}

/// Passes records on while there can be more. Returns why there can't.
fn read(mut log: Log, sender: &SyncSender<Item>) -> String {
    loop {
        match log.next_item() {
            // The collector runs as long as any reader.
            Ok(Some(item)) => drop(sender.send(item)),
            Ok(None) if log.is_over() => {
                return "The input has ended, so later rejections are missing.".to_owned();
            }
            Ok(None) => std::thread::sleep(Duration::from_millis(200)),
            Err(error) => return format!("Later rejections are missing: {error}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;

    use super::*;

    fn record(stage: &str, decision: &str) -> Value {
        let sample = include_str!("../../tests/compat/580a9374/audit.log");
        let mut record: Value = serde_json::from_str(sample.lines().next().unwrap()).unwrap();
        let changes = json!({"stage": stage, "decision": decision, "code": null, "provisional": null});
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
            assert!(started.elapsed() < 30 * QUIET);
            writeln!(log, "{}", record("validate", "allowed")).unwrap();
            std::thread::sleep(QUIET / 10);
        }
    }
}
