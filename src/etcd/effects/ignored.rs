//! The fields of a spec that etcd-warden's controller doesn't act on.

use serde_json::Value;

use crate::etcd::StoreType;
use crate::etcd::crd::spec_schema;
use crate::etcd::extras::reserved;
use crate::etcd::raw::at;

const PROVIDER: &str = "spec.backup.store.provider";

/// The fields that the controller doesn't act on, and what that means.
const NOT_ACTED_ON: &[(&str, &str)] = &[
    ("spec.backup.compression.policy", "backups are compressed with gzip"),
    ("spec.backup.compression.enabled", "backups are always compressed"),
    ("spec.backup.deltaSnapshotMemoryLimit", "a part of the log has 8Mi"),
    ("spec.backup.enableProfiling", "the backup process has no port"),
    ("spec.backup.etcdSnapshotTimeout", "only the snapshot before a hibernation or an update has this limit"),
    ("spec.backup.image", "the backup process runs in the image of etcd-warden"),
    ("spec.backup.leaderElection", "the members agree by what is in the store"),
    ("spec.backup.port", "the backup process has no port"),
    ("spec.backup.snapshotCompaction", "full snapshots are taken by their schedule alone"),
    ("spec.backup.tls", "the backup process has no port"),
    ("spec.etcd.heartbeatDuration", "members report changes, not that they live"),
    (
        "spec.etcd.peerUrlTls.clientTLSSecretRef",
        "members connect to each other with their serving certificate",
    ),
    ("spec.etcd.additionalAdvertisedURLs", "write peer URLs in spec.etcd.additionalAdvertisePeerURLs"),
    ("spec.externallyManagedMemberAddresses", "members run in the controller's own pods"),
    ("spec.selector", "pods are selected by labels of the controller's own"),
];

/// Returns why the controller ignores a field, or the one that contains it.
pub(crate) fn why_ignored(path: &str) -> Option<&'static str> {
    let covers = |field: &str| {
        path.strip_prefix(field).is_some_and(|rest| rest.is_empty() || rest.starts_with(['.', '[']))
    };
    NOT_ACTED_ON.iter().find(|(field, _)| covers(field)).map(|(_, why)| *why)
}

/// Lists the fields that an Etcd sets and the controller ignores, each with the reason. The CRD's defaults don't count.
pub(crate) fn ignored_fields(object: &Value) -> Vec<(&'static str, String)> {
    let set = NOT_ACTED_ON.iter().filter(|(field, _)| !is_default(at(object, field), spec_schema(field)));
    let provider = at(object, PROVIDER).as_str().filter(|provider| !provider.is_empty());
    let provider = provider.filter(|provider| !StoreType::of(provider).is_some_and(StoreType::is_supported));
    let provider = provider.map(|provider| (PROVIDER, format!("no backups are taken to {provider}")));
    set.map(|(field, why)| (*field, (*why).to_owned())).chain(provider).chain(reserved(object)).collect()
}

fn is_default(value: &Value, schema: &Value) -> bool {
    match value {
        Value::Null => true,
        Value::Array(items) => items.is_empty(),
        Value::Object(fields) if schema.get("properties").is_some() => {
            fields.iter().all(|(name, value)| is_default(value, at(at(schema, "properties"), name)))
        }
        value => schema.get("default") == Some(value),
    }
}
