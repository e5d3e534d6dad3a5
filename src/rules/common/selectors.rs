//! Checks labels and their selectors within Kubernetes' own types.

use crate::base::text::phrase::{Phrase, key, phrase, removal, string};
use crate::etcd::{is_label_value, is_qualified_name};
use crate::rules::finding::{Finding, FindingDraft, Report, invalid};
use crate::rules::input::node::JsonNode;

const LABEL_OPERATORS: [&str; 4] = ["In", "NotIn", "Exists", "DoesNotExist"];

/// Checks a label selector.
pub(crate) fn check_selector(selector: &JsonNode<'_, '_>, report: &mut Report) {
    check_labels(&selector.field("matchLabels"), report);
    for requirement in selector.field("matchExpressions").items() {
        check_requirement(&requirement, &LABEL_OPERATORS, report);
    }
}

/// Checks one requirement of a selector, whose operator must be one of `operators`.
pub(crate) fn check_requirement(
    requirement: &JsonNode<'_, '_>,
    operators: &[&'static str],
    report: &mut Report,
) {
    let operator = requirement.field("operator");
    let values = requirement.field("values");
    report.add(check_label_key(&requirement.field("key")));
    report.add(operator.check_word(operators));

    match operator.text() {
        "In" | "NotIn" if values.len() == 0 => {
            report.add(
                values.forbidden().because("this operator needs values").fix("write at least one"),
            );
        }
        "Exists" | "DoesNotExist" if values.len() > 0 => {
            report.add(
                values
                    .forbidden()
                    .because("this operator takes no values")
                    .fix(removal("remove them")),
            );
        }
        "Gt" | "Lt" => check_comparison(&values, report),
        _ => {}
    }

    for value in values.items() {
        report.add(check_label_value(&value));
    }
}

/// Checks the values of the operator `Gt` or `Lt`, which must be a single integer.
fn check_comparison(values: &JsonNode<'_, '_>, report: &mut Report) {
    if values.len() != 1 {
        report.add(
            values.forbidden().because("this operator needs one number").fix("write exactly one"),
        );
    }
    for value in values.items() {
        let is_no_integer = value.fails(|text| text.parse::<i64>().is_ok());
        // The caller reports a text that isn't even a valid label value.
        if is_no_integer && is_label_value(value.text()) {
            report.add(value.invalid().because("no node matches it").fix("write a whole number"));
        }
    }
}

/// Checks a map of labels.
pub(crate) fn check_labels(labels: &JsonNode<'_, '_>, report: &mut Report) {
    for (name, value) in labels.entries() {
        if !is_qualified_name(name) {
            report.add(
                explain_invalid_label_key(
                    invalid(value.path, name),
                    key("\"kubernetes.io/hostname\""),
                )
                .at_key(),
            );
        }
        report.add(check_label_value(&value));
    }
}

/// Finds a string that isn't a valid label key.
pub(crate) fn check_label_key(node: &JsonNode<'_, '_>) -> Option<Finding> {
    node.fails(is_qualified_name)
        .then(|| explain_invalid_label_key(node.invalid(), string("kubernetes.io/hostname")))
}

fn explain_invalid_label_key(draft: FindingDraft, example: Phrase) -> Finding {
    draft.because("is no key of a label").fix(phrase!("write one such as {}", example))
}

/// Finds a string that isn't a valid label value.
pub(crate) fn check_label_value(node: &JsonNode<'_, '_>) -> Option<Finding> {
    if !node.fails(is_label_value) {
        return None;
    }
    Some(
        node.invalid()
            .because("is no value of a label")
            .fix("write at most 63 of A-Z a-z 0-9 - _ ."),
    )
}
