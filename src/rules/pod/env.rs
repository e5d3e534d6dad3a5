//! The rule about further environment variables.

use std::sync::LazyLock;

use k8s_openapi::api::core::v1::EnvVar;

use super::{check_data_key, check_object_name, check_shape, downward, named};
use crate::etcd::schema::Schema as _;
use crate::etcd::shape::Shape;
use crate::rules::embedded::{VARIABLES, nodes};
use crate::rules::node::Node;
use crate::rules::{Report, Settings, View};

/// Checks that a pod can have each variable, and that etcd starts with it.
pub(in crate::rules) fn env(view: &View<'_>, settings: &Settings, report: &mut Report) {
    static SHAPE: LazyLock<Shape> = LazyLock::new(|| Shape::of(&EnvVar::schema()));
    for list in nodes(VARIABLES, view) {
        for variable in named(&list) {
            check_shape(&variable, &SHAPE, settings, report);
            check_variable(&variable, report);
        }
    }
}

fn check_variable(variable: &Node<'_, '_>, report: &mut Report) {
    let [name, value, source] = ["name", "value", "valueFrom"].map(|field| variable.given(field));
    name.check_text(
        is_name,
        "is no name of a variable; write A-Z a-z 0-9 _ - ., without a digit at the beginning",
        report,
    );
    if name.text() == "GOMEMLIMIT" {
        check_memory_limit(&value, report);
    }
    if !source.value.is_object() {
        return;
    }
    source.forbid_if(
        value.is_set(),
        "a variable has either value or valueFrom; remove one of the two",
        report,
    );
    let detail =
        "needs exactly one source; write secretKeyRef, configMapKeyRef, fieldRef or resourceFieldRef";
    source.forbid_if(source.set_fields().count() != 1, detail, report);
    for reference in ["secretKeyRef", "configMapKeyRef"].map(|kind| source.field(kind)) {
        check_object_name(&reference.given("name"), report);
        check_data_key(&reference.given("key"), report);
    }
    downward::check(&source, downward::OF_VARIABLES, report);
}

fn is_name(name: &str) -> bool {
    crate::rules::references::is_key(name) && !name.starts_with(|first: char| first.is_ascii_digit())
}

fn check_memory_limit(limit: &Node<'_, '_>, report: &mut Report) {
    let text = limit.text();
    // The kubelet replaces $(NAME).
    if ["", "off"].contains(&text) || text.contains("$(") || go_bytes(text).is_some() {
        return;
    }
    let meant = format!("{}iB", text.to_uppercase().trim_end_matches(['I', 'B']));
    let example = if go_bytes(&meant).is_some() { &meant } else { "1536MiB" };
    report.invalid(limit.path, text, format_args!(
        "Go can't read this size, and etcd would exit at once; write a whole number with B, KiB, MiB, GiB or TiB, such as \"{example}\""
    ));
}

/// Parses a number of bytes as Go's runtime does.
pub(in crate::rules) fn go_bytes(text: &str) -> Option<i64> {
    let (number, unit) =
        text.split_at(text.find(|letter: char| !letter.is_ascii_digit()).unwrap_or(text.len()));
    let (_, bits) = [("", 0), ("B", 0), ("KiB", 10), ("MiB", 20), ("GiB", 30), ("TiB", 40)]
        .into_iter()
        .find(|(name, _)| *name == unit)?;
    number.parse::<i64>().ok()?.checked_mul(1 << bits)
}
