//! Reads the records of a WAL that may be damaged anywhere, and goes on after each damage.

use std::fs::File;
use std::io::{self, BufReader, Read as _, Seek as _, SeekFrom, Take};
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};

use crate::backup::data_dir::finding::{WalBreak, WalFileError};
use crate::backup::data_dir::page::is_zero;
use crate::backup::data_dir::wal::{self, CHECKSUM, ENTRY_MAX};
use crate::base::pb::walpb::Record;

/// etcd fills a new file with this many zeros, and begins the next file when that space is used up.
const PREALLOCATED_BYTES: u64 = 64_000_000;
/// Length of a record's frame, in bytes. Each record begins at a multiple of this length.
const FRAME_BYTES: usize = 8;
/// How much is read at once, in bytes.
const READ_BYTES: usize = 128 * 1024;

/// The records whose checksum is right, and the breaks in between.
pub(super) struct Records<'a> {
    /// The files that aren't opened yet.
    files: &'a [PathBuf],
    segment: Option<Segment<'a>>,
    /// The checksum of all records so far. `None` at the start, and if a break has left the
    /// checksum unknown.
    checksum: Option<u32>,
}

/// An open file.
struct Segment<'a> {
    path: &'a Path,
    length: u64,
    reader: Take<BufReader<File>>,
}

/// What follows the last good record of a file.
enum SegmentTail {
    Zeros,
    Garbage,
    /// More good records, with the checksum that the first of them continues.
    Records(u32),
}

impl<'a> Records<'a> {
    pub(super) const fn from_files(files: &'a [PathBuf]) -> Self {
        Self { files, segment: None, checksum: None }
    }

    /// Reads the next record of a file, and keeps the file open if more can follow. Returns `None`
    /// for the file's initial checksum record, and at a proper end.
    fn read(&mut self, mut segment: Segment<'a>) -> Result<Option<Record>, WalFileError> {
        let offset = segment.offset();
        let before = self.checksum.take();
        let (checksum, found) = match segment.read() {
            Some(record) if offset == 0 && record.r#type == CHECKSUM => {
                let follows_last_file = before.is_none_or(|before| before == record.crc);
                (record.crc, if follows_last_file { Ok(None) } else { Err(WalFileError::Detached) })
            }
            Some(record) if before.is_some_and(|before| continues(before, &record)) => {
                (record.crc, Ok(Some(record)))
            }
            // No good record is here. What follows shows whether this is damage or the file's end.
            _ => match segment.search(offset) {
                SegmentTail::Records(checksum) => (checksum, Err(WalFileError::Hole(offset))),
                SegmentTail::Garbage => return Err(WalFileError::Torn(offset)),
                SegmentTail::Zeros if offset == 0 => return Err(WalFileError::Empty),
                SegmentTail::Zeros if self.files.is_empty() && segment.is_cut_at(offset) => {
                    return Err(WalFileError::Cut(offset));
                }
                SegmentTail::Zeros => {
                    self.checksum = before;
                    return Ok(None);
                }
            },
        };

        self.checksum = Some(checksum);
        self.segment = Some(segment);
        found
    }
}

impl Iterator for Records<'_> {
    type Item = Result<Record, WalBreak>;

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            let (path, segment) = if let Some(segment) = self.segment.take() {
                (segment.path, Ok(segment))
            } else {
                let path = self.files.split_off_first()?.as_path();
                let opened = Segment::open(path);
                (path, opened.map_err(|error| WalFileError::Unreadable(error.to_string())))
            };
            if let Some(found) = segment.and_then(|segment| self.read(segment)).transpose() {
                return Some(found.map_err(|error| WalBreak { file: path.to_owned(), error }));
            }
        }
    }
}

/// Whether a record is intact, given the checksum of all earlier records.
fn continues(checksum: u32, record: &Record) -> bool {
    // The checksum doesn't cover the type.
    (wal::METADATA..=wal::SNAPSHOT).contains(&record.r#type)
        && wal::checksum(checksum, &record.data) == record.crc
}

impl<'a> Segment<'a> {
    fn open(path: &'a Path) -> io::Result<Self> {
        let file = File::open(path)?;
        let length = file.metadata()?.len();
        Ok(Self { path, length, reader: BufReader::with_capacity(READ_BYTES, file).take(length) })
    }

    fn offset(&self) -> u64 {
        self.length - self.reader.limit()
    }

    fn seek(&mut self, offset: u64) -> Option<()> {
        self.reader.set_limit(self.length.checked_sub(offset)?);
        self.reader.get_mut().seek(SeekFrom::Start(offset)).ok().map(drop)
    }

    fn read(&mut self) -> Option<Record> {
        let longest = self.reader.limit().min(ENTRY_MAX);
        wal::record(&mut self.reader, longest).ok()
    }

    /// Whether the newest file lacks the zeros after the last record. etcd itself drops those zeros
    /// when repairing a torn record.
    fn is_cut_at(&self, offset: u64) -> bool {
        let is_repaired =
            offset < PREALLOCATED_BYTES && self.path.with_extension("wal.broken").exists();
        // A file below the preallocated size has lost its end. A few zeros there may be the
        // beginning of a hole, so only a long run of zeros proves that no record is lost.
        let zeros_needed = if self.length < PREALLOCATED_BYTES { READ_BYTES } else { FRAME_BYTES };
        self.length - offset < zeros_needed as u64 && !is_repaired
    }

    /// Searches the rest of the file for a record that can be trusted, and goes there.
    fn search(&mut self, from: u64) -> SegmentTail {
        let mut rest = SegmentTail::Zeros;
        let mut piece = Vec::new();
        for start in (from..self.length).step_by(READ_BYTES) {
            let left = usize::try_from(self.length - start).unwrap_or(usize::MAX);
            piece.resize(left.min(READ_BYTES), 0);
            let is_read = self.reader.get_ref().get_ref().read_exact_at(&mut piece, start).is_ok();
            if is_read && is_zero(&piece) {
                continue;
            }

            rest = SegmentTail::Garbage;
            for (offset, word) in (start..).step_by(FRAME_BYTES).zip(piece.chunks(FRAME_BYTES)) {
                // A record's protobuf follows its frame, and begins with the tag 0x08, a type from
                // 1 to 5, and the tag 0x10 of the checksum.
                if matches!(word, [0x08, 1..=5, 0x10, ..])
                    && offset > from
                    && let Some(checksum) = self.resume_after(offset - FRAME_BYTES as u64)
                {
                    return SegmentTail::Records(checksum);
                }
            }
        }

        rest
    }

    /// Skips the record at an offset, which can't be verified, if the next record continues the
    /// skipped record's checksum. Returns that checksum.
    fn resume_after(&mut self, offset: u64) -> Option<u32> {
        self.seek(offset)?;
        let checksum = self.read()?.crc;
        let next = self.offset();
        let record = self.read()?;
        if record.data.is_empty() || !continues(checksum, &record) {
            return None;
        }

        self.seek(next)?;
        Some(checksum)
    }
}
