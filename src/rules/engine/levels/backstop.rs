//! Says what else still rejects a mistake if its rule is *lowered*, that is, set to `warn` or
//! `off`. A level only changes the webhook's own answer, and not that of a CRD or the API server.
//!
//! The scenarios in `tests/cluster/scenarios/levels.rs` compare the lists of the CRDs with a real
//! API server.

use std::collections::BTreeMap;

use super::{Levels, RuleLevel};
use crate::etcd::Operator;
use crate::etcd::crd::Enforcement;
use crate::rules::{RULES, Settings};

/// The rules that the CRD of a release of etcd-druid enforces, at least in part.
const IN_DRUIDS_CRD: &[&str] = &[
    "advertise-peer-urls",
    "advertised-urls",
    "backup-periods",
    "backup-store",
    "bootstrap-client-endpoint-scheme",
    "bootstrap-client-endpoint-syntax",
    "bootstrap-client-endpoint-unique",
    "bootstrap-client-endpoints",
    "bootstrap-create-only",
    "bootstrap-frozen",
    "bootstrap-member-name",
    "bootstrap-member-name-collision",
    "bootstrap-member-name-unique",
    "bootstrap-members",
    "bootstrap-no-removal",
    "bootstrap-peer-url-scheme",
    "bootstrap-peer-url-syntax",
    "bootstrap-peer-url-unique",
    "bootstrap-peer-urls",
    "bootstrap-replicas-frozen",
    "bootstrap-settings-frozen",
    "druid-member-name",
    "durations",
    "enums",
    "env",
    "external-members",
    "labels",
    "member-name-prefix",
    "member-name-prefix-immutable",
    "quantities",
    "replicas-no-shrink",
    "replicas-range",
    "required",
    "scale-conflict",
    "schedules",
    "storage-class-immutable",
    "tls-secret-refs",
    "type",
    "volume-claim-template-immutable",
    "volume-mounts",
    "volumes",
];

/// The rules that the schema of etcd-warden's structural CRD enforces without CEL, at least in
/// part. That is the CRD made with `--validation structural`, which checks less than the full one.
const IN_OWN_SCHEMA: &[&str] = &[
    "advertise-peer-urls",
    "bootstrap-client-endpoint-unique",
    "bootstrap-client-endpoints",
    "bootstrap-members",
    "bootstrap-peer-url-syntax",
    "bootstrap-peer-url-unique",
    "bootstrap-peer-urls",
    "etcd-settings",
    "required",
    "type",
];

/// The rules that the API server enforces for every object, at least in part.
const IN_EVERY_OBJECT: &[&str] = &["labels", "name", "replicas-range"];

/// The rules about what becomes part of a pod, a Service or a PVC.
const IN_RENDERED_OBJECTS: &[&str] = &[
    "annotations",
    "env",
    "labels",
    "name",
    "ports",
    "quantities",
    "references",
    "resources",
    "scheduling",
    "volume-mounts",
    "volumes",
];

/// Lists the other enforcers that reject at least some violations of a rule, in the order in which
/// a request reaches each.
pub(crate) fn list_enforcers(
    id: &str,
    settings: &Settings,
) -> impl Iterator<Item = &'static str> + use<> {
    let has_wardens_crd = settings.operator() == Operator::Warden;
    let crd = Enforcement::of(id);
    let in_structural = IN_OWN_SCHEMA.contains(&id) || crd.structural;

    [
        ("etcd-warden's CRD", has_wardens_crd && in_structural),
        (
            "etcd-warden's CRD, if it was made with --validation full",
            has_wardens_crd && !in_structural && (crd.schema || crd.cel),
        ),
        ("etcd-druid's CRD", !has_wardens_crd && IN_DRUIDS_CRD.contains(&id)),
        ("the API server", IN_EVERY_OBJECT.contains(&id)),
        (
            "the API server, for the Etcd's pods, Services or PVCs",
            IN_RENDERED_OBJECTS.contains(&id),
        ),
    ]
    .into_iter()
    .filter_map(|(enforcer, enforces)| enforces.then_some(enforcer))
}

/// Returns the ids of the lowered rules, grouped by the enforcer that still rejects at least some
/// of their violations.
pub(crate) fn still_enforced(
    levels: &Levels,
    settings: &Settings,
) -> BTreeMap<&'static str, Vec<&'static str>> {
    let lowered: Vec<&str> =
        levels.in_use().filter(|(_, level)| *level < RuleLevel::Reject).map(|(id, _)| id).collect();

    let mut enforced = BTreeMap::<_, Vec<_>>::new();
    for id in RULES.iter().map(|rule| rule.id).filter(|id| lowered.contains(id)) {
        list_enforcers(id, settings)
            .for_each(|enforcer| enforced.entry(enforcer).or_default().push(id));
    }
    enforced
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_listed_rule_exists() {
        for id in [IN_DRUIDS_CRD, IN_OWN_SCHEMA, IN_EVERY_OBJECT, IN_RENDERED_OBJECTS].concat() {
            assert!(RULES.iter().any(|rule| rule.id == id), "{id}");
        }
    }
}
