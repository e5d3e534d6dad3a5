//! Improves findings by what only the text of a manifest shows.

use super::fields::UnknownField;
use super::own;
use crate::diagnostics::{Finding, Level};
use crate::etcd::crd::TYPE_RULE;
use crate::etcd::is_dns1035_label;
use crate::manifest::Part;
use crate::rules::{NAME_MAX, Settings, Verdict, list_enforcers};
use crate::text::quoted;
use std::collections::{HashMap, HashSet};

/// Reports a mistyped required field once, at its place. Otherwise there would be an error about the missing field, and
/// one about the unknown one. Adds the other unknown fields to the findings.
pub(super) fn merge_mistyped(findings: &mut Vec<Finding>, unknown: Vec<UnknownField>) {
    let missing =
        findings.iter().enumerate().filter(|(_, finding)| finding.place.is_some_and(|place| place.missing));
    let mut missing: HashMap<String, usize> =
        missing.rev().filter_map(|(at, finding)| Some((finding.field.clone()?, at))).collect();
    for UnknownField { finding, typo } in unknown {
        let pair = typo.and_then(|typo| Some((findings.get_mut(missing.remove(&typo.meant)?)?, typo.name)));
        if let Some((missing, name)) = pair {
            missing.message = format!("{}: {} is no field", missing.message, quoted(&name));
            (missing.place, missing.help) = (finding.place, finding.help);
        } else {
            findings.push(finding);
        }
    }
}

/// Keeps one warning for each unknown value, however many rules read it.
pub(super) fn merge_variables(findings: &mut Vec<Finding>) {
    let mut seen = HashSet::new();
    findings.retain(|finding| {
        finding.rule != own::VARIABLE || seen.insert(finding.place.map(|place| place.span))
    });
}

/// Keeps one warning for a file that SOPS has encrypted.
pub(super) fn merge_encrypted(findings: &mut Vec<Finding>) {
    let mut is_reported = false;
    findings
        .retain(|finding| finding.message != own::ENCRYPTED || !std::mem::replace(&mut is_reported, true));
}

/// Names `--with-controller` at the findings that are only about etcd-druid: those in the one verdict, and not in the other.
pub(super) fn name_controller_flag(findings: &mut [Finding], for_druid: &Verdict, for_controller: &Verdict) {
    fn places(verdict: &Verdict) -> HashSet<(&str, &str)> {
        let warnings =
            verdict.warnings.iter().map(|warning| (warning.id, warning.field.as_deref().unwrap_or_default()));
        verdict
            .violations
            .iter()
            .map(|violation| (violation.rule, violation.field.as_str()))
            .chain(warnings)
            .collect()
    }
    let only_for_druid = &places(for_druid) - &places(for_controller);
    for finding in findings {
        let place = (finding.rule.as_str(), finding.field.as_deref().unwrap_or_default());
        // That warning names the flag itself.
        if only_for_druid.contains(&place) && finding.rule != "druid-security" {
            finding.add_help("for etcd-warden's controller, lint with --with-controller");
        }
    }
}

/// Offers a corrected value instead of a description of valid ones.
pub(super) fn offer_values(findings: &mut [Finding], part: Part<'_>) {
    for finding in findings.iter_mut().filter(|finding| finding.level == Level::Error) {
        let Some(field) = finding.field.as_deref() else { continue };
        let written = part.written(part.at_field(field).span);
        let value = written.trim_matches(['"', '\'']);
        let offered = match finding.rule.as_str() {
            TYPE_RULE if value != written && is_number(value) && wants_number(finding) => {
                Some(format!("write {value}, without quotes"))
            }
            "name" if field == "metadata.name" => label(value).map(|label| format!("write {label}")),
            _ => None,
        };
        if offered.is_some() {
            finding.help = offered;
        }
    }
}

fn is_number(text: &str) -> bool {
    text.parse::<i64>().is_ok()
}

fn wants_number(finding: &Finding) -> bool {
    finding.help.as_deref().is_some_and(|help| help.contains("number"))
}

/// Returns the most similar DNS-1035 label, if the text has one.
fn label(text: &str) -> Option<String> {
    let dashed = text.to_lowercase().replace(|c: char| !c.is_ascii_alphanumeric(), "-");
    let words: Vec<&str> = dashed.split('-').filter(|word| !word.is_empty()).collect();
    let label = words.join("-");
    (is_dns1035_label(&label) && label.len() <= NAME_MAX && label != text).then_some(label)
}

/// Adds to each finding of a lowered rule who may reject it all the same.
pub(super) fn name_enforcers(violations: &mut [Finding], settings: &Settings) {
    for finding in violations.iter_mut().filter(|finding| finding.level == Level::Warning) {
        let Some(by) = list_enforcers(&finding.rule, settings).next() else { continue };
        finding.add_help(&format!("the rule is lowered, but this may still be rejected by {by}"));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn typo_is_merged_with_the_missing_field_unless_dotted() {
        use crate::diagnostics::Source;
        use crate::lint::{Lint, Stored};

        for (key, rules) in [("etcdd", &["required"][..]), ("etcd.image", &["required", "unknown-field"])] {
            let text = format!(
                "apiVersion: druid.gardener.cloud/v1alpha1\nkind: Etcd\nmetadata: {{name: a}}\n\
                 spec: {{replicas: 3, labels: {{}}, backup: {{}}, {key}: x}}"
            );
            let findings = Lint::default().text(Source::new("a", text), &Stored::default()).report.findings;
            let errors = findings.iter().filter(|finding| finding.level == Level::Error);
            assert_eq!(errors.map(|error| error.rule.as_str()).collect::<Vec<_>>(), rules, "{key}");
        }
    }

    #[test]
    fn offered_label_is_valid() {
        for (name, offered) in [
            ("orders_db", Some("orders-db")),
            ("Orders.DB.", Some("orders-db")),
            ("0a", None),
            ("__", None),
            ("orders", None),
            (&"a".repeat(60), None),
        ] {
            assert_eq!(label(name).as_deref(), offered, "{name}");
        }
    }
}
