//! Checks references to the downward API, in variables and in volumes.

use crate::base::text::phrase::{choice, phrase, string, value};
use crate::etcd::checks::Quantity;
use crate::etcd::desired::{BACKUP_CONTAINER, CONTAINER};
use crate::etcd::is_qualified_name;
use crate::rules::finding::{Finding, Report, invalid_number};
use crate::rules::input::node::JsonNode;
use crate::rules::input::sizes::{HUGE_PAGES, STANDARD_RESOURCES};

/// The pod's fields that an environment variable can refer to.
pub(crate) const VARIABLE_FIELD_PATHS: &[&str] = &[
    "metadata.name",
    "metadata.namespace",
    "metadata.uid",
    "spec.nodeName",
    "spec.serviceAccountName",
    "status.hostIP",
    "status.hostIPs",
    "status.podIP",
    "status.podIPs",
];
/// The pod's fields that a file of a volume can refer to.
pub(crate) const FILE_FIELD_PATHS: &[&str] = &[
    "metadata.name",
    "metadata.namespace",
    "metadata.uid",
    "metadata.labels",
    "metadata.annotations",
];

const CPU_DIVISORS: &[&str] = &["1m", "1"];
const BYTE_DIVISORS: &[&str] =
    &["1", "1k", "1M", "1G", "1T", "1P", "1E", "1Ki", "1Mi", "1Gi", "1Ti", "1Pi", "1Ei"];

/// Checks `fieldRef` and `resourceFieldRef` of an object. `fields` are the pod's fields that a
/// reference may name, besides single labels and annotations.
pub(crate) fn check(source: &JsonNode<'_, '_>, fields: &[&'static str], report: &mut Report) {
    let field = source.field("fieldRef");
    report.add(field.non_empty_field("apiVersion").check_word(&["v1"]));
    report.add(check_field_path(&field.non_empty_field("fieldPath"), fields));

    let reference = source.field("resourceFieldRef");
    report
        .add(reference.non_empty_field("containerName").check_word(&[CONTAINER, BACKUP_CONTAINER]));
    let resource = reference.non_empty_field("resource");
    if resource.fails(is_resource) {
        let fix =
            phrase!("write one such as {} or {}", choice("limits.memory"), choice("requests.cpu"));
        report.add(resource.invalid().because("a container has no such resource").fix(fix));
    }

    let is_cpu = resource.text().ends_with("cpu");
    if let Some(finding) = check_divisor(&reference.non_empty_field("divisor"), is_cpu) {
        report.add(finding.with_input_fields(&["../resource"]));
    }
}

fn check_field_path(path: &JsonNode<'_, '_>, fields: &[&'static str]) -> Option<Finding> {
    match path.text().strip_suffix("']").and_then(|path| path.split_once("['")) {
        Some(("metadata.labels", key)) if is_qualified_name(key) => None,
        Some(("metadata.annotations", key)) if is_qualified_name(&key.to_lowercase()) => None,
        _ if path.text().contains('[') => {
            let fix = phrase!("write it as in {}", value("metadata.labels['app']"));
            Some(path.invalid().because("names no label or annotation").fix(fix))
        }
        _ => path.check_word(fields),
    }
}

fn check_divisor(divisor: &JsonNode<'_, '_>, is_cpu: bool) -> Option<Finding> {
    let divisors = if is_cpu { CPU_DIVISORS } else { BYTE_DIVISORS };
    // Kubernetes writes an absent divisor as 0.
    if divisors.iter().chain(&["0"]).any(|known| is_same_divisor(known, divisor)) {
        return None;
    }
    if divisor.value.is_string() {
        return divisor.check_word(divisors);
    }

    // An absent divisor is valid, and `check_shape` reports a wrong type.
    let integer = divisor.value.as_i64()?;
    // The valid integers have returned above.
    let draft = invalid_number(divisor.path, integer).because("is no unit");
    Some(draft.fix(phrase!(
        "write one such as {} or {}",
        string("1"),
        string(if is_cpu { "1m" } else { "1Mi" })
    )))
}

/// Whether Kubernetes takes two divisors for the same. For Kubernetes, 1024 differs from 1Ki.
fn is_same_divisor(known: &str, divisor: &JsonNode<'_, '_>) -> bool {
    let has_binary_unit = |text: &str| text.ends_with('i');
    Quantity::read(known) == Quantity::of_json(divisor.value)
        && has_binary_unit(known) == has_binary_unit(divisor.text())
}

fn is_resource(name: &str) -> bool {
    let Some(("limits" | "requests", resource)) = name.split_once('.') else { return false };
    STANDARD_RESOURCES.contains(&resource) || resource.starts_with(HUGE_PAGES)
}
