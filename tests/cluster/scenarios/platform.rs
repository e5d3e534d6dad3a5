//! A cluster with backups on a strict platform.

use std::time::Duration;

use serde_json::json;

use super::backups::store;
use super::security::etcdctl;
use super::upkeep::asked;
use crate::harness::{Etcd, IMAGE_3_6, Installed, Volume, eventually, secure};

const SOON: Duration = Duration::from_mins(3);

fn restricted_spec() -> serde_json::Value {
    let resources = json!({
        "requests": {"cpu": "1m", "memory": "16Mi"},
        "limits": {"cpu": "1", "memory": "1Gi"}
    });
    let mut wanted = secure(3, IMAGE_3_6);
    let further = json!({
        "runAsRoot": null, "serviceAccountName": "main", "imagePullSecrets": [{"name": "registry"}],
        "schedulingConstraints": {
            "nodeSelector": {"dedicated": "etcd"},
            "tolerations": [{"key": "dedicated", "operator": "Exists"}]
        },
        "volumes": [
            {"name": "keys", "secret": {"secretName": "keys"}},
            {"name": "node", "hostPath": {"path": "/"}}
        ],
        "etcd": {
            "resources": resources,
            "env": [{"name": "PATH", "value": "/keys"}, {"name": "GOGC", "value": ""}],
            "volumeMounts": [
                {"name": "keys", "mountPath": "/keys", "readOnly": false},
                {"name": "node", "mountPath": "/node"}
            ],
        },
        "backup": {
            "resources": resources,
            "deltaSnapshotPeriod": "5s",
            "verificationSchedule": "* * * * *",
            "store": {
                "provider": "aws",
                "container": "backups",
                "prefix": "main",
                "secretRef": {"name": "backups"}
            },
            "env": [
                {"name": "AWS_ACCESS_KEY_ID", "value": "me"},
                {"name": "AWS_METADATA_ENDPOINT", "value": "http://127.0.0.1:9"},
                {
                    "name": "AWS_SECRET_ACCESS_KEY",
                    "valueFrom": {"secretKeyRef": {"name": "keys", "key": "secret"}}
                },
            ],
        },
    });
    json_patch::merge(&mut wanted, &further);
    wanted
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn a_restricted_namespace_with_a_quota_a_taint_and_its_own_user() {
    let installed = Installed::start_with_controller();
    let settings =
        ["ETCD_WARDEN_MEMBER_USER=assigned", "ETCD_WARDEN_SERVICE_ACCOUNTS=*/main,other"];
    installed
        .kubectl(&[&["set", "env", "deployment/etcd-warden-controller"], &settings[..]].concat())
        .ok();
    installed.kubectl(&["rollout", "status", "deployment/etcd-warden-controller"]).ok();
    installed.set(&settings[1..]);
    let (outside, shop) = (installed.namespace(), installed.namespace());
    let endpoint = format!("--from-literal=endpoint={}", store(&outside));
    shop.apply(include_str!("../manifests/platform.yaml"));
    for command in [
        &["label", "namespace", &shop.name, "pod-security.kubernetes.io/enforce=restricted"][..],
        &["taint", "node", "node-1", "dedicated=etcd:NoSchedule"],
        &["label", "node", "node-1", "dedicated=etcd"],
        &[
            "create",
            "secret",
            "generic",
            "backups",
            "--from-literal=region=eu-central-1",
            &endpoint,
        ],
        &["create", "secret", "generic", "keys", "--from-literal=secret=hidden-key"],
    ] {
        shop.kubectl(command).ok();
    }

    let wanted = restricted_spec();
    let main = Etcd::create(&shop, "main", &wanted);
    eventually(SOON, "the missing account is named", || {
        main.object()["status"].to_string().contains("ServiceAccount main doesn't exist")
    });
    shop.kubectl(&["create", "serviceaccount", "main"]).ok();
    for ordinal in 0..3 {
        // A bed's volumes ignore `fsGroup`.
        eventually(SOON, "the pod runs", || main.pod(ordinal)["status"]["phase"] == "Running");
        Volume::for_member(&main, ordinal).give_to("1000650000");
    }
    main.until_ready();
    let left_out = main.until("Supported", "False", "--volume-types allows \"hostPath\"");
    assert!(left_out.contains("\"PATH\" is reserved"), "{left_out}");
    assert_eq!(
        shop.exec("main-0", &["sh", "-c", "id -u; cat /keys/secret; test ! -e /node"]).ok(),
        "1000650000\nhidden-key"
    );
    assert_eq!(main.pod(0)["spec"]["imagePullSecrets"], wanted["imagePullSecrets"]);
    main.until("BackupReady", "True", "every second from ");

    let put = etcdctl(&main, &["put", "color", "blue", "--write-out=fields"]).ok();
    let revision = put.lines().find_map(|line| line.strip_prefix("\"Revision\" : ")).unwrap();
    etcdctl(&main, &["put", "color", "red"]).ok();
    shop.kubectl(&["create", "serviceaccount", "other"]).ok();
    main.change(&json!({"serviceAccountName": "other"}));
    main.until_ready();
    eventually(SOON, "only the new account has the Role", || {
        shop.kubectl(&["get", "rolebindings", "--output=jsonpath={.items[*].subjects[*].name}"])
            .ok()
            == "other"
    });
    main.until("BackupVerified", "True", "");
    let cluster = format!("{:x}", main.members(0).0);
    asked(
        &main,
        &["restore", "main", "--yes", "--unchecked", "--revision", revision, "--cluster", &cluster],
    );
    main.until_ready();
    assert!(etcdctl(&main, &["get", "color"]).ok().contains("blue"));
}
