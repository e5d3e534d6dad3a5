//! The response: an AdmissionReview v1.

use super::review::{API_VERSION, KIND};
use crate::base::text::phrase::{InputFinding, phrase, plain};
use crate::base::text::{escaped, shortened};
use crate::etcd::{self, GROUP};
use crate::rules::{Finding, Findings, MORE_WARNINGS, RuleLevel, Warning};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use json_patch::PatchOperation;
use serde::Serialize;
use std::borrow::Cow;
use std::time::Duration;

/// Maximum size of all violations in bytes of JSON. Each violation counts twice, since it is both
/// in `details.causes` and in `message`. The limit keeps a response below 64 KiB, with up to 16,000
/// bytes of warnings, and with the object's name in two places.
const VIOLATIONS_MAX: usize = 40 * 1024;
/// Maximum length of all warnings together, in characters. Beyond 4,096, the API server truncates
/// each warning to 256 characters, and drops the warnings that still don't fit.
const WARNINGS_MAX: usize = 4000;
/// Maximum length of a name in the response. Kubernetes' own names have at most 253 characters.
const NAME_MAX: usize = 253;
/// Room for a response with a few violations and warnings, in bytes.
const USUAL_BYTES: usize = 2048;
/// The status code of an object that violates rules.
pub(super) const INVALID: u16 = 422;

/// The rejection of a request that can't be validated.
#[derive(Debug)]
pub(crate) struct Rejection {
    pub(super) code: u16,
    /// The `reason` of Kubernetes' `Status`, such as `Timeout`.
    reason: &'static str,
    pub(crate) why: InputFinding,
    /// Seconds after which the client should retry, if a retry can help.
    retry_after: Option<u16>,
}

impl Rejection {
    /// Rejects a request that the webhook configuration shouldn't send.
    pub(super) const fn bad_request(why: InputFinding) -> Self {
        Self { code: 400, reason: "BadRequest", why, retry_after: None }
    }

    pub(super) fn timed_out(limit: Duration) -> Self {
        let problem = phrase!(
            "the review was not validated within {} ms: the server is overloaded",
            plain(limit.as_millis())
        );
        Self {
            code: 504,
            reason: "Timeout",
            why: InputFinding::new(problem, "try again"),
            retry_after: None,
        }
    }

    /// Rejects an update of `etcds/scale` until the server knows the stored Etcd. The API server
    /// passes `retry_after` on as `Retry-After`, and Kubernetes' clients retry by themselves.
    pub(super) fn not_yet(why: String) -> Self {
        let why = InputFinding::new(
            phrase!("the Scale can't be validated yet: {}", plain(why)),
            "try again",
        );
        Self { code: 503, reason: "ServiceUnavailable", why, retry_after: Some(1) }
    }
}

/// A violation with its message, which the response and the audit record share.
pub(super) struct PrintedViolation<'f> {
    pub(super) finding: &'f Finding,
    pub(super) message: String,
}

impl<'f> PrintedViolation<'f> {
    pub(super) fn from_finding(finding: &'f Finding) -> Self {
        Self { finding, message: finding.message() }
    }
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct ResponseReview<'a> {
    api_version: &'static str,
    kind: &'static str,
    response: Answer<'a>,
}

/// The decision on a request. The texts are borrowed from the violations and the warnings.
#[derive(Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Answer<'a> {
    uid: &'a str,
    allowed: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    status: Option<ResponseStatus<'a>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    patch_type: Option<&'static str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    patch: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    audit_annotations: Option<AuditAnnotations>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    warnings: Vec<Cow<'a, str>>,
}

#[derive(Serialize)]
struct AuditAnnotations {
    rules: String,
}

/// The status of a rejection, in the form of the API server's own validation errors.
#[derive(Serialize)]
struct ResponseStatus<'a> {
    #[serde(rename = "status")]
    outcome: &'static str,
    message: String,
    reason: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    details: Option<StatusDetails<'a>>,
    code: u16,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct StatusDetails<'a> {
    name: String,
    group: &'static str,
    kind: &'static str,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    causes: Vec<StatusCause<'a>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    retry_after_seconds: Option<u16>,
}

#[derive(Serialize)]
struct StatusCause<'a> {
    reason: &'static str,
    message: Cow<'a, str>,
    #[serde(skip_serializing_if = "str::is_empty")]
    field: &'a str,
}

impl<'a> Answer<'a> {
    /// Allows the request, with these changes of the object.
    pub(super) fn allowed(patch: &[PatchOperation]) -> Self {
        let mut answer = Self { allowed: true, ..Self::default() };
        if !patch.is_empty()
            && let Ok(json) = serde_json::to_vec(patch)
        {
            answer.patch_type = Some("JSONPatch");
            answer.patch = Some(STANDARD.encode(json));
        }
        answer
    }

    /// Rejects the object with this name for the violations with the level `reject`.
    pub(super) fn invalid(
        name: &str,
        found: &Findings,
        violations: &'a [PrintedViolation<'_>],
    ) -> Self {
        let details = StatusDetails::new(name, fit_causes(violations, found.left_out), None);
        let message = summarize_causes(&details);
        let status = ResponseStatus {
            outcome: "Failure",
            message,
            reason: "Invalid",
            details: Some(details),
            code: INVALID,
        };
        let rules = rejecting_rules(found).join(",");
        Self {
            status: Some(status),
            audit_annotations: Some(AuditAnnotations { rules }),
            ..Self::default()
        }
    }

    /// Rejects a request that can't be validated.
    pub(super) fn rejected(name: &str, rejection: &Rejection) -> Self {
        let Rejection { code, reason, why, retry_after } = rejection;
        let details =
            retry_after.map(|seconds| StatusDetails::new(name, Vec::new(), Some(seconds)));
        let message = escaped(&why.to_string());
        let status = ResponseStatus { outcome: "Failure", message, reason, details, code: *code };
        Self { status: Some(status), ..Self::default() }
    }

    /// Returns the status code of the rejection, or 200 if the request is allowed.
    pub(super) fn code(&self) -> u16 {
        self.status.as_ref().map_or(200, |status| status.code)
    }

    /// Returns the body of the response. `hint` is a last warning that says where the broken rules
    /// are explained.
    pub(super) fn into_body(
        self,
        uid: &'a str,
        warnings: &'a [Warning],
        hint: Option<String>,
    ) -> Vec<u8> {
        let response = Self { uid, warnings: fit_warnings(warnings, hint), ..self };
        let mut body = Vec::with_capacity(USUAL_BYTES);
        // Strings and numbers always serialize.
        let _ = serde_json::to_writer(
            &mut body,
            &ResponseReview { api_version: API_VERSION, kind: KIND, response },
        );
        body
    }
}

impl<'a> StatusDetails<'a> {
    fn new(name: &str, causes: Vec<StatusCause<'a>>, retry_after_seconds: Option<u16>) -> Self {
        let name = shortened(&escaped(name), NAME_MAX);
        Self { name, group: GROUP, kind: etcd::KIND, causes, retry_after_seconds }
    }
}

/// Returns the ids of the findings that reject, sorted and without duplicates.
pub(crate) fn rejecting_rules(found: &Findings) -> Vec<&'static str> {
    distinct(found.rejecting().map(|finding| finding.id))
}

/// Sorts ids and removes duplicates.
pub(super) fn distinct(ids: impl Iterator<Item = &'static str>) -> Vec<&'static str> {
    let mut ids: Vec<&'static str> = ids.collect();
    ids.sort_unstable();
    ids.dedup();
    ids
}

/// Returns the rejecting violations that fit, and a cause that counts the others. `not_kept` is the
/// number of further violations, which the rules have only counted.
fn fit_causes<'a>(violations: &'a [PrintedViolation<'_>], not_kept: usize) -> Vec<StatusCause<'a>> {
    let rejecting =
        violations.iter().filter(|violation| violation.finding.level == RuleLevel::Reject);
    let mut causes = Vec::new();
    let mut room = VIOLATIONS_MAX;
    for PrintedViolation { finding: Finding { cause, field, .. }, message } in rejecting.clone() {
        let size = 2 * (json_length(field) + json_length(message)) + ENTRY_OVERHEAD;
        let Some(left) = room.checked_sub(size) else { break };
        room = left;
        causes.push(StatusCause { reason: cause.name(), message: message.into(), field });
    }

    let left_out = rejecting.count() - causes.len() + not_kept;
    if left_out > 0 {
        let message =
            format!("{left_out} more violations found no room in this answer; fix these first");
        causes.push(StatusCause {
            reason: "FieldValueInvalid",
            message: message.into(),
            field: "",
        });
    }
    causes
}

/// Number of bytes that JSON adds to each cause.
const ENTRY_OVERHEAD: usize = 80;

/// Returns the length of a text in JSON. Quotes and backslashes take two bytes. A finding's text
/// has no control characters, which would take more.
fn json_length(text: &str) -> usize {
    text.len() + memchr::memchr2_iter(b'"', b'\\', text.as_bytes()).count()
}

/// Returns the message that lists all causes.
fn summarize_causes(StatusDetails { name, group, kind, causes, .. }: &StatusDetails<'_>) -> String {
    let lines = causes.iter().map(describe_cause).collect::<Vec<_>>().join(", ");

    if causes.len() == 1 {
        format!("{kind}.{group} \"{name}\" is invalid: {lines}")
    } else {
        format!("{kind}.{group} \"{name}\" is invalid: [{lines}]")
    }
}

fn describe_cause(StatusCause { field, message, .. }: &StatusCause<'_>) -> String {
    match *field {
        "" => message.to_string(),
        field => [field, message].join(": "),
    }
}

/// Returns the warnings that fit, one that counts the omitted warnings, and the hint.
fn fit_warnings(warnings: &[Warning], hint: Option<String>) -> Vec<Cow<'_, str>> {
    // Room for "1000000 more warnings found no room [more-warnings]", with a reserve.
    const OMISSION_NOTICE_LENGTH: usize = 80;

    let hint_length = hint.as_ref().map_or(0, |hint| hint.chars().count());
    let max = WARNINGS_MAX.saturating_sub(hint_length);
    let total: usize = warnings.iter().map(|warning| warning.text.chars().count()).sum();
    let mut room = if total <= max { max } else { max.saturating_sub(OMISSION_NOTICE_LENGTH) };

    let mut texts = Vec::new();
    for warning in warnings {
        let Some(left) = room.checked_sub(warning.text.chars().count()) else { break };
        room = left;
        texts.push(Cow::from(&warning.text));
    }

    let left_out = warnings.len() - texts.len();
    if left_out > 0 {
        let last =
            Warning::new(MORE_WARNINGS, format_args!("{left_out} more warnings found no room"));
        texts.push(last.text.into());
    }

    texts.extend(hint.map(Cow::from));
    texts
}
