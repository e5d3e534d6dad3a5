//! The rules about the variables, volumes and mounts that a spec adds to the pods. The API server checks most of them only when
//! a pod is created, and by then its predecessor is gone.

mod annotations;
mod claim;
mod downward;
mod drivers;
mod env;
mod mounts;
mod volumes;

pub(super) use annotations::pod_annotations;
pub(super) use env::{env, go_bytes};
pub(super) use mounts::volume_mounts;
pub(super) use volumes::volumes;

use super::embedded::MISSING;
use super::node::Node;
use super::object::report_type;
use super::references::{SUBDOMAIN, is_key};
use super::report::Report;
use super::settings::Settings;
use crate::etcd::checks::Quantity;
use crate::etcd::shape::{Misfit, Shape};
use crate::etcd::{Operator, is_rfc1123_subdomain};
use crate::text::{nearest, quoted};

/// Returns the entries of a list that have a name. The rules `type` and `required` report the others.
fn named<'p, 'v>(list: &'p Node<'_, 'v>) -> impl Iterator<Item = Node<'p, 'v>> {
    list.items().filter(|entry| entry.value["name"].is_string())
}

/// Checks an entry against its schema, of which the CRD has only the name.
fn check_shape(entry: &Node<'_, '_>, shape: &Shape, settings: &Settings, report: &mut Report) {
    shape.find_misfits(entry.value, &entry.path, &mut |path, misfit| match misfit {
        Misfit::Type(wrong) if wrong.expected == "a string" && !wrong.shown.contains('…') => {
            report.type_invalid(path, &wrong.shown, format_args!("is read as {}; write it in quotes", wrong.found));
        }
        Misfit::Type(wrong) => report_type(path, &wrong, report),
        Misfit::Missing | Misfit::Empty => _ = report.required(path, MISSING),
        // etcd-druid may know the fields of a later Kubernetes.
        Misfit::Unknown(..) if settings.operator() == Operator::Druid => {}
        Misfit::Unknown(name, known) => {
            let meant = nearest(name, known.iter().map(|(known, _)| *known));
            let has_it = |shape: &Shape| matches!(shape, Shape::Object { fields, .. } if fields.iter().any(|(field, _)| *field == name));
            let parents = known.iter().filter(|(_, shape)| has_it(shape)).map(|(parent, _)| parent);
            let fix = match (&parents.collect::<Vec<_>>()[..], meant) {
                ([parent], _) => format!("write it below {parent}"),
                (_, Some(meant)) => format!("write {}", quoted(meant)),
                ([], None) => "remove it".to_owned(),
                (_, None) => "write it one level deeper".to_owned(),
            };
            report.forbidden(
                format_args!("{path}.{name}"),
                format_args!("the controller knows no such field; {fix}"),
            );
        }
    });
}

fn check_object_name(name: &Node<'_, '_>, report: &mut Report) {
    name.check_text(is_rfc1123_subdomain, SUBDOMAIN, report);
}

fn check_data_key(key: &Node<'_, '_>, report: &mut Report) {
    key.check_text(
        is_key,
        "no key of a Secret or a ConfigMap can have this name; write A-Z a-z 0-9 - _ .",
        report,
    );
}

fn has_no_parent(path: &str) -> bool {
    path.split('/').all(|part| part != "..")
}

fn check_relative(path: &Node<'_, '_>, report: &mut Report) {
    let detail = "must be a path within the volume; write it without / at the beginning, and without ..";
    path.check_text(|path| !path.starts_with('/') && has_no_parent(path), detail, report);
}

/// Checks a size that is written as text or as a number.
fn check_size(size: &Node<'_, '_>, least: Quantity, report: &mut Report) {
    const DETAIL: &str = "is no size; write a number with a unit, such as \"1Gi\" or \"500M\"";
    if Quantity::of_json(size.value).is_none_or(|size| size < least) {
        size.check_text(|_| false, DETAIL, report);
        size.check_number(1..=i64::MAX, DETAIL, report);
    }
}
