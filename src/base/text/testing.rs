//! Encodes the files for tests that read what users give.

/// Returns a text as Windows PowerShell saves it: in UTF-16LE and in UTF-8, each with a byte order
/// mark and CRLF.
pub(crate) fn saved_by_powershell(text: &str) -> [Vec<u8>; 2] {
    let text = format!("\u{feff}{}", text.replace('\n', "\r\n"));
    [text.encode_utf16().flat_map(u16::to_le_bytes).collect(), text.into_bytes()]
}
