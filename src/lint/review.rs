//! Validates an AdmissionReview as the server would.

use super::select::described;
use super::{Lint, Validated};
use crate::admission::check_review;
use crate::diagnostics::{Finding, Level, Sentence};
use crate::manifest::Part;
use crate::rules::{NOT_VALIDATED, Violation};
use serde::de::IgnoredAny;

/// Returns what the server would find in a review.
pub(super) fn validated(lint: &Lint, part: Part<'_>) -> Validated {
    let checked = match check_review(body(part).as_bytes(), &lint.settings, &lint.filter.options) {
        Ok(checked) => checked,
        Err(no_review) => {
            let findings = vec![not_validated(part, &no_review.to_string())];
            return Validated { findings, left_out: 0, is_rejected: true };
        }
    };
    let object = object(part).unwrap_or(part);
    let namespace = part.field("request").and_then(|request| request.text_of("namespace"));
    let name = described(object, namespace);
    let finding = |level, rule: &str, field: &str, message: &str| {
        Finding::of_field(level, rule, field, message, object.at_field(field)).about(&name)
    };
    let rejection = checked.not_validated().map(|message| not_validated(part, message));
    let violation = |level, found: &Violation| finding(level, found.rule, &found.field, &found.message);
    let violations = checked.violations.iter().map(|found| violation(Level::Error, found));
    let tolerated = checked.tolerated.iter().map(|found| violation(Level::Warning, found));
    let warnings = checked.warnings.iter().map(|warning| {
        finding(Level::Warning, warning.id, warning.field.as_deref().unwrap_or_default(), &warning.text)
    });
    Validated {
        is_rejected: rejection.is_some(),
        findings: rejection.into_iter().chain(violations).chain(tolerated).chain(warnings).collect(),
        left_out: checked.more_violations,
    }
}

/// Returns the body of the request. Keeps the text of a JSON file, which may contain more than a value parsed from it.
fn body(part: Part<'_>) -> String {
    let text = part.source();
    match serde_json::from_str::<IgnoredAny>(text) {
        Ok(_) => text.to_owned(),
        Err(_) => part.value().to_string(),
    }
}

/// Returns the object that the review is about.
fn object(part: Part<'_>) -> Option<Part<'_>> {
    let request = part.field("request")?;
    let is_object = |name| request.field(name).filter(|object| !object.is_null());
    is_object("object").or_else(|| is_object("oldObject"))
}

fn not_validated(part: Part<'_>, message: &str) -> Finding {
    let Sentence { what, help } = Sentence::read(message, NOT_VALIDATED);
    Finding { place: Some(part.location()), ..Finding::new(Level::Error, NOT_VALIDATED, what, help) }
}
