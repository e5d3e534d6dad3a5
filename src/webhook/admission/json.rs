//! The review at the crate's root.

use super::outcome;
use super::policy::Policy;
use super::review::NoReview;
use crate::webhook::audit::Stage;

/// Answers an AdmissionReview, from JSON to JSON, as `etcd-warden serve` does without flags.
///
/// A rejection is an answer whose `response.allowed` is `false`. Only [`Stage::Validate`] rejects:
/// [`Stage::Mutate`] answers with a patch. The function does no I/O, so it writes no audit record,
/// and knows no other Etcds. It validates for etcd-druid: to validate for etcd-warden's controller,
/// pass your [`Policy`] to [`admission::review`](super::review()).
///
/// # Errors
///
/// Fails if the text is no AdmissionReview of `admission.k8s.io/v1` with a `request.uid`.
pub fn review(stage: Stage, request: &str) -> Result<String, NoReview> {
    let outcome = outcome::review(stage, request.as_bytes(), &Policy::default())?;
    Ok(String::from_utf8_lossy(&outcome.body).into_owned())
}
