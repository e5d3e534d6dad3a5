//! The scratch directory for the files of a recovery, which is removed however the recovery ends.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::base::telemetry::warn;

/// The prefix of a scratch directory's name.
const PREFIX: &str = ".etcd-warden-scratch-";

/// A directory that only its owner can read. It is locked while in use, and deleted on drop.
pub(crate) struct Scratch {
    pub(crate) path: PathBuf,
    _lock: File,
}

impl Scratch {
    /// Creates a scratch directory in `given`. The default is the working directory or, if that
    /// can't be written, the temporary directory.
    pub(crate) fn create_in(given: Option<&Path>) -> io::Result<Self> {
        match given {
            Some(directory) => Self::create(directory),
            None => Self::create(Path::new("."))
                .or_else(|failure| Self::create(&std::env::temp_dir()).map_err(|_| failure)),
        }
    }

    /// Creates a scratch directory in `parent`, and deletes the scratch directories that killed
    /// processes have left there.
    pub(crate) fn create(parent: &Path) -> io::Result<Self> {
        let path = parent.join(format!("{PREFIX}{:08x}", fastrand::u32(..)));
        let lock = create_locked(&path).map_err(|error| {
            io::Error::other(format!("can't write to {}: {error}", parent.display()))
        })?;
        let scratch = Self { _lock: lock, path };

        for entry in fs::read_dir(parent).into_iter().flatten().flatten().filter(is_scratch) {
            let path = entry.path();
            // A directory that can be locked has lost its process. An empty one stays: its process
            // may have just created it, and not locked it yet.
            let has_files = fs::read_dir(&path).is_ok_and(|mut files| files.next().is_some());
            if has_files && File::open(&path).is_ok_and(|directory| directory.try_lock().is_ok()) {
                remove(&path);
            }
        }

        Ok(scratch)
    }
}

/// Creates a private directory, and returns the handle that holds the directory's lock.
fn create_locked(path: &Path) -> io::Result<File> {
    fs::DirBuilder::new().mode(0o700).create(path)?;
    let lock = File::open(path)?;
    // Some network file systems have no locks. No other process can get the lock there either, so
    // none deletes this directory.
    let _ = lock.try_lock();
    Ok(lock)
}

/// Whether a directory entry is a scratch directory.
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
            Ok(()) => return,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return,
            Err(_) if attempts_left > 0 => std::thread::sleep(Duration::from_millis(50)),
            Err(error) => {
                let directory = directory.display();
                warn(&format!("delete {directory}, which has a copy of the data: {error}"));
            }
        }
    }
}

/// Returns the directory that a path is in.
pub(crate) fn parent(path: &Path) -> &Path {
    path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or_else(|| Path::new("."))
}
