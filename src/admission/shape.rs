//! Measures a JSON text without parsing it.

use memchr::memchr2;

/// The properties that make a text expensive to parse.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Shape {
    /// Maximum nesting depth of arrays and objects.
    pub(super) depth: usize,
    /// Minimum number of values: one for each comma, array and object.
    pub(super) values: usize,
}

/// Measures a text, which needn't be valid JSON.
pub(super) fn shape(json: &[u8]) -> Shape {
    let (mut shape, mut depth, mut at) = (Shape::default(), 0_usize, 0);
    while let Some(byte) = json.get(at) {
        at += 1;
        match byte {
            b'"' => at = end_of_string(json, at),
            b'{' | b'[' => {
                depth += 1;
                shape.depth = shape.depth.max(depth);
                shape.values += 1;
            }
            b'}' | b']' => depth = depth.saturating_sub(1),
            b',' => shape.values += 1,
            _ => {}
        }
    }
    shape
}

/// Returns the index after the closing quote of the string whose content begins at `from`.
fn end_of_string(json: &[u8], from: usize) -> usize {
    let mut at = from;
    while let Some(found) = json.get(at..).and_then(quote_or_backslash) {
        at += found;
        if json.get(at) == Some(&b'"') {
            return at + 1;
        }
        at += 2; // skips the backslash and the character after it
    }
    json.len()
}

/// Finds the first quote or backslash. Most strings are so short that calling `memchr` takes longer than the search, so
/// the first bytes are compared eight at a time.
fn quote_or_backslash(text: &[u8]) -> Option<usize> {
    const SHORT_WORDS: usize = 4;
    const ONES: u64 = u64::from_le_bytes([1; 8]);
    let mut at = 0;
    for word in text.as_chunks::<8>().0.iter().take(SHORT_WORDS) {
        // The lowest bit that is set belongs to the first byte that matches.
        let matches = |byte: u8| {
            let differences = u64::from_le_bytes(*word) ^ (ONES * u64::from(byte));
            differences.wrapping_sub(ONES) & !differences & (ONES << 7)
        };
        let found = matches(b'"') | matches(b'\\');
        if found != 0 {
            return Some(at + found.trailing_zeros() as usize / 8);
        }
        at += 8;
    }
    memchr2(b'"', b'\\', text.get(at..)?).map(|found| at + found)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn search_by_words_agrees_with_memchr() {
        let mut random = fastrand::Rng::with_seed(1);
        for _ in 0..20_000 {
            let text: Vec<u8> = (0..random.usize(..80)).map(|_| random.u8(..)).collect();
            assert_eq!(quote_or_backslash(&text), memchr2(b'"', b'\\', &text), "{text:?}");
        }
    }

    #[test]
    fn brackets_in_strings_do_not_count() {
        for (json, depth, values) in [
            ("", 0, 0),
            ("{}", 1, 1),
            (r#"{"a": [[]], "b": {}}"#, 3, 5),
            (r#"["[[[[", "\"[[[", "\\"]"#, 1, 3),
            (r#"["\\\"[[", [1]]"#, 2, 3),
            (r#"["open [[,,"#, 1, 1),
        ] {
            assert_eq!(shape(json.as_bytes()), Shape { depth, values }, "{json}");
        }
    }
}
