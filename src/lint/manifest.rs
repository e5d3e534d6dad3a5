//! Validates an Etcd in a manifest as a cluster would.

use super::select::described;
use super::unknown::Unknowns;
use super::{Lint, Validated, advice, metadata, own, placeholder};
use crate::admission::{mutate, validate_write};
use crate::diagnostics::{Finding, Level};
use crate::etcd::crd::{self, TYPE_RULE};
use crate::etcd::{BackupPlace, BackupPlaces, Etcd, Operator};
use crate::manifest::Part;
use crate::rules::{self, Findings, Settings, Verdict, View, Violation, bare_keys, overlapping_prefix};
use serde_json::Value;
use std::collections::HashMap;

/// The metadata that an update keeps if the manifest doesn't contain it: the API server's own fields, and finalizers,
/// because `kubectl apply` doesn't remove those of others.
const KEPT: [&str; 4] = ["finalizers", "deletionTimestamp", "uid", "generation"];

impl Lint {
    /// Returns the findings in an Etcd. `old` is the stored object that it replaces, if there is one. `backups` has the
    /// places of other Etcds' backups, and `found_backups` gets that of this one.
    pub(super) fn manifest(
        &self,
        part: Part<'_>,
        old: Option<&Value>,
        backups: &BackupPlaces,
        found_backups: &mut BackupPlaces,
    ) -> Validated {
        let manifest = part.value();
        let namespace = self.namespace_of(&manifest);
        let old = old.cloned().map(|mut old| {
            crd::fill_in(&mut old);
            old
        });
        let validated_with = |settings: &Settings, manifest: Value| {
            self.verdict(settings, as_sent(manifest, old.as_ref()), old.as_ref(), &namespace, backups)
        };
        let validated = |manifest| validated_with(&self.settings, manifest);
        if manifest.pointer("/spec/backup/store").is_some() {
            let text = manifest.to_string();
            let etcd = Etcd::parse(&text);
            let place = etcd.as_ref().and_then(|etcd| BackupPlace::of(etcd, &namespace));
            let name = etcd.as_ref().map(|etcd| name(&View::new(etcd, &namespace)));
            found_backups.extend(place.zip(name));
        }
        let verdict = validated(manifest);
        let object = described(part, self.namespace.as_deref());
        let finding = |level, rule: &str, field: &str, message: &str| {
            Finding::of_field(level, rule, field, message, part.at_field(field)).about(&object)
        };
        let violations = verdict.violations.iter();
        let known = violations.filter(|violation| !namespace.is_empty() || !violation.needs_namespace());
        let known = known
            .map(|found| finding(self.level(found, &namespace), found.rule, &found.field, &found.message));
        let mut findings: Vec<Finding> = known.collect();
        findings.extend(metadata::wrong_types(part).into_iter().map(
            |(field, message)| match placeholder::find(part.written(part.at_field(&field).span)) {
                Some(found) => finding(Level::Warning, own::VARIABLE, &field, &own::not_replaced(found)),
                None => finding(Level::Error, TYPE_RULE, &field, &message),
            },
        ));
        advise_quotes(&mut findings, part, validated);
        advice::offer_values(&mut findings, part);
        advice::name_enforcers(&mut findings, &self.settings);
        if namespace.is_empty() {
            let found = self.find_stricter_namespace(part, old.as_ref());
            findings.extend(found.map(|found| found.about(&object)));
        }
        findings.extend(verdict.warnings.iter().map(|warning| {
            finding(Level::Warning, warning.id, warning.field.as_deref().unwrap_or_default(), &warning.text)
        }));
        if self.settings.operator() == Operator::Druid && !findings.is_empty() {
            let ours = Settings { controller_user: Some(String::new()), ..self.settings.clone() };
            advice::name_controller_flag(&mut findings, &verdict, &validated_with(&ours, part.value()));
        }
        Validated { findings, left_out: verdict.more_violations, is_rejected: false }
    }

    /// Reports a manifest without a namespace that the levels of some namespace would reject.
    fn find_stricter_namespace(&self, part: Part<'_>, old: Option<&Value>) -> Option<Finding> {
        self.filter.stricter_namespaces().iter().find_map(|(namespace, raised)| {
            let sent = as_sent(part.value(), old);
            let verdict = self.verdict(&self.settings, sent, old, namespace, &BackupPlaces::default());
            let mut broken = verdict.violations.iter().map(|found| found.rule);
            let rule = broken.find(|rule| raised.contains(rule) && self.filter.lets(rule))?;
            Some(own::level_unknown(part, namespace, rule))
        })
    }

    /// Validates a manifest. Its violations include those of the rules with the level `warn`.
    fn verdict(
        &self,
        settings: &Settings,
        mut new: Value,
        old: Option<&Value>,
        namespace: &str,
        backups: &BackupPlaces,
    ) -> Verdict {
        let text = new.to_string();
        let old_text = old.map(Value::to_string);
        let old_etcd = old_text.as_deref().and_then(Etcd::parse);
        let Some(mut etcd) = Etcd::parse(&text) else { return Verdict::default() };
        let mutation = mutate(&mut etcd, old_etcd.as_ref());
        // The patch was made from this object, so every path exists.
        let _ = json_patch::patch(&mut new, &mutation.patch);
        let mut view = View::new(&etcd, namespace);
        let old_view = old_etcd.as_ref().map(|old| View::new(old, namespace));
        let place = view.new_backup_place(old_view.as_ref());
        let own = name(&view);
        let is_other = |name: &&String| !placeholder::may_equal(name, &own);
        view.backup_place_of =
            place.as_ref().and_then(|place| backups.names_at(place).find(is_other).cloned());
        let near =
            place.filter(|_| settings.operator() == Operator::Druid).and_then(|place| backups.near(&place));
        let validate = |old: Option<&View<'_>>, more_warnings| {
            let Findings { mut verdict, tolerated } =
                validate_write(&view, old, "", (settings, &self.filter.options), more_warnings);
            verdict.violations.extend(tolerated);
            verdict
        };
        let more_warnings =
            near.iter().map(|other| overlapping_prefix(other)).chain(bare_keys(&new, old)).collect();
        let mut verdict = validate(old_view.as_ref(), more_warnings);
        if old.is_some_and(|old| old.get("spec") != new.get("spec")) {
            verdict.warnings.append(&mut verdict.ratcheted);
        }
        verdict.warnings.splice(..0, mutation.warnings);
        Unknowns::of(&new, old).excuse(&mut verdict, || validate(None, Vec::new()));
        if verdict.violations.iter().any(|found| self.level(found, namespace) == Level::Error) {
            verdict.enforce();
        }
        verdict
    }

    /// Returns the level of a violation in a namespace.
    fn level(&self, violation: &Violation, namespace: &str) -> Level {
        let changed = self.filter.options.levels.in_namespace(namespace).changed(violation.rule);
        if changed == Some(rules::Level::Warn) { Level::Warning } else { Level::Error }
    }

    /// Returns the namespace of a manifest, or an empty text if it isn't known.
    fn namespace_of(&self, manifest: &Value) -> String {
        let own =
            manifest.pointer("/metadata/namespace").and_then(Value::as_str).filter(|text| !text.is_empty());
        own.or(self.namespace.as_deref()).unwrap_or_default().to_owned()
    }
}

/// Returns namespace and name of an Etcd, or its name if the namespace isn't known.
fn name(view: &View<'_>) -> String {
    match view.namespace {
        "" => view.name().to_owned(),
        namespace => format!("{namespace}/{}", view.name()),
    }
}

/// Returns a manifest as the API server sends it to a webhook: with the stored status instead of its own, and with
/// defaults.
fn as_sent(mut manifest: Value, old: Option<&Value>) -> Value {
    let Value::Object(fields) = &mut manifest else { return manifest };
    fields.remove("status");
    if let Some(old) = old {
        if let Some(status) = old.get("status") {
            fields.insert("status".to_owned(), status.clone());
        }
        if let (Some(Value::Object(new)), Some(old)) = (fields.get_mut("metadata"), old.get("metadata")) {
            for name in KEPT {
                if let (None, Some(stored)) = (new.get(name), old.get(name)) {
                    new.insert(name.to_owned(), stored.clone());
                }
            }
        }
    }
    crd::fill_in(&mut manifest);
    manifest
}

/// Advises quotes for values that YAML reads as another type than a string. If the value would also be invalid in
/// quotes, explains why. Validates all such values at once.
fn advise_quotes(findings: &mut [Finding], part: Part<'_>, validated: impl Fn(Value) -> Verdict) {
    let bare: Vec<Option<&str>> = findings.iter().map(|finding| bare(finding, part)).collect();
    if bare.iter().all(Option::is_none) {
        return;
    }
    let mut quoted = part.value();
    for (finding, written) in findings.iter().zip(&bare) {
        let pointer = finding.field.as_deref().map(|field| part.pointer(field));
        let value = pointer.and_then(|pointer| quoted.pointer_mut(pointer.as_str()));
        if let (Some(value), Some(written)) = (value, written) {
            *value = Value::from(*written);
        }
    }
    let violations = validated(quoted).violations;
    // If a field has several violations, the first one counts.
    let still: HashMap<&str, &str> =
        violations.iter().rev().map(|found| (found.field.as_str(), found.message.as_str())).collect();
    for (finding, written) in findings.iter_mut().zip(bare) {
        let Some(written) = written else { continue };
        finding.help = Some(match finding.field.as_deref().and_then(|field| still.get(field)) {
            Some(still) => format!("{WRITE_A_STRING}, but not \"{written}\": {}", detail(still, written)),
            None => format!("{WRITE_A_STRING}: \"{written}\""),
        });
    }
}

/// Returns the text of a value that should be a string. Returns `None` if it contains quotes or something else that
/// can't simply be put in quotes.
fn bare<'d>(finding: &Finding, part: Part<'d>) -> Option<&'d str> {
    let field = finding.field.as_deref().filter(|_| finding.help.as_deref() == Some(WRITE_A_STRING))?;
    let written = part.written(part.at_field(field).span);
    (!written.contains(['"', '\'', '{', '[', '\n'])).then_some(written)
}

/// Returns a message without the value and the rule's id.
fn detail<'m>(message: &'m str, value: &str) -> &'m str {
    let message = message.rsplit_once(" [").map_or(message, |(message, _)| message);
    message.split_once(&format!("\"{value}\": ")).map_or(message, |(_, detail)| detail)
}

/// The help for a value that should be a string.
const WRITE_A_STRING: &str = "write a string";

#[cfg(test)]
mod tests {
    use super::*;
    use crate::diagnostics::Source;
    use crate::lint::Stored;

    /// Returns the help for an Etcd with this name, and with this line in `spec.etcd`.
    fn remedies(name: &str, line: &str) -> Vec<String> {
        let text = format!(
            "apiVersion: druid.gardener.cloud/v1alpha1\nkind: Etcd\nmetadata: {{name: {name}}}\nspec:\n  replicas: 1\n  \
             labels: {{}}\n  backup: {{}}\n  etcd:\n    {line}\n"
        );
        let linted = Lint::default().text(Source::new("x.yaml", text), &Stored::default());
        linted.report.findings.into_iter().filter_map(|finding| finding.help).collect()
    }

    #[test]
    fn quotes_are_advised_where_they_help() {
        assert_eq!(remedies("main", "image: 3.6"), ["write a string: \"3.6\""]);
        let duration = &remedies("main", "heartbeatDuration: 10")[0];
        assert!(
            duration.starts_with("write a string, but not \"10\": not a duration: write numbers"),
            "{duration}"
        );
        let name = &remedies("123", "metrics: basic")[0];
        assert!(name.starts_with("write a string, but not \"123\": Services are named after it"), "{name}");
    }

    #[test]
    fn omitted_violations_are_not_reported_by_the_schema() {
        let annotations: Vec<String> = (0..2100).map(|number| format!("a{number}: {number}")).collect();
        let text = format!(
            "apiVersion: druid.gardener.cloud/v1alpha1\nkind: Etcd\nmetadata: {{name: main}}\nspec: {{replicas: 1, labels: \
             {{}}, backup: {{}}, etcd: {{}}, annotations: {{{}}}}}\n",
            annotations.join(", ")
        );
        let linted = Lint::default().text(Source::new("x.yaml", text), &Stored::default());
        assert_eq!((linted.report.findings.len(), linted.counts.left_out), (2001, 100));
    }

    /// A manifest may contain thousands of such values, and the time for one validation grows with its size.
    #[test]
    fn values_without_quotes_are_validated_at_once() {
        let text = "spec:\n  annotations: {a: 1, b: 2, c: [3]}\n";
        let file = crate::manifest::read(text);
        let part = file.documents[0].root(text);
        let mut findings: Vec<Finding> = ["a", "b", "c"]
            .map(|key| {
                let field = format!("spec.annotations[{key}]");
                let message = "Invalid value: 1: write a string; this is a number";
                Finding::of_field(Level::Error, TYPE_RULE, &field, message, part.at_field(&field))
            })
            .into();
        let seen = std::cell::RefCell::new(Vec::new());
        advise_quotes(&mut findings, part, |manifest| {
            seen.borrow_mut().push(manifest["spec"]["annotations"].clone());
            Verdict::default()
        });
        assert_eq!(seen.into_inner(), [serde_json::json!({"a": "1", "b": "2", "c": [3]})]);
        let help: Vec<&str> = findings.iter().filter_map(|finding| finding.help.as_deref()).collect();
        assert_eq!(help, ["write a string: \"1\"", "write a string: \"2\"", "write a string"]);
    }

    #[test]
    fn invalid_key_is_underlined_instead_of_its_value() {
        for (labels, underlined) in [
            ("labels: {\"a b\": c}", "\"a b\""),
            ("annotations: {? -scrape\n: \"true\"}", "-scrape"),
            ("labels: {a: \"b c\"}", "\"b c\""),
        ] {
            let text = format!(
                "apiVersion: druid.gardener.cloud/v1alpha1\nkind: Etcd\nmetadata: {{name: main}}\nspec:\n  replicas: 1\n  \
                 labels: {{}}\n  backup: {{}}\n  etcd:\n    clientService: {{{labels}}}\n"
            );
            let linted = Lint::default().text(Source::new("x.yaml", text.as_str()), &Stored::default());
            let places = linted.report.findings.iter().map(|finding| finding.place.unwrap().span.of(&text));
            assert_eq!(places.collect::<Vec<_>>(), [underlined], "{text}");
        }
    }
}
