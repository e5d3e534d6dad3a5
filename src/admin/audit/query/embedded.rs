//! Finds whole JSON values in other text.
//!
//! A fragment of JSON isn't searched: the fragment may be a piece of a record, in whose manifest a
//! user's text could pose as another record.

use memchr::{memchr2, memchr2_iter, memmem};
use serde_json::{Deserializer, Value};

/// The most quotes and braces before a value. Parsing is tried at each, and may read the rest of
/// the text.
const ATTEMPTS_MAX: usize = 256;

/// Parses a text that is an array or a string, or that ends with its only object.
pub(super) fn parse_rest(text: &[u8]) -> Option<Value> {
    let text = text.trim_ascii();
    // An indented array has a line for each item.
    let text = text.strip_suffix(b",").unwrap_or(text);
    if let [b'[' | b'"', ..] = text
        && let Ok(value) = serde_json::from_slice(text)
    {
        return Some(value);
    }

    serde_json::from_slice(text.get(memchr2(b'{', b'"', text)?..)?).ok().map(Value::Object)
}

/// Returns the next object, or quoted value of logfmt, and the remaining text.
pub(super) fn next_value(text: &[u8]) -> Option<(Value, &[u8])> {
    let first_key = memmem::find(text, b"\":").unwrap_or(text.len());
    for at in memchr2_iter(b'{', b'"', text.get(..first_key)?).take(ATTEMPTS_MAX) {
        let (before, rest) = text.split_at_checked(at)?;
        if rest.starts_with(b"\"") && !before.ends_with(b"=") {
            continue;
        }
        if let Some((value, after)) = parse_first(rest) {
            let is_in_fragment =
                matches!(after, [b',', b'"', ..] | [b'}', ..]) && value.is_object();
            return (!is_in_fragment).then_some((value, after));
        }
    }

    None
}

/// Whether a text is the incomplete beginning of a line that the server writes. The lines of the
/// server's own log begin with `timestamp`.
pub(super) fn is_beginning(text: &[u8]) -> bool {
    text.starts_with(br#"{"time"#) && parse_first(text).is_none()
}

fn parse_first(text: &[u8]) -> Option<(Value, &[u8])> {
    let mut values = Deserializer::from_slice(text).into_iter();
    let value = values.next()?.ok()?;
    Some((value, text.get(values.byte_offset()..)?))
}
