//! Opens the [`Medium`] that an audit log is written to: standard output, or a file with rotation,
//! a lock and re-opening.
//!
//! If the log is a symbolic link, its target is rotated. If another tool moves the log, the next
//! write notices that and opens the path again. No `SIGHUP` is needed.
//!
//! A rotation has three steps:
//!
//! 1. Rename `<log>` to `<log>.1`, `<log>.1` to `<log>.2`, and so on. If no number is free, the
//!    oldest file becomes `<log>.deleting`.
//! 2. Open a new `<log>`.
//! 3. Delete `<log>.deleting`.
//!
//! A rotation can fail, for example if the file is append-only or mounted by itself. No file is
//! deleted then, and each record tries the rotation again. The open file grows to the size that all
//! files may have together, and beyond that behaves like a full disk. The rotated files may
//! meanwhile have the next higher numbers, and the oldest one the name `<log>.deleting`.

mod rotation;

use std::fs::{self, File, Metadata, OpenOptions, TryLockError};
use std::io::{self, BufReader, Seek, SeekFrom, Write};
use std::os::fd::AsFd;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};

use serde::de::IgnoredAny;

use super::lines::{Preparation, Truncation};
use super::lock::{LogLock, lock_path};
use super::{Counters, Medium};
use crate::base::telemetry;
use crate::base::text::size;
pub(crate) use rotation::begins_with_record;
use rotation::{Disk, RotationSteps};

/// Number of bytes that are read at once to find the last newline.
const TAIL_BYTES: u64 = 64 * 1024;

/// Where the audit log is written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Target {
    /// Standard output, for a container's log collector.
    Stdout,
    /// A file, with the rotated files in the same directory.
    File(PathBuf, Rotation),
}

/// When the file is rotated, and how many rotated files are kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Rotation {
    /// Maximum size in bytes. The file is rotated before a batch that would exceed this size.
    pub max_bytes: u64,
    /// Number of rotated files to keep, from `<file>.1` (the newest) to `<file>.<n>`. With 0, a
    /// full file is deleted.
    pub max_files: u32,
}

impl Rotation {
    /// Returns the size that all files may have together. A file that can't be rotated may grow to
    /// that size.
    fn total_bytes(self) -> u64 {
        self.max_bytes.saturating_mul(u64::from(self.max_files) + 1)
    }
}

/// Why an audit log can't be opened.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// The file can't be opened or read, or a torn last line can't be removed.
    #[error("can't open the audit log {path}: {cause}: make it writable, or give another with \
             --audit-log", path = .path.display())]
    Unusable {
        /// The audit log.
        path: PathBuf,
        /// The operating system's error.
        cause: io::Error,
    },
    /// The audit log isn't UTF-8, so records that are appended to it couldn't be read.
    #[error("the audit log {path} isn't UTF-8: convert it, move it away, or give another with \
             --audit-log", path = .path.display())]
    Encoding {
        /// The audit log.
        path: PathBuf,
    },
    /// Another server has locked the audit log.
    #[error("the audit log {path} is in use by another server (lock file {lock}): give each its \
             own with --audit-log", path = .path.display(), lock = .lock.display())]
    InUse {
        /// The audit log.
        path: PathBuf,
        /// The log's lock file.
        lock: PathBuf,
    },
}

impl Target {
    /// Opens the target. Creates and locks a file, and removes a torn last line.
    /// Problems that fail no write, such as a failed rotation, are reported to `counters`.
    pub(crate) fn open(&self, counters: Counters) -> Result<Box<dyn Medium>, OpenError> {
        match self {
            Self::Stdout => open_stdout(&counters),
            Self::File(path, rotation) => open(path, *rotation, Disk, counters),
        }
    }
}

// `io::Stdout` has a buffer of its own. A single write(2) keeps the lines of a batch together.
fn open_stdout(counters: &Counters) -> Result<Box<dyn Medium>, OpenError> {
    let unusable = |cause| OpenError::Unusable { path: "-".into(), cause };
    let stdout = io::stdout().as_fd().try_clone_to_owned().map_err(unusable)?;
    Ok(open_stream(File::from(stdout), counters))
}

fn open_stream(stream: File, counters: &Counters) -> Box<dyn Medium> {
    // Rust's runtime replaces a closed standard output with /dev/null.
    if let (Ok(open), Ok(null)) = (stream.metadata(), fs::metadata("/dev/null"))
        && open.rdev() == null.rdev()
    {
        let defect = "audit records are lost, since they go to /dev/null or a closed standard \
                      output: give a file with --audit-log, or set --audit off";
        tracing::warn!("{defect}");
        counters.set_defect(Some(defect.to_owned()));
    }
    Box::new(AppendOnly::new(stream))
}

fn open(
    path: &Path,
    rotation: Rotation,
    mut file_system: impl RotationSteps + 'static,
    counters: Counters,
) -> Result<Box<dyn Medium>, OpenError> {
    let unusable = |cause| OpenError::Unusable { path: path.to_owned(), cause };
    // A terminal, a pipe or /dev/null has no size, and is neither repaired nor rotated.
    if fs::metadata(path).is_ok_and(|found| !found.is_file()) {
        let stream = OpenOptions::new().append(true).open(path).map_err(unusable)?;
        return Ok(open_stream(stream, &counters));
    }

    let file = file_system.open(path).map_err(unusable)?;
    let lock = lock(path)?;
    end_last_line(path, &file).map_err(|cause| match cause.kind() {
        io::ErrorKind::InvalidData => OpenError::Encoding { path: path.to_owned() },
        _ => unusable(cause),
    })?;

    // A link may lead to another volume, where the rotated files belong too.
    let target = if path.is_symlink() { path.canonicalize() } else { Ok(path.to_owned()) };
    Ok(Box::new(LogFile {
        path: target.map_err(unusable)?,
        rotation,
        file,
        file_system,
        is_rotating: false,
        counters,
        _lock: lock,
    }))
}

fn lock(path: &Path) -> Result<LogLock, OpenError> {
    LogLock::take(path).map_err(|error| match error {
        TryLockError::WouldBlock => {
            OpenError::InUse { path: path.to_owned(), lock: lock_path(path) }
        }
        TryLockError::Error(cause) => OpenError::Unusable { path: lock_path(path), cause },
    })
}

/// Fails if a file begins like UTF-16, UTF-32 or compressed data.
fn check_encoding(file: &File) -> io::Result<()> {
    let mut buffer = [0; 4];
    let length = file.read_at(&mut buffer, 0)?;
    let start = buffer.get(..length).unwrap_or_default();

    // UTF-16 and UTF-32 mix zeros with other bytes. All zeros may be left by a power failure.
    let is_wide = start.contains(&0) && start.iter().any(|byte| *byte != 0);
    // Without an `error_len`, the four bytes only end in the middle of a character.
    let is_invalid = str::from_utf8(start).is_err_and(|error| error.error_len().is_some());
    if is_wide || is_invalid {
        let why = "the file isn't UTF-8: convert it, or move it away";
        return Err(io::Error::new(io::ErrorKind::InvalidData, why));
    }
    Ok(())
}

/// Repairs a file that doesn't end with a newline. If the last line is JSON that breaks off, it is
/// removed: the server stopped while writing that record. Any other last line gets its newline.
fn end_last_line(path: &Path, mut file: &File) -> io::Result<()> {
    check_encoding(file)?;

    let length = file.metadata()?.len();
    let last_line_start = after_last_newline(file, length)?;
    if last_line_start == length {
        return Ok(());
    }

    file.seek(SeekFrom::Start(last_line_start))?;
    let parsed = serde_json::from_reader::<_, IgnoredAny>(BufReader::new(file));
    let is_torn = parsed.is_err_and(|error| error.is_eof());
    if !is_torn {
        return file.write_all(b"\n");
    }

    file.set_len(last_line_start)?;
    let bytes = length - last_line_start;
    tracing::warn!(file = %path.display(), bytes, "audit log ended in a torn line: taken away");
    Ok(())
}

fn after_last_newline(file: &File, length: u64) -> io::Result<u64> {
    let mut end = length;
    while end > 0 {
        let start = end.saturating_sub(TAIL_BYTES);
        let mut tail = vec![0; usize::try_from(end - start).unwrap_or(usize::MAX)];
        file.read_exact_at(&mut tail, start)?;
        if let Some(newline) = memchr::memrchr(b'\n', &tail) {
            return Ok(start + newline as u64 + 1);
        }
        end = start;
    }

    Ok(0)
}

#[derive(Debug)]
struct LogFile<D> {
    path: PathBuf,
    rotation: Rotation,
    file: File,
    file_system: D,
    /// Whether a rotation has renamed the files, and has yet to complete steps 2 and 3.
    is_rotating: bool,
    counters: Counters,
    _lock: LogLock,
}

impl<D: RotationSteps> LogFile<D> {
    /// Whether the path still leads to the open file. logrotate or a person may have moved the
    /// file.
    fn is_in_place(&self, open: &Metadata) -> bool {
        fs::metadata(&self.path)
            .is_ok_and(|named| (named.dev(), named.ino()) == (open.dev(), open.ino()))
    }

    fn reopen(&mut self) -> io::Result<()> {
        let step = format!("can't create {}", self.path.display());
        let file = self.file_system.open(&self.path).map_err(|it| rotation::explain(&it, &step))?;
        end_last_line(&self.path, &file)?;
        self.file = file;
        Ok(())
    }

    /// Rotates the file, or continues a rotation that has failed.
    fn rotate(&mut self) -> io::Result<()> {
        if !self.is_rotating {
            rotation::shift(&mut self.file_system, &self.path, self.rotation.max_files)?;
            self.is_rotating = true;
        }
        // An earlier attempt may already have opened the new file.
        if !self.is_in_place(&self.file.metadata()?) {
            self.reopen()?;
        }

        rotation::delete_expired(&mut self.file_system, &self.path)?;
        self.is_rotating = false;
        tracing::info!(file = %self.path.display(), "audit log rotated");
        Ok(())
    }

    /// Checks that the open file can take `bytes` more, although its rotation has failed with
    /// `error`. If it can, reports the failed rotation as a defect.
    fn check_room_without_rotation(&self, error: &io::Error, bytes: u64) -> io::Result<()> {
        let open = self.file.metadata()?;
        let limit = size(self.rotation.total_bytes());
        let is_deleted = open.nlink() == 0;
        if is_deleted || !fits(&open, bytes, self.rotation.total_bytes()) {
            let state = if is_deleted { "was deleted".to_owned() } else { format!("has {limit}") };
            return Err(rotation::explain(
                error,
                &format!("the file {state}, and can't be rotated"),
            ));
        }

        let cause = format!("the file can't be rotated, and grows up to {limit}: {error}");
        if self.counters.set_defect(Some(cause)) {
            tracing::error!(%error, "audit log can't be rotated: it grows up to {limit}");
        }
        Ok(())
    }
}

/// Whether a file has room for `bytes`. An empty file takes any batch.
fn fits(file: &Metadata, bytes: u64, max_bytes: u64) -> bool {
    file.len() == 0 || file.len() + bytes <= max_bytes
}

impl<D: RotationSteps> Medium for LogFile<D> {
    fn prepare(&mut self, bytes: usize) -> io::Result<Preparation> {
        let bytes = bytes as u64;
        let open = self.file.metadata()?;
        let mut preparation = Preparation::NotRotated;
        if !self.is_rotating && !self.is_in_place(&open) {
            // Another tool has moved or deleted the file.
            self.reopen()?;
        } else if self.is_rotating || !fits(&open, bytes, self.rotation.max_bytes) {
            if let Err(error) = self.rotate() {
                check_encoding(&self.file)?;
                self.check_room_without_rotation(&error, bytes)?;
                return Ok(Preparation::NotRotated);
            }
            preparation = Preparation::Rotated;
        }

        // An editor may have saved the open file in another encoding.
        check_encoding(&self.file)?;
        self.counters.set_defect(None);
        Ok(preparation)
    }

    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.file.write(bytes)
    }

    fn take_back(&mut self, bytes: usize) -> io::Result<Truncation> {
        let length = self.file.metadata()?.len();
        self.file.set_len(length.saturating_sub(bytes as u64))?;
        Ok(Truncation::Done)
    }
}

/// A medium that can only be appended to: a pipe, a terminal, a device.
struct AppendOnly {
    file: File,
    /// Whether the server's own log goes there too, as after `2>&1`.
    is_also_stderr: bool,
}

impl AppendOnly {
    fn new(file: File) -> Self {
        Self { is_also_stderr: telemetry::is_standard_error(&file), file }
    }
}

impl Medium for AppendOnly {
    fn prepare(&mut self, _: usize) -> io::Result<Preparation> {
        Ok(Preparation::NotRotated)
    }

    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.is_also_stderr {
            return telemetry::write_undivided(&self.file, bytes);
        }
        telemetry::write_blocking(&self.file, bytes)
    }

    fn take_back(&mut self, _: usize) -> io::Result<Truncation> {
        Ok(Truncation::Unsupported)
    }
}

#[cfg(test)]
pub(crate) mod tests;
