//! Finds records in the lines that log collectors return: inside any layers of JSON and text, and
//! split into pieces.
//!
//! Each search returns whether its input was *handled*, as `true` or `Ok`. That is so if the input
//! had a record, a line of the server's own log, or a piece of a split line. It is also so if the
//! input resembles a record, and was *reported*: queued as a skipped line, and counted as
//! unreadable. A line that isn't handled is queued as skipped too, but isn't counted.

use std::collections::{BTreeMap, VecDeque};
use std::mem;

use serde_json::{Map, Value};

use super::embedded::{is_beginning, next_value, parse_rest};
use super::entry::Entry;
use super::item::{LineError, RECORD_PREFIX, Recorded};
use super::lines::{LINE_MAX, Line};
use super::parts::{JsonPart, JsonSplitter};
use super::wrapping::{
    BASE64_OBJECT, Stream, Wrapping, decode, has_users_text, key_of_line, resembles_record,
};

/// A line of this length, in bytes, may be the first piece of a longer line. Docker and containerd
/// split at 16 KiB.
const PIECE_MIN: usize = 16_000;
/// Maximum nesting depth of texts within texts. Every layer is in memory.
const LAYERS_MAX: usize = 8;

/// A record, or the number of a skipped line and the reason.
pub(super) type RecordOrSkip = Result<Recorded, (u64, LineError)>;

/// Takes lines, and returns the records that the lines contain.
#[derive(Debug, Default)]
pub(super) struct RecordExtractor {
    /// Number of the present line.
    line_number: u64,
    /// For each stream's split line: the line number of its first piece, and its bytes so far. The
    /// pieces of the two streams can alternate.
    split_lines: BTreeMap<Stream, (u64, Vec<u8>)>,
    /// The line that is too long for memory.
    long_line: JsonSplitter,
    /// Whether a part of `long_line` was handled.
    is_long_line_handled: bool,
    found: VecDeque<RecordOrSkip>,
    /// Whether a line was from the server's own log.
    pub(super) has_server_log: bool,
    /// Number of records that can't be read.
    pub(super) unreadable: u64,
}

impl RecordExtractor {
    /// Returns the next record or skipped line.
    pub(super) fn take(&mut self) -> Option<RecordOrSkip> {
        self.found.pop_front()
    }

    /// Adds the line with a number.
    pub(super) fn add(&mut self, number: u64, line: Line) {
        self.line_number = number;
        let searched = match line {
            Line::Whole(line) => {
                self.search_text(&line, Wrapping { is_line: true, ..Wrapping::default() })
            }
            Line::TooLong(bytes) => {
                let rest = mem::take(&mut self.long_line).end();
                self.search_part(rest, LineError::Torn);
                if mem::take(&mut self.is_long_line_handled) {
                    Ok(())
                } else {
                    Err(LineError::TooLong(bytes))
                }
            }
        };

        if let Err(why) = searched {
            self.found.push_back(Err((number, why)));
        }
    }

    /// Adds bytes of a line that is too long for memory.
    pub(super) fn add_chunk(&mut self, number: u64, chunk: &[u8]) {
        self.line_number = number;
        let mut parts = mem::take(&mut self.long_line);
        parts.add(chunk, LINE_MAX, &mut |part| {
            self.search_part(part, LineError::TooLong(LINE_MAX as u64));
        });
        self.long_line = parts;
    }

    /// Ends a file, and reports each split line that still lacks its last piece.
    pub(super) fn end(&mut self) {
        self.abandon_split_line(Stream::Stdout);
        self.abandon_split_line(Stream::Stderr);
    }

    /// Searches a part of `long_line`. `why_cut` is reported for a record that is cut off.
    fn search_part(&mut self, part: JsonPart, why_cut: LineError) {
        let searched = match part {
            JsonPart::Whole(json) => self.search_text(&json, Wrapping::default()),
            JsonPart::Cut(beginning) => self.report_if_record(&beginning, why_cut),
        };
        self.is_long_line_handled |= searched.is_ok();
    }

    /// Searches a line, or a string in a collector's JSON. Tries in turn: a plain record, a
    /// collector's JSON, a piece of a split line, Base64 or CSV, and JSON between other text.
    fn search_text(&mut self, text: &[u8], wrapping: Wrapping) -> Result<(), LineError> {
        let Err(why) = self.read_record(text) else { return Ok(()) };
        if wrapping.layers >= LAYERS_MAX {
            return self.report_if_record(text, why);
        }

        let inner = wrapping.inside_text(text);
        let (text, wrapping) = wrapping.strip_cri(text).unwrap_or((text, wrapping));
        if let Some(json) = parse_rest(text) {
            return if self.search_value(&json, inner) {
                Ok(())
            } else {
                self.report_if_record(text, why)
            };
        }
        if wrapping.is_line && self.join_piece(text, wrapping) {
            return Ok(());
        }
        if let Some(decoded) = decode(text)
            && self.search_text(&decoded, inner).is_ok()
        {
            return Ok(());
        }

        if self.search_embedded(text, inner) || text.trim_ascii().is_empty() {
            Ok(())
        } else {
            self.report_if_record(text, why)
        }
    }

    /// Searches the JSON between other text.
    fn search_embedded(&mut self, text: &[u8], wrapping: Wrapping) -> bool {
        let mut is_handled = false;
        for line in text.split(|byte| *byte == b'\n') {
            let mut rest = line;
            while let Some((value, after)) = next_value(rest) {
                is_handled |= self.search_value(&value, wrapping);
                rest = after;
            }

            // If `rest` is the whole text, the caller reports it.
            if rest.len() < text.len() {
                is_handled |= self.report_if_record(rest, LineError::Torn).is_ok();
            }
        }

        is_handled
    }

    fn search_value(&mut self, value: &Value, wrapping: Wrapping) -> bool {
        match value {
            Value::Object(object) => self.search_object(object, wrapping.within(object)),
            Value::Array(items) => {
                let mut is_handled = false;
                for (index, item) in items.iter().enumerate() {
                    is_handled |= self.search_value(item, wrapping.of_item(items, index))
                        || self.report_if_reshaped(item);
                }
                is_handled || self.report_if_reshaped(value)
            }
            // An empty string must not make the object around it count as handled. It matters only
            // as the last piece of a split line.
            Value::String(text) if text.is_empty() && self.split_lines.is_empty() => false,
            Value::String(text)
                if wrapping.is_line || text.contains('{') || text.starts_with(BASE64_OBJECT) =>
            {
                self.search_text(text.trim_end_matches(['\r', '\n']).as_bytes(), wrapping).is_ok()
            }
            _ => false,
        }
    }

    fn search_object(&mut self, object: &Map<String, Value>, wrapping: Wrapping) -> bool {
        let mut record_error = None;
        let has_record_keys = object.contains_key("decision") && object.contains_key("stage");
        if has_record_keys {
            let Err(why) = self.read_record(wrapping.restore(object).as_bytes()) else {
                return true;
            };
            // Search on: a collector that extracts some fields may keep the whole line next to
            // those fields.
            record_error = Some(why);
        }

        let target = object.get("target").and_then(Value::as_str).unwrap_or_default();
        let is_server_log =
            target.starts_with(env!("CARGO_CRATE_NAME")) && object.contains_key("level");
        if is_server_log {
            self.has_server_log = true;
            return true;
        }

        let key_of_line = key_of_line(object);
        let mut is_handled = false;
        for (key, value) in object.iter().filter(|(key, _)| !has_users_text(key)) {
            is_handled |= self
                .search_value(value, Wrapping { is_line: key_of_line == Some(key), ..wrapping });
        }

        match record_error {
            Some(why) if !is_handled => {
                self.report(self.line_number, why);
                true
            }
            _ => is_handled,
        }
    }

    /// Keeps a text that is a piece of a split line, and reads the line after the last piece.
    /// Returns whether the text is such a piece.
    fn join_piece(&mut self, text: &[u8], wrapping: Wrapping) -> bool {
        let may_continue = wrapping.is_partial || text.len() >= PIECE_MIN;
        if text.starts_with(RECORD_PREFIX) {
            self.abandon_split_line(wrapping.stream);
        }

        let (first_number, mut whole) = match self.split_lines.remove(&wrapping.stream) {
            Some(begun) => begun,
            None if may_continue && is_beginning(text) => (self.line_number, Vec::new()),
            None => return false,
        };
        whole.extend(text);

        match self.read_record(whole.trim_ascii_end()) {
            Ok(()) => {}
            Err(LineError::Torn | LineError::NotJson) if may_continue && whole.len() < LINE_MAX => {
                self.split_lines.insert(wrapping.stream, (first_number, whole));
            }
            Err(why) => self.report(first_number, why),
        }
        true
    }

    /// Reports the split line of a stream as torn, if there is one.
    fn abandon_split_line(&mut self, stream: Stream) {
        if let Some((first_number, _)) = self.split_lines.remove(&stream) {
            self.report(first_number, LineError::Torn);
        }
    }

    /// Accepts a text that is a record, a line of the server's own log, or blank.
    fn read_record(&mut self, text: &[u8]) -> Result<(), LineError> {
        match (Recorded::read(Line::Whole(text.to_vec()))?, self.found.back()) {
            // Some collectors keep a line twice: as text, and parsed.
            (Some(recorded), Some(Ok(last))) if is_same_review(&recorded.entry, &last.entry) => {}
            (Some(recorded), _) => {
                // Records are on standard output, so a split record before this one will never be
                // complete.
                self.abandon_split_line(Stream::Stdout);
                self.found.push_back(Ok(recorded));
            }
            (None, _) => {
                // The text is blank, or from the server's own log. `is_empty` can't tell which,
                // since a blank line may have a byte order mark.
                let is_blank = text.trim_ascii().len() < RECORD_PREFIX.len();
                self.has_server_log |= !is_blank;
            }
        }
        Ok(())
    }

    /// Reports a value that has a record's words, but not its structure. Returns whether it did.
    fn report_if_reshaped(&mut self, value: &Value) -> bool {
        let why = LineError::NotRecord(
            "a collector has rearranged its fields: export the original lines".to_owned(),
        );
        self.report_if_record(value.to_string().as_bytes(), why).is_ok()
    }

    /// Reports a text that resembles a record. For any other text, returns `why` to the caller.
    fn report_if_record(&mut self, text: &[u8], why: LineError) -> Result<(), LineError> {
        let is_record =
            resembles_record(text) || (why == LineError::Torn && text.starts_with(RECORD_PREFIX));
        if !is_record {
            return Err(why);
        }
        self.report(self.line_number, why);
        Ok(())
    }

    /// Queues a line as skipped, and counts it as an unreadable record.
    fn report(&mut self, number: u64, why: LineError) {
        self.unreadable += 1;
        self.found.push_back(Err((number, why)));
    }
}

/// Whether two records differ at most in their time, which a collector may have replaced with the
/// time of collection.
fn is_same_review(one: &Entry, other: &Entry) -> bool {
    one.uid == other.uid && *one == Entry { time: one.time.clone(), ..other.clone() }
}
