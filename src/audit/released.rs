//! The record that users of the library get and construct: an adapter of the log's record, without
//! fixes and levels.

use serde::Serialize;

use super::before::Before;
use super::record::{
    Decision, FullFinding, FullRecord, Manifest, Object, RecordedLevels, Stage, User, is_zero,
};

/// What the audit log stores about one review. The field names are part of the log's format.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Record {
    /// When the answer was ready: RFC 3339, UTC, with milliseconds. Set by the server.
    pub time: String,
    /// The webhook that the API server called.
    pub stage: Stage,
    /// What the webhook decided.
    pub decision: Decision,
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
    /// Whether the request was a dry run, which stores nothing.
    pub dry_run: bool,
    /// `warn` if the request was allowed only because violations are warnings; otherwise `None`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub enforcement: Option<&'static str>,
    /// The answer's HTTP-like status code, if the request was rejected or would have been.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub code: Option<u16>,
    /// The answer's own text if no rule was violated, for example because the review is for another
    /// resource.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,
    /// The violations, at most a thousand, including any that the answer had no space for.
    pub violations: Vec<Finding>,
    /// Number of violations that the record omits.
    #[serde(skip_serializing_if = "is_zero")]
    pub violations_left_out: usize,
    /// The warnings, at most a hundred.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
    /// The validated manifest, without managed fields and the last-applied annotation.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub manifest: Option<Manifest>,
    /// Length of the manifest in bytes of JSON, if the manifest was too long for the record.
    /// `object.hash` identifies the manifest.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub manifest_bytes: Option<usize>,
    /// For an update: the places where the stored object differs from the manifest. Managed fields
    /// and the last-applied annotation are ignored there, too. An empty list means that the
    /// manifest changes nothing. `None` if either of the two was too long for a record.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub before: Option<Vec<Before>>,
    /// Time from receiving the request's head to the decision. Set by the server.
    pub duration_micros: u64,
}

/// One violation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Finding {
    /// The rule's id.
    pub rule: &'static str,
    /// The Kubernetes field path.
    pub field: String,
    /// The cause type, such as `FieldValueInvalid`.
    pub cause: &'static str,
    /// The message for the user.
    pub message: String,
}

impl Finding {
    fn from_full(FullFinding { rule, field, cause, message, .. }: FullFinding) -> Self {
        Self { rule, field, cause, message }
    }

    fn into_full(self) -> FullFinding {
        let Self { rule, field, cause, message } = self;
        FullFinding { rule, field, cause, message, problem: None, fix: None, at_key: false }
    }
}

impl Record {
    pub(crate) fn into_full(self) -> FullRecord {
        FullRecord {
            violations: self.violations.into_iter().map(Finding::into_full).collect(),
            levels: RecordedLevels::new(),
            provisional: false,
            time: self.time,
            stage: self.stage,
            decision: self.decision,
            uid: self.uid,
            operation: self.operation,
            subresource: self.subresource,
            object: self.object,
            user: self.user,
            dry_run: self.dry_run,
            enforcement: self.enforcement,
            code: self.code,
            message: self.message,
            violations_left_out: self.violations_left_out,
            warnings: self.warnings,
            manifest: self.manifest,
            manifest_bytes: self.manifest_bytes,
            before: self.before,
            duration_micros: self.duration_micros,
        }
    }
}

impl FullRecord {
    pub(crate) fn into_released(self) -> Record {
        Record {
            violations: self.violations.into_iter().map(Finding::from_full).collect(),
            time: self.time,
            stage: self.stage,
            decision: self.decision,
            uid: self.uid,
            operation: self.operation,
            subresource: self.subresource,
            object: self.object,
            user: self.user,
            dry_run: self.dry_run,
            enforcement: self.enforcement,
            code: self.code,
            message: self.message,
            violations_left_out: self.violations_left_out,
            warnings: self.warnings,
            manifest: self.manifest,
            manifest_bytes: self.manifest_bytes,
            before: self.before,
            duration_micros: self.duration_micros,
        }
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    /// Returns the record of a rejected create request, as the server fills it in.
    pub(in crate::audit) fn record() -> Record {
        Record {
            time: "2026-11-29T16:00:00.000Z".into(),
            stage: Stage::Validate,
            decision: Decision::Rejected,
            uid: "705ab4f5-6393-11e8-b7cc-42010a800002".into(),
            operation: "CREATE".into(),
            subresource: None,
            object: Object { namespace: "shop".into(), name: "main".into(), ..Object::default() },
            user: User { name: "alice".into(), groups: vec![] },
            dry_run: false,
            enforcement: None,
            code: Some(422),
            message: None,
            violations: vec![],
            violations_left_out: 0,
            warnings: vec![],
            manifest: None,
            manifest_bytes: None,
            before: None,
            duration_micros: 41,
        }
    }
}
