//! Finds records in the lines that log collectors return: inside their own objects, and split into pieces.

use std::collections::{BTreeMap, VecDeque};

use serde_json::{Map, Value};

use super::item::{BEGINNING, Recorded, Why};
use super::lines::{LINE_MAX, Line};

/// A line of this length, in bytes, may be the first piece of a longer one. Docker and containerd split at 16 KiB.
const PIECE_MIN: usize = 16_000;
/// The keys under which collectors keep the text of a line.
const TEXTS: [&str; 4] = ["log", "line", "message", "textPayload"];
/// The keys under which collectors keep its time. Some move the record's own there.
const TIMES: [&str; 3] = ["timestamp", "@timestamp", "time"];

/// A record, or the number of a line that is none and the reason.
pub(super) type Found = Result<Recorded, (u64, Why)>;

/// Takes lines, and returns what is in them.
#[derive(Debug, Default)]
pub(super) struct Collected {
    /// The beginning of a split line with its number, by whether it is from standard error: the pieces of the two streams
    /// can alternate.
    begun: BTreeMap<bool, (u64, Vec<u8>)>,
    found: VecDeque<Found>,
    /// Number of texts in the last line that have only the beginning of a record.
    cut: usize,
    /// Whether a line was from the server's own log.
    pub(super) has_server_log: bool,
}

/// The text that a container wrote, or a piece of it.
struct Piece {
    text: Vec<u8>,
    is_stderr: bool,
    /// Whether the collector says that more follows.
    is_partial: bool,
}

impl Collected {
    /// Returns the next record or skipped line.
    pub(super) fn take(&mut self) -> Option<Found> {
        self.found.pop_front()
    }

    /// Adds the line with a number.
    pub(super) fn add(&mut self, number: u64, line: Line) {
        let Line::Whole(line) = line else { return self.push(number, Recorded::read(line), false) };
        // A blank line may have a byte order mark.
        let is_blank = line.trim_ascii().len() < BEGINNING.len();
        let why = match Recorded::read(Line::Whole(line.clone())) {
            Err(why) => why,
            read => return self.push(number, read, !is_blank),
        };
        let wrapper = line.iter().position(|byte| *byte == b'{').and_then(|at| line.get(at..));
        let wrapper = wrapper.and_then(|json| serde_json::from_slice::<Map<String, Value>>(json).ok());
        let (records, had_server_log) = (self.found.len(), std::mem::take(&mut self.has_server_log));
        if let Some(wrapper) = &wrapper {
            self.search(wrapper, None);
        }
        let is_understood = self.found.len() > records || self.has_server_log;
        self.has_server_log |= had_server_log;
        let cut = std::mem::take(&mut self.cut);
        if is_understood {
            self.found.extend((0..cut).map(|_| Err((number, Why::Torn))));
        } else {
            let piece = Piece::of_cri(&line).or_else(|| Piece::of_wrapper(wrapper.as_ref()?));
            let piece = piece.unwrap_or(Piece { text: line, is_stderr: false, is_partial: false });
            self.join(number, piece, why);
        }
    }

    /// Ends a file: what is still incomplete is torn.
    pub(super) fn end(&mut self) {
        let begun = std::mem::take(&mut self.begun);
        self.found.extend(begun.into_values().map(|(number, _)| Err((number, Why::Torn))));
    }

    fn push(&mut self, number: u64, read: Result<Option<Recorded>, Why>, has_text: bool) {
        match read {
            Ok(Some(recorded)) => {
                // Records are on standard output, so the one before this will never be complete.
                self.found.extend(self.begun.remove(&false).map(|(first, _)| Err((first, Why::Torn))));
                self.found.push_back(Ok(recorded));
            }
            Ok(None) => self.has_server_log |= has_text,
            Err(why) => self.found.push_back(Err((number, why))),
        }
    }

    /// Adds a piece to those before it. `why` is the reason that its line is no record by itself.
    fn join(&mut self, number: u64, Piece { text, is_stderr, is_partial }: Piece, why: Why) {
        let may_continue = is_partial || text.len() >= PIECE_MIN;
        let begun = match self.begun.remove(&is_stderr) {
            Some((first, _)) if text.starts_with(BEGINNING) => {
                self.found.push_back(Err((first, Why::Torn)));
                None
            }
            begun => begun,
        };
        let is_first = begun.is_none();
        let (first, mut whole) = begun.unwrap_or_else(|| (number, Vec::new()));
        whole.extend(text);
        match Recorded::read(Line::Whole(whole.trim_ascii_end().to_vec())) {
            // A piece can end within a number or an escape, which the parser doesn't call torn.
            Err(Why::Torn | Why::NotJson)
                if may_continue && whole.len() < LINE_MAX && whole.starts_with(b"{") =>
            {
                self.begun.insert(is_stderr, (first, whole));
            }
            Err(Why::Torn) if whole.starts_with(BEGINNING) => self.push(first, Err(Why::Torn), true),
            Err(_) if is_first => self.push(first, Err(why), true),
            read => self.push(first, read, !whole.trim_ascii().is_empty()),
        }
    }

    /// Looks for records anywhere in a collector's object. `time` is that of the object around it.
    fn search(&mut self, object: &Map<String, Value>, time: Option<&Value>) {
        let time = TIMES.iter().find_map(|key| object.get(*key)).or(time);
        if object.contains_key("decision") && object.contains_key("stage") {
            let mut record = object.clone();
            record.entry("time").or_insert_with(|| time.cloned().unwrap_or_default());
            record.values_mut().for_each(restore_integers);
            self.add_if_known(&Value::Object(record).to_string());
        } else if object.contains_key("target") && object.contains_key("level") {
            let target = object.get("target").and_then(Value::as_str);
            self.has_server_log |= target.is_some_and(|target| target.starts_with(env!("CARGO_CRATE_NAME")));
        } else {
            object.values().for_each(|value| self.search_value(value, time));
        }
    }

    fn search_value(&mut self, value: &Value, time: Option<&Value>) {
        match value {
            Value::Object(object) => self.search(object, time),
            Value::Array(items) => items.iter().for_each(|item| self.search_value(item, time)),
            Value::String(text) if text.contains('{') => self.add_if_known(text.trim()),
            _ => {}
        }
    }

    fn add_if_known(&mut self, text: &str) {
        match (Recorded::read(Line::Whole(text.into())), self.found.back()) {
            // Some collectors keep a line twice: as it came, and as they have parsed it.
            (Ok(Some(recorded)), Some(Ok(last))) if recorded.entry == last.entry => {}
            (read @ Ok(_), _) => self.push(0, read, true),
            (Err(_), _) => {
                self.cut += usize::from(memchr::memmem::find(text.as_bytes(), BEGINNING).is_some());
            }
        }
    }
}

/// Turns `422.0` into `422`. Collectors that keep objects as Protocol Buffers have only floating-point numbers.
fn restore_integers(value: &mut Value) {
    match value {
        Value::Number(number) if number.is_f64() => {
            if let Some(whole) = number.to_string().strip_suffix(".0").and_then(|text| text.parse().ok()) {
                *number = whole;
            }
        }
        Value::Array(items) => items.iter_mut().for_each(restore_integers),
        Value::Object(fields) => fields.values_mut().for_each(restore_integers),
        _ => {}
    }
}

impl Piece {
    /// Parses a line of a container log as a kubelet keeps it: the time, the stream, `P` or `F`, and the text.
    fn of_cri(line: &[u8]) -> Option<Self> {
        let mut fields = line.splitn(4, |byte| *byte == b' ').skip(1);
        let (stream, tag) = (fields.next()?, fields.next()?);
        let is_cri = matches!(stream, b"stdout" | b"stderr") && matches!(tag, b"P" | b"F");
        let text = fields.next().unwrap_or_default().to_vec();
        is_cri.then_some(Self { text, is_stderr: stream == b"stderr", is_partial: tag == b"P" })
    }

    fn of_wrapper(wrapper: &Map<String, Value>) -> Option<Self> {
        let text = |key: &str| wrapper.get(key)?.as_str();
        Some(Self {
            text: TEXTS.into_iter().find_map(text)?.into(),
            is_stderr: text("stream") == Some("stderr"),
            is_partial: text("logtag") == Some("P") || text("_p") == Some("P"),
        })
    }
}
