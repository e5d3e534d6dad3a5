//! A line of a log: a record, or something else that is skipped and reported.

use std::borrow::Cow;

use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::Value;

use crate::base::text::{escaped, shortened};
use crate::base::util::tree::parse_value;
use crate::webhook::audit::RecordedLevels;
use crate::webhook::audit::{earlier, evident};

use super::entry::{Entry, Evidence};
use super::lines::Line;

/// Maximum length of a parser's error when shown, because the error quotes the input.
const SHOWN_LENGTH_MAX: usize = 160;

/// The byte order mark that some programs write before a text. If several files are
/// concatenated, each may begin with one.
pub(super) const BYTE_ORDER_MARK: &[u8] = b"\xef\xbb\xbf";

/// The first bytes of every record that the server writes.
pub(super) const RECORD_PREFIX: &[u8] = br#"{"time":"#;

/// A record, with its line in the log.
#[derive(Clone, Debug)]
pub(crate) struct Recorded {
    /// The parsed record.
    pub entry: Entry,
    /// How many equal records precede this one in a server's file. The number keeps a repeated
    /// call from being dropped as a copy: see `EqualCalls`.
    pub(super) equal_calls: usize,
    line: Vec<u8>,
    /// The text that a log collector has put before the record.
    prefix: String,
}

/// A line that isn't a record.
#[derive(Debug, thiserror::Error)]
#[error("{}:{line}: {why}", escaped(.file))]
pub(crate) struct SkippedLineError {
    /// The file's path; `-` for standard input.
    pub file: String,
    /// The line's number in the file, from 1.
    pub line: u64,
    /// Why the line isn't a record.
    pub why: LineError,
}

/// Why a line isn't a record.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum LineError {
    /// The line is longer than any record; contains its length in bytes.
    #[error("{0} bytes long, which no record is")]
    TooLong(u64),
    /// The line was cut off in the middle of a record.
    #[error("torn: it ends in the middle of a record")]
    Torn,
    /// The line isn't JSON.
    #[error("not JSON")]
    NotJson,
    /// The line is JSON but not a valid record; contains the parser's error.
    #[error("not a record: {0}")]
    NotRecord(String),
}

impl Recorded {
    fn new(entry: Entry, line: Vec<u8>, prefix: String) -> Self {
        Self { entry, equal_calls: 0, line, prefix }
    }

    /// Reads the record in a line, even after other text: log collectors put the pod or the time
    /// before each line. Returns `None` if the line is blank, or belongs to the server's own log,
    /// which a container's log collector mixes in.
    pub(crate) fn read(line: Line) -> Result<Option<Self>, LineError> {
        let mut line = match line {
            Line::TooLong(bytes) => return Err(LineError::TooLong(bytes)),
            Line::Whole(line) => line,
        };

        if line.starts_with(BYTE_ORDER_MARK) {
            line.drain(..BYTE_ORDER_MARK.len());
        }

        if line.iter().all(u8::is_ascii_whitespace) {
            return Ok(None);
        }

        let why = match parse_entry(&line) {
            Ok(entry) => return Ok(entry.map(|entry| Self::new(entry, line, String::new()))),
            Err(why) => why,
        };
        let Some((prefix, rest)) = split_prefix(&line) else { return Err(why) };

        match parse_entry(rest) {
            Ok(entry) => {
                let prefix = shortened(String::from_utf8_lossy(prefix).trim(), SHOWN_LENGTH_MAX);
                let line = rest.to_vec();
                Ok(entry.map(|entry| Self::new(entry, line, prefix)))
            }
            Err(LineError::Torn) if rest.starts_with(RECORD_PREFIX) => Err(LineError::Torn),
            Err(_) => Err(why),
        }
    }

    /// Returns the text before the record in its line.
    pub(crate) fn prefix(&self) -> &str {
        &self.prefix
    }

    /// Returns the record as the log has it, without the newline and without a log collector's
    /// prefix.
    pub(crate) fn line(&self) -> &[u8] {
        &self.line
    }

    /// Returns the record with only the values that the server records today, for pages that people
    /// pass on.
    pub(crate) fn redacted(&self) -> Cow<'_, Self> {
        self.redacted_if(|_, _| true)
    }

    /// Returns the record as it is, or redacted if an earlier release has left an evident
    /// credential in it.
    pub(crate) fn without_credentials(&self) -> Cow<'_, Self> {
        // A quick check, which spares the full redaction.
        let is_redacted_already = earlier::has_filtered_objects(&self.line);
        if is_redacted_already {
            return Cow::Borrowed(self);
        }
        self.redacted_if(evident::has_lost_credential)
    }

    /// Returns the redacted record if `is_needed`, which gets the original and the redacted JSON.
    fn redacted_if(&self, is_needed: fn(&Value, &Value) -> bool) -> Cow<'_, Self> {
        let record = parse_value(&String::from_utf8_lossy(&self.line));
        let redacted = earlier::redact(&record);
        if !is_needed(&record, &redacted) || redacted == record {
            return Cow::Borrowed(self);
        }

        let line = redacted.to_string().into_bytes();
        // This doesn't fail: of the fields that `Entry` has, redaction changes only strings.
        let Ok(entry) = Entry::parse(&line) else { return Cow::Borrowed(self) };
        // Keep the decision: for a rejection by the CRD, the line still says `found`.
        let entry = Entry { decision: self.entry.decision, ..entry };
        Cow::Owned(Self::new(entry, line, self.prefix.clone()))
    }

    /// Whether a later mutating webhook may have repaired what `/mutate` has found.
    pub(super) fn is_provisional(&self) -> bool {
        #[derive(Deserialize)]
        struct WithFlag {
            provisional: bool,
        }
        serde_json::from_slice::<WithFlag>(&self.line).is_ok_and(|record| record.provisional)
    }

    /// Returns the rules whose level, such as `warn`, the administrator had changed.
    pub(crate) fn levels(&self) -> RecordedLevels {
        #[derive(Deserialize)]
        struct WithLevels {
            levels: RecordedLevels,
        }

        // Few records have levels, so a search spares the others a second parse.
        if memchr::memmem::find(&self.line, br#""levels""#).is_none() {
            return RecordedLevels::default();
        }
        let read = serde_json::from_slice::<WithLevels>(&self.line);
        read.map_or_default(|record| record.levels)
    }

    /// Returns the changed levels in the syntax of `--rule-levels`.
    pub(crate) fn describe_levels(&self) -> String {
        self.levels()
            .iter()
            .map(|(rule, level)| format!("{rule}={level}"))
            .collect::<Vec<_>>()
            .join(", ")
    }

    /// Frees unused memory, for callers that keep many records.
    pub(super) fn shrink(&mut self) {
        self.line.shrink_to_fit();
    }

    /// Returns what was validated. The result is empty if those fields can't be parsed.
    pub(crate) fn evidence(&self) -> Evidence {
        serde_json::from_slice(&self.line).unwrap_or_default()
    }
}

/// Parses a text that is only JSON. Returns `None` for a line of the server's own log.
fn parse_entry(text: &[u8]) -> Result<Option<Entry>, LineError> {
    match Entry::parse(text) {
        Ok(entry) => Ok(Some(entry)),
        Err(error) if error.is_data() && LogLine::matches(text) => Ok(None),
        Err(error) => Err(classify_error(text, &error)),
    }
}

/// Splits a line before the server's first object, or else before the first `{`. Returns `None`
/// unless other text and then white space precede the object.
fn split_prefix(line: &[u8]) -> Option<(&[u8], &[u8])> {
    // `{"time` begins both a record and a line of the server's own log, `{"timestamp"`.
    let at = memchr::memmem::find(line, br#"{"time"#).or_else(|| memchr::memchr(b'{', line))?;
    let (prefix, rest) = line.split_at_checked(at)?;
    let is_apart = prefix.last().is_some_and(u8::is_ascii_whitespace);
    (is_apart && !prefix.trim_ascii().is_empty()).then_some((prefix, rest))
}

/// A line of the server's own log, which goes to standard error.
#[derive(Deserialize)]
struct LogLine<'l> {
    #[serde(rename = "timestamp")]
    _timestamp: &'l str,
    #[serde(rename = "level")]
    _level: &'l str,
    target: &'l str,
}

impl LogLine<'_> {
    fn matches(line: &[u8]) -> bool {
        let read = serde_json::from_slice::<LogLine<'_>>(line);
        read.is_ok_and(|line| line.target.starts_with(env!("CARGO_CRATE_NAME")))
    }
}

fn classify_error(text: &[u8], error: &serde_json::Error) -> LineError {
    // First check whether the text is JSON at all: a line that begins with a date begins with a
    // number, and the parser would only report that a number isn't a record.
    let syntax = serde_json::from_slice::<IgnoredAny>(text).err();
    match syntax.as_ref().unwrap_or(error).classify() {
        serde_json::error::Category::Eof => LineError::Torn,
        serde_json::error::Category::Data => {
            let message = error.to_string();
            // A record is a single line, so only the column is useful.
            let message = message.replace(" at line 1 column ", ", at byte ");
            LineError::NotRecord(shortened(&escaped(&message), SHOWN_LENGTH_MAX))
        }
        serde_json::error::Category::Syntax | serde_json::error::Category::Io => LineError::NotJson,
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use crate::webhook::audit::record::tests::record;
    use crate::webhook::audit::{Format, Manifest};

    /// Returns a record as it is read from the log. `change` edits it before it is written.
    pub(crate) fn recorded(change: impl FnOnce(&mut crate::webhook::audit::Record)) -> Recorded {
        let mut record = record();
        change(&mut record);
        let mut line = Format::Json.line(&record).unwrap();
        line.pop();
        Recorded::read(Line::Whole(line)).unwrap().unwrap()
    }

    fn why_of(text: &str) -> String {
        Recorded::read(Line::Whole(text.into())).unwrap_err().to_string()
    }

    #[test]
    fn skipped_line_has_a_reason() {
        let whole = String::from_utf8(recorded(|_| {}).line().to_vec()).unwrap();
        assert_eq!(why_of(&whole[..whole.len() - 5]), "torn: it ends in the middle of a record");
        assert_eq!(why_of("I1129 16:00:00 starting"), "not JSON");
        assert_eq!(why_of("\u{fffd}"), "not JSON");
        assert_eq!(why_of(r#"{"level":"INFO"}"#), "not a record: missing field `time`, at byte 16");

        let odd = whole.replace("rejected", "\\u001b[31m");
        assert!(why_of(&odd).contains("unknown variant `\\u{1b}[31m`"), "{}", why_of(&odd));
        let later = why_of(&whole.replace("2026-", "+10000-"));
        assert!(later.starts_with("not a record: its time \"+10000-"), "{later}");
        assert!(later.contains("isn't RFC 3339, up to 9999-12-30T22:00:00Z"), "{later}");

        for (text, expected) in [
            (
                "1",
                "not a record: invalid type: integer `1`, expected a record, which is an object, \
                 at byte 1",
            ),
            ("[]", "not a record: invalid length 0, expected a record, which is an object"),
        ] {
            assert!(why_of(text).starts_with(expected), "{}", why_of(text));
        }

        let odd = whole.replace("\"user\":{", "\"user\":1,\"x\":{");
        assert!(
            why_of(&odd).contains("expected an object with name and groups"),
            "{}",
            why_of(&odd)
        );
        let long = Recorded::read(Line::TooLong(9)).unwrap_err();
        assert_eq!(long.to_string(), "9 bytes long, which no record is");
    }

    #[test]
    fn blank_and_own_log_lines_are_ignored() {
        let log_line = r#"{"timestamp":"2026-11-29T16:00:00Z","level":"INFO","message":"listening","target":"etcd_warden::cli"}"#;
        for blank in ["", " \r", log_line] {
            assert!(Recorded::read(Line::Whole(blank.into())).unwrap().is_none());
        }
    }

    #[test]
    fn log_line_of_other_program_is_skipped() {
        let other =
            r#"{"timestamp":"2026-11-29T16:00:00Z","level":"INFO","target":"kube::client"}"#;
        assert!(why_of(other).starts_with("not a record"));
    }

    #[test]
    fn text_before_record_becomes_its_prefix() {
        let whole = recorded(|_| {}).line().to_vec();
        let read = |text: &[u8]| Recorded::read(Line::Whole([text, &whole].concat()));
        let behind = read(b"[pod/a/b] 2026-11-29T16:00:00Z ").unwrap().unwrap();
        assert_eq!((behind.line(), behind.prefix()), (&*whole, "[pod/a/b] 2026-11-29T16:00:00Z"));
        assert_eq!(read(b"  ").unwrap().unwrap().prefix(), "");
        assert_eq!(read(b"spec=").unwrap_err(), LineError::NotJson);

        let long = read(&[b"x".repeat(1000), b" ".to_vec()].concat()).unwrap().unwrap();
        assert_eq!(long.prefix().chars().count(), SHOWN_LENGTH_MAX);
    }

    #[test]
    fn byte_order_mark_is_removed() {
        let whole = recorded(|_| {}).line().to_vec();
        let marked = [BYTE_ORDER_MARK, &whole].concat();
        assert_eq!(Recorded::read(Line::Whole(marked)).unwrap().unwrap().line(), whole);
        assert!(Recorded::read(Line::Whole(BYTE_ORDER_MARK.to_vec())).unwrap().is_none());
    }

    #[test]
    fn line_returns_the_original_bytes() {
        let recorded = recorded(|record| {
            record.manifest = Manifest::from_serializable(&serde_json::json!({"kind": "Etcd"}));
        });
        assert!(String::from_utf8_lossy(recorded.line()).contains(r#""manifest":{"kind":"Etcd"}"#));
        assert_eq!(recorded.evidence().manifest.unwrap()["kind"], "Etcd");
    }
}
