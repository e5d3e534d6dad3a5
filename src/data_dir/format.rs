//! Tells what a file is by its beginning, and unpacks a compressed snapshot.

use std::fs::File;
use std::io::{self, BufReader, Read, Seek as _};
use std::path::Path;

use flate2::bufread::{DeflateDecoder, MultiGzDecoder, ZlibDecoder};
use zip::ZipArchive;

use super::page::{self, SEARCHED, bytes};

pub(super) const BUFFER: usize = 1 << 20;

/// Other files that are taken for snapshots: the offset of their mark, the mark, and what to do.
const FOREIGN: &[(usize, &[u8], &str)] = &[
    (257, b"ustar", "is a tar archive: unpack it, and give the snapshot or the data directory in it"),
    (0, b"\x28\xb5\x2f\xfd", "is compressed with zstd: run unzstd first"),
    (0, b"\xfd7zXZ", "is compressed with xz: run unxz first"),
    (0, b"BZh", "is compressed with bzip2: run bunzip2 first"),
    (0, b"SQLite format", "is a database of SQLite, which k3s uses without etcd: read it with sqlite3"),
    (0, b"age-encryption.org", "is encrypted with age: run age --decrypt first"),
    (
        0,
        b"\xff\xfe",
        "is UTF-16 text, as > writes it in PowerShell: copy the snapshot again, without redirection",
    ),
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Format {
    Plain,
    Gzip,
    Zlib,
    Zip,
    /// After so many bytes of text, such as a message of kubectl.
    BehindText(u32),
}

/// What a file is instead.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Other {
    /// With what to do.
    Foreign(&'static str),
    /// A file of a data directory that has no keys, with what it is.
    OfMember(&'static str),
    Empty,
    Zeros,
    Unknown,
}

pub(super) fn read_start(reader: impl Read) -> io::Result<Vec<u8>> {
    let mut start = Vec::new();
    match reader.take(SEARCHED).read_to_end(&mut start) {
        Err(error) if start.is_empty() => Err(error),
        // Whatever fails later is found again by the reader.
        _ => Ok(start),
    }
}

pub(super) fn recognize(start: &[u8]) -> Result<Format, Other> {
    let is_marked = |at: usize, mark: &[u8]| start.get(at..).is_some_and(|rest| rest.starts_with(mark));
    match start {
        [] => Err(Other::Empty),
        _ if page::has_magic(start) => Ok(Format::Plain),
        _ if let Some(length) = measure_text(start) => Ok(Format::BehindText(length)),
        [0x1f, 0x8b, ..] => Ok(Format::Gzip),
        [0x78, 0x01 | 0x5e | 0x9c | 0xda, ..] => Ok(Format::Zlib),
        [b'P', b'K', ..] => Ok(Format::Zip),
        _ if let Some((.., why)) = FOREIGN.iter().find(|(at, mark, _)| is_marked(*at, mark)) => {
            Err(Other::Foreign(why))
        }
        // The length of a record, and the type of the first one.
        [1..=255, 0, 0, 0, 0, 0, 0, _, 0x08, 0x04, 0x10, ..] => {
            Err(Other::OfMember("is a file of a member's WAL, which has requests and no keys"))
        }
        _ if page::guess_size(start).is_some() => Ok(Format::Plain),
        _ if is_raft_snapshot(start) => {
            Err(Other::OfMember("is a member's .snap file, which has the list of members and no keys"))
        }
        _ if start.is_ascii() && !start.contains(&0) => Err(Other::Foreign(
            "contains text, and no snapshot: look at it, since it may be the error of a download",
        )),
        _ if start.get(..512).is_some_and(page::is_zero) => Err(Other::Zeros),
        _ => Err(Other::Unknown),
    }
}

/// Returns the length of the lines before a database, which may be compressed with gzip.
fn measure_text(start: &[u8]) -> Option<u32> {
    let text = start.utf8_chunks().next()?.valid().split('\0').next()?;
    let length = text.rfind('\n')? + 1;
    let rest = start.get(length..)?;
    (page::has_magic(rest) || rest.starts_with(b"\x1f\x8b\x08")).then(|| u32::try_from(length).ok())?
}

/// Such a file is a protobuf message with two fields: a checksum, and the data.
fn is_raft_snapshot(start: &[u8]) -> bool {
    let mut rest = start;
    let mut field = |tag: u64| {
        let mut number = || prost::encoding::decode_varint(&mut rest).ok();
        (number()? == tag).then(number)?
    };
    let length = field(0x08).and_then(|_| field(0x12));
    length.is_some_and(|length| length == rest.len() as u64 || start.len() as u64 == SEARCHED)
}

/// Whether a file has a database, also within its compression.
pub(super) fn has_database(path: &Path) -> bool {
    let look = || {
        let mut file = File::open(path).ok()?;
        let format = recognize(&read_start(&file).ok()?).ok()?;
        file.rewind().ok()?;
        let mut inner = Vec::new();
        decompress(file, format, |plain| read_start(plain).map(|start| inner = start)).ok()?;
        (recognize(&inner) == Ok(Format::Plain)).then_some(())
    };
    look().is_some()
}

/// Unpacks a file. After an error, `plain` has what came before it.
pub(super) fn unpack(mut file: File, format: Format, mut plain: &File) -> io::Result<()> {
    file.rewind()?;
    decompress(file, format, |from| {
        io::copy(&mut BufReader::with_capacity(BUFFER, from), &mut plain).map(drop)
    })
}

fn decompress(
    file: File,
    format: Format,
    read: impl FnOnce(&mut dyn Read) -> io::Result<()>,
) -> io::Result<()> {
    let mut packed = BufReader::with_capacity(BUFFER, file);
    match format {
        Format::Plain => read(&mut packed),
        Format::BehindText(length) => packed.seek_relative(length.into()).and_then(|()| read(&mut packed)),
        Format::Gzip => read(&mut MultiGzDecoder::new(packed)),
        Format::Zlib => read(&mut ZlibDecoder::new(packed)),
        Format::Zip => {
            let mut archive = match ZipArchive::new(&mut packed) {
                Ok(archive) => archive,
                Err(error) => {
                    // An archive has its directory at the end.
                    packed.rewind()?;
                    skip_zip_header(&mut packed).and_then(|()| read(&mut DeflateDecoder::new(packed)))?;
                    return Err(io::Error::new(io::ErrorKind::UnexpectedEof, error));
                }
            };

            let mut found = Vec::new();
            for index in 0..archive.len() {
                let is_database = recognize(&read_start(archive.by_index(index)?)?) == Ok(Format::Plain);
                found.extend(is_database.then_some(index));
            }

            let [index] = found[..] else {
                let why = format!("it has {} snapshots", found.len());
                return Err(io::Error::new(io::ErrorKind::Unsupported, why));
            };
            read(&mut archive.by_index(index)?)
        }
    }
}

/// Goes to the data of the first file in an archive, which follow its name and its extra fields.
fn skip_zip_header(packed: &mut BufReader<File>) -> io::Result<()> {
    let mut header = [0; 30];
    packed.read_exact(&mut header)?;
    let length = |at| i64::from(bytes(&header, at).map_or(0, u16::from_le_bytes));
    packed.seek_relative(length(26) + length(28))
}
