//! Checks the names in `spec.volumes`, and the `volumeMounts` of the etcd and backup containers.

use std::collections::BTreeSet;
use std::sync::LazyLock;

use k8s_openapi::api::core::v1::VolumeMount;

use crate::base::text::phrase::{phrase, removal};
use crate::etcd::is_rfc1123_label;
use crate::etcd::schema::Schema as _;
use crate::etcd::shape::Shape;
use crate::rules::common::lists::check_length_for_druid;
use crate::rules::common::types::check_shape;
use crate::rules::finding::{Report, duplicate};
use crate::rules::input::embedded::{MOUNTS, nodes, volumes};
use crate::rules::input::node::JsonNode;
use crate::rules::input::{Settings, View};

/// Checks that volumes have valid and different names, and that a container can have each mount.
pub(super) fn volume_mounts(view: &View<'_>, settings: &Settings, report: &mut Report) {
    static SHAPE: LazyLock<Shape> = LazyLock::new(|| Shape::from_schema(&VolumeMount::schema()));

    let volume_names = check_names(view, report);
    for list in nodes(MOUNTS, view) {
        report.add(check_length_for_druid(&list, settings));

        let mut paths = BTreeSet::new();
        for mount in list.named_items() {
            check_shape(&mount, &SHAPE, settings, report);
            let name = mount.non_empty_field("name");
            let names_unknown_volume = name.fails(|name| volume_names.contains(name));
            if names_unknown_volume {
                let draft = name.invalid().because("spec.volumes has no such volume");
                report.add(draft.fix("add it").with_input_fields(&["spec.volumes[*].name"]));
            }

            let path = mount.non_empty_field("mountPath");
            if path.value.is_string() && !paths.insert(path.text()) {
                let draft =
                    duplicate(path.path, path.text()).because("another mount has this path");
                report.add(draft.fix("change or remove one of the two"));
            }
            check_options(&mount, report);
        }
    }
}

/// Checks and returns the names of the volumes.
fn check_names<'a>(view: &View<'a>, report: &mut Report) -> BTreeSet<&'a str> {
    let mut names = BTreeSet::new();
    for volume in volumes(view).named_items() {
        let name = volume.non_empty_field("name");
        if !names.insert(name.text()) {
            let draft = duplicate(name.path, name.text()).because("another volume has this name");
            report.add(draft.fix("rename one of the two"));
        } else if name.fails(is_rfc1123_label) {
            let draft = name.invalid().because("a volume's name is an RFC 1123 label");
            report.add(draft.fix("write 1 to 63 of a-z, 0-9 and -, here and in its mounts"));
        }
    }

    names
}

fn check_options(mount: &JsonNode<'_, '_>, report: &mut Report) {
    let path = mount.non_empty_field("subPath");
    let expression = mount.non_empty_field("subPathExpr");
    report.add(path.check_relative_path());
    report.add(expression.check_relative_path());
    if expression.is_set() && path.is_set() {
        let draft = expression.forbidden().because("a mount has either subPath or subPathExpr");
        report.add(draft.fix(removal("remove one of the two")));
    }

    let propagation = mount.non_empty_field("mountPropagation");
    let recursive = mount.non_empty_field("recursiveReadOnly");
    // Bidirectional isn't allowed, since it needs a privileged container.
    report.add(propagation.check_word(&["None", "HostToContainer"]));
    report.add(recursive.check_word(&["Disabled", "IfPossible", "Enabled"]));

    let can_be_recursive =
        mount.value["readOnly"] == true && propagation.text() != "HostToContainer";
    if matches!(recursive.text(), "IfPossible" | "Enabled") && !can_be_recursive {
        let draft = recursive.forbidden().because("needs readOnly: true, and no mountPropagation");
        report.add(
            draft
                .fix(phrase!("write that, or {}", removal("remove the field")))
                .with_input_fields(&["../readOnly"]),
        );
    }
}
