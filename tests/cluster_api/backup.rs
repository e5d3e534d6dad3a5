//! Runs `backup` with stores that an Etcd and its Secret describe badly, or with bad intent.

use std::net::TcpListener;
use std::process::{Child, Stdio};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};

use super::api::{Reserved, kubeconfig};
use super::reconcile::ETCD;
use super::support::process::command;
use super::support::until;

/// A running command, killed when dropped.
struct Running(Child);

impl Drop for Running {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Runs `backup list` with credentials of its own, and returns its error. It must not connect to
/// the tenant's server.
async fn list_without_contact(
    server: &TcpListener,
    mut store: Value,
    secret: &[(&str, &str)],
) -> String {
    let (directory, port) = (tempfile::tempdir().unwrap(), Reserved::new());
    let kubeconfig = kubeconfig(directory.path(), port.address());
    let api = port.listen();
    if !secret.is_empty() {
        store["secretRef"] = json!({"name": "store"});
        let data: Value =
            secret.iter().map(|(key, value)| (*key, STANDARD.encode(value))).collect();
        let metadata = json!({"name": "store", "namespace": "shop"});
        let secret =
            json!({"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "data": data});
        api.put("/api/v1/namespaces/shop/secrets/store", secret);
    }
    json_patch::merge(&mut store, &json!({"container": "backups", "prefix": "main"}));
    let etcd = json!({
        "apiVersion": "druid.gardener.cloud/v1alpha1", "kind": "Etcd",
        "metadata": {"name": "main", "namespace": "shop"},
        "spec": {"replicas": 1, "labels": {}, "etcd": {}, "backup": {"store": store}},
    });
    api.put(ETCD, etcd);

    let log = directory.path().join("log");
    let mut list = command(directory.path());
    list.args(["backup", "list", "main", "-n", "shop"]).env("KUBECONFIG", kubeconfig);
    list.env("NO_PROXY", "127.0.0.1")
        .stdout(Stdio::null())
        .stderr(std::fs::File::create(&log).unwrap());
    for name in [
        "AWS_ACCESS_KEY_ID",
        "AWS_SECRET_ACCESS_KEY",
        "AZURE_STORAGE_ACCOUNT_NAME",
        "AZURE_STORAGE_TOKEN",
    ] {
        list.env(name, "madeup");
    }
    let mut list = Running(list.spawn().unwrap());
    until("the command exits", async || {
        let status = list.0.try_wait().unwrap();
        assert!(server.accept().is_err(), "it connects to the tenant's server");
        status.is_some_and(|status| status.code() == Some(1))
    })
    .await;
    std::fs::read_to_string(log).unwrap()
}

fn server_of_tenant() -> TcpListener {
    let server = TcpListener::bind("127.0.0.1:0").unwrap();
    server.set_nonblocking(true).unwrap();
    server
}

#[tokio::test(flavor = "multi_thread")]
async fn own_credentials_never_go_to_an_etcds_endpoint() {
    let server = server_of_tenant();
    let endpoint = format!("http://{}", server.local_addr().unwrap());
    for provider in ["aws", "azure"] {
        let store = json!({"provider": provider, "endpointOverride": endpoint});
        let error = list_without_contact(&server, store, &[]).await;
        assert!(error.contains("yours aren't sent there"), "{error}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn local_file_that_a_secret_names_is_not_sent() {
    let (server, file) = (server_of_tenant(), tempfile::NamedTempFile::new().unwrap());
    let region = format!("x@{}/", server.local_addr().unwrap());
    let secret =
        [("roleARN", "role"), ("token", file.path().to_str().unwrap()), ("region", &region)];
    let store = json!({
        "provider": "aws",
        "endpointOverride": format!("http://{}", server.local_addr().unwrap())
    });
    let error = list_without_contact(&server, store, &secret).await;
    assert!(error.contains("roleARN works only where it is mounted"), "{error}");
}

/// If the process exited, its pod would be unready, and the member out of service.
#[tokio::test(flavor = "multi_thread")]
async fn invalid_store_does_not_end_the_process_in_a_pod() {
    for (url, endpoint, cause) in [
        ("s3://backups/main", "127.0.0.1:1", "endpoint is invalid"),
        ("s3:///main", "http://127.0.0.1:1", "is no store"),
        ("s3://backups/team?prod", "http://127.0.0.1:1", "is no store"),
    ] {
        let (directory, port) = (tempfile::tempdir().unwrap(), Reserved::new());
        let (credentials, log) =
            (directory.path().join("credentials"), directory.path().join("log"));
        std::fs::create_dir(&credentials).unwrap();
        for (key, value) in
            [("accessKeyID", "me"), ("secretAccessKey", "hidden"), ("endpoint", endpoint)]
        {
            std::fs::write(credentials.join(key), value).unwrap();
        }

        let mut run = command(directory.path());
        run.args([
            "backup",
            "run",
            url,
            "--data-dir=data",
            "--credentials=credentials",
            "--report",
        ]);
        run.args([
            "--pod-name=main-0",
            "--pod-namespace=shop",
            "--pod-uid=1",
            "--endpoint=http://127.0.0.1:1",
        ]);
        run.env("KUBECONFIG", kubeconfig(directory.path(), port.address()));

        let _running = Running(run.stderr(std::fs::File::create(&log).unwrap()).spawn().unwrap());
        until("it has tried again", async || {
            std::fs::read_to_string(&log).unwrap().matches(cause).count() > 1
        })
        .await;
    }
}
