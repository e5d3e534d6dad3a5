//! Runs the commands of operations with an API server in memory, and without a controller.

use serde_json::json;

use super::api::{Reserved, kubeconfig};
use super::reconcile::{ETCD, etcd};
use super::support::process::command;

const TASKS: &str = "/apis/druid.gardener.cloud/v1alpha1/namespaces/shop/etcdopstasks";

#[tokio::test(flavor = "multi_thread")]
async fn a_task_that_no_controller_has_taken_is_not_repeated() {
    let (directory, port) = (tempfile::tempdir().unwrap(), Reserved::new());
    let kubeconfig = kubeconfig(directory.path(), port.address());
    let (api, mut main) = (port.listen(), etcd(3));
    main["metadata"]["finalizers"] = json!(["etcd-warden.dev/leave"]);
    api.put(ETCD, main);
    let spec = json!({
        "etcdName": "main",
        "config": {"replaceMember": {"member": "main-1", "newVolume": false}}
    });
    api.put(
        &format!("{TASKS}/first"),
        json!({"metadata": {"name": "first", "namespace": "shop"}, "spec": spec}),
    );

    let [same, other] = ["main-1", "main-2"].map(|member| {
        let mut command = command(directory.path());
        command.args(["replace-member", "main", member, "-n", "shop", "--no-wait"]);
        command.env("KUBECONFIG", &kubeconfig);
        tokio::task::spawn_blocking(move || command.output().unwrap())
    });
    let (same, other) = (same.await.unwrap(), other.await.unwrap());
    assert!(same.status.success(), "{same:?} {other:?}");
    assert!(other.status.success(), "{same:?} {other:?}");
    assert!(String::from_utf8_lossy(&same.stdout).contains("EtcdOpsTask first waits"), "{same:?}");
    let created = api.writes_since(0, TASKS);
    assert!(matches!(&created[..], [only] if only.contains("main-2")), "{created:?}");
}
