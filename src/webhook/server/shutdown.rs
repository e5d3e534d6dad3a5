//! The shutdown signal.

use tokio_util::sync::CancellationToken;

/// Shuts a server down: the server drains, then [`Server::run`](super::Server::run) returns. To
/// stop the server at once, drop the future of `run`.
#[derive(Clone, Debug, Default)]
pub struct Shutdown(CancellationToken);

impl Shutdown {
    /// Sends the shutdown signal. From now on the server isn't ready, and drains.
    pub fn drain(&self) {
        self.0.cancel();
    }

    /// Returns a token that is cancelled by the shutdown signal.
    pub(crate) fn draining(&self) -> CancellationToken {
        self.0.clone()
    }
}
