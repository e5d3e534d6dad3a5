//! Checks the PVC template of an ephemeral volume.

use super::{check_object_name, check_size};
use crate::etcd::checks::Quantity;
use crate::rules::Report;
use crate::rules::embedded::MISSING;
use crate::rules::node::Node;
use crate::rules::scheduling::selector;

const ONE_POD: &str = "ReadWriteOncePod";

pub(super) fn check(ephemeral: &Node<'_, '_>, report: &mut Report) {
    ephemeral.require("volumeClaimTemplate", MISSING, report);
    let template = ephemeral.field("volumeClaimTemplate");
    let [metadata, spec] = ["metadata", "spec"].map(|name| template.field(name));
    let has_others = metadata.set_fields().any(|name| !["labels", "annotations"].contains(&name));
    metadata.forbid_if(has_others, "a template has only labels and annotations; remove the rest", report);
    metadata.field("labels").check_labels(report);

    spec.require("accessModes", MISSING, report);
    let modes = spec.field("accessModes");
    modes.items().for_each(|mode| {
        mode.check_word(&["ReadWriteOnce", "ReadOnlyMany", "ReadWriteMany", ONE_POD], report);
    });
    let is_mixed =
        modes.items().any(|mode| mode.text() == ONE_POD) && modes.items().any(|mode| mode.text() != ONE_POD);
    modes.forbid_if(is_mixed, "ReadWriteOncePod excludes the other modes; remove them", report);
    spec.given("volumeMode").check_word(&["Filesystem", "Block"], report);
    selector(&spec.field("selector"), report);
    for class in ["storageClassName", "volumeAttributesClassName"] {
        check_object_name(&spec.given(class), report);
    }

    let resources = spec.field("resources");
    spec.require("resources", "write requests.storage", report);
    resources.require("requests", "write storage", report);
    resources.field("requests").require("storage", "write the size of the volume", report);
    for sizes in ["requests", "limits"].map(|kind| resources.field(kind)) {
        check_size(&sizes.given("storage"), Quantity::units(1), report);
    }

    let sources @ [source, reference] = ["dataSource", "dataSourceRef"].map(|name| spec.field(name));
    for source in &sources {
        check_object_name(&source.given("apiGroup"), report);
        check_object_name(&source.given("namespace"), report);
        if !source.given("apiGroup").is_set() {
            source.given("kind").check_word(&["PersistentVolumeClaim"], report);
        }
    }
    let differs = source.is_set() && reference.is_set() && source.value != reference.value;
    source.forbid_if(differs, "differs from dataSourceRef; remove one of the two", report);
}
