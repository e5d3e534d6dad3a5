//! Keeps two servers from writing one audit log.

use std::fs::{OpenOptions, TryLockError};
use std::os::fd::OwnedFd;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

/// An exclusive lock on an audit log. Dropping the value releases the lock, and so does the exit of
/// the process.
#[derive(Debug)]
pub(super) struct LogLock(Vec<OwnedFd>);

impl LogLock {
    /// Locks a log that exists, with up to three locks. The lock file next to `log` is required. A
    /// lock file next to a link's target and an abstract socket are added if possible.
    pub(super) fn take(log: &Path) -> Result<Self, TryLockError> {
        let mut lock = Self(vec![lock_file(log)?]);
        let Ok(target) = log.canonicalize() else { return Ok(lock) };
        if log.is_symlink() {
            lock.add_if_possible(lock_file(&target))?;
        }

        #[cfg(target_os = "linux")]
        lock.add_if_possible(reserve_name(&target))?;
        Ok(lock)
    }

    /// Keeps an additional lock. Fails only if another server holds that lock. Other errors are
    /// ignored, since a link may lead into a directory that this server can't write to.
    fn add_if_possible(
        &mut self,
        attempt: Result<OwnedFd, TryLockError>,
    ) -> Result<(), TryLockError> {
        match attempt {
            Ok(held) => self.0.push(held),
            Err(TryLockError::WouldBlock) => return Err(TryLockError::WouldBlock),
            Err(TryLockError::Error(error)) => {
                tracing::debug!(%error, "audit log has no further lock");
            }
        }
        Ok(())
    }
}

/// Returns the path of a log's lock file. The lock is a separate file, because rotation renames the
/// log itself.
pub(crate) fn lock_path(log: &Path) -> PathBuf {
    log.with_added_extension("lock")
}

fn lock_file(log: &Path) -> Result<OwnedFd, TryLockError> {
    let opened = OpenOptions::new()
        .write(true)
        .create(true)
        .truncate(false)
        .mode(0o640)
        .open(lock_path(log));
    let file = opened.map_err(TryLockError::Error)?;
    file.try_lock()?;
    Ok(file.into())
}

/// Binds an abstract socket that is named after the log. Only one process can bind a name, so that
/// works as a lock. Unlike the lock file, the socket survives `rm audit.log*`.
#[cfg(target_os = "linux")]
fn reserve_name(log: &Path) -> Result<OwnedFd, TryLockError> {
    use std::os::linux::net::SocketAddrExt;
    use std::os::unix::fs::MetadataExt;
    use std::os::unix::net::{SocketAddr, UnixDatagram};

    // The containers of a pod share abstract sockets, but may have different directories at one
    // path. So the name includes the directory's device and inode.
    let directory = log.parent().unwrap_or(log).metadata().map_err(TryLockError::Error)?;
    let identity = format!("{}:{}:{}", directory.dev(), directory.ino(), log.display());
    let name = format!("etcd-warden/audit/{}", crate::base::text::sha256(identity.as_bytes()));
    match SocketAddr::from_abstract_name(name).and_then(|address| UnixDatagram::bind_addr(&address))
    {
        Ok(socket) => Ok(socket.into()),
        Err(error) if error.kind() == std::io::ErrorKind::AddrInUse => {
            Err(TryLockError::WouldBlock)
        }
        Err(error) => Err(TryLockError::Error(error)),
    }
}
