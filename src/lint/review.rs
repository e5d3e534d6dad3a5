//! Validates an AdmissionReview as the server would.

use serde::de::IgnoredAny;

use super::Validated;
use super::locate::locate;
use super::select::describe_etcd;
use crate::base::text::phrase::InputFinding;
use crate::lint::diagnostics::{Finding, Level};
use crate::lint::manifest::Part;
use crate::rules::{NOT_VALIDATED, REVIEW_INCOMPLETE, REVIEW_TYPO};
use crate::webhook::admission::{CheckError, Policy, check_review};
use crate::webhook::audit::Stage;

/// Returns what the server would find in a review.
pub(super) fn validate_review(policy: &Policy, part: Part<'_>) -> Validated {
    let found = match check_review(Stage::Validate, request_body(part).as_bytes(), policy, None) {
        Ok(found) => found,
        Err(CheckError::Rejected(rejection)) => return not_validated(part, &rejection.why),
        Err(CheckError::NoReview(no_review)) => return not_validated(part, &no_review.explain()),
    };

    let object = reviewed_object(part).unwrap_or(part);
    let namespace = part.field("request").and_then(|request| request.text_of("namespace"));
    let name = describe_etcd(object, namespace);
    // The field paths of these two warnings begin at the review, and all others at the Etcd.
    let root = |id| if [REVIEW_INCOMPLETE, REVIEW_TYPO].contains(&id) { part } else { object };
    let findings =
        found.all.iter().map(|finding| locate(finding, root(finding.id)).about(&name)).collect();
    Validated { findings, left_out: found.left_out, is_rejected: false }
}

/// Returns the review as JSON. A text that is JSON already stays as it is, since parsing would lose
/// details such as a repeated key.
fn request_body(part: Part<'_>) -> String {
    let text = part.source();
    match serde_json::from_str::<IgnoredAny>(text) {
        Ok(_) => text.to_owned(),
        Err(_) => part.value().to_string(),
    }
}

/// Returns the object that the review is about.
fn reviewed_object(part: Part<'_>) -> Option<Part<'_>> {
    let request = part.field("request")?;
    let non_null = |name| request.field(name).filter(|object| !object.is_null());
    non_null("object").or_else(|| non_null("oldObject"))
}

fn not_validated(part: Part<'_>, why: &InputFinding) -> Validated {
    let finding = Finding::new(
        Level::Error,
        NOT_VALIDATED,
        why.problem.to_string(),
        Some(why.fix.to_string()),
    );
    Validated {
        findings: vec![Finding { place: Some(part.location()), ..finding }],
        left_out: 0,
        is_rejected: true,
    }
}
