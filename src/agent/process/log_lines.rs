//! Keeps the last lines of etcd's container log, and finds the line that explains why etcd has
//! exited or makes no progress. The very last line seldom does.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use crate::base::member::WaitReason;

use crate::agent::process::streams::Streams;
use crate::base::text::tail;

/// Number of lines that are kept.
const LINES_KEPT: usize = 50;
/// Maximum length of a line that is kept, in bytes.
const LINE_BYTES_MAX: usize = 4096;
/// How long a logged timeout of a peer connection counts. etcd logs a peer that stays unreachable
/// at least every 30 s.
const PEER_TIMEOUT_MEMORY: Duration = Duration::from_secs(40);

/// The last lines of etcd's output, which arrives in pieces.
#[derive(Debug, Default)]
pub(crate) struct Lines {
    /// Which members have a connection to this member, according to the lines.
    pub streams: Streams,
    /// The last complete lines, the oldest first.
    whole: VecDeque<String>,
    /// The line that has no newline yet.
    part: Vec<u8>,
    /// The first line about a crash, or about the member's removal. It is stored separately, since
    /// the stack trace after it may have more than `LINES_KEPT` lines.
    crash: Option<String>,
    /// When a connection to a peer has last timed out.
    peer_timeout: Option<Instant>,
}

const REMOVED_WORDS: &str = "permanently removed from the cluster";

/// What marks a line about a client's request or connection. Such a line never explains the
/// member's state, and may quote any key.
const CLIENT_LINE_MARKS: [&str; 8] = [
    r#""msg":"failed to apply request""#,
    r#""msg":"apply request took too long""#,
    r#""msg":"request stats""#,
    r#""msg":"trace"#,
    r#""msg":"rejected connection on client endpoint""#,
    r#""caller":"auth/"#,
    r#""error":"auth: "#,
    "etcdserver: permission denied",
];

// Remedies that several lines share.
const IMAGE_REMEDY: &str = "use an image of the cluster's minor, or one above";
const HOST_NAMES_REMEDY: &str = "put the member's host names into its peer certificate";
const V2_REMEDY: &str = "the cluster once had keys of the v2 API, which etcd 3.6 rejects: join or \
                         run it with an image of 3.5";
const MEMBERSHIP_REMEDY: &str = "the membership changed in between; tried again";

/// What lines of etcd 3.4 to 3.7 mean: the text to search for, the reason, and the remedy. The
/// first row that matches wins, so the most telling lines come first.
const MEANINGS: &[(&str, WaitReason, &str)] = &[
    (REMOVED_WORDS, WaitReason::Removed, "the member was removed"),
    ("incompatible with current running cluster", WaitReason::Version, IMAGE_REMEDY),
    ("is not compatible; too high", WaitReason::Version, IMAGE_REMEDY),
    ("invalid downgrade", WaitReason::Version, IMAGE_REMEDY),
    // etcd 3.7 can't read entries of the v2 API any more, in which 3.5 stores its members'
    // attributes (tried with 3.7.3).
    (
        "unmarshal should never fail",
        WaitReason::Version,
        "the log still contains entries of etcd 3.5, which 3.7 can't read: run 3.6 until it has \
         taken about 10000 writes",
    ),
    ("disallowed v2 WAL", WaitReason::Version, V2_REMEDY),
    ("illegal v2store content", WaitReason::Version, V2_REMEDY),
    ("disallowed custom content in v2store", WaitReason::Version, V2_REMEDY),
    ("unknown authority", WaitReason::Certificate, "compare the peer CA of both sides"),
    ("does not match any of DNSNames", WaitReason::Certificate, HOST_NAMES_REMEDY),
    ("certificate is valid for", WaitReason::Certificate, HOST_NAMES_REMEDY),
    ("doesn't contain any IP SANs", WaitReason::Certificate, HOST_NAMES_REMEDY),
    (
        "incompatible key usage",
        WaitReason::Certificate,
        "the peer certificate must be for servers and clients",
    ),
    ("expired certificate", WaitReason::Certificate, "renew the certificate"),
    ("certificate has expired", WaitReason::Certificate, "renew the certificate"),
    (
        "bad certificate",
        WaitReason::Certificate,
        "the other side rejects the peer certificate: see its log",
    ),
    (
        "first record does not look like a TLS handshake",
        WaitReason::Certificate,
        "one side has TLS, the other has not",
    ),
    (
        "cluster ID mismatch",
        WaitReason::ForeignData,
        "two clusters meet: look where the peer URLs lead to",
    ),
    (
        "has already been bootstrapped",
        WaitReason::DataLost,
        "the member was there before, and its data is lost",
    ),
    ("tocommit", WaitReason::DataLost, "the member's data is older than what it promised"),
    ("crc mismatch", WaitReason::DataLost, "the log is damaged"),
    ("invalid database", WaitReason::DataLost, "the database is damaged"),
    ("no space left on device", WaitReason::Space, "enlarge the volume with spec.storageCapacity"),
    ("member count is unequal", WaitReason::SourceMismatch, MEMBERSHIP_REMEDY),
    ("no match found for existing member", WaitReason::SourceMismatch, MEMBERSHIP_REMEDY),
    ("address already in use", WaitReason::Configuration, "another process listens on that port"),
    (
        "couldn't find local name",
        WaitReason::Configuration,
        "the bootstrap permit does not name this member",
    ),
    ("failed to verify flags", WaitReason::Configuration, "correct the setting that is named"),
    ("no such file or directory", WaitReason::Configuration, "is the Secret there, with this key?"),
    ("permission denied", WaitReason::Configuration, "let the pod's user write the volume"),
    ("cannot fetch cluster info", WaitReason::Unreachable, "no member answers at its peer URL"),
];

impl Lines {
    /// Adds output of etcd.
    pub(crate) fn feed(&mut self, bytes: &[u8]) {
        for byte in bytes {
            if *byte == b'\n' {
                self.end_line();
            } else if self.part.len() < LINE_BYTES_MAX {
                self.part.push(*byte);
            }
        }
    }

    fn end_line(&mut self) {
        let line = String::from_utf8_lossy(&std::mem::take(&mut self.part)).into_owned();
        if CLIENT_LINE_MARKS.iter().any(|mark| line.contains(mark)) {
            return;
        }

        self.streams.line(&line);
        if line.starts_with("panic: ")
            || line.starts_with("fatal error: ")
            || line.contains(REMOVED_WORDS)
        {
            self.crash.get_or_insert_with(|| line.clone());
        }
        if line.contains("i/o timeout") && line.contains("remote-peer-id") {
            self.peer_timeout = Some(Instant::now());
        }

        self.whole.push_back(line);
        if self.whole.len() > LINES_KEPT {
            self.whole.pop_front();
        }
    }

    /// Returns the problem that the kept lines show, if any: the reason, and etcd's message with
    /// the remedy.
    pub(crate) fn reason(&self) -> Option<(WaitReason, String)> {
        for (needle, why, remedy) in MEANINGS {
            if let Some(line) = self.whole.iter().rev().find(|line| line.contains(needle)) {
                return Some((*why, format!("{} ({remedy})", summarize_line(line))));
            }
        }
        None
    }

    /// Returns the last line about a peer connection that was rejected.
    pub(crate) fn rejected(&self) -> Option<String> {
        let rejected = |line: &&String| line.contains("rejected connection on peer endpoint");
        self.whole.iter().rev().find(rejected).map(|line| summarize_line(line))
    }

    pub(super) fn has_peer_timeouts(&self) -> bool {
        self.peer_timeout.is_some_and(|time| time.elapsed() < PEER_TIMEOUT_MEMORY)
    }

    /// Returns the last host name that etcd couldn't resolve.
    pub(crate) fn unresolved(&self) -> Option<String> {
        let (_, rest) =
            self.whole.iter().rev().find_map(|line| line.split_once("dial tcp: lookup "))?;
        rest.split([' ', ':']).next().map(str::to_owned)
    }

    /// Returns the cause of a crash or of a removed member's exit, with the remedy if one is known.
    pub(crate) fn crash(&self) -> Option<(WaitReason, String)> {
        let line = self.crash.as_ref()?;
        if let Some((_, why, remedy)) = MEANINGS.iter().find(|(needle, ..)| line.contains(needle)) {
            return Some((*why, format!("{} ({remedy})", summarize_line(line))));
        }

        match self.reason() {
            Some((why, before)) => Some((why, format!("{}, after {before}", summarize_line(line)))),
            None => Some((WaitReason::EtcdCrashLooping, summarize_line(line))),
        }
    }

    /// Returns the last line that isn't empty.
    pub(crate) fn last(&self) -> Option<String> {
        self.whole
            .iter()
            .rev()
            .find(|line| !line.trim().is_empty())
            .map(|line| summarize_line(line))
    }
}

/// Returns the message and the error of a structured line, or the end of any other line.
fn summarize_line(line: &str) -> String {
    let Ok(parsed) = serde_json::from_str::<serde_json::Value>(line) else { return tail(line) };
    let field = |name| parsed.get(name).and_then(serde_json::Value::as_str);
    match (field("msg"), field("error")) {
        (Some(message), Some(error)) => tail(&format!("{message}: {error}")),
        (Some(message), None) => tail(message),
        _ => tail(line),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// etcd 3.6 has written this line.
    #[test]
    fn peer_that_does_not_resolve_is_named() {
        let mut lines = Lines::default();
        lines.feed(br#"{"level":"warn","msg":"prober detected unhealthy status","error":"dial tcp: lookup main-1.main-peer.shop.svc on 10.96.0.10:53: dial udp 10.96.0.10:53: connect: network is unreachable"}"#);
        lines.feed(b"\nanother line\n");
        assert_eq!(lines.unresolved().as_deref(), Some("main-1.main-peer.shop.svc"));
    }

    fn lines(text: &str) -> Lines {
        let mut lines = Lines::default();
        lines.feed(text.as_bytes());
        lines
    }

    #[test]
    fn reason_is_found_before_the_last_line() {
        let lines = lines(concat!(
            r#"{"level":"warn","msg":"failed to get cluster response","error":"x509: certificate signed by unknown authority"}"#,
            "\n",
            r#"{"level":"fatal","msg":"discovery failed","error":"cannot fetch cluster info from peer urls: could not"}"#,
            "\n"
        ));

        let (why, message) = lines.reason().unwrap();
        assert_eq!(why, WaitReason::Certificate);
        assert!(message.starts_with("failed to get cluster response: x509"), "{message}");
        assert!(message.contains("peer CA"), "{message}");
    }

    #[test]
    fn panic_is_found_above_its_stack_trace() {
        let panic = "panic: unmarshal should never fail (proto: cannot parse invalid wire-format \
                     data) [recovered]\n";
        let trace = "go.etcd.io/etcd/pkg/v3/schedule.(*fifo).run(0xc000)\n".repeat(40);
        let (why, message) = lines(&format!("{panic}{trace}")).reason().unwrap();
        assert_eq!(why, WaitReason::Version);
        assert!(message.contains("invalid wire-format"), "{message}");
        assert!(message.contains("entries of etcd 3.5"), "{message}");
    }

    #[test]
    fn lines_are_joined_from_pieces_and_bounded() {
        let mut lines = Lines::default();
        for piece in ["panic: to", "commit(8) is out of range\n", "goroutine 1\n"] {
            lines.feed(piece.as_bytes());
        }

        assert_eq!(lines.reason().unwrap().0, WaitReason::DataLost);
        assert_eq!(lines.last().unwrap(), "goroutine 1");
        lines.feed("x".repeat(LINE_BYTES_MAX * 2).as_bytes());
        for _ in 0..LINES_KEPT * 2 {
            lines.feed(b"\n");
        }
        assert_eq!((lines.whole.len(), lines.part.len()), (LINES_KEPT, 0));
    }

    /// etcd 3.6 and 3.7 have written the first line.
    #[test]
    fn request_of_a_client_explains_nothing() {
        let of_file = r#"{"msg":"failed to open database","error":"open db: permission denied"}"#;
        for line in [
            concat!(
                r#"{"level":"warn","caller":"txn/util.go:46","msg":"failed to apply request","#,
                r#""request":"put:<key:\"k\" value_size:1 >","error":"auth: permission denied"}"#
            ),
            r#"{"msg":"apply request took too long","request":"key:\"crc mismatch\""}"#,
            r#"{"msg":"request stats","request content":"permanently removed from the cluster"}"#,
            r#"{"msg":"rejected connection on client endpoint","error":"tls: bad certificate"}"#,
        ] {
            let alone = lines(&format!("{line}\n"));
            assert_eq!((alone.reason(), alone.crash()), (None, None), "{line}");

            let many = format!("{line}\n").repeat(LINES_KEPT);
            let (_, message) = lines(&format!("{of_file}\n{many}")).reason().unwrap();
            assert!(message.starts_with("failed to open database"), "{message}");
        }
    }

    #[test]
    fn unknown_lines_give_no_reason() {
        assert_eq!(lines("all is well\n").reason(), None);
    }

    #[test]
    fn removal_is_remembered_while_many_peers_are_stopped() {
        let mut lines = lines("the member has been permanently removed from the cluster\n");
        lines.feed("stopped remote peer\n".repeat(2 * LINES_KEPT).as_bytes());
        assert_eq!(lines.crash().unwrap().0, WaitReason::Removed);
    }

    #[test]
    fn crash_is_quoted_after_a_long_stack_trace() {
        let mut lines = Lines::default();
        lines.feed(b"panic: not implemented\n");
        lines.feed("\tschedule.go:101 +0x16f\n".repeat(2 * LINES_KEPT).as_bytes());
        assert_eq!(lines.crash().unwrap().1, "panic: not implemented");
    }
}
