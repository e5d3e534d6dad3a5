//! Splits a JSON document that is too long for memory into the largest values that fit.

use std::mem;

/// JSON that is nested deeper isn't split. Each level reads the same bytes once more.
const DEPTH_MAX: usize = 32;

/// An object, an array or a string of the document.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum JsonPart {
    Whole(Vec<u8>),
    /// The beginning of a value that can't be split, or with which the document ends.
    Cut(Vec<u8>),
}

/// Takes a document in chunks, and returns the parts.
#[derive(Debug, Default)]
pub(super) struct JsonSplitter {
    current: Vec<u8>,
    /// Number of objects and arrays that are open in the present part.
    depth: usize,
    is_in_string: bool,
    is_escaped: bool,
    /// Whether the present part was already returned as cut, so its remaining bytes are skipped.
    is_skipping_rest: bool,
}

impl JsonSplitter {
    /// Adds bytes, and passes each completed part to `take`. No part is longer than `bytes_max`.
    pub(super) fn add(&mut self, bytes: &[u8], bytes_max: usize, take: &mut impl FnMut(JsonPart)) {
        // A stack of bytes that are read a second time, before any further input.
        let mut reread = Vec::new();
        let mut bytes = bytes.iter().copied();
        while let Some(byte) = reread.pop().or_else(|| bytes.next()) {
            let is_between_parts = !self.is_open() && !matches!(byte, b'{' | b'[' | b'"');
            if is_between_parts {
                continue;
            }

            self.track_nesting(byte);
            if self.is_skipping_rest {
                self.is_skipping_rest = self.is_open();
                continue;
            }

            self.current.push(byte);
            if !self.is_open() {
                take(JsonPart::Whole(mem::take(&mut self.current)));
            } else if self.current.len() >= bytes_max && (1..=DEPTH_MAX).contains(&self.depth) {
                // The value is read again without the opening bracket, so that each inner value
                // becomes a part.
                let too_long = mem::take(&mut self.current);
                reread.extend(too_long.into_iter().skip(1).rev());
                *self = Self::default();
            } else if self.current.len() >= bytes_max {
                // A string outside of any brackets, or nesting beyond `DEPTH_MAX`, isn't split.
                take(JsonPart::Cut(mem::take(&mut self.current)));
                self.is_skipping_rest = true;
            }
        }
    }

    /// Ends the document, and returns what is left.
    pub(super) fn end(self) -> JsonPart {
        JsonPart::Cut(self.current)
    }

    /// Whether a part has begun, and lacks its closing bracket or quotation mark.
    fn is_open(&self) -> bool {
        self.is_in_string || self.depth > 0
    }

    fn track_nesting(&mut self, byte: u8) {
        match byte {
            _ if self.is_escaped => self.is_escaped = false,
            b'\\' if self.is_in_string => self.is_escaped = true,
            b'"' => self.is_in_string = !self.is_in_string,
            b'{' | b'[' if !self.is_in_string => self.depth += 1,
            b'}' | b']' if !self.is_in_string => self.depth = self.depth.saturating_sub(1),
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn document_is_split_alike_for_any_chunk_size() {
        let document = br#"{"a":[{"b":"]\""},1,[2,[3]],"much too long to keep",{"c":4},{"d"#;
        let whole = |text: &str| JsonPart::Whole(text.into());
        let expected = [
            whole(r#""a""#),
            whole(r#"{"b":"]\""}"#),
            whole("[2,[3]]"),
            JsonPart::Cut(br#""much too lo"#.into()),
            whole(r#"{"c":4}"#),
            JsonPart::Cut(br#"{"d"#.into()),
        ];

        for size in 1..document.len() {
            let mut parts = JsonSplitter::default();
            let mut found = Vec::new();
            for chunk in document.chunks(size) {
                parts.add(chunk, 12, &mut |part| found.push(part));
            }

            found.push(parts.end());
            assert_eq!(found, expected, "{size}");
        }
    }
}
