//! The syntax and the size of labels, annotations and finalizers.

use crate::base::text::phrase::{phrase, string, value};
use crate::etcd::Operator;
use crate::etcd::annotations::ANNOTATION_BYTES_MAX;
use crate::etcd::{Field, StringMap, is_label_value, is_qualified_name};
use crate::rules::finding::{Finding, Report, forbidden, invalid, required};
use crate::rules::input::{Settings, View, items};

/// The limit for the annotations in a spec, to which the controller adds some of its own.
const SPEC_ANNOTATION_BYTES_MAX: usize = ANNOTATION_BYTES_MAX - 16 * 1024;

/// Checks that labels and annotations are valid for pods and Services.
pub(super) fn labels(view: &View<'_>, settings: &Settings, report: &mut Report) {
    if let Some(metadata) = view.etcd.metadata.get() {
        check_labels("metadata.labels", &metadata.labels, report);
        check_annotations(
            "metadata.annotations",
            &metadata.annotations,
            ANNOTATION_BYTES_MAX,
            report,
        );
        for (index, name) in
            items(&metadata.finalizers).filter(|(_, name)| !is_qualified_name(name))
        {
            let fix = phrase!("write a name such as {}", string("example.com/held"));
            report.add(invalid(format_args!("metadata.finalizers[{index}]"), name).fix(fix));
        }
    }

    let Some(spec) = view.spec() else { return };
    if spec.labels.is_absent() && settings.operator() == Operator::Druid {
        let fix = phrase!(
            "write the labels of the pods, or \"labels: {}\" for none of your own",
            value("{}")
        );
        report.add(
            required("spec.labels").because("etcd-druid requires it").fix(fix).or_stored_value(),
        );
    }

    check_labels("spec.labels", &spec.labels, report);
    check_annotations("spec.annotations", &spec.annotations, SPEC_ANNOTATION_BYTES_MAX, report);
    if let Some(constraints) = spec.scheduling_constraints.get() {
        check_labels("spec.schedulingConstraints.nodeSelector", &constraints.node_selector, report);
    }

    if let Some(service) = view.config().and_then(|etcd| etcd.client_service.get()) {
        check_labels("spec.etcd.clientService.labels", &service.labels, report);
        check_annotations(
            "spec.etcd.clientService.annotations",
            &service.annotations,
            SPEC_ANNOTATION_BYTES_MAX,
            report,
        );
    }
}

fn check_annotations(
    field: &str,
    map: &Field<StringMap<'_>>,
    bytes_max: usize,
    report: &mut Report,
) {
    let Some(StringMap(entries)) = map.get() else { return };
    let mut bytes = 0;
    for (key, value) in entries {
        bytes += key.len() + value.text().map_or(0, str::len);
        // Kubernetes validates the keys of annotations in lower case, so a prefix may have upper
        // case.
        if !is_qualified_name(key) && !is_qualified_name(&key.to_ascii_lowercase()) {
            report.add(invalid_key(field, key));
        }
    }

    if bytes > bytes_max {
        let problem = phrase!("has {} bytes, and there is room for {}", bytes, bytes_max);
        report.add(forbidden(field).because(problem).fix("shorten them").depends_on(bytes));
    }
}

fn check_labels(field: &str, map: &Field<StringMap<'_>>, report: &mut Report) {
    let Some(StringMap(entries)) = map.get() else { return };
    for (key, value) in entries {
        if !is_qualified_name(key) {
            report.add(invalid_key(field, key));
        }
        if let Some(value) = value.text().filter(|value| !is_label_value(value)) {
            let draft =
                invalid(format_args!("{field}[{key}]"), value).because("is no value of a label");
            let fix = "write at most 63 characters of A-Z a-z 0-9 - _ ., beginning and ending with \
                       a letter or a digit";
            report.add(draft.fix(fix).depends_on(key));
        }
    }
}

fn invalid_key(field: &str, key: &str) -> Finding {
    let fix = "write at most 63 characters of A-Z a-z 0-9 - _ ., beginning and ending with a \
               letter or a digit, after an optional DNS subdomain and \"/\"";
    invalid(format_args!("{field}[{key}]"), key).because("is no valid key").fix(fix).at_key()
}
