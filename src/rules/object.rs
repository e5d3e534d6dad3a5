//! Rules about the object as a whole: types, required blocks, names, labels.

use super::report::Report;
use super::settings::Settings;
use super::view::{View, items};
use crate::etcd::checks::Quantity;
use crate::etcd::shape::QUANTITY;
use crate::etcd::{
    Decode as _, Field, IntOrText, LABEL_MAX, Operator, Path, StringMap, Wrong, is_dns1035_label,
    is_label_value, is_qualified_name, is_rfc1123_label,
};

/// Maximum length of an Etcd's name. The names and labels of its pods, Services and controller revisions are derived
/// from it.
pub(crate) const NAME_MAX: usize = 52;
/// Number of characters that the API server appends to `generateName`.
const GENERATED: usize = 5;
/// Minimum number of members that a prefix must leave room for, however few replicas there are now: ordinals have at
/// least one digit.
const ORDINALS_MIN: i64 = 10;
/// The API server's limit for all annotations of an object, in bytes.
const ANNOTATIONS_MAX: usize = 256 * 1024;
/// The limit for those in a spec, to which the controller adds some of its own.
const SPEC_ANNOTATIONS_MAX: usize = ANNOTATIONS_MAX - 16 * 1024;

/// Checks that every value has the JSON type of its field.
pub(super) fn type_(view: &View<'_>, _: &Settings, report: &mut Report) {
    view.etcd.wrong_types(&mut |path, wrong| report_type(path, wrong, report));
}

pub(super) fn report_type(path: &Path<'_>, wrong: &Wrong, report: &mut Report) {
    let is_quantity = [QUANTITY, IntOrText::EXPECTED].contains(&wrong.expected);
    let is_cpu = matches!(path, Path::Field(_, "cpu") | Path::Entry(_, "cpu"));
    let expected = match Quantity::read(&wrong.shown).and_then(Quantity::thousandths) {
        Some(thousandths) if is_quantity && is_cpu => &format!("\"{thousandths}m\""),
        _ => wrong.expected,
    };
    report.type_invalid(path, &wrong.shown, format_args!("write {expected}; this is {}", wrong.found));
    if let Path::Entry(_, key) = path {
        report.with(key);
    }
}

/// Checks that `spec` is present, and for etcd-druid `spec.etcd` and `spec.backup`.
pub(super) fn required(view: &View<'_>, settings: &Settings, report: &mut Report) {
    match &view.etcd.spec {
        Field::Absent => {
            report.required(
                "spec",
                "an Etcd without it describes no cluster; write labels, etcd, backup and replicas",
            );
        }
        Field::Wrong(_) => {}
        Field::Set(_) if view.may_be_short(settings) => {}
        Field::Set(spec) => {
            if spec.etcd.is_absent() {
                report.required("spec.etcd", "write \"etcd: {}\" for a cluster with default settings");
            }
            if spec.backup.is_absent() {
                report.required("spec.backup", "write \"backup: {}\" for a cluster without backups");
            }
        }
    }
}

/// Checks that the name is valid for all objects that are named after the Etcd.
pub(super) fn name(view: &View<'_>, report: &mut Report) {
    let namespace = view.etcd.metadata.get().and_then(|metadata| metadata.namespace.text());
    if let Some(namespace) = namespace.filter(|name| !name.is_empty() && !is_rfc1123_label(name)) {
        report.invalid(
            "metadata.namespace",
            namespace,
            "no namespace can have this name; write 1 to 63 of a-z, 0-9 and -",
        );
    }
    let (name, generate_name) = match &view.etcd.metadata {
        Field::Wrong(_) => return,
        Field::Absent => (&Field::Absent, &Field::Absent),
        Field::Set(metadata) => (&metadata.name, &metadata.generate_name),
    };
    match (name, generate_name) {
        (Field::Wrong(_), _) | (Field::Absent, Field::Wrong(_)) => {}
        (Field::Absent, Field::Absent) => {
            report.required("metadata.name", "write a name of at most 52 characters, such as \"main\"");
        }
        (Field::Absent, Field::Set(stem)) => {
            let completed = format!("{}{}", &**stem, "x".repeat(GENERATED));
            check_name("metadata.generateName", stem, &completed, report);
        }
        (Field::Set(name), _) => check_name("metadata.name", name, name, report),
    }
}

/// Checks that etcd-druid can put the name into a label of its Role.
pub(super) fn long_name(view: &View<'_>, settings: &Settings, report: &mut Report) {
    const DRUID_MAX: usize = LABEL_MAX - "druid.gardener.cloud-etcd-".len();
    let Some(metadata) = view.etcd.metadata.get().filter(|_| settings.operator() == Operator::Druid) else {
        return;
    };
    let (field, written, appended) = match (metadata.name.text(), metadata.generate_name.text()) {
        (Some(name), _) => ("metadata.name", name, 0),
        (None, Some(stem)) => ("metadata.generateName", stem, GENERATED),
        (None, None) => return,
    };
    let characters = written.chars().count() + appended;
    // The rule `name` reports a longer one.
    if characters > DRUID_MAX && (characters <= NAME_MAX || !report.rejects("name")) {
        let detail = format_args!(
            "the name has {characters} characters, and etcd-druid never creates the cluster with more than {DRUID_MAX}; shorten it"
        );
        report.invalid(field, written, detail);
    }
}

fn check_name(field: &str, written: &str, name: &str, report: &mut Report) {
    let characters = name.chars().count();
    if characters > NAME_MAX {
        let detail = format!(
            "has {characters} characters; Services, pods and their labels are named after it, so it can have at \
             most {NAME_MAX}"
        );
        report.invalid(field, written, detail);
    } else if !is_dns1035_label(name) {
        report.invalid(
            field,
            written,
            "Services are named after it, so it must be a DNS-1035 label: a-z, 0-9 and -, beginning with a letter \
             and ending with a letter or a digit",
        );
    }
}

/// Checks that the prefix and the members' names that begin with it are RFC 1123 labels.
pub(super) fn member_name_prefix(view: &View<'_>, _: &Settings, report: &mut Report) {
    const FIELD: &str = "spec.memberNamePrefix";
    let Some(prefix) = view.spec().and_then(|spec| spec.member_name_prefix.text()) else { return };
    if !is_rfc1123_label(prefix) {
        let detail = "must be an RFC 1123 label: 1 to 63 characters of a-z, 0-9 and -, beginning and ending with a letter or a digit";
        report.invalid(FIELD, prefix, detail);
        return;
    }
    let last = view.replicas().unwrap_or(0).max(ORDINALS_MIN) - 1;
    let Some(names) = view.member_names().filter(|names| names.name.len() <= NAME_MAX) else { return };
    let longest = format!("{names}-{last}");
    if longest.len() > LABEL_MAX {
        let detail = format!(
            "makes the member name \"{longest}\" of {} characters; a member's name has {LABEL_MAX} at most. Shorten the \
             prefix or the Etcd's name",
            longest.len()
        );
        report.invalid(FIELD, prefix, detail).with(longest);
    }
}

/// Checks that labels and annotations are valid for pods and Services.
pub(super) fn labels(view: &View<'_>, settings: &Settings, report: &mut Report) {
    if let Some(metadata) = view.etcd.metadata.get() {
        check_labels("metadata.labels", &metadata.labels, report);
        check_annotations("metadata.annotations", &metadata.annotations, ANNOTATIONS_MAX, report);
        for (index, name) in items(&metadata.finalizers).filter(|(_, name)| !is_qualified_name(name)) {
            report.invalid(
                format_args!("metadata.finalizers[{index}]"),
                name,
                "write a name such as \"example.com/held\"",
            );
        }
    }
    let Some(spec) = view.spec() else { return };
    if spec.labels.is_absent() && !view.may_be_short(settings) {
        report
            .required("spec.labels", "write the labels of the pods, or \"labels: {}\" for none of your own");
    }
    check_labels("spec.labels", &spec.labels, report);
    check_annotations("spec.annotations", &spec.annotations, SPEC_ANNOTATIONS_MAX, report);
    if let Some(constraints) = spec.scheduling_constraints.get() {
        check_labels("spec.schedulingConstraints.nodeSelector", &constraints.node_selector, report);
    }
    if let Some(service) = spec.etcd.get().and_then(|etcd| etcd.client_service.get()) {
        check_labels("spec.etcd.clientService.labels", &service.labels, report);
        check_annotations(
            "spec.etcd.clientService.annotations",
            &service.annotations,
            SPEC_ANNOTATIONS_MAX,
            report,
        );
    }
}

fn check_annotations(field: &str, map: &Field<StringMap<'_>>, most: usize, report: &mut Report) {
    check_keys(field, map, false, report);
    let entries = map.get().into_iter().flat_map(|map| &map.0);
    let bytes: usize = entries.map(|(key, value)| key.len() + value.text().map_or(0, str::len)).sum();
    if bytes > most {
        report
            .forbidden(field, format_args!("has {bytes} bytes, and there is room for {most}; shorten them"))
            .with(bytes);
    }
}

fn check_labels(field: &str, map: &Field<StringMap<'_>>, report: &mut Report) {
    check_keys(field, map, true, report);
    for (key, value) in map.get().into_iter().flat_map(|map| &map.0) {
        let Some(value) = value.text().filter(|value| !is_label_value(value)) else { continue };
        let detail = "a label's value is empty, or at most 63 characters of A-Z a-z 0-9 - _ ., beginning and ending with a letter \
                      or a digit";
        report.invalid(format_args!("{field}[{key}]"), value, detail).with(key);
    }
}

/// Checks the keys of labels or annotations. Kubernetes validates annotation keys in lower case, so it accepts upper
/// case in their prefix.
fn check_keys(field: &str, map: &Field<StringMap<'_>>, case_sensitive: bool, report: &mut Report) {
    for (key, _) in map.get().into_iter().flat_map(|map| &map.0) {
        if is_qualified_name(key) || (!case_sensitive && is_qualified_name(&key.to_ascii_lowercase())) {
            continue;
        }
        let detail = "a key is at most 63 characters of A-Z a-z 0-9 - _ ., beginning and ending with a letter or a digit, after \
                      an optional DNS subdomain and \"/\"";
        report.invalid(format_args!("{field}[{key}]"), key, detail);
    }
}
