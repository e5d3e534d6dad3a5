//! Checks references to the downward API, in variables and in volumes.

use crate::etcd::checks::Quantity;
use crate::etcd::desired::{BACKUP_CONTAINER, CONTAINER};
use crate::etcd::is_qualified_name;
use crate::rules::Report;
use crate::rules::node::Node;
use crate::rules::resources::{HUGE_PAGES, USUAL};

pub(super) const OF_VARIABLES: &[&str] = &[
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
pub(super) const OF_FILES: &[&str] =
    &["metadata.name", "metadata.namespace", "metadata.uid", "metadata.labels", "metadata.annotations"];

const CPU_DIVISORS: &[&str] = &["1m", "1"];
const BYTE_DIVISORS: &[&str] =
    &["1", "1k", "1M", "1G", "1T", "1P", "1E", "1Ki", "1Mi", "1Gi", "1Ti", "1Pi", "1Ei"];

/// Checks `fieldRef` and `resourceFieldRef` of an object. `fields` are the pod's fields that it may name, next to single labels
/// and annotations.
pub(super) fn check(source: &Node<'_, '_>, fields: &[&str], report: &mut Report) {
    let field = source.field("fieldRef");
    field.given("apiVersion").check_word(&["v1"], report);
    let path = field.given("fieldPath");
    match path.text().strip_suffix("']").and_then(|path| path.split_once("['")) {
        Some(("metadata.labels", key)) if is_qualified_name(key) => {}
        Some(("metadata.annotations", key)) if is_qualified_name(&key.to_lowercase()) => {}
        _ if path.text().contains('[') => {
            report.invalid(
                path.path,
                path.text(),
                "names no label or annotation; write it as in metadata.labels['app']",
            );
        }
        _ => path.check_word(fields, report),
    }
    let reference = source.field("resourceFieldRef");
    reference.given("containerName").check_word(&[CONTAINER, BACKUP_CONTAINER], report);
    let resource = reference.given("resource");
    resource.check_text(
        is_resource,
        "a container has no such resource; write one such as limits.memory or requests.cpu",
        report,
    );
    let divisors = if resource.text().ends_with("cpu") { CPU_DIVISORS } else { BYTE_DIVISORS };
    let divisor = reference.given("divisor");
    // Kubernetes writes an absent divisor as 0, and takes 1024 for another one than 1Ki.
    let is_spelling_of = |known: &&str| {
        Quantity::read(known) == Quantity::of_json(divisor.value)
            && known.ends_with('i') == divisor.text().ends_with('i')
    };
    if !divisors.iter().chain(&["0"]).any(is_spelling_of) {
        divisor.check_word(divisors, report);
        divisor.check_number(1..=1, "is no unit; write one such as \"1\" or \"1Mi\"", report);
    }
}

fn is_resource(name: &str) -> bool {
    matches!(name.split_once('.'), Some(("limits" | "requests", name)) if USUAL.contains(&name) || name.starts_with(HUGE_PAGES))
}
