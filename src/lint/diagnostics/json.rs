//! Writes findings as JSON. The field names are part of the format, which `docs/json.md` describes.

use super::{Finding, Source};
use crate::lint::manifest::Span;
use serde::Serialize;

/// One finding.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Entry<'f> {
    level: &'static str,
    rule: &'f str,
    message: &'f str,
    #[serde(skip_serializing_if = "Option::is_none")]
    help: Option<&'f str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    field: Option<&'f str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pointer: Option<&'f str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    object: Option<&'f str>,
    file: &'f str,
    #[serde(flatten)]
    region: Option<Region>,
    #[serde(skip_serializing_if = "Option::is_none")]
    alias: Option<Region>,
}

/// A part of a text. Lines and columns count from 1, columns in characters, and the end is after
/// the last character.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
struct Region {
    line: usize,
    column: usize,
    end_line: usize,
    end_column: usize,
}

impl Region {
    fn new(source: &Source, span: Span) -> Self {
        let super::Region { start, end } = source.region(span);
        Self { line: start.line, column: start.column, end_line: end.line, end_column: end.column }
    }
}

impl<'f> Entry<'f> {
    /// Returns the entry for a finding in a text.
    pub(crate) fn new(source: &'f Source, finding: &'f Finding) -> Self {
        Self {
            level: finding.level.name(),
            rule: &finding.rule,
            message: &finding.message,
            help: finding.help.as_deref(),
            field: finding.field.as_deref().filter(|field| !field.is_empty()),
            pointer: finding.pointer.as_deref(),
            object: finding.object.as_deref(),
            file: &source.name,
            region: finding.place.map(|place| Region::new(source, place.span)),
            alias: finding
                .place
                .and_then(|place| place.alias)
                .map(|alias| Region::new(source, alias)),
        }
    }
}
