//! Checks whether this process may read and write its volume. Storage that ignores `fsGroup` gives
//! access to root only.

use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::{fmt, fs, io};

use rustix::fs::{Access, AtFlags, CWD, accessat};
use rustix::process::geteuid;

/// A path that can't be read or written.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Denied {
    path: PathBuf,
    cause: io::ErrorKind,
    message: String,
}

impl Denied {
    /// Whether the storage has failed, as with an I/O error or a read-only mount. Wrong permissions
    /// and a file in place of a directory don't count.
    pub(crate) fn is_disk_error(&self) -> bool {
        ![io::ErrorKind::PermissionDenied, io::ErrorKind::NotADirectory].contains(&self.cause)
    }
}

impl fmt::Display for Denied {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { path, cause, message } = self;
        let path = path.display();
        if *cause != io::ErrorKind::PermissionDenied {
            return write!(formatter, "{path} can't be written: {message}");
        }

        let user = geteuid().as_raw();
        write!(
            formatter,
            "user {user} may not read and write {path}{}",
            describe_owner(&self.path)
        )?;
        write!(
            formatter,
            ": the storage does not honour fsGroup, mostly: set spec.runAsRoot: true, or give the \
             volume's files to user {user}"
        )
    }
}

fn describe_owner(path: &Path) -> String {
    let Ok(found) = fs::symlink_metadata(path) else { return String::new() };
    format!(" (of {}:{}, mode {:04o})", found.uid(), found.gid(), found.mode() & 0o7777)
}

/// Returns the first path that can't be read and written: the volume itself, etcd's data directory,
/// or a file in that directory.
pub(crate) fn denied(root: &Path, data: &Path) -> Option<Denied> {
    let nested =
        [data.to_owned(), data.join("member"), data.join("member/wal"), data.join("member/snap")];
    let mut directories = std::iter::once(root.to_owned()).chain(nested);
    directories.find_map(|directory| check_directory(&directory, root))
}

fn check_directory(directory: &Path, root: &Path) -> Option<Denied> {
    let wanted = Access::READ_OK | Access::WRITE_OK;
    if let Some(denied) = check_path(directory, wanted | Access::EXEC_OK) {
        return Some(denied);
    }

    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    let files = entries.filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_file()));

    // The volume's root may have files of others, such as the file system's own. The names of the
    // agent's files there begin with `etcd`.
    let mut ours = files.filter(|entry| directory != root || is_ours(&entry.file_name()));
    ours.find_map(|entry| check_path(&entry.path(), wanted))
}

fn is_ours(name: &std::ffi::OsStr) -> bool {
    name.to_string_lossy().starts_with("etcd")
}

fn check_path(path: &Path, wanted: Access) -> Option<Denied> {
    let error = io::Error::from(accessat(CWD, path, wanted, AtFlags::EACCESS).err()?);
    let cause = error.kind();
    if cause == io::ErrorKind::NotFound {
        return None;
    }
    Some(Denied { path: path.to_owned(), cause, message: error.to_string() })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn own_and_missing_paths_are_accepted() {
        let root = tempfile::tempdir().unwrap();
        let data = root.path().join("new.etcd");
        assert_eq!(denied(root.path(), &data), None);
        fs::create_dir_all(data.join("member/wal")).unwrap();
        fs::write(data.join("member/wal/0.wal"), "").unwrap();
        assert_eq!(denied(root.path(), &data), None);
    }

    #[test]
    fn denied_path_is_named_with_its_remedy() {
        let denied = Denied {
            path: PathBuf::from("/nonexistent/new.etcd"),
            cause: io::ErrorKind::PermissionDenied,
            message: String::new(),
        };
        let message = denied.to_string();
        assert!(message.contains("/nonexistent/new.etcd"), "{message}");
        assert!(message.contains("spec.runAsRoot"), "{message}");

        let read_only = Denied {
            cause: io::ErrorKind::ReadOnlyFilesystem,
            message: "Read-only file system".to_owned(),
            ..denied
        };
        assert!(read_only.to_string().contains("Read-only file system"));
    }
}
