//! A Kubernetes API server that stores its objects in the source, and two of its clients with
//! leader election.

use std::fs::{self, File};
use std::process::{Child, Command};

use serde_json::{Value, json};

use super::source::Site;
use crate::shop::part;
use crate::writer::until;

const SERVER: &str = "https://127.0.0.1:6443";
const CLIENTS: [&str; 2] = ["kube-scheduler", "kube-controller-manager"];

pub struct Kubernetes {
    processes: Vec<Child>,
    leases: [Value; 2],
}

impl Kubernetes {
    pub fn start(site: &Site, endpoints: &[String]) -> Self {
        let folder = site.shop.directory();
        let config = json!({
            "clusters": [{
                "name": "c",
                "cluster": {"server": SERVER, "insecure-skip-tls-verify": true}
            }],
            "users": [{"name": "u", "user": {"token": "secret"}}],
            "contexts": [{"name": "x", "context": {"cluster": "c", "user": "u"}}],
            "current-context": "x",
        });
        fs::write(folder.join("admin"), config.to_string()).unwrap();
        fs::write(folder.join("tokens"), "secret,admin,1,system:masters").unwrap();
        let run = |program: &str, flags: &str| {
            let mut command = site.client.command(part("kubernetes-1.30").join(program));
            let log = File::create(folder.join(format!("log-{program}"))).unwrap();
            command.current_dir(folder).args(flags.split(' ')).stderr(log).spawn().unwrap()
        };

        let flags = format!(
            "--etcd-servers={} --tls-cert-file=tls.crt --tls-private-key-file=tls.key \
             --token-auth-file=tokens --advertise-address=10.9.0.1 --service-account-issuer=test \
             --service-account-key-file=tls.crt --service-account-signing-key-file=tls.key",
            endpoints.join(",")
        );
        let mut processes = vec![run("kube-apiserver", &flags)];
        processes.extend(CLIENTS.map(|client| run(client, "--kubeconfig=admin --secure-port=0")));
        until("elected leaders", || {
            CLIENTS.iter().all(|client| lease(client)["holderIdentity"].is_string())
        });
        Self { processes, leases: CLIENTS.map(lease) }
    }

    /// A client that loses its lease exits.
    pub fn assert_leases_kept(&mut self) {
        for (client, first) in CLIENTS.iter().zip(&self.leases) {
            let last = lease(client);
            until("renewed a lease", || {
                lease(client)["renewTime"].as_str() > last["renewTime"].as_str()
            });
            for field in ["holderIdentity", "acquireTime", "leaseTransitions"] {
                assert_eq!(last[field], first[field], "{client}");
            }
        }
        assert!(self.processes.iter_mut().all(|process| process.try_wait().unwrap().is_none()));
    }
}

fn lease(name: &str) -> Value {
    let url = format!("{SERVER}/apis/coordination.k8s.io/v1/namespaces/kube-system/leases/{name}");
    let output = Command::new("curl")
        .args(["-sk", "--noproxy", "*", "--oauth2-bearer", "secret", &url])
        .output();
    serde_json::from_slice::<Value>(&output.unwrap().stdout).unwrap_or_default()["spec"].clone()
}
