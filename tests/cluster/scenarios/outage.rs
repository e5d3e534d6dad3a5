//! What happens without a server: what the API server rejects, what continues to work, and the way
//! out.

use std::time::Duration;

use serde_json::{Value, json};

use crate::harness::{Installed, Load, Namespace, Output, eventually, fixture};

const SOON: Duration = Duration::from_secs(30);

const REGISTRATION: &str = "validatingwebhookconfiguration";

/// The rule by which the structural definition rejects a change. The message is the definition's
/// own.
const STORAGE_CLASS: &str = "[storage-class-immutable]";

#[test]
#[ignore = "needs a test bed and the image: tests/run rollouts"]
fn nothing_is_written_unjudged_and_nothing_else_waits() {
    let installed = Installed::start();
    let shop = installed.namespace();
    etcds(&shop);
    crashes_in_the_middle_of_reviews(&installed);

    installed.kubectl(&["scale", "deployment/etcd-warden", "--replicas=0"]).ok();
    eventually(Duration::from_mins(1), "no server is left", || installed.pods().is_empty());
    what_would_be_validated_is_rejected(&shop);
    what_needs_no_validate_passes(&shop);
    the_rest_of_the_cluster_goes_on(&installed, &shop);
    the_way_out(&installed, &shop);
}

fn etcds(shop: &Namespace<'_>) {
    for name in ["alone", "joined"] {
        let mut etcd = fixture("bootstrap-members/accepted-one-member.json");
        etcd["metadata"]["name"] = json!(name);
        etcd["spec"]["storageClass"] = json!("fast");
        if name == "alone" {
            etcd["spec"]["etcd"].as_object_mut().unwrap().remove("bootstrapWithExistingCluster");
        }
        shop.apply(&etcd.to_string());
    }

    let members = json!([{"name": "infra0", "peerUrls": ["http://10.20.0.11:2380"]}]);
    let record = json!({"members": members, "joinedAt": "2026-01-01T00:00:00Z"});
    status(shop, "joined", &json!({"bootstrapWithExistingCluster": record})).ok();
}

fn status(shop: &Namespace<'_>, etcd: &str, status: &Value) -> Output {
    let patch = json!({"status": status}).to_string();
    shop.kubectl(&[
        "patch",
        "etcd",
        etcd,
        "--subresource=status",
        "--type=merge",
        "--patch",
        &patch,
    ])
}

fn spec(shop: &Namespace<'_>, etcd: &str, spec: &Value) -> Output {
    let patch = json!({"spec": spec}).to_string();
    shop.kubectl(&["patch", "etcd", etcd, "--type=merge", "--patch", &patch])
}

/// SIGKILL also closes the connections, and the API server doesn't repeat a review. The error of a
/// failed write must name the webhook, and no write may pass without validation.
fn crashes_in_the_middle_of_reviews(installed: &Installed) {
    let loaded = installed.namespace();
    let load = Load::on(&loaded);
    for pod in &installed.pods() {
        let kill = ["task", "kill", "--signal", "SIGKILL", &installed.container(pod)];
        installed.bed.containerd(&kill).ok();
        let status = "--output=jsonpath={.status.containerStatuses[0].restartCount} \
                      {.status.containerStatuses[0].ready}";
        eventually(SOON, "the container was started again", || {
            let state = installed.kubectl(&["get", "pod", pod, status]).ok();
            if state == "1 true" { Ok(()) } else { Err(state) }
        });
    }

    let report = load.ended().said("each server killed with SIGKILL");
    for (_, error) in &report.failed {
        assert!(error.contains("failed calling webhook"), "{error}");
    }

    // Only requests to the killed server fail, until its node notices its end. That is no outage.
    assert!(report.failed.len() * 4 < report.created, "{report}");
}

/// Checks that the API server called the webhook in vain, and that the error names the Service and
/// the reason.
#[track_caller]
fn asked_in_vain(output: Output) {
    let command = output.command.clone();
    let stderr = output.rejected();
    for part in [
        "failed calling webhook \"validate.etcd-warden.dev\"",
        "etcd-warden.etcd-warden.svc",
        "refused",
    ] {
        assert!(stderr.contains(part), "{command}: {stderr}");
    }
}

fn what_would_be_validated_is_rejected(shop: &Namespace<'_>) {
    let mut another = fixture("bootstrap-members/accepted-one-member.json");
    another["metadata"]["name"] = json!("another");
    let another = another.to_string();
    asked_in_vain(shop.kubectl_with(&["create", "--filename", "-"], &another));
    asked_in_vain(shop.kubectl_with(&["apply", "--server-side", "--filename", "-"], &another));

    for etcd in ["alone", "joined"] {
        asked_in_vain(spec(shop, etcd, &json!({"labels": {"tier": "storage"}})));
        asked_in_vain(shop.kubectl(&["annotate", "etcd", etcd, "note=1"]));
        asked_in_vain(shop.kubectl(&["delete", "etcd", etcd]));
    }

    asked_in_vain(shop.kubectl(&["scale", "etcd", "alone", "--replicas=5"]));
    // The webhook protects the condition of a join.
    let condition = json!({
        "type": "BootstrappedWithExistingCluster",
        "status": "False",
        "reason": "Joining",
        "message": "",
        "lastTransitionTime": "2026-01-01T00:00:00Z", "lastUpdateTime": "2026-01-01T00:00:00Z",
    });
    asked_in_vain(status(shop, "joined", &json!({"conditions": [condition]})));
}

fn what_needs_no_validate_passes(shop: &Namespace<'_>) {
    // etcd-druid writes such a status every 15 s.
    for round in 0..3 {
        let condition = json!({
            "type": "Ready",
            "status": "True",
            "reason": "Quorate",
            "message": format!("round {round}"),
            "lastTransitionTime": "2026-01-01T00:00:00Z", "lastUpdateTime": "2026-01-01T00:00:00Z",
        });
        let written = json!({"conditions": [condition], "currentReplicas": 1, "readyReplicas": 1});
        for etcd in ["alone", "joined"] {
            status(shop, etcd, &written).ok();
        }
    }
    for etcd in ["alone", "joined"] {
        shop.kubectl(&["label", "etcd", etcd, "team=storage"]).ok();
        shop.kubectl(&["get", "etcd", etcd]).ok();
    }
}

fn the_rest_of_the_cluster_goes_on(installed: &Installed, shop: &Namespace<'_>) {
    let bed = &installed.bed;
    shop.apply(include_str!("../manifests/web.yaml"));
    shop.ready("pod/web");
    shop.kubectl(&["create", "configmap", "free", "--from-literal=a=b"]).ok();

    let lease = json!({"apiVersion": "coordination.k8s.io/v1", "kind": "Lease", "metadata": {"name": "free"},
        "spec": {"holderIdentity": "me"}});
    shop.apply(&lease.to_string());
    for program in ["kubelet-1", "containerd-1"] {
        bed.stop(program);
    }
    for program in ["containerd-1", "kubelet-1"] {
        bed.start_again(program);
    }

    let run = ["run", "later", "--image=docker.io/local/etcd:3.6", "--image-pull-policy=Never"];
    shop.kubectl(&[&run[..], &["--command", "--", "etcd", "--version"]].concat()).ok();
    eventually(Duration::from_mins(1), "the restarted node runs another pod", || {
        let logs = shop.kubectl(&["logs", "later"]).attempt()?;
        if logs.contains("etcd Version") { Ok(()) } else { Err(logs) }
    });
    assert_eq!(shop.kubectl(&["logs", "web"]).ok(), "serving\n", "what ran before runs on");
}

/// Follows the section *The way out* of the documentation.
fn the_way_out(installed: &Installed, shop: &Namespace<'_>) {
    let bed = &installed.bed;
    let patch = |patch: &Value| {
        bed.kubectl(&[
            "patch",
            REGISTRATION,
            "etcd-warden",
            "--type=json",
            "--patch",
            &patch.to_string(),
        ])
        .ok();
    };
    let passes = |what: &str, note: &str| {
        eventually(SOON, what, || {
            shop.kubectl(&["annotate", "--overwrite", "etcd", "alone", &format!("note={note}")])
                .attempt()
        });
    };
    let selector = json!({"matchExpressions":
        [{"key": "kubernetes.io/metadata.name", "operator": "NotIn", "values": [shop.name]}]});
    patch(&json!([{"op": "add", "path": "/webhooks/0/namespaceSelector", "value": selector}]));
    passes("nobody is asked about this namespace", "selected");
    let elsewhere = bed.namespace();
    let mut etcd = fixture("bootstrap-members/accepted-one-member.json");
    etcd["metadata"]["name"] = json!("another");
    asked_in_vain(elsewhere.kubectl_with(&["create", "--filename", "-"], &etcd.to_string()));
    patch(&json!([{"op": "replace", "path": "/webhooks/0/failurePolicy", "value": "Ignore"}]));
    passes("a failed call holds nothing up", "ignored");

    bed.kubectl(&["delete", REGISTRATION, "etcd-warden"]).ok();
    passes("nobody is asked", "unregistered");
    // The resource definition itself protects immutable fields, whatever webhooks are called.
    let stderr = spec(shop, "alone", &json!({"storageClass": "slow"})).rejected();
    assert!(stderr.contains(STORAGE_CLASS), "{stderr}");
    let stderr =
        spec(shop, "joined", &json!({"etcd": {"bootstrapWithExistingCluster": null}})).rejected();
    assert!(stderr.contains("[bootstrap-no-removal]"), "{stderr}");
    let stderr = status(shop, "joined", &json!({"bootstrapWithExistingCluster": null})).rejected();
    assert!(stderr.contains("[status-snapshot-write-once]"), "{stderr}");

    // This includes the namespace that was excluded before: the webhook configuration is a new one.
    installed.apply_again();
    installed.validates();
    let stderr = shop.kubectl(&["scale", "etcd", "alone", "--replicas=1"]).rejected();
    assert!(stderr.contains("[replicas-no-shrink]"), "{stderr}");
}
