//! Finds the databases in a directory that the user names.

use std::path::{Path, PathBuf};

use walkdir::WalkDir;

use super::database::is_named_by_etcd;
use super::format::has_database;
use super::wal;

/// Where a data directory may have the database. The last two paths are in the volumes of an Etcd
/// and of k3s.
const DATABASE_PATHS: [&str; 5] =
    ["member/snap/db", "snap/db", "db", "new.etcd/member/snap/db", "etcd/member/snap/db"];
/// How deep a directory is searched. This depth reaches `var/lib/etcd/member/snap/db` on a mounted
/// disk.
const SEARCH_DEPTH: usize = 6;
/// Number of files that a search looks at, so that the search ends soon even in a home directory.
const FILES_MAX: usize = 2000;

/// Returns the file at a path, or the database of the data directory there.
pub(crate) fn locate(path: &Path) -> Option<PathBuf> {
    let databases = DATABASE_PATHS.map(|place| path.join(place));
    std::iter::chain([path.to_owned()], databases).find(|path| path.is_file())
}

/// Returns where the data directory at a path should have the database, even if the file is lost.
/// The path may also name the directory `snap` or `wal`.
pub(crate) fn locate_lost(path: &Path) -> Option<PathBuf> {
    let beside_wal = path.ends_with("wal").then(|| path.with_file_name("snap").join("db"));
    let itself = path.ends_with("db").then(|| path.to_owned());
    let below = DATABASE_PATHS.map(|place| path.join(place));
    below.into_iter().chain(beside_wal).chain(itself).find(|file| {
        snap_directory_of(file).is_some_and(|snap| snap.is_dir() || has_wal_beside(&snap))
    })
}

/// Returns a member's directory `snap`, if a file is one of etcd's databases in that directory.
pub(super) fn snap_directory_of(file: &Path) -> Option<PathBuf> {
    if !is_named_by_etcd(file.file_name()?.to_str()?) {
        return None;
    }

    let files = [Some(file.to_owned()), file.canonicalize().ok()];
    let mut parents = files.iter().flatten().filter_map(|file| file.parent());
    parents
        .find(|parent| {
            parent.ends_with("member/snap") || (parent.ends_with("snap") && has_wal_beside(parent))
        })
        .map(Path::to_owned)
}

fn has_wal_beside(snap: &Path) -> bool {
    snap.with_file_name("wal").is_dir()
}

/// Returns the directory with WAL files at a path, which may also be a data directory.
pub(crate) fn locate_wal(path: &Path) -> PathBuf {
    [path.to_owned(), wal::directory(path), path.join("wal")]
        .into_iter()
        .find(|directory| has_wal_files(directory))
        .unwrap_or_else(|| path.to_owned())
}

fn has_wal_files(directory: &Path) -> bool {
    matches!(wal::files_in(directory), Ok(Some(files)) if !files.is_empty())
}

/// Searches a directory tree for snapshot files and members' databases. Returns nothing if the tree
/// contains a backup store, which shows by a subdirectory with a name in `store_directories`. For
/// `member/wal`, returns that member's database.
pub(crate) fn search(directory: &Path, store_directories: &[&str]) -> Vec<PathBuf> {
    if directory.ends_with("member/wal")
        && let Some(member) = directory.parent()
    {
        let database = member.join("snap/db");
        if database.is_file() {
            return vec![database];
        }
    }

    let is_store = |path: &Path| store_directories.iter().any(|name| path.join(name).is_dir());
    let walk = WalkDir::new(directory).max_depth(SEARCH_DEPTH).sort_by_file_name().into_iter();
    let visible = walk.filter_entry(|entry| {
        entry.depth() == 0 || !entry.file_name().as_encoded_bytes().starts_with(b".")
    });

    let mut files = Vec::new();
    for entry in visible.flatten().take(FILES_MAX) {
        if is_store(entry.path()) {
            return Vec::new();
        }
        if entry.path().is_file() {
            files.push(entry.into_path());
        }
    }

    // A `member/snap/db` counts even if it is too damaged to be recognized.
    files.retain(|file| {
        file.ends_with(DATABASE_PATHS[0]) || (has_database(file) && !is_extra_database(file))
    });
    files
}

/// Whether a file is an additional database in `member/snap`, which only serves to check the
/// member's `db`.
fn is_extra_database(file: &Path) -> bool {
    snap_directory_of(file).is_some()
        && file.with_file_name("db").is_file()
        && !file.ends_with("db")
}

/// Returns the data directory that a file of `member/snap` or `member/wal` is in, if that directory
/// has a database.
pub(super) fn data_directory_of(file: &Path) -> Option<PathBuf> {
    let file = std::path::absolute(file).ok()?;
    let data = file.ancestors().nth(3)?;
    data.join(DATABASE_PATHS[0]).is_file().then(|| data.to_owned())
}
