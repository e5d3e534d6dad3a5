//! Detects a file's format from the first bytes, and unpacks a compressed snapshot.

use std::fs::File;
use std::io::{self, BufReader, Read, Seek as _};
use std::path::Path;

use flate2::bufread::{DeflateDecoder, MultiGzDecoder, ZlibDecoder};
use prost::encoding::decode_varint;
use zip::ZipArchive;

use super::page::{self, SEARCHED_BYTES, bytes};

pub(super) const BUFFER_BYTES: usize = 1 << 20;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SnapshotFormat {
    Plain,
    Gzip,
    Zlib,
    Zip,
    /// A snapshot after this many bytes of text, such as a message of kubectl.
    BehindText(u32),
}

/// What a file is, if not a snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FormatError {
    /// ASCII text.
    Text,
    /// A file of a data directory that has no keys, with a description.
    OfMember(&'static str),
    Empty,
    Zeros,
    Unknown,
}

pub(super) fn read_start(reader: impl Read) -> io::Result<Vec<u8>> {
    let mut start = Vec::new();
    match reader.take(SEARCHED_BYTES).read_to_end(&mut start) {
        Err(error) if start.is_empty() => Err(error),
        // An error after the first bytes occurs again when the whole file is read.
        _ => Ok(start),
    }
}

/// Detects the format from a file's first bytes. The order matters: fixed signatures come before
/// the guesses.
pub(super) fn recognize(start: &[u8]) -> Result<SnapshotFormat, FormatError> {
    match start {
        [] => Err(FormatError::Empty),
        _ if page::has_magic(start) => Ok(SnapshotFormat::Plain),
        _ if let Some(length) = measure_text(start) => Ok(SnapshotFormat::BehindText(length)),
        [0x1f, 0x8b, ..] => Ok(SnapshotFormat::Gzip),
        [0x78, 0x01 | 0x5e | 0x9c | 0xda, ..] => Ok(SnapshotFormat::Zlib),
        [b'P', b'K', ..] => Ok(SnapshotFormat::Zip),
        // A WAL begins with a record's length in 8 bytes, and the protobuf of the type 4, checksum.
        [1..=255, 0, 0, 0, 0, 0, 0, _, 0x08, 0x04, 0x10, ..] => Err(FormatError::OfMember(
            "is a file of a member's WAL, which has requests and no keys",
        )),
        // A database whose first meta page is damaged still shows other pages.
        _ if page::guess_size(start).is_some() => Ok(SnapshotFormat::Plain),
        _ if is_raft_snapshot(start) => Err(FormatError::OfMember(
            "is a member's .snap file, which has the list of members and no keys",
        )),
        _ if start.is_ascii() && !start.contains(&0) => Err(FormatError::Text),
        _ if start.get(..512).is_some_and(page::is_zero) => Err(FormatError::Zeros),
        _ => Err(FormatError::Unknown),
    }
}

/// Returns the length of the lines before a database, which may be compressed with gzip.
fn measure_text(start: &[u8]) -> Option<u32> {
    let text = start.utf8_chunks().next()?.valid().split('\0').next()?;
    let length = text.rfind('\n')? + 1;
    let rest = start.get(length..)?;
    if !page::has_magic(rest) && !rest.starts_with(b"\x1f\x8b\x08") {
        return None;
    }
    u32::try_from(length).ok()
}

/// Whether a file is a `.snap` file: a protobuf message with two fields, a checksum and the data.
fn is_raft_snapshot(start: &[u8]) -> bool {
    // The tag 0x08 precedes the checksum, and the tag 0x12 the length of the data.
    let mut rest = start;
    let varints = [(); 4].map(|()| decode_varint(&mut rest));
    let [Ok(0x08), Ok(_), Ok(0x12), Ok(length)] = varints else { return false };
    // If the file is longer than `start`, the stated length can't be checked.
    length == rest.len() as u64 || start.len() as u64 == SEARCHED_BYTES
}

/// Whether a file contains a database, compressed or not.
pub(super) fn has_database(path: &Path) -> bool {
    read_unpacked_start(path).is_some_and(|start| recognize(&start) == Ok(SnapshotFormat::Plain))
}

/// Returns the first bytes of a file's unpacked content, or `None` if the file is unreadable or no
/// snapshot.
fn read_unpacked_start(path: &Path) -> Option<Vec<u8>> {
    let mut file = File::open(path).ok()?;
    let format = recognize(&read_start(&file).ok()?).ok()?;
    file.rewind().ok()?;

    decompress(file, format, |plain| read_start(plain)).ok()
}

/// Unpacks a file. After an error, `plain` has the bytes that were unpacked so far.
pub(super) fn unpack(mut file: File, format: SnapshotFormat, mut plain: &File) -> io::Result<()> {
    file.rewind()?;
    decompress(file, format, |from| {
        io::copy(&mut BufReader::with_capacity(BUFFER_BYTES, from), &mut plain).map(drop)
    })
}

fn decompress<T>(
    file: File,
    format: SnapshotFormat,
    read: impl FnOnce(&mut dyn Read) -> io::Result<T>,
) -> io::Result<T> {
    let mut packed = BufReader::with_capacity(BUFFER_BYTES, file);
    match format {
        SnapshotFormat::Plain => read(&mut packed),
        SnapshotFormat::BehindText(length) => {
            packed.seek_relative(length.into()).and_then(|()| read(&mut packed))
        }
        SnapshotFormat::Gzip => read(&mut MultiGzDecoder::new(packed)),
        SnapshotFormat::Zlib => read(&mut ZlibDecoder::new(packed)),
        SnapshotFormat::Zip => {
            let mut archive = match ZipArchive::new(&mut packed) {
                Ok(archive) => archive,
                Err(error) => {
                    // A ZIP archive has the directory at the end, so an archive that is cut off is
                    // read from the first file's header. The result is still an error, but `read`
                    // has got the bytes that are left.
                    packed.rewind()?;
                    skip_zip_header(&mut packed)
                        .and_then(|()| read(&mut DeflateDecoder::new(packed)))?;
                    return Err(io::Error::new(io::ErrorKind::UnexpectedEof, error));
                }
            };

            let mut found = Vec::new();
            for index in 0..archive.len() {
                if recognize(&read_start(archive.by_index(index)?)?) == Ok(SnapshotFormat::Plain) {
                    found.push(index);
                }
            }

            let [index] = found[..] else {
                let why = format!("it has {} snapshots", found.len());
                return Err(io::Error::new(io::ErrorKind::Unsupported, why));
            };
            read(&mut archive.by_index(index)?)
        }
    }
}

/// Goes to the data of the first file in an archive, which follows the file's name and extra
/// fields.
fn skip_zip_header(packed: &mut BufReader<File>) -> io::Result<()> {
    // The fixed part of the header has the length of the name at byte 26, and that of the extra
    // fields at byte 28.
    let mut header = [0; 30];
    packed.read_exact(&mut header)?;
    let length = |at| i64::from(bytes(&header, at).map_or(0, u16::from_le_bytes));
    packed.seek_relative(length(26) + length(28))
}
