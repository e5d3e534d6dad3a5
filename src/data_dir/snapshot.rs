//! Finds the database in what a person has: a snapshot, compressed or not, a copied `db`, or a data directory. None is changed.

use std::fs::File;
use std::io::{self, BufRead as _, BufReader, Read, Seek as _};
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};

use aws_lc_rs::digest::{Context, Digest, SHA256, SHA256_OUTPUT_LEN};
use flate2::bufread::{MultiGzDecoder, ZlibDecoder};
use rustix::fs::{FlockOperation, flock};
use zip::ZipArchive;

use super::database::{self, DatabaseError, Position};

/// Where a directory may have its database. The last two are the volumes of an Etcd and of k3s.
const PLACES: [&str; 5] =
    ["member/snap/db", "snap/db", "db", "new.etcd/member/snap/db", "etcd/member/snap/db"];
/// The length of a database is a multiple of this many bytes, by which etcd recognizes a checksum, too.
const SECTOR: u64 = 512;
const CHECKSUM: u64 = SHA256_OUTPUT_LEN as u64;
const BUFFER: usize = 1 << 20;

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

/// Why a file can't be read as a snapshot.
#[derive(Debug, thiserror::Error)]
pub(crate) enum FileError {
    #[error("{} {why}", .path.display())]
    Unusable { path: PathBuf, why: String },
    #[error(transparent)]
    Database(#[from] DatabaseError),
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Format {
    Plain,
    Gzip,
    Zlib,
    Zip,
}

/// A database of full length.
#[derive(Debug)]
pub(crate) struct SnapshotFile {
    /// The file that the person has named.
    pub(crate) original: PathBuf,
    /// That file, or its unpacked copy.
    pub(crate) database: PathBuf,
    /// Length of the database in bytes, without a checksum.
    pub(crate) size: u64,
    pub(crate) position: Position,
    has_checksum: bool,
}

/// Returns the file at a path, or the database of the data directory there.
pub(crate) fn locate(path: &Path) -> Option<PathBuf> {
    [path.to_owned()].into_iter().chain(PLACES.map(|place| path.join(place))).find(|path| path.is_file())
}

/// Whether a file begins as a snapshot does.
pub(crate) fn is_recognized(path: &Path) -> bool {
    File::open(path).and_then(read_start).is_ok_and(|start| recognize(&start).is_ok())
}

impl SnapshotFile {
    /// Opens a file. A compressed one is unpacked in `scratch`, a private directory.
    pub(crate) fn open(path: &Path, scratch: &Path) -> Result<Self, FileError> {
        let unusable = |why: String| FileError::Unusable { path: path.to_owned(), why };
        let unreadable = |error: io::Error| unusable(format!("can't be read: {error}"));
        let mut database = path.to_owned();
        let mut file = File::open(path).map_err(unreadable)?;
        if flock(&file, FlockOperation::NonBlockingLockShared) == Err(rustix::io::Errno::WOULDBLOCK) {
            return Err(unusable("is in use by etcd: take a snapshot with etcdctl snapshot save".to_owned()));
        }
        let format =
            recognize(&read_start(&file).map_err(unreadable)?).map_err(|why| unusable(why.to_owned()))?;
        if format != Format::Plain {
            database = scratch.join(format!("unpacked-{:016x}.db", fastrand::u64(..)));
            file = unpack(file, format, &database).map_err(|error| unusable(explain(&error, scratch)))?;
            let inner = recognize(&read_start(&file).map_err(unreadable)?);
            if inner != Ok(Format::Plain) {
                return Err(unusable(
                    inner.err().unwrap_or("is compressed twice: unpack it once").to_owned(),
                ));
            }
        }
        let length = file.metadata().map_err(unreadable)?.len();
        match database::least_length(&database) {
            Ok(least) if length < least => {
                return Err(unusable(format!("is cut off: it has {length} of {least} bytes. Copy it again")));
            }
            _ if ![0, CHECKSUM].contains(&(length % SECTOR)) => {
                return Err(unusable(format!(
                    "has {length} bytes, which no snapshot has: it is cut off, or was copied as text. Copy it again"
                )));
            }
            _ => {}
        }
        Ok(Self {
            position: database::position(&database).map_err(|error| error.of_original(path))?,
            original: path.to_owned(),
            database,
            size: length - length % SECTOR,
            has_checksum: length % SECTOR == CHECKSUM,
        })
    }

    /// Whether it is in a data directory whose WAL has further entries.
    pub(crate) fn is_behind_wal(&self) -> bool {
        let data = self.original.ancestors().nth(3).filter(|_| self.original.ends_with("member/snap/db"));
        data.and_then(|data| super::wal::end(data).ok()?).is_some_and(|end| end.last > self.position.index)
    }

    /// Compares the database with its checksum, if it has one.
    pub(crate) fn verify(&self) -> Result<(), FileError> {
        if self.has_checksum { self.checksum().map(drop) } else { Ok(()) }
    }

    /// Returns the SHA-256 of the database. Fails if the file states another one.
    pub(crate) fn checksum(&self) -> Result<Digest, FileError> {
        let compare = || {
            let file = File::open(&self.database)?;
            let computed = hash((&file).take(self.size))?;
            let mut stated = [0; SHA256_OUTPUT_LEN];
            if self.has_checksum {
                file.read_exact_at(&mut stated, self.size)?;
            }
            io::Result::Ok((!self.has_checksum || computed.as_ref() == stated).then_some(computed))
        };
        let why = match compare() {
            Ok(Some(checksum)) => return Ok(checksum),
            Ok(None) => "is damaged: its SHA-256 is wrong. Use another copy, or another snapshot".to_owned(),
            Err(error) => format!("can't be read: {error}"),
        };
        Err(FileError::Unusable { path: self.original.clone(), why })
    }
}

/// Returns the SHA-256 of all that a reader has.
pub(crate) fn hash(reader: impl Read) -> io::Result<Digest> {
    let mut reader = BufReader::with_capacity(BUFFER, reader);
    let mut context = Context::new(&SHA256);
    while let bytes @ [_, ..] = reader.fill_buf()? {
        context.update(bytes);
        let length = bytes.len();
        reader.consume(length);
    }
    Ok(context.finish())
}

fn read_start(reader: impl Read) -> io::Result<Vec<u8>> {
    let mut start = Vec::new();
    reader.take(SECTOR).read_to_end(&mut start).map(|_| start)
}

fn recognize(start: &[u8]) -> Result<Format, &'static str> {
    let is_marked = |at: usize, mark: &[u8]| start.get(at..).is_some_and(|rest| rest.starts_with(mark));
    match start {
        [] => Err("is empty: the snapshot was never written"),
        _ if database::has_magic(start) => Ok(Format::Plain),
        [0x1f, 0x8b, ..] => Ok(Format::Gzip),
        [0x78, 0x01 | 0x5e | 0x9c | 0xda, ..] => Ok(Format::Zlib),
        [b'P', b'K', ..] => Ok(Format::Zip),
        _ if let Some((.., why)) = FOREIGN.iter().find(|(at, mark, _)| is_marked(*at, mark)) => Err(why),
        _ if start.is_ascii() && !start.contains(&0) => {
            Err("contains text, and no snapshot: look at it, since it may be the error of a download")
        }
        _ => Err(
            "is no snapshot of etcd, or an encrypted one: give what etcdctl snapshot save writes, a data directory, or a store",
        ),
    }
}

/// Returns the unpacked file, from its start.
fn unpack(mut file: File, format: Format, target: &Path) -> io::Result<File> {
    file.rewind()?;
    let mut packed = BufReader::with_capacity(BUFFER, file);
    let mut plain = File::create_new(target)?;
    let mut copy = |from: &mut dyn Read| io::copy(&mut BufReader::with_capacity(BUFFER, from), &mut plain);
    match format {
        Format::Plain => copy(&mut packed),
        Format::Gzip => copy(&mut MultiGzDecoder::new(packed)),
        Format::Zlib => copy(&mut ZlibDecoder::new(packed)),
        Format::Zip => {
            let mut archive = ZipArchive::new(packed)?;
            let mut found = Vec::new();
            for index in 0..archive.len() {
                found.extend(database::has_magic(&read_start(archive.by_index(index)?)?).then_some(index));
            }
            let [index] = found[..] else {
                let why = format!("it has {} snapshots", found.len());
                return Err(io::Error::new(io::ErrorKind::Unsupported, why));
            };
            copy(&mut archive.by_index(index)?)
        }
    }?;
    plain.rewind().map(|()| plain)
}

fn explain(error: &io::Error, scratch: &Path) -> String {
    match error.kind() {
        _ if error.raw_os_error().is_some() => {
            format!("can't be unpacked in {}: {error}. Give another --scratch-dir", scratch.display())
        }
        io::ErrorKind::Unsupported => {
            format!("can't be unpacked: {error}. Unpack it yourself, and give one snapshot")
        }
        _ => format!("is cut off or damaged: {error}. Copy it again"),
    }
}
