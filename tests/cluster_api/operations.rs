//! Runs the commands of operations with an API server in memory, and without a controller.

use std::io::{BufRead as _, BufReader};
use std::path::Path;
use std::process::{Command, Stdio};

use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};

use super::api::{Api, Reserved, kubeconfig};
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

/// Serves an Etcd with a backup and these operations. Returns a command that restores it.
fn prepare_restore(directory: &Path, operations: &Value) -> (Api, Command) {
    let port = Reserved::new();
    let mut restore = command(directory);
    restore.args(["restore", "main", "-n", "shop", "--unchecked", "--yes"]);
    restore.env("KUBECONFIG", kubeconfig(directory, port.address()));

    let mut main = etcd(3);
    main["metadata"]["finalizers"] = json!(["etcd-warden.dev/leave"]);
    main["spec"]["backup"] = json!({"store": {"provider": "Local", "container": "backups"}});
    main["status"] = json!({"operations": operations});
    let api = port.listen();
    api.put(ETCD, main);
    (api, restore)
}

fn running_restore(moment: &str) -> Value {
    json!([{
        "id": "1", "type": "restore", "parameters": json!({"moment": moment}).to_string(),
        "source": "Task", "task": "first", "state": "InProgress", "stage": "Prepare",
        "message": "main-0 prepares the new cluster",
    }])
}

#[tokio::test(flavor = "multi_thread")]
async fn a_second_restore_is_refused_before_its_plan() {
    for is_taken in [true, false] {
        let directory = tempfile::tempdir().unwrap();
        let operations = if is_taken { running_restore("before 9 of 1f") } else { json!([]) };
        let (api, mut restore) = prepare_restore(directory.path(), &operations);
        if !is_taken {
            let spec = json!({"etcdName": "main", "config": {"recover": {}}});
            let task = json!({"metadata": {"name": "first", "namespace": "shop"}, "spec": spec});
            api.put(&format!("{TASKS}/first"), task);
        }

        restore.arg("--no-wait");
        let output = tokio::task::spawn_blocking(move || restore.output().unwrap()).await.unwrap();
        assert_eq!(output.status.code(), Some(1), "{output:?}");
        assert!(String::from_utf8_lossy(&output.stderr).contains(" first -n shop"), "{output:?}");
        assert!(output.stdout.is_empty(), "{output:?}");
        assert_eq!(api.writes(TASKS), 0);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_interrupted_command_says_what_goes_on() {
    let directory = tempfile::tempdir().unwrap();
    let (_api, mut restore) = prepare_restore(directory.path(), &running_restore("latest"));

    let interrupt = move || {
        let mut child = restore.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
        let mut lines = BufReader::new(child.stdout.take().unwrap()).lines().map(Result::unwrap);
        if lines.any(|line| line.contains("main-0 prepares")) {
            kill_process(Pid::from_child(&child), Signal::INT).unwrap();
        }
        child.wait_with_output().unwrap()
    };
    let output = tokio::task::spawn_blocking(interrupt).await.unwrap();

    let error = String::from_utf8_lossy(&output.stderr);
    assert!(error.contains("interrupted, and the operation continues"), "{output:?}");
    assert_eq!(output.status.code(), Some(130));
}
