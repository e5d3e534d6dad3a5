//! A control plane on loopback: etcd, kube-apiserver and kube-controller-manager.

use std::collections::BTreeMap;
use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use serde_json::Value;

use crate::harness::api::Api;
use crate::harness::{Follow, Output, eventually, part};
use crate::scenarios::production::ApiServer;

pub(super) const SOON: Duration = Duration::from_mins(3);
/// After this time without a write, the controllers have settled. It is longer than the period of
/// the PV controller.
const QUIET: Duration = Duration::from_secs(3);

pub(super) fn kubectl(folder: &Path, line: &str, input: &str) -> Output {
    let mut command = Command::new(part("kubernetes-1.36").join("kubectl"));
    Output::run(
        command
            .env_clear()
            .current_dir(folder)
            .arg("--kubeconfig=kubeconfig")
            .args(line.split(' ')),
        input,
    )
}

pub(super) fn start_controllers(folder: &Path, minor: &str) -> Follow {
    let flags = "--kubeconfig=kubeconfig --leader-elect=false --secure-port=0 \
                 --service-account-private-key-file=accounts.key --root-ca-file=apiserver.crt \
                 --pvclaimbinder-sync-period=2s --kube-api-qps=200 \
                 --controllers=*,-certificatesigningrequest-signing-controller,-node-lifecycle-controller";
    let mut command =
        Command::new(part(&format!("kubernetes-{minor}")).join("kube-controller-manager"));
    command.env_clear().current_dir(folder).args(flags.split(' '));
    Follow::program(command.stderr(File::create(folder.join("controllers.log")).unwrap()))
}

/// etcd and the API server.
pub(super) struct Plane {
    pub(super) api: Api,
    pub(super) url: String,
    /// The API server's `--etcd-prefix`.
    pub(super) prefix: String,
    tools: PathBuf,
    _running: (ApiServer, Option<Follow>),
    folder: tempfile::TempDir,
}

impl Plane {
    pub(super) fn start(minor: &str) -> Self {
        let [plane] = Self::start_all(minor, ["/registry"], "");
        plane
    }

    /// Starts an API server for each prefix, all with one etcd. That belongs to the first.
    pub(super) fn start_all<const N: usize>(
        minor: &str,
        prefixes: [&str; N],
        more: &str,
    ) -> [Self; N] {
        // The controller manager deletes host paths only below /tmp.
        let folders = prefixes.map(|prefix| (prefix, tempfile::tempdir_in("/tmp").unwrap()));
        let host = format!("http://127.78.{}.{}", fastrand::u8(..), fastrand::u8(1..255));
        let (url, tools) = (&format!("{host}:2379"), part("etcd-3.6"));
        let flags = format!(
            "--data-dir=data --unsafe-no-fsync --log-level=panic --listen-client-urls={url} \
             --advertise-client-urls={url} --listen-peer-urls={host}:2380"
        );

        let mut etcd = Some(Follow::program(
            Command::new(tools.join("etcd"))
                .env_clear()
                .current_dir(&folders[0].1)
                .args(flags.split(' ')),
        ));
        std::thread::scope(|threads| {
            let starting = folders.map(|(prefix, folder)| {
                let flags = format!(
                    "--etcd-servers={url} --etcd-compaction-interval=0 --etcd-prefix={prefix} \
                     {more}"
                );
                threads.spawn(move || {
                    (ApiServer::start_minor(folder.path(), flags.trim_end(), minor), prefix, folder)
                })
            });
            starting.map(|thread| {
                let (server, prefix, folder) = thread.join().unwrap();
                Self {
                    api: Api::new(&folder.path().join("kubeconfig")),
                    url: url.clone(),
                    prefix: prefix.to_owned(),
                    tools: tools.clone(),
                    _running: (server, etcd.take()),
                    folder,
                }
            })
        })
    }

    pub(super) fn folder(&self) -> &Path {
        self.folder.path()
    }

    fn command(&self, program: &Path, line: &str) -> Command {
        let mut command = Command::new(program);
        command
            .env_clear()
            .env("ETCDCTL_ENDPOINTS", &self.url)
            .current_dir(self.folder())
            .args(line.split_whitespace());
        command
    }

    /// Returns the program, with nothing else in its `PATH` unless it reads a store.
    pub(super) fn warden(&self, line: &str) -> Command {
        let mut command = self.command(env!("CARGO_BIN_EXE_etcd-warden").as_ref(), line);
        command.envs(line.contains("./store").then_some(("PATH", &self.tools)));
        command
    }

    pub(super) fn etcdctl(&self, line: &str) -> String {
        let output = self.command(&self.tools.join("etcdctl"), line).output().unwrap();
        assert!(output.status.success(), "{line}: {output:?}");
        String::from_utf8_lossy(&output.stdout).into_owned()
    }

    pub(super) fn read(&self, key: &str) -> Value {
        serde_json::from_str(&self.etcdctl(&format!("get {key} --write-out=json"))).unwrap()
    }

    /// Returns the keys with its prefix at a revision, or now for 0. Each has the revision of its
    /// last write.
    pub(super) fn keys(&self, revision: usize) -> BTreeMap<String, u64> {
        let answer = self.read(&format!("{}/ --prefix --keys-only --rev={revision}", self.prefix));
        let key = |it: &Value| {
            String::from_utf8(BASE64_STANDARD.decode(it["key"].as_str().unwrap()).unwrap())
        };
        let pairs = answer["kvs"].as_array().unwrap().iter();
        pairs.map(|it| (key(it).unwrap(), it["mod_revision"].as_u64().unwrap())).collect()
    }

    pub(super) fn revision(&self) -> usize {
        self.read("none")["header"]["revision"].as_u64().unwrap().try_into().unwrap()
    }

    /// Returns no objects for a resource that doesn't exist.
    pub(super) fn list(&self, path: &str) -> Vec<Value> {
        let mut answer = self.api.get(path);
        assert!(answer.is_ok() || answer.code == 404, "{path}: {}", answer.body);
        serde_json::from_value(answer.body["items"].take()).unwrap_or_default()
    }

    pub(super) fn settle(&self) {
        let mut last = (0, Instant::now());
        eventually(SOON, "the controllers have settled", || {
            std::thread::sleep(QUIET / 6);
            let revision = self.revision();
            if revision != last.0 {
                last = (revision, Instant::now());
            }
            last.1.elapsed() > QUIET
        });
    }
}
