//! Pauses a disruptive write that keeps failing, such as the deletion of a pod. The gate holds
//! evictions back while it attempts the write, so without pauses no node could be drained.

use jiff::{SignedDuration, Timestamp};

use crate::controller::sync_error::{SyncError, SyncErrorCode};

/// How long a write is repeated before the first pause.
const PATIENCE: SignedDuration = SignedDuration::from_secs(20);
/// How long a pause lasts. `kubectl drain` tries an eviction every five seconds.
pub(crate) const PAUSE: SignedDuration = SignedDuration::from_secs(30);
/// A write that hasn't been tried for this long isn't wanted any more.
const FORGOTTEN_AFTER: SignedDuration = SignedDuration::from_mins(2);

/// The last error of the write, and when its attempts pause.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct WriteBackoff {
    error: SyncError,
    /// When the write first failed, or when the last pause began.
    since: Timestamp,
    has_paused: bool,
}

impl WriteBackoff {
    /// Returns the backoff after another failure.
    pub(crate) fn after(before: Option<Self>, error: SyncError, now: Timestamp) -> Self {
        match before.filter(|before| before.error.code == error.code && before.is_recent(now)) {
            None => Self { error, since: now, has_paused: false },
            Some(before) if now.duration_since(before.since) < PATIENCE => before,
            Some(_) => Self { error, since: now, has_paused: true },
        }
    }

    pub(crate) fn is_recent(&self, now: Timestamp) -> bool {
        now.duration_since(self.since) < FORGOTTEN_AFTER
    }

    pub(crate) fn is_about(&self, code: Option<SyncErrorCode>) -> bool {
        Some(self.error.code) == code
    }

    pub(crate) fn error(&self) -> &str {
        &self.error.message
    }

    pub(crate) fn is_pausing(&self, now: Timestamp) -> bool {
        self.has_paused && now.duration_since(self.since) < PAUSE
    }

    /// Quotes the error, once the failures have caused a pause.
    pub(crate) fn explain(&self, now: Timestamp) -> Option<String> {
        if !self.has_paused || !self.is_recent(now) {
            return None;
        }
        let error = &self.error.message;
        Some(format!(
            "a write keeps failing, and evictions are allowed between its attempts: {error}"
        ))
    }
}
