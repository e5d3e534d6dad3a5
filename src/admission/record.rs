//! Creates the audit record of a review, within its limits and without credentials.

use super::answer::INVALID;
use super::manifest::{self, Manifests};
use super::outcome::{About, Validated};
use crate::audit::{self, Before, Decision, Finding, Manifest, Object, Record, User};
use crate::credentials::Credentials;
use crate::rules::{Violation, Warning};
use crate::text::shortened;
use crate::tree::Tree;

/// Maximum number of violations in a record. People read records, and the size of files is limited.
const RECORDED_MAX: usize = 1000;
/// Maximum number of warnings in a record.
const RECORDED_WARNINGS_MAX: usize = 100;
/// Maximum size of the manifest in a record, in bytes of JSON. The stored values and the violations have the same limit
/// each. This is many times what an Etcd needs, but too little for a few untrusted users to fill the log with.
const RECORDED_BYTES: usize = 256 * 1024;
/// Maximum length of a name in a record, in characters. Kubernetes' own names are shorter.
const RECORDED_NAME_MAX: usize = 1024;
/// Maximum number of a user's groups in a record.
const RECORDED_GROUPS_MAX: usize = 256;

impl Validated {
    /// Returns the record, without time and duration.
    pub(super) fn record(self, mut about: About<'_>, decision: Decision, warnings: &[Warning]) -> Record {
        let mut credentials = Credentials::default();
        let manifests = about.manifests.take().unwrap_or_else(|| Manifests::of(about.body));
        let (manifest, before) = self.objects(manifests, &mut credentials);
        // Key order and white space make no difference to the JSON and its hash. A hash that included the credentials would
        // let a reader of the log test guesses.
        let manifest = manifest.as_ref().and_then(Manifest::of);
        let json = manifest.as_ref().map(Manifest::json);
        let hash = json.map(manifest::hash).unwrap_or_default();
        let manifest_bytes = json.map(str::len).filter(|bytes| *bytes > RECORDED_BYTES);
        let is_invalid = self.is_invalid();
        let (code, message) = match (decision, self.rejection) {
            (Decision::Rejected | Decision::Warned, Some(rejection)) => {
                (Some(rejection.code), Some(rejection.message))
            }
            (Decision::Rejected | Decision::Warned, None) if is_invalid => (Some(INVALID), None),
            _ => (None, None),
        };
        let found = self.violations.len() + self.more_violations + self.tolerated.len();
        let violations = recorded(self.violations.into_iter().chain(self.tolerated), &credentials);
        let text = |warning: &Warning| {
            let mut text = warning.text.clone();
            credentials.remove_from_message(warning.field.as_deref().unwrap_or_default(), &mut text);
            text
        };
        let name = |text: String| shortened(&text, RECORDED_NAME_MAX);
        Record {
            time: String::new(),
            stage: about.stage,
            decision,
            uid: about.uid,
            operation: name(about.operation),
            subresource: about.subresource.map(name),
            object: Object {
                namespace: name(about.namespace),
                name: name(about.name),
                uid: about.object_uid.map(name),
                generation: about.generation,
                hash,
            },
            user: User {
                name: name(about.user.name),
                groups: about.user.groups.into_iter().take(RECORDED_GROUPS_MAX).map(name).collect(),
            },
            dry_run: about.dry_run,
            enforcement: (decision == Decision::Warned && is_invalid).then_some("warn"),
            code,
            message,
            violations_left_out: found - violations.len(),
            violations,
            warnings: warnings.iter().take(RECORDED_WARNINGS_MAX).map(text).collect(),
            manifest: manifest.filter(|_| manifest_bytes.is_none()),
            manifest_bytes,
            before: before.filter(|before| manifest_bytes.is_none() && !is_long(before, about.body)),
            duration_micros: 0,
        }
    }

    /// Returns the validated manifest, and the stored values that differ from it. Notes the credentials that they had.
    fn objects<'a>(
        &self,
        Manifests { new, old }: Manifests<'a>,
        credentials: &mut Credentials,
    ) -> (Option<Tree<'a>>, Option<Vec<Before>>) {
        // The messages about a Scale can quote its Etcd.
        if let Some(mut scaled) = self.scaled.as_deref().and_then(|json| serde_json::from_str(json).ok()) {
            credentials.remove_from_manifest(&mut scaled);
        }
        let (manifest, old) = if new.is_some() { (new, old) } else { (old, None) };
        let Some(mut manifest) = manifest else { return (None, None) };
        if !self.mutation.patch.is_empty() {
            // `/mutate` validates the patched object. The patch was created from this manifest, so all its paths exist.
            let mut patched = manifest.to_value();
            let _ = json_patch::patch(&mut patched, &self.mutation.patch);
            manifest = Tree::of(patched);
        }
        let mut before = old.map(|old| audit::differences(&manifest, &old));
        credentials.remove_from_manifest(&mut manifest);
        for Before { path, value } in before.iter_mut().flatten() {
            if let Some(value) = value {
                credentials.remove_from_stored(path, value);
            }
        }
        (Some(manifest), before)
    }
}

/// Whether the stored values that differ from the new ones are too large for a record.
fn is_long(before: &[Before], body: &str) -> bool {
    // They are never much longer than the body. Checking its length first avoids serializing them for nearly every
    // record.
    body.len() > RECORDED_BYTES && serde_json::to_vec(before).is_ok_and(|text| text.len() > RECORDED_BYTES)
}

fn recorded(violations: impl Iterator<Item = Violation>, credentials: &Credentials) -> Vec<Finding> {
    let finding = |Violation { rule, field, cause, mut message, .. }: Violation| {
        credentials.remove_from_message(&field, &mut message);
        Finding { rule, field, cause: cause.name(), message }
    };
    let mut bytes = 0;
    let fits = |finding: &Finding| {
        bytes += finding.field.len() + finding.message.len();
        bytes <= RECORDED_BYTES
    };
    violations.take(RECORDED_MAX).map(finding).take_while(fits).collect()
}
