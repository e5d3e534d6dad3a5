//! Why a store can't be used.

use std::error::Error;
use std::io;
use std::time::Duration;

use hyper::StatusCode;
use object_store::client::{HttpError, HttpErrorKind};
use rustix::io::Errno;

use super::answer::Answer;
use crate::backup::cipher::CipherError;
use crate::base::text::{causes, escaped, shortened};

/// Maximum length of a store's URL in a request's error, in characters. An Etcd's condition cuts
/// the middle out of a long message. After a long URL, that would be the HTTP status and the code.
const LOCATION_MAX: usize = 100;

/// Why a store can't be used.
#[derive(Debug, thiserror::Error)]
pub(crate) enum StoreError {
    /// The credentials can't be read, or a required key is missing.
    #[error("{0}")]
    Credentials(String),
    /// The settings are wrong.
    #[error("can't use {location}: {cause}")]
    Setup { location: String, cause: object_store::Error },
    #[error("{name} in {location}: {cause}")]
    Cipher { location: String, name: String, cause: CipherError },
    #[error(
        "there is no directory {0}: create it, mount its volume, or write a URL such as \
         s3://bucket/path"
    )]
    Gone(String),
    #[error("{}: {cause}: can't {action}{}", shortened(.location, LOCATION_MAX), .cause.hint())]
    Request { location: String, action: String, cause: Cause },
}

impl StoreError {
    /// Whether an object doesn't exist.
    pub(crate) fn is_not_found(&self) -> bool {
        matches!(self, Self::Request { cause, .. } if cause.status() == Some(StatusCode::NOT_FOUND))
    }

    /// Whether one object is gone or unreadable, while the store works.
    pub(crate) fn is_about_object(&self) -> bool {
        self.is_not_found() || matches!(self, Self::Cipher { .. })
    }

    /// Whether the store has rejected a request, and will do so again.
    pub(crate) fn is_rejection(&self) -> bool {
        matches!(self, Self::Request { cause: Cause::Answer(answer), .. } if !answer.is_transient())
    }
}

/// Why a request has failed. Keeps nothing of a response but an [`Answer`], since a response can
/// repeat credentials.
#[derive(Clone, Debug, thiserror::Error)]
pub(crate) enum Cause {
    #[error("{0}")]
    Answer(Answer),
    #[error("no answer within {} s", .0.as_secs())]
    Silence(Duration),
    /// The store is a directory, and a file in it can't be used.
    #[error("{message}")]
    Io { kind: io::ErrorKind, number: Option<Errno>, message: String },
    /// The connection has failed, or the client of `object_store` has an error of its own.
    #[error("{0}")]
    Other(String),
}

impl Cause {
    /// Returns the response's status, or what a file system's error corresponds to.
    pub(super) const fn status(&self) -> Option<StatusCode> {
        match self {
            Self::Answer(answer) => Some(answer.status),
            Self::Io { kind: io::ErrorKind::NotFound, .. } => Some(StatusCode::NOT_FOUND),
            Self::Io { kind: io::ErrorKind::AlreadyExists, .. } => Some(StatusCode::CONFLICT),
            _ => None,
        }
    }

    fn hint(&self) -> String {
        let Self::Answer(answer) = self else { return String::new() };
        answer.hint().map_or_default(|hint| format!(" ({hint})"))
    }
}

impl From<object_store::Error> for Cause {
    fn from(error: object_store::Error) -> Self {
        // `http` and `download` pass their own errors through the client, so these come first.
        if let Some(answer) = find::<Answer>(&error) {
            return Self::Answer(answer.clone());
        }
        if let Some(cause) = find::<Self>(&error) {
            return cause.clone();
        }
        // An error in decoding is left to the cases below, since it may quote the response.
        if let Some(http) = find::<HttpError>(&error)
            && http.kind() != HttpErrorKind::Decode
        {
            return Self::Other(escaped(&causes(http)));
        }

        let io_error = find::<io::Error>(&error);
        let kind = match &error {
            object_store::Error::NotFound { .. } => Some(io::ErrorKind::NotFound),
            object_store::Error::AlreadyExists { .. } => Some(io::ErrorKind::AlreadyExists),
            _ => io_error.map(io::Error::kind),
        };
        if let Some(kind) = kind {
            let number = io_error.and_then(Errno::from_io_error);
            return Self::Io { kind, number, message: escaped(&causes(&error)) };
        }

        // The client's other errors name a step, and may quote a response after a colon. So only
        // the text before the colon is kept.
        let text = error.source().unwrap_or(&error).to_string();
        Self::Other(escaped(text.split(": ").next().unwrap_or_default()))
    }
}

/// Returns the first error of type `T` in the chain of sources.
fn find<'a, T: Error + 'static>(error: &'a (dyn Error + 'static)) -> Option<&'a T> {
    std::iter::successors(Some(error), |&error| error.source()).find_map(<dyn Error>::downcast_ref)
}
