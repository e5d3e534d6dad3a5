//! Keeps values that aren't known yet from causing findings.
//!
//! A manifest may have placeholders that a tool replaces later, such as `storageClass: ${CLASS}`.
//! The rules take a placeholder for the value itself. So each finding that depends on a placeholder
//! is replaced by the warning `variable`.

mod fields;
mod reads;

use serde_json::Value;

use self::fields::{Counterpart, Relation, UnknownValue};
use super::own;
use crate::base::text::placeholder;
use crate::etcd::json::path::is_within;
use crate::etcd::{is_rfc1123_label, raw, settings};
use crate::rules::{Check, Finding, Findings, RULES, WARNINGS, WarningCheck};

/// The unknown fields of a manifest, and of the stored object.
pub(super) struct Unknowns<'v> {
    manifest: &'v Value,
    new: Vec<UnknownValue<'v>>,
    old: Vec<UnknownValue<'v>>,
}

impl<'v> Unknowns<'v> {
    pub(super) fn new(manifest: &'v Value, old: Option<&'v Value>) -> Self {
        let of_old = old.map(|old| fields::find(old, Some(manifest)));
        Self { manifest, new: fields::find(manifest, old), old: of_old.unwrap_or_default() }
    }

    /// Replaces each finding that depends on an unknown value by a warning at that value.
    /// `validate_as_new` validates the manifest as a creation.
    pub(super) fn replace_dependent_findings(
        &self,
        found: &mut Findings,
        validate_as_new: impl FnOnce() -> Findings,
    ) {
        if self.new.is_empty() && self.old.is_empty() {
            return;
        }

        self.add_silenced_violations(found, validate_as_new);
        let mut warnings = Vec::new();
        found.all.retain(|finding| {
            let Some(warning) = self.warning_in_place_of(finding) else { return true };
            warnings.push(warning);
            false
        });
        found.all.extend(warnings);

        // Warn of each changed field whose former value is unknown, even without a finding. Most
        // rules about changes report nothing if they can't parse the former value.
        let changed = self.old.iter().filter(|old| {
            old.counterpart == Counterpart::Different && old.is_structured_spec_field()
        });
        found.all.extend(changed.map(warn_of_stored));
    }

    /// Adds the violations that the rules have left out because of a rejected change, if that
    /// rejection is about to become a warning.
    ///
    /// If an immutable field changes, the rules report only the change, and not what is wrong with
    /// the new value. A change from `${CLASS}` to `Not_A_Name` may be no change at all, so it only
    /// gets a warning. But the name is invalid in any case, and must still be reported.
    fn add_silenced_violations(
        &self,
        found: &mut Findings,
        validate_as_new: impl FnOnce() -> Findings,
    ) {
        let is_uncertain_change = |finding: &&Finding| {
            is_about_change(finding.id) && self.warning_in_place_of(finding).is_some()
        };
        let changes: Vec<&Finding> = found.violations().filter(is_uncertain_change).collect();
        if changes.is_empty() {
            return;
        }

        // A creation changes nothing, so none of its violations is left out.
        let mut silenced = validate_as_new().all;
        silenced.retain(|finding| {
            finding.is_violation()
                && changes.iter().any(|change| is_within(&finding.field, &change.field))
                && !is_reported(found, finding)
        });
        found.all.append(&mut silenced);
    }

    /// Returns the warning about the unknown value that a finding depends on, if there is one.
    fn warning_in_place_of(&self, finding: &Finding) -> Option<Finding> {
        let is_change = is_about_change(finding.id);
        let reads = reads::list_read_paths(finding);

        let is_cause = |unknown: &&UnknownValue<'_>| {
            (is_at_field(unknown, finding.unfiltered_field(), is_change)
                || is_read(unknown, &reads))
                && !self.is_independent(finding, unknown)
        };
        if let Some(new) = self.new.iter().find(is_cause) {
            return Some(own::variable_at(&new.field, own::not_replaced(new.placeholder)));
        }

        if is_change { self.old.iter().find(is_cause).map(warn_of_stored) } else { None }
    }

    /// Whether a finding is only about the known part of a field, and so holds for every value of
    /// the placeholder. The key is such a part, and so is the tag in `${REGISTRY}/etcd:v3.4.0`.
    fn is_independent(&self, finding: &Finding, unknown: &UnknownValue<'_>) -> bool {
        // Without a value, the placeholder is in the key, and nothing of the field is known.
        let Some(value) = unknown.value else { return false };
        let is_known = |text: &str| placeholder::find(text).is_none();
        match finding.id {
            _ if finding.is_at_key => true,
            // The setting's name doesn't exist, whatever its value is.
            "etcd-settings" => unknown
                .etcd_setting()
                .is_some_and(|name| settings::known().all(|(known, ..)| known != name)),
            "image-minor-jump" | "image-unusable" => {
                unknown.key() == "image"
                    && value.rsplit_once(':').is_some_and(|(_, tag)| is_known(tag))
            }
            // The prefix is invalid by itself, whatever the Etcd's name is.
            "member-name-prefix" => {
                raw::at(self.manifest, "spec.memberNamePrefix").as_str().is_some_and(|prefix| {
                    unknown.key() == "name" && is_known(prefix) && !is_rfc1123_label(prefix)
                })
            }
            _ => false,
        }
    }
}

/// Whether a violation is among the findings already, as such or as a warning.
fn is_reported(found: &Findings, violation: &Finding) -> bool {
    let is_tolerated =
        found.warnings().any(|kept| kept.id == violation.id && kept.field == violation.field);
    is_tolerated || found.all.contains(violation)
}

/// Whether an unknown value is at one of the paths that a finding reads. `.**` at the end of a path
/// includes all fields below.
fn is_read(unknown: &UnknownValue<'_>, paths: &[String]) -> bool {
    paths.iter().any(|path| match path.strip_suffix(".**") {
        Some(block) => unknown.relation(block) != Relation::Apart,
        None => unknown.relation(path) == Relation::Covers,
    })
}

/// Whether an unknown value affects a finding's own field. A finding about a change ignores an
/// unchanged value.
fn is_at_field(unknown: &UnknownValue<'_>, field: &str, is_change: bool) -> bool {
    match unknown.relation(field) {
        Relation::Covers => !is_change || unknown.counterpart != Counterpart::Same,
        Relation::Within => is_change && unknown.counterpart == Counterpart::Different,
        Relation::Apart => false,
    }
}

/// Returns the warning about an unknown value of the object that a manifest replaces.
fn warn_of_stored(old: &UnknownValue<'_>) -> Finding {
    own::variable_at(&old.field, own::was_not_replaced(old.placeholder))
}

/// Whether a rule or a warning compares an object with the stored object.
fn is_about_change(id: &str) -> bool {
    let compares = |check: &Check| matches!(check, Check::Changed(_) | Check::Frozen(_));
    RULES.iter().any(|rule| rule.id == id && rule.checks.iter().any(compares))
        || WARNINGS
            .iter()
            .any(|warning| warning.id == id && matches!(warning.check, WarningCheck::Changed(_)))
}
