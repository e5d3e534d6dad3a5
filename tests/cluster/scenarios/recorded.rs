//! Each rejected request is in the audit log once, whether the CRD or the webhook rejects it.

use std::time::Duration;

use serde_json::{Value, json};

use crate::harness::{Installed, Output, eventually};
use crate::support::process;

fn etcd(name: &str, change: &Value) -> String {
    let mut etcd = json!({"apiVersion": "druid.gardener.cloud/v1alpha1", "kind": "Etcd",
    "metadata": {"name": name, "annotations": {"etcd-warden.dev/deletion-protection": "true"}},
    "spec": {
        "replicas": 7,
        "labels": {"app": "main"},
        "storageClass": "fast",
        "etcd": {},
        "backup": {}
    }});
    json_patch::merge(&mut etcd, change);
    etcd.to_string()
}

#[test]
#[ignore = "needs a test bed and the image: tests/run scenarios"]
fn fifty_rejected_requests_give_fifty_records() {
    let installed = Installed::shared();
    let shop = installed.namespace();
    let names: Vec<String> = (1..=5).map(|number| format!("main-{number}")).collect();
    let joined = json!({"status": {"bootstrapWithExistingCluster": {"joinedAt": "2026-11-02T09:00:00Z",
        "members": [{"name": "old", "peerUrls": ["http://old.example:2380"]}]}}});

    for name in &names {
        shop.kubectl_with(&["apply", "--filename=-"], &etcd(name, &json!({}))).ok();
        shop.kubectl(&[
            "patch",
            "etcd",
            name,
            "--subresource=status",
            "--type=merge",
            "--patch",
            &joined.to_string(),
        ])
        .ok();
    }

    for (name, number) in names.iter().zip(1..) {
        let class = json!({"spec": {"storageClass": format!("slow-{number}")}});
        let port = json!({"spec": {"etcd": {"clientPort": 70_000 + number}}});
        let annotation =
            json!({"metadata": {"annotations": {"etcd-warden.dev/restor": "latest"}}}).to_string();
        let quota = json!([{"op": "add", "path": "/spec/etcd/quota", "value": number}]).to_string();

        let record = json!({
            "status": {"bootstrapWithExistingCluster": {"joinedAt": "2026-12-01T00:00:00Z"}}
        })
        .to_string();
        for (arguments, input) in [
            (&["create", "--filename=-"][..], etcd(&format!("new-{number}"), &port)),
            (
                &["create", "--filename=-"],
                etcd(&format!("typed-{number}"), &json!({"spec": {"replicas": "three"}})),
            ),
            (&["apply", "--filename=-"], etcd(name, &class)),
            (
                &[
                    "apply",
                    "--filename=-",
                    "--server-side",
                    "--force-conflicts",
                    "--field-manager=flux",
                ],
                etcd(name, &port),
            ),
            (&["replace", "--filename=-", "--dry-run=server"], etcd(name, &class)),
            (&["patch", "etcd", name, "--type=merge", "--patch", &annotation], String::new()),
            (&["patch", "etcd", name, "--type=json", "--patch", &quota], String::new()),
            (
                &[
                    "patch",
                    "etcd",
                    name,
                    "--subresource=status",
                    "--type=merge",
                    "--patch",
                    &record,
                ],
                String::new(),
            ),
            (&["scale", "etcd", name, &format!("--replicas={number}")], String::new()),
            (&["delete", "etcd", name], String::new()),
        ] {
            shop.kubectl_with(arguments, &input).rejected();
        }
    }

    let directory = tempfile::tempdir().unwrap();
    let summary = eventually(Duration::from_secs(20), "the log has fifty requests", || {
        let mut command = process::command(directory.path());
        command.args(["audit", "summary", "--output=json", "--namespace", &shop.name, "-"]);
        let summary: Value =
            serde_json::from_str(&Output::run(&mut command, &installed.logs()).attempt()?).unwrap();
        if summary["records"] == 50 { Ok(summary) } else { Err(summary.to_string()) }
    });

    assert_eq!(summary["decisions"], json!({"rejected": 50}));
    let free = json!({"metadata": {"annotations": {"etcd-warden.dev/deletion-protection": "false",
        "etcd-warden.dev/allow-quorum-loss": "true"}}});

    for name in &names {
        shop.kubectl(&["patch", "etcd", name, "--type=merge", "--patch", &free.to_string()]).ok();
    }
}
