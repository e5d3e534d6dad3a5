//! Lets `/mutate` decide only after the other mutating webhooks have had their turn, since a later
//! webhook may repair a mistake. Under Gardener, for example, gardenlet removes `spec.storageClass`
//! at each reconciliation, and the provider's webhook restores it.
//!
//! The API server calls a webhook once more, after all others, if a later one has changed the
//! object. So `/mutate` is registered twice, and for a request with a mistake the second entry
//! makes such a change. Each call may reach another replica, so the object itself carries the
//! progress, as a *mark* in `metadata.selfLink`: Kubernetes neither reads nor stores that field.
//!
//! | call | mark before | result |
//! |---|---|---|
//! | `/mutate`, first entry | none | mark `found` |
//! | `/mutate`, second entry | `found` | mark `deferred` |
//! | `/mutate`, first entry again | `deferred` | rejects, or marks a tolerated request `recorded` |
//! | `/validate`, unless the CRD rejects the request | `recorded` | writes no second record |
//!
//! The sender can write a mark too. Then the calls only begin further down in the table, since each
//! call replaces the mark that it gets.
//!
//! If a mistake only warns, a dry run's output shows the mark `recorded`. The marks don't affect
//! conflicts: the API server rejects an update of an outdated `resourceVersion` as usual.

use serde::Deserialize;

use crate::webhook::audit::Stage;

/// The match conditions of the registration look for this prefix.
pub(super) const MARK_PREFIX: &str = "etcd-warden.dev/";
pub(super) const FOUND_MARK: &str = "etcd-warden.dev/found";
pub(super) const DEFERRED_MARK: &str = "etcd-warden.dev/deferred";

/// The place of a call among those for one request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Call {
    /// A call of `/mutate` where no marks are used, as without `--audit-after-mutation`. It can't
    /// know whether another mutating webhook follows.
    Mutate,
    /// The first call of `/mutate`.
    First {
        /// Whether the sender has written a mark.
        is_marked: bool,
    },
    /// The call of the second entry, which only causes the last call.
    Second,
    /// The call of `/mutate` after all other mutating webhooks.
    Last,
    /// The call of `/validate`.
    Validate,
}

impl Call {
    /// Identifies a call. `uses_marks` says whether `/mutate` is registered twice, and can write a
    /// mark into this object.
    pub(super) fn identify(stage: Stage, body: &str, uses_marks: bool) -> Self {
        match stage {
            Stage::Validate => Self::Validate,
            Stage::Mutate if !uses_marks => Self::Mutate,
            Stage::Mutate => match read_mark(body).as_deref() {
                Some(FOUND_MARK) => Self::Second,
                Some(DEFERRED_MARK) => Self::Last,
                other => Self::First {
                    is_marked: other.is_some_and(|mark| mark.starts_with(MARK_PREFIX)),
                },
            },
        }
    }

    /// Whether the call sees the object as it would be stored, and so can reject the request.
    pub(super) const fn decides(self) -> bool {
        matches!(self, Self::Last | Self::Validate)
    }
}

/// Returns the `metadata.selfLink` of a review's object.
pub(super) fn read_mark(body: &str) -> Option<String> {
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

    // Nearly all reviews have no such key, and return here without being parsed a second time.
    memchr::memmem::find(body.as_bytes(), b"\"selfLink\"")?;
    let review: Review = serde_json::from_str(body).ok()?;
    Some(review.request.object.metadata.self_link)
}
