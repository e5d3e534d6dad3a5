//! The medium of an audit log: standard output, or a file with rotation, a lock and re-opening.

use std::ffi::OsString;
use std::fs::{self, File, Metadata, OpenOptions, TryLockError};
use std::io::{self, Write};
use std::os::fd::AsFd;
use std::os::unix::fs::{FileExt, MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use super::Medium;
use super::lock::{Lock, lock_path};

/// The owner may write. The group, for example that of a log collector, may read.
const FILE_MODE: u32 = 0o640;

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
    pub fn open(&self) -> Result<Box<dyn Medium>, OpenError> {
        match self {
            Self::Stdout => open_stdout(),
            Self::File(path, rotation) => open(path, *rotation),
        }
    }
}

// `io::Stdout` has a buffer of its own. A single write(2) keeps the lines of a batch together.
fn open_stdout() -> Result<Box<dyn Medium>, OpenError> {
    let unusable = |cause| OpenError::Unusable { path: "-".into(), cause };
    let stdout = io::stdout().as_fd().try_clone_to_owned().map_err(unusable)?;
    Ok(Box::new(Stream(File::from(stdout))))
}

fn open(path: &Path, rotation: Rotation) -> Result<Box<dyn Medium>, OpenError> {
    let unusable = |cause| OpenError::Unusable { path: path.to_owned(), cause };
    // A terminal, a pipe or /dev/null has no size, and is neither repaired nor rotated.
    if fs::metadata(path).is_ok_and(|found| !found.is_file()) {
        let stream = OpenOptions::new().append(true).open(path).map_err(unusable)?;
        return Ok(Box::new(Stream(stream)));
    }

    let file = append_to(path).map_err(unusable)?;
    let lock = lock(path)?;
    remove_torn_line(path, &file).map_err(unusable)?;
    Ok(Box::new(LogFile { path: path.to_owned(), rotation, file, _lock: lock }))
}

fn lock(path: &Path) -> Result<Lock, OpenError> {
    Lock::take(path).map_err(|error| match error {
        TryLockError::WouldBlock => {
            OpenError::InUse { path: path.to_owned(), lock: lock_path(path) }
        }
        TryLockError::Error(cause) => OpenError::Unusable { path: lock_path(path), cause },
    })
}

fn append_to(path: &Path) -> io::Result<File> {
    OpenOptions::new().read(true).append(true).create(true).mode(FILE_MODE).open(path)
}

/// Removes a last line without a newline. The server stopped in the middle of that line, so no
/// client got that answer.
fn remove_torn_line(path: &Path, file: &File) -> io::Result<()> {
    let length = file.metadata()?.len();
    let whole = after_last_newline(file, length)?;
    if whole < length {
        file.set_len(whole)?;
        tracing::warn!(file = %path.display(), bytes = length - whole, "audit log ended in a torn line: taken away");
    }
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

fn with_suffix(path: &Path, suffix: &str) -> PathBuf {
    let mut name = OsString::from(path);
    name.push(suffix);
    name.into()
}

#[derive(Debug)]
struct LogFile {
    path: PathBuf,
    rotation: Rotation,
    file: File,
    _lock: Lock,
}

impl LogFile {
    /// Whether the path still leads to the open file. logrotate or a person may have moved the
    /// file.
    fn is_in_place(&self, open: &Metadata) -> bool {
        fs::metadata(&self.path)
            .is_ok_and(|named| (named.dev(), named.ino()) == (open.dev(), open.ino()))
    }

    fn rotate(&mut self) -> io::Result<()> {
        self.shift_old_files()?;
        self.file = append_to(&self.path)?;
        tracing::info!(file = %self.path.display(), "audit log rotated");
        Ok(())
    }

    fn shift_old_files(&self) -> io::Result<()> {
        if self.rotation.max_files == 0 {
            return fs::remove_file(&self.path);
        }

        for number in (1..self.rotation.max_files).rev() {
            rename_if_there(&self.rotated_path(number), &self.rotated_path(number + 1))?;
        }
        fs::rename(&self.path, self.rotated_path(1))
    }

    fn rotated_path(&self, number: u32) -> PathBuf {
        with_suffix(&self.path, &format!(".{number}"))
    }
}

fn rename_if_there(from: &Path, to: &Path) -> io::Result<()> {
    match fs::rename(from, to) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        result => result,
    }
}

impl Medium for LogFile {
    fn prepare(&mut self, bytes: usize) -> io::Result<bool> {
        let open = self.file.metadata()?;
        if !self.is_in_place(&open) {
            self.file = append_to(&self.path)?;
            remove_torn_line(&self.path, &self.file)?;
            return Ok(false);
        }

        let full = open.len() > 0 && open.len() + bytes as u64 > self.rotation.max_bytes;
        if full {
            self.rotate()?;
        }
        Ok(full)
    }

    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.file.write(bytes)
    }

    fn take_back(&mut self, bytes: usize) -> io::Result<bool> {
        let length = self.file.metadata()?.len();
        self.file.set_len(length.saturating_sub(bytes as u64))?;
        Ok(true)
    }
}

/// A medium that can only be appended to: a pipe, a terminal, a device.
struct Stream(File);

impl Medium for Stream {
    fn prepare(&mut self, _: usize) -> io::Result<bool> {
        Ok(false)
    }

    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.write(bytes)
    }

    fn take_back(&mut self, _: usize) -> io::Result<bool> {
        Ok(false)
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    const ROTATION: Rotation = Rotation { max_bytes: 10, max_files: 2 };

    fn in_directory() -> (tempfile::TempDir, PathBuf) {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("audit.log");
        (directory, path)
    }

    fn append(log: &mut Box<dyn Medium>, line: &str) -> bool {
        let rotated = log.prepare(line.len()).unwrap();
        assert_eq!(log.write(line.as_bytes()).unwrap(), line.len());
        rotated
    }

    fn text(path: &Path) -> String {
        fs::read_to_string(path).unwrap_or_default()
    }

    #[test]
    fn open_removes_torn_last_line() {
        let (_directory, path) = in_directory();
        let filler = "x".repeat(usize::try_from(TAIL_BYTES).unwrap());
        for (found, kept) in [
            ("a\nto", "a\n"),
            ("torn", ""),
            ("", ""),
            ("a\n", "a\n"),
            (&format!("a\n{filler}"), "a\n"),
        ] {
            fs::write(&path, found).unwrap();
            let mut log = open(&path, ROTATION).unwrap();
            assert_eq!(text(&path), kept, "{found:.20}");
            append(&mut log, "b\n");
            assert_eq!(text(&path), format!("{kept}b\n"));
        }
    }

    #[test]
    fn full_file_is_rotated_and_oldest_deleted() {
        let (_directory, path) = in_directory();
        let mut log = open(&path, ROTATION).unwrap();
        let rotated: Vec<bool> = ["1aaaaaa\n", "2\n", "3aaaaaa\n", "4aaaaaa\n", "5aaaaaa\n"]
            .map(|line| append(&mut log, line))
            .into();
        assert_eq!(rotated, [false, false, true, true, true]);

        let old = |number: u32| text(&with_suffix(&path, &format!(".{number}")));
        assert_eq!(
            [text(&path), old(1), old(2), old(3)],
            ["5aaaaaa\n", "4aaaaaa\n", "3aaaaaa\n", ""]
        );
    }

    #[test]
    fn rotation_without_old_files_starts_empty() {
        let (_directory, path) = in_directory();
        let mut log = open(&path, Rotation { max_bytes: 3, max_files: 0 }).unwrap();
        append(&mut log, "one\n");
        append(&mut log, "two\n");
        assert_eq!((text(&path).as_str(), with_suffix(&path, ".1").exists()), ("two\n", false));
    }

    #[test]
    fn moved_or_deleted_file_is_reopened() {
        let (directory, path) = in_directory();
        let mut log = open(&path, Rotation { max_bytes: 100, max_files: 2 }).unwrap();
        append(&mut log, "one\n");
        fs::rename(&path, directory.path().join("moved")).unwrap();
        append(&mut log, "two\n");
        fs::remove_file(&path).unwrap();
        append(&mut log, "three\n");
        assert_eq!([text(&directory.path().join("moved")), text(&path)], ["one\n", "three\n"]);
    }

    #[test]
    fn open_of_locked_file_fails() {
        let (_directory, path) = in_directory();
        let _first = open(&path, ROTATION).unwrap();
        let error = open(&path, ROTATION).map(|_| ()).unwrap_err();
        assert!(matches!(&error, OpenError::InUse { .. }), "{error}");
        assert!(error.to_string().contains(path.to_str().unwrap()));
    }

    #[test]
    fn link_to_a_locked_file_is_locked_too() {
        let (directory, path) = in_directory();
        let link = directory.path().join("link.log");
        std::os::unix::fs::symlink(&path, &link).unwrap();
        let _first = open(&link, ROTATION).unwrap();
        assert!(matches!(open(&path, ROTATION), Err(OpenError::InUse { .. })));
    }

    #[test]
    #[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
    fn lock_outlasts_the_deletion_of_its_files() {
        let (directory, path) = in_directory();
        let _first = open(&path, ROTATION).unwrap();
        fs::remove_file(&path).unwrap();
        fs::remove_file(lock_path(&path)).unwrap();
        assert!(matches!(open(&path, ROTATION), Err(OpenError::InUse { .. })));
        assert!(open(&directory.path().join("other.log"), ROTATION).is_ok());
    }

    #[test]
    fn log_file_is_readable_by_group_only() {
        let (_directory, path) = in_directory();
        let _log = open(&path, ROTATION).unwrap();
        let mode = fs::metadata(&path).unwrap().permissions().mode() & 0o777;
        assert_eq!(mode & !0o640, 0, "{mode:o}");
    }

    #[test]
    #[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
    fn device_is_never_rotated() {
        let mut log = open(Path::new("/dev/null"), ROTATION).unwrap();
        assert!(!append(&mut log, "longer than the rotation allows\n"));
        let mut full = open(Path::new("/dev/full"), ROTATION).unwrap();
        assert_eq!(full.write(b"x").unwrap_err().kind(), io::ErrorKind::StorageFull);
    }
}
