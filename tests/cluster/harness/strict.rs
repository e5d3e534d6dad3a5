//! A strict namespace: a `LimitRange`, a `ResourceQuota` without room for one more member's pod,
//! and a mutating webhook. With `ETCD_WARDEN_STRICT=1`, each scenario on an installation has one.

use std::sync::mpsc::{RecvTimeoutError, Sender, channel};
use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine};
use serde_json::{Value, json};

use super::{IMAGE_3_6, Namespace, Webhook, eventually};

/// A resource of which only the injected sidecar requests one.
const SLOT: &str = "example.com/slot";

/// Dropping it ends the webhook, and the upkeep of the quota.
pub struct Strict {
    _webhook: Webhook,
    _quota: Sender<()>,
}

impl Strict {
    pub fn on(shop: &Namespace<'_>) -> Self {
        let api = shop.bed.api();
        for node in api.get("/api/v1/nodes").ok()["items"].as_array().unwrap() {
            let path =
                format!("/api/v1/nodes/{}/status", node["metadata"]["name"].as_str().unwrap());
            api.merge(
                &path,
                &json!({"status": {"capacity": {SLOT: "99"}, "allocatable": {SLOT: "99"}}}),
            )
            .ok();
        }

        let defaults = json!({
            "type": "Container",
            "default": {"cpu": "2", "memory": "900Mi"},
            "defaultRequest": {"cpu": "1m", "memory": "1Mi"}
        });
        let quota = |members: u64| {
            json!({
                "hard": {format!("requests.{SLOT}"): members, "limits.memory": "64Gi"}
            })
        };
        for (kind, spec) in
            [("LimitRange", json!({"limits": [defaults]})), ("ResourceQuota", quota(0))]
        {
            shop.apply(
                &json!({
                    "apiVersion": "v1",
                    "kind": kind,
                    "metadata": {"name": "strict"},
                    "spec": spec
                })
                .to_string(),
            );
        }

        let (webhook, (sender, end), name) = (serve(shop), channel(), shop.name.clone());
        std::thread::spawn(move || {
            while end.recv_timeout(Duration::from_millis(500)) == Err(RecvTimeoutError::Timeout) {
                let sum = |group: &str, resource: &str| {
                    let all = api.get(&format!("/apis/{group}/namespaces/{name}/{resource}")).body;
                    all["items"]
                        .as_array()
                        .into_iter()
                        .flatten()
                        .filter_map(|it| it["spec"]["replicas"].as_u64())
                        .sum::<u64>()
                };

                let members = sum("apps/v1", "statefulsets")
                    .max(sum("druid.gardener.cloud/v1alpha1", "etcds"));
                api.merge(
                    &format!("/api/v1/namespaces/{name}/resourcequotas/strict"),
                    &json!({"spec": quota(members)}),
                );
            }
        });
        eventually(Duration::from_secs(30), "the sidecar exceeds the quota", || {
            let pod = [
                "run",
                "probe",
                "--image=any",
                "--labels=app.kubernetes.io/component=etcd-statefulset",
                "--dry-run=server",
            ];
            let stderr = shop.kubectl(&pod).stderr;
            if stderr.contains("exceeded quota") { Ok(()) } else { Err(stderr) }
        });
        Self { _webhook: webhook, _quota: sender }
    }
}

fn serve(shop: &Namespace<'_>) -> Webhook {
    let rules = json!([
        {"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["pods"]},
        {
            "apiGroups": ["apps"],
            "apiVersions": ["v1"],
            "operations": ["CREATE", "UPDATE"],
            "resources": ["statefulsets"]
        },
    ]);
    Webhook::mutating(shop, &rules, mutate)
}

/// Gives a pod a sidecar, and a StatefulSet other images and a higher request.
fn mutate(request: &Value) -> Value {
    let mut spec = request["object"]["spec"].clone();
    if request["kind"]["kind"] == "Pod" {
        let sidecar = json!({
            "name": "sidecar",
            "image": IMAGE_3_6,
            "restartPolicy": "Always",
            "resources": {"limits": {SLOT: "1"}},
            "command": ["sh", "-c", "trap exit TERM; sleep 86400 & wait"],
        });
        spec["initContainers"] = spec["initContainers"]
            .as_array()
            .into_iter()
            .flatten()
            .cloned()
            .chain([sidecar])
            .collect();
    } else {
        let text = spec
            .to_string()
            .replace(r#""image":"docker.io/"#, r#""image":""#)
            .replace(r#""cpu":"1m""#, r#""cpu":"2m""#);
        spec = serde_json::from_str(&text).unwrap();
    }

    let patch = BASE64_STANDARD
        .encode(json!([{"op": "replace", "path": "/spec", "value": spec}]).to_string());
    json!({"allowed": true, "patchType": "JSONPatch", "patch": patch})
}
