//! Reads the entries of a WAL while etcd appends to the WAL.
//!
//! Until an entry is committed, another entry with the same index can replace it. The WAL records
//! the commit index, but only together with the next entry. So for the newest entries, the reader
//! relies on the member's applied index.
//!
//! A `Follower` follows a file as `tail -f` does. It has nothing to do with Raft's followers.

use std::collections::VecDeque;
use std::io::{BufReader, Seek as _, SeekFrom};
use std::path::{Path, PathBuf};

use prost::Message as _;

use super::wal::{self, CHECKSUM, ENTRY, ENTRY_MAX, SNAPSHOT, STATE, WalError};
use crate::base::pb::walpb::{Entry, HardState, Snapshot};

/// How much of a WAL is read at once, in bytes. The bound limits the memory if there is much to
/// catch up with.
const READ_BYTES_MAX: u64 = 16 * 1024 * 1024;

/// Why the entries of a WAL can't be read without a gap.
#[derive(Debug, thiserror::Error)]
pub(crate) enum FollowError {
    #[error(transparent)]
    Wal(#[from] WalError),
    /// Entries are missing: etcd has purged their files, or has received a snapshot instead.
    #[error("the log has no entry {next}, it goes on with {found}")]
    Gap { next: u64, found: u64 },
    #[error("entry {0} of the log was replaced after it was read")]
    Replaced(u64),
}

/// Reads the entries of a WAL by index, and in later calls the entries that etcd has appended
/// since.
#[derive(Debug)]
pub(crate) struct Follower {
    directory: PathBuf,
    /// Index of the entry that is returned next.
    next: u64,
    cursor: Option<Bookmark>,
    /// Index of the last entry that the WAL itself records as committed.
    committed: u64,
    /// Entries that were read and not returned yet, without a gap.
    waiting: VecDeque<Entry>,
    /// Index and term of entries that were returned before the WAL recorded their commit.
    unconfirmed: VecDeque<(u64, u64)>,
}

/// A position in a WAL, which distinguishes that WAL from one that has replaced it.
#[derive(Clone, Debug)]
pub(crate) struct Bookmark {
    file: PathBuf,
    /// Where the next record begins.
    offset: u64,
    /// Checksum of all earlier records. `None` at the beginning of a file, whose first record
    /// repeats that checksum.
    checksum: Option<u32>,
    /// Where the previous record begins.
    previous: u64,
}

impl Bookmark {
    /// Returns the position after the last record in a directory of WAL files.
    pub(crate) fn at_end(directory: &Path) -> Result<Option<Self>, FollowError> {
        // No entry has this index, so the call reads the newest file to its end and returns
        // nothing.
        let mut follower = Follower::in_directory(directory, u64::MAX);
        follower.entries(0, 1)?;
        Ok(follower.bookmark())
    }

    /// Whether a directory still has this WAL. If the bookmark's file is gone and only later files
    /// exist, etcd has purged it, and the WAL counts as the same.
    pub(crate) fn is_in(&self, directory: &Path) -> Result<bool, WalError> {
        let files = wal::files_in(directory)?.unwrap_or_default();
        if files.contains(&self.file) {
            self.is_unchanged()
        } else {
            Ok(files.first().is_some_and(|oldest| *oldest > self.file))
        }
    }

    fn at_start_of(file: PathBuf) -> Self {
        Self { file, offset: 0, checksum: None, previous: 0 }
    }

    /// Whether the file still has the previous record. That record's checksum covers the whole WAL.
    fn is_unchanged(&self) -> Result<bool, WalError> {
        let Some(checksum) = self.checksum else { return Ok(true) };
        let mut file = wal::open(&self.file)?;
        let sought = file.seek(SeekFrom::Start(self.previous));
        sought.map_err(|cause| WalError::Unreadable { path: self.file.clone(), cause })?;
        Ok(wal::record(&mut file, ENTRY_MAX).is_ok_and(|record| record.crc == checksum))
    }
}

impl Follower {
    /// Creates a follower of a directory of WAL files. The first entry to return has the index
    /// `next`.
    pub(crate) fn in_directory(directory: &Path, next: u64) -> Self {
        Self {
            directory: directory.to_owned(),
            next,
            cursor: None,
            committed: 0,
            waiting: VecDeque::new(),
            unconfirmed: VecDeque::new(),
        }
    }

    /// Returns the index of the entry that is returned next.
    pub(crate) fn next(&self) -> u64 {
        self.next
    }

    /// Returns how far the follower has read.
    pub(crate) fn bookmark(&self) -> Option<Bookmark> {
        self.cursor.clone()
    }

    /// Returns the next entries, about `size` bytes at most. An entry must be committed in the WAL,
    /// or have at most the index `applied`, which the member reported a moment ago.
    pub(crate) fn entries(&mut self, applied: u64, size: usize) -> Result<Vec<Entry>, FollowError> {
        let mut entries = Vec::new();
        let mut length = 0;
        loop {
            let is_at_end = self.read()?;
            // `applied` counts only at the WAL's end: an unread record may still replace an entry.
            let last = if is_at_end { applied.max(self.committed) } else { self.committed };
            while length < size
                && let Some(entry) = self.waiting.pop_front_if(|entry| entry.index <= last)
            {
                if entry.index > self.committed {
                    self.unconfirmed.push_back((entry.index, entry.term));
                }
                self.next = entry.index + 1;
                length += entry.data.len();
                entries.push(entry);
            }

            if is_at_end || length >= size {
                return Ok(entries);
            }
        }
    }

    /// Reads the next records. Returns whether the end of the WAL is reached.
    fn read(&mut self) -> Result<bool, FollowError> {
        let files = wal::files_in(&self.directory)?.unwrap_or_default();
        let mut cursor = match self.cursor.take() {
            Some(cursor) if cursor.is_unchanged()? => cursor,
            // Another data directory has replaced the one that was read.
            Some(_) => return Err(FollowError::Replaced(self.next.saturating_sub(1))),
            None => Bookmark::at_start_of(self.file_of_next(&files)?),
        };

        let mut left = READ_BYTES_MAX;
        loop {
            let before = cursor.offset;
            self.read_file(&mut cursor, left)?;
            left = left.saturating_sub(cursor.offset - before);

            // If a later file exists, this file was read completely: etcd creates a file only after
            // the last record of the previous file, and `files` was listed before the read.
            match files.iter().find(|file| **file > cursor.file) {
                Some(following) if left > 0 => cursor = Bookmark::at_start_of(following.clone()),
                _ => {
                    self.cursor = Some(cursor);
                    let is_at_end = left > 0;
                    return Ok(is_at_end);
                }
            }
        }
    }

    /// Returns the newest file that can contain the next entry.
    fn file_of_next(&self, files: &[PathBuf]) -> Result<PathBuf, FollowError> {
        let found = files.iter().rev().find(|file| wal::first_index(file) <= self.next);
        let oldest = files.first().map(|file| wal::first_index(file));
        found.cloned().ok_or_else(|| match oldest {
            Some(found) => FollowError::Gap { next: self.next, found },
            None => WalError::NoFile(self.directory.clone()).into(),
        })
    }

    /// Reads complete records from a file, up to about `most` bytes.
    fn read_file(&mut self, cursor: &mut Bookmark, most: u64) -> Result<(), FollowError> {
        let unreadable = |cause| WalError::Unreadable { path: cursor.file.clone(), cause };
        let mut reader = BufReader::new(wal::open(&cursor.file)?);
        reader.seek(SeekFrom::Start(cursor.offset)).map_err(unreadable)?;
        let end = cursor.offset.saturating_add(most);

        // A record that is being written is read again the next time.
        while let Ok(record) = wal::record(&mut reader, ENTRY_MAX) {
            let checksum = match (record.r#type, cursor.checksum) {
                (CHECKSUM, _) => record.crc,
                (_, Some(before)) => wal::checksum(before, &record.data),
                (_, None) => break,
            };

            if checksum != record.crc {
                break;
            }

            cursor.checksum = Some(checksum);
            cursor.previous = cursor.offset;
            cursor.offset = reader.stream_position().map_err(unreadable)?;
            let data = record.data.as_slice();
            match record.r#type {
                ENTRY => self.add_entry(Entry::decode(data).unwrap_or_default())?,
                STATE => {
                    let state = HardState::decode(data).unwrap_or_default();
                    self.committed = self.committed.max(state.commit);
                    self.unconfirmed.retain(|(index, _)| *index > state.commit);
                }
                SNAPSHOT => self.check_snapshot(Snapshot::decode(data).unwrap_or_default())?,
                _ => {}
            }

            if cursor.offset >= end {
                break;
            }
        }

        Ok(())
    }

    /// Fails if the member has received a snapshot from the leader that covers entries which
    /// weren't returned yet. The WAL's entries before that snapshot may never have been committed.
    fn check_snapshot(&self, Snapshot { index, term }: Snapshot) -> Result<(), FollowError> {
        let is_taken_by_member =
            self.waiting.iter().any(|entry| (entry.index, entry.term) == (index, term));
        if index < self.next || is_taken_by_member {
            return Ok(());
        }
        Err(FollowError::Gap { next: self.next, found: index + 1 })
    }

    /// Adds an entry, which replaces all waiting entries with the same or a higher index.
    fn add_entry(&mut self, entry: Entry) -> Result<(), FollowError> {
        // The entry precedes the wanted ones, or was returned already. It is an error only if it
        // replaces a returned entry of another term.
        if entry.index < self.next {
            self.waiting.clear();
            let returned = self.unconfirmed.iter().find(|(index, _)| *index == entry.index);
            return match returned {
                Some((index, term)) if *term != entry.term => Err(FollowError::Replaced(*index)),
                _ => Ok(()),
            };
        }

        while self.waiting.pop_back_if(|last| last.index >= entry.index).is_some() {}
        let expected = self.waiting.back().map_or(self.next, |last| last.index + 1);
        if entry.index != expected {
            return Err(FollowError::Gap { next: expected, found: entry.index });
        }

        self.waiting.push_back(entry);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::fs::{self, OpenOptions};
    use std::io::Write as _;

    use super::*;
    use crate::base::pb::walpb::Record;

    /// A log that grows as etcd's does.
    struct Log {
        data: tempfile::TempDir,
        sequence: u64,
        checksum: u32,
    }

    impl Log {
        fn new() -> Self {
            let mut log = Self { data: tempfile::tempdir().unwrap(), sequence: 0, checksum: 0 };
            fs::create_dir_all(log.data.path().join("member/wal")).unwrap();
            log.begin_file(0);
            log
        }

        fn file(&self) -> PathBuf {
            wal::files(self.data.path()).unwrap().unwrap().pop().unwrap()
        }

        fn begin_file(&mut self, index: u64) {
            let name = format!("member/wal/{:016x}-{index:016x}.wal", self.sequence);
            self.sequence += 1;
            let first = Record { r#type: CHECKSUM, crc: self.checksum, data: Vec::new() };
            fs::write(self.data.path().join(name), wal::framed(&first)).unwrap();
        }

        fn record(&mut self, r#type: i64, data: Vec<u8>) -> Vec<u8> {
            self.checksum = wal::checksum(self.checksum, &data);
            wal::framed(&Record { r#type, crc: self.checksum, data })
        }

        fn write(&mut self, bytes: &[u8]) {
            OpenOptions::new().append(true).open(self.file()).unwrap().write_all(bytes).unwrap();
        }

        fn append(&mut self, r#type: i64, content: &impl prost::Message) {
            let record = self.record(r#type, content.encode_to_vec());
            self.write(&record);
        }

        fn entry(&mut self, index: u64, term: u64) {
            self.append(ENTRY, &Entry { r#type: 0, term, index, data: vec![7; 9] });
        }

        fn commit(&mut self, commit: u64) {
            self.append(STATE, &HardState { term: 2, vote: 1, commit });
        }

        fn follow(&self, next: u64) -> Follower {
            Follower::in_directory(&wal::directory(self.data.path()), next)
        }
    }

    fn indices(follower: &mut Follower, applied: u64) -> Vec<u64> {
        follower.entries(applied, usize::MAX).unwrap().iter().map(|entry| entry.index).collect()
    }

    #[test]
    fn bookmark_tells_a_grown_wal_from_a_replaced_one() {
        let mut log = Log::new();
        let (directory, first) = (wal::directory(log.data.path()), log.file());
        log.entry(1, 1);
        let (copy, checksum) = (fs::read(&first).unwrap(), log.checksum);
        log.entry(2, 1);
        let bookmark = Bookmark::at_end(&directory).unwrap().unwrap();
        log.entry(3, 1);
        assert!(bookmark.is_in(&directory).unwrap());

        fs::write(&first, copy).unwrap();
        log.checksum = checksum;
        (2..9).for_each(|index| log.entry(index, 2));
        assert!(!bookmark.is_in(&directory).unwrap());

        let bookmark = Bookmark::at_end(&directory).unwrap().unwrap();
        log.begin_file(9);
        fs::remove_file(first).unwrap();
        assert!(bookmark.is_in(&directory).unwrap());
        assert!(!bookmark.is_in(&directory.join("none")).unwrap());
    }

    #[test]
    fn committed_and_applied_entries_are_returned_once() {
        let mut log = Log::new();
        let mut follower = log.follow(1);
        (1..=4).for_each(|index| log.entry(index, 2));
        log.commit(2);

        assert_eq!(indices(&mut follower, 0), [1, 2]);
        assert_eq!(indices(&mut follower, 3), [3]);
        log.begin_file(5);
        log.entry(5, 2);

        assert_eq!(indices(&mut follower, 5), [4, 5]);
        assert_eq!(indices(&mut follower, 5), [0_u64; 0]);
        assert_eq!(follower.next(), 6);
        assert_eq!(indices(&mut log.follow(5), 5), [5]);
        assert_eq!(indices(&mut log.follow(3), 5), [3, 4, 5]);
    }

    #[test]
    fn record_that_is_being_written_is_read_later() {
        let mut log = Log::new();
        let mut follower = log.follow(1);
        let entry = Entry { r#type: 0, term: 2, index: 1, data: vec![7; 90] };
        let record = log.record(ENTRY, entry.encode_to_vec());
        for bytes in record.chunks(7) {
            assert_eq!(indices(&mut follower, 1), [0_u64; 0]);
            log.write(bytes);
        }

        assert_eq!(indices(&mut follower, 1), [1]);
    }

    #[test]
    fn uncommitted_entries_can_be_replaced() {
        let mut log = Log::new();
        let mut follower = log.follow(1);
        (1..=3).for_each(|index| log.entry(index, 2));
        log.commit(1);

        assert_eq!(indices(&mut follower, 1), [1]);
        log.entry(2, 3);
        log.commit(2);
        let entries = follower.entries(2, usize::MAX).unwrap();
        assert!(matches!(entries[..], [Entry { index: 2, term: 3, .. }]), "{entries:?}");

        // An entry that was returned too early.
        log.entry(3, 3);
        assert_eq!(indices(&mut follower, 3), [3]);

        log.entry(3, 4);
        assert!(matches!(follower.entries(3, usize::MAX), Err(FollowError::Replaced(3))));
    }

    #[test]
    fn missing_entries_are_an_error() {
        let mut log = Log::new();
        log.entry(1, 2);
        log.entry(9, 2);
        assert!(matches!(log.follow(1).entries(9, 1), Err(FollowError::Gap { next: 2, found: 9 })));

        log.begin_file(10);
        fs::remove_file(wal::files(log.data.path()).unwrap().unwrap().remove(0)).unwrap();
        let purged = log.follow(1).entries(9, 1);
        assert!(matches!(purged, Err(FollowError::Gap { next: 1, found: 10 })));

        let nowhere = tempfile::tempdir().unwrap();
        let mut follower = Follower::in_directory(&wal::directory(nowhere.path()), 1);
        assert!(matches!(follower.entries(1, 1), Err(FollowError::Wal(_))));
    }

    #[test]
    fn entries_that_a_snapshot_replaces_are_not_returned() {
        for (snapshot_term, is_gap) in [(2, false), (3, true)] {
            let mut log = Log::new();
            (1..=3).for_each(|index| log.entry(index, 2));
            log.append(SNAPSHOT, &Snapshot { index: 3, term: snapshot_term });
            log.commit(3);
            let read = log.follow(1).entries(3, usize::MAX);
            assert_eq!(read.is_err(), is_gap, "term {snapshot_term}");
        }
    }

    #[test]
    fn another_log_in_the_same_place_is_noticed() {
        let (mut log, mut other) = (Log::new(), Log::new());
        (1..=3).for_each(|index| log.entry(index, 2));
        (1..=9).for_each(|index| other.entry(index, 3));
        let mut follower = log.follow(1);
        assert_eq!(indices(&mut follower, 3), [1, 2, 3]);

        fs::copy(other.file(), log.file()).unwrap();
        assert!(matches!(follower.entries(9, usize::MAX), Err(FollowError::Replaced(3))));
    }

    #[test]
    fn size_limits_what_is_returned_at_once() {
        let mut log = Log::new();
        let mut follower = log.follow(1);
        (1..=9).for_each(|index| log.entry(index, 2));
        for expected in [&[1, 2][..], &[3, 4], &[5, 6], &[7, 8], &[9], &[]] {
            let entries = follower.entries(9, 18).unwrap();
            assert_eq!(entries.iter().map(|entry| entry.index).collect::<Vec<_>>(), expected);
        }
    }
}
