//! The name under which a process holds a Lease.

use std::time::SystemTime;

/// Returns an identity for this process that differs from the identity of an earlier process in the
/// same pod.
pub(crate) fn identity() -> String {
    let host = rustix::system::uname().nodename().to_string_lossy().into_owned();
    let mut bytes = [0_u8; 8];

    // Without random bytes, the time distinguishes two starts.
    if aws_lc_rs::rand::fill(&mut bytes).is_err() {
        let since = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
        bytes = since.as_micros().to_be_bytes()[8..].try_into().unwrap_or(bytes);
    }
    format!("{host}_{:016x}", u64::from_be_bytes(bytes))
}
