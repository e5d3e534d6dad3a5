//! Escapes and shortens untrusted text for messages, hashes text, and reads text files.

pub(crate) mod file;
pub(crate) mod key_names;
pub(crate) mod known_fields;
pub(crate) mod pem;
pub(crate) mod phrase;
pub(crate) mod placeholder;
#[cfg(test)]
pub(crate) mod testing;
pub(crate) mod typos;

use std::borrow::Cow;
use std::error::Error;
use std::fmt::{Display, Write as _};
use std::ops::Range;

use aws_lc_rs::digest::{Digest, SHA256, digest};
use data_encoding::HEXLOWER;

/// Maximum length of a value in a message, in characters. Longer values are cut in the middle,
/// where the text matters least.
pub(crate) const VALUE_MAX: usize = 160;

/// Begins the warning about a violation while the whole server only warns.
pub(crate) const WOULD_BE_REJECTED: &str = "would be rejected: ";
/// Begins the warning about a violation of a rule with the level `warn`.
pub(crate) const ONLY_A_WARNING: &str = "only a warning here: ";

/// Returns a value in quotes, escaped and cut to [`VALUE_MAX`] characters.
pub(crate) fn quoted(value: &str) -> String {
    // Nearly every value needs only the quotes.
    if value.len() <= VALUE_MAX && is_plain(value) && !value.contains('"') {
        return ["\"", value, "\""].concat();
    }

    let shown = shortened(value, VALUE_MAX);
    format!("\"{}\"", escaped(&shown).replace('"', "\\\""))
}

/// Maximum length of another program's output in a message, in bytes.
const TAIL_MAX: usize = 1024;

/// Returns the end of another program's output, with control and invisible characters escaped.
pub(crate) fn tail(text: &str) -> String {
    let escaped = escaped(text.trim());
    if escaped.len() <= TAIL_MAX {
        return escaped;
    }
    let from = escaped.ceil_char_boundary(escaped.len() - TAIL_MAX);
    format!("…{}", escaped.get(from..).unwrap_or_default())
}

/// Whether a text is printable ASCII. Without an early exit, the compiler tests many bytes at once.
pub(crate) fn is_plain(text: &str) -> bool {
    text.bytes().fold(true, |all, byte| all & matches!(byte, b' '..=b'~'))
}

/// Whether a text has a character that [`escaped`] escapes. For speed, it skips each block of the
/// text that is printable ASCII.
pub(crate) fn has_unsafe(mut text: &str) -> bool {
    const BLOCK_BYTES: usize = 64;

    while !text.is_empty() {
        let (block, rest) = text.split_at(text.floor_char_boundary(BLOCK_BYTES));
        if !is_plain(block) && block.contains(is_unsafe) {
            return true;
        }
        text = rest;
    }
    false
}

/// Escapes control, bidirectional and line-breaking characters.
pub(crate) fn escaped(text: &str) -> String {
    if !has_unsafe(text) {
        return text.to_owned();
    }

    let mut out = String::with_capacity(text.len());
    for character in text.chars() {
        match character {
            '\n' | '\r' | '\t' => out.extend(character.escape_default()),
            _ if is_unsafe(character) => out.extend(character.escape_unicode()),
            _ => out.push(character),
        }
    }

    out
}

/// Escapes the characters in JSON that a terminal would interpret, and that JSON allows in strings.
pub(crate) fn printable_json(json: &[u8]) -> Cow<'_, [u8]> {
    // Without an early exit, the compiler tests many bytes at once.
    let is_ascii = json.iter().fold(0, |highest, byte| highest.max(*byte)) <= b'~';
    if is_ascii || str::from_utf8(json).is_ok_and(|text| !has_unsafe(text)) {
        return Cow::Borrowed(json);
    }

    let mut out = String::with_capacity(json.len());
    for character in String::from_utf8_lossy(json).chars() {
        // JSON's strings have the lower control characters escaped, so any here is white space.
        if character > '~' && is_unsafe(character) {
            let _ = write!(out, "\\u{:04x}", u32::from(character));
        } else {
            out.push(character);
        }
    }
    Cow::Owned(out.into_bytes())
}

/// Returns a key or a value as harmless text. Different bytes give different texts.
pub(crate) fn printable(bytes: &[u8]) -> String {
    let mut text = String::with_capacity(bytes.len());
    for chunk in bytes.utf8_chunks() {
        text.push_str(&escaped(&chunk.valid().replace('\\', "\\\\")));
        for byte in chunk.invalid() {
            // Writing to a string can't fail.
            let _ = write!(text, "\\x{byte:02x}");
        }
    }

    text
}

/// Replaces each character that [`escaped`] escapes by a single one, so that columns stay the same.
/// Keeps tabs and line breaks, and turns `\r\n` into `\n`.
pub(crate) fn replaced(text: &str) -> String {
    let keep = |character| matches!(character, '\n' | '\t') || !is_unsafe(character);
    let text = text.replace("\r\n", "\n");
    text.chars()
        .map(|character| if keep(character) { character } else { char::REPLACEMENT_CHARACTER })
        .collect()
}

/// Whether a terminal, a log or an HTTP header would interpret a character as a command or as
/// formatting.
pub(crate) fn is_unsafe(character: char) -> bool {
    if character.is_ascii() {
        return character.is_ascii_control();
    }
    character.is_control()
        || matches!(character,
            '\u{ad}' | '\u{61c}' | '\u{180e}' | '\u{200b}'..='\u{200f}' | '\u{2028}'..='\u{202e}'
            | '\u{2060}'..='\u{206f}' | '\u{feff}' | '\u{fff9}'..='\u{fffb}')
}

/// Returns an error with all causes, each once.
pub(crate) fn causes(error: &dyn Error) -> String {
    let mut text = error.to_string();
    let mut cause = error.source();
    while let Some(error) = cause {
        let message = error.to_string();
        // Many errors already end their own message with that of their cause.
        if !text.ends_with(&message) {
            // Writing to a string can't fail.
            let _ = write!(text, ": {message}");
        }
        cause = error.source();
    }

    text
}

/// Returns the SHA-256 hash of bytes, in hexadecimal.
pub(crate) fn sha256(bytes: &[u8]) -> String {
    HEXLOWER.encode(digest(&SHA256, bytes).as_ref())
}

/// Returns the first eight bytes of a hash as a big-endian number, as etcd derives its ids.
pub(crate) fn hash_prefix(hash: &Digest) -> u64 {
    hash.as_ref().first_chunk().copied().map_or(0, u64::from_be_bytes)
}

/// Cuts text to at most `max` characters: keeps both ends, with an ellipsis in the middle.
pub(crate) fn shortened(text: &str, max: usize) -> String {
    // A text has at most as many characters as bytes, so nearly every text needs no count.
    if text.len() <= max || text.chars().count() <= max {
        return text.to_owned();
    }

    let kept = max.saturating_sub(1);
    let tail = kept / 2;
    let head = kept - tail;

    let tail_start =
        text.char_indices().rev().nth(tail.saturating_sub(1)).map_or(text.len(), |(at, _)| at);
    let start: String = text.chars().take(head).collect();
    let end = if tail == 0 { "" } else { text.get(tail_start..).unwrap_or_default() };
    format!("{start}…{end}")
}

/// Breaks a line at spaces so that it fits a terminal, and begins each further line with `indent`.
/// Without a terminal's width, the line stays whole.
pub(crate) fn wrapped(line: &str, columns: Option<usize>, indent: &str) -> String {
    let Some(columns) = columns else { return line.to_owned() };
    let options = textwrap::Options::new(columns)
        .subsequent_indent(indent)
        .word_splitter(textwrap::WordSplitter::NoHyphenation);
    textwrap::fill(line, options)
}

/// Returns a number with a noun, such as `1 key` or `2 keys`.
pub(crate) fn counted<N: Copy + Display + PartialEq + From<u8>>(count: N, noun: &str) -> String {
    if count == N::from(1) { format!("1 {noun}") } else { format!("{count} {noun}s") }
}

/// Units of sizes, from 1024 bytes on.
const SIZE_UNITS: [&str; 4] = ["KiB", "MiB", "GiB", "TiB"];

/// Formats bytes in the largest unit of which there is at least one, with one decimal.
pub(crate) fn size(bytes: u64) -> String {
    const STEP: u64 = 1024;

    let powers = SIZE_UNITS.iter().zip([STEP, STEP.pow(2), STEP.pow(3), STEP.pow(4)]);
    let Some((name, unit)) = powers.rev().find(|(_, unit)| bytes >= *unit) else {
        return format!("{bytes} B");
    };

    let tenths = u128::from(bytes) * 10 / u128::from(unit);
    format!("{}.{} {name}", tenths / 10, tenths % 10)
}

/// Quotes text for a shell, if necessary.
pub(crate) fn in_shell(text: &str) -> String {
    // Only a NUL could be an error.
    shlex::Quoter::new().allow_nul(true).quote(text).unwrap_or_default().into_owned()
}

/// Replaces ranges of a text, which must be sorted and must not overlap. Borrows the text if there
/// is no range.
pub(crate) fn replace_ranges<'t>(
    text: &'t str,
    ranges: &[Range<usize>],
    with: &str,
) -> Cow<'t, str> {
    if ranges.is_empty() {
        return Cow::Borrowed(text);
    }

    let removed_bytes: usize = ranges.iter().map(Range::len).sum();
    let kept_bytes = text.len().saturating_sub(removed_bytes);
    let mut replaced = String::with_capacity(kept_bytes + ranges.len() * with.len());
    let mut from = 0;
    for range in ranges {
        replaced.extend([text.get(from..range.start).unwrap_or_default(), with]);
        from = range.end;
    }
    replaced.extend(text.get(from..));
    Cow::Owned(replaced)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_text_keeps_both_ends() {
        assert_eq!(shortened("abcdefghij", 5), "ab…ij");
        assert_eq!(shortened("abcde", 5), "abcde");
        assert_eq!(shortened("äöüäöü", 3), "ä…ü");
        assert_eq!(shortened("abc", 1), "…");
    }

    #[test]
    fn lines_keep_their_columns() {
        assert_eq!(replaced("a\u{1b}[31m\tb\r\n\u{202e}c\n"), "a\u{fffd}[31m\tb\n\u{fffd}c\n");
    }

    #[test]
    fn control_characters_are_escaped() {
        assert_eq!(escaped("a\u{1b}[31m\n\u{202e}b\0"), "a\\u{1b}[31m\\n\\u{202e}b\\u{0}");
        assert_eq!(quoted("say \"hi\""), "\"say \\\"hi\\\"\"");
    }

    #[test]
    fn json_is_escaped_wherever_a_character_is_unsafe() {
        for length in 0..200 {
            let start = format!("\"ä{}", "a".repeat(length));
            let json = format!("{start}\u{202e}\"");
            assert_eq!(*printable_json(json.as_bytes()), *format!("{start}\\u202e\"").as_bytes());
            assert!(matches!(printable_json(start.as_bytes()), Cow::Borrowed(_)));
        }
    }

    #[test]
    fn tail_is_escaped_and_keeps_the_end() {
        assert_eq!(tail(" a\u{1b}[31m\u{202e}b\n"), "a\\u{1b}[31m\\u{202e}b");
        let long = tail(&format!("{}end", "ä".repeat(2000)));
        assert!(long.len() <= TAIL_MAX + '…'.len_utf8(), "{long}");
        assert!(long.ends_with("end"), "{long}");
    }

    #[test]
    fn shell_gets_one_word() {
        for (text, word) in [
            ("s3://backups/main-0.log", "s3://backups/main-0.log"),
            ("", "''"),
            ("my log;echo X.gz", "'my log;echo X.gz'"),
            ("it's $HOME", "\"it's \"'$HOME'"),
            ("a\0", "'a\0'"),
        ] {
            assert_eq!(in_shell(text), word);
        }
    }

    #[test]
    fn sizes_are_for_people() {
        for (bytes, shown) in [
            (0, "0 B"),
            (1023, "1023 B"),
            (1024, "1.0 KiB"),
            (1_500_000, "1.4 MiB"),
            (6 << 30, "6.0 GiB"),
            (u64::MAX, "16777215.9 TiB"),
        ] {
            assert_eq!(size(bytes), shown);
        }
    }
}
