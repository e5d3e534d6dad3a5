//! Improves findings by what only the text of a manifest shows.

use super::fields::UnknownField;
use super::own;
use crate::base::text::quoted;
use crate::lint::diagnostics::{Finding, Level};
use crate::rules::{Findings, Settings, list_enforcers};
use std::collections::{HashMap, HashSet};

/// Reports a mistyped required field once, at the typo. Otherwise there would be an error about the
/// missing field, and one about the unknown one. Adds the other unknown fields to the findings.
pub(super) fn merge_mistyped(findings: &mut Vec<Finding>, unknown: Vec<UnknownField>) {
    let missing = findings
        .iter()
        .enumerate()
        .filter(|(_, finding)| finding.place.is_some_and(|place| place.missing));
    let mut missing: HashMap<String, usize> =
        missing.rev().filter_map(|(at, finding)| Some((finding.field.clone()?, at))).collect();

    for UnknownField { finding, typo } in unknown {
        if let Some(typo) = typo
            && let Some(index) = missing.remove(&typo.meant)
            && let Some(required) = findings.get_mut(index)
        {
            required.message = format!("{}: {} is no field", required.message, quoted(&typo.name));
            required.place = finding.place;
            required.help = finding.help;
        } else {
            findings.push(finding);
        }
    }
}

/// Keeps one warning for each unknown value, however many rules read the value.
pub(super) fn merge_variables(findings: &mut Vec<Finding>) {
    let mut seen = HashSet::new();
    findings.retain(|finding| {
        finding.rule != own::VARIABLE || seen.insert(finding.place.map(|place| place.span))
    });
}

/// Keeps one warning for a file that SOPS has encrypted.
pub(super) fn merge_encrypted(findings: &mut Vec<Finding>) {
    let mut is_reported = false;
    findings.retain(|finding| {
        let is_encrypted = finding.message == own::ENCRYPTED;
        let is_repeated = is_encrypted && is_reported;
        is_reported |= is_encrypted;
        !is_repeated
    });
}

pub(super) const ONLY_FOR_DRUID: &str = "for etcd-warden's controller, lint with --with-controller";
pub(super) const ONLY_IF_REMOVED: &str = "this holds if your tool removes the stored fields that the \
     manifest lacks: no last-applied annotation shows whose they are";

/// Adds a help to the findings that rest on an assumption: those in `assumed` that `otherwise`
/// lacks.
pub(super) fn qualify(
    findings: &mut [Finding],
    assumed: &Findings,
    otherwise: &Findings,
    help: &str,
) {
    fn places(found: &Findings) -> HashSet<(&str, &str)> {
        found.all.iter().map(|finding| (finding.id, finding.field.as_str())).collect()
    }

    let only_assumed = &places(assumed) - &places(otherwise);
    for finding in findings {
        let place = (finding.rule.as_str(), finding.field.as_deref().unwrap_or_default());
        if only_assumed.contains(&place) {
            finding.add_help(help);
        }
    }
}

/// Adds to each finding of a lowered rule who may still reject the manifest.
pub(super) fn name_enforcers(violations: &mut [Finding], settings: &Settings) {
    for finding in violations.iter_mut().filter(|finding| finding.level == Level::Warning) {
        let Some(by) = list_enforcers(&finding.rule, settings).next() else { continue };
        finding.add_help(&format!("the rule is lowered, but this may still be rejected by {by}"));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::lint::tests::linted;

    #[test]
    fn typo_is_merged_with_the_missing_field_unless_dotted() {
        for (key, rules) in
            [("etcdd", &["required"][..]), ("etcd.image", &["required", "unknown-field"])]
        {
            let text = format!(
                "apiVersion: druid.gardener.cloud/v1alpha1\nkind: Etcd\nmetadata: {{name: a}}\n\
                 spec: {{replicas: 3, labels: {{}}, backup: {{}}, {key}: x}}"
            );
            let findings = linted(&text).report.findings;
            let errors = findings.iter().filter(|finding| finding.level == Level::Error);
            assert_eq!(errors.map(|error| error.rule.as_str()).collect::<Vec<_>>(), rules, "{key}");
        }
    }
}
