//! Warns about scheduling constraints that don't keep the members apart: a pod affinity that puts
//! them on one node, or anti-affinities and spread constraints that don't select their pods.
//!
//! The functions named `may_…` return `true` if the manifest doesn't decide the question.

use std::collections::BTreeMap;

use serde_json::Value;

use crate::base::text::phrase::{bare, phrase};
use crate::etcd::desired::{PART_OF, member_labels};
use crate::etcd::raw::{at, items_of};
use crate::rules::finding::{WarningCollector, warning};
use crate::rules::input::embedded::{AFFINITY, PREFERRED, REQUIRED, SPREADS};
use crate::rules::input::{NAME, NAMESPACE, View};

const SELECTOR_DEPENDENCIES: &[&str] =
    &[NAME, NAMESPACE, "spec.labels.**", "spec.schedulingConstraints.**"];

/// The labels that the StatefulSet's controller adds, with values that differ between pods.
const PER_POD_LABELS: [&str; 3] = [
    "controller-revision-hash",
    "statefulset.kubernetes.io/pod-name",
    "apps.kubernetes.io/pod-index",
];

type Labels<'l> = BTreeMap<&'l str, &'l str>;

pub(super) fn selector_unmatched(view: &View<'_>, warnings: &mut WarningCollector) {
    let Some(spec) = view.spec() else { return };
    let Some(constraints) = spec.scheduling_constraints.get() else { return };
    // The members' labels contain the name, which the API server may not have generated yet.
    if view.name().is_empty() {
        return;
    }

    let written = spec.labels.get().into_iter().flat_map(|labels| &labels.0);
    let mut labels: Labels<'_> =
        written.filter_map(|(key, value)| Some((&**key, value.text()?))).collect();
    labels.extend(member_labels(view.name(), warnings.operator));
    let selects_members = |term: &Value| may_select(term, &labels, view.namespace);

    let affinity_terms = items_of(at(&constraints.affinity.value()["podAffinity"], REQUIRED));
    if view.replicas() > Some(1)
        && affinity_terms.iter().any(|term| is_for_one_node(term) && selects_members(term))
    {
        let draft = warning(AFFINITY, "podAffinity puts all members on one node");
        warnings.add(
            draft.fix("did you mean podAntiAffinity?").with_input_fields(SELECTOR_DEPENDENCIES),
        );
    }

    let anti_affinity = &constraints.affinity.value()["podAntiAffinity"];
    let spreads = items_of(constraints.topology_spread_constraints.value());
    let preferred =
        items_of(&anti_affinity[PREFERRED]).iter().map(|term| at(term, "podAffinityTerm"));
    let mut terms =
        items_of(&anti_affinity[REQUIRED]).iter().chain(preferred).chain(spreads).peekable();
    if terms.peek().is_some() && !terms.any(selects_members) {
        let field = if spreads.is_empty() { AFFINITY } else { SPREADS };
        let problem = "no labelSelector in spec.schedulingConstraints matches the members, so \
                       nothing keeps them apart";
        warnings.add(
            warning(field, problem)
                .fix(phrase!("select {}: {}", PART_OF, bare(view.name())))
                .with_input_fields(SELECTOR_DEPENDENCIES),
        );
    }
}

fn is_for_one_node(term: &Value) -> bool {
    term["topologyKey"] == "kubernetes.io/hostname"
}

/// Whether an affinity term or a spread constraint may select the pods with `labels` in
/// `namespace`.
fn may_select(term: &Value, labels: &Labels<'_>, namespace: &str) -> bool {
    may_match_labels(&term["labelSelector"], labels) && may_include_namespace(term, namespace)
}

fn may_include_namespace(term: &Value, namespace: &str) -> bool {
    let listed = items_of(&term["namespaces"]);
    let means_own_namespace = listed.is_empty();
    let is_namespace_unknown = namespace.is_empty();
    means_own_namespace
        || is_namespace_unknown
        || term["namespaceSelector"].is_object()
        || listed.iter().any(|name| name == namespace)
}

fn may_match_labels(selector: &Value, labels: &Labels<'_>) -> bool {
    let mut wanted = selector["matchLabels"].as_object().into_iter().flatten();
    selector.is_object()
        && wanted.all(|(key, value)| {
            PER_POD_LABELS.contains(&key.as_str()) || has_label(labels, key, value)
        })
        && items_of(&selector["matchExpressions"])
            .iter()
            .all(|requirement| may_meet_requirement(requirement, labels))
}

fn may_meet_requirement(requirement: &Value, labels: &Labels<'_>) -> bool {
    let key = requirement["key"].as_str().unwrap_or_default();
    if PER_POD_LABELS.contains(&key) {
        return true;
    }

    let is_listed =
        items_of(&requirement["values"]).iter().any(|value| has_label(labels, key, value));
    match requirement["operator"].as_str() {
        Some("In") => is_listed,
        Some("NotIn") => !is_listed,
        Some("DoesNotExist") => !labels.contains_key(key),
        // `Exists`, or an operator that the rule `scheduling` rejects.
        _ => labels.contains_key(key),
    }
}

fn has_label(labels: &Labels<'_>, key: &str, value: &Value) -> bool {
    labels.get(key).is_some_and(|label| value == label)
}
