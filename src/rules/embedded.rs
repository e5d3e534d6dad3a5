//! Checks the types and the required fields within Kubernetes' own types. The API server does that too, but before
//! `/validate`, so that only this check gets its rejections into the audit log.

use std::sync::LazyLock;

use super::node::Node;
use super::report::Report;
use super::scheduling::{AFFINITY, SPREADS, TOLERATIONS};
use super::settings::Settings;
use super::view::View;
use crate::etcd::crd::spec_schema;
use crate::etcd::shape::{Misfit, Shape};
use crate::etcd::{Field, Path, Raw};

pub(super) const MISSING: &str = "Kubernetes requires this field; write it";

/// The path of a field, and the function that finds it.
type Row = (&'static str, for<'a> fn(&View<'a>) -> Option<&'a Field<Raw>>);

pub(super) const RESOURCES: &[Row] = &[
    ("spec.etcd.resources", |view| Some(&view.config()?.resources)),
    ("spec.backup.resources", |view| Some(&view.backup()?.resources)),
    ("spec.backup.snapshotCompaction.resources", |view| {
        Some(&view.backup()?.snapshot_compaction.get()?.resources)
    }),
];
pub(super) const VARIABLES: &[Row] = &[
    ("spec.etcd.env", |view| Some(&view.config()?.env)),
    ("spec.backup.env", |view| Some(&view.backup()?.env)),
];
pub(super) const MOUNTS: &[Row] = &[
    ("spec.etcd.volumeMounts", |view| Some(&view.config()?.volume_mounts)),
    ("spec.backup.volumeMounts", |view| Some(&view.backup()?.volume_mounts)),
];
const OTHERS: &[Row] = &[
    ("spec.selector", |view| Some(&view.spec()?.selector)),
    (VOLUMES, |view| Some(&view.spec()?.volumes)),
    (AFFINITY, |view| Some(&view.spec()?.scheduling_constraints.get()?.affinity)),
    (TOLERATIONS, |view| Some(&view.spec()?.scheduling_constraints.get()?.tolerations)),
    (SPREADS, |view| Some(&view.spec()?.scheduling_constraints.get()?.topology_spread_constraints)),
];
const VOLUMES: &str = "spec.volumes";

/// Returns those of these fields that are set.
pub(super) fn nodes<'a>(rows: &'static [Row], view: &View<'a>) -> impl Iterator<Item = Node<'static, 'a>> {
    rows.iter().filter_map(|(path, find)| Some(Node::new(path, find(view)?.get()?.parsed())))
}

pub(super) fn volumes<'a>(view: &View<'a>) -> Node<'static, 'a> {
    Node::new(VOLUMES, view.spec().map_or(&serde_json::Value::Null, |spec| spec.volumes.value()))
}

fn visit_misfits(view: &View<'_>, visit: &mut dyn FnMut(&Path<'_>, Misfit<'_>)) {
    static SHAPES: LazyLock<Vec<(Row, Shape)>> = LazyLock::new(|| {
        let rows = [OTHERS, VARIABLES, MOUNTS, RESOURCES].concat();
        rows.into_iter().map(|row| (row, Shape::of(spec_schema(row.0)))).collect()
    });
    for ((path, find), shape) in &*SHAPES {
        // One that can't be parsed has a number that no API server sends.
        if let Some(value) = find(view).map(Field::value).filter(|value| !value.is_null()) {
            shape.find_misfits(value, &Path::Field(&Path::Root, path), visit);
        }
    }
}

/// Reports the values of the wrong type.
pub(super) fn type_(view: &View<'_>, _: &Settings, report: &mut Report) {
    visit_misfits(view, &mut |path, misfit| {
        if let Misfit::Type(wrong) = misfit {
            super::object::report_type(path, &wrong, report);
        }
    });
}

/// Reports the required fields that are absent.
pub(super) fn required(view: &View<'_>, _: &Settings, report: &mut Report) {
    visit_misfits(view, &mut |path, misfit| {
        if matches!(misfit, Misfit::Missing) {
            report.required(path, MISSING);
        }
    });
}
