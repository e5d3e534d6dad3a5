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
    let about_missing = findings
        .iter()
        .enumerate()
        .filter(|(_, finding)| finding.place.is_some_and(|place| place.missing));
    // Reversed, so that the map keeps the first finding about each field.
    let mut index_by_missing_field: HashMap<String, usize> = about_missing
        .rev()
        .filter_map(|(index, finding)| Some((finding.field.clone()?, index)))
        .collect();

    for UnknownField { finding, typo } in unknown {
        if let Some(typo) = typo
            && let Some(index) = index_by_missing_field.remove(&typo.meant)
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

/// Keeps one warning for each value with a placeholder, however many rules read the value.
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

/// Adds `help` to each finding that rests on an assumption, such as that etcd-druid runs the Etcd.
/// `assumed` is what the rules found with the assumption, and `otherwise` what they found without.
pub(super) fn note_assumption(
    findings: &mut [Finding],
    assumed: &Findings,
    otherwise: &Findings,
    help: &str,
) {
    fn rules_and_fields(found: &Findings) -> HashSet<(&str, &str)> {
        found.all.iter().map(|finding| (finding.id, finding.field.as_str())).collect()
    }

    let only_assumed = &rules_and_fields(assumed) - &rules_and_fields(otherwise);
    for finding in findings {
        let field = finding.field.as_deref().unwrap_or_default();
        if only_assumed.contains(&(finding.rule.as_str(), field)) {
            finding.add_help(help);
        }
    }
}

/// Says in the help what else may still reject the manifest, such as a CRD, for each violation
/// whose rule is lowered to a warning.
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
