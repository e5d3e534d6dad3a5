//! Handles SIGTERM and SIGINT: the first signal starts a graceful shutdown, the second ends the
//! process at once. A daemon also handles SIGHUP.

use std::fs::File;
use std::future::pending;
use std::io::{self, IsTerminal};
use std::time::Duration;

use tokio::signal::unix::{Signal, SignalKind, signal};

/// Listens for SIGTERM and SIGINT from the moment of creation, so that a signal that arrives before
/// the server runs isn't lost.
pub(crate) struct Signals {
    terminate: Signal,
    interrupt: Signal,
    hangup: Option<Hangup>,
}

/// SIGHUP, which a closing terminal sends, and many scripts after a log rotation.
struct Hangup {
    signal: Signal,
    has_terminal: bool,
}

impl Signals {
    pub(crate) fn listen() -> io::Result<Self> {
        Ok(Self {
            terminate: signal(SignalKind::terminate())?,
            interrupt: signal(SignalKind::interrupt())?,
            hangup: None,
        })
    }

    /// Listens like [`Self::listen`], and lets the process survive SIGHUP. That signal only counts
    /// if the terminal has closed.
    pub(crate) fn listen_as_daemon() -> io::Result<Self> {
        // Catch SIGXFSZ, so that a write beyond `ulimit -f` fails as on a full disk instead of
        // killing the process. tokio keeps the handler installed after the listener is dropped.
        drop(signal(SignalKind::from_raw(rustix::process::Signal::XFSZ.as_raw()))?);

        let hangup = Hangup {
            signal: signal(SignalKind::hangup())?,
            has_terminal: uses_terminal() && has_controlling_terminal(),
        };
        Ok(Self { hangup: Some(hangup), ..Self::listen()? })
    }

    /// Calls `stop` at the first signal. Returns the number of the second.
    pub(crate) async fn end(mut self, stop: impl FnOnce()) -> u8 {
        self.next().await;
        stop();
        self.next().await
    }

    /// Returns the number of the next signal.
    pub(crate) async fn next(&mut self) -> u8 {
        let kind = tokio::select! {
            _ = self.terminate.recv() => SignalKind::terminate(),
            _ = self.interrupt.recv() => SignalKind::interrupt(),
            () = until_terminal_closes(self.hangup.as_mut()) => SignalKind::hangup(),
        };
        u8::try_from(kind.as_raw_value()).unwrap_or(u8::MAX)
    }
}

async fn until_terminal_closes(hangup: Option<&mut Hangup>) {
    let Some(hangup) = hangup else { return pending().await };
    while hangup.signal.recv().await.is_some() {
        if hangup.has_terminal && terminal_closes_soon().await {
            // Both the kernel and the shell send the signal, and the second one must not abort the
            // shutdown.
            hangup.has_terminal = false;
            return;
        }
        tracing::info!(
            "SIGHUP ignored: rotated audit logs and renewed certificates need no signal"
        );
    }

    pending::<()>().await;
}

/// Whether the terminal is gone a second from now. A shell passes SIGHUP on before it exits, so the
/// terminal is still open when the signal arrives.
async fn terminal_closes_soon() -> bool {
    tokio::time::sleep(Duration::from_secs(1)).await;
    !has_controlling_terminal()
}

fn has_controlling_terminal() -> bool {
    File::open("/dev/tty").is_ok()
}

/// Whether a standard stream is a terminal. Under `nohup` none is, so the process keeps running.
fn uses_terminal() -> bool {
    io::stdin().is_terminal() || io::stdout().is_terminal() || io::stderr().is_terminal()
}
