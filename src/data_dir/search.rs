//! Finds the databases in a directory that a person has.

use std::path::{Path, PathBuf};

use walkdir::WalkDir;

use super::format::has_database;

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
    files.retain(|file| file.ends_with(PLACES[0]) || has_database(file));
    files
}

/// Returns the data directory that a file of `member/snap` or `member/wal` is in, if that has a database.
pub(super) fn data_directory_of(file: &Path) -> Option<PathBuf> {
    let file = std::path::absolute(file).ok()?;
    file.ancestors().nth(3).filter(|data| data.join(PLACES[0]).is_file()).map(Path::to_owned)
}
