//! Keeps the log and the audit log apart if both go into one pipe. A pipe mixes writes of more than
//! 4 KiB with other writes.

use std::fs::File;
use std::io::{self, Write};
use std::sync::{Mutex, PoisonError};

use rustix::event::{PollFd, PollFlags, poll};
use rustix::fs::fstat;

/// Held during a write to the file behind standard error.
static WRITING: Mutex<()> = Mutex::new(());

/// Whether a file is the one behind standard error.
pub(crate) fn is_standard_error(file: &File) -> bool {
    let Ok(file) = fstat(file) else { return false };
    fstat(io::stderr()).is_ok_and(|it| (it.st_dev, it.st_ino) == (file.st_dev, file.st_ino))
}

/// Writes to the file behind standard error, without another thread's write in between. Writes only
/// a part of the bytes if the file fails.
pub(crate) fn write_undivided(file: &File, bytes: &[u8]) -> io::Result<usize> {
    let _writing = WRITING.lock().unwrap_or_else(PoisonError::into_inner);
    write_blocking(file, bytes)
}

/// Writes to a file, and waits for room even if the file is non-blocking. Writes only a part of the
/// bytes if the file fails.
pub(crate) fn write_blocking(mut file: &File, bytes: &[u8]) -> io::Result<usize> {
    let mut written = 0;
    while let Some(rest @ [_, ..]) = bytes.get(written..) {
        match file.write(rest) {
            Ok(0) => break,
            Ok(more) => written += more,
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            // The parent process has made the pipe non-blocking. The next write shows any error.
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                let _ = poll(&mut [PollFd::new(&file, PollFlags::OUT)], None);
            }
            Err(error) if written == 0 => return Err(error),
            Err(_) => break,
        }
    }

    Ok(written)
}

/// Standard error, for the thread that writes the log.
pub(super) struct StandardError(pub(super) File);

impl Write for StandardError {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        write_undivided(&self.0, bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
