//! The rule about the names of further volumes, and their mounts.

use std::collections::BTreeSet;
use std::sync::LazyLock;

use k8s_openapi::api::core::v1::VolumeMount;

use super::{check_relative, check_shape, named};
use crate::etcd::is_rfc1123_label;
use crate::etcd::schema::Schema as _;
use crate::etcd::shape::Shape;
use crate::rules::embedded::{self, MOUNTS, nodes};
use crate::rules::node::Node;
use crate::rules::{Report, Settings, View};

/// Checks that volumes have valid and different names, and that a container can have each mount.
pub(in crate::rules) fn volume_mounts(view: &View<'_>, settings: &Settings, report: &mut Report) {
    static SHAPE: LazyLock<Shape> = LazyLock::new(|| Shape::of(&VolumeMount::schema()));
    let mut names = BTreeSet::new();
    for volume in named(&embedded::volumes(view)) {
        let name = volume.given("name");
        if names.insert(name.text()) {
            name.check_text(
                is_rfc1123_label,
                "a volume's name is an RFC 1123 label; write 1 to 63 of a-z, 0-9 and -",
                report,
            );
        } else {
            report.duplicate(name.path, name.text(), "another volume has this name; rename one of the two");
        }
    }
    for list in nodes(MOUNTS, view) {
        let mut paths = BTreeSet::new();
        for mount in named(&list) {
            check_shape(&mount, &SHAPE, settings, report);
            mount.given("name").check_text(
                |name| names.contains(name),
                "spec.volumes has no such volume; add it",
                report,
            );
            let path = mount.given("mountPath");
            if path.value.is_string() && !paths.insert(path.text()) {
                report.duplicate(
                    path.path,
                    path.text(),
                    "another mount has this path; change or remove one of the two",
                );
            }
            check_options(&mount, report);
        }
    }
}

fn check_options(mount: &Node<'_, '_>, report: &mut Report) {
    let [path, expression, propagation, recursive] =
        ["subPath", "subPathExpr", "mountPropagation", "recursiveReadOnly"].map(|name| mount.given(name));
    check_relative(&path, report);
    check_relative(&expression, report);
    expression.forbid_if(
        expression.is_set() && path.is_set(),
        "a mount has either subPath or subPathExpr; remove one of the two",
        report,
    );
    // Bidirectional needs a privileged container.
    propagation.check_word(&["None", "HostToContainer"], report);
    recursive.check_word(&["Disabled", "IfPossible", "Enabled"], report);
    let is_possible = mount.value["readOnly"] == true && propagation.text() != "HostToContainer";
    let detail = "needs readOnly: true, and no mountPropagation; write that, or remove the field";
    recursive.forbid_if(matches!(recursive.text(), "IfPossible" | "Enabled") && !is_possible, detail, report);
}
