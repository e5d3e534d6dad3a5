//! The record of one review: one JSON line of the audit log.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::before::Before;
use crate::base::util::raw_json::RawJson;
use crate::etcd::annotations::PREFIX;

/// Everything that the audit log stores about one review. The field names are part of the log's
/// format.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct Record {
    /// When the answer was ready: RFC 3339, UTC, with milliseconds. The server sets this field.
    pub time: String,
    /// The webhook that the API server called.
    pub stage: Stage,
    /// What the webhook decided.
    pub decision: Decision,
    /// Whether a later mutating webhook may have repaired what `/mutate` has found.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub provisional: bool,
    /// `request.uid` of the review.
    pub uid: String,
    /// `CREATE`, `UPDATE` or `DELETE`; any other value is copied from the review.
    pub operation: String,
    /// `status` or `scale`, if the request was for a subresource.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub subresource: Option<String>,
    /// The object that was validated.
    pub object: Object,
    /// The user who made the request.
    pub user: User,
    /// The field manager that the request names, which is usually the name of the tool.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub field_manager: Option<String>,
    /// Whether the request was a dry run, which stores nothing.
    pub dry_run: bool,
    /// `warn` if the request was allowed only because of `--enforcement warn`; otherwise `None`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub enforcement: Option<&'static str>,
    /// The answer's HTTP-like status code, if the request was rejected or would have been.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub code: Option<u16>,
    /// The answer's own text if no rule was violated, for example because the review is for another
    /// resource.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,
    /// The violations, at most a thousand, including those that the answer had no space for.
    pub violations: Vec<Finding>,
    /// Number of violations that the record omits.
    #[serde(skip_serializing_if = "is_zero")]
    pub violations_left_out: usize,
    /// The annotations and exemptions that let the request pass a rule, or that it has set.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub overrides: Vec<Override>,
    /// The warnings, at most a hundred.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
    /// The details of each warning, in the same order.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub warning_details: Vec<WarningDetails>,
    /// The validated manifest, without managed fields and the last-applied annotation.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub manifest: Option<Manifest>,
    /// Length of the manifest in bytes of JSON, if the manifest was too long for the record.
    /// `object.hash` identifies the manifest.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub manifest_bytes: Option<usize>,
    /// For an update: the places where the stored object differs from the manifest. Managed fields
    /// and the last-applied annotation are ignored there, too. An empty list means that the
    /// manifest changes nothing. `None` if the manifest or this list was too long for a record.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub before: Option<Vec<Before>>,
    /// Time from receiving the request's head to the decision. The server sets this field.
    pub duration_micros: u64,
    /// The level of each violated rule whose level the administrator has changed, and of each rule
    /// that is off. If `--rule-levels` switches all rules off with `*=off`, this has that entry and
    /// its exceptions instead.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub levels: RecordedLevels,
}

/// The field `levels` of a record: `reject`, `warn` or `off`, by the id of the rule.
pub(crate) type RecordedLevels = BTreeMap<String, String>;

/// A manifest as JSON without white space. Records contain this text unchanged.
#[derive(Clone, Debug, Serialize)]
#[serde(transparent)]
pub struct Manifest(RawJson<String>);

impl Manifest {
    /// Converts a manifest. Returns `None` if it can't be written as JSON, which parsed JSON always
    /// can.
    pub(crate) fn from_serializable(manifest: &impl Serialize) -> Option<Self> {
        RawJson::from_serializable(manifest).ok().map(Self)
    }

    /// Returns the JSON.
    pub(crate) fn json(&self) -> &str {
        self.0.text()
    }

    /// Returns the manifest as a value.
    pub fn value(&self) -> Value {
        crate::base::util::tree::parse_value(self.json())
    }
}

impl PartialEq for Manifest {
    fn eq(&self, other: &Self) -> bool {
        self.json() == other.json()
    }
}

/// One violation.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Finding {
    /// The rule's id.
    pub rule: &'static str,
    /// The Kubernetes field path.
    pub field: String,
    /// The cause type, such as `FieldValueInvalid`.
    pub cause: &'static str,
    /// The message for the user.
    pub message: String,
    /// The part of the message that says what is wrong.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub problem: Option<String>,
    /// The part that says what to do.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fix: Option<String>,
    /// The value as `problem` shows it, with its quotation marks. Empty if `problem` shows none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub value: Option<String>,
    /// Whether the mistake is in the key of the field, and not in its value.
    #[serde(rename = "atKey", skip_serializing_if = "std::ops::Not::not")]
    pub at_key: bool,
}

impl Finding {
    /// Returns the total length of the strings, before JSON escapes them.
    pub(crate) fn text_bytes(&self) -> usize {
        let Self { rule, field, cause, message, problem, fix, value, at_key: _ } = self;
        let parts: usize = problem.iter().chain(fix).chain(value).map(String::len).sum();
        rule.len() + field.len() + cause.len() + message.len() + parts
    }
}

/// A way in which a request has bypassed a rule, or has weakened a protection:
///
/// | fields that are set | meaning |
/// |---|---|
/// | both | the annotation has let the request pass the rule |
/// | only `annotation` | the request has written this annotation, which lifts a protection |
/// | only `rule` | an exemption has let the request pass: a level for this Etcd, or with a date |
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, expecting = "an object with an annotation or a rule")]
#[non_exhaustive]
pub struct Override {
    /// The annotation's key.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub annotation: Option<String>,
    /// The rule that would have rejected the request. The value `protection-lowered` is no rule,
    /// but says that the request has got that warning.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rule: Option<String>,
}

impl fmt::Display for Override {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let annotation = self.annotation.as_deref().map(|key| key.trim_start_matches(PREFIX));
        match (self.rule.as_deref(), annotation) {
            (Some(rule), Some(annotation)) => write!(formatter, "{rule} (passed by {annotation})"),
            (None, Some(annotation)) => write!(formatter, "sets {annotation}"),
            (rule, None) => formatter.write_str(rule.unwrap_or_default()),
        }
    }
}

/// What the text of a warning says, for programs.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase", expecting = "an object with a rule")]
#[non_exhaustive]
pub struct WarningDetails {
    /// The id of the warning or the rule.
    pub rule: Cow<'static, str>,
    /// Whether the warning repeats one of the record's violations.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub repeats_violation: bool,
}

/// The object that a record is about.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, expecting = "an object with namespace and name")]
pub struct Object {
    /// The namespace.
    pub namespace: String,
    /// The name, or `generateName` if the object has no name yet.
    pub name: String,
    /// `metadata.uid`, if the API server has set one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub uid: Option<String>,
    /// `metadata.generation`, if the API server has set one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub generation: Option<i64>,
    /// SHA-256 of the manifest, truncated to 32 hexadecimal digits. Equal manifests have equal
    /// hashes.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub hash: String,
}

/// The user who made a request.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, expecting = "an object with name and groups")]
pub struct User {
    /// The name, such as `system:serviceaccount:flux-system:kustomize-controller`.
    pub name: String,
    /// The authenticator's id of the user.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub uid: Option<String>,
    /// The groups.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub groups: Vec<String>,
    /// The pod that a service account's token names, in that account's namespace.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pod: Option<Pod>,
}

/// The pod from which a request came.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, expecting = "an object with a name")]
pub struct Pod {
    /// The name.
    pub name: String,
    /// `metadata.uid`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub uid: Option<String>,
}

/// The webhook that the API server called.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Stage {
    /// `/validate`, whose decision is final.
    #[serde(rename = "validate")]
    Validate,
    /// `/mutate`, which the API server calls before it checks the CRD. Only its last call for a
    /// request can reject.
    #[serde(rename = "mutate")]
    Mutate,
}

impl Stage {
    /// Returns the webhook's path.
    pub(crate) const fn path(self) -> &'static str {
        match self {
            Self::Validate => "/validate",
            Self::Mutate => "/mutate",
        }
    }
}

/// What a webhook decided.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Decision {
    /// The request was allowed.
    #[serde(rename = "allowed")]
    Allowed,
    /// The request was rejected.
    #[serde(rename = "rejected")]
    Rejected,
    /// The request has violations, but was allowed: the server runs with `--enforcement warn`, or
    /// each violated rule has the level `warn`.
    #[serde(rename = "warned")]
    Warned,
    /// `/mutate` found violations, but left the decision to the CRD's validation or a later call.
    #[serde(rename = "found")]
    Found,
}

impl Decision {
    /// Returns the decision in the spelling of a record.
    pub const fn word(self) -> &'static str {
        match self {
            Self::Allowed => "allowed",
            Self::Rejected => "rejected",
            Self::Warned => "warned",
            Self::Found => "found",
        }
    }
}

// serde's `skip_serializing_if` passes a reference.
#[allow(clippy::trivially_copy_pass_by_ref)]
fn is_zero(count: &usize) -> bool {
    *count == 0
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    /// Returns the record of a rejected create request, as the server fills it in.
    pub(crate) fn record() -> Record {
        Record {
            time: "2026-11-29T16:00:00.000Z".into(),
            stage: Stage::Validate,
            decision: Decision::Rejected,
            provisional: false,
            uid: "705ab4f5-6393-11e8-b7cc-42010a800002".into(),
            operation: "CREATE".into(),
            subresource: None,
            object: Object { namespace: "shop".into(), name: "main".into(), ..Object::default() },
            user: User { name: "alice".into(), ..User::default() },
            field_manager: None,
            dry_run: false,
            enforcement: None,
            code: Some(422),
            message: None,
            violations: vec![],
            violations_left_out: 0,
            overrides: vec![],
            warnings: vec![],
            warning_details: vec![],
            manifest: None,
            manifest_bytes: None,
            before: None,
            duration_micros: 41,
            levels: RecordedLevels::new(),
        }
    }
}
