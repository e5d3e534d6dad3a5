//! The warning about constraints that are to keep members apart, and select other pods.

use std::collections::BTreeMap;

use serde_json::Value;

use super::super::report::WarningCollector;
use super::super::scheduling::{AFFINITY, PREFERRED, REQUIRED, SPREADS};
use super::super::view::View;
use crate::etcd::desired::{PART_OF, member_labels};
use crate::etcd::raw::{at, items_of};

pub(super) fn selector_unmatched(view: &View<'_>, warnings: &mut WarningCollector) {
    let Some(spec) = view.spec().filter(|_| !view.name().is_empty()) else { return };
    let Some(constraints) = spec.scheduling_constraints.get() else { return };
    let apart = &constraints.affinity.value()["podAntiAffinity"];
    let spreads = items_of(constraints.topology_spread_constraints.value());
    let preferred = items_of(&apart[PREFERRED]).iter().map(|term| at(term, "podAffinityTerm"));
    let mut terms = items_of(&apart[REQUIRED]).iter().chain(preferred).chain(spreads).peekable();
    let written = spec.labels.get().into_iter().flat_map(|labels| &labels.0);
    let mut labels: BTreeMap<&str, &str> =
        written.filter_map(|(key, value)| Some((&**key, value.text()?))).collect();
    labels.extend(member_labels(view.name(), warnings.operator));
    let selects_members =
        |term: &Value| may_match(&term["labelSelector"], &labels) && may_include(term, view.namespace);
    let together = items_of(at(&constraints.affinity.value()["podAffinity"], REQUIRED));
    if view.replicas() > Some(1)
        && together
            .iter()
            .any(|term| term["topologyKey"] == "kubernetes.io/hostname" && selects_members(term))
    {
        warnings.at(AFFINITY, "podAffinity puts all members on one node; did you mean podAntiAffinity?");
    }
    if terms.peek().is_some() && !terms.any(selects_members) {
        warnings.at(if spreads.is_empty() { AFFINITY } else { SPREADS }, format_args!(
            "no labelSelector in spec.schedulingConstraints matches the members, so nothing keeps them apart; select {PART_OF}: {}",
            view.name()
        ));
    }
}

fn may_include(term: &Value, namespace: &str) -> bool {
    let listed = items_of(&term["namespaces"]);
    listed.is_empty()
        || namespace.is_empty()
        || term["namespaceSelector"].is_object()
        || listed.iter().any(|name| name == namespace)
}

fn may_match(selector: &Value, labels: &BTreeMap<&str, &str>) -> bool {
    // The StatefulSet's controller adds these, with values that differ between pods.
    let varies = |key: &str| {
        matches!(
            key,
            "controller-revision-hash"
                | "statefulset.kubernetes.io/pod-name"
                | "apps.kubernetes.io/pod-index"
        )
    };
    let has = |key: &str, value: &Value| labels.get(key).is_some_and(|label| value == label);
    let holds = |expression: &Value| {
        let key = expression["key"].as_str().unwrap_or_default();
        let is_listed = items_of(&expression["values"]).iter().any(|value| has(key, value));
        varies(key)
            || match expression["operator"].as_str() {
                Some("In") => is_listed,
                Some("NotIn") => !is_listed,
                Some("DoesNotExist") => !labels.contains_key(key),
                _ => labels.contains_key(key),
            }
    };
    selector.is_object()
        && selector["matchLabels"]
            .as_object()
            .into_iter()
            .flatten()
            .all(|(key, value)| varies(key) || has(key, value))
        && items_of(&selector["matchExpressions"]).iter().all(holds)
}
