//! Rotates a log file so that no failed step destroys a record, however often it is repeated.
//!
//! Each file is renamed to a free name, so a retry continues where the last attempt has failed. The
//! oldest file is renamed to `<log>.deleting`, and is deleted only after the new file is open.
//!
//! A rotated file is renamed or deleted only if it begins with a record, as those of every release
//! do. Other files keep their numbers, which the rotation skips. No number above the limit is
//! touched: such a file may be an archive, like `audit.log.20270108`.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Read as _};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use crate::webhook::audit::lock::lock_path;

/// The owner may write. The group, for example that of a log collector, may read.
const FILE_MODE: u32 = 0o640;

/// How many bytes are read to recognize a record: `{"time":"…","stage":"…","decision"`.
const BEGINNING_BYTES: u64 = 128;

/// The file system operations of a rotation. Tests let each of them fail.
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

/// What a rotation finds under one of its names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Occupant {
    Nothing,
    /// A regular file that begins with a record.
    Records,
    /// A file that isn't part of this log, and must not be touched.
    Foreign,
}

/// Renames the log to `<log>.1`, `<log>.1` to `<log>.2`, and so on, up to the first free number. If
/// no number is free, the oldest file *expires*: it is renamed to `<log>.deleting`.
pub(super) fn shift(
    file_system: &mut impl RotationSteps,
    log: &Path,
    max_files: u32,
) -> io::Result<()> {
    let mut to_rename = vec![log.to_owned()];
    let mut free = None;
    let mut foreign = Vec::new();
    for path in (1..=max_files).map(|number| numbered(log, number.into())) {
        // A lock file shows that another server uses this name for its own log.
        let occupant =
            if lock_path(&path).exists() { Occupant::Foreign } else { find_occupant(&path)? };
        match occupant {
            Occupant::Records => to_rename.push(path),
            Occupant::Foreign => foreign.push(path),
            Occupant::Nothing => {
                free = Some(path);
                break;
            }
        }
    }

    if free.is_none() {
        let would_log_itself_expire = to_rename.len() == 1;
        if would_log_itself_expire {
            // That is intended with `max_files` 0, but not if foreign files have all numbers.
            if let Some(path) = foreign.first() {
                return Err(in_the_way(path));
            }
            if find_occupant(log)? == Occupant::Foreign {
                return Err(in_the_way(log));
            }
        }

        // The previous server may have exited in the middle of a rotation.
        delete_expired(file_system, log)?;
        if find_occupant(&expired(log))? != Occupant::Nothing {
            return Err(in_the_way(&expired(log)));
        }
    }

    // Begins with the oldest file, so that each rename frees the name for the next.
    let mut to = free.unwrap_or_else(|| expired(log));
    for from in to_rename.into_iter().rev() {
        file_system.rename(&from, &to).map_err(|error| {
            explain(&error, &format!("can't rename {} to {}", from.display(), to.display()))
        })?;
        to = from;
    }

    for path in foreign {
        tracing::warn!(file = %path.display(), "file isn't of this audit log, and stays: one \
                                                rotated file less is kept");
    }
    Ok(())
}

fn in_the_way(path: &Path) -> io::Error {
    io::Error::other(format!("{} wasn't written by this server: move it away", path.display()))
}

fn find_occupant(path: &Path) -> io::Result<Occupant> {
    match fs::symlink_metadata(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Occupant::Nothing),
        Err(error) => Err(explain(&error, &format!("can't read {}", path.display()))),
        Ok(found) if found.is_dir() => {
            Err(io::Error::other(format!("{} is a directory", path.display())))
        }
        Ok(found) if found.is_file() && begins_with_record(path) => Ok(Occupant::Records),
        Ok(_) => Ok(Occupant::Foreign),
    }
}

/// Whether a file can be read, and begins as a server begins a record.
pub(crate) fn begins_with_record(path: &Path) -> bool {
    let mut bytes = Vec::new();
    let read = File::open(path).and_then(|file| file.take(BEGINNING_BYTES).read_to_end(&mut bytes));
    let text = String::from_utf8_lossy(&bytes);
    let parts: Vec<&str> = text.split('"').collect();
    read.is_ok()
        && matches!(
            parts.as_slice(),
            ["{", "time", ":", _, ",", "stage", ":", "validate" | "mutate", ",", "decision", ..]
        )
}

/// Deletes the file that has expired, if there is one.
pub(super) fn delete_expired(file_system: &mut impl RotationSteps, log: &Path) -> io::Result<()> {
    let path = expired(log);
    if find_occupant(&path)? != Occupant::Records {
        return Ok(());
    }

    let step = format!("can't delete {}", path.display());
    file_system.delete(&path).map_err(|error| explain(&error, &step))?;
    tracing::info!(file = %path.display(), "oldest file of the audit log deleted");
    Ok(())
}

/// Says which step has caused an error.
pub(super) fn explain(error: &io::Error, step: &str) -> io::Error {
    io::Error::new(error.kind(), format!("{step}: {error}"))
}
