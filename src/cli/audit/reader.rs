//! Opens the audit logs that the command line names, and reads the selected records one by one.

use std::path::PathBuf;

use crate::admin::audit::query::{Log, LogError, Merged, Recorded, Selector, Skipped, Window};
use crate::base::telemetry::warn;
use crate::base::text::{counted, escaped, in_shell, quoted};
use crate::cli::{Failure, usage};

/// Maximum number of skipped lines that are named one by one. Further lines are only counted.
const NAMED_MAX: u64 = 10;

/// The audit logs to read.
#[derive(Debug, clap::Args)]
pub(super) struct Logs {
    /// Audit logs. Also reads their rotated files (LOG.1 and so on). - means standard input
    /// [default: the file in `ETCD_WARDEN_AUDIT_LOG`]
    #[arg(value_name = "LOG", env = "ETCD_WARDEN_AUDIT_LOG")]
    logs: Vec<PathBuf>,
}

impl Logs {
    pub(super) fn is_empty(&self) -> bool {
        self.logs.is_empty()
    }

    /// Returns the paths of the logs, quoted for a shell.
    pub(super) fn in_shell(&self) -> String {
        self.logs.iter().map(|log| in_shell(&log.to_string_lossy())).collect::<Vec<_>>().join(" ")
    }

    /// Opens the logs, to be read from the oldest record on. With `follow`, reading goes on while
    /// the server writes.
    pub(super) fn open(&self, selector: Selector, follow: bool) -> Result<LogReader, Failure> {
        let none_named = "no log is named: give its file, or - to read what comes in \
                          (kubectl logs ... | etcd-warden audit ... -)";
        if self.logs.is_empty() {
            return Err(usage(none_named));
        }
        if follow && self.logs.len() > 1 {
            return Err(usage("--follow takes one log: give each its own command"));
        }

        let logs = self.logs.iter().map(|path| Log::open(path)).collect::<Result<Vec<_>, _>>()?;
        let mut others: Vec<PathBuf> = logs.iter().flat_map(Log::passed_over).collect();
        let logs =
            remove_duplicates(logs).into_iter().map(|log| if follow { log.follow() } else { log });
        let merged = Merged::new(logs.collect());
        if merged.reads_stdout() {
            return Err(usage(
                "standard output is a log that is read: the answer would be in the log; write it \
                 to another file",
            ));
        }

        others.retain(|path| !merged.reads(path));
        others.sort_unstable();
        others.dedup();
        if !others.is_empty() {
            warn(&describe_passed_over(&others));
        }

        Ok(LogReader { merged, selector, window: Window::default(), counts: ReadCounts::default() })
    }
}

/// Removes duplicate files, so that a file that is named twice is read once.
fn remove_duplicates(logs: Vec<Log>) -> Vec<Log> {
    let mut kept: Vec<Log> = Vec::with_capacity(logs.len());
    for mut log in logs {
        for earlier in &kept {
            log.leave_to(earlier);
        }
        kept.push(log);
    }
    kept
}

impl From<LogError> for Failure {
    fn from(error: LogError) -> Self {
        Self::Unreadable(error.to_string())
    }
}

/// Reads the selected records, one by one.
#[derive(Debug)]
pub(super) struct LogReader {
    pub(super) merged: Merged,
    pub(super) selector: Selector,
    window: Window,
    counts: ReadCounts,
}

/// The lines and records that a [`LogReader`] has seen so far.
#[derive(Debug, Default)]
struct ReadCounts {
    skipped: u64,
    /// Number of records that follow other text in their line.
    prefixed: u64,
    /// The text before the first such record.
    prefix: String,
    /// Number of records that were read.
    read: u64,
    /// Number of records that the filter selected.
    selected: u64,
}

impl LogReader {
    /// Returns the next selected record, or `None` at the end. If the log is followed, more may
    /// come later. Names skipped lines on standard error.
    pub(super) fn next_record(&mut self) -> Result<Option<Recorded>, Failure> {
        let selected = self.select_next()?;
        self.counts.selected += u64::from(selected.is_some());
        Ok(selected)
    }

    fn select_next(&mut self) -> Result<Option<Recorded>, Failure> {
        loop {
            if let Some(rejection) = self.selector.next_crd_rejection(/* is_end */ false) {
                return Ok(Some(rejection));
            }

            let next = self
                .merged
                .next_record(&mut |line| report_skipped(&line, &mut self.counts.skipped))?;
            let Some(recorded) = next else {
                return Ok(self.selector.next_crd_rejection(/* is_end */ true));
            };

            self.counts.read += 1;
            if !recorded.prefix().is_empty() {
                self.counts.prefixed += 1;
                if self.counts.prefixed == 1 {
                    recorded.prefix().clone_into(&mut self.counts.prefix);
                }
            }

            if let Some(recorded) = self.selector.select(recorded) {
                return Ok(Some(recorded));
            }
        }
    }

    /// Returns the next selected record by time. Buffers records until a limited memory is full or
    /// the end is reached.
    pub(super) fn next_by_time(&mut self) -> Result<Option<Recorded>, Failure> {
        loop {
            if let Some(oldest) = self.window.overflow() {
                return Ok(Some(oldest));
            }
            match self.next_record()? {
                Some(recorded) => self.window.add(recorded),
                None => return Ok(self.window.oldest()),
            }
        }
    }

    /// Warns of skipped lines, of text before records, and of records out of order. Returns the
    /// number of skipped lines.
    pub(super) fn finish(&self) -> u64 {
        if self.counts.skipped > NAMED_MAX {
            warn(&format!("{} lines in all were no records and were skipped", self.counts.skipped));
        }
        if self.counts.prefixed > 0 {
            warn(&describe_prefixed(self.counts.prefixed, &self.counts.prefix));
        }
        if self.window.late() > 0 {
            warn(&describe_late_records(self.window.late()));
        }

        self.counts.skipped
    }

    /// Fails if the input has no line from a server. A server that has rejected nothing leaves an
    /// empty file, or only its container log.
    pub(super) fn check_is_log(&self) -> Result<(), Failure> {
        let is_empty_file = self.counts.skipped == 0 && !self.merged.logs().any(Log::is_stream);
        if is_empty_file || self.merged.logs().any(Log::has_server_log) {
            self.check_result(self.counts.selected)
        } else {
            self.check_has_records()
        }
    }

    /// Fails if one of the files isn't text, or if a result is empty although unreadable
    /// records might belong to it.
    pub(super) fn check_result(&self, records: u64) -> Result<(), Failure> {
        if let Some(file) = self.merged.logs().find_map(Log::binary_file) {
            return Err(Failure::Unreadable(format!(
                "{} isn't text: if it is compressed, unpack it first",
                escaped(file)
            )));
        }

        let unreadable: u64 = self.merged.logs().map(Log::unreadable).sum();
        if records > 0 || unreadable == 0 {
            return Ok(());
        }

        Err(Failure::Unreadable(format!(
            "nothing was found, but {} can't be read: export the lines as the server wrote them, \
             or remove the skipped ones",
            counted(unreadable, "record")
        )))
    }

    /// Fails if no record was read.
    pub(super) fn check_has_records(&self) -> Result<(), Failure> {
        let why = match (self.counts.read, self.counts.skipped) {
            (1.., _) => return self.check_result(self.counts.selected),
            (0, 0) => {
                "the log has no record: check the command before the pipe, or the server's --audit \
                 and --audit-log"
            }
            (0, _) => {
                "no line is a record: give the server's audit log, or a collector's export of it \
                 as JSON or text. If it is compressed, unpack it first"
            }
        };
        Err(Failure::Unreadable(format!("nothing was read: {why}")))
    }

    /// Warns if no record was selected.
    pub(super) fn warn_of_nothing(&self) {
        if self.counts.selected == 0 {
            warn(
                &(describe_empty_selection(self.counts.read)
                    + &explain_missing_warnings(&self.selector.filter.warnings)),
            );
        }
    }
}

fn describe_prefixed(count: u64, prefix: &str) -> String {
    let (records, stand) = if count == 1 { ("record", "stands") } else { ("records", "stand") };
    format!(
        "{count} {records} {stand} behind other text, which is passed over: {} for instance",
        quoted(prefix)
    )
}

fn describe_passed_over(paths: &[PathBuf]) -> String {
    let are = if paths.len() == 1 { "is" } else { "are" };
    let names =
        paths.iter().map(|path| in_shell(&path.to_string_lossy())).collect::<Vec<_>>().join(", ");
    format!(
        "{names} {are} next to the log, and not read: the server names rotated files LOG.1, LOG.2 \
         and so on. To read other files, name them too; compressed ones with zcat FILE | \
         etcd-warden audit ... -"
    )
}

/// Explains why records with these warnings may be missing in the log.
fn explain_missing_warnings(ids: &[&str]) -> String {
    let (are, reject) = match ids {
        [] => return String::new(),
        [_] => ("is a warning, which", "rejects"),
        _ => ("are warnings, which", "reject"),
    };
    let ids = ids.join(", ");
    format!("; {ids} {are} {reject} nothing: what was allowed is in the log only with --audit all")
}

fn describe_late_records(late: u64) -> String {
    let (records, are) = if late == 1 { ("record", "is") } else { ("records", "are") };
    format!(
        "{late} {records} came too late to be sorted by time, and {are} listed after newer ones. \
         If these are several logs in a row, give each file separately: then they are merged by \
         time"
    )
}

fn describe_empty_selection(read: u64) -> String {
    match read {
        0 => "the log has no records".to_owned(),
        1 => "no record fits: the one in the log isn't of those that the flags select".to_owned(),
        read => format!(
            "no record fits: none of the {read} in the log is of those that the flags select"
        ),
    }
}

fn report_skipped(line: &Skipped, skipped: &mut u64) {
    *skipped += 1;
    if *skipped <= NAMED_MAX {
        warn(&format!("{line}: skipped"));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missing_and_late_records_are_counted() {
        for (read, part) in [
            (0, "the log has no records"),
            (1, "the one in the log"),
            (7, "none of the 7 in the log"),
        ] {
            assert!(
                describe_empty_selection(read).contains(part),
                "{}",
                describe_empty_selection(read)
            );
        }

        assert!(describe_late_records(1).starts_with("1 record came"));
        assert!(describe_late_records(2).starts_with("2 records came"));
    }

    #[test]
    fn warnings_use_singular_and_plural() {
        assert!(
            describe_prefixed(1, "[pod/a/b]")
                .starts_with("1 record stands behind other text, which is passed over: \"[pod")
        );
        assert!(describe_prefixed(2, "x").starts_with("2 records stand"));
        assert_eq!(explain_missing_warnings(&[]), "");
        assert!(
            explain_missing_warnings(&["even-voters"])
                .starts_with("; even-voters is a warning, which rejects nothing")
        );
        assert!(
            explain_missing_warnings(&["a", "b"])
                .starts_with("; a, b are warnings, which reject nothing")
        );
    }
}
