//! The types of values, and the fields that must be set.
//!
//! The API server checks the fields that have one of Kubernetes' own types too, such as `affinity`.
//! But it rejects a request before `/validate`, which leaves no audit record. So these checks
//! repeat the API server's, and `/mutate` runs them.

use std::sync::LazyLock;

use crate::base::text::phrase::{phrase, value};
use crate::etcd::Operator;
use crate::etcd::crd::spec_schema;
use crate::etcd::shape::{Shape, ShapeFinding};
use crate::etcd::{Field, Path};
use crate::rules::common::nodes::required_by_kubernetes;
use crate::rules::common::types::wrong_type;
use crate::rules::finding::{Report, required};
use crate::rules::input::embedded::{self, EmbeddedField};
use crate::rules::input::{Settings, View};

/// Checks that every value has the JSON type of its field.
pub(super) fn type_(view: &View<'_>, _: &Settings, report: &mut Report) {
    view.etcd.wrong_types(&mut |path, wrong| report.add(wrong_type(path, wrong)));
    visit_shape_findings(view, &mut |path, finding| {
        if let ShapeFinding::Type(wrong) = finding {
            report.add(wrong_type(path, &wrong));
        }
    });
}

/// Checks that `spec` is present, for etcd-druid `spec.etcd` and `spec.backup`, and the fields that
/// Kubernetes requires.
pub(super) fn required_(view: &View<'_>, settings: &Settings, report: &mut Report) {
    match &view.etcd.spec {
        Field::Absent => {
            let draft = required("spec").because("an Etcd without it describes no cluster");
            let least = match settings.operator() {
                Operator::Warden => "{replicas: 3}",
                Operator::Druid => "{replicas: 3, labels: {}, etcd: {}, backup: {}}",
            };
            report.add(
                draft.fix(phrase!("write at least \"spec: {}\"", value(least))).or_stored_value(),
            );
        }
        Field::Wrong(_) => {}
        Field::Set(_) if settings.operator() == Operator::Warden => {}
        Field::Set(spec) => {
            if spec.etcd.is_absent() {
                let fix =
                    phrase!("write \"etcd: {}\" for a cluster with default settings", value("{}"));
                report.add(
                    required("spec.etcd")
                        .because("etcd-druid requires it")
                        .fix(fix)
                        .or_stored_value(),
                );
            }
            if spec.backup.is_absent() {
                let fix =
                    phrase!("write \"backup: {}\" for a cluster without backups", value("{}"));
                report.add(
                    required("spec.backup")
                        .because("etcd-druid requires it")
                        .fix(fix)
                        .or_stored_value(),
                );
            }
        }
    }

    visit_shape_findings(view, &mut |path, finding| {
        if matches!(finding, ShapeFinding::Missing) {
            report.add(required_by_kubernetes(required(path)));
        }
    });
}

/// Visits each value within Kubernetes' own types that differs from its schema.
fn visit_shape_findings(view: &View<'_>, visit: &mut dyn FnMut(&Path<'_>, ShapeFinding<'_>)) {
    static SHAPES: LazyLock<Vec<(EmbeddedField, Shape)>> = LazyLock::new(|| {
        embedded::all_fields()
            .into_iter()
            .map(|field @ (path, _)| (field, Shape::from_schema(spec_schema(path))))
            .collect()
    });

    // The rules `type` and `required` both call this. If the first call has found nothing, the
    // second needn't check the values again.
    if view.fits_schemas.get() == Some(&true) {
        return;
    }

    let mut fits = true;
    for ((path, find), shape) in &*SHAPES {
        // `null` stands for an absent value, and for one that can't be parsed. The latter can be
        // skipped too: it contains a number that no API server sends.
        if let Some(value) = find(view).map(Field::value).filter(|value| !value.is_null()) {
            shape.check_value(value, &Path::Field(&Path::Root, path), &mut |path, finding| {
                fits = false;
                visit(path, finding);
            });
        }
    }
    view.fits_schemas.get_or_init(|| fits);
}
