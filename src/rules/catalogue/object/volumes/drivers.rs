//! Checks the volume sources whose storage is outside of the pod, such as `nfs` and `csi`, for what
//! the API server demands beyond their schema.

use crate::base::text::phrase::phrase;
use crate::etcd::is_rfc1123_subdomain;
use crate::rules::common::nodes::has_no_dot_dot;
use crate::rules::finding::{Finding, Report};
use crate::rules::input::node::JsonNode;

/// What a field of a volume source must be.
enum FieldDemand {
    Required,
    /// Required if the named field is set, and isn't `false`.
    RequiredBy(&'static str),
    /// Either this field or the named field must be set, but not both.
    Or(&'static str),
    /// One of these words.
    Word(&'static [&'static str]),
    /// A text that passes a check, with the fix for a text that fails.
    Text(fn(&str) -> bool, &'static str),
    /// A number from 0 to 255.
    Byte,
    /// A valid object name.
    Name,
    /// A reference with a valid object name.
    Reference,
    /// A relative path without `..`.
    Relative,
}

use FieldDemand::{Byte, Name, Or, Reference, Relative, Required, RequiredBy, Text, Word};

const ABSOLUTE_PATH: FieldDemand = Text(
    |path| path.starts_with('/') && has_no_dot_dot(path),
    "write an absolute path, without ..",
);
const ISCSI_NAME: FieldDemand = Text(
    |name| {
        (name.starts_with("iqn.") && name.contains(':'))
            || name.starts_with("eui.")
            || name.starts_with("naa.")
    },
    "write an iSCSI name, such as iqn.2001-04.com.example:disk",
);

/// The kind of volume source, one of its fields, and what that field must be.
const DEMANDS: &[(&str, &str, FieldDemand)] = &[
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
    ("hostPath", "path", Text(has_no_dot_dot, "write a path without ..")),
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
    ("nfs", "path", ABSOLUTE_PATH),
    ("persistentVolumeClaim", "claimName", Name),
    (
        "quobyte",
        "registry",
        Text(
            |all| all.split(',').all(|one| one.contains(':')),
            "write HOST:PORT, or several with commas",
        ),
    ),
    ("scaleIO", "volumeName", Required),
    ("storageos", "volumeName", Name),
    ("storageos", "volumeName", Required),
    ("storageos", "volumeNamespace", Name),
];

pub(super) fn check(volume: &JsonNode<'_, '_>, report: &mut Report) {
    for (kind, name, demand) in DEMANDS {
        let source = volume.field(kind);
        if source.value.is_object() {
            report.add(check_demand(&source, name, demand));
        }
    }
    report.add(check_azure_disk(&volume.field("azureDisk")));
}

fn check_demand(
    source: &JsonNode<'_, '_>,
    name: &'static str,
    demand: &FieldDemand,
) -> Option<Finding> {
    let field = source.non_empty_field(name);

    match demand {
        Required => source.require(name),
        RequiredBy(other) if is_switched_on(source, other) => {
            // The finding depends on the values of these two booleans. Of `targetWWNs`, only the
            // presence counts.
            Some(
                source
                    .require(name)?
                    .with_input_fields(&["../chapAuthDiscovery", "../chapAuthSession"]),
            )
        }
        Or(other) if is_switched_on(source, name) == is_switched_on(source, other) => Some(
            source
                .forbidden()
                .because(phrase!("needs either {} or {}", name, *other))
                .fix("write exactly one"),
        ),
        RequiredBy(_) | Or(_) => None,
        Word(words) => field.check_word(words),
        Text(is_valid, fix) => field.fails(is_valid).then(|| field.invalid().fix(*fix)),
        Byte => field.check_range(0..=255),
        Name => field.check_object_name(),
        Reference => field.non_empty_field("name").check_object_name(),
        Relative => field.check_relative_path(),
    }
}

/// Whether a field of a source is set, and is neither `false` nor empty.
fn is_switched_on(source: &JsonNode<'_, '_>, name: &'static str) -> bool {
    let field = source.non_empty_field(name);
    field.is_set() && field.value != false && !field.is_empty_list()
}

fn check_azure_disk(disk: &JsonNode<'_, '_>) -> Option<Finding> {
    let start = if disk.value["kind"] == "Managed" { "/subscriptions/" } else { "https://" };
    let uri = disk.non_empty_field("diskURI");
    let has_wrong_start = uri.fails(|uri| uri.starts_with(start));
    if !has_wrong_start {
        return None;
    }

    Some(
        uri.invalid()
            .fix(phrase!("write a URI that begins with {}, or another kind", start))
            .with_input_fields(&["../kind"]),
    )
}
