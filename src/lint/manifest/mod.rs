//! Reads manifests as kubectl does, and keeps the position of every value.
//!
//! [`read`] splits the text of a file into documents. A document returns the whole value as JSON,
//! and the position of the value at a JSON pointer or a Kubernetes field path. This module is pure,
//! and only turns text into documents and errors.
//!
//! kubectl reads manifests with `k8s.io/apimachinery/pkg/util/yaml` and `sigs.k8s.io/yaml`, which
//! is based on go-yaml v2. A table in the tests contains these libraries' results for unusual
//! texts, and another lists the differences.
//!
//! As in kubectl, `<<: *anchor` wins over an earlier key that the anchor has too, and only a
//! comment may follow `---` on its line.

mod build;
mod conflict;
mod encoding;
mod locate;
mod node;
mod scalar;
mod stream;
#[cfg(test)]
mod tests;

pub(crate) use encoding::{GitCryptError, decode, is_git_crypt};
pub use locate::Location;
pub(crate) use locate::Part;
pub use node::Span;

/// What to do with a manifest that contains variables.
pub(crate) const REPLACE_VARIABLES: &str =
    "lint the result of the tool that replaces it, such as envsubst or flux build";

use crate::etcd::KIND;
use crate::etcd::audited::is_plain_path;
use node::Child;

/// Maximum nesting of lists and mappings, which is also the server's limit.
const DEPTH_MAX: usize = 128;

/// What a file contains.
#[derive(Debug, Default)]
pub(crate) struct File {
    /// The documents that could be read.
    pub documents: Vec<Document>,
    /// Why the other documents could not be read.
    pub errors: Vec<SyntaxError>,
    /// Text after the end of a document (`...`), which kubectl ignores silently.
    pub unread: Vec<Span>,
    /// Comments between two `---` without a document.
    pub loose: Vec<Comment>,
    /// The line of the error in each unreadable document that has `kind: Etcd`. A message may show
    /// such a line, but no line of another unreadable document, which may be a Secret.
    pub broken_lines: Vec<Span>,
}

/// One document.
#[derive(Debug)]
pub(crate) struct Document {
    root: Child,
    /// The document's comments, in order.
    pub comments: Vec<Comment>,
    /// Keys that occur twice in one mapping, in the order of the second occurrence.
    pub duplicates: Vec<Duplicate>,
}

/// A comment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Comment {
    /// The comment's position, including `#`.
    pub span: Span,
    /// The comment's text, without `#`.
    pub text: String,
}

/// A key that occurs twice in one mapping. The second value counts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Duplicate {
    /// The key.
    pub name: String,
    /// Position of the first occurrence.
    pub first: Span,
    /// Position of the second occurrence, or of the merge that adds the key.
    pub second: Span,
    /// Position of the value that no longer counts.
    pub replaced: Option<Span>,
}

/// Why a document can't be read. An error quotes nothing of the text, which may be a credential.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct SyntaxError {
    /// The position of the error.
    pub span: Span,
    /// What is wrong.
    pub message: String,
    /// How to fix the error.
    pub help: Option<String>,
}

impl SyntaxError {
    /// Returns the error for more nesting than the server accepts.
    fn too_deep(text: &str, at: usize) -> Self {
        let message = format!("lists and mappings are nested deeper than {DEPTH_MAX}");
        Self::at(text, at, message).with_help("no Etcd is: look for a bracket too many")
    }

    fn new(span: Span, message: &str) -> Self {
        Self { span, message: message.to_owned(), help: None }
    }

    fn with_help(self, help: &str) -> Self {
        Self { help: Some(help.to_owned()), ..self }
    }

    /// Returns an error at one character.
    fn at(text: &str, at: usize, message: String) -> Self {
        let length = text.get(at..).and_then(|rest| rest.chars().next()).map_or(0, char::len_utf8);
        Self { span: Span::new(at, at + length), message, help: None }
    }
}

impl Document {
    /// Returns the whole document. `text` must be the text that was passed to [`read`].
    pub(crate) fn root<'d>(&'d self, text: &'d str) -> Part<'d> {
        Part { child: &self.root, text }
    }
}

/// Reads a file. A document that can't be read doesn't prevent the other documents from being read.
pub(crate) fn read(text: &str) -> File {
    let (chunks, errors) = stream::split(text);
    let mut file = File { errors, ..File::default() };
    let mut budget = build::Budget::default();
    for chunk in chunks {
        // Skip the rest of a file that is too large. The document that has exceeded the limit has
        // already added the error.
        if budget.is_exhausted() && !file.errors.is_empty() {
            break;
        }

        let conflict = || conflict::find_conflict(text, chunk.span);
        match build::build(text, chunk.span, &mut budget) {
            // The marker of a Git merge conflict is valid YAML, a string, if it is alone between
            // two `---`.
            Ok(built) if built.is_scalar() && conflict().is_some() => {
                file.errors.extend(conflict());
            }
            Ok(built) => {
                file.documents.extend(built.document);
                file.loose.extend(built.loose);
                file.unread.extend(built.unread);
            }
            // Each step replaces the YAML parser's error with a more specific one, if there is one:
            // the JSON parser's, a no-break space, a merge conflict.
            Err(error) => {
                let not_json = if is_json(chunk.span.of(text)) { chunk.not_json } else { None };
                let error = not_json.unwrap_or(error);
                let error =
                    find_no_break_space(text, chunk.span, error.span.start).unwrap_or(error);
                let error = conflict().unwrap_or(error);
                if calls_itself_etcd(chunk.span.of(text)) {
                    file.broken_lines.push(find_line(text, chunk.span, error.span.start));
                }
                file.errors.push(error);
            }
        }
    }

    file.errors.sort_by_key(|error| error.span);
    file
}

/// Returns the error for a no-break space after a key's colon, as text from a web page has it. The
/// parser fails at `at`, in that line or in the next one.
fn find_no_break_space(text: &str, document: Span, at: usize) -> Option<SyntaxError> {
    let lines = Span::new(document.start, find_line(text, document, at).end).of(text);
    let (before, rest) = lines.split_at(lines.rfind(":\u{a0}")?);
    let key = before.rsplit('\n').next()?.trim_start_matches([' ', '-']);
    let is_near = rest.lines().filter(|line| !line.trim().is_empty()).count() <= 2;
    if !is_near || !is_plain_path(key) {
        return None;
    }

    let message = "a no-break space (U+00A0) follows the key's colon".to_owned();
    let error = SyntaxError::at(text, document.start + before.len() + 1, message);
    Some(error.with_help("write an ordinary space"))
}

/// Returns the line that contains `at`, or the document's last line if `at` is beyond its end.
fn find_line(text: &str, document: Span, at: usize) -> Span {
    let document = document.trim_end(text);
    let before = Span::new(document.start, at.min(document.end)).of(text);
    let start = document.start + before.rfind('\n').map_or(0, |line_break| line_break + 1);
    Span::new(start, document.end).first_line(text)
}

/// Whether a document that can't be parsed has the kind Etcd, and no other kind beside it.
fn calls_itself_etcd(text: &str) -> bool {
    let is_etcd = |rest: &str| {
        let value = rest.trim_start_matches([' ', ':', '"', '\'']);
        value.split(|character: char| !character.is_alphanumeric()).next() == Some(KIND)
    };
    let kinds: Vec<&str> = if is_json(text) {
        text.split("\"kind\"").skip(1).collect()
    } else {
        text.lines().filter_map(|line| line.strip_prefix("kind:")).collect()
    };
    // A second `apiVersion` belongs to another object, whose `---` is missing.
    let versions = text.lines().filter(|line| line.starts_with("apiVersion:")).count();
    versions <= 1 && !kinds.is_empty() && kinds.into_iter().all(is_etcd)
}

/// Whether a text was meant as JSON. YAML's own braces seldom contain quoted keys.
fn is_json(text: &str) -> bool {
    text.trim_start().strip_prefix('{').is_some_and(|rest| rest.trim_start().starts_with('"'))
}
