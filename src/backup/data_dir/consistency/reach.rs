//! Finds how far the WAL of a stopped member continues a database.
//!
//! A later record can replace an entry. So a first pass notes which records count, and a second
//! pass returns those entries. Neither pass keeps an entry in memory.
//!
//! The WAL is usable up to the first damage or missing entry after the database's last entry.
//! Uncommitted entries just before that place are dropped too, if the lost records may have
//! replaced them.

use std::ops::Range;
use std::path::{Path, PathBuf};

use prost::Message as _;

use super::records::Records;
use crate::backup::data_dir::finding::{DataFinding, WalBreak};
use crate::backup::data_dir::wal::{self, ENTRY, METADATA, SNAPSHOT, STATE, WalError};
use crate::base::member::MemberId;
use crate::base::pb::walpb::{Entry, HardState, Metadata, Record, Snapshot};

/// The term of the snapshot that `etcdutl snapshot restore` writes. That snapshot's keys were never
/// in this WAL.
const RESTORED_TERM: u64 = 1;
/// Number of a database's last entries that a comparison needs.
const RECENT_ENTRIES: u64 = 50;

/// The usable part of a WAL: the entries before and after a database's last entry, without a gap.
#[derive(Debug, Default)]
pub(crate) struct LogReach {
    /// The WAL files, beginning with the file that has the database's last entry.
    files: Vec<PathBuf>,
    runs: Vec<TermRun>,
    /// Index of the database's last entry.
    applied: u64,
    /// Index of the last entry of the usable part.
    last: u64,
    /// Index of the last entry that the member knew to be committed.
    pub(crate) committed: u64,
    /// The highest index that the WAL mentions outside of the runs.
    pub(crate) highest: u64,
    pub(super) member: Option<MemberId>,
    /// The break at which the usable part ends.
    broken: Option<WalBreak>,
    /// A break before the usable part. The database already has the entries that were lost there.
    passed: Option<WalBreak>,
    /// Whether the usable part is complete, so that further records only raise `highest`.
    has_ended: bool,
}

/// Entries of one term that follow each other in the files.
#[derive(Debug)]
struct TermRun {
    /// How many records precede the run's first entry.
    place: usize,
    term: u64,
    indexes: Range<u64>,
}

/// An entry without the data.
#[derive(Clone, Copy, prost::Message)]
struct EntryHead {
    #[prost(uint64, tag = "2")]
    term: u64,
    #[prost(uint64, tag = "3")]
    index: u64,
}

impl LogReach {
    /// Reads the WAL files in a directory, for a database whose last entry is `applied`.
    pub(crate) fn read(directory: &Path, applied: u64) -> Result<Self, WalError> {
        let mut files = wal::files_in(directory)?.unwrap_or_default();
        let start = files.iter().rposition(|file| wal::first_index(file) <= applied);
        files.drain(..start.unwrap_or_default());
        let first = files.first().ok_or_else(|| WalError::NoFile(directory.to_owned()))?;
        let before = wal::first_index(first).saturating_sub(1);

        let mut reach =
            Self { applied, last: before.min(applied), highest: before, ..Self::default() };
        for (place, record) in Records::from_files(&files).enumerate() {
            match record {
                Ok(record) => reach.add(place, &record),
                Err(broken) => _ = reach.broken.get_or_insert(broken),
            }
        }
        Ok(Self { files, ..reach })
    }

    fn add(&mut self, place: usize, record: &Record) {
        let data = record.data.as_slice();
        match record.r#type {
            METADATA if let Ok(metadata) = Metadata::decode(data) => {
                self.member = Some(MemberId(metadata.node_id));
            }
            ENTRY if let Ok(head) = EntryHead::decode(data) => self.add_entry(place, head),
            SNAPSHOT if let Ok(snapshot) = Snapshot::decode(data) => self.add_snapshot(snapshot),
            STATE if let Ok(HardState { commit, .. }) = HardState::decode(data) => {
                self.highest = self.highest.max(commit);
                if self.is_unbroken() {
                    self.committed = self.committed.max(commit);
                }
            }
            _ => {}
        }
    }

    const fn is_unbroken(&self) -> bool {
        !self.has_ended && self.broken.is_none()
    }

    fn add_entry(&mut self, place: usize, EntryHead { term, index }: EntryHead) {
        let before = index.saturating_sub(1);
        let follows_gap = self.broken.is_some() || before > self.last;
        if !self.has_ended && follows_gap {
            if before <= self.applied {
                // The database has all that is missing, so the usable part begins again here.
                self.runs.clear();
                self.passed = self.broken.take().or_else(|| self.passed.take());
            } else if self.term_of(self.last) == Some(term) {
                // The term is the same on both sides of the gap, and a leader never replaces its
                // own entries. So all entries before the gap are valid.
                self.end_at(self.last);
            } else {
                // A new leader may have replaced the uncommitted entries within the gap.
                self.end_at(self.committed);
            }
        }

        if self.has_ended {
            self.highest = self.highest.max(index);
            return;
        }

        let end = index.saturating_add(1);
        match self.runs.last_mut() {
            Some(run) if run.indexes.end == index && run.term == term => run.indexes.end = end,
            _ => {
                self.drop_after(before);
                self.runs.push(TermRun { place, term, indexes: index..end });
            }
        }

        self.last = index;
    }

    /// Handles the record of a snapshot. One that the member has received from the leader replaces
    /// the member's entries, which may never have been committed.
    fn add_snapshot(&mut self, Snapshot { index, term }: Snapshot) {
        self.highest = self.highest.max(index);
        let is_taken_by_member =
            index <= self.last && self.term_of(index).is_none_or(|logged| logged == term);
        if term == RESTORED_TERM && index > self.applied {
            // The WAL begins with restored keys that the database lacks: nothing can be replayed.
            self.end_at(self.applied);
        } else if is_taken_by_member || !self.is_unbroken() {
            // Such a snapshot doesn't affect the runs.
        } else if index <= self.applied {
            // The database contains the received snapshot, so the usable part begins again here.
            self.runs.clear();
            self.last = index;
        } else {
            // The database lacks the received snapshot, so no later entry continues the database.
            self.end_at(self.committed);
        }
    }

    /// Ends the usable part at an index, but keeps the entries that the database has.
    fn end_at(&mut self, index: u64) {
        self.last = self.last.min(index.max(self.applied));
        self.drop_after(self.last);
        self.has_ended = true;
    }

    fn drop_after(&mut self, index: u64) {
        while self.runs.pop_if(|run| run.indexes.start > index).is_some() {}
        if let Some(run) = self.runs.last_mut() {
            run.indexes.end = run.indexes.end.min(index.saturating_add(1));
        }
    }

    pub(super) fn term_of(&self, index: u64) -> Option<u64> {
        self.runs.iter().rfind(|run| run.indexes.contains(&index)).map(|run| run.term)
    }

    /// Returns the index that the database has after a replay.
    pub(crate) fn end(&self) -> u64 {
        self.last.max(self.applied)
    }

    pub(crate) const fn is_one_file(&self) -> bool {
        self.files.len() == 1
    }

    /// Returns the entries of the usable part by index, including the entries that the database
    /// has.
    pub(super) fn entries(&self) -> impl Iterator<Item = Result<Entry, WalError>> {
        let mut records = Records::from_files(&self.files).enumerate();
        let wanted = self
            .runs
            .iter()
            .flat_map(|run| run.indexes.clone().map(move |index| (run.place, index)));
        wanted.map(move |(first, index)| {
            let record = records.find_map(|(place, record)| {
                record.ok().filter(|record| place >= first && record.r#type == ENTRY)
            });
            let entry = record.and_then(|record| Entry::decode(record.data.as_slice()).ok());
            entry.filter(|entry| entry.index == index).ok_or_else(|| WalError::Unreadable {
                path: self.files.first().cloned().unwrap_or_default(),
                cause: std::io::Error::other("the WAL has changed while it was read"),
            })
        })
    }

    /// Returns the entries that the database lacks.
    pub(crate) fn later_entries(&self) -> impl Iterator<Item = Result<Entry, WalError>> {
        self.entries()
            .filter(|entry| !entry.as_ref().is_ok_and(|entry| entry.index <= self.applied))
    }

    /// Returns why the member may have had more than the usable part.
    pub(super) fn findings(&self) -> Vec<DataFinding> {
        let has_recent_entries =
            self.term_of(self.applied.saturating_sub(RECENT_ENTRIES)).is_some();
        let passed =
            if has_recent_entries { DataFinding::EarlierBreak } else { DataFinding::RecentBreak };
        let mut findings = Vec::from_iter(self.passed.clone().map(passed));
        findings.extend(self.broken.clone().map(DataFinding::BrokenWal));

        if self.highest > 0 && self.end() == 0 {
            findings.push(DataFinding::NoStart);
        } else if self.highest > self.end() {
            findings
                .push(DataFinding::MissingEntries { next: self.end() + 1, highest: self.highest });
        } else if self.last < self.applied && self.broken.is_none() {
            findings.push(DataFinding::ShortWal { last: self.last, applied: self.applied });
        }
        findings
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Writes a WAL. A word is an entry `TERM/INDEX`, a commit `cINDEX`, a snapshot `sTERM/INDEX`,
    /// or a new file `fINDEX`. After `!`, its record is zeroed. Each entry has its position as its
    /// data.
    fn write(words: &str) -> tempfile::TempDir {
        let mut files: Vec<(u64, Vec<u8>)> = Vec::new();
        let mut crc = 0;
        for (position, word) in (0..).zip(words.split(' ')) {
            let kind = word.trim_start_matches('!');
            let numbers = kind.trim_start_matches(char::is_alphabetic).split('/');
            let numbers: Vec<u64> = numbers.map(|it| it.parse().unwrap()).collect();

            let (term, index) = (numbers[0], numbers[numbers.len() - 1]);
            let (r#type, data) = match &kind[..1] {
                "f" => {
                    files.push((index, Vec::new()));
                    (wal::CHECKSUM, Vec::new())
                }
                "c" => (STATE, HardState { term: 2, vote: 0, commit: index }.encode_to_vec()),
                "s" => (SNAPSHOT, Snapshot { index, term }.encode_to_vec()),
                _ => {
                    (ENTRY, Entry { r#type: 0, term, index, data: vec![position] }.encode_to_vec())
                }
            };

            crc = wal::checksum(crc, &data);
            let mut record = wal::framed(&Record { r#type, crc, data });
            if kind != word {
                record.fill(0);
            }
            files.last_mut().unwrap().1.extend(record);
        }

        files.last_mut().unwrap().1.extend(vec![0; 1 << 18]);
        let directory = tempfile::tempdir().unwrap();
        for (sequence, (index, content)) in files.iter().enumerate() {
            let name = format!("{sequence:016x}-{index:016x}.wal");
            std::fs::write(directory.path().join(name), content).unwrap();
        }
        directory
    }

    #[test]
    fn only_entries_that_continue_the_database_count() {
        for (words, applied, positions, expected) in [
            ("f0 2/1 2/2 c1 s2/1 f3 2/3", 1, &[2, 6][..], ""),
            ("f0 2/1 c1 2/2 2/3 f4 3/2", 0, &[1, 6], ""),
            // As `--force-new-cluster` does it, in the same term.
            ("f0 2/1 c1 2/2 2/3 2/2", 0, &[1, 5], ""),
            ("f0 2/1 c1 2/2 !2/3 2/4 2/5", 0, &[1, 3], "hole"),
            ("f0 2/1 c1 2/2 !3/2 3/3 c3 3/4", 0, &[1], "lacks entry 2"),
            ("f0 2/1 !2/2 2/3 2/4 2/5", 4, &[5], "were there"),
            ("f0 2/1 c1 2/2 !3/2 f3 3/3", 0, &[1], "doesn't continue"),
            ("f0 2/1 c1 2/2 s3/9 3/10", 0, &[1], "lacks entry 2"),
            ("f0 2/1 c1 2/2 s3/9 3/10", 9, &[5], ""),
            ("f0 2/1 c1 2/2 2/3 s3/2", 2, &[], ""),
            ("f0 1/1 c1 s1/1 2/2", 0, &[], "whole history"),
            ("f0 1/1 c1 s1/1 2/2", 1, &[4], ""),
            ("f7 2/7", 5, &[], "lacks entry 6"),
            ("f7 2/7", 6, &[1], ""),
            ("f0 2/1 !2/2", 2, &[], "ends with entry 1"),
        ] {
            let directory = write(words);
            let reach = LogReach::read(directory.path(), applied).unwrap();
            let found: Vec<u8> =
                reach.later_entries().flat_map(|entry| entry.unwrap().data).collect();
            assert_eq!(found, positions, "{words}");

            let said: String = reach.findings().iter().map(DataFinding::to_string).collect();
            assert!(said.contains(expected), "{words}: {said}");
            assert_eq!(said.is_empty(), expected.is_empty(), "{words}: {said}");
        }
    }
}
