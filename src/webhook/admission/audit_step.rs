//! Chooses the one call that records a request, and the mark that tells the next [`Call`] so.
//!
//! A *mark* is a value in `metadata.selfLink`. A request is *tolerated* if it has violations that
//! only warn: its decision is `Warned`. The decision `Found` means that `/mutate` has found
//! violations, and leaves the rejection to a later step.
//!
//! `/validate` records each of its own rejections. It skips a tolerated request only if the mark
//! has the hash of this very request and its findings.
//!
//! If a controller writes the Etcd during a rejected update, the API server tries that update again
//! on the new version. Each attempt is recorded, with its own `resourceVersion`.
//!
//! A tolerated request has a second record in these cases:
//! - `/validate` finds a further mistake, which a generated name or another webhook has added.
//! - The request is a Scale or a status update, which `/mutate` records as `found`.
//! - The sender has written a mark, or a server of release 0.7.0 has answered one of the calls.
//!
//! Without `--audit-after-mutation`, `/mutate` records each invalid request as `found`.

use json_patch::{AddOperation, PatchOperation, RemoveOperation};
use jsonptr::PointerBuf;
use serde_json::json;

use super::answer::distinct;
use super::call::{Call, DEFERRED_MARK, FOUND_MARK, MARK_PREFIX, read_mark};
use super::context::ReviewContext;
use super::manifest::hash;
use super::policy::Policy;
use crate::rules::{Findings, list_enforcers};
use crate::webhook::audit::Decision;

const MARK_PATH: [&str; 2] = ["metadata", "selfLink"];

/// What one call does for the audit log and the metrics.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum AuditAction {
    /// Leaves the record to another call.
    Skip,
    /// Records violations as `found`, although another webhook may still repair the object.
    RecordProvisionally,
    /// Records violations as `found`, because the CRD may reject the request before `/validate`
    /// records it.
    RecordAsFound,
    /// Records the decision, and counts the violations in the metrics.
    Record,
}

/// The part that one webhook call has in auditing its request.
pub(super) struct AuditStep {
    pub(super) action: AuditAction,
    /// Writes or removes the mark.
    pub(super) patch: Option<PatchOperation>,
}

impl AuditStep {
    /// Returns the step of a call that has come to this decision.
    pub(super) fn choose(
        context: &ReviewContext<'_>,
        decision: Decision,
        found: &Findings,
        policy: &Policy,
    ) -> Self {
        let is_recorded = || {
            policy.audits_after_mutation
                && read_mark(context.parsed_text) == Some(recorded_mark(context, found))
        };

        match (context.call, decision) {
            // This call can't know whether another mutating webhook follows, and uses no marks.
            (Call::Mutate, _) => keep_mark(AuditAction::RecordProvisionally),
            (Call::First { .. }, Decision::Found) => write_mark(FOUND_MARK, AuditAction::Skip),
            (Call::First { is_marked: false }, _) => keep_mark(AuditAction::Skip),
            (Call::Second, _) => write_mark(DEFERRED_MARK, AuditAction::Skip),
            // The API server drops the metadata of a status and of a Scale, so `/validate` can't
            // learn of a record.
            (Call::Last, Decision::Warned) if context.subresource.is_some() => {
                remove_mark(choose_subresource_action(found, policy))
            }
            (Call::Last, Decision::Warned) => {
                write_mark(&recorded_mark(context, found), AuditAction::Record)
            }
            (Call::Validate, Decision::Warned) if is_recorded() => keep_mark(AuditAction::Skip),
            (Call::Last, Decision::Rejected) | (Call::Validate, _) => {
                keep_mark(AuditAction::Record)
            }
            // No mistake is left: the mark is the sender's, or another webhook has made a repair.
            (Call::First { is_marked: true } | Call::Last, _) => remove_mark(AuditAction::Skip),
        }
    }
}

/// Leaves the record to `/validate`, unless the CRD or the API server enforces a broken rule too,
/// and so may reject the request first.
fn choose_subresource_action(found: &Findings, policy: &Policy) -> AuditAction {
    let mut enforcers = found.violations().flat_map(|one| list_enforcers(one.id, &policy.rules));
    if enforcers.next().is_some() { AuditAction::RecordAsFound } else { AuditAction::Skip }
}

/// Returns the mark which says that a request is recorded. Its hash covers `dry_run`, so a mark
/// that is copied from a dry run's output fits no real request. It also covers the broken rules, so
/// the mark no longer fits once a later webhook has broken another one.
fn recorded_mark(context: &ReviewContext<'_>, found: &Findings) -> String {
    let request = json!([
        context.operation,
        context.namespace,
        context.user.name,
        context.dry_run,
        distinct(found.violations().map(|finding| finding.id)),
        found.overrides.len(),
    ]);
    format!("{MARK_PREFIX}recorded/{}", hash(&request.to_string()))
}

fn keep_mark(action: AuditAction) -> AuditStep {
    AuditStep { action, patch: None }
}

fn write_mark(mark: &str, action: AuditAction) -> AuditStep {
    let add = AddOperation { path: PointerBuf::from_tokens(MARK_PATH), value: mark.into() };
    AuditStep { action, patch: Some(PatchOperation::Add(add)) }
}

fn remove_mark(action: AuditAction) -> AuditStep {
    let remove = RemoveOperation { path: PointerBuf::from_tokens(MARK_PATH) };
    AuditStep { action, patch: Some(PatchOperation::Remove(remove)) }
}
