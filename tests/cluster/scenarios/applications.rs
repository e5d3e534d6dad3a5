//! Real applications keep their state in a secure Etcd, configured by the manual's recipes, while
//! it is maintained and moved.

use std::process::Command;
use std::time::Duration;

use serde_json::{Value, json};

use super::security::{etcdctl, value};
use super::users::{Application, block};
use crate::harness::clients::{Clients, maintain, roomy, until_at_rest};
use crate::harness::installed::manifests;
use crate::harness::{
    Etcd, Follow, IMAGE_3_5, IMAGE_3_6, Installed, Namespace, Output, eventually, joining, part,
    secure,
};

const SOON: Duration = Duration::from_mins(3);

/// Starts a script in the directory of a binding. Its processes end with the result.
fn start(application: &Application<'_>, script: &str) -> Follow {
    std::fs::write(application.1.path().join("script"), script).unwrap();
    Follow::program(&mut application.0.command(
        &application.1,
        "exec unshare --pid --ipc --fork --kill-child --mount-proc bash -eu script 2>&1",
    ))
}

fn free_port() -> u16 {
    std::net::TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().port()
}

/// Patroni with its default timeouts, and a primary database.
struct Patroni<'a> {
    process: Follow,
    files: Application<'a>,
    address: String,
}

impl<'a> Patroni<'a> {
    const RECIPE: &'static str = "Connect Patroni";

    fn start(shop: &'a Namespace<'a>, secret: &str) -> Self {
        let files = Application::with(shop, secret);
        let [address, database] = [(); 2].map(|()| format!("127.0.0.1:{}", free_port()));
        let config = json!({
            "scope": "database",
            "name": "primary",
            "restapi": {"listen": address, "connect_address": address},
            "bootstrap": {"dcs": {"ttl": 30}}, "watchdog": {"mode": "off"},
            "postgresql": {
                "listen": database,
                "connect_address": database,
                "data_dir": "data",
                "parameters": {"unix_socket_directories": "."},
                "authentication": {
                    "superuser": {"username": "postgres"},
                    "replication": {"username": "replicator"}
                },
            },
        });

        let script = format!(
            "mkdir patroni python; echo '{config}' >patroni/base.yml; {}
            chown -R postgres .; mount --bind {}/target/patroni python; PATH=$PATH$(printf :%s /usr/lib/postgresql/*/bin)
            setpriv --reuid postgres --regid postgres --clear-groups python/bin/python -m patroni patroni & wait",
            block(Self::RECIPE, "sh").replace("/etc/patroni", "patroni"), env!("CARGO_MANIFEST_DIR")
        );

        let patroni = Self { process: start(&files, &script), files, address };
        eventually(SOON, "Patroni leads", || {
            patroni.ask("GET", "primary").attempt().map_err(|_| patroni.process.said())
        });
        patroni
    }

    fn ask(&self, method: &str, path: &str) -> Output {
        Output::run(
            Command::new("curl").args([
                "-sS",
                "--fail",
                "--noproxy",
                "*",
                "-X",
                method,
                &format!("http://{}/{path}", self.address),
            ]),
            "",
        )
    }

    /// Gives it another binding, without a restart.
    fn reload(&self, other: &Application<'_>) {
        let recipe = block(Self::RECIPE, "sh").replace("/etc/patroni", "patroni");
        self.files.run(&format!("cp {}/* .\n{recipe}", other.1.path().display())).ok();
        self.ask("POST", "reload").ok();
    }

    /// Waits until it has renewed its lock, and returns since when the database runs.
    fn primary_since(&self) -> Value {
        let renewals = || self.process.said().matches("the leader with the lock").count();
        let before = renewals();
        eventually(SOON, "Patroni renews its lock", || {
            (renewals() > before).then_some(()).ok_or_else(|| self.process.said())
        });

        assert!(!self.process.said().to_lowercase().contains("demot"), "{}", self.process.said());
        serde_json::from_str::<Value>(&self.ask("GET", "primary").ok()).unwrap()["postmaster_start_time"]
            .take()
    }
}

/// kube-apiserver, and a client that creates five objects a second without retries.
struct ApiServer<'a> {
    process: Follow,
    files: Application<'a>,
    request: String,
}

impl<'a> ApiServer<'a> {
    fn start(shop: &'a Namespace<'a>, secret: &str) -> Self {
        let (files, port) = (Application::with(shop, secret), free_port());
        let request = format!(
            "curl -sSk --max-time 15 -H 'Authorization: Bearer secret' \
             https://127.0.0.1:{port}/api/v1/namespaces/default/configmaps"
        );
        let script = format!(
            r#"PATH=$PATH:{}; echo secret,admin,1,system:masters >tokens; openssl genrsa -out accounts.key
            {} --bind-address=127.0.0.1 --secure-port={port} --cert-dir=. --token-auth-file=tokens --endpoint-reconciler-type=none \
              --advertise-address={} --service-account-issuer=https://localhost --service-account-{{signing-,}}key-file=accounts.key &
            create() {{ {request} --json '{{"metadata": {{"generateName": "a-"}}}}' -o /dev/null "$@"; }}
            until create --fail; do sleep 1; done
            while sleep 0.2; do create -w '%{{http_code}}\n' >>codes || true; done"#,
            part("kubernetes-1.36").display(),
            block("Connect kube-apiserver", "sh").trim_end(),
            shop.bed.host()
        );

        let server = Self { process: start(&files, &script), files, request };
        server.count();
        server
    }

    /// Waits for one more success. Returns how many requests have succeeded, and how many have
    /// failed.
    fn count(&self) -> (usize, usize) {
        let codes =
            || std::fs::read_to_string(self.files.1.path().join("codes")).unwrap_or_default();
        let before = codes().matches("201").count();
        eventually(SOON, "kube-apiserver writes", || {
            let codes = codes();
            let created = codes.matches("201").count();
            if created > before {
                Ok((created, codes.lines().count() - created))
            } else {
                Err(self.process.said())
            }
        })
    }
}

fn for_applications(mut spec: Value) -> Value {
    let users = json!([
        {"name": "patroni", "readWrite": ["/service/"]},
        {"name": "kubernetes", "readWrite": ["/registry/"]}
    ]);
    json_patch::merge(
        &mut spec,
        &json!({
            "etcd": {"enableGRPCGateway": true},
            "security": {"tls": {}, "authentication": {"users": users}}
        }),
    );
    roomy(spec)
}

#[test]
#[ignore = "needs a test bed: tests/run apps"]
fn patroni_and_kube_apiserver_outlive_maintenance_and_a_move() {
    assert!(include_str!("../client/connect.go").contains(block("Connect a Go program", "go")));
    let installed = Installed::start_unhurried(&manifests("standalone"));
    Clients::load(&installed.bed);
    let shop = installed.namespace();
    let old = Etcd::create(&shop, "old", &for_applications(secure(3, IMAGE_3_5)));
    until_at_rest(&old);
    let (patroni, first) = (
        Patroni::start(&shop, "old-binding-patroni"),
        ApiServer::start(&shop, "old-binding-kubernetes"),
    );
    let (clients, since) = (Clients::start(&shop, "old", "https", 3), patroni.primary_since());
    assert!(since.is_string());
    for change in ["restart", "upgrade", "defragment"] {
        if change == "defragment" {
            clients.fragment(&old, 100);
        }

        maintain(&old, change);
        let notes = clients.take_notes();
        println!(
            "{change}: kube-apiserver's requests so far, succeeded and failed: {:?}; Go: {notes:?}",
            first.count()
        );

        assert!(notes.iter().all(|client| client.lost.is_empty() && client.elections == 1));
        assert_eq!(patroni.primary_since(), since);
    }
    shop.kubectl(&["delete", "pod/clients"]).ok();

    let members = [0, 1, 2].map(|ordinal| {
        json!({
            "name": old.pod_name(ordinal),
            "peerUrls": [old.client_url(ordinal).replace(":2379", ":2380")]
        })
    });
    let source =
        json!({"members": members, "clientEndpoints": [value(&shop, "old-binding", "uri")]});
    let mut wanted = for_applications(joining(3, IMAGE_3_6, &source));
    wanted["security"]["tls"] = json!({"caSecretName": "old-ca"});
    wanted["etcd"]["authSecretRef"] = json!({"name": "old-root"});
    let main = Etcd::create(&shop, "main", &wanted);
    until_at_rest(&main);
    patroni.reload(&Application::with(&shop, "main-binding-patroni"));
    let (second, before) = (ApiServer::start(&shop, "main-binding-kubernetes"), first.count());
    drop(first);
    main.change(&json!({"etcd": {"bootstrapWithExistingCluster": null}}));
    until_at_rest(&main);
    assert!(!etcdctl(&main, &["member", "list"]).ok().contains("old-"));
    let after = second.count();
    println!("move: the first kube-apiserver in all: {before:?}; the second: {after:?}");
    assert_eq!(patroni.primary_since(), since);
    let stored: Value = serde_json::from_str(&second.files.run(&second.request).ok()).unwrap();
    assert!(stored["items"].as_array().unwrap().len() >= before.0 + after.0);
}
