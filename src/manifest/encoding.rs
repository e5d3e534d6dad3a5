//! Turns the bytes of a file into the text that kubectl reads.

use std::io::Read as _;

use encoding_rs_io::DecodeReaderBytes;

/// Whether git-crypt has encrypted a file.
pub(crate) fn is_git_crypt(bytes: &[u8]) -> bool {
    bytes.starts_with(b"\0GITCRYPT\0")
}

/// Decodes UTF-16 after a byte order mark, and everything else as UTF-8. Invalid bytes become U+FFFD. The error names an
/// encoding that kubectl can't read.
pub(crate) fn decode(bytes: Vec<u8>) -> Result<String, String> {
    let unreadable = |what: &str| Err(format!("is {what}, which kubectl can't read: save it as UTF-8"));
    match bytes.as_slice() {
        bytes if is_git_crypt(bytes) => {
            Err("is encrypted by git-crypt: run `git-crypt unlock` first, or leave the file out".to_owned())
        }
        [0xff, 0xfe, 0, 0, ..] | [0, 0, 0xfe, 0xff, ..] => unreadable("UTF-32"),
        [1..=0x7f, 0, 1..=0x7f, 0, ..] | [0, 1..=0x7f, 0, 1..=0x7f, ..] => {
            unreadable("UTF-16 without a byte order mark")
        }
        [0xff, 0xfe, ..] | [0xfe, 0xff, ..] => {
            let mut text = String::new();
            let read = DecodeReaderBytes::new(bytes.as_slice()).read_to_string(&mut text);
            read.map(|_| text).map_err(|error| format!("can't be read as UTF-16: {error}"))
        }
        _ => Ok(String::from_utf8(bytes)
            .unwrap_or_else(|error| String::from_utf8_lossy(error.as_bytes()).into_owned())),
    }
}
