//! Skips `metadata.managedFields`, which is half of a usual review, and which no rule reads.
//!
//! The API server writes that list without white space, and with only objects and strings. Checking
//! this small grammar is much cheaper than a JSON parser's skipping. A list in any other form is
//! left to the parser.

/// Nesting depth up to which a list is skipped here. The recursion needs a limit, and real lists
/// stay far below it.
const DEPTH_MAX: usize = 32;

/// A list that is known to be valid JSON.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct SkippedList {
    pub(super) bytes: usize,
    /// Maximum nesting depth, including the list itself.
    pub(super) depth: usize,
    /// Number of commas, arrays and objects, which counts toward a body's limit of JSON values.
    pub(super) values: usize,
}

/// Measures the list at the start of `json`. Returns `None` if the list isn't valid JSON in the API
/// server's form.
pub(super) fn skip_list(json: &[u8]) -> Option<SkippedList> {
    let mut list = SkippedList { bytes: 0, depth: 1, values: 1 };
    let item_depth = list.depth + 1;
    let mut rest = json.strip_prefix(b"[")?;
    loop {
        match list.skip_object(rest.strip_prefix(b"{")?, item_depth)? {
            [b',', next @ ..] => {
                list.values += 1;
                rest = next;
            }
            [b']', after @ ..] => {
                return Some(SkippedList { bytes: json.len() - after.len(), ..list });
            }
            _ => return None,
        }
    }
}

impl SkippedList {
    /// Returns what follows an object. `json` begins after the opening brace.
    fn skip_object<'j>(&mut self, mut json: &'j [u8], depth: usize) -> Option<&'j [u8]> {
        if depth > DEPTH_MAX {
            return None;
        }
        self.depth = self.depth.max(depth);
        self.values += 1;
        if let [b'}', after @ ..] = json {
            return Some(after);
        }

        loop {
            let after_key = skip_string(json.strip_prefix(b"\"")?)?;
            let after_value = match after_key {
                [b':', b'"', value @ ..] => skip_string(value)?,
                [b':', b'{', value @ ..] => self.skip_object(value, depth + 1)?,
                _ => return None,
            };

            match after_value {
                [b',', next @ ..] => {
                    self.values += 1;
                    json = next;
                }
                [b'}', after @ ..] => return Some(after),
                _ => return None,
            }
        }
    }
}

/// Returns what follows a string. `json` begins after the opening quote. Returns `None` for an
/// escape other than `\"`, `\\` and `\n`, which is left to the parser.
#[inline]
pub(super) fn skip_string(mut json: &[u8]) -> Option<&[u8]> {
    loop {
        json = match skip_plain_bytes(json) {
            [b'"', after @ ..] => return Some(after),
            [b'\\', b'"' | b'\\' | b'n', rest @ ..] => rest,
            _ => return None,
        };
    }
}

/// Skips the bytes before the next quote, backslash or control character.
#[inline]
pub(super) fn skip_plain_bytes(mut json: &[u8]) -> &[u8] {
    const ONES: u64 = u64::from_le_bytes([1; 8]);

    // Tests eight bytes at once. Subtracting N from each byte sets the high bit of a byte below N.
    // The XOR turns a quote or a backslash into 0, which is below 1. `!word` excludes the bytes
    // beyond ASCII, whose high bit was set before. A borrow can flag later bytes by mistake, so
    // only the first flag counts.
    while let Some((word, rest)) = json.split_first_chunk() {
        let word = u64::from_le_bytes(*word);
        let controls = word.wrapping_sub(ONES * 0x20);
        let quotes = (word ^ (ONES * u64::from(b'"'))).wrapping_sub(ONES);
        let backslashes = (word ^ (ONES * u64::from(b'\\'))).wrapping_sub(ONES);

        let special = (controls | quotes | backslashes) & !word & (ONES * 0x80);
        if special != 0 {
            let plain = special.trailing_zeros() as usize / 8;
            return json.get(plain..).unwrap_or_default();
        }
        json = rest;
    }

    let plain = json.iter().take_while(|byte| !matches!(byte, ..0x20 | b'"' | b'\\')).count();
    json.get(plain..).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::*;

    const LIST: &str =
        r#"[{"manager":"kubectl","fieldsV1":{"f:spec":{".":{},"k:{\"name\":\"é\\\"}":{}}}},{}]"#;

    #[test]
    fn list_of_the_api_server_is_skipped() {
        let skipped = skip_list(format!("{LIST},\"name\":\"main\"}}").as_bytes());
        assert_eq!(skipped, Some(SkippedList { bytes: LIST.len(), depth: 5, values: 10 }));
    }

    #[test]
    fn deep_list_is_left_to_the_parser() {
        let list = format!("[{}{{}}{}]", r#"{"a":"#.repeat(100_000), "}".repeat(100_000));
        assert_eq!(skip_list(list.as_bytes()), None);
    }

    #[test]
    fn edited_list_is_skipped_only_if_it_is_valid() {
        for (at, character) in LIST.char_indices() {
            let (before, after) = LIST.split_at(at);
            for replacement in
                ["", "\"", "\\", "{", "}", "[", "]", ",", ":", " ", "\n", "\u{1f}", "0", "u"]
            {
                for rest in [after, &after[character.len_utf8()..]] {
                    let text = [before, replacement, rest].concat();
                    let Some(list) = skip_list(text.as_bytes()) else { continue };
                    assert!(serde_json::from_str::<Value>(&text[..list.bytes]).is_ok(), "{text}");
                }
            }
        }
    }
}
