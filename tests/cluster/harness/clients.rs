//! Two long-lived clients with etcd's Go library, and the planned changes that they are not to
//! notice.

use std::process::Command;
use std::time::Duration;

use serde_json::{Value, json};

use super::{Bed, Etcd, IMAGE_3_6, Namespace, Output, eventually};
pub use notes::Notes;

#[path = "../../support/notes.rs"]
mod notes;

const IMAGE: &str = "docker.io/local/client:1";
const IN_THE_END: Duration = Duration::from_mins(20);

/// The pod `clients`. Its first client uses the Service, and its second the members' names.
pub struct Clients {
    address: String,
}

impl Clients {
    /// Builds their image, and loads it into the nodes.
    pub fn load(bed: &Bed) {
        let folder = tempfile::tempdir().unwrap();
        let script = format!(
            r#"CGO_ENABLED=0 go -C client build -o "$0/client" . && lib/image "$0/image.tar" {IMAGE} --entrypoint /client "$0/client:/client""#
        );
        let mut command = Command::new("sh");
        Output::run(
            command
                .args(["-c", &script])
                .arg(folder.path())
                .current_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/cluster")),
            "",
        )
        .ok();
        bed.load(&folder.path().join("image.tar"));
    }

    pub fn start(shop: &Namespace<'_>, etcd: &str, scheme: &str, members: u32) -> Self {
        let url = |host: String| format!("{scheme}://{host}.{}.svc:2379", shop.name);
        let names: Vec<String> =
            (0..members).map(|ordinal| url(format!("{etcd}-{ordinal}.{etcd}-peer"))).collect();
        let container = json!({
            "name": "clients",
            "image": IMAGE,
            "args": [url(format!("{etcd}-client")), names.join(",")],
            "env": [{"name": "GRPC_GO_LOG_SEVERITY_LEVEL", "value": "warning"}],
            "resources": {"requests": {"cpu": "100m"}},
            "volumeMounts": [{"name": "binding", "mountPath": "/etcd"}],
        });

        let volume = json!({
            "name": "binding",
            "secret": {"secretName": format!("{etcd}-binding"), "optional": true}
        });
        let spec =
            json!({"restartPolicy": "Never", "containers": [container], "volumes": [volume]});
        shop.apply(
            &json!({
                "apiVersion": "v1",
                "kind": "Pod",
                "metadata": {"name": "clients"},
                "spec": spec
            })
            .to_string(),
        );
        shop.ready("pod/clients");

        let clients = Self {
            address: shop
                .kubectl(&["get", "pod/clients", "--output=jsonpath={.status.podIP}"])
                .ok(),
        };
        clients.until_served();
        clients
    }

    fn get(&self, path: &str) -> Output {
        let url = format!("http://{}:8080/{path}", self.address);
        Output::run(
            Command::new("curl").args([
                "-sS",
                "--fail",
                "--max-time",
                "900",
                "--noproxy",
                "*",
                &url,
            ]),
            "",
        )
    }

    fn until_served(&self) {
        eventually(Duration::from_mins(2), "the clients write", || {
            self.get("notes").attempt()?;
            std::thread::sleep(Duration::from_secs(1));
            let notes = self.take_notes();
            if notes.iter().all(|it| it.answered > 0 && it.failed.is_empty() && it.pause < 1.0) {
                Ok(())
            } else {
                Err(format!("{notes:?}"))
            }
        });
    }

    /// Returns what each has noticed since the last call.
    pub fn take_notes(&self) -> [Notes; 2] {
        serde_json::from_str(&self.get("notes").ok()).unwrap()
    }

    /// Fills the database, and frees a third of it.
    pub fn fragment(&self, etcd: &Etcd<'_>, megabytes: u32) {
        self.get(&format!("fill/{megabytes}")).ok();
        operate(etcd, "compact");
        eventually(IN_THE_END, "the space is free", || {
            (0..3).map(|ordinal| etcd.endpoint_status(ordinal)).all(|status| {
                status["dbSizeInUse"].as_f64().unwrap() < 0.75 * status["dbSize"].as_f64().unwrap()
            })
        });
        self.until_served();
    }
}

/// Returns a spec with room for a gigabyte, whose members get their share of a busy machine.
pub fn roomy(mut spec: Value) -> Value {
    json_patch::merge(
        &mut spec,
        &json!({
            "storageCapacity": "16Gi",
            "etcd": {"quota": "4Gi", "resources": {"requests": {"cpu": "100m"}}}
        }),
    );
    spec
}

/// Waits until the spec is carried out, and evictions are allowed again.
pub fn until_at_rest(etcd: &Etcd<'_>) {
    let api = etcd.shop.bed.api();
    let budget =
        format!("/apis/policy/v1/namespaces/{}/poddisruptionbudgets/{}", etcd.shop.name, etcd.name);
    eventually(IN_THE_END, "the cluster is at rest", || {
        std::thread::sleep(Duration::from_secs(1));
        let object = etcd.object();
        let status = &object["status"];
        let is_done = status["observedGeneration"] == object["metadata"]["generation"]
            && status["ready"] == true
            && status["phase"] == "Running"
            && api.get(&budget).body["status"]["disruptionsAllowed"].as_u64() > Some(0);
        if is_done { Ok(()) } else { Err(status.to_string()) }
    });
}

fn operate(etcd: &Etcd<'_>, kind: &str) {
    Output::run(&mut etcd.program(&[kind, &etcd.name, "--namespace", &etcd.shop.name]), "").ok();
}

/// Evicts each pod as soon as the budget allows it, as an upgrade of all nodes does.
fn drain(etcd: &Etcd<'_>) {
    let api = etcd.shop.bed.api();
    for ordinal in 0..3 {
        let (pod, uid) = (etcd.pod_name(ordinal), etcd.pod_uid(ordinal));
        let path = format!("/api/v1/namespaces/{}/pods/{pod}/eviction", etcd.shop.name);
        let eviction =
            json!({"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": pod}});
        eventually(IN_THE_END, "the eviction is admitted", || api.post(&path, &eviction).is_ok());
        eventually(IN_THE_END, "the pod is gone", || etcd.pod_uid(ordinal) != uid);
    }
}

/// Carries out a planned change, and waits for its end.
pub fn maintain(etcd: &Etcd<'_>, change: &str) {
    match change {
        "scale-in" => etcd.change(&json!({"replicas": 3})),
        "upgrade" => etcd.change(&json!({"etcd": {"image": IMAGE_3_6}})),
        "settings" => etcd.change(&json!({"etcd": {"snapshotCount": 20_000}})),
        "volumes" => etcd.change(&json!({"replaceVolumes": true, "storageCapacity": "15Gi"})),
        "drain" => drain(etcd),
        operation => operate(etcd, operation),
    }
    until_at_rest(etcd);
}
