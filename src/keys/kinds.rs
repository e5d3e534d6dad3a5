//! The names by which kubectl knows a kind.

use super::names::{CLAIMS, DEFINITIONS, ENDPOINTS, NAMESPACES, NODES, SERVICES, VOLUMES};
use super::object::Object;

/// Built-in resources as their keys name them, with their short names, categories and irregular names.
const BUILT_IN: &[(&str, &[&str])] = &[
    ("certificatesigningrequests", &["csr"]),
    ("configmaps", &["cm"]),
    ("controllers", &["replicationcontrollers", "rc", "all"]),
    ("cronjobs", &["cj", "all"]),
    ("daemonsets", &["ds", "all"]),
    ("deployments", &["deploy", "all"]),
    ("events", &["ev"]),
    ("horizontalpodautoscalers", &["hpa", "all"]),
    ("ingress", &["ingresses", "ing"]),
    ("ipaddresses", &["ip"]),
    ("jobs", &["all"]),
    ("limitranges", &["limits"]),
    ("networkpolicies", &["netpol"]),
    ("poddisruptionbudgets", &["pdb"]),
    ("pods", &["po", "all"]),
    ("priorityclasses", &["pc"]),
    ("replicasets", &["rs", "all"]),
    ("resourcequotas", &["quota"]),
    ("rolebindings", &[]),
    ("roles", &[]),
    ("secrets", &[]),
    ("serviceaccounts", &["sa"]),
    ("statefulsets", &["sts", "all"]),
    ("storageclasses", &["sc"]),
    ("volumeattributesclasses", &["vac"]),
    (CLAIMS, &["pvc"]),
    (DEFINITIONS, &["crd", "crds"]),
    (ENDPOINTS, &["ep"]),
    (NAMESPACES, &["ns"]),
    (NODES, &["nodes", "no"]),
    (SERVICES, &["services", "svc", "all"]),
    (VOLUMES, &["pv"]),
];

impl Object {
    /// Whether a person means its kind by `NAME`, `NAME.GROUP` or `NAME.VERSION.GROUP`, in any case.
    pub(super) fn is_called(&self, word: &str) -> bool {
        let word = word.to_ascii_lowercase();
        let (name, group) = split(&word);
        let further =
            BUILT_IN.iter().filter(|(resource, _)| *resource == self.resource).flat_map(|(_, names)| *names);
        let mut names =
            self.resource.rsplit('/').take(1).filter(|name| *name != "specs").chain(further.copied());
        let is_named = self.kind.eq_ignore_ascii_case(name)
            || names.any(|known| known == name || is_plural(known, name));
        match self.custom() {
            Some((own, _)) => {
                own == word
                    || (is_named
                        && own.starts_with(group)
                        && (self.resource == DEFINITIONS || !is_built_in(&word)))
            }
            // An opaque value doesn't name its group.
            None => {
                is_named && (self.group.starts_with(group) || (self.uid.is_none() && !group.contains('.')))
            }
        }
    }
}

/// Whether a word names a built-in kind, which kubectl prefers to a custom one.
pub(super) fn is_built_in(word: &str) -> bool {
    let names = BUILT_IN
        .iter()
        .flat_map(|(resource, names)| resource.rsplit('/').take(1).chain(names.iter().copied()));
    let mut names = names.filter(|name| !["all", "controllers", "minions", "specs"].contains(name));
    names.any(|name| name == word || is_plural(name, word))
}

/// Returns the name and the group in a word.
pub(super) fn split(word: &str) -> (&str, &str) {
    let (name, rest) = word.split_once('.').unwrap_or((word, ""));
    let is_version = |text: &str| matches!(text.as_bytes(), [b'v', b'0'..=b'9', ..]);
    (name, rest.split_once('.').filter(|(first, _)| is_version(first)).map_or(rest, |(_, group)| group))
}

fn is_plural(plural: &str, singular: &str) -> bool {
    matches!(plural.strip_prefix(singular), Some("s" | "es"))
        || plural.strip_suffix("ies").is_some_and(|stem| singular.strip_suffix('y') == Some(stem))
}
