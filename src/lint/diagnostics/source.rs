//! A named text, with the lookup of lines and columns.
//!
//! Messages show excerpts of the text, which may contain credentials. So a source also knows which
//! parts an excerpt may show at all, and which values within them it must mask.

use std::cmp::Reverse;

use crate::lint::manifest::Span;

/// Distance, in bytes, between positions whose number of preceding characters is stored. Thus a
/// column in a line of a megabyte is found without counting the megabyte.
const CHECKPOINT_BYTES: usize = 4096;

/// A text with a name.
#[derive(Clone, Debug)]
pub struct Source {
    /// The name as given: a path, or a name such as `<stdin>`.
    pub name: String,
    text: String,
    /// Where each line begins.
    lines: Vec<usize>,
    /// Byte offsets, each with the number of characters before the offset.
    checkpoints: Vec<(usize, usize)>,
    /// The parts that a message may show, sorted. `None` if it may show the whole text.
    quotable: Option<Vec<Span>>,
    /// The parts that may be credentials, each with the words that a message shows instead. They
    /// are sorted, and don't overlap.
    masks: Vec<(Span, String)>,
}

/// A line and a column in a text.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Position {
    /// From 1.
    pub line: usize,
    /// From 1, in characters (Unicode code points).
    pub column: usize,
}

/// A range of a text, in lines and columns.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Region {
    /// The first character.
    pub start: Position,
    /// The position after the last character.
    pub end: Position,
}

impl Source {
    /// Returns a text with a name. Removes a byte order mark.
    pub fn new(name: impl Into<String>, text: impl Into<String>) -> Self {
        let mut text = text.into();
        if text.starts_with('\u{feff}') {
            text.drain(..'\u{feff}'.len_utf8());
        }

        let breaks = text.match_indices('\n').map(|(at, _)| at + 1);
        let lines = std::iter::once(0).chain(breaks).collect();
        let checkpoints = place_checkpoints(&text);
        Self { name: name.into(), text, lines, checkpoints, quotable: None, masks: Vec::new() }
    }

    /// Lets messages show only these parts, with the indentation and the comments in their lines.
    /// The rest of a text may be a Secret.
    pub(crate) fn quote_only(&mut self, parts: impl IntoIterator<Item = Span>) {
        let widen = |part: Span| {
            let line_start = self.line_start(self.line_of(part.start));
            let line_end = self.line(self.line_of(part.end)).end.max(part.end);
            let before = Span::new(line_start, part.start).of(&self.text);
            let after =
                Span::new(part.end, line_end).of(&self.text).trim_start_matches([' ', '\t', ',']);

            let is_first_in_line = before.chars().all(|character| " \t-".contains(character));
            let is_last_in_line = after.trim_end().is_empty() || after.starts_with('#');
            Span::new(
                if is_first_in_line { line_start } else { part.start },
                if is_last_in_line { line_end } else { part.end },
            )
        };
        let mut parts: Vec<Span> = parts.into_iter().map(widen).collect();
        parts.sort();
        self.quotable = Some(parts);
    }

    /// Lets messages show other words instead of these parts.
    pub(crate) fn mask(&mut self, mut masks: Vec<(Span, String)>) {
        masks.retain(|(span, _)| !span.is_empty());
        // Of overlapping masks, only the first in this order stays. For one start, that is the mask
        // that covers most, and then the one with the shortest words, which reveal least.
        masks.sort_by_key(|(span, words)| (span.start, Reverse(span.end), words.len()));
        masks.dedup_by(|(later, _), (kept, _)| later.start < kept.end);
        self.masks = masks;
    }

    /// Lists the masks that cover a part of a span.
    pub(super) fn masks_within(&self, span: Span) -> impl Iterator<Item = &(Span, String)> {
        let first = self.masks.partition_point(|(mask, _)| mask.end <= span.start);
        let rest = self.masks.get(first..).unwrap_or_default();
        rest.iter().take_while(move |(mask, _)| mask.start < span.end)
    }

    /// Returns the part around a span that a message may show, if it may show the span.
    pub(crate) fn find_quotable(&self, span: Span) -> Option<Span> {
        let Some(parts) = &self.quotable else { return Some(Span::new(0, self.text.len())) };
        let before = parts.get(..parts.partition_point(|part| part.start <= span.start))?;
        before.last().copied().filter(|part| span.end <= part.end)
    }

    /// Returns the text.
    pub fn text(&self) -> &str {
        &self.text
    }

    /// Returns where a span begins and ends.
    pub fn region(&self, span: Span) -> Region {
        Region { start: self.position(span.start), end: self.position(span.end.max(span.start)) }
    }

    /// Returns the line and column of a byte.
    pub fn position(&self, at: usize) -> Position {
        let line = self.line_of(at);
        let before = self.characters_before(at.min(self.text.len()));
        let column = before.saturating_sub(self.characters_before(self.line_start(line)));
        Position { line: line + 1, column: column + 1 }
    }

    fn characters_before(&self, at: usize) -> usize {
        let known = self.checkpoints.partition_point(|(place, _)| *place <= at).saturating_sub(1);
        let (place, before) = self.checkpoints.get(known).copied().unwrap_or_default();
        before + self.text.get(place..at).unwrap_or_default().chars().count()
    }

    /// Returns the number of a byte's line, from 0.
    pub(super) fn line_of(&self, at: usize) -> usize {
        self.lines.partition_point(|start| *start <= at).saturating_sub(1)
    }

    /// Returns where a line begins. `line` counts from 0.
    pub(super) fn line_start(&self, line: usize) -> usize {
        self.lines.get(line).copied().unwrap_or(self.text.len())
    }

    /// Returns a line as a span without the line break. `line` counts from 0.
    pub(crate) fn line(&self, line: usize) -> Span {
        let start = self.line_start(line);
        let text = Span::new(start, self.line_start(line + 1)).of(&self.text);
        Span::new(start, start + text.trim_end_matches(['\n', '\r']).len())
    }
}

fn place_checkpoints(text: &str) -> Vec<(usize, usize)> {
    let mut checkpoints = vec![(0, 0)];
    let mut at = 0;
    let mut characters = 0;
    while at + CHECKPOINT_BYTES < text.len() {
        let next = text.floor_char_boundary(at + CHECKPOINT_BYTES);
        characters += text.get(at..next).unwrap_or_default().chars().count();
        at = next;
        checkpoints.push((at, characters));
    }
    checkpoints
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn columns_are_counted_in_characters_however_long_a_line_is() {
        let line = "aä日😀".repeat(3 * CHECKPOINT_BYTES);
        let source = Source::new("x", format!("short\n{line}\nä"));
        let start = "short\n".len();
        for (count, (at, _)) in line.char_indices().enumerate().step_by(997) {
            assert_eq!(
                source.position(start + at),
                Position { line: 2, column: count + 1 },
                "{at}"
            );
        }

        let end = Position { line: 2, column: 4 * 3 * CHECKPOINT_BYTES + 1 };
        assert_eq!(source.position(start + line.len()), end);
        assert_eq!(source.position(usize::MAX), Position { line: 3, column: 2 });
    }
}
