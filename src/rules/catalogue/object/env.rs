//! Checks the environment variables in `spec.etcd.env` and `spec.backup.env`. The API server checks
//! most of their rules only when a pod is created, and by then the old pod is gone.

use std::sync::LazyLock;

use k8s_openapi::api::core::v1::EnvVar;

use crate::base::text::phrase::{phrase, quote, removal, string, value};
use crate::etcd::schema::Schema as _;
use crate::etcd::shape::Shape;
use crate::etcd::{Operator, is_key};
use crate::rules::common::downward;
use crate::rules::common::lists::check_length_for_druid;
use crate::rules::common::types::check_shape;
use crate::rules::finding::{Finding, Report, duplicate};
use crate::rules::input::embedded::{VARIABLES, nodes, parse_go_bytes};
use crate::rules::input::hash::HashSet;
use crate::rules::input::node::JsonNode;
use crate::rules::input::{Settings, View};

/// Checks that a pod can have each variable, and that etcd starts with the variable.
pub(super) fn env(view: &View<'_>, settings: &Settings, report: &mut Report) {
    static SHAPE: LazyLock<Shape> = LazyLock::new(|| Shape::from_schema(&EnvVar::schema()));
    for list in nodes(VARIABLES, view) {
        for variable in list.named_items() {
            check_shape(&variable, &SHAPE, settings, report);
            check_variable(&variable, report);
        }

        report.add(check_length_for_druid(&list, settings));
        if settings.operator() == Operator::Druid {
            check_unique_names(&list, report);
        }
    }
}

/// Checks that no two variables have the same name. A pod may have both, and gets the later one.
fn check_unique_names(list: &JsonNode<'_, '_>, report: &mut Report) {
    let mut names = HashSet::default();
    for variable in list.named_items() {
        let name = variable.field("name");
        if !names.insert(name.text()) {
            let draft = duplicate(name.path, name.text())
                .because("etcd-druid's CRD rejects two variables with one name");
            report.add(draft.fix("remove one of the two"));
        }
    }
}

fn check_variable(variable: &JsonNode<'_, '_>, report: &mut Report) {
    let name = variable.non_empty_field("name");
    let literal = variable.non_empty_field("value");
    let source = variable.non_empty_field("valueFrom");
    if name.fails(is_variable_name) {
        let draft = name.invalid().because("isn't the name of a variable");
        report.add(draft.fix("write A-Z a-z 0-9 _ - ., without a digit at the beginning"));
    }

    if name.text() == "GOMEMLIMIT" {
        report.add(check_memory_limit(&literal));
    }

    if !source.value.is_object() {
        return;
    }

    if literal.is_set() {
        let draft = source.forbidden().because("a variable has either value or valueFrom");
        report.add(draft.fix(removal("remove one of the two")));
    }

    if source.set_fields().count() != 1 {
        let draft = source.forbidden().because("needs exactly one source");
        report.add(draft.fix("write secretKeyRef, configMapKeyRef, fieldRef or resourceFieldRef"));
    }

    for reference in [source.field("secretKeyRef"), source.field("configMapKeyRef")] {
        report.add(reference.non_empty_field("name").check_object_name());
        report.add(reference.non_empty_field("key").check_data_key());
    }
    downward::check(&source, downward::VARIABLE_FIELD_PATHS, report);
}

fn is_variable_name(name: &str) -> bool {
    is_key(name) && !name.starts_with(|first: char| first.is_ascii_digit())
}

fn check_memory_limit(limit: &JsonNode<'_, '_>) -> Option<Finding> {
    let text = limit.text();
    let is_unlimited = ["", "off"].contains(&text);
    // The kubelet replaces $(NAME), so the final value isn't known here.
    let refers_to_variable = text.contains("$(");
    if is_unlimited || refers_to_variable || parse_go_bytes(text).is_some() {
        return None;
    }

    // Guesses the intended value: 2G, 2Gi and 2gb all become 2GiB.
    let meant = format!("{}iB", text.to_uppercase().trim_end_matches(['I', 'B']));
    let example = if parse_go_bytes(&meant).is_some() {
        value(quote(&meant).if_removed("\"1536MiB\""))
    } else {
        string("1536MiB")
    };
    let draft = limit.invalid().because("Go can't read this size, and etcd would exit at once");
    Some(
        draft
            .fix(phrase!("write a whole number with B, KiB, MiB, GiB or TiB, such as {}", example)),
    )
}
