//! Prints the registration, for a Service and for a server that runs on this machine.
#![allow(clippy::unwrap_in_result, reason = "an `Err` is a rejection, which the tests expect")]

use std::fs;
use std::path::Path;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use serde_json::{Value, json};

use crate::support::client;
use crate::support::process::{command, listen, spawn};

fn documents(text: &str) -> Vec<Value> {
    text.split("\n---\n").map(|document| serde_saphyr::from_str(document).unwrap()).collect()
}

/// Returns the printed configurations, or the error.
fn print(directory: &Path, arguments: &[&str]) -> Result<Vec<Value>, String> {
    let output = command(directory).arg("registration").args(arguments).output().unwrap();
    if output.status.success() {
        return Ok(documents(&String::from_utf8(output.stdout).unwrap()));
    }

    assert_eq!((output.status.code(), output.stdout.len()), (Some(2), 0));
    Err(String::from_utf8(output.stderr).unwrap())
}

/// Returns the manifest, with the `clientConfig` that `client` returns for a webhook's path.
fn manifest_with(client: impl Fn(&str) -> Value) -> Vec<Value> {
    let mut configurations = documents(include_str!("../../manifests/base/registration.yaml"));
    for configuration in &mut configurations {
        for webhook in configuration["webhooks"].as_array_mut().unwrap() {
            let path = webhook["clientConfig"]["service"]["path"].as_str().unwrap();
            webhook["clientConfig"] = client(path);
        }
    }
    configurations
}

#[test]
fn default_is_the_manifest_also_next_to_a_local_ca() {
    let directory = tempfile::tempdir().unwrap();
    drop(spawn(directory.path(), &[]));
    let manifest = documents(include_str!("../../manifests/base/registration.yaml"));
    assert_eq!(print(directory.path(), &[]).unwrap(), manifest);
}

#[test]
fn service_gets_the_given_ca_without_its_key() {
    let directory = tempfile::tempdir().unwrap();
    drop(spawn(directory.path(), &[]));
    let read = |file: &str| fs::read_to_string(directory.path().join("certs").join(file)).unwrap();
    fs::write(directory.path().join("both.pem"), read("ca.key") + &read("ca.crt")).unwrap();

    let expected = manifest_with(|path| {
        json!({
            "service": {"namespace": "platform", "name": "warden", "port": 8443, "path": path},
            "caBundle": BASE64_STANDARD.encode(read("ca.crt")),
        })
    });
    let arguments = ["--service", "platform/warden:8443", "--ca", "both.pem"];
    assert_eq!(print(directory.path(), &arguments).unwrap(), expected);

    let error = print(directory.path(), &["--ca", "certs/ca.key"]).unwrap_err();
    assert!(error.contains("certs/ca.key has no certificate"), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn former_ca_is_valid_for_a_new_listen_address() {
    let directory = tempfile::tempdir().unwrap();
    let at = directory.path();
    drop(spawn(at, &[]));
    let former_ca = at.join("former.crt");
    fs::copy(at.join("certs/ca.crt"), &former_ca).unwrap();

    // macOS has only one loopback address.
    let host = if cfg!(target_os = "linux") { "127.0.0.2" } else { "127.0.0.1" };
    let server = listen(command(at), at, host, &[]);
    let review = include_str!("../../fixtures/bootstrap-members/accepted-one-member.json");
    assert!(client::post(server.https, &former_ca, "/validate", review).await.allowed());

    let url = format!("https://{}", server.https);
    let ca = BASE64_STANDARD.encode(fs::read(former_ca).unwrap());
    let expected = manifest_with(|path| json!({"url": format!("{url}{path}"), "caBundle": ca}));
    assert_eq!(print(at, &["--url", &url]).unwrap(), expected);
}

#[test]
fn advice_for_a_url_without_a_certificate_works() {
    let directory = tempfile::tempdir().unwrap();
    let at = directory.path();
    let error = print(at, &["--url", "https://192.0.2.10:9443"]).unwrap_err();
    assert!(error.contains("start `etcd-warden serve`"), "{error}");
    drop(spawn(at, &[]));

    for url in ["https://192.0.2.10:9443", "https://[fd00::5]:9443", "https://Host.example"] {
        let error = print(at, &["--url", url]).unwrap_err();
        let (_, advice) = error.split_once("restart the server with ").unwrap();
        let (flags, _) = advice.split_once(". ").unwrap();
        drop(spawn(at, &flags.split(' ').collect::<Vec<_>>()));
        print(at, &["--url", url]).unwrap();
    }
}
