//! The rule about `spec.schedulingConstraints`: the API server must accept a pod with them. Other rules report wrong types
//! and missing fields.

use super::hash::HashSet;
use super::node::Node;
use super::references::SUBDOMAIN;
use super::report::Report;
use super::settings::Settings;
use super::view::View;
use crate::etcd::{is_label_value, is_rfc1123_label, is_rfc1123_subdomain};

pub(super) const AFFINITY: &str = "spec.schedulingConstraints.affinity";
pub(super) const SPREADS: &str = "spec.schedulingConstraints.topologySpreadConstraints";
pub(super) const TOLERATIONS: &str = "spec.schedulingConstraints.tolerations";
pub(super) const REQUIRED: &str = "requiredDuringSchedulingIgnoredDuringExecution";
pub(super) const PREFERRED: &str = "preferredDuringSchedulingIgnoredDuringExecution";
const OF_LABELS: [&str; 4] = ["In", "NotIn", "Exists", "DoesNotExist"];
const OF_NODES: [&str; 6] = ["In", "NotIn", "Exists", "DoesNotExist", "Gt", "Lt"];

/// Checks affinity, spread constraints and tolerations.
pub(super) fn scheduling(view: &View<'_>, _: &Settings, report: &mut Report) {
    let Some(constraints) = view.spec().and_then(|spec| spec.scheduling_constraints.get()) else { return };
    let affinity = Node::new(AFFINITY, constraints.affinity.value());
    node_affinity(&affinity.field("nodeAffinity"), report);
    for kind in ["podAffinity", "podAntiAffinity"].map(|kind| affinity.field(kind)) {
        kind.field(REQUIRED).items().for_each(|term| pod_term(&term, report));
        for preferred in kind.field(PREFERRED).items() {
            weight(&preferred, report);
            pod_term(&preferred.field("podAffinityTerm"), report);
        }
    }
    let mut seen = HashSet::default();
    for constraint in Node::new(SPREADS, constraints.topology_spread_constraints.value()).items() {
        let pair = (constraint.field("topologyKey").text(), constraint.field("whenUnsatisfiable").text());
        let detail = "another constraint has this topologyKey and whenUnsatisfiable; remove one of the two";
        constraint.forbid_if(!seen.insert(pair) && !pair.0.is_empty(), detail, report);
        spread(&constraint, report);
    }
    Node::new(TOLERATIONS, constraints.tolerations.value()).items().for_each(|one| toleration(&one, report));
}

fn weight(preferred: &Node<'_, '_>, report: &mut Report) {
    preferred.field("weight").check_number(1..=100, "write a weight of 1 to 100", report);
}

fn node_affinity(affinity: &Node<'_, '_>, report: &mut Report) {
    let required = affinity.field(REQUIRED);
    let terms = required.field("nodeSelectorTerms");
    terms.forbid_if(
        terms.value.as_array().is_some_and(Vec::is_empty),
        "no node matches an empty list; write a term",
        report,
    );
    terms.items().for_each(|term| node_term(&term, report));
    for preferred in affinity.field(PREFERRED).items() {
        weight(&preferred, report);
        node_term(&preferred.field("preference"), report);
    }
}

fn node_term(term: &Node<'_, '_>, report: &mut Report) {
    term.field("matchExpressions").items().for_each(|one| requirement(&one, &OF_NODES, report));
    for field in term.field("matchFields").items() {
        field.field("key").check_word(&["metadata.name"], report);
        field.field("operator").check_word(&["In", "NotIn"], report);
        let values = field.field("values");
        values.forbid_if(values.items().count() != 1, "write exactly one name of a node", report);
        values.items().for_each(|name| name.check_text(is_rfc1123_subdomain, SUBDOMAIN, report));
    }
}

fn requirement(requirement: &Node<'_, '_>, operators: &[&str], report: &mut Report) {
    let (operator, values) = (requirement.field("operator"), requirement.field("values"));
    requirement.field("key").check_key(report);
    operator.check_word(operators, report);
    let count = values.items().count();
    match operator.text() {
        "In" | "NotIn" => {
            values.forbid_if(count == 0, "this operator needs values; write at least one", report);
        }
        "Exists" | "DoesNotExist" => {
            values.forbid_if(count > 0, "this operator takes no values; remove them", report);
        }
        "Gt" | "Lt" => {
            values.forbid_if(count != 1, "this operator needs one number; write exactly one", report);
            let is_number = |text: &str| text.parse::<i64>().is_ok() || !is_label_value(text);
            values.items().for_each(|value| {
                value.check_text(is_number, "no node matches it; write a whole number", report);
            });
        }
        _ => {}
    }
    values.items().for_each(|value| value.check_value(report));
}

pub(super) fn selector(selector: &Node<'_, '_>, report: &mut Report) {
    selector.field("matchLabels").check_labels(report);
    selector.field("matchExpressions").items().for_each(|one| requirement(&one, &OF_LABELS, report));
}

/// Checks which pods a term or a constraint counts.
fn counted_pods(term: &Node<'_, '_>, report: &mut Report) {
    let labels = term.field("labelSelector");
    selector(&labels, report);
    for keys in ["matchLabelKeys", "mismatchLabelKeys"].map(|name| term.field(name)) {
        keys.forbid_if(
            keys.items().count() > 0 && labels.value.is_null(),
            "needs a labelSelector; write one",
            report,
        );
        keys.items().for_each(|key| key.check_key(report));
    }
    let keys = term.field("matchLabelKeys");
    if keys.is_set() {
        let mut used: HashSet<&str> = labels.field("matchLabels").set_fields().collect();
        used.extend(labels.field("matchExpressions").items().map(|one| one.field("key").text()));
        used.extend(term.field("mismatchLabelKeys").items().map(|key| key.text()));
        for key in keys.items().filter(|key| !used.insert(key.text())) {
            report.duplicate(
                key.path,
                key.text(),
                "this term already selects by that key; remove one of the two",
            );
        }
    }
}

fn pod_term(term: &Node<'_, '_>, report: &mut Report) {
    term.field("topologyKey").check_key(report);
    counted_pods(term, report);
    selector(&term.field("namespaceSelector"), report);
    for namespace in term.field("namespaces").items() {
        namespace.check_text(is_rfc1123_label, "is no name of a namespace; write a-z, 0-9 and -", report);
    }
}

fn spread(constraint: &Node<'_, '_>, report: &mut Report) {
    let (when, domains) = (constraint.field("whenUnsatisfiable"), constraint.field("minDomains"));
    constraint.field("topologyKey").check_key(report);
    constraint.field("maxSkew").check_number(1..=i64::MAX, "write 1 or more", report);
    when.check_word(&["DoNotSchedule", "ScheduleAnyway"], report);
    domains.check_number(1..=i64::MAX, "write 1 or more", report);
    let is_useless = !domains.value.is_null() && when.text() == "ScheduleAnyway";
    domains.forbid_if(
        is_useless,
        "needs whenUnsatisfiable: DoNotSchedule; write that, or remove the field",
        report,
    );
    for policy in ["nodeAffinityPolicy", "nodeTaintsPolicy"] {
        constraint.field(policy).check_word(&["Honor", "Ignore"], report);
    }
    counted_pods(constraint, report);
}

fn toleration(toleration: &Node<'_, '_>, report: &mut Report) {
    let [key, operator, value, effect, seconds] =
        ["key", "operator", "value", "effect", "tolerationSeconds"].map(|name| toleration.field(name));
    if key.text().is_empty() {
        let detail = "a toleration without a key needs operator: Exists; write that, or a key";
        toleration.forbid_if(toleration.value.is_object() && operator.text() != "Exists", detail, report);
    } else {
        key.check_key(report);
    }
    if !operator.text().is_empty() {
        operator.check_word(&["Equal", "Exists"], report);
    }
    if !effect.text().is_empty() {
        effect.check_word(&["NoSchedule", "PreferNoSchedule", "NoExecute"], report);
    }
    value.check_value(report);
    value.forbid_if(
        operator.text() == "Exists" && !value.text().is_empty(),
        "Exists takes no value; remove it",
        report,
    );
    let is_useless = !seconds.value.is_null() && effect.text() != "NoExecute";
    seconds.forbid_if(is_useless, "needs effect: NoExecute; write that, or remove the field", report);
}
