//! Warns of mistakes in an AdmissionReview that a person has typed by hand, for example to try the
//! webhook with curl. An API server never makes these mistakes.

mod known;
mod typos;

use super::case::{Case, UpdatePair};
use super::context::ReviewContext;
use crate::base::text::phrase::{phrase, plain};
use crate::etcd::fields::Walk as _;
use crate::etcd::{BOOTSTRAPPED, Etcd, Path};
use crate::rules::{Finding, REVIEW_INCOMPLETE, REVIEW_TYPO, View, warning};

/// Returns the warnings about a review. Each warning's field is a path in the review, not in the
/// reviewed object.
pub(super) fn check(case: &Case<'_>, context: &ReviewContext<'_>) -> Vec<Finding> {
    let mut found = Vec::new();

    if context.namespace.is_empty() {
        let problem = "request.namespace is missing, and some rules and levels depend on it";
        found.push(incomplete(
            "request.namespace",
            problem,
            "write one, such as \"namespace\": \"default\"",
        ));
    }

    // On creation, a rule already reports a missing name.
    if context.name.is_empty() && !matches!(case, Case::Create(_)) {
        let problem = "request.name is missing, and some rules depend on it";
        found.push(incomplete(
            "request.name",
            problem,
            "write that of the Etcd, such as \"name\": \"main\"",
        ));
    }

    if is_from_api_server(context.body) {
        return found;
    }

    if changes_only_status(case) {
        let problem = "request.subResource is missing, so the change of the status is ignored";
        found.push(incomplete(
            "request.subResource",
            problem,
            "write \"subResource\": \"status\" to validate it",
        ));
    }

    if undoes_unrecorded_join(case) {
        let problem = "oldObject lacks status.bootstrapWithExistingCluster, and only that record \
                       makes the condition final";
        let fix =
            r#"add it to both objects, as {"joinedAt": "2026-01-01T00:00:00Z", "members": […]}"#;
        found.push(incomplete("request.oldObject.status", problem, fix));
    }

    found.extend(typos::find_typos(context.body));
    found.extend(check_stored_status(case));
    found
}

fn incomplete(field: &str, problem: &'static str, fix: &'static str) -> Finding {
    warning(field, problem).fix(fix).with_id(REVIEW_INCOMPLETE)
}

/// Whether an API server has sent the review: it writes managed fields, and no white space. It has
/// also pruned the fields that the CRD lacks, so an unknown field is a newer one, and no typo.
fn is_from_api_server(body: &str) -> bool {
    memchr::memmem::find(body.as_bytes(), br#""managedFields":[{"#).is_some()
}

fn changes_only_status(case: &Case<'_>) -> bool {
    let Case::Update(UpdatePair { old, new }) = case else { return false };
    old.status != new.status && old.spec == new.spec && old.metadata == new.metadata
}

/// Whether a status update takes back the condition of a complete join, while the old status lacks
/// the join's record, `status.bootstrapWithExistingCluster`. The rules allow that update, which
/// surprises people who wrote only the condition. An operator always writes both.
fn undoes_unrecorded_join(case: &Case<'_>) -> bool {
    let change = match case {
        Case::UpdateStatus(change) => change,
        Case::Update(change) if changes_only_status(case) => change,
        _ => return false,
    };
    let lacks_record = change
        .old
        .status
        .get()
        .is_some_and(|status| status.bootstrap_with_existing_cluster.is_absent());
    let old = View::new(&change.old, "");
    let new = View::new(&change.new, "");
    let undoes_join = || old.is_join_complete() && !new.is_join_complete();

    // etcd-druid itself drops the condition, once the source is gone from the spec and the record.
    let drops_condition =
        new.status().is_some_and(|it| it.conditions_of(BOOTSTRAPPED).next().is_none());
    let is_cleanup = drops_condition && old.bootstrap().is_none();
    lacks_record && undoes_join() && !is_cleanup
}

/// Finds the first value of a wrong type in the status of `oldObject`, such as `true` for `"True"`.
/// No rule reports such a value, since no cluster stores one.
fn check_stored_status(case: &Case<'_>) -> Option<Finding> {
    let old = match case {
        // The status doesn't matter for an update that changes only labels or annotations.
        Case::Update(change) if change.old.spec == change.new.spec => return None,
        Case::Update(change) | Case::UpdateStatus(change) => &change.old,
        Case::Delete(old) => old,
        Case::Create(_) | Case::UpdateScale(_) => return None,
    };
    find_mistyped_status(old, "request.oldObject.status")
}

/// Warns of the first value of a wrong type in a stored status. `name` is the path of the status.
pub(crate) fn find_mistyped_status(old: &Etcd<'_>, name: &'static str) -> Option<Finding> {
    let mut first = None;
    old.status.walk(&Path::Field(&Path::Root, name), &mut |path, wrong| {
        if first.is_some() {
            return;
        }

        // A path links from its end: this one is `…[i].status`.
        let is_condition_status = matches!(path, Path::Field(Path::Index(..), "status"));
        let expected =
            if is_condition_status { r#""True" or "False", in quotes"# } else { wrong.expected };
        let problem = phrase!("{} is {}, and is ignored", plain(path), wrong.found);
        first =
            Some(warning(path, problem).fix(phrase!("write {}", expected)).with_id(REVIEW_TYPO));
    });
    first
}
