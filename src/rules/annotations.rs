//! The rule about this program's annotations. A mistyped one would silently do nothing.

use super::report::Report;
use super::settings::Settings;
use super::view::View;
use crate::etcd::annotations::{ALIKE, PREFIX, has_similar_domain};
use crate::etcd::{ANNOTATIONS, Annotation};

/// Checks the names and values of the annotations, and that none is among those of the pods.
pub(super) fn annotations(view: &View<'_>, _: &Settings, report: &mut Report) {
    let own = view.etcd.metadata.get().and_then(|metadata| metadata.annotations.get());
    for (key, value) in own.into_iter().flat_map(|map| &map.0) {
        let field = format_args!("metadata.annotations[{key}]");
        if let Some(known) = ANNOTATIONS.iter().find(|known| known.name == key) {
            if let Some(value) = value.text().filter(|value| !(known.accepts)(value)) {
                report.invalid(
                    field,
                    value,
                    format_args!("has no effect with this value; write {}", known.values),
                );
            }
        } else if let Some(meant) = meant(key) {
            report.invalid(
                field,
                key,
                format_args!("there is no such annotation; did you mean \"{}\"?", meant.name),
            );
        } else if key.starts_with(PREFIX) {
            let names: Vec<&str> = ANNOTATIONS.iter().map(short_name).collect();
            report.invalid(
                field,
                key,
                format_args!("there is no such annotation; write one of {}", names.join(", ")),
            );
        }
    }
    let of_pods = view.spec().and_then(|spec| spec.annotations.get()).into_iter().flat_map(|map| &map.0);
    for (key, _) in of_pods.filter(|(key, _)| key.starts_with(PREFIX)) {
        let detail = "these are the pods' annotations; write it in metadata.annotations";
        report.invalid(format_args!("spec.annotations[{key}]"), key, detail);
    }
    let of_etcd = view.etcd.metadata.get().and_then(|metadata| metadata.labels.get());
    for (path, labels) in
        [("metadata.labels", of_etcd), ("spec.labels", view.spec().and_then(|spec| spec.labels.get()))]
    {
        let keys = labels.into_iter().flat_map(|map| &map.0).map(|(key, _)| key);
        for key in keys.filter(|key| ANNOTATIONS.iter().any(|known| known.name == *key)) {
            report.invalid(
                format_args!("{path}[{key}]"),
                key,
                "has no effect as a label; write it in metadata.annotations",
            );
        }
    }
}

fn short_name(annotation: &Annotation) -> &'static str {
    annotation.name.trim_start_matches(PREFIX)
}

/// Returns the annotation of which a key has a similar domain and a similar name.
fn meant(key: &str) -> Option<&'static Annotation> {
    let name = key.split_once('/').filter(|_| has_similar_domain(key))?.1.to_ascii_lowercase();
    let likeness = strsim::normalized_damerau_levenshtein;
    let alike = ANNOTATIONS.iter().map(|known| (likeness(&name, short_name(known)), known));
    alike
        .filter(|(how, _)| *how >= ALIKE)
        .max_by(|one, other| one.0.total_cmp(&other.0))
        .map(|(_, known)| known)
}
