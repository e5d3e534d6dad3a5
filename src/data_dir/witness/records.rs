//! Reads the records of a WAL that may be damaged anywhere, and goes on after each damage.

use std::fs::File;
use std::io::{self, BufReader, Read as _, Seek as _, SeekFrom, Take};
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};

use crate::data_dir::doubt::{Break, Fault};
use crate::data_dir::page::is_zero;
use crate::data_dir::wal::{self, CHECKSUM, ENTRY_MAX};
use crate::pb::walpb::Record;

/// etcd fills a new file with this many zeros, and begins the next file when they are used up.
const RESERVED: u64 = 64_000_000;
/// Length of a record's frame, in bytes. Each record begins at a multiple of it.
const FRAME: usize = 8;
/// How much is read at once, in bytes.
const AT_ONCE: usize = 128 * 1024;

/// The records whose checksum is right, and the breaks between them.
pub(super) struct Records<'a> {
    /// Those that aren't opened yet.
    files: &'a [PathBuf],
    segment: Option<Segment<'a>>,
    /// That of all records so far, unless a break hides it.
    checksum: Option<u32>,
}

/// An open file.
struct Segment<'a> {
    path: &'a Path,
    length: u64,
    reader: Take<BufReader<File>>,
}

/// What follows the last good record of a file.
enum Rest {
    Zeros,
    Garbage,
    /// With the checksum that the next one continues.
    Records(u32),
}

impl<'a> Records<'a> {
    pub(super) const fn from_files(files: &'a [PathBuf]) -> Self {
        Self { files, segment: None, checksum: None }
    }

    /// Reads on in a file, and keeps it open if it has more. Returns `None` at its beginning and at its proper end.
    fn read(&mut self, mut segment: Segment<'a>) -> Result<Option<Record>, Fault> {
        let offset = segment.offset();
        let before = self.checksum.take();
        let (checksum, found) = match segment.read() {
            Some(record) if offset == 0 && record.r#type == CHECKSUM => {
                let continues = before.is_none_or(|before| before == record.crc);
                (record.crc, if continues { Ok(None) } else { Err(Fault::Detached) })
            }
            Some(record) if before.is_some_and(|before| continues(before, &record)) => {
                (record.crc, Ok(Some(record)))
            }
            _ => match segment.search(offset) {
                Rest::Records(checksum) => (checksum, Err(Fault::Hole(offset))),
                Rest::Garbage => return Err(Fault::Torn(offset)),
                Rest::Zeros if offset == 0 => return Err(Fault::Empty),
                Rest::Zeros if self.files.is_empty() && segment.is_cut_at(offset) => {
                    return Err(Fault::Cut(offset));
                }
                Rest::Zeros => {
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
    type Item = Result<Record, Break>;

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            let (path, segment) = if let Some(segment) = self.segment.take() {
                (segment.path, Ok(segment))
            } else {
                let path = self.files.split_off_first()?.as_path();
                (path, Segment::open(path).map_err(|error| Fault::Unreadable(error.to_string())))
            };
            if let Some(found) = segment.and_then(|segment| self.read(segment)).transpose() {
                return Some(found.map_err(|fault| Break { file: path.to_owned(), fault }));
            }
        }
    }
}

fn continues(checksum: u32, record: &Record) -> bool {
    // The checksum doesn't cover the type.
    (wal::METADATA..=wal::SNAPSHOT).contains(&record.r#type)
        && wal::checksum(checksum, &record.data) == record.crc
}

impl<'a> Segment<'a> {
    fn open(path: &'a Path) -> io::Result<Self> {
        let file = File::open(path)?;
        let length = file.metadata()?.len();
        Ok(Self { path, length, reader: BufReader::with_capacity(AT_ONCE, file).take(length) })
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

    /// Whether the newest file lacks the zeros that follow its last record. etcd drops them itself when it repairs a torn record.
    fn is_cut_at(&self, offset: u64) -> bool {
        let is_repaired = offset < RESERVED && self.path.with_extension("wal.broken").exists();
        // In a shorter file, few zeros may be the beginning of a hole.
        let needed = if self.length < RESERVED { AT_ONCE } else { FRAME };
        self.length - offset < needed as u64 && !is_repaired
    }

    /// Searches the rest of the file for a record that can be trusted, and goes there.
    fn search(&mut self, from: u64) -> Rest {
        let mut rest = Rest::Zeros;
        let mut piece = Vec::new();
        for start in (from..self.length).step_by(AT_ONCE) {
            piece.resize(usize::try_from(self.length - start).map_or(AT_ONCE, |left| left.min(AT_ONCE)), 0);
            let is_read = self.reader.get_ref().get_ref().read_exact_at(&mut piece, start).is_ok();
            if is_read && is_zero(&piece) {
                continue;
            }

            rest = Rest::Garbage;
            for (offset, word) in (start..).step_by(FRAME).zip(piece.chunks(FRAME)) {
                // After its frame, a record has its type and the tag of its checksum.
                if matches!(word, [0x08, 1..=5, 0x10, ..])
                    && offset > from
                    && let Some(checksum) = self.resume_after(offset - FRAME as u64)
                {
                    return Rest::Records(checksum);
                }
            }
        }

        rest
    }

    /// Skips the record at an offset, which nothing proves, if the next one continues its checksum. Returns that checksum.
    fn resume_after(&mut self, offset: u64) -> Option<u32> {
        self.seek(offset)?;
        let checksum = self.read()?.crc;
        let next = self.offset();
        self.read().filter(|record| !record.data.is_empty() && continues(checksum, record))?;
        self.seek(next).map(|()| checksum)
    }
}
