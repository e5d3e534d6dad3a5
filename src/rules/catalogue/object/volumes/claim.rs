//! Checks the PVC template of an ephemeral volume.

use crate::base::text::phrase::removal;
use crate::etcd::checks::Quantity;
use crate::rules::common::selectors::{check_labels, check_selector};
use crate::rules::finding::{Finding, Report};
use crate::rules::input::node::JsonNode;

const READ_WRITE_ONCE_POD: &str = "ReadWriteOncePod";

pub(super) fn check(ephemeral: &JsonNode<'_, '_>, report: &mut Report) {
    report.add(ephemeral.require("volumeClaimTemplate"));
    let template = ephemeral.field("volumeClaimTemplate");
    let metadata = template.field("metadata");
    if metadata.set_fields().any(|name| !["labels", "annotations"].contains(&name)) {
        report.add(
            metadata
                .forbidden()
                .because("a template has only labels and annotations")
                .fix("remove the rest"),
        );
    }
    check_labels(&metadata.field("labels"), report);

    let spec = template.field("spec");
    check_access_modes(&spec, report);
    report.add(spec.non_empty_field("volumeMode").check_word(&["Filesystem", "Block"]));
    check_selector(&spec.field("selector"), report);
    report.add(spec.non_empty_field("storageClassName").check_object_name());
    report.add(spec.non_empty_field("volumeAttributesClassName").check_object_name());
    check_resources(&spec, report);
    check_data_sources(&spec, report);
}

fn check_access_modes(spec: &JsonNode<'_, '_>, report: &mut Report) {
    report.add(spec.require("accessModes"));
    let modes = spec.field("accessModes");
    for mode in modes.items() {
        report.add(mode.check_word(&[
            "ReadWriteOnce",
            "ReadOnlyMany",
            "ReadWriteMany",
            READ_WRITE_ONCE_POD,
        ]));
    }

    let has_once_pod = modes.items().any(|mode| mode.text() == READ_WRITE_ONCE_POD);
    let has_other_mode = modes.items().any(|mode| mode.text() != READ_WRITE_ONCE_POD);
    if has_once_pod && has_other_mode {
        let draft = modes.forbidden().because("ReadWriteOncePod excludes the other modes");
        report.add(draft.fix("remove them").with_input_fields(&["./**"]));
    }
}

fn check_resources(spec: &JsonNode<'_, '_>, report: &mut Report) {
    let resources = spec.field("resources");
    let requests = resources.field("requests");
    report.add(spec.lacks("resources").map(|draft| draft.fix("write requests.storage")));
    report.add(resources.lacks("requests").map(|draft| draft.fix("write storage")));
    report.add(requests.lacks("storage").map(|draft| draft.fix("write the size of the volume")));
    report.add(requests.non_empty_field("storage").check_size(Quantity::units(1)));
    report.add(resources.field("limits").non_empty_field("storage").check_size(Quantity::units(1)));
}

fn check_data_sources(spec: &JsonNode<'_, '_>, report: &mut Report) {
    let source = spec.field("dataSource");
    let reference = spec.field("dataSourceRef");
    for data_source in [source, reference] {
        report.add(data_source.non_empty_field("apiGroup").check_object_name());
        report.add(data_source.non_empty_field("namespace").check_object_name());
        report.add(check_core_kind(&data_source));
    }

    if source.is_set() && reference.is_set() && source.value != reference.value {
        let draft = source.forbidden().because("differs from dataSourceRef");
        report.add(
            draft
                .fix(removal("remove one of the two"))
                .with_input_fields(&["./**", "../dataSourceRef.**"]),
        );
    }
}

/// Finds a data source without `apiGroup` that isn't a PVC, the only core kind that is allowed.
fn check_core_kind(source: &JsonNode<'_, '_>) -> Option<Finding> {
    if source.non_empty_field("apiGroup").is_set() {
        return None;
    }
    source.non_empty_field("kind").check_word(&["PersistentVolumeClaim"])
}
