//! Decides what the excerpts of a text may show: only its Etcds, and of those only what the audit
//! log would record.
//!
//! A finding is printed with the lines around it, and a file may contain credentials. A *mask*
//! replaces such a value in these lines.

use serde_json::Value;

use super::diagnostics::Source;
use super::manifest::{self as reader, Part, Span};
use super::select::{self, Manifest, Subject};
use crate::base::text::{escaped, placeholder, quoted};
use crate::base::util::credentials::{REMOVED, has_only_words};
use crate::base::util::tree::Tree;
use crate::etcd::audited::{filter_key, is_plain_path};
use crate::etcd::json::audit::content::ANY;
use crate::webhook::audit::Redacted;

/// Parts of a text, each with the words that an excerpt shows instead.
type Masks = Vec<(Span, String)>;

/// Limits the excerpts of a source. `file` was read from it.
pub(super) fn restrict(source: &mut Source, file: &reader::File) {
    let mut masks = Masks::new();
    masks.extend(file.broken_lines.iter().filter_map(|line| mask_line(*line, source.text())));
    masks.extend(file.loose.iter().filter_map(mask_comment));
    masks.extend(mask_tags_and_anchors(source.text()));
    let spans = list_etcd_spans(file, source.text(), &mut masks);
    source.quote_only(spans);
    source.mask(masks);
}

/// Lists the parts of a text that are known to be an Etcd, a review of one, or a comment for
/// `lint`. Adds their masks.
fn list_etcd_spans(file: &reader::File, text: &str, masks: &mut Masks) -> Vec<Span> {
    let mut spans = file.broken_lines.clone();
    let mut comments: Vec<&reader::Comment> = file.loose.iter().collect();
    for document in &file.documents {
        // Show nothing of a document with two kinds: a `---` is missing, so the fields of another
        // object, perhaps a Secret, are mixed with the Etcd's.
        if document.duplicates.iter().any(|duplicate| duplicate.name == "kind") {
            continue;
        }

        comments.extend(&document.comments);
        mask_around_values(document, masks);
        for subject in select::subjects(document.root(text)) {
            match subject {
                Subject::Review(part) if !reviews_only_etcds(part) => {}
                Subject::Review(part) => {
                    spans.push(part.span());
                    list_reviewed(part).for_each(|object| mask_etcd(object, masks));
                }
                Subject::Etcd(Manifest { part, .. })
                | Subject::Foreign {
                    part,
                    why:
                        select::Foreign::Version(_) | select::Foreign::Kind(_) | select::Foreign::Listed,
                } => {
                    spans.push(part.span());
                    mask_etcd(part, masks);
                }
                Subject::Foreign { .. }
                | Subject::Wrapped { .. }
                | Subject::Unknown { .. }
                | Subject::Other(_) => {}
            }
        }
    }

    // Outside of Etcds, only comments for `lint` are shown, and only if they have their own line.
    spans.sort();
    let is_within_etcd = |comment: Span| {
        let before = spans.get(..spans.partition_point(|span| span.start <= comment.start));
        before.and_then(<[Span]>::last).is_some_and(|span| comment.start < span.end)
    };
    comments.retain(|comment| is_for_lint(comment) && !is_within_etcd(comment.span));
    let own_lines = comments.into_iter().map(|comment| comment.span).filter(|span| {
        text.get(..span.start)
            .is_some_and(|it| it.is_empty() || it.trim_end_matches([' ', '\t']).ends_with('\n'))
    });
    spans.iter().copied().chain(own_lines).collect()
}

/// Lists the new and the old object of a review.
fn list_reviewed(review: Part<'_>) -> impl Iterator<Item = Part<'_>> {
    let objects = ["object", "oldObject"].map(|name| review.field("request")?.field(name));
    objects.into_iter().flatten().filter(|object| !object.is_null())
}

fn reviews_only_etcds(review: Part<'_>) -> bool {
    list_reviewed(review).all(|object| {
        object.field("spec").is_some()
            && object
                .text_of("kind")
                .is_none_or(|kind| [crate::etcd::KIND, "Scale"].contains(&kind))
    })
}

/// Masks the keys and values of an Etcd that the audit log's filter would change or remove.
fn mask_etcd(etcd: Part<'_>, masks: &mut Masks) {
    let filtered = Redacted::new(Tree::from_value(etcd.value()), None).manifest;
    mask_differences(etcd, filtered.as_ref(), masks);
}

/// Masks each key and scalar in `part` that the filter changes. `filtered` is the same value after
/// the filter, or `None` if the filter has dropped it.
fn mask_differences(part: Part<'_>, filtered: Option<&Tree<'_>>, masks: &mut Masks) {
    for (name, field) in part.fields() {
        let clean = filter_key(name);
        let kept = filtered.and_then(|object| object.get(clean.as_deref().unwrap_or(name)));
        mask_differences(field, kept, masks);
        if let Some(clean) = clean {
            masks.extend(field.location().key.map(|key| mask_scalar(part, key, &clean)));
        }
    }
    for (index, item) in part.items().enumerate() {
        let kept = if let Some(Tree::List(items)) = filtered { items.get(index) } else { None };
        mask_differences(item, kept, masks);
    }

    let clean = match (part.scalar(), filtered) {
        // A list or an object was handled above. A scalar that is no text has passed the filter.
        (None, _) | (_, Some(Tree::Scalar(_))) => return,
        (Some(Value::String(text)), _) if is_only_variable(text) => return,
        // A text needs a mask only if the filter has changed it.
        (Some(value), Some(Tree::Text(clean))) if value.as_str() == Some(&**clean) => return,
        (_, Some(Tree::Text(clean))) => &**clean,
        _ => REMOVED,
    };
    masks.push(mask_scalar(part, part.span(), clean));
}

/// Whether a value is nothing but a variable such as `${NAME}`.
fn is_only_variable(text: &str) -> bool {
    let name = text.strip_prefix("${").or_else(|| text.strip_prefix("$("));
    placeholder::find(text) == Some(text)
        && name.is_some_and(|name| is_plain_path(name.trim_end_matches(['}', ')'])))
}

fn mask_scalar(part: Part<'_>, span: Span, clean: &str) -> (Span, String) {
    let has_quotes = part.written(span).starts_with(['"', '\'']);
    (span, if has_quotes { quoted(clean) } else { escaped(clean) })
}

/// Masks what a document has outside its values: comments, and the values that a repeated key
/// replaces.
fn mask_around_values(document: &reader::Document, masks: &mut Masks) {
    masks.extend(document.comments.iter().filter_map(mask_comment));
    for duplicate in &document.duplicates {
        masks.extend(duplicate.replaced.map(|value| (value, REMOVED.to_owned())));
        masks.extend(filter_key(&duplicate.name).map(|key| (duplicate.first, escaped(&key))));
    }
}

fn mask_comment(comment: &reader::Comment) -> Option<(Span, String)> {
    let clean = ANY.filter(&comment.text, REMOVED)?;
    Some((comment.span, format!("#{}", escaped(&clean))))
}

/// Masks the tags and anchors that aren't plain words. YAML reads a password without quotes as one
/// of them if it begins with `!` or `&`.
fn mask_tags_and_anchors(text: &str) -> impl Iterator<Item = (Span, String)> {
    text.match_indices(['!', '&']).filter_map(move |(at, _)| {
        let (before, rest) = text.split_at(at);
        let begins_value = before.strip_suffix(' ')?.trim_end_matches(' ').ends_with([':', '-']);
        if !begins_value {
            return None;
        }

        let word = rest.split(|it: char| it.is_whitespace() || ",[]{}".contains(it)).next()?;
        // Begin at the first letter or digit, as `mask_line` does. Of two masks with the same
        // start, `Source::mask` keeps the one that hides more.
        let name = word.trim_start_matches(|it: char| !it.is_alphanumeric());
        let end = at + word.len();
        (!has_only_words(name)).then(|| (Span::new(end - name.len(), end), REMOVED.to_owned()))
    })
}

fn is_for_lint(comment: &reader::Comment) -> bool {
    comment.text.contains("etcd-warden")
}

/// Masks a line that can't be parsed, from the first letter or digit after its key. Nothing says
/// which field that value belongs to.
fn mask_line(line: Span, text: &str) -> Option<(Span, String)> {
    let is_space = |character: char| matches!(character, ' ' | '\u{a0}');
    let start = line.of(text).trim_start_matches([' ', '\t', '-']);
    let value = match start.split_once(':') {
        Some((key, value))
            if is_plain_path(key) && !value.starts_with(|it: char| !is_space(it)) =>
        {
            value
        }
        _ => start,
    };
    let hidden = value.trim_start_matches(|character: char| !character.is_alphanumeric());
    (!hidden.is_empty()).then(|| (Span::new(line.end - hidden.len(), line.end), REMOVED.to_owned()))
}
