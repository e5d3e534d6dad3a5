//! Whether the change of a field that declares a restart gives other pods.

use serde_json::{Map, Value, json};

use super::backups::{self, DEFAULT_RETENTION, LIMIT, PERIOD, POLICY, RETENTION, STORE};
use super::is_guaranteed;
use super::{Cluster, Edit, Effect, Effects, SERVER_PORT, access, changes_peer_port, declared, quantity};
use crate::etcd::checks::Quantity;
use crate::etcd::extras::{malformed_volume, reserved_mount, reserved_variable};
use crate::etcd::json::fields::is_within;
use crate::etcd::json::raw::{at, items_of};
use crate::etcd::settings::text;
use crate::etcd::{CLIENT_PORT, READINESS_PORT};

const RESOURCES: &str = "spec.etcd.resources";
const BACKUP_RESOURCES: &str = "spec.backup.resources";

/// Finds the fields for which pods restart, and those for which they are resized.
pub(super) fn find(edit: &Edit<'_>, cluster: &Cluster<'_>, effects: &mut Effects) {
    let has_backups = edit.specs.iter().all(|spec| backups::store(spec, cluster).is_some());
    let restarting = declared().iter().filter(|field| field.effects.contains(&Effect::Restart));
    for field in restarting.map(|field| field.path.as_str()).filter(|field| edit.touches(field)) {
        // The other modules decide about the fields that depend on each other.
        let is_elsewhere = access::FIELDS.iter().chain(&[STORE]).any(|block| is_within(field, block));
        let is_unused = is_within(field, "spec.backup") && !has_backups
            || field == LIMIT && edit.values(POLICY).iter().any(|policy| policy != "LimitBased");
        if is_elsewhere || is_unused {
            continue;
        }
        if edit.change(field, |value| in_pods(field, value)).is_some() {
            effects.add_restart(field);
        } else if [RESOURCES, BACKUP_RESOURCES].contains(&field)
            && edit.change(field, |all| sizes(all, true)).is_some()
        {
            effects.resize.push(field);
        }
    }
    for field in ["spec.autoscaling.compute", "spec.autoscaling.storage.maxQuota"] {
        if edit.change(field, Value::clone).is_some() && !edit.replicas().contains(&0) {
            effects.add(
                Effect::Autoscaling,
                field,
                format!("the members may be resized or restart one at a time ({field} changed)"),
            );
        }
    }
    if !cluster.has_members && changes_peer_port(edit) {
        effects.add_restart(SERVER_PORT);
    }
}

/// Returns the same for all values of a field that give the same pods.
fn in_pods(field: &str, value: &Value) -> Value {
    match field {
        "spec.labels" => labels(value),
        "spec.volumes" => without(value, malformed_volume),
        "spec.etcd.env" | "spec.backup.env" => without(value, reserved_variable),
        "spec.etcd.volumeMounts" | "spec.backup.volumeMounts" => without(value, reserved_mount),
        "spec.priorityClassName" | "spec.schedulingConstraints.affinity" => value.clone(),
        "spec.sharedConfig.autoCompactionMode" => or(value, "periodic"),
        "spec.sharedConfig.autoCompactionRetention" => or(value, "30m"),
        "spec.etcd.quota" => json!(quantity(value).and_then(Quantity::rounded_up)),
        "spec.etcd.settings" => value
            .as_object()
            .into_iter()
            .flatten()
            .filter_map(|(name, value)| Some((name, text(value)?)))
            .collect(),
        "spec.etcd.clientPort" => or(value, CLIENT_PORT),
        "spec.etcd.wrapperPort" => or(value, READINESS_PORT),
        RETENTION => or(value, DEFAULT_RETENTION),
        PERIOD => backups::keeps_all(value).into(),
        BACKUP_RESOURCES => sizes(value, false),
        // The init container has the same kinds of limits, and the same class.
        RESOURCES => {
            let limits = at(value, "limits").as_object().into_iter().flatten().map(|(name, _)| name.as_str());
            json!([sizes(value, false), limits.collect::<Value>(), is_guaranteed(value)])
        }
        _ if [json!(false), json!(""), json!([]), json!({})].contains(value) => Value::Null,
        _ => value.clone(),
    }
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
