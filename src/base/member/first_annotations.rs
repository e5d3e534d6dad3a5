//! Reads the annotations that the first release has stored on members' pods. Their names differ
//! from the present ones, and their JSON has no `format`.

use std::collections::BTreeMap;

const NAMES: [(&str, &str); 3] = [
    (super::MEMBER_REPORT, "etcd-warden.dev/member"),
    (super::BOOTSTRAP_PERMIT, "etcd-warden.dev/form"),
    (super::REMOVAL_REQUEST, "etcd-warden.dev/leave"),
];

/// Returns an annotation of a member's pod, by its present name or else by its former name.
pub(crate) fn find_annotation<'a>(
    all: Option<&'a BTreeMap<String, String>>,
    name: &str,
) -> Option<&'a str> {
    let all = all?;
    all.get(name).or_else(|| all.get(former_annotation(name)?)).map(String::as_str)
}

/// Returns the name that an annotation of a member's pod had in the first release.
pub(crate) fn former_annotation(present: &str) -> Option<&'static str> {
    NAMES.iter().find(|(name, _)| *name == present).map(|(_, former)| *former)
}
