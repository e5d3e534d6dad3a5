//! Reads files, folders and streams, and returns each selected record once.

mod notes;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::time::Duration;

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tokio::sync::watch;

use super::batches::BatchReceiver;
use super::folder::{self, Listing};
use super::item::SkippedLineError;
use super::log::{Log, LogError};
use super::merged::Merged;
use super::pairs::Unpaired;
use super::seen::Seen;
use super::window::Window;
use super::{Follow, Recorded, Selector, series};
use crate::base::telemetry::warn;
use crate::base::text::escaped;
use notes::NAMED_MAX;

/// Interval at which followed logs are read. `audit list --help` documents this value.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Reads the selected records, one by one. Names the first skipped lines on standard error.
#[derive(Debug)]
pub(crate) struct Reader {
    pub(crate) selector: Selector,
    follow: Follow,
    merged: Merged,
    folders: BTreeMap<PathBuf, Folder>,
    /// Recognizes the copies of a record in overlapping exports.
    seen: Seen,
    /// Sorts records for [`Reader::next_by_time`].
    window: Window,
    counts: ReadCounts,
    /// Says which period the log in the cluster covers. `None` if that log isn't read.
    coverage: Option<watch::Receiver<String>>,
}

/// A folder that the user has given.
#[derive(Debug, Default)]
struct Folder {
    /// Its files. `logs` has those that were opened, or that failed to open and aren't tried again.
    listing: Listing,
    /// Whether the last attempt to list it has failed.
    is_missing: bool,
}

/// The lines and records that a [`Reader`] has seen so far.
#[derive(Debug, Default)]
struct ReadCounts {
    skipped: u64,
    /// Number of records that follow other text in their line.
    prefixed: u64,
    /// The text before the first such record.
    prefix: String,
    /// Number of records that were read, without copies.
    read: u64,
    /// Number of records that the filter selected.
    selected: u64,
}

impl Reader {
    /// Opens logs and folders of logs, to be read from the oldest record on. `-` is standard input.
    pub(crate) fn open(
        paths: &[PathBuf],
        selector: Selector,
        follow: Follow,
    ) -> Result<Self, LogError> {
        // Raise the limit of open files: all files are open at once, and a volume keeps those of
        // every former pod. A failure can be ignored, since opening one file too many reports it.
        let maximum = getrlimit(Resource::Nofile).maximum;
        let _ = setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum });

        let mut reader = Self {
            selector,
            follow,
            merged: Merged::default(),
            folders: BTreeMap::new(),
            seen: Seen::default(),
            window: Window::default(),
            counts: ReadCounts::default(),
            coverage: None,
        };

        for path in paths {
            // Two readers of standard input would each get a part of it.
            if reader.merged.logs().any(|log| log.given() == path) {
                continue;
            }
            if path.as_os_str() == "-" || !path.is_dir() {
                reader.merged.add(Log::open(path, follow)?);
                continue;
            }

            let listing = folder::list(path).map_err(|cause| LogError::unreadable(path, cause))?;
            if listing.logs.is_empty() {
                return Err(LogError::EmptyFolder(path.clone()));
            }
            reader.update_folder(path, listing)?;
        }
        Ok(reader)
    }

    /// Adds the log that the servers keep in the cluster. `coverage` says which period it covers.
    pub(crate) fn add_cluster(
        &mut self,
        batches: BatchReceiver,
        coverage: watch::Receiver<String>,
    ) {
        self.merged.add(Log::from_cluster(batches, self.follow));
        self.coverage = Some(coverage);
    }

    /// Returns which period the log in the cluster covers, and what it has dropped.
    pub(crate) fn coverage(&self) -> Option<String> {
        self.coverage.as_ref().map(|coverage| coverage.borrow().clone())
    }

    /// Opens the new logs of a folder, and closes the deleted ones, which frees their space.
    fn update_folder(&mut self, path: &Path, listing: Listing) -> Result<(), LogError> {
        let folder = self.folders.entry(path.to_owned()).or_default();
        let known = &mut folder.listing.logs;
        // A listing can lack a file that is being rotated, so a log counts as deleted only if it is
        // also missing for longer than a rotation takes.
        let gone: BTreeSet<PathBuf> = self
            .merged
            .logs()
            .filter(|log| log.is_missing() && !listing.logs.contains(log.given()))
            .filter_map(|log| known.take(log.given()))
            .collect();
        self.merged.retain(|log| !gone.contains(log.given()));

        folder.listing.others = listing.others;
        for log in listing.logs {
            if !known.insert(log.clone()) {
                continue;
            }
            match Log::open(&log, self.follow) {
                // It was deleted meanwhile, or is a link to nothing.
                Err(LogError::Missing(_)) => drop(known.take(&log)),
                opened => self.merged.add(opened?),
            }
        }
        Ok(())
    }

    /// Returns the next selected record, or `None` at the end. If the logs are followed, more may
    /// come after [`Reader::wait`]. After an error, the other logs can still be read.
    pub(crate) fn next_record(&mut self) -> Result<Option<Recorded>, LogError> {
        let selected = self.select_next()?;
        self.counts.selected += u64::from(selected.is_some());
        Ok(selected)
    }

    fn select_next(&mut self) -> Result<Option<Recorded>, LogError> {
        loop {
            if let Some(rejection) = self.selector.next_crd_rejection(Unpaired::Overdue) {
                return Ok(Some(rejection));
            }

            let next = self.merged.next_record(&mut |line| self.counts.add_skipped(&line))?;
            let Some(recorded) = next else {
                let which = if self.is_over() { Unpaired::All } else { Unpaired::Overdue };
                return Ok(self.selector.next_crd_rejection(which));
            };
            if !self.seen.insert(&recorded) {
                continue;
            }

            self.counts.add_record(&recorded);
            if let Some(recorded) = self.selector.select(recorded) {
                return Ok(Some(recorded));
            }
        }
    }

    /// Passes all selected records that the logs have now to `take`. A request whose record of
    /// `/validate` is missing by then counts as rejected by the CRD. While no record was read,
    /// waits for each stream to send a line of a server, or to end.
    pub(crate) fn read_present(&mut self, mut take: impl FnMut(Recorded)) -> Result<(), LogError> {
        loop {
            while let Some(recorded) = self.next_record()? {
                take(recorded);
            }

            let is_silent = |log: &Log| log.is_stream() && !log.is_over() && !log.has_server_log();
            if self.counts.read > 0 || !self.merged.logs().any(is_silent) {
                break;
            }
        }

        while let Some(rejection) = self.selector.next_crd_rejection(Unpaired::All) {
            self.counts.selected += 1;
            take(rejection);
        }
        Ok(())
    }

    /// Returns the next selected record by time. Buffers records until a limited memory is full or
    /// the end is reached.
    pub(crate) fn next_by_time(&mut self) -> Result<Option<Recorded>, LogError> {
        loop {
            if let Some(oldest) = self.window.pop_if_full() {
                return Ok(Some(oldest));
            }
            match self.next_record()? {
                Some(recorded) => self.window.add(recorded),
                None => return Ok(self.window.pop_oldest()),
            }
        }
    }

    /// Gives the followed logs time to grow, and looks for new logs in the folders.
    pub(crate) fn wait(&mut self) -> Result<(), LogError> {
        std::thread::sleep(POLL_INTERVAL);
        self.selector.add_wait(POLL_INTERVAL);

        for path in self.folders.keys().cloned().collect::<Vec<_>>() {
            let listed = folder::list(&path);
            self.folders.entry(path.clone()).or_default().is_missing = listed.is_err();
            self.update_folder(&path, listed.unwrap_or_default())?;
        }
        Ok(())
    }

    /// Whether no more records can come.
    pub(crate) fn is_over(&self) -> bool {
        self.merged.is_over() && (self.follow == Follow::No || self.folders.is_empty())
    }

    /// Whether `path` leads to a file of one of the logs.
    pub(crate) fn reads(&self, path: &Path) -> bool {
        self.merged.logs().any(|log| log.reads(path))
    }

    /// Whether standard output leads to a file of one of the logs.
    pub(crate) fn reads_stdout(&self) -> bool {
        self.merged.logs().any(Log::reads_stdout)
    }

    /// Whether a server that writes one of the logs uses `path`.
    pub(crate) fn claims(&self, path: &Path) -> bool {
        self.merged.logs().any(|log| log.claims(path))
    }

    /// Returns the number of lines that weren't records.
    pub(crate) fn skipped(&self) -> u64 {
        self.counts.skipped
    }

    /// Returns the logs that the user has given directly, and not through a folder.
    fn named_logs(&self) -> impl Iterator<Item = &Log> {
        self.merged.logs().filter(|log| {
            !self.folders.values().any(|folder| folder.listing.logs.contains(log.given()))
        })
    }

    /// Returns the names of the logs and folders from which more records can come.
    pub(crate) fn watched(&self) -> Vec<String> {
        let logs = self.named_logs().filter(|log| !log.is_over() && !log.is_missing());
        let folders = self.folders.iter().filter(|(_, folder)| !folder.is_missing);
        logs.map(Log::name).chain(folders.map(|(path, _)| path.display().to_string())).collect()
    }

    /// Names the files that aren't read, although they may have records.
    pub(crate) fn describe_unread_files(&self) -> Vec<String> {
        let unread = |paths: BTreeSet<PathBuf>| -> Vec<PathBuf> {
            paths.into_iter().filter(|path| !self.reads(path)).collect()
        };
        let in_folders = self.folders.values().flat_map(|folder| folder.listing.others.clone());
        let others = unread(
            self.named_logs().flat_map(Log::rotated_by_other_tools).chain(in_folders).collect(),
        );
        let of_servers = unread(self.named_logs().flat_map(Log::of_other_servers).collect());

        let mut notes = Vec::new();
        if !others.is_empty() {
            notes.push(notes::describe_passed_over(&others));
        }
        if let Some(folder) = of_servers.first().and_then(|log| series::folder(log)) {
            notes.push(notes::describe_other_servers(&of_servers, folder));
        }
        notes
    }

    /// Says why records of the followed logs may be missing, or be counted twice.
    pub(crate) fn describe_gaps(&self) -> Vec<String> {
        let logs = self.named_logs().filter(|log| log.is_missing()).map(Log::name);
        let folders = self.folders.iter().filter(|(_, folder)| folder.is_missing);
        let missing = logs.chain(folders.map(|(path, _)| path.display().to_string()));
        let ended = self.merged.logs().filter(|log| log.has_ended()).map(Log::name);
        let binary = self.merged.logs().filter_map(Log::binary_file);

        let mut notes = self.describe_unread_files();
        notes.extend(binary.map(|file| LogError::Binary(escaped(file)).to_string()));
        notes.extend(missing.map(|name| format!("{name} is missing, and so are later records")));
        notes.extend(ended.map(|name| format!("{name} has ended, so later records are missing")));
        notes.extend(self.describe_uncertain());
        notes.extend(self.coverage());
        notes
    }

    /// Says how many records came too late to be checked for being copies.
    fn describe_uncertain(&self) -> Option<String> {
        let count = self.seen.uncertain();
        (count > 0).then(|| notes::describe_uncertain(count))
    }

    /// Warns of skipped lines, of text before records, and of records out of order. Returns the
    /// number of skipped lines.
    pub(crate) fn finish(&self) -> u64 {
        if self.counts.skipped > NAMED_MAX as u64 {
            warn(&format!("{} lines in all were no records and were skipped", self.counts.skipped));
        }
        if self.counts.prefixed > 0 {
            warn(&notes::describe_prefixed(self.counts.prefixed, &self.counts.prefix));
        }
        if self.window.late() > 0 {
            warn(&notes::describe_late_records(self.window.late()));
        }
        if let Some(note) = self.describe_uncertain() {
            warn(&note);
        }

        self.counts.skipped
    }

    /// Fails if the input has no line from a server. A server that has rejected nothing leaves an
    /// empty file, or only its container log.
    pub(crate) fn check_is_log(&self) -> Result<(), LogError> {
        let are_files_without_skips =
            self.counts.skipped == 0 && !self.merged.logs().any(Log::is_stream);
        if are_files_without_skips || self.merged.logs().any(Log::has_server_log) {
            self.check_result(self.counts.selected)
        } else {
            self.check_has_records()
        }
    }

    /// Fails if one of the files isn't text, or if a result is empty although unreadable
    /// records might belong to it. `records` is the number of records in the result.
    pub(crate) fn check_result(&self, records: u64) -> Result<(), LogError> {
        if let Some(file) = self.merged.logs().find_map(Log::binary_file) {
            return Err(LogError::Binary(escaped(file)));
        }

        let unreadable: u64 = self.merged.logs().map(Log::unreadable).sum();
        if records > 0 || unreadable == 0 { Ok(()) } else { Err(LogError::Damaged(unreadable)) }
    }

    /// Fails if no record was read.
    pub(crate) fn check_has_records(&self) -> Result<(), LogError> {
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
        Err(LogError::NoRecord(why))
    }

    /// Warns if no record was selected.
    pub(crate) fn warn_if_none_selected(&self) {
        if self.counts.selected == 0 {
            let why = notes::explain_missing_warnings(&self.selector.filter.warnings);
            warn(&(notes::describe_empty_selection(self.counts.read) + &why));
        }
    }
}

impl ReadCounts {
    fn add_record(&mut self, recorded: &Recorded) {
        self.read += 1;
        if !recorded.prefix().is_empty() {
            self.prefixed += 1;
            if self.prefixed == 1 {
                recorded.prefix().clone_into(&mut self.prefix);
            }
        }
    }

    fn add_skipped(&mut self, line: &SkippedLineError) {
        self.skipped += 1;
        if self.skipped <= NAMED_MAX as u64 {
            warn(&format!("{line}: skipped"));
        }
    }
}
