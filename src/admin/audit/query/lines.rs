//! Reads the lines of a log one after the other, in bounded memory.

use std::io::{self, BufRead};
use std::mem;

use crate::webhook::audit::RECORD_BYTES;

/// Length of the longest line that is read: the longest that the server writes, with its newline.
pub(crate) const LINE_MAX: usize = RECORD_BYTES + 1;

/// The text between two newlines.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Line {
    /// A line, without its newline.
    Whole(Vec<u8>),
    /// A line that is too long to be read; contains its length in bytes.
    TooLong(u64),
}

/// What was read next.
#[derive(Debug)]
pub(super) enum ReadStep {
    Line(Line),
    /// Bytes of a line that is too long.
    Chunk(Vec<u8>),
    /// The current end of the input.
    End,
}

/// Reads lines from a stream. Keeps a last line without a newline, because the rest may follow
/// while the file is being written.
#[derive(Debug)]
pub(crate) struct Lines<R> {
    input: R,
    unfinished: Vec<u8>,
    /// Length of the unfinished line, including bytes that aren't kept.
    unfinished_length: u64,
    /// Number of the line that was read last, from 1.
    number: u64,
    /// Total bytes of all whole lines so far.
    whole_bytes: u64,
}

impl<R: BufRead> Lines<R> {
    /// Creates a reader for the lines of `input`.
    pub(crate) fn new(input: R) -> Self {
        Self { input, unfinished: Vec::new(), unfinished_length: 0, number: 0, whole_bytes: 0 }
    }

    /// Reads the next line that has its newline. Before a line that is too long, returns its bytes
    /// in chunks.
    pub(super) fn next_step(&mut self) -> io::Result<ReadStep> {
        loop {
            let available = match self.input.fill_buf() {
                Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
                result => result?,
            };

            if available.is_empty() {
                return Ok(ReadStep::End);
            }

            let newline = memchr::memchr(b'\n', available);
            let piece = available.get(..newline.unwrap_or(available.len())).unwrap_or_default();
            let used = piece.len();
            self.unfinished.extend_from_slice(piece);
            self.unfinished_length += used as u64;

            // Return the bytes of a long line, but leave its newline in the input. A later call
            // then finds nothing before the newline, and returns `Line::TooLong` below.
            if self.unfinished_length > LINE_MAX as u64 && used > 0 {
                self.input.consume(used);
                return Ok(ReadStep::Chunk(mem::take(&mut self.unfinished)));
            }

            self.input.consume(used + usize::from(newline.is_some()));
            if newline.is_some() {
                self.whole_bytes += self.unfinished_length + 1;
                return Ok(ReadStep::Line(self.take_line()));
            }
        }
    }

    /// Returns the next bytes that are available, and consumes nothing.
    pub(crate) fn peek(&mut self) -> io::Result<&[u8]> {
        while let Err(error) = self.input.fill_buf() {
            if error.kind() != io::ErrorKind::Interrupted {
                return Err(error);
            }
        }
        self.input.fill_buf()
    }

    /// Returns the input. Call this before the first line is read.
    pub(super) fn into_input(self) -> R {
        self.input
    }

    /// Returns the unfinished last line. Call this when no more input will come.
    pub(crate) fn rest(&mut self) -> Option<Line> {
        (self.unfinished_length > 0).then(|| self.take_line())
    }

    /// Returns the last line before its newline has arrived, if `is_complete` accepts it.
    /// [`Lines::number`] counts the line only when that newline arrives.
    pub(super) fn take_early(&mut self, is_complete: fn(&[u8]) -> bool) -> Option<Line> {
        let is_too_long = self.unfinished.len() as u64 != self.unfinished_length;
        if is_too_long || !is_complete(&self.unfinished) {
            return None;
        }
        self.whole_bytes += mem::take(&mut self.unfinished_length);
        Some(Line::Whole(mem::take(&mut self.unfinished)))
    }

    /// Discards the unfinished line and continues at offset `byte`, which is the end of a whole
    /// line or 0.
    pub(crate) fn restart_at(&mut self, byte: u64) {
        self.unfinished.clear();
        self.unfinished_length = 0;
        self.whole_bytes = byte;
        if byte == 0 {
            self.number = 0;
        }
    }

    /// Returns the number of the line that was read last, from 1.
    pub(crate) fn number(&self) -> u64 {
        self.number
    }

    /// Returns the offset at which the last whole line ends.
    pub(crate) fn whole_bytes(&self) -> u64 {
        self.whole_bytes
    }

    /// Returns the number of bytes that were read, including the unfinished line.
    pub(crate) fn bytes_read(&self) -> u64 {
        self.whole_bytes + self.unfinished_length
    }

    fn take_line(&mut self) -> Line {
        self.number += 1;
        let line = mem::take(&mut self.unfinished);
        let length = mem::take(&mut self.unfinished_length);
        if line.len() as u64 == length { Line::Whole(line) } else { Line::TooLong(length) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::{BufReader, Read};

    fn next_whole(lines: &mut Lines<impl BufRead>) -> Option<Line> {
        loop {
            match lines.next_step().unwrap() {
                ReadStep::Line(line) => return Some(line),
                ReadStep::Chunk(_) => {}
                ReadStep::End => return None,
            }
        }
    }

    fn all(input: impl Read, buffer: usize) -> Vec<Line> {
        let mut lines = Lines::new(BufReader::with_capacity(buffer, input));
        let mut found = Vec::new();
        while let Some(line) = next_whole(&mut lines) {
            found.push(line);
        }

        found.extend(lines.rest());
        found
    }

    fn whole(text: &str) -> Line {
        Line::Whole(text.into())
    }

    #[test]
    fn lines_are_the_same_for_any_buffer_size() {
        for buffer in [1, 2, 3, 100] {
            assert_eq!(all("ab\n\ncd".as_bytes(), buffer), [whole("ab"), whole(""), whole("cd")]);
            assert_eq!(all("ab\n".as_bytes(), buffer), [whole("ab")]);
            assert!(all("".as_bytes(), buffer).is_empty());
        }
    }

    #[test]
    fn too_long_line_is_measured_but_not_kept() {
        let length = 3 * LINE_MAX as u64;
        let input = io::repeat(b'x').take(length).chain("\nshort\n".as_bytes());
        let mut lines = Lines::new(BufReader::new(input));
        assert_eq!(next_whole(&mut lines), Some(Line::TooLong(length)));
        assert!(lines.unfinished.capacity() <= 2 * LINE_MAX);
        assert_eq!(next_whole(&mut lines), Some(whole("short")));
        assert_eq!(lines.number(), 2);
        assert_eq!((lines.whole_bytes(), lines.bytes_read()), (length + 7, length + 7));
    }

    #[test]
    fn longest_allowed_line_is_read() {
        let line = "x".repeat(LINE_MAX - 1);
        assert_eq!(all(format!("{line}\n").as_bytes(), 1 << 16), [whole(&line)]);
    }
}
