//! Turns the bytes of a file into the text that kubectl reads.

use crate::base::text::file::FileText;

/// A file that git-crypt has encrypted. The message follows the file's name.
#[derive(Clone, Debug, thiserror::Error)]
#[error("is encrypted by git-crypt: run `git-crypt unlock` first, or leave the file out")]
pub(crate) struct GitCryptError;

/// Whether git-crypt has encrypted a file.
pub(crate) fn is_git_crypt(bytes: &[u8]) -> bool {
    bytes.starts_with(b"\0GITCRYPT\0")
}

/// Decodes a file, unless git-crypt has encrypted it. Invalid bytes become U+FFFD.
pub(crate) fn decode(bytes: &[u8]) -> Result<String, GitCryptError> {
    if is_git_crypt(bytes) {
        return Err(GitCryptError);
    }
    Ok(FileText::decode(bytes).lossy())
}
