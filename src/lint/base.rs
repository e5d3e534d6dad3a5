//! Adapts the findings in a file that kustomize builds on, since an overlay may set what the file
//! lacks.

use super::Linted;
use super::own::LINT_RULES;
use crate::lint::diagnostics::{Finding, Level};

const OVERLAY_ADVICE: &str = "if an overlay sets it, lint the result of kustomize build";

/// Removes the findings about missing fields that one of these patches names. Adds advice to the
/// errors that an overlay may fix, too. Returns whether a finding was removed.
pub(crate) fn complete_base(linted: &mut Linted, patches: &[String]) -> bool {
    let findings = &mut linted.report.findings;
    let before = findings.len();
    findings.retain(|finding| !(is_missing(finding) && is_patched(finding, patches)));
    for finding in findings.iter_mut().filter(|finding| finding.level == Level::Error) {
        if is_missing(finding) || is_patched(finding, patches) {
            finding.add_help(OVERLAY_ADVICE);
        }
    }

    findings.len() < before
}

fn is_missing(finding: &Finding) -> bool {
    finding.place.is_some_and(|place| place.missing)
}

/// Whether a finding of the catalogue is about a field that one of the patches names.
fn is_patched(finding: &Finding, patches: &[String]) -> bool {
    let name =
        finding.field.as_deref().and_then(|field| field.rsplit('.').next()?.split('[').next());
    let is_of_catalogue = LINT_RULES.iter().all(|own| own.id != finding.rule);
    is_of_catalogue && name.is_some_and(|name| patches.iter().any(|patch| has_key(patch, name)))
}

/// Whether a patch has a word, as a key or in a path.
fn has_key(patch: &str, name: &str) -> bool {
    // An inline patch is a JSON string, with escaped line breaks.
    patch
        .replace("\\n", " ")
        .split(|character: char| !character.is_alphanumeric())
        .any(|word| word == name)
}
