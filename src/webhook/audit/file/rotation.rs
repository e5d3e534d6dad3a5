//! Rotates a log file so that no failed step destroys a record, however often it is repeated.
//!
//! Each file is renamed to a free name, so a retry continues where the last attempt has failed. The
//! oldest file becomes one too many, and is deleted only after the new file is open.

use std::fs::{self, File, OpenOptions};
use std::io;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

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

/// Renames the log to `<log>.1`, after moving the files up to the first free number.
pub(super) fn shift(directory: &mut impl RotationSteps, log: &Path) -> io::Result<()> {
    for number in (0..find_free_number(log)?).rev() {
        let from = numbered(log, number);
        let to = numbered(log, number + 1);
        directory.rename(&from, &to).map_err(|error| {
            explain(&error, &format!("can't rename {} to {}", from.display(), to.display()))
        })?;
    }
    Ok(())
}

fn find_free_number(log: &Path) -> io::Result<u64> {
    let mut number = 1;
    loop {
        let path = numbered(log, number);
        match fs::symlink_metadata(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(number),
            Err(error) => return Err(explain(&error, &format!("can't read {}", path.display()))),
            Ok(found) if found.is_dir() => {
                return Err(io::Error::other(format!("{} is a directory", path.display())));
            }
            Ok(_) => number += 1,
        }
    }
}

/// Deletes the files beyond the limit, the oldest first. There are several after the limit was
/// lowered.
pub(super) fn delete_surplus(
    directory: &mut impl RotationSteps,
    log: &Path,
    max_files: u32,
) -> io::Result<()> {
    // A person may have taken some files away, so the numbers can have gaps.
    let folder = log.parent().filter(|parent| !parent.as_os_str().is_empty());
    let entries = fs::read_dir(folder.unwrap_or_else(|| Path::new("."))).into_iter().flatten();
    let number = |entry: fs::DirEntry| {
        let number = entry.path().extension()?.to_str()?.parse().ok()?;
        (numbered(log, number).file_name()? == entry.file_name()).then_some(number)
    };
    let mut surplus: Vec<u64> = entries.flatten().filter_map(number).collect();
    surplus.retain(|number| *number > u64::from(max_files));
    surplus.sort_unstable();

    for path in surplus.iter().rev().map(|number| numbered(log, *number)) {
        match directory.delete(&path) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => {
                return Err(explain(&error, &format!("can't delete {}", path.display())));
            }
            _ => {}
        }
    }
    Ok(())
}

/// Says which step has caused an error.
pub(super) fn explain(error: &io::Error, step: &str) -> io::Error {
    io::Error::new(error.kind(), format!("{step}: {error}"))
}
