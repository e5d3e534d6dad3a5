//! Prints a manifest for a terminal. Long lines are wrapped, and each violation's value is underlined
//! and numbered.

use std::fmt::Write as _;
use std::ops::Range;

use anstyle::Style;
use textwrap::core::display_width;

use crate::base::text::{replaced, wrapped};

/// Returns the numbered lines of a text, wrapped to `columns`. `places` are the byte ranges of the
/// violations, and `marks` is the style of their underlines.
pub(super) fn format(text: &str, places: &[Range<usize>], columns: usize, marks: Style) -> String {
    let digits = text.lines().count().to_string().len();
    let room = columns.saturating_sub(digits + " | ".len()).max(1);

    let mut shown = String::new();
    let mut start = 0;
    for (number, line) in (1..).zip(text.split_inclusive('\n')) {
        let mut label = format!("{number}");
        for piece in split_to_width(line, room) {
            let _ = writeln!(shown, "{label:>digits$} | {}", replaced(piece.trim_end()));
            // Only the first piece of a line shows the line number.
            label.clear();

            for line in underline(piece, start, places, room).lines() {
                let _ = writeln!(shown, "{label:>digits$} | {marks}{line}{marks:#}");
            }
            start += piece.len();
        }
    }

    shown
}

/// Splits a line into pieces of at most `room` columns.
fn split_to_width(line: &str, room: usize) -> Vec<&str> {
    let mut pieces = Vec::new();
    let mut start = 0;
    let mut width = 0;
    for (at, character) in line.trim_end().char_indices() {
        let more = display_width(character.encode_utf8(&mut [0; 4]));
        if width + more > room {
            pieces.extend(line.get(start..at));
            start = at;
            width = 0;
        }
        width += more;
    }

    pieces.extend(line.get(start..));
    pieces
}

/// Returns the line below a piece, such as `  ^^^^ (2) (3)`: carets under the first violation that
/// begins in the piece, and the numbers of all that do. `start` is the piece's offset in the text.
fn underline(piece: &str, start: usize, places: &[Range<usize>], room: usize) -> String {
    let is_here = |place: &Range<usize>| (start..start + piece.len()).contains(&place.start);
    let here: Vec<_> = (1..).zip(places).filter(|(_, place)| is_here(place)).collect();
    let Some((_, first)) = here.first() else { return String::new() };

    let (before, rest) = piece.split_at(piece.floor_char_boundary(first.start - start));
    let value = rest.get(..first.len()).unwrap_or(rest).trim_end();
    let indent = " ".repeat(display_width(before));
    let carets = "^".repeat(display_width(value).max(1));
    let numbers: Vec<String> = here.iter().map(|(number, _)| format!("({number})")).collect();
    wrapped(&format!("{indent}{carets} {}", numbers.join(" ")), Some(room), "")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_value_is_wrapped_and_underlined_at_its_start() {
        let text = "a: 1\nb: 0123456789abcdef\n";
        assert_eq!(
            format(text, &[3..4, 8..24, 3..4], 20, Style::new()),
            "1 | a: 1\n  |    ^ (1) (3)\n2 | b: 0123456789abc\n  |    ^^^^^^^^^^^^^\n  | (2)\n  | def\n"
        );
    }
}
