//! The directory for the files of a recovery, and how they are removed whatever ends it.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::telemetry::warn;

/// The start of the name of such a directory.
const PREFIX: &str = ".etcd-warden-scratch-";

/// A private directory. It is deleted at the end, and locked until then.
pub(crate) struct Scratch {
    pub(crate) path: PathBuf,
    _lock: File,
}

impl Scratch {
    /// Creates one in a given directory. By default that is the working directory or, if it can't be written, the temporary one.
    pub(crate) fn create_in(given: Option<&Path>) -> io::Result<Self> {
        match given {
            Some(directory) => Self::create(directory),
            None => Self::create(Path::new("."))
                .or_else(|failure| Self::create(&std::env::temp_dir()).map_err(|_| failure)),
        }
    }

    /// Creates one in a directory, and deletes those that killed processes have left there.
    pub(crate) fn create(parent: &Path) -> io::Result<Self> {
        let path = parent.join(format!("{PREFIX}{:08x}", fastrand::u32(..)));
        let create = || {
            fs::DirBuilder::new().mode(0o700).create(&path)?;
            let lock = File::open(&path)?;
            // Some network file systems have no locks. Nothing is deleted there.
            let _ = lock.try_lock();
            Ok(lock)
        };

        let failed =
            |error: io::Error| io::Error::other(format!("can't write to {}: {error}", parent.display()));
        let scratch = Self { _lock: create().map_err(failed)?, path };
        for entry in fs::read_dir(parent).into_iter().flatten().flatten().filter(is_scratch) {
            // An empty one may be about to be locked.
            let has_files = fs::read_dir(entry.path()).is_ok_and(|mut files| files.next().is_some());
            if has_files && File::open(entry.path()).is_ok_and(|directory| directory.try_lock().is_ok()) {
                remove(&entry.path());
            }
        }

        Ok(scratch)
    }
}

/// Whether a directory's entry is such a directory.
pub(crate) fn is_scratch(entry: &fs::DirEntry) -> bool {
    entry.file_name().as_encoded_bytes().starts_with(PREFIX.as_bytes())
        && entry.file_type().is_ok_and(|kind| kind.is_dir())
}

impl Drop for Scratch {
    fn drop(&mut self) {
        remove(&self.path);
    }
}

fn remove(directory: &Path) {
    // A child that was just killed can still create a file.
    for attempts_left in (0..10).rev() {
        match fs::remove_dir_all(directory) {
            Err(error) if error.kind() != io::ErrorKind::NotFound && attempts_left == 0 => {
                warn(&format!("delete {}, which has a copy of the data: {error}", directory.display()));
            }
            Err(error) if error.kind() != io::ErrorKind::NotFound => {
                std::thread::sleep(Duration::from_millis(50));
            }
            _ => return,
        }
    }
}

/// Returns the directory that a path is in.
pub(crate) fn parent(path: &Path) -> &Path {
    path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or_else(|| Path::new("."))
}
