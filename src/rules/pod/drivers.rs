//! What the API server demands of the volumes outside of a pod, beyond their schema.

use super::{check_object_name, check_relative, has_no_parent};
use crate::etcd::is_rfc1123_subdomain;
use crate::rules::Report;
use crate::rules::embedded::MISSING;
use crate::rules::node::Node;

/// What a field of a source must be.
enum Demand {
    Required,
    /// Required if this other field is set, and isn't `false`.
    RequiredBy(&'static str),
    /// Exactly one of it and this other field.
    Or(&'static str),
    Word(&'static [&'static str]),
    Text(fn(&str) -> bool, &'static str),
    Byte,
    Name,
    /// A reference whose name is that of an object.
    Reference,
    Relative,
}

use Demand::{Byte, Name, Or, Reference, Relative, Required, RequiredBy, Text, Word};

const ABSOLUTE: Demand =
    Text(|path| path.starts_with('/') && has_no_parent(path), "write an absolute path, without ..");
const ISCSI_NAME: Demand = Text(
    |name| {
        name.starts_with("iqn.") && name.contains(':') || name.starts_with("eui.") || name.starts_with("naa.")
    },
    "write an iSCSI name, such as iqn.2001-04.com.example:disk",
);

const DEMANDS: &[(&str, &str, Demand)] = &[
    ("awsElasticBlockStore", "partition", Byte),
    ("azureDisk", "cachingMode", Word(&["None", "ReadOnly", "ReadWrite"])),
    ("azureDisk", "kind", Word(&["Shared", "Dedicated", "Managed"])),
    (
        "csi",
        "driver",
        Text(
            |name| name.len() <= 63 && is_rfc1123_subdomain(&name.to_lowercase()),
            "write the name of a CSIDriver",
        ),
    ),
    ("csi", "nodePublishSecretRef", Reference),
    ("fc", "lun", Byte),
    ("fc", "lun", RequiredBy("targetWWNs")),
    ("fc", "targetWWNs", Or("wwids")),
    ("flocker", "datasetName", Or("datasetUUID")),
    ("flocker", "datasetName", Text(|name| !name.contains('/'), "write it without /")),
    ("gcePersistentDisk", "partition", Byte),
    ("gitRepo", "directory", Relative),
    ("hostPath", "path", Text(has_no_parent, "write a path without ..")),
    (
        "hostPath",
        "type",
        Word(&[
            "Directory",
            "DirectoryOrCreate",
            "File",
            "FileOrCreate",
            "Socket",
            "CharDevice",
            "BlockDevice",
        ]),
    ),
    ("image", "pullPolicy", Word(&["Always", "IfNotPresent", "Never"])),
    ("image", "reference", Required),
    ("iscsi", "initiatorName", ISCSI_NAME),
    ("iscsi", "iqn", ISCSI_NAME),
    ("iscsi", "lun", Byte),
    ("iscsi", "secretRef", RequiredBy("chapAuthDiscovery")),
    ("iscsi", "secretRef", RequiredBy("chapAuthSession")),
    ("nfs", "path", ABSOLUTE),
    ("persistentVolumeClaim", "claimName", Name),
    (
        "quobyte",
        "registry",
        Text(|all| all.split(',').all(|one| one.contains(':')), "write HOST:PORT, or several with commas"),
    ),
    ("scaleIO", "volumeName", Required),
    ("storageos", "volumeName", Name),
    ("storageos", "volumeName", Required),
    ("storageos", "volumeNamespace", Name),
];

pub(super) fn check(volume: &Node<'_, '_>, report: &mut Report) {
    for (kind, name, demand) in DEMANDS.iter().filter(|(kind, ..)| volume.value[*kind].is_object()) {
        let source = volume.field(kind);
        let field = source.given(name);
        let has = |name| {
            let value = source.given(name).value;
            !value.is_null() && value != false && !value.as_array().is_some_and(Vec::is_empty)
        };
        match demand {
            RequiredBy(other) if !has(other) => {}
            Required | RequiredBy(_) => source.require(name, MISSING, report),
            Or(other) => source.forbid_if(
                has(name) == has(other),
                &format!("needs either {name} or {other}; write exactly one"),
                report,
            ),
            Word(words) => field.check_word(words, report),
            Text(is_valid, detail) => field.check_text(is_valid, detail, report),
            Byte => field.check_number(0..=255, "write 0 to 255", report),
            Name => check_object_name(&field, report),
            Reference => check_object_name(&field.given("name"), report),
            Relative => check_relative(&field, report),
        }
    }
    let disk = volume.field("azureDisk");
    let begin = if disk.value["kind"] == "Managed" { "/subscriptions/" } else { "https://" };
    disk.given("diskURI").check_text(
        |uri| uri.starts_with(begin),
        format_args!("write a URI that begins with {begin}, or another kind"),
        report,
    );
}
