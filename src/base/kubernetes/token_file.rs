//! The `tokenFile` of a kubeconfig. kube's own reader keeps the newline after the token, which no
//! header may contain.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use hyper::header::HeaderValue;
use tokio::time::Instant;
use zeroize::Zeroizing;

use crate::base::text::file::FileText;

/// How long a token is used before its file is read again, as in client-go.
const CACHE_TIME: Duration = Duration::from_mins(1);

/// A text that can't be sent as a token.
#[derive(Debug, thiserror::Error)]
#[error("the token must be one line of printable characters")]
pub(super) struct TokenError;

/// A file with a token, which another program may renew.
#[derive(Debug)]
pub(super) struct TokenFile {
    path: PathBuf,
    /// The header, and when the file was last read.
    cached: Mutex<(HeaderValue, Instant)>,
}

impl TokenFile {
    pub(super) fn open(path: PathBuf) -> io::Result<Self> {
        let cached = Mutex::new((read(&path)?, Instant::now()));
        Ok(Self { path, cached })
    }

    /// Returns the value of `Authorization`. Keeps the last token while the file is unusable.
    pub(super) fn header(&self) -> HeaderValue {
        let mut cached = self.cached.lock().unwrap_or_else(PoisonError::into_inner);
        let (header, read_at) = &mut *cached;
        if read_at.elapsed() >= CACHE_TIME {
            *read_at = Instant::now();
            if let Ok(renewed) = read(&self.path) {
                *header = renewed;
            }
        }
        header.clone()
    }
}

fn read(path: &Path) -> io::Result<HeaderValue> {
    let text = Zeroizing::new(FileText::read(path)?.exact()?);
    bearer_header(&text).map_err(io::Error::other)
}

/// Returns the value of `Authorization` for a token, without the white space around the token.
pub(super) fn bearer_header(token: &str) -> Result<HeaderValue, TokenError> {
    let token = token.trim();
    if token.is_empty() {
        return Err(TokenError);
    }

    let mut header = HeaderValue::try_from(format!("Bearer {token}")).map_err(|_| TokenError)?;
    header.set_sensitive(true);
    Ok(header)
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn renewed_token_is_used_and_an_empty_file_is_not() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("token");
        fs::write(&path, "first\n").unwrap();
        let file = TokenFile::open(path.clone()).unwrap();
        assert_eq!(file.header(), "Bearer first");

        for content in ["second\r\n", ""] {
            fs::write(&path, content).unwrap();
            tokio::time::advance(CACHE_TIME).await;
            assert_eq!(file.header(), "Bearer second");
        }
    }
}
