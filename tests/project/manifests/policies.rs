//! Tests that admission fails closed for an Etcd's objects, and for no others.

use std::fs;

use serde_json::Value;
use walkdir::WalkDir;

use super::yaml::{documents, path, text};
use crate::support::footprint::check_footprint;

/// Returns the objects of all manifests.
fn list_objects() -> Vec<Value> {
    let mut objects = Vec::new();
    for entry in WalkDir::new(path("manifests"))
        .into_iter()
        .filter_entry(|entry| entry.file_name() != "chart")
    {
        let file = entry.unwrap().into_path();
        if file.extension().is_none_or(|extension| extension != "yaml") {
            continue;
        }

        for document in documents(&fs::read_to_string(file).unwrap()) {
            objects.extend(document["items"].as_array().cloned().unwrap_or_else(|| vec![document]));
        }
    }

    objects
}

fn list_policies() -> Vec<Value> {
    let mut objects = list_objects();
    objects.retain(|object| object["kind"] == "ValidatingAdmissionPolicy");
    objects
}

#[test]
fn policies_fail_closed_and_the_manual_disables_them() {
    let manual = fs::read_to_string(path("docs/delete.md")).unwrap();
    let (table, command) =
        manual.split_once("kubectl delete validatingadmissionpolicybindings").unwrap();
    let mut open = Vec::new();
    for policy in list_policies() {
        let name = text(&policy["metadata"]["name"]);
        if policy["spec"]["failurePolicy"] != "Fail" {
            open.push(name.to_owned());
        } else if policy["spec"]["paramKind"].is_object() {
            assert!(table.contains(&format!("| `{name}`")), "docs/delete.md lacks {name}");
            assert!(command.contains(name), "docs/delete.md lacks {name}");
        }
    }

    assert_eq!(
        open,
        [
            "etcd-warden-data-update-unlabelled",
            "etcd-warden-data-warning",
            "etcd-warden-data-fallback"
        ]
    );
}

#[test]
fn no_foreign_request_needs_a_parameter_or_a_server() {
    check_footprint(&list_objects());
}

#[test]
fn no_data_policy_evaluates_helms_records() {
    let excluded = serde_json::json!({"key": "owner", "operator": "NotIn", "values": ["helm"]});
    for policy in
        list_policies().iter().filter(|policy| text(&policy["metadata"]["name"]).contains("-data-"))
    {
        let selector = &policy["spec"]["matchConstraints"]["objectSelector"];
        assert!(
            super::yaml::list(&selector["matchExpressions"]).contains(&excluded),
            "{}",
            policy["metadata"]
        );
    }
}
