//! A *segment* is the content of one of the ConfigMaps that keep audit records in the cluster: a
//! header, and records as compressed lines of JSON.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hasher as _};
use std::io::{self, Read as _, Write as _};

use bytes::Bytes;
use flate2::Compression;
use flate2::read::GzDecoder;
use flate2::write::GzEncoder;
use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::etcd::is_rfc1123_label;

/// The number of ConfigMaps. The server's Role names each one.
pub(super) const SEGMENTS: usize = 64;

/// Maximum size of a segment's compressed records. In Base64, and with header and metadata, a
/// ConfigMap stays below 64 KiB.
pub(super) const COMPRESSED_BYTES: usize = 44 * 1024;

/// Maximum size of a segment's records before compression, which bounds the memory of a reader.
const PLAIN_BYTES: usize = 1024 * 1024;

/// What gzip adds to a line that it can't compress, and to the end of the stream, in bytes.
const GZIP_OVERHEAD_BYTES: usize = 64;

/// How many namespaces have their own count in [`Dropped`]. That bounds a header's size.
const COUNTED_NAMESPACES: usize = 8;

/// What a segment says about itself.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Header {
    /// When the segment was created, or the time of the oldest record that waited then. The log
    /// began no later.
    pub(crate) since: Timestamp,
    pub(crate) written_at: Timestamp,
    /// The records that writers of this segment have dropped for lack of room. The log's total is
    /// the sum over all segments.
    pub(crate) dropped: Dropped,
}

/// Counts of dropped records, by namespace.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub(crate) struct Dropped(pub(crate) BTreeMap<String, DroppedRecords>);

/// The dropped records of one namespace.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct DroppedRecords {
    pub(crate) count: u64,
    /// The time of the newest one. The log is complete after it.
    pub(crate) newest: Timestamp,
}

impl Dropped {
    /// The key of all namespaces without their own count.
    pub(crate) const OTHERS: &str = "*";

    pub(crate) fn count(&self) -> u64 {
        self.0.values().fold(0, |sum, records| sum.saturating_add(records.count))
    }

    pub(super) fn add_record(&mut self, namespace: &str, time: Timestamp) {
        self.add(namespace, DroppedRecords { count: 1, newest: time });
    }

    pub(crate) fn add_all(&mut self, other: &Self) {
        for (namespace, records) in &other.0 {
            self.add(namespace, *records);
        }
    }

    fn add(&mut self, namespace: &str, records: DroppedRecords) {
        let has_room = self.0.len() < COUNTED_NAMESPACES || self.0.contains_key(namespace);
        // A review can name any text as its namespace, but a valid one is short.
        let key = if has_room && is_rfc1123_label(namespace) { namespace } else { Self::OTHERS };

        let sum = self.0.entry(key.to_owned()).or_default();
        sum.count = sum.count.saturating_add(records.count);
        sum.newest = sum.newest.max(records.newest);
    }
}

/// Identifies a record. Its time and its namespace also decide how soon a full log drops it.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct LineId {
    pub(crate) time: Timestamp,
    pub(super) namespace: String,
    /// A hash of the whole line. It is never stored.
    hash: u64,
}

/// A record as JSON, with its line break.
#[derive(Clone, Debug)]
pub(crate) struct Line {
    pub(crate) id: LineId,
    pub(crate) text: Bytes,
}

impl Line {
    pub(super) fn new(namespace: String, time: Timestamp, text: Bytes) -> Self {
        let mut hasher = DefaultHasher::new();
        hasher.write(&text);
        Self { id: LineId { time, namespace, hash: hasher.finish() }, text }
    }

    fn parse(text: Bytes) -> serde_json::Result<Self> {
        #[derive(Deserialize)]
        struct Record {
            time: Timestamp,
            object: Object,
        }
        #[derive(Deserialize)]
        struct Object {
            namespace: String,
        }

        let record: Record = serde_json::from_slice(&text)?;
        Ok(Self::new(record.object.namespace, record.time, text))
    }
}

/// The content of one ConfigMap. The records stay compressed in memory.
#[derive(Clone, Debug)]
pub(crate) struct Segment {
    pub(crate) header: Header,
    /// One for each line, in their order.
    pub(crate) ids: Vec<LineId>,
    pub(super) compressed: Bytes,
}

impl Segment {
    pub(super) fn decode(header: Header, compressed: Bytes) -> io::Result<Self> {
        let ids = decompress(&compressed)?.into_iter().map(|line| line.id).collect();
        Ok(Self { header, ids, compressed })
    }

    pub(crate) fn lines(&self) -> io::Result<Vec<Line>> {
        decompress(&self.compressed)
    }

    pub(super) fn free_bytes(&self) -> usize {
        COMPRESSED_BYTES.saturating_sub(self.compressed.len())
    }
}

fn decompress(compressed: &[u8]) -> io::Result<Vec<Line>> {
    let mut plain = Vec::new();
    GzDecoder::new(compressed).take(PLAIN_BYTES as u64 + 1).read_to_end(&mut plain)?;
    if plain.len() > PLAIN_BYTES {
        return Err(io::Error::other("it has more records than a server writes"));
    }

    let plain = Bytes::from(plain);
    let lines = plain.split_inclusive(|byte| *byte == b'\n');
    lines.map(|line| Ok(Line::parse(plain.slice_ref(line))?)).collect()
}

/// Fills a segment line by line.
pub(super) struct SegmentBuilder {
    gzip: GzEncoder<Vec<u8>>,
    ids: Vec<LineId>,
    plain_bytes: usize,
}

impl SegmentBuilder {
    pub(super) fn new() -> Self {
        let gzip = GzEncoder::new(Vec::new(), Compression::default());
        Self { gzip, ids: Vec::new(), plain_bytes: 0 }
    }

    /// Adds a line if it would fit even without compression. Returns whether it did.
    pub(super) fn add(&mut self, line: &Line) -> io::Result<bool> {
        let bytes = line.text.len();
        let worst_case = self.gzip.get_ref().len() + bytes + GZIP_OVERHEAD_BYTES;
        if worst_case > COMPRESSED_BYTES || self.plain_bytes + bytes > PLAIN_BYTES {
            return Ok(false);
        }

        self.gzip.write_all(&line.text)?;
        // Only after a flush is the output's length known. A flush keeps gzip's window, so later
        // lines still compress against this one.
        self.gzip.flush()?;
        self.plain_bytes += bytes;
        self.ids.push(line.id.clone());
        Ok(true)
    }

    pub(super) fn finish(self, header: Header) -> io::Result<Segment> {
        Ok(Segment { header, ids: self.ids, compressed: self.gzip.finish()?.into() })
    }
}
