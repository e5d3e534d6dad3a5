//! A pipe for a log that is never read.

use std::fs::{File, OpenOptions};
use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use std::process::Command;

use rustix::fs::OFlags;

/// Returns both ends of a pipe: the one to write to, which is full, and the one that is never read.
pub fn full_pipe(directory: &Path) -> (File, File) {
    let path = directory.join("log");
    assert!(Command::new("mkfifo").arg(&path).status().unwrap().success());
    let flags = i32::try_from(OFlags::NONBLOCK.bits()).unwrap();
    let mut reader =
        OpenOptions::new().read(true).write(true).custom_flags(flags).open(&path).unwrap();
    for length in [4096, 1] {
        // Writing fails once the pipe has no room for this many bytes.
        while reader.write_all(&vec![b'x'; length]).is_ok() {}
    }

    (OpenOptions::new().write(true).open(&path).unwrap(), reader)
}
