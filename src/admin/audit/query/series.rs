//! The files of one log: the one that is being written, and the rotated ones.

use std::collections::BTreeSet;
use std::fs::{self, File, Metadata};
use std::io;
use std::os::fd::AsFd;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::SystemTime;

use crate::webhook::audit::lock_path;

/// An open file of a log.
#[derive(Debug)]
pub(super) struct OpenedFile {
    /// The file's path when it was opened.
    pub(super) path: PathBuf,
    /// The file.
    pub(super) file: Arc<File>,
    /// Identifies the file even after a rename.
    pub(super) id: FileId,
}

/// Device, inode and, where the file system has one, the creation time: the inode of a deleted file
/// is used again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct FileId {
    device: u64,
    inode: u64,
    created: Option<SystemTime>,
}

impl FileId {
    /// Returns the id of the file that `path` leads to now.
    pub(super) fn at(path: &Path) -> io::Result<Self> {
        fs::metadata(path).map(|metadata| Self::from(&metadata))
    }

    /// Returns the id of the file behind a stream, or `None` for a pipe or a device.
    pub(super) fn behind(stream: &impl AsFd) -> Option<Self> {
        let file = File::from(stream.as_fd().try_clone_to_owned().ok()?);
        let metadata = file.metadata().ok()?;
        metadata.is_file().then(|| Self::from(&metadata))
    }
}

impl From<&Metadata> for FileId {
    fn from(metadata: &Metadata) -> Self {
        Self { device: metadata.dev(), inode: metadata.ino(), created: metadata.created().ok() }
    }
}

/// Returns a path that leads to the file behind standard input. On macOS, `/dev/stdin` is no link
/// to that file.
pub(super) fn path_of_stdin() -> PathBuf {
    #[cfg(target_vendor = "apple")]
    if let Ok(path) = rustix::fs::getpath(io::stdin()) {
        return PathBuf::from(&*path.to_string_lossy());
    }
    PathBuf::from("/dev/stdin")
}

/// Opens every file of the log at `path`, the oldest first.
pub(super) fn open(path: &Path) -> io::Result<Vec<OpenedFile>> {
    loop {
        let files = open_once(path)?;
        // If the log was rotated in the meantime, files could be missing or in the wrong order.
        let is_newest_in_place = files
            .last()
            .is_none_or(|newest| FileId::at(&newest.path).is_ok_and(|now| now == newest.id));
        if is_newest_in_place {
            return Ok(files);
        }
    }
}

/// Opens the files while the server may be rotating the log. Returns the oldest first.
///
/// A rotation renames `LOG.2` to `LOG.3`, then `LOG.1` to `LOG.2`, and so on. So the files are
/// opened from the newest to the oldest: a file that is renamed meanwhile may then be found twice,
/// which its id shows, while the other order could miss it.
fn open_once(path: &Path) -> io::Result<Vec<OpenedFile>> {
    let mut files: Vec<OpenedFile> = Vec::new();
    files.extend(open_if_exists(path.to_owned())?);
    // The listing may lack a number that is free between two renames, so try its neighbours too.
    let listed = list_rotation_numbers(path)?;
    let numbers: BTreeSet<u64> =
        listed.into_iter().flat_map(|number| number - 1..=number + 1).collect();
    for number in numbers.into_iter().filter(|number| *number > 0) {
        let Some(old) = open_if_exists(path.with_added_extension(number.to_string()))? else {
            continue;
        };
        if files.iter().all(|known| known.id != old.id) {
            files.push(old);
        }
    }

    files.reverse();
    Ok(files)
}

/// Opens a file. Returns `None` if the file doesn't exist.
fn open_if_exists(path: PathBuf) -> io::Result<Option<OpenedFile>> {
    let file = match File::open(&path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        result => result?,
    };
    let id = FileId::from(&file.metadata()?);
    Ok(Some(OpenedFile { path, file: Arc::new(file), id }))
}

/// Returns the numbers of the rotated files.
fn list_rotation_numbers(path: &Path) -> io::Result<Vec<u64>> {
    let Some(name) = path.file_name() else { return Ok(Vec::new()) };
    let Some(folder) = folder(path) else { return Ok(Vec::new()) };
    let prefix = format!("{}.", name.to_string_lossy());

    let mut numbers = Vec::new();
    for entry in fs::read_dir(folder)? {
        let name = entry?.file_name();
        numbers.extend(
            name.to_str().and_then(|name| parse_rotation_number(name.strip_prefix(&prefix)?)),
        );
    }
    Ok(numbers)
}

/// Returns files next to the log that another rotation tool has named, such as `audit.log.2.gz` or
/// `audit.log-20261129`, sorted by name.
pub(super) fn rotated_by_other_tools(path: &Path) -> io::Result<Vec<PathBuf>> {
    let Some(log) = path.file_name() else { return Ok(Vec::new()) };
    let Some(folder) = folder(path) else { return Ok(Vec::new()) };
    let log = log.to_string_lossy();

    let mut names = Vec::new();
    for entry in fs::read_dir(folder)? {
        let name = entry?.file_name();
        if is_rotated_by_other_tool(&log, &name.to_string_lossy()) {
            names.push(path.with_file_name(&name));
        }
    }

    names.sort_unstable();
    Ok(names)
}

fn is_rotated_by_other_tool(log: &str, name: &str) -> bool {
    let suffix = name.strip_prefix(log).and_then(|rest| rest.strip_prefix(['.', '-']));
    suffix.is_some_and(|suffix| suffix.starts_with(|c: char| c.is_ascii_digit()))
        && !belongs_to_log(log, name)
}

/// Whether the server that writes the log uses `path`: for the log, for a rotated file, or for the
/// lock. A file written there would be read as a part of the log, or be lost in the next rotation.
pub(super) fn claims(log: &Path, path: &Path) -> bool {
    let candidates = resolve_names(path);
    for (log_folder, log_name) in resolve_names(log) {
        // `log` may itself be a rotated file, such as `audit.log.1`.
        let live_name = live_log_name(&log_name);
        for (folder, name) in &candidates {
            if *folder == log_folder
                && (belongs_to_log(&log_name, name) || belongs_to_log(live_name, name))
            {
                return true;
            }
        }
    }
    false
}

/// Returns folder and name of a path, both as written and with links resolved.
fn resolve_names(path: &Path) -> Vec<(PathBuf, String)> {
    let resolved = fs::canonicalize(path).ok();
    split_path(path).into_iter().chain(resolved.as_deref().and_then(split_path)).collect()
}

/// Returns the canonical folder of a path, and the file name.
fn split_path(path: &Path) -> Option<(PathBuf, String)> {
    let name = path.file_name()?.to_string_lossy().into_owned();
    Some((fs::canonicalize(folder(path)?).ok()?, name))
}

/// Returns the name of the log that is being written. `name` is this log or a rotated file.
pub(super) fn live_log_name(name: &str) -> &str {
    name.rsplit_once('.')
        .filter(|(_, end)| parse_rotation_number(end).is_some())
        .map_or(name, |(live, _)| live)
}

/// Whether a server has written the log. Its lock file shows that, even after the server exits.
pub(super) fn has_lock(log: &Path) -> bool {
    lock_path(log).exists()
}

/// Returns the logs of other servers in the folder of a log.
pub(super) fn of_other_servers(path: &Path) -> io::Result<Vec<PathBuf>> {
    let Some(folder) = folder(path) else { return Ok(Vec::new()) };
    let mut logs = Vec::new();
    for entry in fs::read_dir(folder)? {
        let log = entry?.path();
        if has_lock(&log) && log.file_name() != path.file_name() {
            logs.push(log);
        }
    }
    Ok(logs)
}

/// Whether `name` is the log's own name, that of its lock file, or that of a rotated file.
fn belongs_to_log(log: &str, name: &str) -> bool {
    let end = name.strip_prefix(log);
    end.is_some_and(|end| {
        matches!(end, "" | ".lock")
            || end.strip_prefix('.').and_then(parse_rotation_number).is_some()
    })
}

pub(super) fn folder(path: &Path) -> Option<&Path> {
    let folder = path.parent()?;
    Some(if folder.as_os_str().is_empty() { Path::new(".") } else { folder })
}

/// Parses the number of a rotated file. Returns `None` for `0`, `01` or `+1`: the server writes no
/// such name, and none beyond the greatest `--audit-max-files`.
fn parse_rotation_number(text: &str) -> Option<u64> {
    let number =
        text.parse::<u32>().ok().filter(|number| *number > 0 && number.to_string() == text)?;
    Some(number.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(path: &Path) -> Vec<String> {
        let name =
            |opened: OpenedFile| opened.path.file_name().unwrap().to_string_lossy().into_owned();
        open(path).unwrap().into_iter().map(name).collect()
    }

    #[test]
    fn open_sorts_files_by_number() {
        let directory = tempfile::tempdir().unwrap();
        let path = |name: &str| directory.path().join(name);
        for name in [
            "a.log",
            "a.log.1",
            "a.log.2",
            "a.log.10",
            "a.log.lock",
            "a.log.01",
            "a.log.2.gz",
            "b.log.1",
        ] {
            fs::write(path(name), name).unwrap();
        }

        assert_eq!(names(&path("a.log")), ["a.log.10", "a.log.2", "a.log.1", "a.log"]);
        assert_eq!(names(&path("a.log.2")), ["a.log.2"]);
        fs::remove_file(path("a.log")).unwrap();
        assert_eq!(names(&path("a.log")), ["a.log.10", "a.log.2", "a.log.1"]);
        assert!(names(&path("c.log")).is_empty());

        fs::write(path("a.log-20261129"), "").unwrap();
        fs::write(path("a.log.html"), "").unwrap();
        let others = ["a.log-20261129", "a.log.01", "a.log.2.gz"].map(path);
        assert_eq!(rotated_by_other_tools(&path("a.log")).unwrap(), others);
    }

    #[test]
    fn open_during_rotation_misses_no_file() {
        const KEPT: u64 = 20;

        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("a.log");
        let rotate = |round: u64| {
            for number in (1..KEPT).rev() {
                // The first rounds have fewer files, so a rename may fail.
                let _ = fs::rename(
                    path.with_added_extension(number.to_string()),
                    path.with_added_extension((number + 1).to_string()),
                );
            }

            if round > 0 {
                fs::rename(&path, path.with_added_extension("1")).unwrap();
            }
            fs::write(&path, round.to_string()).unwrap();
        };

        (0..=KEPT).for_each(rotate);
        std::thread::scope(|scope| {
            let rotating =
                scope.spawn(|| (KEPT + 1..crate::long::by_depth(300, 3000, 3000)).for_each(rotate));
            while !rotating.is_finished() {
                let files = open(&path).unwrap();
                // The newest file may still be empty.
                let rounds: Vec<u64> = files
                    .iter()
                    .filter_map(|opened| io::read_to_string(&*opened.file).unwrap().parse().ok())
                    .collect();
                assert!(rounds.windows(2).all(|pair| pair[0] + 1 == pair[1]), "{rounds:?}");
            }
        });
    }

    #[test]
    fn claims_accepts_log_rotated_files_and_lock() {
        for (log, name, is_claimed) in [
            ("a.log", "a.log", true),
            ("a.log", "a.log.1", true),
            ("a.log", "a.log.123", true),
            ("a.log", "a.log.lock", true),
            ("a.log", "a.log.01", false),
            ("a.log", "a.log.html", false),
            ("a.log", "a.log1", false),
            ("a.log", "b.log.1", false),
            ("a.log.2", "a.log", true),
            ("a.log.2", "a.log.7", true),
            ("a.log.2", "a.log.lock", true),
            ("a.log.2", "a.log.2.1", true),
        ] {
            let directory = tempfile::tempdir().unwrap();
            let in_it = |name| directory.path().join(name);
            assert_eq!(claims(&in_it(log), &in_it(name)), is_claimed, "{log} {name}");
            assert!(!claims(&in_it(log), Path::new(name)), "another folder");
        }
    }

    #[test]
    fn file_with_two_names_is_opened_once() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("a.log");
        fs::write(&path, "").unwrap();
        fs::hard_link(&path, directory.path().join("a.log.1")).unwrap();
        assert_eq!(names(&path), ["a.log"]);
    }
}
