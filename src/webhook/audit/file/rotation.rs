//! Rotates a log file so that no failed step destroys a record, however often it is repeated.
//!
//! Each file is renamed to a free name, so a retry continues where the last attempt has failed. The
//! oldest file is renamed to `<log>.deleting`, and is deleted only after the new file is open.
//!
//! No other name is ever deleted, and no number above the limit is renamed: such a file may be an
//! archive, like `audit.log.20270108`.

use std::fs::{self, File, OpenOptions};
use std::io;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use crate::webhook::audit::lock::lock_path;

/// The owner may write. The group, for example that of a log collector, may read.
const FILE_MODE: u32 = 0o640;

/// The steps of a rotation. Tests let each of them fail.
pub(super) trait RotationSteps: Send {
    fn rename(&mut self, from: &Path, to: &Path) -> io::Result<()> {
        fs::rename(from, to)
    }

    /// Opens a file for appending, and creates it if necessary.
    fn open(&mut self, path: &Path) -> io::Result<File> {
        OpenOptions::new().read(true).append(true).create(true).mode(FILE_MODE).open(path)
    }

    fn delete(&mut self, path: &Path) -> io::Result<()> {
        fs::remove_file(path)
    }
}

/// The file system.
#[derive(Debug)]
pub(super) struct Disk;

impl RotationSteps for Disk {}

/// Returns the path of a rotated file, or for 0 that of the log itself.
pub(super) fn numbered(log: &Path, number: u64) -> PathBuf {
    if number == 0 { log.to_owned() } else { log.with_added_extension(number.to_string()) }
}

/// Returns the path that the oldest file has until it is deleted.
pub(super) fn expired(log: &Path) -> PathBuf {
    log.with_added_extension("deleting")
}

/// Renames the log to `<log>.1`, after moving the files up to the first free number. If no number
/// is free, the oldest file expires.
pub(super) fn shift(
    directory: &mut impl RotationSteps,
    log: &Path,
    max_files: u32,
) -> io::Result<()> {
    let mut paths = vec![log.to_owned()];
    let mut free = None;
    for path in (1..=max_files).map(|number| numbered(log, number.into())) {
        // Another server writes its own log under this name.
        if lock_path(&path).exists() {
            continue;
        }
        if is_free(&path)? {
            free = Some(path);
            break;
        }
        paths.push(path);
    }

    if free.is_none() {
        // The previous server may have exited in the middle of a rotation.
        delete_expired(directory, log)?;
    }

    let mut to = free.unwrap_or_else(|| expired(log));
    for from in paths.into_iter().rev() {
        directory.rename(&from, &to).map_err(|error| {
            explain(&error, &format!("can't rename {} to {}", from.display(), to.display()))
        })?;
        to = from;
    }
    Ok(())
}

fn is_free(path: &Path) -> io::Result<bool> {
    match fs::symlink_metadata(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(true),
        Err(error) => Err(explain(&error, &format!("can't read {}", path.display()))),
        Ok(found) if found.is_dir() => {
            Err(io::Error::other(format!("{} is a directory", path.display())))
        }
        Ok(_) => Ok(false),
    }
}

/// Deletes the file that has expired, if there is one.
pub(super) fn delete_expired(directory: &mut impl RotationSteps, log: &Path) -> io::Result<()> {
    let path = expired(log);
    if is_free(&path)? {
        return Ok(());
    }

    let step = format!("can't delete {}", path.display());
    directory.delete(&path).map_err(|error| explain(&error, &step))?;
    tracing::info!(file = %path.display(), "oldest file of the audit log deleted");
    Ok(())
}

/// Says which step has caused an error.
pub(super) fn explain(error: &io::Error, step: &str) -> io::Error {
    io::Error::new(error.kind(), format!("{step}: {error}"))
}
