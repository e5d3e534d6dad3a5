//! Reads any bytes as a database. What a salvage finds must be in order, and be read again from the
//! database that it writes.
#![no_main]

use std::fs::File;
use std::io;
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};

use rustix::fs::{MemfdFlags, memfd_create};

use self::backup::data_dir::database::{self, Change};
use self::backup::data_dir::salvage::{Alarms, Salvage, Suspects};

/// The reader is private to the library, and needs nothing else of it.
#[allow(dead_code, unused_imports)]
#[path = "../../src/backup"]
mod backup {
    pub mod data_dir {
        pub mod database;
        mod leaf;
        mod page;
        pub mod salvage;
    }
}

type Changes = Vec<(i64, bool, Vec<u8>)>;

fn in_memory() -> (File, PathBuf) {
    let file = File::from(memfd_create("database", MemfdFlags::empty()).unwrap());
    let path = format!("/proc/self/fd/{}", file.as_raw_fd());
    (file, path.into())
}

fn add_to(changes: &mut Changes) -> impl FnMut(Change<'_>) -> io::Result<()> {
    |change| {
        changes.push((change.revision, change.is_deletion, change.pair.to_vec()));
        Ok(())
    }
}

fn read_strictly(path: &Path) -> Option<Changes> {
    let mut changes = Changes::new();
    database::position(path)
        .and_then(|_| database::visit_changes(path, 0, add_to(&mut changes)))
        .ok()?;
    Some(changes)
}

libfuzzer_sys::fuzz_target!(|content: &[u8]| {
    let ((file, path), (copy, copy_path)) = (in_memory(), in_memory());
    file.write_all_at(content, 0).unwrap();
    let salvage = Salvage::read(&path, Suspects::Dropped).unwrap();
    let mut saved = Changes::new();
    salvage.visit_changes(0, add_to(&mut saved)).unwrap();
    if let Some(all) = read_strictly(&path).filter(|_| salvage.loss.is_empty()) {
        assert!(all == saved, "a loss isn't announced");
    }
    salvage.write(&copy, Alarms::Cleared).unwrap();
    assert!(read_strictly(&copy_path) == Some(saved), "the new database has other changes");
});
