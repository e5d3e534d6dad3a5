//! The sources of further volumes. The API server checks most of their rules only when a pod is
//! created, and by then the old pod is gone.

mod claim;
mod drivers;
mod files;

use std::sync::LazyLock;

use k8s_openapi::api::core::v1::Volume;

use crate::base::text::phrase::{phrase, removal, value};
use crate::etcd::checks::Quantity;
use crate::etcd::schema::Schema as _;
use crate::etcd::shape::Shape;
use crate::rules::common::lists::check_length_for_druid;
use crate::rules::common::types::check_shape;
use crate::rules::finding::Report;
use crate::rules::input::node::JsonNode;
use crate::rules::input::{Settings, View, embedded};

/// Checks that a pod can have each volume, and that a node can mount the volume.
pub(super) fn volumes(view: &View<'_>, settings: &Settings, report: &mut Report) {
    static SHAPE: LazyLock<Shape> = LazyLock::new(|| Shape::from_schema(&Volume::schema()));
    let list = embedded::volumes(view);
    report.add(check_length_for_druid(&list, settings));

    for volume in list.named_items() {
        check_shape(&volume, &SHAPE, settings, report);

        let sources = volume.entries().filter(|(_, source)| source.value.is_object()).count();
        if sources > 1 {
            report.add(
                volume
                    .forbidden()
                    .because("a volume has one source")
                    .fix("write a volume for each"),
            );
        }
        if let Some(draft) = volume.field("secret").lacks("secretName") {
            report.add(draft.fix("write the name of the Secret"));
        }

        files::check(&volume, report);
        check_empty_dir(&volume.field("emptyDir"), report);
        claim::check(&volume.field("ephemeral"), report);
        drivers::check(&volume, report);
    }
}

fn check_empty_dir(directory: &JsonNode<'_, '_>, report: &mut Report) {
    let medium = directory.non_empty_field("medium");
    if medium.fails(|medium| medium == "Memory" || medium.starts_with("HugePages")) {
        let fix = phrase!("write {}, or {}", value("Memory"), removal("remove the field"));
        report.add(medium.invalid().because("no node knows this medium").fix(fix));
    }
    report.add(directory.non_empty_field("sizeLimit").check_size(Quantity::units(0)));
}
