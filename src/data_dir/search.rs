//! Finds the databases in a directory that a person has.

use std::path::{Path, PathBuf};

use walkdir::WalkDir;

use super::database::is_named_by_etcd;
use super::format::has_database;
use super::wal;

/// Where a data directory may have its database. The last two are the volumes of an Etcd and of k3s.
const PLACES: [&str; 5] =
    ["member/snap/db", "snap/db", "db", "new.etcd/member/snap/db", "etcd/member/snap/db"];
/// How deep a directory is searched. That reaches `var/lib/etcd/member/snap/db` on a mounted disk.
const DEPTH: usize = 6;
/// Number of files that a search looks at, so that it ends soon in a home directory.
const FILES_MAX: usize = 2000;

/// Returns the file at a path, or the database of the data directory there.
pub(crate) fn locate(path: &Path) -> Option<PathBuf> {
    [path.to_owned()].into_iter().chain(PLACES.map(|place| path.join(place))).find(|path| path.is_file())
}

/// Returns where the data directory at a path should have its database, also if that is lost. The path may be that of `snap` or `wal`.
pub(crate) fn locate_lost(path: &Path) -> Option<PathBuf> {
    let beside_wal = path.ends_with("wal").then(|| path.with_file_name("snap").join("db"));
    let mut places = PLACES
        .map(|place| path.join(place))
        .into_iter()
        .chain(beside_wal)
        .chain(path.ends_with("db").then(|| path.to_owned()));
    places.find(|file| snap_directory_of(file).is_some_and(|snap| snap.is_dir() || has_wal_beside(&snap)))
}

/// Returns a member's directory `snap`, if a file is one of etcd's databases in it.
pub(super) fn snap_directory_of(file: &Path) -> Option<PathBuf> {
    if !is_named_by_etcd(file.file_name()?.to_str()?) {
        return None;
    }

    let files = [Some(file.to_owned()), file.canonicalize().ok()];
    let mut parents = files.iter().flatten().filter_map(|file| file.parent());
    parents
        .find(|it| it.ends_with("member/snap") || (it.ends_with("snap") && has_wal_beside(it)))
        .map(Path::to_owned)
}

fn has_wal_beside(snap: &Path) -> bool {
    snap.with_file_name("wal").is_dir()
}

/// Returns the directory with WAL files at a path, which may also be a data directory.
pub(crate) fn locate_wal(path: &Path) -> PathBuf {
    let has_files =
        |place: &PathBuf| wal::files_in(place).is_ok_and(|files| files.is_some_and(|it| !it.is_empty()));
    [path.to_owned(), wal::directory(path), path.join("wal")]
        .into_iter()
        .find(has_files)
        .unwrap_or_else(|| path.to_owned())
}

/// Returns the snapshots and the members' databases in any other directory. It returns none if that contains a directory
/// with one of the names `of_store`. The directory of a member's WAL stands for that member's database.
pub(crate) fn search(directory: &Path, of_store: &[&str]) -> Vec<PathBuf> {
    let member = directory.parent().filter(|_| directory.ends_with("member/wal"));
    if let Some(database) = member.map(|member| member.join("snap/db")).filter(|it| it.is_file()) {
        return vec![database];
    }

    let is_store = |path: &Path| of_store.iter().any(|name| path.join(name).is_dir());
    let walk = WalkDir::new(directory).max_depth(DEPTH).sort_by_file_name().into_iter();
    let visible = walk
        .filter_entry(|entry| entry.depth() == 0 || !entry.file_name().as_encoded_bytes().starts_with(b"."));

    let mut files = Vec::new();
    for entry in visible.flatten().take(FILES_MAX) {
        if entry.file_type().is_dir() && is_store(entry.path()) {
            return Vec::new();
        }
        files.extend(entry.path().is_file().then(|| entry.into_path()));
    }

    // A member's other databases are witnesses of its own one.
    let is_witness = |file: &Path| {
        snap_directory_of(file).is_some() && file.with_file_name("db").is_file() && !file.ends_with("db")
    };
    files.retain(|file| file.ends_with(PLACES[0]) || (has_database(file) && !is_witness(file)));
    files
}

/// Returns the data directory that a file of `member/snap` or `member/wal` is in, if that has a database.
pub(super) fn data_directory_of(file: &Path) -> Option<PathBuf> {
    let file = std::path::absolute(file).ok()?;
    file.ancestors().nth(3).filter(|data| data.join(PLACES[0]).is_file()).map(Path::to_owned)
}
