//! Splits a file into documents like kubectl's decoder (`k8s.io/apimachinery/pkg/util/yaml`).
//!
//! A file that begins with `{` is read as a stream of JSON values until the first error. The rest,
//! or a whole file that doesn't begin with `{`, is split at lines that begin with `---`.

use super::SyntaxError;
use super::node::Span;
use serde::de::IgnoredAny;

/// The beginning of a line that separates documents.
const SEPARATOR: &str = "---";
/// Maximum number of documents in a file.
const DOCUMENTS_MAX: usize = 100_000;

/// The text of one document.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Chunk {
    pub(super) span: Span,
    /// The JSON parser's error, if this is the first document of a file that begins with `{`. The
    /// text may still be valid YAML.
    pub(super) not_json: Option<SyntaxError>,
}

impl Chunk {
    fn new(start: usize, end: usize) -> Self {
        Self { span: Span::new(start, end), not_json: None }
    }

    fn unless_blank(text: &str, start: usize, end: usize) -> Option<Self> {
        Some(Self::new(start, end)).filter(|chunk| !chunk.span.of(text).trim().is_empty())
    }
}

/// Splits a file into documents. A separator that kubectl doesn't accept is an error, but
/// still separates documents here.
pub(super) fn split(text: &str) -> (Vec<Chunk>, Vec<SyntaxError>) {
    let (mut chunks, at, not_json) = split_json_values(text);
    let has_valid_json = !chunks.is_empty();
    let mut errors = Vec::new();
    split_yaml_documents(text, at, &mut chunks, &mut errors);

    if !has_valid_json && let Some(first) = chunks.first_mut() {
        first.not_json = not_json;
    }

    if chunks.len() + errors.len() > DOCUMENTS_MAX {
        let error =
            SyntaxError::at(text, 0, format!("the file has more than {DOCUMENTS_MAX} documents"));
        return (Vec::new(), vec![error.with_help("split it into several files")]);
    }
    (chunks, errors)
}

/// Returns the JSON values at the beginning of a file, the offset after the last value, and why the
/// rest isn't JSON.
fn split_json_values(text: &str) -> (Vec<Chunk>, usize, Option<SyntaxError>) {
    let mut chunks = Vec::new();
    if !text.trim_start().starts_with('{') {
        return (chunks, 0, None);
    }

    let mut values = serde_json::Deserializer::from_str(text).into_iter::<IgnoredAny>();
    let mut at = 0;
    loop {
        match values.next() {
            // Stop early: `split` rejects the whole file.
            _ if chunks.len() > DOCUMENTS_MAX => return (chunks, text.len(), None),
            None => return (chunks, text.len(), None),
            Some(Ok(_)) => {
                chunks.push(Chunk::new(at, values.byte_offset()));
                at = values.byte_offset();
            }
            Some(Err(error)) => return (chunks, at, Some(json_error(text, &error))),
        }
    }
}

fn json_error(text: &str, error: &serde_json::Error) -> SyntaxError {
    let at = (line_start(text, error.line()) + error.column().saturating_sub(1)).min(text.len());

    let sentence = error.to_string();
    match sentence.rsplit_once(" at line ").map_or(&*sentence, |(sentence, _)| sentence) {
        // serde_json has no error category for the nesting limit.
        "recursion limit exceeded" => SyntaxError::too_deep(text, at),
        sentence => SyntaxError::at(text, at, sentence.to_owned()),
    }
}

/// Returns the offset of a line. `number` counts from 1.
fn line_start(text: &str, number: usize) -> usize {
    match number {
        0 | 1 => 0,
        _ => text.match_indices('\n').nth(number - 2).map_or(text.len(), |(at, _)| at + 1),
    }
}

fn split_yaml_documents(
    text: &str,
    from: usize,
    chunks: &mut Vec<Chunk>,
    errors: &mut Vec<SyntaxError>,
) {
    let mut start = from;
    let mut at = from;
    for line in text.get(from..).unwrap_or_default().split_inclusive('\n') {
        if let Some(rest) = line.strip_prefix(SEPARATOR) {
            chunks.extend(Chunk::unless_blank(text, start, at));
            start = at + line.len();
            errors.extend(check_separator(rest, at));
            if chunks.len() + errors.len() > DOCUMENTS_MAX {
                return;
            }
        }
        at += line.len();
    }

    chunks.extend(Chunk::unless_blank(text, start, text.len()));
}

/// Returns an error if a document begins on the line of `---`. YAML allows such a line, but kubectl
/// doesn't. `rest` is what follows `---`, and `line_offset` where the line begins.
fn check_separator(rest: &str, line_offset: usize) -> Option<SyntaxError> {
    let content = rest.trim();
    if content.is_empty() || content.starts_with('#') {
        return None;
    }

    let start = line_offset + SEPARATOR.len() + (rest.len() - rest.trim_start().len());
    let span = Span::new(start, start + content.len());
    let error = SyntaxError::new(span, "kubectl takes nothing but a comment behind \"---\"");
    Some(error.with_help("begin the document on the next line"))
}
