//! A deleted namespace returns, in a Kubernetes whose etcd is an Etcd with TLS and authentication.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::time::{Duration, Instant};

use jiff::Timestamp;
use serde_json::Value;

use super::plane::{kubectl, start_controllers};
use crate::harness::{Etcd, Installed, Output, eventually, is_long, part};
use crate::scenarios::backups::{backed_up, without_proxy};
use crate::scenarios::production::{ApiServer, as_store};

const SOON: Duration = Duration::from_mins(2);
const ENCRYPTION: &str = "---\n{apiVersion: apiserver.config.k8s.io/v1, kind: \
                          EncryptionConfiguration, resources: [{resources: [secrets], providers: \
                          [{aesgcm: {keys: [{name: first, secret: MDEyMzQ1Njc4OWFiY2RlZg==}]}}, \
                          {identity: {}}]}]}";

/// Returns the UID of each object that is to return.
fn uids(folder: &Path) -> BTreeMap<String, Value> {
    let kinds = "deployments,replicasets,services,secrets,widgets,configmaps,serviceaccounts";
    let lists = [format!("get {kinds} -n store -o json"), "get namespaces -o json".to_owned()];
    let items = lists.iter().flat_map(|line| {
        serde_json::from_str::<Value>(&kubectl(folder, line, "").ok()).unwrap()["items"]
            .as_array()
            .unwrap()
            .clone()
    });

    let items = items.filter(|item| item["metadata"]["deletionTimestamp"].is_null());
    items
        .map(|item| {
            (
                format!("{}/{}", item["kind"], item["metadata"]["name"]),
                item["metadata"]["uid"].clone(),
            )
        })
        .collect()
}

/// Lists each cluster IP with the Service for which it is reserved. The API server takes a restored
/// `IPAddress` for leaked if it is older than a minute, and its Service isn't there yet. It then
/// creates another one within three minutes, so the UID may change.
fn reservations(folder: &Path) -> String {
    kubectl(
        folder,
        "get ipaddresses -o custom-columns=IP:.metadata.name,OF:.spec.parentRef.name",
        "",
    )
    .ok()
}

fn assert_objects_stay(folder: &Path, expected: &BTreeMap<String, Value>) {
    // The garbage collector acts within a minute.
    let minutes = if is_long() { 5 } else { 1 };
    let until = Instant::now() + Duration::from_mins(minutes);
    while Instant::now() < until {
        assert_eq!(&uids(folder), expected);
        std::thread::sleep(Duration::from_secs(5));
    }
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn a_deleted_namespace_returns_and_later_writes_stay() {
    let installed = Installed::with_controller();
    let shop = installed.namespace();
    let main = Etcd::create(&shop, "main", &backed_up(&shop));
    main.until_ready();
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    fs::write(folder.join("encryption.yaml"), ENCRYPTION).unwrap();
    let _server = ApiServer::start(
        folder,
        &format!("{} --encryption-provider-config=encryption.yaml", as_store(&main, folder)),
    );
    let _controllers = start_controllers(folder, "1.36");
    let kubectl = |line: &str| kubectl(folder, line, "");
    eventually(SOON, "the objects exist", || {
        self::kubectl(folder, "apply -f -", include_str!("../../manifests/store.yaml")).attempt()
    });
    let has_pod = || kubectl("get pods -n store -o name").ok().lines().count() == 1;
    eventually(SOON, "the controllers have added theirs", || {
        has_pod() && kubectl("get configmap kube-root-ca.crt -n store").attempt().is_ok()
    });
    let before = uids(folder);
    let reserved = reservations(folder);
    assert!(reserved.contains("web"), "{reserved}");
    let backup = |line: &str| {
        let mut command = main.program(&["backup"]);
        command.args(line.split(' ')).args(["--namespace", &shop.name]).current_dir(folder);
        let path = format!("{}:{}", part("etcd-3.6").display(), part("kubernetes-1.36").display());
        Output::run(without_proxy(command).env("PATH", path), "")
    };

    let written = std::thread::scope(|threads| {
        let (end, ended) = channel::<()>();
        let writer = threads.spawn(move || {
            let mut written = 0;
            while ended.recv_timeout(Duration::from_millis(500)) == Err(RecvTimeoutError::Timeout) {
                self::kubectl(folder, &format!("create configmap later-{written}"), "").ok();
                written += 1;
            }
            written
        });
        let mistake = Timestamp::now();
        kubectl("delete configmap/leaving -n store --wait=false").ok();
        kubectl("delete namespace store --wait=false").ok();
        eventually(SOON, "only finalizers hold the namespace", || {
            kubectl("get services,secrets,widgets,deployments -n store -o name").ok().is_empty()
        });
        let index = eventually(SOON, "the log has the deletion", || {
            let log = backup(&format!(
                "log main --around {mistake} --within 10s --key /registry/namespaces/store"
            ))
            .attempt()?;
            let puts = log.lines().filter(|line| line.contains("put /registry/namespaces/store"));
            let since = mistake.strftime("%Y-%m-%d %H:%M:%S").to_string();
            let mut puts = puts
                .filter_map(|line| line.split_once(' '))
                .filter(|(_, rest)| rest.trim_start() >= since.as_str());
            puts.next().map(|(index, _)| index.parse::<u64>().unwrap()).ok_or(log)
        });
        let undo = |index: u64| {
            backup(&format!("undo main --from before:{index} --in-namespace store --yes"))
        };
        let early = undo(index);
        assert!(early.stdout.contains("is being deleted: run this again"), "{early:?}");
        assert!(early.stdout.contains("0 keys to write"), "{early:?}");
        for name in ["held", "leaving"] {
            kubectl(&format!(
                r#"patch configmap {name} -n store --type=merge -p {{"metadata":{{"finalizers":null}}}}"#
            ))
            .ok();
        }
        eventually(SOON, "the namespace is gone", || {
            kubectl("get namespace store --ignore-not-found").ok().is_empty()
        });
        let late = undo(index + 1);
        assert!(
            late.stderr.contains("was already being deleted at that moment: use --from revision:"),
            "{late:?}"
        );
        let diff =
            backup(&format!("diff main --from before:{index} --in-namespace store --kind secret"))
                .ok();
        assert!(diff.contains("deleted  Secret  /registry/secrets/store/password\n"), "{diff}");
        assert!(diff.contains("1 deleted, 0 changed"), "{diff}");

        let plan = undo(index).ok();
        println!("{plan}");
        assert!(plan.contains("restore  IPAddress"));
        assert_objects_stay(folder, &before);
        eventually(2 * SOON, "the cluster IP is reserved", || reservations(folder) == reserved);
        assert!(undo(index).ok().contains("0 keys to write, 0 in conflict"));
        drop(end);
        writer.join().unwrap()
    });
    assert_eq!(kubectl("get secret password -n store -o jsonpath={.data.it}").ok(), "aGlkZGVu");
    assert!(has_pod());
    let listed = kubectl("get configmaps -o name").ok();
    assert!(written > 20, "{written}: {listed}");
    assert_eq!(listed.matches("/later-").count(), written, "{written}: {listed}");
}
