//! Undoes what log collectors do to a line: encoding, splitting, and moving the timestamp.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use jiff::Timestamp;
use memchr::memmem;
use serde_json::{Map, Value};

/// The keys under which collectors keep the text of a line.
const TEXT_KEYS: [&str; 6] = ["log", "line", "message", "@message", "textPayload", "stringValue"];
/// The keys under which collectors keep the time of a line. Some collectors move the record's own
/// time there.
const TIME_KEYS: [&str; 8] =
    ["time", "timestamp", "@timestamp", "date", "ts", "_time", "timeUnixNano", "TimeGenerated"];

/// How a JSON object begins in Base64: `{"` and a letter.
pub(super) const BASE64_OBJECT: &str = "eyJ";

/// An output stream of a container.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Stream {
    #[default]
    Stdout,
    Stderr,
}

impl Stream {
    fn from_name(name: &[u8]) -> Self {
        if name == b"stderr" { Self::Stderr } else { Self::Stdout }
    }
}

/// The metadata that a collector's layers give for a value.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Wrapping {
    pub(super) time: Option<Timestamp>,
    /// Whether the value is a line that a container wrote, or a piece of such a line.
    pub(super) is_line: bool,
    pub(super) stream: Stream,
    /// Whether the collector says that more follows.
    pub(super) is_partial: bool,
    /// How deeply the value is nested in texts: JSON in a string of other JSON is one layer deeper.
    pub(super) layers: usize,
}

impl Wrapping {
    /// Returns the wrapping of an object's values.
    pub(super) fn within(self, object: &Map<String, Value>) -> Self {
        let text = |key: &str| object.get(key)?.as_str();
        Self {
            time: TIME_KEYS.iter().find_map(|key| parse_time(object.get(*key)?)).or(self.time),
            is_line: false,
            stream: Stream::from_name(text("stream").unwrap_or_default().as_bytes()),
            // Collectors keep the CRI's tag under either key. `P` means partial, `F` full.
            is_partial: text("logtag") == Some("P") || text("_p") == Some("P"),
            layers: self.layers,
        }
    }

    /// Returns the wrapping of an array's item. Loki exports a line as `[TIME, LINE]`.
    pub(super) fn of_item(self, items: &[Value], index: usize) -> Self {
        match items.first().and_then(parse_time) {
            Some(time) => Self { time: Some(time), is_line: index == 1, ..self },
            None => self,
        }
    }

    /// Parses a line of a container log in the CRI format: the time, the stream, `P` or `F`, and
    /// the text.
    pub(super) fn strip_cri(self, line: &[u8]) -> Option<(&[u8], Self)> {
        let mut fields = line.splitn(4, |byte| *byte == b' ');
        // A first word with a quotation mark is the beginning of JSON, and no time.
        fields.next().filter(|time| !time.contains(&b'"'))?;
        let stream = fields.next().filter(|stream| matches!(*stream, b"stdout" | b"stderr"))?;
        let tag = fields.next().filter(|tag| matches!(*tag, b"P" | b"F"))?;
        let stream = Stream::from_name(stream);
        let wrapping = Self { is_line: true, stream, is_partial: tag == b"P", ..self };
        Some((fields.next().unwrap_or_default(), wrapping))
    }

    /// Returns the wrapping of the JSON in a text, which may begin with a time.
    pub(super) fn inside_text(self, text: &[u8]) -> Self {
        let word =
            text.split(u8::is_ascii_whitespace).next().and_then(|word| str::from_utf8(word).ok());
        let time = word.and_then(|word| word.parse().ok()).or(self.time);
        Self { time, is_line: false, layers: self.layers + 1, ..self }
    }

    /// Turns a record that a collector has parsed back into a line. A record without a valid time
    /// gets the collector's.
    pub(super) fn restore(self, record: &Map<String, Value>) -> String {
        let mut record = record.clone();
        let has_time = record
            .get("time")
            .and_then(Value::as_str)
            .is_some_and(|time| time.parse::<Timestamp>().is_ok());
        if let Some(time) = self.time
            && !has_time
        {
            record.insert("time".to_owned(), format!("{time:.3}").into());
        }

        record.values_mut().for_each(restore_integers);
        Value::Object(record).to_string()
    }
}

/// Returns the key under which an object has the text of a line.
pub(super) fn key_of_line(object: &Map<String, Value>) -> Option<&'static str> {
    TEXT_KEYS.into_iter().find(|key| object.get(*key).is_some_and(Value::is_string))
}

/// Whether a text has the words of a record, in any escaping or order.
pub(super) fn resembles_record(text: &[u8]) -> bool {
    /// `decision` in Base64, at each of the three possible offsets.
    const ENCODED_WORDS: [&str; 3] = ["ZGVjaXNpb2", "RlY2lzaW9u", "kZWNpc2lvb"];

    let has = |word: &str| memmem::find(text, word.as_bytes()).is_some();
    let has_any = |words: &[&str]| words.iter().any(|word| has(word));
    let has_keys = has("decision") && has("stage");
    let has_values = has_any(&["rejected", "warned"]) && has_any(&["CREATE", "UPDATE", "DELETE"]);
    has("durationMicros")
        || has_any(&ENCODED_WORDS)
        || ((has_keys || has_values) && has_any(&["validate", "mutate"]))
}

/// Whether a key may name a record's field with a user's text, which could pose as another record.
pub(super) fn has_users_text(key: &str) -> bool {
    let key = key.to_ascii_lowercase();
    ["manifest", "before", "violations", "warnings", "annotations"]
        .iter()
        .any(|field| key.contains(field))
}

/// Decodes a JSON object that is in Base64, or in a field of CSV.
pub(super) fn decode(text: &[u8]) -> Option<Vec<u8>> {
    if text.starts_with(BASE64_OBJECT.as_bytes()) {
        return BASE64_STANDARD.decode(text.trim_ascii_end()).ok();
    }

    // CSV doubles each quotation mark, so an object begins with `{""`.
    let field = text.get(memmem::find(text, br#"{"""#)?..)?;
    let is_json_with_empty_key = field.starts_with(br#"{"":"#);
    if is_json_with_empty_key {
        return None;
    }
    Some(String::from_utf8_lossy(field).replace("\"\"", "\"").into_bytes())
}

/// Parses RFC 3339, or a number of seconds, milliseconds, microseconds or nanoseconds since 1970.
fn parse_time(value: &Value) -> Option<Timestamp> {
    let text = match value {
        Value::String(text) => text.clone(),
        Value::Number(number) => number.to_string(),
        _ => return None,
    };

    // From 2001 to 2286, the seconds have ten digits, and each finer unit has three more.
    let (whole, fraction) = text.split_once('.').unwrap_or((&text, ""));
    let is_unix_time =
        matches!(whole.len(), 10 | 13 | 16 | 19) && whole.bytes().all(|byte| byte.is_ascii_digit());
    if !is_unix_time {
        return text.parse().ok();
    }

    // Whatever the unit, the digits are nanoseconds once they are padded with zeros or cut to 19.
    let nanoseconds = format!("{:0<19.19}", [whole, fraction].concat());
    Timestamp::from_nanosecond(nanoseconds.parse().ok()?).ok()
}

/// Turns `422.0` into `422`. Collectors that keep objects as Protocol Buffers have only
/// floating-point numbers.
fn restore_integers(value: &mut Value) {
    match value {
        Value::Number(number) if number.is_f64() => {
            if let Some(whole) =
                number.to_string().strip_suffix(".0").and_then(|text| text.parse().ok())
            {
                *number = whole;
            }
        }
        Value::Array(items) => items.iter_mut().for_each(restore_integers),
        Value::Object(fields) => fields.values_mut().for_each(restore_integers),
        _ => {}
    }
}
