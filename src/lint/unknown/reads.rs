//! Lists the fields that a rule reads in addition to the one at which it reports a finding.
//!
//! A row is needed only if the rule takes a placeholder there for a value.
//! `PLACEHOLDER_CHANCE=1 cargo test --test lint any_field` finds missing rows.

use crate::rules::{CLIENT_TLS, PEER_TLS};

const SECURITY: &str = "spec.security";
const ISSUED: &str = "spec.security.tls";
const PEER_AUTO_TLS: &str = "spec.security.peerAutoTLS";
const CLIENT_AUTO_TLS: &str = "spec.security.clientAutoTLS";
const PEER_SCHEME: &[&str] = &[PEER_TLS, ISSUED, PEER_AUTO_TLS];
const CLIENT_SCHEME: &[&str] = &[CLIENT_TLS, ISSUED, CLIENT_AUTO_TLS, "spec.security.plainClients"];
const SCHEMES: &[&str] = &[PEER_TLS, CLIENT_TLS, ISSUED, PEER_AUTO_TLS, CLIENT_AUTO_TLS];
const NAME: &str = "metadata.name";
const NAMESPACE: &str = "metadata.namespace";
const ALLOW_QUORUM_LOSS: &str = "metadata.annotations[etcd-warden.dev/allow-quorum-loss]";
const STORE: &str = "spec.backup.store.**";

/// A rule or a warning, a part of the finding's field without indices, and the fields that such a finding depends on.
///
/// `./` is the finding's field and `../` its parent. `[*]` is each item, and `.**` everything within.
const READS: &[(&str, &str, &[&str])] = &[
    ("required", "spec.etcd", &[SECURITY]),
    ("required", "spec.backup", &[SECURITY]),
    ("labels", "spec.labels", &[SECURITY]),
    ("member-name-prefix", "", &[NAME]),
    ("tls-secret-refs", ".namespace", &[NAMESPACE]),
    ("bootstrap-peer-url-scheme", "", PEER_SCHEME),
    ("bootstrap-client-endpoint-scheme", "", CLIENT_SCHEME),
    ("bootstrap-settings-frozen", "Tls", SCHEMES),
    ("bootstrap-settings-frozen", SECURITY, SCHEMES),
    ("bootstrap-member-renamed", "", &["../../[*].name"]),
    ("advertise-peer-urls", ".urls", PEER_SCHEME),
    ("advertise-peer-urls", ".memberName", &[NAME]),
    ("advertised-urls", ".name", &[NAME]),
    ("replicas-no-shrink", "", &["metadata.finalizers.**"]),
    ("image-minor-jump", "", &["spec.etcd.allowDowngrade"]),
    ("storage-class-immutable", "", &["spec.replaceVolumes"]),
    ("leave-finalizer-held", "", &[ALLOW_QUORUM_LOSS]),
    ("joined-hibernate", "", &[ALLOW_QUORUM_LOSS, "metadata.annotations[etcd-warden.dev/sources-removed]"]),
    ("security", ".caSecretName", &[PEER_AUTO_TLS, CLIENT_AUTO_TLS]),
    ("users", "", &["./read", "./readWrite", "../read", "../readWrite"]),
    ("etcd-settings", "", &["./**"]),
    ("etcd-settings", "cipher-suites", &["../tls-min-version"]),
    ("bounds", "spec.storageCapacity", &["spec.etcd.quota"]),
    ("bounds", ".maxQuota", &["spec.etcd"]),
    ("bounds", "maxAllowed.cpu", &["../../minAllowed.cpu"]),
    ("bounds", "maxAllowed.memory", &["../../minAllowed.memory"]),
    ("maintenance", ".allowDowngrade", &["spec.backup.store"]),
    ("maintenance", ".timeZone", &["../schedule"]),
    ("ports", "spec.backup", &["spec.etcd"]),
    ("resources", "/", &["../../limits.**"]),
    ("resources", "hugepages-", &["../../limits.**", "../../requests"]),
    ("scheduling", ".tolerations", &["./operator"]),
    ("scheduling", ".tolerationSeconds", &["../effect"]),
    ("backup-store-shared", "", &[STORE]),
    ("env", ".divisor", &["../resource"]),
    ("volumes", ".divisor", &["../resource"]),
    ("volumes", ".accessModes", &["./**"]),
    ("volumes", ".dataSource", &["./**", "../dataSourceRef.**"]),
    ("volumes", ".diskURI", &["../kind"]),
    ("volumes", "iscsi.secretRef", &["../chapAuthDiscovery", "../chapAuthSession"]),
    ("volume-mounts", "volumeMounts.name", &["spec.volumes[*].name"]),
    ("volume-mounts", ".recursiveReadOnly", &["../readOnly"]),
    ("annotations", "apparmor", &["spec.backup.store.provider", "spec.runAsRoot"]),
    ("require-tls", "", SCHEMES),
    // Warnings.
    ("druid-prefix", "", &[STORE]),
    ("weak-security", "", SCHEMES),
    ("quota-above-storage", "", &["spec.etcd.settings[max-wals]"]),
    ("unlikely-value", "Port", &["spec.runAsRoot"]),
    ("unlikely-value", "spec.replicas", &["spec.etcd.bootstrapWithExistingCluster"]),
    ("unlikely-value", "cipher-suites", &["./**", "../tls-min-version"]),
    ("even-replicas", "", &["spec.etcd.bootstrapWithExistingCluster"]),
    ("needs-field", "spec.volumes", &["spec.*.volumeMounts[*].name", "./name"]),
    ("needs-field", "spec.etcd.settings", SCHEMES),
    ("needs-field", "compact-hash-check-time", &["../compact-hash-check-enabled"]),
    ("not-allowed", "", &["./**"]),
    ("not-allowed", "spec.serviceAccountName", &[NAME, NAMESPACE]),
    ("selector-unmatched", "", &[NAME, NAMESPACE, "spec.labels.**", "spec.schedulingConstraints.**"]),
];

/// Returns the paths of the other fields that a finding depends on.
pub(super) fn of(id: &str, field: &str) -> Vec<String> {
    let is_index = |piece: &&str| piece.bytes().all(|byte| byte.is_ascii_digit());
    let plain: String = field.split(['[', ']']).filter(|piece| !is_index(piece)).collect();
    let rows = READS.iter().filter(|(rule, part, _)| *rule == id && plain.contains(part));
    rows.flat_map(|(.., paths)| *paths).map(|path| resolve(field, path)).collect()
}

fn resolve(field: &str, path: &str) -> String {
    if let Some(rest) = path.strip_prefix("../") {
        let last = if field.ends_with(']') { '[' } else { '.' };
        let parent = field.rsplit_once(last).map_or("", |(parent, _)| parent);
        return if rest.starts_with("../") { resolve(parent, rest) } else { join(parent, rest) };
    }
    path.strip_prefix("./").map_or_else(|| path.to_owned(), |rest| join(field, rest))
}

fn join(field: &str, rest: &str) -> String {
    if rest.starts_with('[') { format!("{field}{rest}") } else { format!("{field}.{rest}") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_row_names_a_rule_or_a_warning() {
        for (id, ..) in READS {
            assert!(crate::rules::ids().any(|known| known == *id), "{id}");
        }
    }
}
