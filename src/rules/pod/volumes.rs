//! The rule about the sources of further volumes.

use std::collections::BTreeSet;
use std::sync::LazyLock;

use k8s_openapi::api::core::v1::Volume;

use super::{
    check_data_key, check_object_name, check_shape, check_size, claim, downward, drivers, has_no_parent,
    named,
};
use crate::etcd::checks::Quantity;
use crate::etcd::schema::Schema as _;
use crate::etcd::shape::Shape;
use crate::rules::embedded::{self, MISSING};
use crate::rules::node::Node;
use crate::rules::{Report, Settings, View};

/// Checks that a pod can have each volume, and that a node can mount it.
pub(in crate::rules) fn volumes(view: &View<'_>, settings: &Settings, report: &mut Report) {
    static SHAPE: LazyLock<Shape> = LazyLock::new(|| Shape::of(&Volume::schema()));
    for volume in named(&embedded::volumes(view)) {
        check_shape(&volume, &SHAPE, settings, report);
        let sources = volume.entries().filter(|(_, source)| source.value.is_object()).count();
        volume.forbid_if(sources > 1, "a volume has one source; write a volume for each", report);
        volume.field("secret").require("secretName", "write the name of the Secret", report);
        for source in FILES.map(|kind| volume.field(kind)) {
            check_files(&source, report);
        }
        check_projected(&volume.field("projected"), report);
        check_empty_dir(&volume.field("emptyDir"), report);
        claim::check(&volume.field("ephemeral"), report);
        drivers::check(&volume, report);
    }
}

/// The sources that have a list of files.
const FILES: [&str; 3] = ["secret", "configMap", "downwardAPI"];

fn check_files(source: &Node<'_, '_>, report: &mut Report) {
    for name in ["name", "secretName"] {
        check_object_name(&source.given(name), report);
    }
    check_mode(&source.field("defaultMode"), report);
    let is_downward = matches!(source.path, crate::etcd::Path::Field(_, "downwardAPI"));
    for file in source.field("items").items().filter(|file| file.value.is_object()) {
        check_data_key(&file.given("key"), report);
        check_file_name(&file.given("path"), report);
        check_mode(&file.field("mode"), report);
        if is_downward {
            let [field, resource] = ["fieldRef", "resourceFieldRef"].map(|name| file.field(name));
            file.forbid_if(
                field.is_set() == resource.is_set(),
                "needs exactly one source; write fieldRef or resourceFieldRef",
                report,
            );
            resource.require("containerName", MISSING, report);
            downward::check(&file, downward::OF_FILES, report);
        }
    }
}

fn check_file_name(path: &Node<'_, '_>, report: &mut Report) {
    let is_valid = |path: &str| !path.starts_with('/') && !path.starts_with("..") && has_no_parent(path);
    path.check_text(
        is_valid,
        "must be a path within the volume; write one such as \"ca.crt\", and the directory as the mountPath",
        report,
    );
}

fn check_mode(mode: &Node<'_, '_>, report: &mut Report) {
    let Some(number) = mode.value.as_i64().filter(|number| !(0..=0o777).contains(number)) else { return };
    let meant =
        u16::from_str_radix(&number.to_string(), 8).ok().filter(|meant| *meant <= 0o777).unwrap_or(0o644);
    report.invalid_number(
        mode.path,
        number,
        format_args!(
            "is read as a decimal number, and a file mode is 0 to 511; write 0{meant:o} in YAML, or {meant}"
        ),
    );
}

fn check_projected(projected: &Node<'_, '_>, report: &mut Report) {
    check_mode(&projected.field("defaultMode"), report);
    let mut paths = BTreeSet::new();
    for source in projected.field("sources").items() {
        source.forbid_if(
            source.set_fields().count() > 1,
            "an entry has one source; write an entry for each",
            report,
        );
        for files in FILES.map(|kind| source.field(kind)) {
            check_files(&files, report);
            files
                .field("items")
                .items()
                .for_each(|file| check_unique(&file.given("path"), &mut paths, report));
        }
        let [token, bundle] = ["serviceAccountToken", "clusterTrustBundle"].map(|kind| source.field(kind));
        for path in [token.given("path"), bundle.given("path")] {
            check_file_name(&path, report);
            check_unique(&path, &mut paths, report);
        }
        token.field("expirationSeconds").check_number(600..=1 << 32, "write 600 to 4294967296", report);
        let is_unclear =
            bundle.value.is_object() && bundle.given("name").is_set() == bundle.given("signerName").is_set();
        bundle.forbid_if(is_unclear, "needs either name or signerName; write exactly one", report);
    }
}

fn check_unique<'v>(path: &Node<'_, 'v>, paths: &mut BTreeSet<&'v str>, report: &mut Report) {
    if path.value.is_string() && !paths.insert(path.text()) {
        report.duplicate(
            path.path,
            path.text(),
            "another file of the volume has this path; change one of the two",
        );
    }
}

fn check_empty_dir(directory: &Node<'_, '_>, report: &mut Report) {
    let is_medium = |medium: &str| medium == "Memory" || medium.starts_with("HugePages");
    directory.given("medium").check_text(
        is_medium,
        "no node knows this medium; write Memory, or remove the field",
        report,
    );
    check_size(&directory.given("sizeLimit"), Quantity::units(0), report);
}
