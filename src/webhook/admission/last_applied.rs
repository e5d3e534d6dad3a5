//! Skips the value of kubectl's last-applied annotation, which is a third of a review from `kubectl
//! apply`. It is JSON within a string, and a parser would stop at each of its escaped quotes.

use super::managed_fields::skip_string;

/// Number of bytes that are tested at once.
const BLOCK_BYTES: usize = 64;

/// Returns what follows a string. `json` begins after the opening quote. Returns `None` if the
/// string is invalid, or has an unusual escape.
pub(super) fn skip_quoted_json(mut json: &[u8]) -> Option<&[u8]> {
    while let Some(block) = json.first_chunk::<{ BLOCK_BYTES + 1 }>()
        && has_only_escaped_quotes(block)
    {
        // An escape may end with the byte after the block.
        let [.., last, _] = block;
        json = json.get(BLOCK_BYTES + usize::from(*last == b'\\')..)?;
    }
    skip_string(json)
}

/// Whether each quote in a block follows a backslash, and it has no other escape and no control
/// character. Without an early exit, the compiler tests many bytes at once.
#[expect(clippy::needless_bitwise_bool, reason = "a lazy operator would be an early exit")]
fn has_only_escaped_quotes(block: &[u8; BLOCK_BYTES + 1]) -> bool {
    let [first, following @ ..] = block;
    block.iter().zip(following).fold(*first != b'"', |all, (byte, next)| {
        all & (*byte >= b' ') & ((*byte == b'\\') == (*next == b'"'))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn quoted_manifest() -> String {
        let manifest = format!("{{{}}}\n", r#""name":"é","a":"","#.repeat(20));
        serde_json::to_string(&manifest).unwrap()
    }

    #[test]
    fn manifest_of_kubectl_is_skipped() {
        let json = format!("{},{}", quoted_manifest(), " ".repeat(BLOCK_BYTES));
        let rest = skip_quoted_json(&json.as_bytes()[1..]).unwrap();
        assert_eq!(rest.trim_ascii_end(), b",");
    }

    #[test]
    fn edited_manifest_ends_where_a_parser_ends_it() {
        let json = quoted_manifest();
        for (at, _) in json.char_indices().skip(1) {
            let (before, after) = json.split_at(at);
            for inserted in ["a", "\"", "\\", "\\\\", "\\x", "\\ud800", "\n", "\u{1f}"] {
                let text = [before, inserted, after, &" ".repeat(BLOCK_BYTES)].concat();
                let Some(rest) = skip_quoted_json(&text.as_bytes()[1..]) else { continue };

                let string = &text[..text.len() - rest.len()];
                assert!(serde_json::from_str::<String>(string).is_ok(), "{text}");
            }
        }
    }
}
