//! Why a request to etcd failed. Errors are recognised by etcd's messages, since etcd's status
//! codes changed between releases.

use std::error::Error;
use std::time::Duration;

use tonic::{Code, Status};

use super::method::Method;
use crate::base::member::WaitReason;
use crate::base::text::{causes, tail};
use crate::etcd::Minor;

/// Why a request failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}{}", .advice.text())]
pub struct EtcdError {
    kind: Kind,
    /// The endpoint, and the error there.
    message: String,
    advice: Advice,
}

/// Kinds of errors, on two levels. The kinds up to [`Kind::Unknown`] are broad classes. Each later
/// kind is a special case of one class, as `WrongPassword` is of `Authentication`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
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
    /// Any error outside of the classes above, such as a timeout. A membership change may then have
    /// taken effect or not: only a new member list shows the result.
    Unknown,

    /// The request wasn't sent, since the cluster's version doesn't allow the method.
    Withheld,
    /// The cluster has no such user.
    UnknownUser,
    /// The password isn't the user's.
    WrongPassword,
    /// The user was created without a password, and etcd never gives it one.
    PasswordlessUser,
    /// The user is known, and lacks the permission.
    PermissionDenied,
    /// The request needs authentication to be enabled.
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
    /// No downgrade is in progress.
    NoDowngrade,
    /// A downgrade is in progress.
    DowngradeEnabled,
    /// The cluster already has this user or role.
    AlreadyExists,
}

impl Kind {
    /// Returns the class that this kind is a special case of. A class returns itself.
    const fn class(self) -> Self {
        match self {
            Self::UnknownUser
            | Self::WrongPassword
            | Self::PasswordlessUser
            | Self::PermissionDenied => Self::Authentication,
            Self::Withheld
            | Self::AuthenticationDisabled
            | Self::Compacted
            | Self::FutureRevision
            | Self::RequestTooLarge
            | Self::TooManyOperations
            | Self::ResponseTooLarge
            | Self::NoSpace
            | Self::Corrupt
            | Self::NoDowngrade
            | Self::DowngradeEnabled
            | Self::AlreadyExists => Self::Unknown,
            class => class,
        }
    }
}

/// Parts of error messages from etcd, tonic and TLS, and the kind of error that each part shows.
/// The first match counts, so "Peer URLs already exists" must precede "already exists".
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
    ("user name not found", Kind::UnknownUser),
    ("no password user", Kind::PasswordlessUser),
    ("authentication failed", Kind::WrongPassword),
    ("invalid auth token", Kind::Authentication),
    ("permission denied", Kind::PermissionDenied),
    ("revision of auth store is old", Kind::Authentication),
    // The same from etcd 3.4.18 and earlier.
    ("revision in header is old", Kind::Authentication),
    ("certificate", Kind::Certificate),
    ("CertificateRequired", Kind::Certificate),
    // The server answers without TLS.
    ("InvalidContentType", Kind::Certificate),
    ("request timed out", Kind::Unknown),
    ("no leader", Kind::Unknown),
    ("too many operations", Kind::TooManyOperations),
    ("authentication is not enabled", Kind::AuthenticationDisabled),
    ("has been compacted", Kind::Compacted),
    ("future revision", Kind::FutureRevision),
    ("request is too large", Kind::RequestTooLarge),
    ("message larger than max", Kind::RequestTooLarge),
    ("message length too large", Kind::ResponseTooLarge),
    ("database space exceeded", Kind::NoSpace),
    ("corrupt cluster", Kind::Corrupt),
    ("no inflight downgrade job", Kind::NoDowngrade),
    ("downgrade job in progress", Kind::DowngradeEnabled),
    ("already exists", Kind::AlreadyExists),
];

/// How a connection ends after the server rejected the client's certificate. With TLS 1.3, the
/// client has finished its handshake by then, so timing decides which of these errors it sees.
/// Compared in lower case: the system's own messages begin with a capital letter.
const REJECTED_CERTIFICATE_WORDS: [&str; 4] =
    ["received fatal alert", "connection closed", "broken pipe", "connection reset by peer"];

fn suggests_rejected_certificate(text: &str) -> bool {
    let lower = text.to_ascii_lowercase();
    REJECTED_CERTIFICATE_WORDS.iter().any(|word| lower.contains(word))
}

impl EtcdError {
    /// Creates an error without advice.
    const fn new(kind: Kind, message: String) -> Self {
        Self { kind, message, advice: Advice::None }
    }

    /// Converts a gRPC status, which comes from etcd or from the connection.
    pub(crate) fn of_status(url: &str, status: &Status) -> Self {
        let text = status.source().map_or_else(|| status.message().to_owned(), innermost);
        let unanswered = status.source().is_some() || status.code() == Code::Unavailable;
        let fallback = if unanswered { Kind::Unreachable } else { Kind::Unknown };
        Self::classify(url, &text, fallback, "client certificate")
    }

    /// Like [`Self::of_status`], for a connection that has carried an answer. The server has thus
    /// accepted the certificate, and a closed connection means only that it is unreachable.
    pub(crate) fn of_established(url: &str, status: &Status) -> Self {
        let text = status.source().map_or_else(|| status.message().to_owned(), innermost);
        if suggests_rejected_certificate(&text) {
            return Self::new(Kind::Unreachable, format!("{url}: {}", tail(&text)));
        }
        Self::of_status(url, status)
    }

    /// Converts the error of a connection to a peer URL.
    pub(crate) fn of_peer(url: &str, error: &(dyn Error + 'static)) -> Self {
        Self::classify(url, &innermost(error), Kind::Unreachable, "peer certificate")
    }

    /// Creates an error from its text. `fallback` is the kind for a text that isn't recognised, and
    /// `certificate_name` is what the message calls the certificate that this client presents.
    fn classify(url: &str, text: &str, fallback: Kind, certificate_name: &str) -> Self {
        if url.starts_with("https:") && suggests_rejected_certificate(text) {
            // All such errors get the same text. Otherwise the agent's report would change with
            // every attempt.
            let message = format!(
                "{url}: closes the connection in the handshake: it rejects this member's \
                 {certificate_name}, mostly"
            );
            return Self {
                advice: Advice::CompareCertificates,
                ..Self::new(Kind::Certificate, message)
            };
        }

        let known = KIND_BY_WORDS.iter().find(|(words, _)| text.contains(words));
        let kind = known.map_or(fallback, |(_, kind)| *kind);
        let advice = match kind.class() {
            Kind::Certificate => Advice::CompareCertificates,
            Kind::Authentication if kind == Kind::WrongPassword => Advice::CorrectPassword,
            Kind::Authentication if kind == Kind::PasswordlessUser => Advice::UseCertificate,
            Kind::Authentication => Advice::GiveUser,
            _ => Advice::None,
        };
        Self { kind, message: format!("{url}: {}", tail(text)), advice }
    }

    /// Creates the error for an endpoint that can't even be connected to, because the URL or the
    /// certificates are unusable.
    pub(crate) fn of_setup(url: &str, error: &dyn Error) -> Self {
        let text = causes(error);
        // "ertificate" matches with a small and with a capital C.
        if text.contains("UnsupportedCertVersion")
            || text.contains("ertificate")
            || text.contains("key")
        {
            return Self::from_tls_error(url, error);
        }
        Self::new(Kind::Unreachable, format!("{url}: {}", tail(&text)))
    }

    /// Creates the error for certificates or keys that can't be read or used.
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

    /// Creates the error for credentials that can't be read.
    pub(super) fn of_login(url: &str, why: &str) -> Self {
        Self::new(Kind::Authentication, format!("{url}: can't log in: {why}"))
    }

    /// Creates the error for a request that the cluster's version doesn't allow.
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
        Self::new(Kind::Withheld, message)
    }

    /// Creates the error for a request without an answer in time. The request may have taken
    /// effect.
    pub(crate) fn late(url: &str, time: Duration) -> Self {
        Self::new(Kind::Unknown, format!("{url}: no answer within {} s", time.as_secs()))
    }

    /// Creates the error for an answer that makes no sense.
    pub(crate) fn unexpected_answer(url: &str, what: &str) -> Self {
        Self::new(Kind::Unknown, format!("{url} answers what makes no sense: {what}"))
    }

    /// Creates the error for an answer that is of no use, for this reason.
    pub(crate) fn of_answer(url: &str, why: &str) -> Self {
        Self::new(Kind::Unknown, format!("{url}: {}", tail(why)))
    }

    /// Returns the message without [`Advice::GiveUser`], for a caller that gives its own advice
    /// about users. Any other advice stays.
    pub(crate) fn without_user_advice(&self) -> String {
        if self.advice == Advice::GiveUser { self.message.clone() } else { self.to_string() }
    }

    /// Returns the message for a CLI command that takes etcdctl's flags. Its advice about users
    /// names these flags instead of the spec.
    pub(crate) fn to_person(&self) -> String {
        if self.advice != Advice::GiveUser {
            return self.to_string();
        }
        format!(
            "{} (give a --user that has the permission, and its password in ETCDCTL_PASSWORD)",
            self.message
        )
    }

    /// Whether the error is of this kind, or is a special case of it.
    pub(crate) fn is(&self, kind: Kind) -> bool {
        self.kind == kind || self.class() == kind
    }

    /// Returns the error's class, which is never a special case.
    pub(crate) const fn class(&self) -> Kind {
        self.kind.class()
    }

    /// Whether the error is of a class with which etcd refuses to add a member, so that the request
    /// has certainly had no effect.
    pub(crate) const fn is_rejection(&self) -> bool {
        matches!(
            self.class(),
            Kind::Authentication
                | Kind::Learner
                | Kind::OtherLearner
                | Kind::Exists
                | Kind::Unhealthy
        )
    }

    /// Returns the reason to wait that a member reports for this error.
    pub(crate) const fn why(&self) -> WaitReason {
        match self.class() {
            Kind::Certificate => WaitReason::Certificate,
            Kind::Authentication => WaitReason::Authentication,
            Kind::OtherLearner => WaitReason::OtherLearner,
            Kind::CatchingUp => WaitReason::CatchingUp,
            Kind::Exists => WaitReason::Collision,
            Kind::Unhealthy => WaitReason::Unhealthy,
            _ => WaitReason::Unreachable,
        }
    }
}

/// Returns the innermost cause of an error. The outer errors only say "transport error" in several
/// ways.
fn innermost(error: &(dyn Error + 'static)) -> String {
    std::iter::successors(Some(error), |&error| error.source()).last().unwrap_or(error).to_string()
}

/// What a person can do about an error. The advice follows the message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Advice {
    None,
    CompareCertificates,
    CorrectPassword,
    UseCertificate,
    GiveUser,
}

impl Advice {
    const fn text(self) -> &'static str {
        match self {
            Self::None => "",
            Self::CompareCertificates => {
                " (compare the CA and the names in the certificates of both sides)"
            }
            Self::CorrectPassword => " (the password isn't the one that the cluster has)",
            Self::UseCertificate => {
                " (the user has no password: use a client certificate whose common name is a user \
                 with the role root)"
            }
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
    fn errors_are_classified_by_message_not_code() {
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
            (Code::Unknown, "auth: revision in header is old", Kind::Authentication),
            (Code::DeadlineExceeded, "context deadline exceeded", Kind::Unknown),
            (Code::Unavailable, "invalid peer certificate: UnknownIssuer", Kind::Certificate),
        ] {
            let error = EtcdError::of_status("http://source:2379", &Status::new(code, message));
            assert_eq!(error.kind, kind, "{message}");
            assert!(error.to_string().starts_with("http://source:2379: "), "{error}");
        }
    }

    #[test]
    fn special_case_is_also_of_its_class() {
        for (message, kind, class) in [
            ("etcdserver: permission denied", Kind::PermissionDenied, Kind::Authentication),
            ("etcdserver: user name not found", Kind::UnknownUser, Kind::Authentication),
            (
                "auth: authentication failed, password was given for no password user",
                Kind::PasswordlessUser,
                Kind::Authentication,
            ),
            ("mvcc: required revision has been compacted", Kind::Compacted, Kind::Unknown),
            ("etcdserver: role name already exists", Kind::AlreadyExists, Kind::Unknown),
            ("etcdserver: Peer URLs already exists", Kind::Exists, Kind::Exists),
        ] {
            let error = EtcdError::of_status("http://source:2379", &Status::unknown(message));
            assert!(error.is(kind) && error.is(class), "{message}");
            assert!(!error.is(Kind::WrongPassword), "{message}");
            assert_eq!(error.class(), class, "{message}");
        }
    }

    #[test]
    fn lost_connection_is_not_blamed_on_a_certificate() {
        let lost = Status::unavailable("Connection reset by peer (os error 104)");
        let error = EtcdError::of_established("https://source:2379", &lost);
        assert_eq!(error.kind, Kind::Unreachable);
        assert!(error.message.contains("Connection reset"), "{error}");
    }

    #[test]
    fn rejected_client_certificates_share_one_message() {
        let classify = |url: &str, message: &str| {
            EtcdError::of_status(url, &Status::new(Code::Unavailable, message))
        };
        let rejected =
            classify("https://source:2379", "transport error: received fatal alert: UnknownCA");
        assert_eq!(rejected.kind, Kind::Certificate);
        assert_eq!(
            classify("https://source:2379", "stream closed because of a broken pipe"),
            rejected
        );

        // ECONNRESET and EPIPE, as Linux words them.
        for code in [104, 32] {
            let error = std::io::Error::from_raw_os_error(code).to_string();
            assert_eq!(classify("https://source:2379", &error), rejected, "{error}");
        }
        assert_eq!(classify("http://source:2379", "connection closed").kind, Kind::Unreachable);
    }
}
