//! The limits of the server, each with its reason.
//!
//! The most memory that untrusted clients can use:
//!
//! | what | bytes each | how many |
//! |---|---|---|
//! | a connection | 64 KiB of a body, 16 KiB of headers, 34 KiB of TLS records, some 10 KiB of state: 124 KiB | `max_connections` |
//! | a long review | 48 MiB: a body of 7 MiB, copies of its texts, and its values (measured with the worst case found) | `max_concurrent` |
//! | a short review that is being validated | 11 MiB: 64 KiB may contain 32,000 values | `SHORT_AT_ONCE` |
//! | audit records | 32 MiB | once |
//! | log lines | 4 MiB | once |

use std::time::Duration;

pub(super) use crate::webhook::admission::BODY_BYTES;

/// The longest body that counts as short. Nearly all bodies are short. Every connection may send
/// one at any time, and the thread that has read a short body also validates the review. A longer
/// body needs a separate permit, and is validated on a thread for blocking work: at some 100 MB/s
/// validation would keep a worker thread from other connections for milliseconds.
pub(super) const SHORT_BODY_BYTES: usize = 64 * 1024;

/// The most short reviews that are validated at once, on machines with many processors.
pub(super) const SHORT_AT_ONCE: usize = 4;

/// How long the rest of a long body may take once the request has its permit, regardless of
/// `?timeout=`: other requests wait for that permit. The API server sends the longest body within a
/// tenth of this. A short body delays no other request while it arrives.
pub(super) const LONG_BODY_TIME: Duration = Duration::from_secs(2);

/// The longest request line and headers together. hyper notices a longer one at twice this length
/// at the latest. The API server sends less than 1 KiB; a proxy may add tokens.
pub(super) const HEADER_BYTES: usize = 16 * 1024;

/// How much the server still reads of a body that is too long, has the wrong type or exceeds the
/// server's capacity. Otherwise a reset of the connection could lose the response, and the client
/// couldn't use the connection again.
pub(super) const DISCARDED_BYTES: usize = 4 * BODY_BYTES;

/// How long discarding the rest of a body may take. A well-behaved client has finished by then, and
/// a 503 must not be delayed.
pub(super) const DISCARD_TIME: Duration = Duration::from_millis(500);

/// How long the client of a failed TLS handshake may take to read the alert and disconnect.
pub(super) const ALERT_TIME: Duration = Duration::from_secs(2);

/// The deadline of a request that names none: the API server's default for `timeoutSeconds`.
pub(super) const DEFAULT_TIMEOUT: Duration = Duration::from_secs(10);

/// The longest `timeoutSeconds` that the API server allows.
pub(super) const LONGEST_TIMEOUT: Duration = Duration::from_secs(30);

/// The part of the API server's time-out that is reserved for sending the response.
pub(super) const TIMEOUT_MARGIN: Duration = Duration::from_secs(1);

/// How long additional tasks may take to end after the server: the time of one request to the API
/// server.
pub(super) const ATTACHED_EXIT_TIME: Duration = Duration::from_secs(5);

/// How long a response waits for its audit record. If the disk takes longer, the API server
/// shouldn't have to wait.
pub(super) const AUDIT_WAIT: Duration = Duration::from_secs(1);

/// The most bytes of audit records that wait for the disk: some 10,000 ordinary records, or a dozen
/// of the largest.
pub(super) const AUDIT_QUEUE_BYTES: usize = 32 * 1024 * 1024;

/// The most connections to the probe port. The kubelet, one or two scrapers and a person need a
/// few. The rest is room for clients that connect and send nothing.
pub(super) const PROBE_CONNECTIONS: usize = 256;

/// The most connections that the kernel queues before the server accepts them. The standard
/// library's 128 are too few for a control plane that reconnects all at once.
pub(super) const BACKLOG: u32 = 1024;

/// Limits that flags and tests can change. [`Limits::default`] contains the defaults.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// The most long reviews in memory at once. Further ones wait for half of their time, then
    /// get 503.
    pub max_concurrent: usize,
    /// The most open connections. For a further one, the server closes the connection that has been
    /// idle for longest.
    pub max_connections: usize,
    /// How long the TLS handshake may take.
    pub handshake: Duration,
    /// How long the client may take from the end of the handshake to the end of its first request's
    /// headers. Also applies to each later request until a review has been answered on the
    /// connection.
    pub first_request: Duration,
    /// How long the client may take to send the headers of each later request. hyper includes the
    /// idle time before the headers, and the API server keeps idle connections for 90 s: a shorter
    /// time would cause new handshakes or lost requests.
    pub idle: Duration,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            max_concurrent: 16,
            max_connections: 4096,
            handshake: Duration::from_secs(10),
            first_request: Duration::from_secs(10),
            idle: Duration::from_mins(2),
        }
    }
}
