//! Validates an Etcd in a manifest as a cluster would.

use std::collections::HashMap;

use serde_json::Value;

use super::apply::{as_sent, with_unattributed_fields};
use super::locate::locate;
use super::replaced::find_replaced;
use super::select::describe_etcd;
use super::unknown::Unknowns;
use super::{Lint, Validated, advice, metadata, own};
use crate::base::text::phrase::{InputFinding, phrase, plain, quote};
use crate::base::text::placeholder;
use crate::etcd::{BackupPlace, BackupPlaces, Etcd, Operator, crd};
use crate::lint::diagnostics::Finding;
use crate::lint::manifest::Part;
use crate::rules::{self, Findings, NAMESPACE, Settings, View, bare_keys, overlapping_prefix};
use crate::webhook::admission::{Policy, find_mistyped_status, rewrite, validate_write};

/// The user of a request, which a manifest doesn't name.
const NO_USER: &str = "";

impl Lint {
    /// Returns the findings in an Etcd. `old` is the stored object that the Etcd replaces, if there
    /// is one. `backups` has the places of other Etcds' backups, and `found_backups` gets the place
    /// of this Etcd's backup.
    pub(super) fn validate_manifest(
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
        let validate_with = |policy: &Policy, manifest: Value| {
            validate_as_sent(
                policy,
                as_sent(manifest, old.as_ref()),
                old.as_ref(),
                &namespace,
                backups,
            )
        };

        found_backups.extend(find_backup_place(&manifest, &namespace));

        let mut found = validate_with(&self.policy, manifest);
        if namespace.is_empty() {
            // Drop the violations that rest on a comparison with the unknown namespace.
            found
                .all
                .retain(|finding| !finding.is_violation() || finding.related != Some(NAMESPACE));
        }
        found.all.extend(check_metadata(part));
        advise_quotes(&mut found, part, |manifest| validate_with(&self.policy, manifest));

        let object = describe_etcd(part, self.namespace.as_deref());
        let locate = |finding| locate(finding, part).about(&object);
        let mut findings: Vec<Finding> = found.violations().map(locate).collect();
        advice::name_enforcers(&mut findings, &self.policy.rules);
        if namespace.is_empty() {
            let stricter = self.find_stricter_namespace(part, old.as_ref());
            findings.extend(stricter.map(|finding| finding.about(&object)));
        }
        findings.extend(found.warnings().map(locate));

        // Without `--with-controller`, etcd-druid is assumed. Validate again to see which findings
        // hold only then.
        if self.policy.rules.operator() == Operator::Druid && !findings.is_empty() {
            let mut with_controller = self.policy.clone();
            with_controller.rules.controller_user = Some(Settings::UNNAMED_CONTROLLER);
            let mut for_controller = validate_with(&with_controller, part.value());
            for_controller.all.extend(check_metadata(part));
            advice::note_assumption(&mut findings, &found, &for_controller, advice::ONLY_FOR_DRUID);
        }
        // Likewise, see which findings hold only if the apply removes the stored fields that the
        // manifest lacks.
        if !findings.is_empty()
            && let Some(kept) =
                old.as_ref().and_then(|old| with_unattributed_fields(&part.value(), old))
        {
            let mut if_kept = validate_with(&self.policy, kept);
            if_kept.all.extend(check_metadata(part));
            advice::note_assumption(&mut findings, &found, &if_kept, advice::ONLY_IF_REMOVED);
        }
        if self.policy.rules.operator() == Operator::Druid {
            let deprecated_fields = find_replaced(part, old.as_ref());
            findings.extend(deprecated_fields.into_iter().map(|finding| finding.about(&object)));
        }

        Validated { findings, left_out: found.left_out, is_rejected: false }
    }

    /// Reports a manifest without a namespace that the levels of some namespace would reject.
    fn find_stricter_namespace(&self, part: Part<'_>, old: Option<&Value>) -> Option<Finding> {
        self.stricter_namespaces.iter().find_map(|(namespace, raised)| {
            let found = validate_as_sent(
                &self.policy,
                as_sent(part.value(), old),
                old,
                namespace,
                &BackupPlaces::default(),
            );
            let mut broken = found.rejecting().map(|finding| finding.id);
            let rule = broken.find(|rule| raised.contains(rule) && self.filter.shows(rule))?;
            Some(own::level_unknown(part, namespace, rule))
        })
    }

    /// Returns the namespace of a manifest, or an empty text if the namespace isn't known.
    fn namespace_of(&self, manifest: &Value) -> String {
        let own = manifest
            .pointer("/metadata/namespace")
            .and_then(Value::as_str)
            .filter(|text| !text.is_empty());
        own.or(self.namespace.as_deref()).unwrap_or_default().to_owned()
    }
}

/// Returns where an Etcd stores backups, with the Etcd's qualified name.
fn find_backup_place(manifest: &Value, namespace: &str) -> Option<(BackupPlace, String)> {
    // Skip the parsing for an Etcd without a store.
    manifest.pointer("/spec/backup/store")?;

    let text = manifest.to_string();
    let etcd = Etcd::parse(&text)?;
    let place = BackupPlace::of(&etcd, namespace)?;
    Some((place, qualified_name(&View::new(&etcd, namespace))))
}

/// Mutates and validates a manifest in the form that [`as_sent`] returns.
fn validate_as_sent(
    policy: &Policy,
    mut new: Value,
    old: Option<&Value>,
    namespace: &str,
    backups: &BackupPlaces,
) -> Findings {
    let text = new.to_string();
    let old_text = old.map(Value::to_string);
    let old_etcd = old_text.as_deref().and_then(Etcd::parse);
    let Some(mut etcd) = Etcd::parse(&text) else { return Findings::default() };
    let levels = policy.levels.of_etcd(namespace, View::new(&etcd, namespace).name());
    let mutation = rewrite(&mut etcd, old_etcd.as_ref(), &levels);
    // The patch was made from this object, so every path exists.
    let _ = json_patch::patch(&mut new, &mutation.patch);

    let mut view = View::new(&etcd, namespace);
    let old_view = old_etcd.as_ref().map(|old| View::new(old, namespace));
    let mut more_warnings = Vec::new();
    if let Some(place) = view.new_backup_place(old_view.as_ref()) {
        // Name another Etcd that backs up to the same place, for the rule `backup-store-shared`.
        let own = qualified_name(&view);
        view.backup_place_of =
            backups.names_at(&place).find(|other| !placeholder::may_equal(other, &own)).cloned();
        if policy.rules.operator() == Operator::Druid {
            more_warnings.extend(backups.near(&place).map(|other| overlapping_prefix(&other)));
        }
    }
    more_warnings.extend(bare_keys(&new, old));
    if let Some(stored) = old_etcd.as_ref().filter(|stored| stored.spec != etcd.spec) {
        more_warnings.extend(find_mistyped_status(stored, "oldObject.status"));
    }

    let mut found = validate_write(&view, old_view.as_ref(), NO_USER, policy, more_warnings);
    let is_spec_unchanged = old.is_some_and(|old| old.get("spec") == new.get("spec"));
    if is_spec_unchanged {
        // A violation that is already stored gets a warning only if the spec is edited.
        found.remove_ratcheted();
    }
    found.all.splice(..0, mutation.warnings);

    Unknowns::new(&new, old).replace_dependent_findings(&mut found, || {
        validate_write(&view, None, NO_USER, policy, Vec::new())
    });
    found.prune_if_rejected();
    found
}

/// Finds the wrong types in the metadata that no rule reads.
fn check_metadata(part: Part<'_>) -> impl Iterator<Item = rules::Finding> {
    metadata::find_wrong_types(part).into_iter().map(move |mut finding| {
        finding.filter_quotes();
        match placeholder::find(part.written(part.at_field(finding.unfiltered_field()).span)) {
            Some(placeholder) => {
                own::variable_at(finding.unfiltered_field(), own::not_replaced(placeholder))
            }
            None => finding,
        }
    })
}

/// Returns namespace and name of an Etcd, or only the name if the namespace isn't known.
fn qualified_name(view: &View<'_>) -> String {
    match view.namespace {
        "" => view.name().to_owned(),
        namespace => format!("{namespace}/{}", view.name()),
    }
}

/// Advises quotes for values that must be strings, but that YAML reads as another type, such as
/// `true`. Validates the manifest once more with all of them in quotes, and explains it if a value
/// is still invalid then.
fn advise_quotes(found: &mut Findings, part: Part<'_>, validate: impl Fn(Value) -> Findings) {
    // The manifest as JSON, built on first use.
    let mut manifest_json = None;
    let mut unquoted = Vec::new();
    for finding in
        found.all.iter_mut().filter(|finding| finding.needs_string && finding.is_violation())
    {
        let written = part.written(part.at_field(finding.unfiltered_field()).span);
        // The fix will show `written`, so that must be a scalar in which the filter for credentials
        // has hidden nothing.
        let is_scalar = manifest_json
            .get_or_insert_with(|| part.value())
            .pointer(part.pointer(finding.unfiltered_field()).as_str())
            .is_some_and(|value| !value.is_array() && !value.is_object());
        if is_scalar && !finding.hides_value && !written.contains(['"', '\'', '{', '[', '\n']) {
            unquoted.push((finding, written));
        }
    }

    let Some(mut quoted) = manifest_json else { return };
    if unquoted.is_empty() {
        return;
    }

    for (finding, written) in &unquoted {
        if let Some(value) = quoted.pointer_mut(part.pointer(finding.unfiltered_field()).as_str()) {
            *value = Value::from(*written);
        }
    }

    let in_quotes = validate(quoted);
    let mut still_wrong = HashMap::new();
    for violation in in_quotes.violations() {
        still_wrong.entry(violation.field.as_str()).or_insert(violation);
    }

    for (finding, written) in unquoted {
        finding.fix = if let Some(wrong) = still_wrong.get(finding.field.as_str()) {
            let why = InputFinding::new(&wrong.problem, &wrong.fix);
            phrase!("{}, but not {}: {}", &finding.fix, quote(written), plain(why))
        } else {
            phrase!("{}: {}", &finding.fix, quote(written))
        };
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::lint::tests::linted;

    /// Returns the help for an Etcd with this name, and with this line in `spec.etcd`.
    fn remedies(name: &str, line: &str) -> Vec<String> {
        let text = format!(
            "apiVersion: druid.gardener.cloud/v1alpha1\nkind: Etcd\nmetadata: {{name: {name}}}\n\
             spec:\n  replicas: 1\n  labels: {{}}\n  backup: {{}}\n  etcd:\n    {line}\n"
        );
        linted(&text).report.findings.into_iter().filter_map(|finding| finding.help).collect()
    }

    #[test]
    fn quotes_are_advised_where_they_help() {
        assert_eq!(remedies("main", "image: 3.6"), ["write a string: \"3.6\""]);
        let duration = &remedies("main", "heartbeatDuration: 10")[0];
        assert!(
            duration.starts_with("write a string, but not \"10\": not a duration; write numbers"),
            "{duration}"
        );

        let name = &remedies("123", "metrics: basic")[0];
        assert!(
            name.starts_with("write a string, but not \"123\": Services are named after it"),
            "{name}"
        );
    }

    #[test]
    fn quotes_are_not_advised_for_a_list_or_a_map() {
        let text = "apiVersion: druid.gardener.cloud/v1alpha1\nkind: Etcd\nmetadata:\n  name: a\n  \
                    finalizers:\n  - a: Hunter22\nspec:\n  replicas: 1\n  labels: {}\n  \
                    backup: {}\n  etcd:\n    image:\n      tag: v3\n";
        let findings = linted(text).report.findings;
        let helps: Vec<String> = findings.into_iter().filter_map(|finding| finding.help).collect();
        assert_eq!(helps, ["write a string"; 2]);
    }

    #[test]
    fn omitted_violations_are_not_reported_by_the_schema() {
        let annotations: Vec<String> =
            (0..2100).map(|number| format!("a{number}: {number}")).collect();
        let text = format!(
            "apiVersion: druid.gardener.cloud/v1alpha1\nkind: Etcd\nmetadata: {{name: main}}\n\
             spec: {{replicas: 1, labels: {{}}, backup: {{}}, etcd: {{}}, annotations: {{{}}}}}\n",
            annotations.join(", ")
        );
        let linted = linted(&text);
        assert_eq!((linted.report.findings.len(), linted.counts.left_out), (2001, 100));
    }

    /// A manifest may contain thousands of such values, and the time for one validation grows with
    /// its size.
    #[test]
    fn values_without_quotes_are_validated_at_once() {
        let text = "spec:\n  labels: {app: 1, tier: 2, zone: [3]}\n";
        let file = crate::lint::manifest::read(text);
        let part = file.documents[0].root(text);
        let value = part.value().to_string();
        let etcd = Etcd::parse(&value).unwrap();
        let mut found =
            validate_write(&View::new(&etcd, ""), None, "", &Policy::default(), Vec::new());
        found.all.retain(|finding| finding.id == rules::TYPE);

        let seen = std::cell::RefCell::new(Vec::new());
        advise_quotes(&mut found, part, |manifest| {
            seen.borrow_mut().push(manifest["spec"]["labels"].clone());
            Findings::default()
        });

        assert_eq!(seen.into_inner(), [serde_json::json!({"app": "1", "tier": "2", "zone": [3]})]);
        let help: Vec<&str> = found.all.iter().map(|finding| finding.fix.as_str()).collect();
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
                "apiVersion: druid.gardener.cloud/v1alpha1\nkind: Etcd\nmetadata: {{name: main}}\n\
                 spec:\n  replicas: 1\n  labels: {{}}\n  backup: {{}}\n  etcd:\n    clientService: \
                 {{{labels}}}\n"
            );
            let linted = linted(&text);
            let places =
                linted.report.findings.iter().map(|finding| finding.place.unwrap().span.of(&text));
            assert_eq!(places.collect::<Vec<_>>(), [underlined], "{text}");
        }
    }
}
