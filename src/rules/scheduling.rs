//! The rule about `spec.schedulingConstraints`: the API server must accept a pod with them. Other rules report wrong types
//! and missing fields.

use std::collections::HashSet;

use serde_json::Value;

use super::report::Report;
use super::settings::Settings;
use super::view::View;
use crate::etcd::raw::items_of;
use crate::etcd::{Field, is_label_value, is_qualified_name, is_rfc1123_label};

const PATH: &str = "spec.schedulingConstraints";
const REQUIRED: &str = "requiredDuringSchedulingIgnoredDuringExecution";
const PREFERRED: &str = "preferredDuringSchedulingIgnoredDuringExecution";
const OF_LABELS: [&str; 4] = ["In", "NotIn", "Exists", "DoesNotExist"];
const OF_NODES: [&str; 6] = ["In", "NotIn", "Exists", "DoesNotExist", "Gt", "Lt"];

/// A value and its path.
struct Node<'v> {
    path: String,
    value: &'v Value,
}

impl<'v> Node<'v> {
    fn field(&self, name: &str) -> Self {
        Self { path: format!("{}.{name}", self.path), value: &self.value[name] }
    }

    fn items(&self) -> impl Iterator<Item = Self> + use<'v> {
        let path = self.path.clone();
        items_of(self.value)
            .iter()
            .enumerate()
            .map(move |(at, value)| Self { path: format!("{path}[{at}]"), value })
    }

    fn text(&self) -> &'v str {
        self.value.as_str().unwrap_or_default()
    }

    /// Reports a string that isn't valid.
    fn check_text(&self, is_valid: impl Fn(&str) -> bool, detail: &str, report: &mut Report) {
        if self.value.as_str().is_some_and(|text| !is_valid(text)) {
            report.invalid(&self.path, self.text(), detail);
        }
    }

    fn check_key(&self, report: &mut Report) {
        self.check_text(
            is_qualified_name,
            "is no key of a label; write one such as \"kubernetes.io/hostname\"",
            report,
        );
    }

    fn check_value(&self, report: &mut Report) {
        self.check_text(
            is_label_value,
            "is no value of a label; write at most 63 of A-Z a-z 0-9 - _ .",
            report,
        );
    }

    fn check_word(&self, words: &[&str], report: &mut Report) {
        if self.value.as_str().is_some_and(|text| !words.contains(&text)) {
            report.not_supported(&self.path, self.text(), format_args!("write one of {}", words.join(", ")));
        }
    }

    fn check_number(&self, most: i64, detail: &str, report: &mut Report) {
        if let Some(number) = self.value.as_i64().filter(|number| !(1..=most).contains(number)) {
            report.invalid_number(&self.path, number, detail);
        }
    }

    fn forbid_if(&self, is_forbidden: bool, detail: &str, report: &mut Report) {
        if is_forbidden {
            report.forbidden(&self.path, detail);
        }
    }
}

/// Checks affinity, spread constraints and tolerations.
pub(super) fn scheduling(view: &View<'_>, _: &Settings, report: &mut Report) {
    let Some(constraints) = view.spec().and_then(|spec| spec.scheduling_constraints.get()) else { return };
    let node = |name: &str, value| Node { path: format!("{PATH}.{name}"), value };
    let [affinity, spreads, tolerations] =
        [&constraints.affinity, &constraints.topology_spread_constraints, &constraints.tolerations]
            .map(Field::value);
    let affinity = node("affinity", &affinity);
    node_affinity(&affinity.field("nodeAffinity"), report);
    for kind in ["podAffinity", "podAntiAffinity"].map(|kind| affinity.field(kind)) {
        kind.field(REQUIRED).items().for_each(|term| pod_term(&term, report));
        for preferred in kind.field(PREFERRED).items() {
            weight(&preferred, report);
            pod_term(&preferred.field("podAffinityTerm"), report);
        }
    }
    let mut seen = HashSet::new();
    for constraint in node("topologySpreadConstraints", &spreads).items() {
        let pair = (constraint.field("topologyKey").text(), constraint.field("whenUnsatisfiable").text());
        let detail = "another constraint has this topologyKey and whenUnsatisfiable; remove one of the two";
        constraint.forbid_if(!seen.insert(pair) && !pair.0.is_empty(), detail, report);
        spread(&constraint, report);
    }
    node("tolerations", &tolerations).items().for_each(|one| toleration(&one, report));
}

fn weight(preferred: &Node<'_>, report: &mut Report) {
    preferred.field("weight").check_number(100, "write a weight of 1 to 100", report);
}

fn node_affinity(affinity: &Node<'_>, report: &mut Report) {
    let terms = affinity.field(REQUIRED).field("nodeSelectorTerms");
    terms.forbid_if(
        terms.value.as_array().is_some_and(Vec::is_empty),
        "no node matches an empty list; write a term",
        report,
    );
    let mut terms: Vec<Node<'_>> = terms.items().collect();
    for preferred in affinity.field(PREFERRED).items() {
        weight(&preferred, report);
        terms.push(preferred.field("preference"));
    }
    for term in terms {
        term.field("matchExpressions").items().for_each(|one| requirement(&one, &OF_NODES, report));
        for field in term.field("matchFields").items() {
            field.field("key").check_word(&["metadata.name"], report);
            field.field("operator").check_word(&["In", "NotIn"], report);
            let values = field.field("values");
            values.forbid_if(values.items().count() != 1, "write exactly one name of a node", report);
        }
    }
}

fn requirement(requirement: &Node<'_>, operators: &[&str], report: &mut Report) {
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
        }
        _ => {}
    }
    values.items().for_each(|value| value.check_value(report));
}

fn selector(selector: &Node<'_>, report: &mut Report) {
    for (key, value) in selector.value["matchLabels"].as_object().into_iter().flatten() {
        let path = format!("{}.matchLabels[{key}]", selector.path);
        Node { path: path.clone(), value: &key.as_str().into() }.check_key(report);
        Node { path, value }.check_value(report);
    }
    selector.field("matchExpressions").items().for_each(|one| requirement(&one, &OF_LABELS, report));
}

/// Checks which pods a term or a constraint counts.
fn counted_pods(term: &Node<'_>, report: &mut Report) {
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
}

fn pod_term(term: &Node<'_>, report: &mut Report) {
    term.field("topologyKey").check_key(report);
    counted_pods(term, report);
    selector(&term.field("namespaceSelector"), report);
    for namespace in term.field("namespaces").items() {
        namespace.check_text(is_rfc1123_label, "is no name of a namespace; write a-z, 0-9 and -", report);
    }
}

fn spread(constraint: &Node<'_>, report: &mut Report) {
    let (when, domains) = (constraint.field("whenUnsatisfiable"), constraint.field("minDomains"));
    constraint.field("topologyKey").check_key(report);
    constraint.field("maxSkew").check_number(i64::MAX, "write 1 or more", report);
    when.check_word(&["DoNotSchedule", "ScheduleAnyway"], report);
    domains.check_number(i64::MAX, "write 1 or more", report);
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

fn toleration(toleration: &Node<'_>, report: &mut Report) {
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
