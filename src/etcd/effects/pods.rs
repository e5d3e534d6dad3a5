//! The fields that the members' pods depend on.

use serde::Deserialize as _;
use serde_json::{Map, Value, json};

use super::{Cluster, place, quantity};
use crate::etcd::backup_place::StoreType;
use crate::etcd::checks::{Duration, Quantity};
use crate::etcd::extras::{malformed_volume, reserved_mount, reserved_variable};
use crate::etcd::raw::{at, items_of};
use crate::etcd::settings::text;
use crate::etcd::{CLIENT_PORT, OwnedHealthCheck, PEER_PORT, READINESS_PORT};

/// A field, and a function that returns the same for all its values that give the same pods.
type Row = (&'static str, fn(&Value) -> Value);

const RESOURCES: &str = "spec.etcd.resources";
const BACKUP_RESOURCES: &str = "spec.backup.resources";

const OF_MEMBERS: &[Row] = &[
    ("spec.labels", labels),
    ("spec.annotations", |annotations| or(annotations, json!({}))),
    ("spec.priorityClassName", Value::clone),
    ("spec.runAsRoot", Value::clone),
    ("spec.schedulingConstraints.affinity", Value::clone),
    ("spec.serviceAccountName", |name| or(name, "")),
    ("spec.imagePullSecrets", |list| or(list, json!([]))),
    ("spec.volumes", |list| without(list, malformed_volume)),
    ("spec.etcd.env", |list| without(list, reserved_variable)),
    ("spec.etcd.volumeMounts", |list| without(list, reserved_mount)),
    ("spec.schedulingConstraints.nodeSelector", |labels| or(labels, json!({}))),
    ("spec.schedulingConstraints.tolerations", |list| or(list, json!([]))),
    ("spec.schedulingConstraints.topologySpreadConstraints", |list| or(list, json!([]))),
    ("spec.sharedConfig.autoCompactionMode", |mode| or(mode, "periodic")),
    ("spec.sharedConfig.autoCompactionRetention", |retention| or(retention, "30m")),
    ("spec.etcd.image", Value::clone),
    ("spec.etcd.quota", |quota| json!(quantity(quota).and_then(Quantity::rounded_up))),
    ("spec.etcd.snapshotCount", Value::clone),
    ("spec.etcd.settings", |all| {
        all.as_object().into_iter().flatten().filter_map(|(name, value)| Some((name, text(value)?))).collect()
    }),
    ("spec.healthCheck", |check| json!(OwnedHealthCheck::deserialize(check).unwrap_or_default())),
    ("spec.etcd.metrics", Value::clone),
    ("spec.etcd.enableGRPCGateway", Value::clone),
    ("spec.etcd.backendBboltFreelistType", Value::clone),
    ("spec.etcd.clientPort", |port| or(port, CLIENT_PORT)),
    ("spec.etcd.wrapperPort", |port| or(port, READINESS_PORT)),
    // The init container has the same kinds of limits.
    (RESOURCES, |resources| {
        let limits = at(resources, "limits").as_object().into_iter().flatten().map(|(name, _)| name.as_str());
        json!([sizes(resources, false), limits.collect::<Value>()])
    }),
];

const OF_BACKUPS: &[Row] = &[
    ("spec.backup.deltaSnapshotPeriod", Value::clone),
    ("spec.backup.fullSnapshotSchedule", Value::clone),
    ("spec.backup.garbageCollectionPolicy", Value::clone),
    ("spec.backup.deltaSnapshotRetentionPeriod", |period| or(period, "48h")),
    ("spec.backup.garbageCollectionPeriod", |period| {
        period.as_str().and_then(Duration::read).is_some_and(Duration::is_zero).into()
    }),
    ("spec.backup.env", |list| without(list, reserved_variable)),
    ("spec.backup.volumeMounts", |list| without(list, reserved_mount)),
    (BACKUP_RESOURCES, |resources| sizes(resources, false)),
];

/// Returns the fields for which pods restart, and those for which they are only resized.
pub(super) fn changes(
    old: &Value,
    new: &Value,
    cluster: &Cluster<'_>,
) -> (Vec<&'static str>, Vec<&'static str>) {
    let differs = |(field, read): &Row| read(at(old, field)) != read(at(new, field));
    let stores = [old, new].map(|object| place(object, cluster).map(|(kind, _)| store(kind, object)));
    let has_backups = stores.iter().all(Option::is_some);
    let keeps_a_number =
        [old, new].map(|object| at(object, "spec.backup.garbageCollectionPolicy") == "LimitBased");
    let sometimes: [(Row, bool); 2] = [
        (("spec.etcd.serverPort", |port| or(port, PEER_PORT)), !cluster.has_members),
        (("spec.backup.maxBackupsLimitBasedGC", Value::clone), has_backups && keeps_a_number == [true; 2]),
    ];
    let rows = OF_MEMBERS.iter().chain(OF_BACKUPS.iter().filter(|_| has_backups));
    let rows = rows.chain(sometimes.iter().filter(|(_, counts)| *counts).map(|(row, _)| row));
    let mut restart: Vec<&str> = rows.filter(|row| differs(row)).map(|(field, _)| *field).collect();
    let peers = [old, new].map(peer_tls);
    let keeps_peers = cluster.has_members && cluster.is_shared && peers[0].is_null() != peers[1].is_null();
    for (own, is_changed) in [
        ("spec.etcd.clientUrlTls", client_tls(old) != client_tls(new)),
        ("spec.etcd.peerUrlTls", peers[0] != peers[1] && !keeps_peers),
        ("spec.etcd.authSecretRef", password(old) != password(new)),
    ] {
        let field = if at(old, own) == at(new, own) { "spec.security" } else { own };
        if is_changed && !restart.contains(&field) {
            restart.push(field);
        }
    }
    restart.extend((stores[0] != stores[1]).then_some("spec.backup.store"));
    let resizable = [RESOURCES].into_iter().chain(has_backups.then_some(BACKUP_RESOURCES));
    let resize =
        resizable.filter(|field| restart.is_empty() && differs(&(field, |all| sizes(all, true)))).collect();
    (restart, resize)
}

fn or(value: &Value, default: impl Into<Value>) -> Value {
    if value.is_null() { default.into() } else { value.clone() }
}

fn without(list: &Value, reserved: fn(&Value) -> Option<String>) -> Value {
    items_of(list).iter().filter(|entry| reserved(entry).is_none()).cloned().collect()
}

/// Returns the labels without those that the controller sets itself.
fn labels(labels: &Value) -> Value {
    let is_own = |key: &str| {
        matches!(
            key.strip_prefix("app.kubernetes.io/"),
            Some("managed-by" | "part-of" | "component" | "name")
        )
    };
    let all = labels.as_object().into_iter().flatten();
    all.filter(|(key, _)| !is_own(key)).map(|(key, value)| (key, value.clone())).collect()
}

/// Returns what the pods have for TLS between peers, or null.
pub(super) fn peer_tls(object: &Value) -> Value {
    tls(object, ["peerUrlTls", "/skipClientSANVerification", "peerAutoTLS", "peerIssuerRef"])
}

fn client_tls(object: &Value) -> Value {
    let tls = tls(object, ["clientUrlTls", "/clientTLSSecretRef/name", "clientAutoTLS", "issuerRef"]);
    if tls.is_null() { tls } else { json!([tls, at(object, "spec.security.plainClients") == true]) }
}

/// Returns the user's Secrets of a port with one further value of their block, or else where its certificates come from.
fn tls(object: &Value, [own, further, automatic, issuer]: [&str; 4]) -> Value {
    let (own, security) = (at(at(object, "spec.etcd"), own), at(object, "spec.security"));
    if !own.is_null() {
        let further = own.pointer(further).unwrap_or(&Value::Bool(false));
        json!([
            at(own, "tlsCASecretRef.name"),
            or(at(own, "tlsCASecretRef.dataKey"), "ca.crt"),
            at(own, "serverTLSSecretRef.name"),
            further
        ])
    } else if at(security, automatic) == true {
        "automatic".into()
    } else if at(security, "tls").is_null() {
        Value::Null
    } else if at(at(security, "tls"), issuer).is_null() {
        json!([at(security, "tls.caSecretName")])
    } else {
        "cert-manager".into()
    }
}

/// Returns where the password of root is, or null.
fn password(object: &Value) -> Value {
    let (secret, wanted) =
        (at(object, "spec.etcd.authSecretRef.name"), at(object, "spec.security.authentication"));
    if secret.is_null() && wanted.is_null() {
        Value::Null
    } else {
        json!([secret, or(at(wanted, "passwordKey"), "password")])
    }
}

/// Returns the settings of the store that the backup container gets.
fn store(kind: StoreType, object: &Value) -> (StoreType, Value) {
    let store = at(object, "spec.backup.store");
    let prefix = store["prefix"].as_str().unwrap_or_default();
    let prefix = if kind == StoreType::Local { prefix.trim_matches('/') } else { prefix };
    (kind, json!([store["container"], prefix, store["endpointOverride"], at(store, "secretRef.name")]))
}

/// Returns the requests and limits that can change in a running pod, or all others.
fn sizes(resources: &Value, resizable: bool) -> Value {
    let resources = or(resources, json!({"requests": {"cpu": "50m", "memory": "128Mi"}}));
    let mut found = Map::new();
    for kind in ["requests", "limits"] {
        let all = at(&resources, kind).as_object().into_iter().flatten();
        for (name, size) in all.filter(|(name, _)| matches!(name.as_str(), "cpu" | "memory") == resizable) {
            found.insert(
                format!("{kind}.{name}"),
                size.as_str().map_or_else(|| size.to_string(), str::to_owned).into(),
            );
        }
    }
    found.into()
}
