//! Keeps values that aren't known yet from causing findings.
//!
//! The rules take a placeholder for a value. Each finding that depends on one is replaced by the warning `variable`.

mod fields;
mod reads;

use serde_json::Value;

use self::fields::{Counterpart, Relation, Unknown};
use super::own::{self, VARIABLE};
use super::placeholder;
use crate::etcd::json::path::is_within;
use crate::etcd::{is_rfc1123_label, raw, settings};
use crate::rules::{Check, RULES, Verdict, Violation, WARNINGS, Warning, WarningCheck};
use crate::text::quoted;

/// The unknown fields of a manifest, and of the object that it replaces.
pub(super) struct Unknowns<'v> {
    manifest: &'v Value,
    new: Vec<Unknown<'v>>,
    old: Vec<Unknown<'v>>,
}

impl<'v> Unknowns<'v> {
    pub(super) fn of(manifest: &'v Value, old: Option<&'v Value>) -> Self {
        let of_old = old.map(|old| fields::find(old, Some(manifest)));
        Self { manifest, new: fields::find(manifest, old), old: of_old.unwrap_or_default() }
    }

    /// Replaces what depends on an unknown value by a warning at that value. `as_new` validates the manifest as a creation.
    pub(super) fn excuse(&self, verdict: &mut Verdict, as_new: impl FnOnce() -> Verdict) {
        if self.new.is_empty() && self.old.is_empty() {
            return;
        }
        self.add_hidden(verdict, as_new);
        let mut variables = Vec::new();
        let mut stands = |id: &str, field: &str, message: &str| {
            let cause = self.cause(id, field, message);
            let stands = cause.is_none();
            variables.extend(cause);
            stands
        };
        verdict.violations.retain(|found| stands(found.rule, &found.field, &found.message));
        verdict
            .warnings
            .retain(|found| stands(found.id, found.field.as_deref().unwrap_or_default(), &found.text));
        // Most rules about changes say nothing if they can't read the former value.
        let changed =
            self.old.iter().filter(|old| old.counterpart == Counterpart::Different && old.is_setting());
        verdict.warnings.extend(variables.into_iter().chain(changed.map(former)));
    }

    /// Adds the violations of a value that a rejected change of it hides, if that rejection won't stand.
    fn add_hidden(&self, verdict: &mut Verdict, as_new: impl FnOnce() -> Verdict) {
        let is_excused = |found: &&Violation| {
            is_about_change(found.rule) && self.cause(found.rule, &found.field, &found.message).is_some()
        };
        let edits: Vec<&Violation> = verdict.violations.iter().filter(is_excused).collect();
        if edits.is_empty() {
            return;
        }
        let mut hidden = as_new().violations;
        hidden.retain(|found| {
            let is_tolerated =
                |kept: &Warning| kept.id == found.rule && kept.field.as_ref() == Some(&found.field);
            edits.iter().any(|edit| is_within(&found.field, &edit.field))
                && !verdict.violations.contains(found)
                && !verdict.warnings.iter().any(is_tolerated)
        });
        verdict.violations.append(&mut hidden);
    }

    /// Returns the warning about the unknown value that a finding depends on, if there is one.
    fn cause(&self, id: &str, field: &str, message: &str) -> Option<Warning> {
        let (is_change, reads) = (is_about_change(id), reads::of(id, field));
        let is_read = |unknown: &Unknown<'_>| {
            reads.iter().any(|path| match path.strip_suffix(".**") {
                Some(block) => unknown.relation(block) != Relation::Apart,
                None => unknown.relation(path) == Relation::Covers,
            })
        };
        let is_at_field = |unknown: &Unknown<'_>| match unknown.relation(field) {
            Relation::Covers => !is_change || unknown.counterpart != Counterpart::Same,
            Relation::Within => is_change && unknown.counterpart == Counterpart::Different,
            Relation::Apart => false,
        };
        let is_cause = |unknown: &&Unknown<'_>| {
            (is_at_field(unknown) || is_read(unknown)) && !self.holds_anyway(id, message, unknown)
        };
        let of_new = self.new.iter().find(is_cause);
        let of_new =
            of_new.map(|new| Warning::new(VARIABLE, own::not_replaced(new.placeholder)).at(&new.field));
        of_new.or_else(|| self.old.iter().filter(|_| is_change).find(is_cause).map(former))
    }

    /// Whether a finding is about what is known of a field, such as its key.
    fn holds_anyway(&self, id: &str, message: &str, unknown: &Unknown<'_>) -> bool {
        let Some(value) = unknown.value else { return false };
        let is_known = |text: &str| placeholder::find(text).is_none();
        match id {
            "labels" | "annotations" => {
                message.contains(&format!("Invalid value: {}: ", quoted(unknown.key())))
            }
            "etcd-settings" => {
                unknown.etcd_setting().is_some_and(|name| settings::known().all(|(known, ..)| known != name))
            }
            "image-minor-jump" | "image-unusable" => {
                unknown.key() == "image" && value.rsplit_once(':').is_some_and(|(_, tag)| is_known(tag))
            }
            "member-name-prefix" => {
                raw::at(self.manifest, "spec.memberNamePrefix").as_str().is_some_and(|prefix| {
                    unknown.key() == "name" && is_known(prefix) && !is_rfc1123_label(prefix)
                })
            }
            _ => false,
        }
    }
}

/// Returns the warning about an unknown value of the object that a manifest replaces.
fn former(old: &Unknown<'_>) -> Warning {
    Warning::new(VARIABLE, own::was_not_replaced(old.placeholder)).at(&old.field)
}

/// Whether a rule or a warning compares an object with the one that it replaces.
fn is_about_change(id: &str) -> bool {
    let compares = |check: &Check| matches!(check, Check::Changed(_) | Check::Frozen(_));
    RULES.iter().any(|rule| rule.id == id && rule.checks.iter().any(compares))
        || WARNINGS
            .iter()
            .any(|warning| warning.id == id && matches!(warning.check, WarningCheck::Changed(_)))
}
