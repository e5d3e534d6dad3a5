//! Converts the errors of the resource's own field checks to findings.

use std::borrow::Cow;

use serde_json::Value;
use validator::{Validate, ValidationError, ValidationErrors, ValidationErrorsKind};

use crate::base::text::phrase::{bare, quote};
use crate::etcd::checks::{CAUSE, finding_of};
use crate::etcd::{Etcd, json_name};
use crate::rules::finding::{Cause, FindingDraft, Report};

/// Runs the checks that need only one field.
pub(super) fn check(etcd: &Etcd<'_>, report: &mut Report) {
    if let Err(errors) = etcd.validate() {
        report_errors("", &errors, report);
    }
}

fn report_errors(path: &str, errors: &ValidationErrors, report: &mut Report) {
    for (name, kind) in errors.errors() {
        let path = match path {
            "" => json_name(name).to_owned(),
            path => [path, json_name(name)].join("."),
        };
        match kind {
            ValidationErrorsKind::Struct(nested) => report_errors(&path, nested, report),
            ValidationErrorsKind::List(items) => {
                for (index, nested) in items {
                    report_errors(&format!("{path}[{index}]"), nested, report);
                }
            }
            ValidationErrorsKind::Field(errors) => {
                for error in errors {
                    report_error(&path, error, report);
                }
            }
        }
    }
}

fn report_error(path: &str, error: &ValidationError, report: &mut Report) {
    // An error's code is the id of its rule, which must be a `&'static str`. `etcd::checks` writes
    // every code as a literal, so it is always borrowed. Otherwise the fixtures would fail.
    let Cow::Borrowed(rule) = error.code else { return };

    let value = error.params.get("value").unwrap_or(&Value::Null);
    let shown = match value {
        Value::String(text) => quote(text),
        other => bare(other),
    };
    report.begin(rule);
    report.add(FindingDraft::new(cause(error), path, shown, value).explain(finding_of(error)));
}

fn cause(error: &ValidationError) -> Cause {
    match error.params.get(CAUSE).and_then(Value::as_str) {
        Some(name) if name == Cause::NotSupported.name() => Cause::NotSupported,
        _ => Cause::Invalid,
    }
}
