//! Warns of the mistakes that only a person makes in a review, since an API server prevents them.

mod known;
mod typos;

use super::about::About;
use super::case::{Case, Change};
use crate::rules::{Finding, REVIEW_INCOMPLETE, warning};

/// Returns the warnings about a review. Their fields are paths in the review, not in its object.
pub(super) fn check(case: &Case<'_>, about: &About<'_>) -> Vec<Finding> {
    let mut found = Vec::new();
    let mut missing = |field: &str, problem: &'static str, fix: &'static str| {
        found.push(warning(field, problem).fix(fix).with_id(REVIEW_INCOMPLETE));
    };
    if about.namespace.is_empty() {
        let problem = "request.namespace is missing, and some rules and levels depend on it";
        missing("request.namespace", problem, "write one, such as \"namespace\": \"default\"");
    }
    // For a new Etcd, a rule requires the name.
    if about.name.is_empty() && !matches!(case, Case::Create(_)) {
        let problem = "request.name is missing, and some rules depend on it";
        missing("request.name", problem, "write that of the Etcd, such as \"name\": \"main\"");
    }
    if is_from_api_server(about.body) {
        return found;
    }
    if changes_only_status(case) {
        let problem = "request.subResource is missing, so the change of the status is ignored";
        missing("request.subResource", problem, "write \"subResource\": \"status\" to validate it");
    }
    found.extend(typos::find(about.body));
    found
}

/// Whether a review has managed fields, without white space. The API server has then removed all fields that its CRD
/// lacks, so each field that is unknown here is a newer one.
fn is_from_api_server(body: &str) -> bool {
    memchr::memmem::find(body.as_bytes(), br#""managedFields":[{"#).is_some()
}

fn changes_only_status(case: &Case<'_>) -> bool {
    let Case::Update(Change { old, new }) = case else { return false };
    old.status != new.status && old.spec == new.spec && old.metadata == new.metadata
}
