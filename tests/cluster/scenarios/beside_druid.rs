//! Runs next to etcd-druid, with its resource definition, its examples and the writes of its
//! controller. Of etcd-warden, only the admission server runs.

use std::fs;
use std::time::Duration;

use serde_json::{Value, json};

use crate::harness::api::{Answer, Api, Content, ETCDS};
use crate::harness::installed::{manifests, with_image};
use crate::harness::{Installed, Options, druid, eventually};

/// How often the controller writes in this scenario. A real one writes every 15 s.
const ROUNDS: usize = 20;

const CONTROLLER: &str = "system:serviceaccount:druid-system:etcd-druid";
const FINALIZER: &str = "druid.gardener.cloud/etcd-druid";

#[test]
#[ignore = "needs a test bed and etcd-druid's files: tests/run druid"]
fn etcd_druid_s_examples_are_accepted_and_its_controller_is_let_write() {
    let bed = with_image(&Options::default());
    let installed = Installed::on(bed, &manifests("next-to-druid"));
    for release in druid::oldest_and_newest() {
        // Too large for the annotation that client-side apply writes.
        let apply = ["apply", "--server-side", "--filename=-"];
        installed.bed.kubectl_with(&apply, &release.crd_text()).ok();
        installed.apply_again();
        installed.validates();
        run_examples(&installed);
        protect_source(&installed);
    }
}

/// The server learns of a join in another namespace from its watch.
fn protect_source(installed: &Installed) {
    let shop = installed.namespace();
    let blog = installed.namespace();
    let url = format!("http://old-0.old-peer.{}.svc:2380", shop.name);
    let members = json!([{"name": "old-0", "peerUrls": [url]}]);
    let source = json!({"members": members, "clientEndpoints": ["http://192.0.2.1:2379"]});
    for (namespace, name, config) in
        [(&shop, "old", json!({})), (&blog, "new", json!({"bootstrapWithExistingCluster": source}))]
    {
        let spec = json!({"replicas": 1, "labels": {}, "etcd": config, "backup": {}});
        let etcd = json!({"apiVersion": "druid.gardener.cloud/v1alpha1", "kind": "Etcd",
            "metadata": {"name": name}, "spec": spec});
        namespace.apply(&etcd.to_string());
    }

    let until_deletion = |what: &str, is_expected: fn(&Result<String, String>) -> bool| {
        eventually(Duration::from_mins(1), what, || {
            let answer = shop.kubectl(&["delete", "etcd", "old", "--dry-run=server"]).attempt();
            if is_expected(&answer) { Ok(()) } else { Err(format!("{answer:?}")) }
        });
    };
    let write_status = |status: Value| {
        let patch = json!({"status": status}).to_string();
        let command =
            ["patch", "etcd", "new", "--subresource=status", "--type=merge", "-p", &patch];
        blog.kubectl(&command).ok();
    };

    until_deletion("a spec doesn't hold the source", Result::is_ok);
    let record = json!({"joinedAt": "2027-01-09T16:02:54Z", "members": members});
    write_status(json!({"bootstrapWithExistingCluster": record}));
    until_deletion("the source is protected", |answer| {
        answer.as_ref().is_err_and(|error| error.contains("[joined-delete]"))
    });

    blog.kubectl(&["annotate", "etcd", "new", "etcd-warden.dev/sources-removed=true"]).ok();
    until_deletion("the source is free", Result::is_ok);
}

fn run_examples(installed: &Installed) {
    let examples = druid::examples();
    let shop = installed.namespace();
    let applied = shop.kubectl(&["apply", "--filename", examples.to_str().unwrap()]).ok();
    assert_eq!(applied.lines().count(), fs::read_dir(examples).unwrap().count(), "{applied}");
    let stored: Value =
        serde_json::from_str(&shop.kubectl(&["get", "etcds", "--output=json"]).ok()).unwrap();
    let api = installed.bed.api();
    for etcd in stored["items"].as_array().unwrap() {
        let path = format!(
            "{ETCDS}/v1alpha1/namespaces/{}/etcds/{}",
            shop.name,
            etcd["metadata"]["name"].as_str().unwrap()
        );
        let controller = Controller { api: &api, path };
        controller.reconcile();

        // The server rejects a controller's write that breaks a rule, like any other client's.
        let shrunk = controller.patch("", &json!({"spec": {"replicas": -1}}));
        assert!(!shrunk.is_ok(), "{shrunk:?}");
        controller.finalize();
    }
    assert_eq!(shop.kubectl(&["get", "etcds", "--output=name"]).ok(), "");
}

/// Writes as etcd-druid's controller does.
struct Controller<'a> {
    api: &'a Api,
    path: String,
}

impl Controller<'_> {
    fn send(&self, method: &str, suffix: &str, body: Option<(&Value, Content)>) -> Answer {
        let user = json!({"username": CONTROLLER, "groups": ["system:masters"]});
        self.api.request(method, &format!("{}{suffix}", self.path), body, &user)
    }

    fn patch(&self, subresource: &str, patch: &Value) -> Answer {
        self.send(
            "PATCH",
            &format!("{subresource}?fieldManager=etcd-druid"),
            Some((patch, Content::MergePatch)),
        )
    }

    fn apply(&self, subresource: &str, object: &Value) -> Answer {
        let suffix = format!("{subresource}?fieldManager=etcd-druid&force=true");
        self.send("PATCH", &suffix, Some((object, Content::Apply)))
    }

    /// Writes its finalizer, its annotations, and the status by merge patch and by apply, again and
    /// again.
    fn reconcile(&self) {
        self.patch("", &json!({"metadata": {"finalizers": [FINALIZER]}})).ok();
        for round in 0..ROUNDS {
            let status = status(round);
            self.patch("/status", &json!({"status": status})).ok();
            let object = json!({"apiVersion": "druid.gardener.cloud/v1alpha1", "kind": "Etcd",
                "metadata": {"name": self.path.rsplit('/').next()}, "status": status});
            self.apply("/status", &object).ok();

            let operation = json!({
                "metadata": {"annotations": {"druid.gardener.cloud/operation": round.to_string()}}
            });
            self.patch("", &operation).ok();
        }

        let stored = self.send("GET", "", None).ok();
        assert_eq!(stored["status"]["observedGeneration"], json!(ROUNDS - 1));
        assert_eq!(stored["metadata"]["finalizers"], json!([FINALIZER]));
    }

    fn finalize(&self) {
        self.send("DELETE", "", None).ok();
        self.patch("/status", &json!({"status": status(0)})).ok();
        self.patch("", &json!({"metadata": {"finalizers": null}})).ok();
    }
}

fn status(round: usize) -> Value {
    let condition = |kind: &str| {
        json!({"type": kind, "status": "True", "reason": "Round", "message": format!("round {round}"),
            "lastTransitionTime": "2026-01-01T00:00:00Z", "lastUpdateTime": "2026-01-01T00:00:00Z"})
    };
    json!({
        "observedGeneration": round,
        "replicas": 3,
        "currentReplicas": 3,
        "readyReplicas": 3,
        "ready": true,
        "conditions": [condition("Ready"), condition("AllMembersReady"), condition("BackupReady")],
        "members": [{"name": "etcd-0", "id": "1", "role": "Leader", "status": "Ready", "reason": "LeaseSucceeded",
            "lastTransitionTime": "2026-01-01T00:00:00Z"}],
    })
}
