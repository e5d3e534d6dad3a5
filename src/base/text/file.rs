//! Reads the text files that users give, also as Windows PowerShell saves them.

use std::fs::File;
use std::io::{self, Read as _};
use std::mem;
use std::path::Path;

use zeroize::Zeroizing;

/// Maximum size of a file in bytes. A Secret has at most 1 MiB, and all public CAs take less.
const SIZE_MAX: u64 = 16 * 1024 * 1024;

/// The text of a file in UTF-8, or in UTF-16 with a byte order mark, without that mark. The text
/// may be a secret, so no copy stays in freed memory.
pub(crate) struct FileText {
    text: Zeroizing<String>,
    has_invalid_bytes: bool,
}

impl FileText {
    /// Reads and decodes a file.
    pub(crate) fn read(path: &Path) -> io::Result<Self> {
        let file = File::open(path)?;
        // Allocate once: a buffer that grows would leave copies of the text in freed memory.
        let size = usize::try_from(file.metadata()?.len().min(SIZE_MAX)).unwrap_or_default();
        let mut bytes = Zeroizing::new(Vec::with_capacity(size));
        if file.take(SIZE_MAX + 1).read_to_end(&mut bytes)? as u64 > SIZE_MAX {
            let why = format!("the file is larger than {} MiB", SIZE_MAX >> 20);
            return Err(io::Error::new(io::ErrorKind::FileTooLarge, why));
        }
        Ok(Self::decode(&bytes))
    }

    /// Reads a file with certificates or keys in PEM.
    pub(crate) fn read_pem(path: &Path) -> io::Result<Vec<u8>> {
        Ok(Self::read(path)?.into_pem())
    }

    /// Returns the text without tabs and byte order marks, for rustls' PEM parser. Unlike Go's,
    /// that parser accepts no tab at the end of a line.
    pub(crate) fn into_pem(mut self) -> Vec<u8> {
        self.text.retain(|character| character != '\t');
        self.without_inner_marks().lossy().into_bytes()
    }

    /// Decodes the content of a file.
    pub(crate) fn decode(bytes: &[u8]) -> Self {
        // `decode` switches to UTF-16 if the bytes begin with its byte order mark.
        let (text, _, has_invalid_bytes) = encoding_rs::UTF_8.decode(bytes);
        Self { text: Zeroizing::new(text.into_owned()), has_invalid_bytes }
    }

    /// Removes the byte order marks within the text. `cat` leaves them if it joins certificates or
    /// keys from several files.
    pub(crate) fn without_inner_marks(mut self) -> Self {
        self.text.retain(|character| character != '\u{feff}');
        self
    }

    /// Returns the text, or fails if a byte is invalid. A password with a replaced byte would be
    /// another password.
    pub(crate) fn exact(self) -> io::Result<String> {
        if self.has_invalid_bytes {
            let why = "the text isn't UTF-8, or UTF-16 with a byte order mark: save it as UTF-8";
            return Err(io::Error::new(io::ErrorKind::InvalidData, why));
        }
        Ok(self.lossy())
    }

    /// Returns the text with U+FFFD for invalid bytes. That is what kubectl makes of a manifest,
    /// and PEM allows any bytes between its sections.
    pub(crate) fn lossy(mut self) -> String {
        mem::take(&mut *self.text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::text::testing::saved_by_powershell;

    #[test]
    fn byte_order_mark_chooses_the_encoding() {
        for bytes in saved_by_powershell("größe\n") {
            assert_eq!(FileText::decode(&bytes).exact().unwrap(), "größe\r\n");
        }
        assert_eq!(FileText::decode(b"\xfe\xff\0a").exact().unwrap(), "a");
        assert_eq!(FileText::decode("ä\u{fffd}".as_bytes()).exact().unwrap(), "ä\u{fffd}");
    }

    #[test]
    fn endless_file_is_rejected() {
        let error = FileText::read_pem(Path::new("/dev/zero")).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::FileTooLarge);
    }

    #[test]
    fn invalid_bytes_are_replaced_only_on_request() {
        for bytes in [&b"a\xfc"[..], b"\xff\xfea\0b", b"\xff\xfea\0\0\xd8"] {
            assert!(FileText::decode(bytes).exact().is_err(), "{bytes:?}");
            assert_eq!(FileText::decode(bytes).lossy(), "a\u{fffd}", "{bytes:?}");
        }
    }
}
