//! Finds merge conflicts that Git has left in a file.

use super::SyntaxError;
use super::node::Span;

/// Beginnings of the lines that Git writes around the two sides of a conflict, and between the
/// sides.
const SIDE_MARKERS: [&str; 2] = ["<<<<<<<", ">>>>>>>"];
const MIDDLE_MARKER: &str = "=======";

/// Returns the first line of a merge conflict in a part of a text. Only call this function for a
/// part that isn't valid YAML.
pub(super) fn find_conflict(text: &str, chunk: Span) -> Option<SyntaxError> {
    let mut at = chunk.start;
    for line in chunk.of(text).split_inclusive('\n') {
        let content = line.trim_end();
        if is_marker(content) {
            let message = "this is a merge conflict that isn't resolved";
            let help = "keep what is meant of the two sides, and remove the lines with <<<<<<<, \
                        ======= and >>>>>>>";
            return Some(
                SyntaxError::new(Span::new(at, at + content.len()), message).with_help(help),
            );
        }
        at += line.len();
    }

    None
}

fn is_marker(line: &str) -> bool {
    let mut labels = SIDE_MARKERS.iter().filter_map(|marker| line.strip_prefix(*marker));
    line == MIDDLE_MARKER || labels.any(|label| label.is_empty() || label.starts_with(' '))
}
