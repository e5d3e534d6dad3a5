//! Validates an AdmissionReview as the server would.

use super::manifest::described;
use super::{Lint, Validated};
use crate::admission::{Audited, Policy, review_within};
use crate::audit::Stage;
use crate::diagnostics::{Finding, Level, Sentence};
use crate::manifest::Part;
use crate::rules::NOT_VALIDATED;
use serde::de::IgnoredAny;

/// Returns what the server would find in a review.
pub(super) fn validated(lint: &Lint, part: Part<'_>) -> Validated {
    let policy = Policy::new(&lint.settings, Audited::All);
    let body = body(part);
    let outcome = match review_within(&lint.filter.allowances, Stage::Validate, body.as_bytes(), &policy) {
        Ok(outcome) => outcome,
        Err(no_review) => {
            return Validated {
                findings: vec![not_validated(part, &no_review.to_string())],
                left_out: 0,
                is_rejected: true,
            };
        }
    };
    let object = object(part).unwrap_or(part);
    let namespace = part.field("request").and_then(|request| request.field("namespace")?.text());
    let name = described(object, namespace);
    let finding = |level, rule: &str, field: &str, message: &str| Finding {
        object: Some(name.clone()),
        ..Finding::of_field(level, rule, field, message, object.at_field(field))
    };
    let record = outcome.record.as_deref();
    let rejection =
        record.and_then(|record| record.message.as_deref()).map(|message| not_validated(part, message));
    let violations = record.map_or(&[][..], |record| &record.violations).iter();
    let violations = violations.map(|found| finding(Level::Error, found.rule, &found.field, &found.message));
    let warnings = outcome.warnings.iter().map(|warning| {
        finding(Level::Warning, warning.id, warning.field.as_deref().unwrap_or_default(), &warning.text)
    });
    Validated {
        is_rejected: rejection.is_some(),
        findings: rejection.into_iter().chain(violations).chain(warnings).collect(),
        left_out: record.map_or(0, |record| record.violations_left_out),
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
    Finding {
        level: Level::Error,
        rule: NOT_VALIDATED.to_owned(),
        message: what,
        help,
        field: None,
        pointer: None,
        object: None,
        place: Some(part.location()),
    }
}
