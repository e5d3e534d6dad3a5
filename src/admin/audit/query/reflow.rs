//! Turns a JSON array, or indented JSON, into one value per line, in bounded memory.

use std::io::{self, Read};

/// Whether a stream that begins like this is an array of objects, or has objects of several lines.
pub(super) fn is_needed(beginning: &[u8]) -> bool {
    let beginning = beginning.strip_prefix(super::item::BYTE_ORDER_MARK).unwrap_or(beginning);
    match beginning.trim_ascii_start() {
        [b'[', rest @ ..] => matches!(rest.trim_ascii_start(), [] | [b'{' | b']', ..]),
        [b'{', b'\r' | b'\n', ..] => true,
        _ => false,
    }
}

/// Reads JSON, and leaves out the outer array and the white space within objects.
#[derive(Debug)]
pub(super) struct Reflow<R> {
    input: R,
    /// Number of objects that are open.
    depth: usize,
    is_in_string: bool,
    is_escaped: bool,
}

impl<R> Reflow<R> {
    pub(super) fn new(input: R) -> Self {
        Self { input, depth: 0, is_in_string: false, is_escaped: false }
    }

    /// Returns the byte to write in place of `byte`, or `None` to drop it.
    fn convert(&mut self, byte: u8) -> Option<u8> {
        match (self.is_in_string, byte) {
            // A JSON string can't contain a line break, so this value was cut off. Start afresh.
            (true, b'\n') => {
                self.depth = 0;
                self.is_in_string = false;
                self.is_escaped = false;
            }
            (true, _) if self.is_escaped => self.is_escaped = false,
            (true, b'\\') => self.is_escaped = true,
            (_, b'"') => self.is_in_string = !self.is_in_string,
            (false, b'{') => self.depth += 1,
            (false, b'}') => self.depth = self.depth.saturating_sub(1),
            (false, b'[' | b']' | b',') if self.depth == 0 => return Some(b'\n'),
            (false, _) if self.depth > 0 && byte.is_ascii_whitespace() => return None,
            _ => {}
        }
        Some(byte)
    }
}

impl<R: Read> Read for Reflow<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        loop {
            let read = self.input.read(buffer)?;
            let kept: Vec<u8> =
                buffer.iter().take(read).filter_map(|byte| self.convert(*byte)).collect();
            // If all bytes were dropped, read on: returning 0 would mean the end of the input.
            if read == 0 || !kept.is_empty() {
                return kept.as_slice().read(buffer);
            }
        }
    }
}
