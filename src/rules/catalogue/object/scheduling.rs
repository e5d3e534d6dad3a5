//! `spec.schedulingConstraints`: the API server must accept a pod with these constraints.

use crate::base::text::phrase::{choices, phrase, removal, string};
use crate::etcd::{Operator, is_rfc1123_label};
use crate::rules::common::nodes::describe_range;
use crate::rules::common::selectors::{
    check_label_key, check_label_value, check_requirement, check_selector,
};
use crate::rules::finding::{Finding, Report, duplicate, unsupported};
use crate::rules::input::embedded::{AFFINITY, PREFERRED, REQUIRED, SPREADS, TOLERATIONS};
use crate::rules::input::hash::HashSet;
use crate::rules::input::node::JsonNode;
use crate::rules::input::{Settings, View};

const NODE_OPERATORS: [&str; 6] = ["In", "NotIn", "Exists", "DoesNotExist", "Gt", "Lt"];
/// The operators of a toleration that need no feature gate.
const TOLERATION_OPERATORS: [&str; 2] = ["Equal", "Exists"];

/// Checks affinity, spread constraints and tolerations.
pub(super) fn scheduling(view: &View<'_>, settings: &Settings, report: &mut Report) {
    let Some(constraints) = view.spec().and_then(|spec| spec.scheduling_constraints.get()) else {
        return;
    };
    let affinity = JsonNode::new(AFFINITY, constraints.affinity.value());
    check_node_affinity(&affinity.field("nodeAffinity"), report);
    check_pod_affinity(&affinity.field("podAffinity"), report);
    check_pod_affinity(&affinity.field("podAntiAffinity"), report);

    let mut seen = HashSet::default();
    for constraint in
        JsonNode::new(SPREADS, constraints.topology_spread_constraints.value()).items()
    {
        let key = constraint.field("topologyKey").text();
        let when = constraint.field("whenUnsatisfiable").text();
        if !seen.insert((key, when)) && !key.is_empty() {
            let draft = constraint
                .forbidden()
                .because("another constraint has this topologyKey and whenUnsatisfiable");
            report.add(draft.fix("remove one of the two"));
        }

        check_spread(&constraint, report);
    }

    for toleration in JsonNode::new(TOLERATIONS, constraints.tolerations.value()).items() {
        check_toleration(&toleration, settings, report);
    }
}

fn check_weight(preferred: &JsonNode<'_, '_>, report: &mut Report) {
    if let Some(draft) = preferred.field("weight").outside(&(1..=100)) {
        report.add(draft.fix(phrase!("write a weight of {}", describe_range(1..=100))));
    }
}

fn check_node_affinity(affinity: &JsonNode<'_, '_>, report: &mut Report) {
    let required = affinity.field(REQUIRED);
    let terms = required.field("nodeSelectorTerms");
    if terms.is_empty_list() {
        report.add(terms.forbidden().because("no node matches an empty list").fix("write a term"));
    }
    for term in terms.items() {
        check_node_term(&term, report);
    }

    for preferred in affinity.field(PREFERRED).items() {
        check_weight(&preferred, report);
        check_node_term(&preferred.field("preference"), report);
    }
}

fn check_node_term(term: &JsonNode<'_, '_>, report: &mut Report) {
    for requirement in term.field("matchExpressions").items() {
        check_requirement(&requirement, &NODE_OPERATORS, report);
    }

    for requirement in term.field("matchFields").items() {
        report.add(requirement.field("key").check_word(&["metadata.name"]));
        report.add(requirement.field("operator").check_word(&["In", "NotIn"]));
        let names = requirement.field("values");
        if names.len() != 1 {
            report.add(names.forbidden().fix("write exactly one name of a node"));
        }
        for name in names.items() {
            report.add(name.check_object_name());
        }
    }
}

fn check_pod_affinity(affinity: &JsonNode<'_, '_>, report: &mut Report) {
    for term in affinity.field(REQUIRED).items() {
        check_pod_term(&term, report);
    }
    for preferred in affinity.field(PREFERRED).items() {
        check_weight(&preferred, report);
        check_pod_term(&preferred.field("podAffinityTerm"), report);
    }
}

fn check_pod_term(term: &JsonNode<'_, '_>, report: &mut Report) {
    report.add(check_label_key(&term.field("topologyKey")));
    check_pod_selection(term, report);
    check_selector(&term.field("namespaceSelector"), report);
    for namespace in term.field("namespaces").items() {
        if namespace.fails(is_rfc1123_label) {
            report.add(
                namespace
                    .invalid()
                    .because("isn't the name of a namespace")
                    .fix("write a-z, 0-9 and -"),
            );
        }
    }
}

/// Checks the fields with which an affinity term or a spread constraint selects pods.
fn check_pod_selection(term: &JsonNode<'_, '_>, report: &mut Report) {
    let selector = term.field("labelSelector");
    let matching = term.field("matchLabelKeys");
    let mismatching = term.field("mismatchLabelKeys");
    check_selector(&selector, report);

    for keys in [matching, mismatching] {
        if keys.len() > 0 && !selector.is_set() {
            report.add(keys.forbidden().because("needs a labelSelector").fix("write one"));
        }
        for key in keys.items() {
            report.add(check_label_key(&key));
        }
    }

    if !matching.is_set() {
        return;
    }

    // A key in `matchLabelKeys` must not occur anywhere else in the term.
    let mut used: HashSet<&str> = selector.field("matchLabels").set_fields().collect();
    used.extend(
        selector
            .field("matchExpressions")
            .items()
            .map(|requirement| requirement.field("key").text()),
    );
    used.extend(mismatching.items().map(|key| key.text()));

    for key in matching.items() {
        if !used.insert(key.text()) {
            let draft =
                duplicate(key.path, key.text()).because("this term already selects by that key");
            report.add(draft.fix("remove one of the two"));
        }
    }
}

fn check_spread(constraint: &JsonNode<'_, '_>, report: &mut Report) {
    let when = constraint.field("whenUnsatisfiable");
    let domains = constraint.field("minDomains");
    report.add(check_label_key(&constraint.field("topologyKey")));
    report.add(constraint.field("maxSkew").check_range(1..=i64::MAX));
    report.add(when.check_word(&["DoNotSchedule", "ScheduleAnyway"]));
    report.add(domains.check_range(1..=i64::MAX));

    if domains.is_set() && when.text() == "ScheduleAnyway" {
        let draft = domains.forbidden().because("needs whenUnsatisfiable: DoNotSchedule");
        report.add(draft.fix(phrase!("write that, or {}", removal("remove the field"))));
    }

    report.add(constraint.field("nodeAffinityPolicy").check_word(&["Honor", "Ignore"]));
    report.add(constraint.field("nodeTaintsPolicy").check_word(&["Honor", "Ignore"]));
    check_pod_selection(constraint, report);
}

fn check_toleration(toleration: &JsonNode<'_, '_>, settings: &Settings, report: &mut Report) {
    let key = toleration.non_empty_field("key");
    let operator = toleration.non_empty_field("operator");
    let value = toleration.field("value");
    let effect = toleration.non_empty_field("effect");
    let seconds = toleration.field("tolerationSeconds");

    if key.text().is_empty() && toleration.value.is_object() && operator.text() != "Exists" {
        let draft =
            toleration.forbidden().because("a toleration without a key needs operator: Exists");
        report.add(
            draft
                .fix("write a key, or that operator to tolerate every taint")
                .with_input_fields(&["./operator"]),
        );
    }

    report.add(check_label_key(&key));
    report.add(effect.check_word(&["NoSchedule", "PreferNoSchedule", "NoExecute"]));
    let compares_numbers = matches!(operator.text(), "Lt" | "Gt");
    if !compares_numbers {
        report.add(operator.check_word(&TOLERATION_OPERATORS));
        report.add(check_label_value(&value));
    } else if settings.operator() == Operator::Druid {
        report.add(check_compared_value(&value));
    } else {
        let draft = unsupported(operator.path, operator.text())
            .because("needs a feature gate of Kubernetes, on which the controller doesn't rely");
        report.add(draft.fix(phrase!("write one of {}", choices(&TOLERATION_OPERATORS))));
    }

    if operator.text() == "Exists" && !value.text().is_empty() {
        report.add(value.forbidden().because("Exists takes no value").fix(removal("remove it")));
    }

    if seconds.is_set() && effect.text() != "NoExecute" {
        let draft = seconds.forbidden().because("needs effect: NoExecute");
        report.add(
            draft
                .fix(phrase!("write that, or {}", removal("remove the field")))
                .with_input_fields(&["../effect"]),
        );
    }
}

/// Finds a value that `Lt` and `Gt` can't compare with that of a taint.
fn check_compared_value(value: &JsonNode<'_, '_>) -> Option<Finding> {
    // Without a plus sign or leading zeros.
    let is_plain_integer =
        |text: &str| text.parse::<i64>().is_ok_and(|number| number.to_string() == text);
    let is_invalid = !value.is_set() || value.fails(is_plain_integer);
    if !is_invalid {
        return None;
    }
    let draft = value.invalid().because("Lt and Gt compare numbers in etcd-druid's pods");
    Some(draft.fix(phrase!("write a whole number in quotes, such as {}", string("5"))))
}
