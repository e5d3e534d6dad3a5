//! Checks the types and the required fields within Kubernetes' own types. The API server does that too, but before
//! `/validate`, so that only this check gets its rejections into the audit log.

use super::report::Report;
use super::settings::Settings;
use super::view::View;
use crate::etcd::Raw;
use crate::etcd::crd::spec_schema;
use crate::etcd::raw::{Misfit, find_misfits};

/// Returns the fields of a spec that have one of Kubernetes' own types, if they are set.
fn fields<'a>(view: &View<'a>) -> impl Iterator<Item = (&'static str, &'a Raw)> {
    let (spec, etcd, backup) = (view.spec(), view.config(), view.backup());
    let constraints = spec.and_then(|spec| spec.scheduling_constraints.get());
    let others = [
        ("spec.selector", spec.map(|spec| &spec.selector)),
        ("spec.volumes", spec.map(|spec| &spec.volumes)),
        ("spec.schedulingConstraints.affinity", constraints.map(|all| &all.affinity)),
        ("spec.schedulingConstraints.tolerations", constraints.map(|all| &all.tolerations)),
        (
            "spec.schedulingConstraints.topologySpreadConstraints",
            constraints.map(|all| &all.topology_spread_constraints),
        ),
        ("spec.etcd.env", etcd.map(|etcd| &etcd.env)),
        ("spec.etcd.volumeMounts", etcd.map(|etcd| &etcd.volume_mounts)),
        ("spec.backup.env", backup.map(|backup| &backup.env)),
        ("spec.backup.volumeMounts", backup.map(|backup| &backup.volume_mounts)),
    ];
    others.into_iter().filter_map(|(path, field)| Some((path, field?.get()?))).chain(resources(view))
}

/// Returns the `resources` of all containers, if they are set.
pub(super) fn resources<'a>(view: &View<'a>) -> impl Iterator<Item = (&'static str, &'a Raw)> + use<'a> {
    let compaction = view.backup().and_then(|backup| backup.snapshot_compaction.get());
    let all = [
        ("spec.etcd.resources", view.config().map(|etcd| &etcd.resources)),
        ("spec.backup.resources", view.backup().map(|backup| &backup.resources)),
        ("spec.backup.snapshotCompaction.resources", compaction.map(|compaction| &compaction.resources)),
    ];
    all.into_iter().filter_map(|(path, field)| Some((path, field?.get()?)))
}

fn visit_misfits(view: &View<'_>, visit: &mut dyn FnMut(&str, Misfit)) {
    for (path, raw) in fields(view) {
        // One that can't be parsed has a number that no API server sends.
        if let Some(value) = Some(raw.value()).filter(|value| !value.is_null()) {
            find_misfits(&value, spec_schema(path), path, visit);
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
            report.required(path, "Kubernetes requires this field; write it");
        }
    });
}
