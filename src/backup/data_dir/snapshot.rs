//! Opens the database that the user names: a snapshot, compressed or not, or a copied `db`. The
//! file is never changed.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, BufRead as _, BufReader, Read, Seek as _};
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};

use aws_lc_rs::digest::{Context, Digest, SHA256, SHA256_OUTPUT_LEN};
use rustix::fs::{FlockOperation, flock};

use super::database::{self, Change, Checks, DatabaseError, Position, Revisions};
use super::finding::DataFinding;
use super::format::{BUFFER_BYTES, FormatError, SnapshotFormat, read_start, recognize, unpack};
use super::page::MetaPage;
use super::salvage::{Buckets, Loss, Salvage, Suspects, read_buckets};
use super::search::{data_directory_of, snap_directory_of};
use crate::base::text::in_shell;

/// The length of a database is a multiple of this many bytes, which is also how etcd detects an
/// appended checksum.
const SECTOR_BYTES: u64 = 512;
const CHECKSUM_BYTES: u64 = SHA256_OUTPUT_LEN as u64;
/// Up to this size in bytes, `open` verifies the checksum. A larger file needs a call of `verify`.
const ALWAYS_VERIFIED_BYTES: u64 = 64 << 20;

/// Why a file can't be read as a snapshot.
#[derive(Debug, thiserror::Error)]
pub(crate) enum FileError {
    #[error("{} {why}", .path.display())]
    Unusable { path: PathBuf, why: String },
    #[error("{} is in use by etcd: take a snapshot with etcdctl snapshot save", .0.display())]
    InUse(PathBuf),
    /// A part of the file may be readable.
    #[error("{} {why}", .path.display())]
    Damaged { path: PathBuf, why: String },
    #[error(transparent)]
    Database(#[from] DatabaseError),
}

/// A source of the changes of keys: a database file, or a salvage.
pub(crate) trait Changes {
    /// Visits the changes after a revision, the newest first. Returns `None` if etcd has written
    /// meanwhile, so that the visits must be discarded.
    fn visit(
        &self,
        after: i64,
        visit: impl FnMut(Change<'_>) -> io::Result<()>,
    ) -> Result<Option<Revisions>, DatabaseError>;

    /// Checks the value of a visited change, which is going to be used.
    fn inspect(&self, _: Change<'_>) {}

    /// Returns what a visit leaves out.
    fn loss(&self) -> Arc<Loss> {
        Arc::default()
    }
}

impl Changes for Path {
    fn visit(
        &self,
        after: i64,
        visit: impl FnMut(Change<'_>) -> io::Result<()>,
    ) -> Result<Option<Revisions>, DatabaseError> {
        database::visit_changes(self, after, Checks::Basic, visit)
    }
}

/// A database that no etcd uses.
#[derive(Debug)]
pub(crate) struct SnapshotFile {
    /// The file that the user has named.
    pub(crate) original: PathBuf,
    /// The original file, or an unpacked copy.
    pub(crate) database: PathBuf,
    /// Length of the database in bytes, without a checksum.
    pub(crate) size: u64,
    pub(crate) position: Position,
    pub(crate) has_checksum: bool,
    /// A message if the file is truncated, has an impossible length, or was unpacked only in part.
    /// It is set even if no key is lost.
    pub(crate) length_error: Option<String>,
    /// Whether lines of text precede the database in the file.
    pub(crate) is_behind_text: bool,
    pub(crate) buckets: Arc<Buckets>,
    /// The findings about the database, apart from [`Changes::loss`].
    pub(crate) findings: Vec<DataFinding>,
    pub(crate) salvage: Option<Salvage>,
    /// The revisions of the inspected values that seem overwritten.
    suspects: Mutex<BTreeSet<i64>>,
}

/// Whether a damaged file is opened, for a salvage.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Damage {
    Accepted,
    Rejected,
}

/// Whether a file begins as a snapshot does.
pub(crate) fn is_recognized(path: &Path) -> bool {
    File::open(path).and_then(read_start).is_ok_and(|start| recognize(&start).is_ok())
}

impl SnapshotFile {
    /// Opens a file that etcd would open. A compressed file is unpacked in `scratch`, a private
    /// directory.
    pub(crate) fn open(path: &Path, scratch: &Path) -> Result<Self, FileError> {
        let (mut file, _) = Self::prepare(path, scratch, Damage::Rejected)?;
        // Accept a truncated file if it has lost only free pages, which a trial salvage shows.
        if let Some(length_error) = &file.length_error
            && !Salvage::read(&file.database, Suspects::Kept)
                .is_ok_and(|salvage| salvage.loss.has_all_changes())
        {
            return Err(damaged(path, length_error));
        }

        file.position =
            database::position(&file.database).map_err(|error| error.of_original(path))?;
        if database::is_behind_older_root(&file.database) {
            return Err(damaged(path, "lacks writes that its older meta page leads to"));
        }

        let suspects = if file.has_checksum { Suspects::Proven } else { Suspects::Dropped };
        let buckets =
            read_buckets(&file.database, suspects).map_err(|cause| unreadable(path, &cause))?;
        file.buckets = buckets.map_err(|page| damaged(path, &page.to_string()))?.into();
        if file.has_checksum && file.size <= ALWAYS_VERIFIED_BYTES {
            file.checksum()?;
        }
        Ok(file)
    }

    /// Opens what is left of a file. [`Changes::loss`] says what is missing.
    pub(crate) fn salvage(
        path: &Path,
        scratch: &Path,
        suspects: Suspects,
    ) -> Result<Self, FileError> {
        let (file, is_garbled) = Self::prepare(path, scratch, Damage::Accepted)?;
        let read = |suspects| {
            Salvage::read(&file.database, suspects).map_err(|cause| unreadable(path, &cause))
        };
        // Verify the checksum while the file is read. If it is right, values that seem overwritten
        // are what clients wrote, and a second read keeps them.
        let (salvage, is_proven) = std::thread::scope(|scope| {
            let checking = scope.spawn(|| file.has_checksum && file.checksum().is_ok());
            (read(suspects), checking.join().unwrap_or(false))
        });

        let mut salvage = salvage?;
        if is_proven && !salvage.loss.is_empty() {
            salvage = read(Suspects::Proven)?;
        }

        // A wrong checksum without a known cause means that any value may be damaged. Lost pages or
        // revisions are such a cause. A suspect value isn't, since the value may be intact.
        let is_explained = !salvage.loss.has_all_changes() && salvage.loss.suspects.is_empty();
        if is_garbled || (file.has_checksum && !is_proven && !is_explained) {
            Arc::make_mut(&mut salvage.loss).is_unlocated = true;
        }
        Ok(file.with_salvage(salvage))
    }

    /// Returns the intact tree of each meta page of a salvaged `db`, as a separate database.
    /// Returns nothing for a snapshot with a checksum, or if any value may be damaged.
    pub(crate) fn each_root(&self) -> Vec<Self> {
        match &self.salvage {
            Some(salvage) if !self.has_checksum && !salvage.loss.is_unlocated => {
                let trees = Salvage::read_each_root(&self.database, salvage.suspects());
                trees.into_iter().flatten().map(|tree| self.with_salvage(tree)).collect()
            }
            _ => Vec::new(),
        }
    }

    fn with_salvage(&self, salvage: Salvage) -> Self {
        Self {
            original: self.original.clone(),
            database: self.database.clone(),
            position: salvage.position(),
            length_error: self.length_error.clone(),
            buckets: Arc::clone(&salvage.buckets),
            findings: Vec::new(),
            salvage: Some(salvage),
            suspects: Mutex::default(),
            ..*self
        }
    }

    /// Adds findings about the database. A salvage counts the affected data as lost.
    pub(crate) fn add_findings(&mut self, findings: Vec<DataFinding>) {
        if let Some(salvage) = &mut self.salvage {
            for finding in &findings {
                finding.add_to(Arc::make_mut(&mut salvage.loss), self.position.revision);
            }
        }
        self.findings.extend(findings);
    }

    /// Whether the database is damaged, and a salvage has found no key at all.
    pub(crate) fn is_lost(&self) -> bool {
        self.salvage.as_ref().is_some_and(|salvage| salvage.is_empty() && !salvage.loss.is_empty())
    }

    /// Unpacks and measures a file. Also returns whether the compressed data was damaged, and not
    /// just cut off.
    fn prepare(path: &Path, scratch: &Path, damage: Damage) -> Result<(Self, bool), FileError> {
        let mut file = File::open(path).map_err(|cause| unreadable(path, &cause))?;
        if flock(&file, FlockOperation::NonBlockingLockShared) == Err(rustix::io::Errno::WOULDBLOCK)
        {
            return Err(FileError::InUse(path.to_owned()));
        }

        let mut database = path.to_owned();
        // The kind and the message of an error at which the unpacking has stopped midway.
        let mut unpack_error = None;
        let mut is_behind_text = false;
        let mut is_compressed = false;
        // Remove one layer at a time, since text may precede a compressed snapshot.
        while let format = identify_format(path, &file, damage)?
            && format != SnapshotFormat::Plain
        {
            if matches!(format, SnapshotFormat::BehindText(_)) {
                is_behind_text = true;
            } else if is_compressed {
                return Err(unusable(path, "is compressed twice: unpack it once"));
            } else {
                is_compressed = true;
            }

            database = scratch.join(format!("unpacked-{:016x}.db", fastrand::u64(..)));
            let mut plain = File::create_new(&database)
                .map_err(|error| describe_unpacking(path, &error, scratch))?;
            if let Err(error) = unpack(file, format, &plain) {
                let has_some = plain.stream_position().is_ok_and(|length| length > 0);
                match describe_unpacking(path, &error, scratch) {
                    FileError::Damaged { why, .. } if damage == Damage::Accepted && has_some => {
                        unpack_error = Some((error.kind(), why));
                    }
                    failure => return Err(failure),
                }
            }

            file = File::open(&database).map_err(|cause| unreadable(path, &cause))?;
        }

        let length = file.metadata().map_err(|cause| unreadable(path, &cause))?.len();
        let roots = MetaPage::read(&file);
        let is_garbled =
            unpack_error.as_ref().is_some_and(|(kind, _)| *kind != io::ErrorKind::UnexpectedEof);
        let length_error = describe_length(length, &roots);
        // With one damaged meta page, etcd uses the other, which may be older.
        let findings = if roots.len() == 1 {
            vec![DataFinding::MetaPage(path.to_owned())]
        } else {
            Vec::new()
        };

        let file = Self {
            original: path.to_owned(),
            database,
            size: length - length % SECTOR_BYTES,
            position: Position { index: 0, revision: 0 },
            has_checksum: length_error.is_none() && length % SECTOR_BYTES == CHECKSUM_BYTES,
            length_error: length_error.or_else(|| unpack_error.map(|(_, why)| why)),
            is_behind_text,
            buckets: Arc::default(),
            findings,
            salvage: None,
            suspects: Mutex::default(),
        };
        Ok((file, is_garbled))
    }

    /// Whether an inspected value of a revision seems overwritten.
    pub(crate) fn is_suspect(&self, revision: i64) -> bool {
        self.suspects.lock().unwrap_or_else(PoisonError::into_inner).contains(&revision)
    }

    /// Compares the database with the file's checksum, if there is one and [`Self::open`] has
    /// skipped that check.
    pub(crate) fn verify(&self) -> Result<(), FileError> {
        if self.has_checksum && self.salvage.is_none() && self.size > ALWAYS_VERIFIED_BYTES {
            self.checksum().map(drop)
        } else {
            Ok(())
        }
    }

    /// Returns the SHA-256 of the database. Fails if the file states another checksum, or isn't
    /// complete.
    pub(crate) fn checksum(&self) -> Result<Digest, FileError> {
        if let Some(length_error) = &self.length_error {
            return Err(damaged(&self.original, length_error));
        }

        match self.compare_checksum() {
            Ok(Some(checksum)) => Ok(checksum),
            Ok(None) => Err(damaged(&self.original, "is damaged: its SHA-256 is wrong")),
            Err(error) => Err(damaged(&self.original, &format!("can't be read: {error}"))),
        }
    }

    /// Returns the SHA-256 of the database, or `None` if the file states another checksum.
    fn compare_checksum(&self) -> io::Result<Option<Digest>> {
        let file = File::open(&self.database)?;
        let computed = hash((&file).take(self.size))?;
        if !self.has_checksum {
            return Ok(Some(computed));
        }

        let mut stated = [0; SHA256_OUTPUT_LEN];
        file.read_exact_at(&mut stated, self.size)?;
        Ok((computed.as_ref() == stated).then_some(computed))
    }
}

impl Changes for SnapshotFile {
    fn visit(
        &self,
        after: i64,
        visit: impl FnMut(Change<'_>) -> io::Result<()>,
    ) -> Result<Option<Revisions>, DatabaseError> {
        if let Some(salvage) = &self.salvage {
            let visited = salvage.visit_changes(after, visit).map(|()| Some(salvage.revisions));
            return visited.map_err(|cause| DatabaseError::unreadable(&self.original, cause));
        }
        database::visit_changes(&self.database, after, Checks::Strict, visit)
            .map_err(|error| error.of_original(&self.original))
    }

    fn inspect(&self, change: Change<'_>) {
        // With a checksum, the value is what etcd itself has served.
        if !self.has_checksum && change.seems_overwritten() {
            self.suspects.lock().unwrap_or_else(PoisonError::into_inner).insert(change.revision);
        }
    }

    fn loss(&self) -> Arc<Loss> {
        self.salvage.as_ref().map_or_default(|salvage| Arc::clone(&salvage.loss))
    }
}

/// Returns the SHA-256 of a reader's whole content.
pub(crate) fn hash(reader: impl Read) -> io::Result<Digest> {
    let mut reader = BufReader::with_capacity(BUFFER_BYTES, reader);
    let mut context = Context::new(&SHA256);
    while let bytes @ [_, ..] = reader.fill_buf()? {
        context.update(bytes);
        let length = bytes.len();
        reader.consume(length);
    }
    Ok(context.finish())
}

/// Returns the format of `file`, which is `path` or an unpacked copy. If damage is accepted, an
/// unknown beginning counts as a damaged database.
fn identify_format(path: &Path, file: &File, damage: Damage) -> Result<SnapshotFormat, FileError> {
    let start = read_start(file).map_err(|cause| unreadable(path, &cause))?;
    match recognize(&start) {
        Err(FormatError::Zeros | FormatError::Unknown) if damage == Damage::Accepted => {
            Ok(SnapshotFormat::Plain)
        }
        found => found.map_err(|other| explain_wrong_format(path, other)),
    }
}

fn unusable(path: &Path, why: &str) -> FileError {
    FileError::Unusable { path: path.to_owned(), why: why.to_owned() }
}

fn damaged(path: &Path, why: &str) -> FileError {
    FileError::Damaged { path: path.to_owned(), why: why.to_owned() }
}

fn unreadable(path: &Path, cause: &io::Error) -> FileError {
    unusable(path, &format!("can't be read: {cause}"))
}

/// Returns what is wrong with a file's length, or `None` if a database can have that length.
fn describe_length(length: u64, roots: &[MetaPage]) -> Option<String> {
    match roots.first().map(|root| root.pages.saturating_mul(root.page_size as u64)) {
        Some(least) if length < least => {
            Some(format!("is cut off: it has {length} of {least} bytes"))
        }
        _ if [0, CHECKSUM_BYTES].contains(&(length % SECTOR_BYTES)) => None,
        _ => Some(format!(
            "has {length} bytes, which no snapshot has: it is cut off, or was copied as text"
        )),
    }
}

fn explain_wrong_format(path: &Path, other: FormatError) -> FileError {
    let why = match other {
        FormatError::Empty if snap_directory_of(path).is_some() => "is empty",
        FormatError::Empty => "is empty: the snapshot was never written",
        FormatError::Text => {
            "contains text, and no snapshot: look at it, since it may be the error of a download"
        }
        FormatError::OfMember(what) if let Some(data) = data_directory_of(path) => {
            &format!("{what}: give its data directory, {}", in_shell(&data.to_string_lossy()))
        }
        FormatError::OfMember(what) => {
            &format!("{what}: give the member's data directory, or its file member/snap/db")
        }
        FormatError::Zeros => return damaged(path, "begins with zeros"),
        FormatError::Unknown => {
            "is no snapshot of etcd: give what etcdctl snapshot save writes, a data directory, or \
             a store. If it is packed, unpack it first, and if it is encrypted, decrypt it. If its \
             beginning is overwritten, try backup salvage"
        }
    };
    unusable(path, why)
}

fn describe_unpacking(path: &Path, error: &io::Error, scratch: &Path) -> FileError {
    let scratch = scratch.display();
    let why = if error.raw_os_error().is_some() {
        format!("can't be unpacked in {scratch}: {error}. Give another --scratch-dir")
    } else if error.kind() == io::ErrorKind::Unsupported {
        format!("can't be unpacked: {error}. Unpack it yourself, and give one snapshot")
    } else {
        return damaged(path, &format!("is cut off or damaged: {error}"));
    };
    unusable(path, &why)
}
