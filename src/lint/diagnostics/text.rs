//! Shows findings as a compiler does.

use super::{Finding, Level, Position, Source};
use crate::base::text::{escaped, replaced, wrapped};
use crate::lint::manifest::{Location, Span};
use annotate_snippets::renderer::DecorStyle;
use annotate_snippets::{
    Annotation, AnnotationKind, Group, Level as SnippetLevel, Origin, Renderer, Snippet,
};
use std::ops::{Range, RangeInclusive};

/// Maximum width of a line if the output is no terminal, in columns.
const DEFAULT_WIDTH: usize = 140;
/// Limits of the width, in columns. A narrower line shows nothing useful, and a wider one is too
/// long to read.
const WIDTH_RANGE: RangeInclusive<usize> = 40..=280;

/// Number of bytes of a line that the renderer gets on each side of the underlined text. These
/// bytes fill the maximum width even if a character of four bytes takes two columns. With whole
/// lines, rendering a thousand findings in a line of a megabyte takes a minute.
const CONTEXT_BYTES: usize = 560;

/// Maximum length of underlined text, in bytes. The beginning is enough to recognize a longer
/// value.
const UNDERLINED_MAX: usize = 1024;

/// Maximum distance, in bytes, from a value to an alias of the value. An alias farther away is
/// named but not shown.
const ALIAS_DISTANCE_MAX: usize = 8 * 1024;

/// Colours and width of the output.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Style {
    coloured: bool,
    /// The terminal's width in columns. `None` if the output is no terminal.
    width: Option<usize>,
}

impl Style {
    /// Without colours.
    pub const PLAIN: Self = Self { coloured: false, width: None };
    /// With colours, as ANSI escapes.
    pub(crate) const COLOURED: Self = Self { coloured: true, width: None };

    /// Adapts the style to a terminal with this number of columns. Longer lines are cut around the
    /// underlined text, so that the terminal doesn't wrap a line and each mark stays below the
    /// marked text. The headline is wrapped only on a terminal: in a pipe, `grep` needs one line.
    pub(crate) fn for_terminal(self, columns: usize) -> Self {
        Self { width: Some(columns.clamp(*WIDTH_RANGE.start(), *WIDTH_RANGE.end())), ..self }
    }
}

/// Renders one finding: what is wrong, the line with the value underlined, and the help. The text
/// ends without a line break.
pub fn render(source: &Source, finding: &Finding, style: Style) -> String {
    let title = snippet_level(finding.level)
        .primary_title(escaped(&finding.message))
        .id(escaped(&finding.rule));
    let mut group = match finding.place {
        Some(place) if let Some(snippet) = snippet(source, place) => title.element(snippet),
        Some(place) => {
            let Position { line, column } = source.position(clipped(source, place.span).start);
            title.element(Origin::path(escaped(&source.name)).line(line).char_column(column))
        }
        None => title.element(Origin::path(escaped(&source.name))),
    };
    let far_alias = finding.place.and_then(|place| describe_far_alias(source, place));
    for note in describe_subject(finding).into_iter().chain(far_alias) {
        group = group.element(SnippetLevel::NOTE.message(note));
    }
    if let Some(help) = &finding.help {
        group = group.element(SnippetLevel::HELP.message(escaped(help)));
    }

    let shown = renderer(style).render(&[group]);
    let shown = match finding.place {
        Some(place) => correct_column(shown, source.position(clipped(source, place.span).start)),
        None => shown,
    };

    let Some((headline, rest)) = shown.split_once('\n') else { return shown };
    format!("{}\n{rest}", wrapped(headline, style.width, "    "))
}

/// Corrects the column in `--> FILE:LINE:COLUMN`, below the title. The renderer gets only a part of
/// a long line, and counts from the start of that part.
fn correct_column(mut shown: String, Position { line, column }: Position) -> String {
    let start = shown.find('\n').map_or(0, |title_end| title_end + 1);
    let end =
        shown.get(start..).and_then(|rest| rest.find('\n')).map_or(shown.len(), |at| start + at);
    let before_column = format!(":{line}:");
    if let Some(at) = shown.get(start..end).and_then(|location| location.rfind(&before_column)) {
        let column_at = start + at + before_column.len();
        let digits = shown.bytes().skip(column_at).take_while(u8::is_ascii_digit).count();
        shown.replace_range(column_at..column_at + digits, &column.to_string());
    }

    shown
}

/// Renders the whole text with all findings underlined, each next to the finding's message.
pub(crate) fn annotated(source: &Source, findings: &[Finding], style: Style) -> String {
    let excerpt = SourceExcerpt::new(source, Span::new(0, source.text().len()));
    let marks = findings.iter().filter_map(|finding| {
        let span = clipped(source, finding.place?.span);
        let help = finding.help.as_ref().map_or_default(|help| format!("; {help}"));
        let label = escaped(&format!("{}{help} [{}]", finding.message, finding.rule));
        Some(AnnotationKind::Primary.span(excerpt.range(span)).label(label))
    });

    let worst = findings.iter().map(|finding| finding.level).min().unwrap_or(Level::Warning);
    let snippet = Snippet::source(excerpt.text.as_str())
        .line_start(excerpt.line)
        .fold(false)
        .annotations(marks);
    renderer(style).render(&[Group::with_level(snippet_level(worst)).element(snippet)])
}

/// Returns the field and the object that a finding is about.
fn describe_subject(finding: &Finding) -> Option<String> {
    match (&finding.field, &finding.object) {
        (Some(field), Some(object)) => Some(escaped(&format!("{field} of {object}"))),
        (Some(one), None) | (None, Some(one)) => Some(escaped(one)),
        (None, None) => None,
    }
}

fn snippet_level(level: Level) -> SnippetLevel<'static> {
    match level {
        Level::Error => SnippetLevel::ERROR,
        Level::Warning => SnippetLevel::WARNING,
    }
}

fn renderer(style: Style) -> Renderer {
    let renderer = if style.coloured { Renderer::styled() } else { Renderer::plain() };
    renderer.term_width(style.width.unwrap_or(DEFAULT_WIDTH)).decor_style(DecorStyle::Ascii)
}

/// Returns the lines of a value, with the value underlined. Also underlines a nearby alias of the
/// value. Returns `None` if they may not be shown.
fn snippet(source: &Source, place: Location) -> Option<Snippet<'static, Annotation<'static>>> {
    let value = clipped(source, place.span);
    let mut marks = vec![(AnnotationKind::Primary, value, place.missing.then_some("missing here"))];
    if let Some(alias) = place.alias.filter(|alias| is_near(place.span, *alias)) {
        marks.push((
            AnnotationKind::Context,
            clipped(source, alias),
            Some("comes here by this alias"),
        ));
    }

    let first = marks.iter().map(|(_, span, _)| span.start).min().unwrap_or_default();
    let last = marks.iter().map(|(_, span, _)| span.end).max().unwrap_or_default();
    let quotable = source.find_quotable(Span::new(first, last))?;
    let lines = surrounding_lines(source, Span::new(first, last));
    let shown = Span::new(lines.start.max(quotable.start), lines.end.min(quotable.end));
    let excerpt = SourceExcerpt::new(source, shown);
    let annotations =
        marks.into_iter().map(|(kind, span, label)| kind.span(excerpt.range(span)).label(label));
    let annotations: Vec<Annotation<'static>> = annotations.collect();

    let snippet = Snippet::source(excerpt.text).path(escaped(&source.name));
    Some(snippet.line_start(excerpt.line).annotations(annotations))
}

fn is_near(value: Span, alias: Span) -> bool {
    alias.start.abs_diff(value.start) <= ALIAS_DISTANCE_MAX
}

/// Describes an alias that is too far from the value to be shown in the same snippet.
fn describe_far_alias(source: &Source, place: Location) -> Option<String> {
    let alias = place.alias.filter(|alias| !is_near(place.span, *alias))?;
    let Position { line, column } = source.position(alias.start);
    Some(format!("the alias at line {line}, column {column} brings it in"))
}

/// Limits a span to the text and to the maximum length. Moves a span after the last line to the end
/// of that line.
fn clipped(source: &Source, span: Span) -> Span {
    let text = source.text();
    let end = text.trim_end().len();
    if span.start > end {
        return Span::new(end, end);
    }
    Span::new(span.start, span.end.min(text.floor_char_boundary(span.start + UNDERLINED_MAX)))
}

/// Returns the lines of a span. Of long lines, returns only the part around the span.
fn surrounding_lines(source: &Source, span: Span) -> Span {
    let text = source.text();
    let first = source.line_of(span.start);
    let last = source.line_of(span.end);

    let start = text.floor_char_boundary(span.start.saturating_sub(CONTEXT_BYTES));
    let end = text.ceil_char_boundary((span.end + CONTEXT_BYTES).min(text.len()));
    let start = start.max(source.line_start(first));
    Span::new(start, end.min(source.line(last).end).max(start))
}

/// A part of a source as it is shown: masks replace what may be credentials, and visible characters
/// replace control characters. Both change the length, so `pieces` maps offsets to `text`.
struct SourceExcerpt<'s> {
    source: &'s Source,
    text: String,
    /// Number of the first line, from 1.
    line: usize,
    pieces: Vec<ExcerptPiece>,
}

/// A mask, or a part of one line.
#[derive(Clone, Copy, Default)]
struct ExcerptPiece {
    /// Where the piece begins in the source.
    start: usize,
    /// Where the piece begins in the excerpt.
    shown: usize,
    /// The length of the words that a mask shows. `None` if the piece is no mask.
    mask_bytes: Option<usize>,
}

impl<'s> SourceExcerpt<'s> {
    fn new(source: &'s Source, span: Span) -> Self {
        let line = source.line_of(span.start) + 1;
        let mut excerpt = Self { source, text: String::new(), line, pieces: Vec::new() };
        let mut at = span.start;
        for (mask, words) in source.masks_within(span) {
            let masked = Span::new(mask.start.max(at), mask.end.min(span.end));
            excerpt.push_text(Span::new(at, masked.start));
            excerpt.push_mask(masked, words);
            at = masked.end;
        }
        excerpt.push_text(Span::new(at, span.end));
        excerpt
    }

    fn push_text(&mut self, span: Span) {
        let mut start = span.start;
        for line in span.of(self.source.text()).split_inclusive('\n') {
            self.pieces.push(ExcerptPiece { start, shown: self.text.len(), mask_bytes: None });
            self.text += &replaced(line);
            start += line.len();
        }
    }

    /// Keeps the line breaks of the masked text, so that the following lines keep their numbers.
    fn push_mask(&mut self, masked: Span, words: &str) {
        let mask_bytes = Some(words.len());
        self.pieces.push(ExcerptPiece { start: masked.start, shown: self.text.len(), mask_bytes });
        self.text += words;
        self.text.extend(masked.of(self.source.text()).matches('\n'));
    }

    /// Converts a span of the source to a range in `text`.
    fn range(&self, span: Span) -> Range<usize> {
        // A span that begins within a mask covers that mask.
        let mask = self.source.masks_within(span).next();
        let start = mask.map_or(span.start, |(mask, _)| mask.start.min(span.start));
        self.offset(start)..self.offset(span.end)
    }

    /// Converts a byte offset in the source to an offset in `text`.
    fn offset(&self, at: usize) -> usize {
        let piece = self.pieces.partition_point(|piece| piece.start <= at).saturating_sub(1);
        let ExcerptPiece { start, shown, mask_bytes } =
            self.pieces.get(piece).copied().unwrap_or_default();
        if let Some(bytes) = mask_bytes {
            return if at > start { shown + bytes } else { shown };
        }

        let before = Span::new(start, at).of(self.source.text());
        (shown + replaced(before).len()).min(self.text.len())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::lint::diagnostics::Sentence;

    const MEGABYTE: usize = 1 << 20;

    fn finding(source: &Source, span: Span, alias: Option<Span>) -> Finding {
        let place = Location { span, alias, key: None, missing: false };
        assert!(span.end <= source.text().len());
        let sentence =
            Sentence { what: "Invalid value: no".into(), help: Some("write yes".into()) };
        Finding::at_field(Level::Error, "r", "spec.x", sentence, place)
    }

    /// Checks characters of one byte and of several.
    #[test]
    fn long_line_is_cut_around_the_value() {
        for filler in ["x ", "ä日😀 "] {
            let half = filler.repeat(MEGABYTE / 2 / filler.len());
            let source = Source::new("a.json", format!("first\n{half}VALUE{half}\nlast\n"));
            let start = "first\n".len() + half.len();
            let span = Span::new(start, start + "VALUE".len());
            let excerpt = SourceExcerpt::new(&source, surrounding_lines(&source, span));
            assert!(excerpt.text.len() <= 2 * CONTEXT_BYTES + 16, "{} bytes", excerpt.text.len());
            assert_eq!(excerpt.text.get(excerpt.range(span)), Some("VALUE"));

            let column = half.chars().count() + 1;
            for style in [Style::PLAIN, Style::COLOURED] {
                let shown = render(&source, &finding(&source, span, None), style);
                assert!(shown.contains(&format!("a.json:2:{column}")), "{shown}");
                assert!(shown.contains("..."), "{shown}");
                assert!(shown.len() < 2000, "{shown}");
            }
        }
    }

    /// If the terminal wrapped a line, the marks would no longer be below their text.
    #[test]
    fn lines_fit_the_terminal() {
        let line = format!("{}VALUE{}", "x ".repeat(200), " y".repeat(200));
        let source = Source::new("a.yaml", line);
        let mut finding = finding(&source, Span::new(400, 405), None);
        finding.message = "this is wrong, ".repeat(30);
        for (columns, widest) in
            [(10, 40), (60, 60), (100, 100), (140, 140), (200, 200), (5000, 280)]
        {
            let shown = render(&source, &finding, Style::PLAIN.for_terminal(columns));
            let line = shown.lines().find(|line| line.starts_with("1 | ")).unwrap();
            let length = line.chars().count();
            assert!(line.contains("VALUE"), "{columns}: {length}\n{shown}");
            assert!(shown.lines().all(|line| line.len() <= widest), "{shown}");
            assert!((widest - 10..=widest).contains(&length), "{columns}: {length}\n{shown}");
        }
    }

    #[test]
    fn long_value_is_cut_after_its_beginning() {
        let source = Source::new("a.json", format!("a: {}\nb: 1\n", "v".repeat(MEGABYTE)));
        let span = Span::new(3, 3 + MEGABYTE);
        let shown = clipped(&source, span);
        assert_eq!(shown, Span::new(3, 3 + UNDERLINED_MAX));
        assert_eq!(
            surrounding_lines(&source, shown),
            Span::new(0, 3 + UNDERLINED_MAX + CONTEXT_BYTES)
        );

        let shown = render(&source, &finding(&source, span, None), Style::PLAIN);
        assert!(shown.contains("a.json:1:4\n"), "{shown}");
        assert!(shown.contains("\n  |    ^^^^^^^^^^"), "{shown}");
        assert!(shown.lines().all(|line| line.chars().count() <= DEFAULT_WIDTH), "{shown}");
    }

    #[test]
    fn an_alias_far_away_is_named() {
        let source = Source::new(
            "a.yaml",
            format!("a: &x VALUE\n{}b: *x\n", "# comment\n".repeat(ALIAS_DISTANCE_MAX)),
        );
        let alias = source.text().len() - 3;
        let finding = finding(&source, Span::new(6, 11), Some(Span::new(alias, alias + 2)));
        let shown = render(&source, &finding, Style::PLAIN);
        let note = format!(
            "  = note: the alias at line {}, column 4 brings it in\n",
            ALIAS_DISTANCE_MAX + 2
        );

        assert!(shown.contains("a.yaml:1:7\n"), "{shown}");
        assert!(shown.contains(&note), "{shown}");
        assert!(shown.lines().count() < 10, "{shown}");
    }
}
