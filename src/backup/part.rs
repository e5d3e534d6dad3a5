//! The format of a part of the WAL: a header, then entries and marks, each prefixed with its
//! length, all compressed with gzip.
//!
//! `proto/backup.proto` defines the messages. Entries have no time, so marks say which entry the
//! member had applied at which time.

use std::io::{self, BufWriter, Read as _, Write as _};

use bytes::Bytes;
use flate2::read::MultiGzDecoder;
use flate2::write::GzEncoder;
use jiff::Timestamp;
use prost::Message;

use super::compression::LEVEL;
use super::index::RaftIndex;
use super::object;
use crate::base::pb::backuppb::record::Content;
use crate::base::pb::backuppb::{Header, Mark, Record};
use crate::base::pb::walpb::Entry;

/// The version of the format.
const VERSION: u32 = 1;

/// Maximum uncompressed size of a part, in bytes. A usual part has a few megabytes, but a single
/// entry can be larger.
const SIZE_MAX: u64 = 2 << 30;
/// How much is compressed at once, in bytes.
const BUFFER_BYTES: usize = 256 * 1024;

/// The content of a part.
#[derive(Clone, Debug, PartialEq)]
pub struct PartContent {
    /// The cluster and the member that the WAL belongs to.
    pub header: Header,
    /// The entries and marks, in the order of writing.
    pub records: Vec<Record>,
}

/// Why a part can't be read.
#[derive(Debug, thiserror::Error)]
pub enum PartError {
    /// The part isn't compressed with gzip, is truncated, or was changed.
    #[error("it is damaged: {0}")]
    Damaged(#[from] io::Error),
    /// A message can't be read.
    #[error("it is damaged: {0}")]
    Message(#[from] prost::DecodeError),
    /// A later release has written the part in another format.
    #[error(
        "it has format {0}: use the release of etcd-warden that has written it, or a later one"
    )]
    Newer(u32),
}

/// Writes a part that begins with entry `first`. The WAL before that entry is complete until
/// `since`. Returns the part's description and bytes.
pub(crate) fn write<'r>(
    header: &Header,
    first: RaftIndex,
    since: Timestamp,
    records: impl Iterator<Item = &'r Record>,
) -> io::Result<(object::Part, Bytes)> {
    // Each write is a call of the compressor, and entries are small.
    let mut encoder = BufWriter::with_capacity(BUFFER_BYTES, GzEncoder::new(Vec::new(), LEVEL));
    encoder.write_all(
        &Header { version: VERSION, ..header.clone() }.encode_length_delimited_to_vec(),
    )?;
    let mut part = object::Part { first, last: first - 1, until: since };
    for record in records {
        match &record.content {
            Some(Content::Entry(entry)) => part.last = entry.raft_index(),
            Some(Content::Mark(mark)) => {
                part.until =
                    part.until.max(Timestamp::from_millisecond(mark.time).unwrap_or(since));
            }
            None => {}
        }
        encoder.write_all(&record.encode_length_delimited_to_vec())?;
    }

    Ok((part, encoder.into_inner()?.finish()?.into()))
}

impl PartContent {
    /// Reads a part.
    pub fn read(compressed: &[u8]) -> Result<Self, PartError> {
        let mut plain = Vec::new();
        MultiGzDecoder::new(compressed).take(SIZE_MAX).read_to_end(&mut plain)?;
        let mut rest = plain.as_slice();
        let header = Header::decode_length_delimited(&mut rest)?;
        if header.version > VERSION {
            return Err(PartError::Newer(header.version));
        }

        let mut records = Vec::new();
        while !rest.is_empty() {
            records.push(Record::decode_length_delimited(&mut rest)?);
        }
        Ok(Self { header, records })
    }

    pub(crate) fn marks(&self) -> impl DoubleEndedIterator<Item = Mark> {
        self.records.iter().filter_map(Record::mark)
    }

    pub(crate) fn entries(&self) -> impl DoubleEndedIterator<Item = &Entry> {
        self.records.iter().filter_map(Record::entry)
    }
}

impl Record {
    pub(super) const fn entry(&self) -> Option<&Entry> {
        if let Some(Content::Entry(entry)) = &self.content { Some(entry) } else { None }
    }

    pub(super) const fn mark(&self) -> Option<Mark> {
        if let Some(Content::Mark(mark)) = self.content { Some(mark) } else { None }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::backup::testing::{at_second, part_of};

    fn entry(index: u64) -> Record {
        let entry = Entry { r#type: 0, term: 2, index, data: vec![7; 9] };
        Record { content: Some(Content::Entry(entry)) }
    }

    fn mark(time: i64, index: u64) -> Record {
        Record { content: Some(Content::Mark(Mark { time, index, revision: 3 })) }
    }

    fn header() -> Header {
        Header { version: 0, cluster: 7, member: 1, etcd: "3.6.16".to_owned() }
    }

    fn part() -> (object::Part, Bytes) {
        let records = [entry(5), mark(1000, 5), entry(6), mark(2000, 6)];
        write(&header(), RaftIndex(5), at_second(0), records.iter()).unwrap()
    }

    #[test]
    fn part_is_read_as_it_was_written() {
        let (part, bytes) = part();
        assert_eq!(part, part_of(5, 6, 2));
        let content = PartContent::read(&bytes).unwrap();
        assert_eq!((content.header.version, content.header.etcd.as_str()), (1, "3.6.16"));
        assert_eq!(content.records.len(), 4);

        let marks: Vec<_> = content.marks().map(|mark| (mark.time, mark.index)).collect();
        assert_eq!(marks, [(1000, 5), (2000, 6)]);
    }

    #[test]
    fn damaged_part_is_an_error() {
        let (_, bytes) = part();
        for length in 0..bytes.len() {
            assert!(PartContent::read(&bytes[..length]).is_err(), "{length} bytes");
        }

        for at in 10..bytes.len() {
            let mut changed = bytes.to_vec();
            changed[at] ^= 1;
            assert!(PartContent::read(&changed).is_err(), "byte {at}");
        }
    }

    #[test]
    fn part_of_a_later_release_is_rejected() {
        let mut encoder = GzEncoder::new(Vec::new(), LEVEL);
        encoder
            .write_all(&Header { version: 2, ..header() }.encode_length_delimited_to_vec())
            .unwrap();
        let error = PartContent::read(&encoder.finish().unwrap()).unwrap_err();
        assert!(matches!(error, PartError::Newer(2)), "{error}");
    }
}
