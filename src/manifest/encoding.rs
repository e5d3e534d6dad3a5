//! Turns the bytes of a file into the text that kubectl reads.

use std::io::{self, Read as _};
use std::sync::Arc;

use encoding_rs_io::DecodeReaderBytes;

/// Why kubectl can't read the bytes of a file. The message follows the file's name.
#[derive(Clone, Debug, thiserror::Error)]
pub(crate) enum EncodingError {
    #[error("is encrypted by git-crypt: run `git-crypt unlock` first, or leave the file out")]
    GitCrypt,
    #[error("is UTF-32, which kubectl can't read: save it as UTF-8")]
    Utf32,
    #[error("is UTF-16 without a byte order mark, which kubectl can't read: save it as UTF-8")]
    UnmarkedUtf16,
    #[error("can't be read as UTF-16: {0}")]
    InvalidUtf16(Arc<io::Error>),
}

/// Whether git-crypt has encrypted a file.
pub(crate) fn is_git_crypt(bytes: &[u8]) -> bool {
    bytes.starts_with(b"\0GITCRYPT\0")
}

/// Decodes UTF-16 after a byte order mark, and everything else as UTF-8. Invalid bytes become
/// U+FFFD.
pub(crate) fn decode(bytes: Vec<u8>) -> Result<String, EncodingError> {
    match bytes.as_slice() {
        bytes if is_git_crypt(bytes) => Err(EncodingError::GitCrypt),
        [0xff, 0xfe, 0, 0, ..] | [0, 0, 0xfe, 0xff, ..] => Err(EncodingError::Utf32),
        [1..=0x7f, 0, 1..=0x7f, 0, ..] | [0, 1..=0x7f, 0, 1..=0x7f, ..] => {
            Err(EncodingError::UnmarkedUtf16)
        }
        [0xff, 0xfe, ..] | [0xfe, 0xff, ..] => {
            let mut text = String::new();
            let read = DecodeReaderBytes::new(bytes.as_slice()).read_to_string(&mut text);
            read.map(|_| text).map_err(|error| EncodingError::InvalidUtf16(error.into()))
        }
        _ => Ok(String::from_utf8(bytes)
            .unwrap_or_else(|error| String::from_utf8_lossy(error.as_bytes()).into_owned())),
    }
}
