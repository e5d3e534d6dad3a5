//! Creates the audit record of a review, and limits its size. Credentials are removed from the
//! objects here. The rules have already removed them from the findings.

use json_patch::PatchOperation;

use super::answer::{INVALID, PrintedViolation, Rejection};
use super::context::ReviewContext;
use super::manifest::{self, Manifests};
use crate::base::text::shortened;
use crate::base::util::credentials::REMOVED;
use crate::base::util::tree::Tree;
use crate::etcd::json::audit::content::{ANY, OBJECT_NAME};
use crate::rules::{EffectiveLevels, Finding, Override, RuleLevel, WILDCARD, Warning};
use crate::webhook::audit::{
    self, Before, Decision, Manifest, Object, Pod, Record, RecordedLevels, Redacted, User,
    WarningDetails,
};

/// Maximum number of violations in a record. People read records, and the size of files is limited.
const RECORDED_VIOLATIONS_MAX: usize = 1000;
/// Maximum number of warnings in a record.
const RECORDED_WARNINGS_MAX: usize = 100;
/// Maximum size of each of a record's `manifest`, `before` and `violations`, in bytes of JSON. This
/// is many times what an Etcd needs, but too little for a few untrusted users to fill the log with.
const RECORDED_BYTES: usize = 256 * 1024;
/// JSON writes one byte of a string as at most this many: `\u001f`.
const ESCAPE_BYTES_MAX: usize = 6;
/// Upper bound for the keys and the punctuation of one violation in JSON.
const VIOLATION_SYNTAX_BYTES: usize = 128;
/// Maximum length of a name in a record, in characters. Kubernetes' own names are shorter.
const RECORDED_NAME_MAX: usize = 1024;
/// Maximum number of a user's groups in a record.
const RECORDED_GROUPS_MAX: usize = 256;

/// A finding that the user gets as a warning.
pub(super) struct PrefixedFinding<'f> {
    pub(super) finding: &'f Finding,
    /// Says why a violation doesn't reject the request. Empty for other findings.
    pub(super) prefix: &'static str,
}

/// The decision on a review, with the violations and the warnings of its response.
pub(super) struct DecidedReview<'f> {
    pub(super) decision: Decision,
    /// Whether a later mutating webhook may still repair the violations.
    pub(super) is_provisional: bool,
    /// Whether the request is rejected, unless the whole server only warns.
    pub(super) is_invalid: bool,
    /// A rejection that no rule has caused, such as a timeout.
    pub(super) rejection: Option<Rejection>,
    pub(super) violations: Vec<PrintedViolation<'f>>,
    /// Number of violations that the rules have found, but left out of `violations`.
    pub(super) left_out: usize,
    pub(super) overrides: &'f [Override],
    /// The finding behind each of `warnings`, in the same order.
    pub(super) warned_findings: Vec<PrefixedFinding<'f>>,
    pub(super) warnings: &'f [Warning],
}

/// Returns the record, without time and duration.
pub(super) fn record(mut context: ReviewContext<'_>, decided: DecidedReview<'_>) -> Record {
    let DecidedReview {
        decision,
        is_provisional,
        is_invalid,
        rejection,
        violations,
        left_out,
        overrides,
        warned_findings,
        warnings,
    } = decided;
    let manifests =
        context.manifests.take().unwrap_or_else(|| Manifests::from_body(context.parsed_text));
    let objects = redact(manifests, &context.patch);

    let violation_count = violations.len() + left_out;
    let violations = record_violations(violations);
    let warnings = warnings.iter().take(RECORDED_WARNINGS_MAX).map(|it| it.text.clone()).collect();
    let message = rejection.as_ref().map(|rejection| rejection.why.to_string());

    // The hash is that of the filtered manifest: with the credentials in it, a reader of the log
    // could test guesses. The JSON is written again, so key order and white space don't matter.
    let mut manifest = objects.manifest.as_ref().and_then(Manifest::from_serializable);
    let json = manifest.as_ref().map(Manifest::json);
    let hash = json.map_or_default(manifest::hash);
    let oversized_bytes = json.map(str::len).filter(|bytes| *bytes > RECORDED_BYTES);
    let mut before = None;
    if oversized_bytes.is_some() {
        // Only the size and the hash are recorded. `before` means nothing without the manifest.
        manifest = None;
    } else {
        before = objects.before.filter(|before| !exceeds_record_size(before, context.body));
    }

    let is_or_would_be_rejected = is_invalid && decision != Decision::Found;
    let is_spared_by_warn_mode = decision == Decision::Warned && is_invalid;
    let code = rejection.as_ref().map_or(INVALID, |rejection| rejection.code);
    Record {
        time: String::new(),
        stage: context.stage,
        decision,
        provisional: is_provisional,
        uid: context.uid,
        operation: limit_length(context.operation),
        subresource: context.subresource.map(limit_length),
        levels: changed_levels(&context.levels, &violations),
        object: Object {
            namespace: limit_length(context.namespace),
            // In a rejected request, name and UID can be any text, even a credential.
            name: limit_length(ANY.filter(&context.name, REMOVED).unwrap_or(context.name)),
            uid: context
                .object_uid
                .map(|uid| if OBJECT_NAME.accepts(&uid) { uid } else { REMOVED.to_owned() }),
            generation: context.generation,
            hash,
        },
        user: record_user(context.user),
        field_manager: context.field_manager.map(limit_length),
        dry_run: context.dry_run,
        enforcement: is_spared_by_warn_mode.then_some("warn"),
        code: is_or_would_be_rejected.then_some(code),
        message,
        violations_left_out: violation_count - violations.len(),
        violations,
        overrides: overrides.iter().map(record_override).collect(),
        warnings,
        warning_details: warned_findings
            .iter()
            .take(RECORDED_WARNINGS_MAX)
            .map(record_warning_details)
            .collect(),
        manifest,
        manifest_bytes: oversized_bytes,
        before,
        duration_micros: 0,
    }
}

fn limit_length(text: String) -> String {
    if text.len() <= RECORDED_NAME_MAX { text } else { shortened(&text, RECORDED_NAME_MAX) }
}

fn record_user(user: User) -> User {
    User {
        name: limit_length(user.name),
        uid: user.uid.map(limit_length),
        groups: user.groups.into_iter().take(RECORDED_GROUPS_MAX).map(limit_length).collect(),
        pod: user
            .pod
            .map(|pod| Pod { name: limit_length(pod.name), uid: pod.uid.map(limit_length) }),
    }
}

fn record_override(&Override { annotation, rule }: &Override) -> audit::Override {
    audit::Override { annotation: annotation.map(str::to_owned), rule: rule.map(str::to_owned) }
}

/// Filters the objects of a review.
fn redact<'a>(Manifests { new, old }: Manifests<'a>, patch: &[PatchOperation]) -> Redacted<'a> {
    match (new, old) {
        (Some(new), old) => Redacted::new(apply_patch(new, patch), old),
        // A deletion has only the stored object.
        (None, Some(old)) => Redacted::new(old, None),
        (None, None) => Redacted::default(),
    }
}

/// Returns the object that `/mutate` has validated.
fn apply_patch<'a>(manifest: Tree<'a>, patch: &[PatchOperation]) -> Tree<'a> {
    if patch.is_empty() {
        return manifest;
    }

    let mut value = manifest.to_value();
    // The patch was created from this manifest, so all its paths exist.
    let _ = json_patch::patch(&mut value, patch);
    Tree::from_value(value)
}

/// Whether the stored values that differ from the new ones are too large for a record.
fn exceeds_record_size(before: &[Before], body: &str) -> bool {
    // The stored values come from the body, so a short body spares serializing them.
    body.len() > RECORDED_BYTES
        && serde_json::to_vec(before).is_ok_and(|text| text.len() > RECORDED_BYTES)
}

fn record_warning_details(PrefixedFinding { finding, .. }: &PrefixedFinding<'_>) -> WarningDetails {
    WarningDetails { rule: finding.id.into(), repeats_violation: finding.is_violation() }
}

fn record_violations(violations: Vec<PrintedViolation<'_>>) -> Vec<audit::Finding> {
    let mut recorded = Vec::with_capacity(violations.len().min(RECORDED_VIOLATIONS_MAX));
    let mut text_bytes = 0;
    for PrintedViolation { finding, message } in
        violations.into_iter().take(RECORDED_VIOLATIONS_MAX)
    {
        let violation = record_violation(finding, message);
        text_bytes += violation.text_bytes();
        if text_bytes > RECORDED_BYTES {
            break;
        }
        recorded.push(violation);
    }

    // Only a list that may be too long is serialized to measure it.
    let json_bytes_max = text_bytes * ESCAPE_BYTES_MAX + recorded.len() * VIOLATION_SYNTAX_BYTES;
    if json_bytes_max > RECORDED_BYTES {
        recorded.truncate(count_fitting(&recorded));
    }
    recorded
}

/// Counts the first violations that fit into a record as JSON.
fn count_fitting(violations: &[audit::Finding]) -> usize {
    let mut bytes = "[".len();
    let fitting = violations.iter().take_while(|violation| {
        bytes += serde_json::to_vec(violation).map_or(0, |json| json.len() + ",".len());
        bytes <= RECORDED_BYTES
    });
    fitting.count()
}

fn record_violation(finding: &Finding, message: String) -> audit::Finding {
    audit::Finding {
        rule: finding.id,
        field: finding.field.clone(),
        cause: finding.cause.name(),
        message,
        problem: Some(finding.describe_problem()),
        fix: finding.describe_fix(),
        value: Some(finding.describe_value()),
        at_key: finding.is_at_key,
    }
}

/// Returns the levels from `--rule-levels` that a record shows: those of the violated rules, and
/// those that are off. A rule that is off reports no violation, but may have let the request in.
fn changed_levels(levels: &EffectiveLevels, violations: &[audit::Finding]) -> RecordedLevels {
    // Under `*=off`, the record has that entry and its exceptions instead of a list of all rules.
    if let Some(exceptions) = levels.exceptions_from_off() {
        let all = exceptions.chain([(WILDCARD, RuleLevel::Off)]);
        return all.map(|(rule, level)| (rule.to_owned(), level.word().to_owned())).collect();
    }

    let mut shown = RecordedLevels::new();
    for (rule, level) in levels.all_changed() {
        if level == RuleLevel::Off || violations.iter().any(|violation| violation.rule == rule) {
            shown.insert(rule.to_owned(), level.word().to_owned());
        }
    }
    shown
}
