//! Holds the table of etcd's further settings against the real etcd of each minor.

use std::net::TcpListener;
use std::process::Stdio;

use etcd_warden::internal::etcd::Minor;
use etcd_warden::internal::settings::{Settings, entries, known};
use serde_json::{Map, Value, json};
use tokio::io::{AsyncBufReadExt as _, BufReader};

use crate::shop::etcd;

/// Runs etcd with these entries in its configuration file, until it serves. The error is its
/// output.
async fn start(minor: &str, mut file: Map<String, Value>) -> Result<(), String> {
    let folder = tempfile::tempdir().unwrap();
    let [peers, clients] = [(); 2]
        .map(|()| TcpListener::bind("127.0.0.1:0").unwrap())
        .map(|port| format!("http://{}", port.local_addr().unwrap()));
    let own = json!({
        "name": "a",
        "initial-cluster": format!("a={peers}"),
        "listen-peer-urls": peers,
        "initial-advertise-peer-urls": peers,
        "listen-client-urls": clients, "advertise-client-urls": clients,
    });

    file.extend(own.as_object().unwrap().clone());
    std::fs::write(folder.path().join("file"), json!(file).to_string()).unwrap();
    let mut command = tokio::process::Command::new(etcd(minor).join("etcd"));
    command.env_clear().current_dir(folder.path()).arg("--config-file=file").stderr(Stdio::piped());

    let mut child = command.kill_on_drop(true).spawn().unwrap();
    let (mut lines, mut output) =
        (BufReader::new(child.stderr.take().unwrap()).lines(), String::new());
    while let Some(line) = lines.next_line().await.unwrap() {
        if line.contains("ready to serve client requests") {
            return Ok(());
        }
        output += &line;
    }

    Err(output)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and etcd: tests/run agent"]
async fn etcd_reads_each_setting_and_starts_with_its_extremes() {
    for name in ["3.5", "3.6", "3.7"] {
        let (minor, mut extremes) =
            (Minor::of_version(name).unwrap(), [Settings::new(), Settings::new()]);
        for (setting, _, values) in known() {
            let alone = entries(&[(setting.to_owned(), values[1].clone())].into(), minor);
            let key = alone.as_ref().map_or(setting, |alone| alone.keys().next().unwrap());

            // etcd ignores a key that it doesn't know, and exits if one that it knows has the wrong
            // type.
            let started = start(name, [(key.to_owned(), json!([{}]))].into_iter().collect()).await;
            assert_eq!(
                started.as_ref().is_err_and(|output| output.contains("unmarshal")),
                alone.is_ok(),
                "{name} {key}: {started:?}"
            );

            for (all, value) in extremes.iter_mut().zip(values).filter(|_| alone.is_ok()) {
                all.insert(setting.to_owned(), value);
            }
        }

        // It would hide that etcd serves, and the two contradict each other.
        extremes[1]
            .retain(|setting, _| !["log-level", "cipher-suites"].contains(&setting.as_str()));
        for all in extremes {
            assert_eq!(start(name, entries(&all, minor).unwrap()).await, Ok(()), "{name}");
        }
    }
}
