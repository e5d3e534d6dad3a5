//! Lets `/mutate` record a mistake only after the other mutating webhooks have had their turn,
//! since a later webhook may repair the mistake.
//!
//! The API server calls a webhook once more, after all others, if a later one has changed the
//! object. So `/mutate` is registered twice, and for a request with a mistake the second entry
//! makes such a change. Each call may reach another replica, so the object itself carries the
//! progress, in `metadata.selfLink`: Kubernetes neither reads nor stores that field.
//!
//! | call | mark before | mark after |
//! |---|---|---|
//! | `/mutate`, first entry | none | `found` |
//! | `/mutate`, second entry | `found` | `deferred` |
//! | `/mutate`, first entry again | `deferred` | `counted`, or none if the mistake is gone |
//! | `/validate`, unless the CRD rejects the request | `counted` | |

use json_patch::{AddOperation, PatchOperation, RemoveOperation};
use jsonptr::PointerBuf;
use serde::Deserialize;

use crate::webhook::audit::{Decision, Stage};

const MARK_PATH: [&str; 2] = ["metadata", "selfLink"];
const FOUND_MARK: &str = "etcd-warden.dev/found";
const DEFERRED_MARK: &str = "etcd-warden.dev/deferred";
const COUNTED_MARK: &str = "etcd-warden.dev/counted";

/// What one call does about the violations of its request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum AuditAction {
    /// Leaves the violations to a later call.
    Defer,
    /// Records the violations, although another webhook may still repair the object.
    RecordProvisionally,
    /// Records the violations, and counts them in the metrics.
    RecordAndCount,
    /// Records the violations, which an earlier call has counted.
    Record,
}

/// The part that one webhook call has in auditing its request.
pub(super) struct AuditStep {
    pub(super) action: AuditAction,
    /// Writes or removes the mark.
    pub(super) patch: Option<PatchOperation>,
}

impl AuditStep {
    /// Returns the step of a call if `/mutate` is registered once.
    pub(super) fn without_reinvocation(stage: Stage) -> Self {
        match stage {
            Stage::Mutate => keep_mark(AuditAction::RecordProvisionally),
            Stage::Validate => keep_mark(AuditAction::RecordAndCount),
        }
    }

    /// Returns the step of a call if `/mutate` is registered twice.
    pub(super) fn with_reinvocation(stage: Stage, decision: Decision, body: &str) -> Self {
        if stage == Stage::Validate && decision == Decision::Allowed {
            return keep_mark(AuditAction::Record);
        }
        match (stage, decision, read_mark(body).as_deref()) {
            (Stage::Validate, _, Some(COUNTED_MARK)) => keep_mark(AuditAction::Record),
            (Stage::Validate, ..) => keep_mark(AuditAction::RecordAndCount),
            (Stage::Mutate, Decision::Found, Some(FOUND_MARK)) => {
                write_mark(DEFERRED_MARK, AuditAction::Defer)
            }
            (Stage::Mutate, Decision::Found, Some(DEFERRED_MARK)) => {
                write_mark(COUNTED_MARK, AuditAction::RecordAndCount)
            }
            (Stage::Mutate, Decision::Found, _) => write_mark(FOUND_MARK, AuditAction::Defer),
            (Stage::Mutate, _, Some(FOUND_MARK | DEFERRED_MARK | COUNTED_MARK)) => {
                remove_mark(AuditAction::Record)
            }
            (Stage::Mutate, ..) => keep_mark(AuditAction::Record),
        }
    }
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

fn read_mark(body: &str) -> Option<String> {
    #[derive(Deserialize)]
    struct Review {
        request: Request,
    }
    #[derive(Deserialize)]
    struct Request {
        object: Object,
    }
    #[derive(Deserialize)]
    struct Object {
        metadata: Metadata,
    }
    #[derive(Deserialize)]
    #[serde(rename_all = "camelCase")]
    struct Metadata {
        self_link: String,
    }

    // Spares nearly all reviews a second parse.
    memchr::memmem::find(body.as_bytes(), b"\"selfLink\"")?;
    let review: Review = serde_json::from_str(body).ok()?;
    Some(review.request.object.metadata.self_link)
}
