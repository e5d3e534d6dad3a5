//! Lets `/mutate` record a mistake only after the other mutating webhooks have had their turn, since they may repair it.
//!
//! The API server calls a webhook once more, after all others, if a later one has changed the object. So `/mutate` is
//! registered twice, and for a request with a mistake its second entry makes such a change. Each call may reach another
//! replica, so the object itself carries the progress, in `metadata.selfLink`: Kubernetes neither reads nor stores that field.
//!
//! | call | mark that it gets | mark that it leaves |
//! |---|---|---|
//! | `/mutate`, first entry | none | `found` |
//! | `/mutate`, second entry | `found` | `deferred` |
//! | `/mutate`, first entry again | `deferred` | `counted`, or none if the mistake is gone |
//! | `/validate`, unless the CRD rejects the request | `counted` | |

use json_patch::{AddOperation, PatchOperation, RemoveOperation};
use jsonptr::PointerBuf;
use serde::Deserialize;

use crate::audit::{Decision, Stage};

const FOUND: &str = "etcd-warden.dev/found";
const DEFERRED: &str = "etcd-warden.dev/deferred";
const COUNTED: &str = "etcd-warden.dev/counted";

/// What one call does about the violations of its request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Duty {
    /// Leaves them to a later call.
    Defer,
    /// Records them, although another webhook may still repair the object.
    RecordProvisionally,
    /// Records them, and counts them in the metrics.
    RecordAndCount,
    /// Records them. An earlier call has counted them.
    Record,
}

/// Returns the duty of a call if `/mutate` is registered once.
pub(super) fn duty_without_marks(stage: Stage) -> Duty {
    match stage {
        Stage::Mutate => Duty::RecordProvisionally,
        Stage::Validate => Duty::RecordAndCount,
    }
}

/// Returns the duty of a call if `/mutate` is registered twice, and the change of the mark.
pub(super) fn advance(stage: Stage, decision: Decision, body: &str) -> (Duty, Option<PatchOperation>) {
    if stage == Stage::Validate && decision == Decision::Allowed {
        return (Duty::Record, None);
    }
    let path = || PointerBuf::from_tokens(["metadata", "selfLink"]);
    let write = |mark: &str| Some(PatchOperation::Add(AddOperation { path: path(), value: mark.into() }));
    match (stage, decision, read_mark(body).as_deref()) {
        (Stage::Validate, _, Some(COUNTED)) => (Duty::Record, None),
        (Stage::Validate, ..) => (Duty::RecordAndCount, None),
        (Stage::Mutate, Decision::Found, Some(FOUND)) => (Duty::Defer, write(DEFERRED)),
        (Stage::Mutate, Decision::Found, Some(DEFERRED)) => (Duty::RecordAndCount, write(COUNTED)),
        (Stage::Mutate, Decision::Found, _) => (Duty::Defer, write(FOUND)),
        (Stage::Mutate, _, Some(FOUND | DEFERRED | COUNTED)) => {
            (Duty::Record, Some(PatchOperation::Remove(RemoveOperation { path: path() })))
        }
        (Stage::Mutate, ..) => (Duty::Record, None),
    }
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
