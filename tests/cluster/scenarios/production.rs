//! The production example, as the store of a real kube-apiserver.

use std::fs::{self, File};
use std::net::TcpListener;
use std::path::Path;
use std::process::Command;
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::time::Duration;

use serde_json::{Value, json};

use super::backups::backed_up;
use super::security::{etcdctl, value};
use super::upkeep::asked;
use crate::harness::{Etcd, Follow, Installed, Namespace, Output, eventually, part};
use crate::support::pem::Authority;

const SOON: Duration = Duration::from_mins(2);

/// Applies the example, with the image and the sizes of a bed.
fn apply_example<'a>(shop: &'a Namespace<'a>) -> Etcd<'a> {
    let small = backed_up(shop);
    let text = include_str!("../../../examples/production.yaml");
    let text = text.replace("namespace: shop", &format!("namespace: {}", shop.name));
    let checked =
        shop.kubectl_with(&["create", "--dry-run=server", "--output=json", "--filename=-"], &text);
    assert_eq!(checked.stderr, "", "it gets no warning");

    let mut example: Value = serde_json::from_str(&checked.ok()).unwrap();
    for field in ["/runAsRoot", "/storageCapacity", "/etcd/image", "/etcd/quota", "/etcd/resources"]
    {
        *example["spec"].pointer_mut(field).unwrap() = small.pointer(field).unwrap().clone();
    }
    Etcd::create(shop, "main", &example["spec"])
}

/// Copies the Secret for applications as a kubelet does: all files change at once.
fn mount(shop: &Namespace<'_>, folder: &Path) {
    let version = tempfile::tempdir_in(folder).unwrap().keep();
    let files =
        "--output=go-template={{range $name, $_ := .data}}{{$name}}={{base64decode .}}|{{end}}";
    for file in shop.kubectl(&["get", "secret", "main-binding", files]).ok().split_terminator('|') {
        let (name, content) = file.split_once('=').unwrap();
        fs::write(version.join(name), content).unwrap();
    }

    std::os::unix::fs::symlink(version, folder.join("next")).unwrap();
    fs::rename(folder.join("next"), folder.join("etcd")).unwrap();
}

/// A kube-apiserver on loopback.
pub(super) struct ApiServer {
    pub(super) url: String,
    _running: Follow,
}

impl ApiServer {
    /// `etcd` has the flags for its store.
    pub(super) fn start(folder: &Path, etcd: &str) -> Self {
        Self::start_minor(folder, etcd, "1.36")
    }

    pub(super) fn start_minor(folder: &Path, etcd: &str, minor: &str) -> Self {
        let port = TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().port();
        let pair = Authority::new("CA").sign("accounts");
        fs::write(folder.join("accounts.key"), pair.key + &pair.chain).unwrap();
        fs::write(folder.join("tokens.csv"), "secret,jane,1,system:masters\n").unwrap();

        let flags = format!(
            "{etcd} --bind-address=127.0.0.1 --secure-port={port} --cert-dir=. \
             --advertise-address=192.0.2.1 --endpoint-reconciler-type=none \
             --token-auth-file=tokens.csv --service-account-issuer=test \
             --service-account-key-file=accounts.key \
             --service-account-signing-key-file=accounts.key"
        );

        let mut command = Command::new(part(&format!("kubernetes-{minor}")).join("kube-apiserver"));
        command.env_clear().current_dir(folder).args(flags.split(' '));
        let running = Follow::program(command.stderr(File::create(folder.join("log")).unwrap()));
        let server = Self { url: format!("https://127.0.0.1:{port}"), _running: running };
        eventually(SOON, "the API server is ready", || {
            server.request("/readyz", &[]).map_err(|error| {
                let log = fs::read_to_string(folder.join("log")).unwrap();
                format!("{error}: {:?}", log.lines().last())
            })
        });

        let config = json!({
            "apiVersion": "v1",
            "kind": "Config",
            "current-context": "it",
            "users": [{"name": "it", "user": {"token": "secret"}}],
            "clusters": [{
                "name": "it",
                "cluster": {"server": server.url, "insecure-skip-tls-verify": true}
            }],
            "contexts": [{"name": "it", "context": {"cluster": "it", "user": "it"}}],
        });
        fs::write(folder.join("kubeconfig"), config.to_string()).unwrap();
        server
    }

    pub(super) fn request(&self, path: &str, more: &[&str]) -> Result<String, String> {
        let mut curl = Command::new("curl");
        curl.args([
            "--silent",
            "--fail-with-body",
            "--insecure",
            "--noproxy",
            "*",
            "--max-time",
            "60",
        ]);
        curl.args(["--oauth2-bearer", "secret", &format!("{}{path}", self.url)]).args(more);
        let output = Output::run(&mut curl, "");
        if output.status.success() { Ok(output.stdout) } else { Err(output.stdout) }
    }
}

/// Prepares an Etcd `main` for an API server that runs in a folder. Returns that server's flags.
pub(super) fn as_store(main: &Etcd<'_>, folder: &Path) -> String {
    let shop = main.shop;
    let address = shop
        .kubectl(&["get", "service", "main-client", "--output=jsonpath={.spec.clusterIP}"])
        .ok();
    let before = value(shop, "main-server-tls", "tls.crt");
    main.change(&json!({"security": {"tls": {"extraNames": [address]}}}));
    eventually(SOON, "the certificate has the address", || {
        value(shop, "main-server-tls", "tls.crt") != before
    });
    etcdctl(main, &["user", "grant-role", "etcd-warden-app", "root"]).ok();
    shop.kubectl(&["annotate", "pods", "--selector=app.kubernetes.io/part-of=main", "secret=new"])
        .ok();
    mount(shop, folder);
    format!(
        "--etcd-servers=https://{address}:2379 --etcd-cafile=etcd/ca.crt \
         --etcd-certfile=etcd/tls.crt --etcd-keyfile=etcd/tls.key"
    )
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn kube_apiserver_keeps_its_data_through_a_ca_rotation() {
    const MAPS: &str = "/api/v1/namespaces/default/configmaps";
    let installed = Installed::with_controller();
    let shop = installed.namespace();
    let main = apply_example(&shop);
    main.until_ready();
    main.until("BackupReady", "True", "every second from ");
    main.until("Supported", "True", "");

    let folder = tempfile::tempdir().unwrap();
    let store = as_store(&main, folder.path());
    let server = ApiServer::start(folder.path(), &store);

    let authority = value(&shop, "main-binding", "ca.crt");
    let (written, failed) = std::thread::scope(|threads| {
        let (end, ended) = channel::<()>();
        let (shop, folder, server) = (&shop, folder.path(), &server);
        let writer = threads.spawn(move || {
            let (mut written, mut failed) = (Vec::new(), Vec::new());
            while ended.recv_timeout(Duration::from_millis(500)) == Err(RecvTimeoutError::Timeout) {
                mount(shop, folder);
                let name = format!("map-{}", written.len() + failed.len());
                match server
                    .request(MAPS, &["--json", &json!({"metadata": {"name": name}}).to_string()])
                {
                    Ok(_) => written.push(name),
                    Err(error) => failed.push(error),
                }
            }

            (written, failed)
        });

        asked(&main, &["rotate-ca", "main", "--overlap=10s"]);
        main.until_ready();
        drop(end);
        writer.join().unwrap()
    });
    assert!(
        !value(&shop, "main-binding", "ca.crt").contains(authority.trim_end()),
        "the former CA is gone"
    );
    println!("{} writes, and these failed: {failed:?}", written.len());
    // An etcd with TLS cuts off the requests that are in flight when it stops, and each member
    // stops twice. gRPC has one message for an answer that ends before its headers, and one for an
    // answer that ends after them.
    let cuts = ["missing HTTP content-type", "server closed the stream without sending trailers"];
    let is_cut_off = |error: &String| cuts.iter().any(|cut| error.contains(cut));
    assert!(written.len() > 20, "{failed:?}");
    assert!(failed.len() <= 6, "{failed:?}");
    assert!(failed.iter().all(is_cut_off), "{failed:?}");

    drop(server);
    let listed = ApiServer::start(folder.path(), &store).request(MAPS, &[]).unwrap();
    assert!(written.iter().all(|name| listed.contains(&format!("\"{name}\""))), "{listed}");
}
