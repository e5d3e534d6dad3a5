//! The fields of a spec that have one of Kubernetes' own types.

use serde_json::Value;

use super::node::JsonNode;
use super::view::View;
use crate::etcd::{Field, Raw};

pub(crate) const AFFINITY: &str = "spec.schedulingConstraints.affinity";
pub(crate) const SPREADS: &str = "spec.schedulingConstraints.topologySpreadConstraints";
pub(crate) const TOLERATIONS: &str = "spec.schedulingConstraints.tolerations";
const VOLUMES: &str = "spec.volumes";

/// The two lists of terms in an affinity.
pub(crate) const REQUIRED: &str = "requiredDuringSchedulingIgnoredDuringExecution";
pub(crate) const PREFERRED: &str = "preferredDuringSchedulingIgnoredDuringExecution";

/// The path of a field, and the function that finds the field.
pub(crate) type EmbeddedField = (&'static str, for<'a> fn(&View<'a>) -> Option<&'a Field<Raw>>);

pub(crate) const RESOURCES: &[EmbeddedField] = &[
    ("spec.etcd.resources", |view| Some(&view.config()?.resources)),
    ("spec.backup.resources", |view| Some(&view.backup()?.resources)),
    ("spec.backup.snapshotCompaction.resources", |view| {
        Some(&view.backup()?.snapshot_compaction.get()?.resources)
    }),
];
pub(crate) const VARIABLES: &[EmbeddedField] = &[
    ("spec.etcd.env", |view| Some(&view.config()?.env)),
    ("spec.backup.env", |view| Some(&view.backup()?.env)),
];
pub(crate) const MOUNTS: &[EmbeddedField] = &[
    ("spec.etcd.volumeMounts", |view| Some(&view.config()?.volume_mounts)),
    ("spec.backup.volumeMounts", |view| Some(&view.backup()?.volume_mounts)),
];
const OTHER_FIELDS: &[EmbeddedField] = &[
    ("spec.selector", |view| Some(&view.spec()?.selector)),
    (VOLUMES, |view| Some(&view.spec()?.volumes)),
    (AFFINITY, |view| Some(&view.spec()?.scheduling_constraints.get()?.affinity)),
    (TOLERATIONS, |view| Some(&view.spec()?.scheduling_constraints.get()?.tolerations)),
    (SPREADS, |view| Some(&view.spec()?.scheduling_constraints.get()?.topology_spread_constraints)),
];

/// Lists all fields that have one of Kubernetes' own types.
pub(crate) fn all_fields() -> Vec<EmbeddedField> {
    [OTHER_FIELDS, VARIABLES, MOUNTS, RESOURCES].concat()
}

/// Returns a node for each of `fields` that is set.
pub(crate) fn nodes<'a>(
    fields: &'static [EmbeddedField],
    view: &View<'a>,
) -> impl Iterator<Item = JsonNode<'static, 'a>> {
    fields.iter().filter_map(|(path, find)| Some(JsonNode::new(path, find(view)?.get()?.parsed())))
}

pub(crate) fn volumes<'a>(view: &View<'a>) -> JsonNode<'static, 'a> {
    JsonNode::new(VOLUMES, view.spec().map_or(&Value::Null, |spec| spec.volumes.value()))
}

/// Parses a number of bytes in a variable, as Go's runtime does.
pub(crate) fn parse_go_bytes(text: &str) -> Option<i64> {
    let digits = text.find(|letter: char| !letter.is_ascii_digit()).unwrap_or(text.len());
    let (number, unit) = text.split_at(digits);
    let bits = match unit {
        "" | "B" => 0,
        "KiB" => 10,
        "MiB" => 20,
        "GiB" => 30,
        "TiB" => 40,
        _ => return None,
    };
    number.parse::<i64>().ok()?.checked_mul(1 << bits)
}
