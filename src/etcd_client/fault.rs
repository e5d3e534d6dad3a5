//! Why a request to etcd failed. Faults are recognised by etcd's messages, since etcd's status
//! codes changed between releases.

use std::error::Error;
use std::time::Duration;

use tonic::{Code, Status};

use super::method::Method;
use crate::etcd::Minor;
use crate::member::WaitReason;
use crate::text::{causes, tail};

/// Why a request failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}{}", .advice.text())]
pub struct Fault {
    /// The kind of fault.
    pub kind: Kind,
    /// The endpoint, and the error there.
    message: String,
    /// What exactly happened, if a caller needs more than the kind.
    cause: Option<FaultCause>,
    advice: FaultAdvice,
}

/// Kinds of faults.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// The endpoint doesn't answer.
    Unreachable,
    /// One side rejects the other's certificate.
    Certificate,
    /// The cluster has authentication enabled, and requires a user.
    Authentication,
    /// The request went to a learner, and only voters serve it.
    Learner,
    /// The cluster already has a learner.
    OtherLearner,
    /// The learner is too far behind the leader to be promoted.
    CatchingUp,
    /// The member is a voter already.
    Promoted,
    /// The cluster has no such member.
    NotFound,
    /// The cluster already has a member with this URL or id.
    Exists,
    /// Too few voters are healthy for a membership change.
    Unhealthy,
    /// The member that was asked isn't the leader.
    NotLeader,
    /// The request may have taken effect or not. Only a new member list shows the result.
    Unknown,
}

/// The causes that callers tell apart within a [`Kind`]. `Kind` is released, and gets no variant.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FaultCause {
    /// The request wasn't sent, since the cluster's version doesn't allow the method.
    Withheld,
    UnknownUser,
    WrongPassword,
    /// The user is known, and lacks the permission.
    PermissionDenied,
    /// The request has timed out, here or in etcd.
    Timeout,
    AuthenticationDisabled,
    /// etcd has dropped the requested revision.
    Compacted,
    /// The member hasn't applied the requested revision yet.
    FutureRevision,
    /// The request exceeds etcd's `--max-request-bytes`.
    RequestTooLarge,
    /// The transaction exceeds etcd's `--max-txn-ops`.
    TooManyOperations,
    /// The response exceeds this client's limit.
    ResponseTooLarge,
    /// The database has reached its quota.
    NoSpace,
    /// The alarm `CORRUPT` is raised.
    Corrupt,
    NoDowngrade,
    DowngradeEnabled,
    AlreadyExists,
}

/// Parts of error messages from etcd and tonic, and the cause that each part shows. The first match
/// counts.
const CAUSE_BY_WORDS: &[(&str, FaultCause)] = &[
    ("user name not found", FaultCause::UnknownUser),
    ("authentication failed", FaultCause::WrongPassword),
    ("permission denied", FaultCause::PermissionDenied),
    ("too many operations", FaultCause::TooManyOperations),
    ("authentication is not enabled", FaultCause::AuthenticationDisabled),
    ("has been compacted", FaultCause::Compacted),
    ("future revision", FaultCause::FutureRevision),
    ("request is too large", FaultCause::RequestTooLarge),
    ("message larger than max", FaultCause::RequestTooLarge),
    ("message length too large", FaultCause::ResponseTooLarge),
    ("database space exceeded", FaultCause::NoSpace),
    ("corrupt cluster", FaultCause::Corrupt),
    ("no inflight downgrade job", FaultCause::NoDowngrade),
    ("downgrade job in progress", FaultCause::DowngradeEnabled),
    ("already exists", FaultCause::AlreadyExists),
];

/// Parts of error messages from etcd and TLS, and the kind of fault that each part shows. The first
/// match counts.
const KIND_BY_WORDS: &[(&str, Kind)] = &[
    ("too many learner members", Kind::OtherLearner),
    ("in sync with leader", Kind::CatchingUp),
    ("can only promote a learner member", Kind::Promoted),
    ("member not found", Kind::NotFound),
    ("Peer URLs already exists", Kind::Exists),
    ("member ID already exist", Kind::Exists),
    ("not enough started members", Kind::Unhealthy),
    ("unhealthy cluster", Kind::Unhealthy),
    ("not supported for learner", Kind::Learner),
    ("not leader", Kind::NotLeader),
    ("user name is empty", Kind::Authentication),
    ("user name not found", Kind::Authentication),
    ("authentication failed", Kind::Authentication),
    ("invalid auth token", Kind::Authentication),
    ("permission denied", Kind::Authentication),
    ("revision of auth store is old", Kind::Authentication),
    ("certificate", Kind::Certificate),
    ("CertificateRequired", Kind::Certificate),
    // The server answers without TLS.
    ("InvalidContentType", Kind::Certificate),
    ("request timed out", Kind::Unknown),
    ("no leader", Kind::Unknown),
];

/// How a connection ends after the server rejected the client's certificate. With TLS 1.3, the
/// client has finished its handshake by then, and receives a random part of the alert. Compared in
/// lower case: the system's own messages begin with a capital letter.
const REJECTED_CERTIFICATE_WORDS: [&str; 4] =
    ["received fatal alert", "connection closed", "broken pipe", "connection reset by peer"];

impl Fault {
    /// Creates a fault without a known cause, and without advice.
    const fn new(kind: Kind, message: String) -> Self {
        Self { kind, message, cause: None, advice: FaultAdvice::None }
    }

    /// Creates the fault for an error status, which comes from etcd or from the connection.
    pub fn of_status(url: &str, status: &Status) -> Self {
        let text = status.source().map_or_else(|| status.message().to_owned(), innermost);
        let unanswered = status.source().is_some() || status.code() == Code::Unavailable;
        let otherwise = if unanswered { Kind::Unreachable } else { Kind::Unknown };
        let fault = Self::classify(url, &text, otherwise, "client certificate");

        let is_timeout = matches!(status.code(), Code::Cancelled | Code::DeadlineExceeded);
        let timeout = is_timeout.then_some(FaultCause::Timeout);
        Self { cause: fault.cause.or(timeout), ..fault }
    }

    /// Creates the fault for an error at a peer URL.
    pub fn of_peer(url: &str, error: &(dyn Error + 'static)) -> Self {
        Self::classify(url, &innermost(error), Kind::Unreachable, "peer certificate")
    }

    fn classify(url: &str, text: &str, otherwise: Kind, own_certificate: &str) -> Self {
        let lower = text.to_ascii_lowercase();
        if url.starts_with("https:")
            && REJECTED_CERTIFICATE_WORDS.iter().any(|word| lower.contains(word))
        {
            // All such errors get the same text. Otherwise the report would change with every
            // attempt.
            let message = format!(
                "{url}: closes the connection in the handshake: it rejects this member's \
                 {own_certificate}, mostly"
            );
            return Self {
                advice: FaultAdvice::CompareCertificates,
                ..Self::new(Kind::Certificate, message)
            };
        }

        let kind = first_match(KIND_BY_WORDS, text).unwrap_or(otherwise);
        let cause = first_match(CAUSE_BY_WORDS, text);
        let advice = match (kind, cause) {
            (_, Some(FaultCause::WrongPassword)) => FaultAdvice::CorrectPassword,
            (Kind::Certificate, _) => FaultAdvice::CompareCertificates,
            (Kind::Authentication, _) => FaultAdvice::GiveUser,
            _ => FaultAdvice::None,
        };
        Self { kind, message: format!("{url}: {}", tail(text)), cause, advice }
    }

    /// Creates the fault for an endpoint that can't even be connected to, because the URL or the
    /// certificates are unusable.
    pub fn of_setup(url: &str, error: &dyn Error) -> Self {
        let text = causes(error);
        if text.contains("UnsupportedCertVersion")
            || text.contains("ertificate")
            || text.contains("key")
        {
            return Self::from_tls_error(url, error);
        }
        Self::new(Kind::Unreachable, format!("{url}: {}", tail(&text)))
    }

    /// Creates the fault for certificates or keys that can't be read or used.
    pub(crate) fn from_tls_error(url: &str, error: &dyn Error) -> Self {
        let text = causes(error);
        let why = if text.contains("UnsupportedCertVersion") {
            "the client certificate has X.509 version 1: issue it again, with \
             extendedKeyUsage=clientAuth"
                .to_owned()
        } else {
            tail(&text)
        };
        Self::new(Kind::Certificate, format!("{url}: {why}"))
    }

    /// Creates the fault for credentials that can't be read.
    pub(super) fn of_login(url: &str, why: &str) -> Self {
        Self::new(Kind::Authentication, format!("{url}: can't log in: {why}"))
    }

    /// Creates the fault for a request that the cluster's version doesn't allow.
    pub(super) fn withheld(url: &str, method: Method, needed: Minor, found: Option<Minor>) -> Self {
        let why = match found {
            Some(found) => format!("it is {found}: update or remove the older members"),
            None => "/version shows none: check that this member answers, and that all members \
                     have started"
                .to_owned(),
        };
        let message = format!(
            "{url}: {method:?} wasn't sent, since it needs the cluster version {needed}, and {why}"
        );
        Self { cause: Some(FaultCause::Withheld), ..Self::new(Kind::Unknown, message) }
    }

    pub(super) fn is_withheld(&self) -> bool {
        self.says(FaultCause::Withheld)
    }

    /// Creates the fault for a request without an answer in time. The request may have taken
    /// effect.
    pub fn late(url: &str, time: Duration) -> Self {
        let message = format!("{url}: no answer within {} s", time.as_secs());
        Self { cause: Some(FaultCause::Timeout), ..Self::new(Kind::Unknown, message) }
    }

    /// Creates the fault for an answer that makes no sense.
    pub fn odd(url: &str, what: &str) -> Self {
        Self::new(Kind::Unknown, format!("{url} answers what makes no sense: {what}"))
    }

    /// Creates the fault for an answer that is of no use, for this reason.
    pub(crate) fn of_answer(url: &str, why: &str) -> Self {
        Self::new(Kind::Unknown, format!("{url}: {}", tail(why)))
    }

    /// Returns the message for a caller that gives its own advice about users.
    pub(crate) fn without_advice(&self) -> String {
        if self.advice == FaultAdvice::GiveUser { self.message.clone() } else { self.to_string() }
    }

    /// Returns the message for a command that takes etcdctl's flags.
    pub(crate) fn to_person(&self) -> String {
        if self.advice != FaultAdvice::GiveUser {
            return self.to_string();
        }
        format!(
            "{} (give a --user that has the permission, and its password in ETCDCTL_PASSWORD)",
            self.message
        )
    }

    /// Whether a request exceeds etcd's `--max-request-bytes`.
    pub(crate) fn is_too_large(&self) -> bool {
        self.says(FaultCause::RequestTooLarge)
    }

    /// Whether the database has reached its quota.
    pub(crate) fn is_out_of_space(&self) -> bool {
        self.says(FaultCause::NoSpace)
    }

    /// Whether the fault has this cause.
    pub(crate) fn says(&self, cause: FaultCause) -> bool {
        self.cause == Some(cause)
    }

    /// Whether etcd rejected the request, so that the request had no effect.
    pub const fn is_rejection(&self) -> bool {
        matches!(
            self.kind,
            Kind::Authentication
                | Kind::Learner
                | Kind::OtherLearner
                | Kind::Exists
                | Kind::Unhealthy
        )
    }

    /// Returns the reason to wait that a member reports for this fault.
    pub const fn why(&self) -> WaitReason {
        match self.kind {
            Kind::Certificate => WaitReason::Certificate,
            Kind::Authentication => WaitReason::Authentication,
            Kind::OtherLearner => WaitReason::OtherLearner,
            Kind::CatchingUp => WaitReason::CatchingUp,
            Kind::Exists => WaitReason::Collision,
            Kind::Unhealthy => WaitReason::Unhealthy,
            Kind::Unreachable
            | Kind::Learner
            | Kind::Promoted
            | Kind::NotFound
            | Kind::NotLeader
            | Kind::Unknown => WaitReason::Unreachable,
        }
    }
}

/// Returns the innermost cause of an error. The outer errors only say "transport error" in several
/// ways.
fn innermost(error: &(dyn Error + 'static)) -> String {
    std::iter::successors(Some(error), |&error| error.source()).last().unwrap_or(error).to_string()
}

/// Returns the meaning of the first words in the table that the text contains.
fn first_match<T: Copy>(table: &[(&str, T)], text: &str) -> Option<T> {
    table.iter().find(|(words, _)| text.contains(words)).map(|(_, meaning)| *meaning)
}

/// What a person can do about a fault. The advice follows the message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum FaultAdvice {
    None,
    CompareCertificates,
    CorrectPassword,
    GiveUser,
}

impl FaultAdvice {
    const fn text(self) -> &'static str {
        match self {
            Self::None => "",
            Self::CompareCertificates => {
                " (compare the CA and the names in the certificates of both sides)"
            }
            Self::CorrectPassword => " (the password isn't the one that the cluster has)",
            Self::GiveUser => {
                " (the cluster demands a user with the role root: name root's password in \
                 spec.etcd.authSecretRef, or give backup run --user)"
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn faults_are_classified_by_message_not_code() {
        for (code, message, kind) in [
            (
                Code::FailedPrecondition,
                "etcdserver: too many learner members in cluster",
                Kind::OtherLearner,
            ),
            (
                Code::FailedPrecondition,
                "etcdserver: can only promote a learner member which is in sync with leader",
                Kind::CatchingUp,
            ),
            (
                Code::FailedPrecondition,
                "etcdserver: can only promote a learner member",
                Kind::Promoted,
            ),
            (Code::Unavailable, "etcdserver: rpc not supported for learner", Kind::Learner),
            (Code::FailedPrecondition, "etcdserver: rpc not supported for learner", Kind::Learner),
            (Code::Unavailable, "etcdserver: unhealthy cluster", Kind::Unhealthy),
            (Code::Unavailable, "etcdserver: request timed out", Kind::Unknown),
            (Code::Unavailable, "tcp connect error", Kind::Unreachable),
            (Code::Unknown, "raft: stopped", Kind::Unknown),
            (Code::InvalidArgument, "etcdserver: user name is empty", Kind::Authentication),
            (Code::DeadlineExceeded, "context deadline exceeded", Kind::Unknown),
            (Code::Unavailable, "invalid peer certificate: UnknownIssuer", Kind::Certificate),
        ] {
            let fault = Fault::of_status("http://source:2379", &Status::new(code, message));
            assert_eq!(fault.kind, kind, "{message}");
            assert!(fault.to_string().starts_with("http://source:2379: "), "{fault}");
        }
    }

    #[test]
    fn rejected_client_certificates_share_one_message() {
        let fault = |url: &str, message: &str| {
            Fault::of_status(url, &Status::new(Code::Unavailable, message))
        };
        let rejected =
            fault("https://source:2379", "transport error: received fatal alert: UnknownCA");
        assert_eq!(rejected.kind, Kind::Certificate);
        assert_eq!(
            fault("https://source:2379", "stream closed because of a broken pipe"),
            rejected
        );

        // ECONNRESET and EPIPE, as Linux words them.
        for code in [104, 32] {
            let error = std::io::Error::from_raw_os_error(code).to_string();
            assert_eq!(fault("https://source:2379", &error), rejected, "{error}");
        }
        assert_eq!(fault("http://source:2379", "connection closed").kind, Kind::Unreachable);
    }
}
