//! One bed. `tests/cluster/bed` starts it. It ends when it is dropped, and the kernel ends it if
//! this process is killed.

use std::path::{Path, PathBuf};
use std::process::{ChildStdin, Command, Stdio};
use std::sync::{OnceLock, atomic::AtomicU32, atomic::Ordering};
use std::time::Duration;

use super::api::Api;
use super::kubectl::{Kubectl, Output};
use super::{Mark, Namespace, Write, audit, eventually};

/// Directory of all beds. Each bed keeps its files in the subdirectory with its number.
pub const FOLDER: &str = "/run/etcd-warden-bed";

/// Options of a bed.
#[derive(Default)]
pub struct Options<'a> {
    /// The Kubernetes minor version, 1.36 by default. With minors other than this and 1.30, only
    /// the API server and etcd run.
    pub kubernetes: Option<&'a str>,
    /// Whether to start two nodes instead of one.
    pub two_nodes: bool,
    /// Whether to start only the API server and etcd.
    pub control_plane: bool,
    /// Whether DNS caches answers for 30 s.
    pub slow_dns: bool,
    /// Additional flags of the API server.
    pub apiserver_flags: Vec<String>,
}

/// A Kubernetes cluster whose components are processes on this machine.
pub struct Bed {
    pub number: u32,
    kubectl: Kubectl,
    kubeconfig: PathBuf,
    logs: PathBuf,
    namespaces: AtomicU32,
    /// Standard input of the process that started the bed. The bed ends when this closes.
    lifeline: Option<ChildStdin>,
}

impl Bed {
    /// Returns the bed that the scenarios of this process share, each in a namespace of its own: a
    /// bed takes 8 s and 800 MB, a namespace nothing. The bed ends with the process.
    pub fn shared() -> &'static Self {
        static SHARED: OnceLock<Bed> = OnceLock::new();
        SHARED.get_or_init(Self::start)
    }

    /// Starts a bed with one node, for a scenario that would disturb others.
    pub fn start() -> Self {
        Self::with_options(&Options::default())
    }

    /// Starts only the API server and etcd of a minor version.
    pub fn control_plane(minor: &str) -> Self {
        Self::with_options(&Options {
            kubernetes: Some(minor),
            control_plane: true,
            ..Options::default()
        })
    }

    /// Starts a bed. Panics, with what is missing, if this machine can't run one.
    pub fn with_options(options: &Options<'_>) -> Self {
        let mut command = script(&["up", "--tied"]);
        if let Some(minor) = options.kubernetes {
            command.args(["--kubernetes", minor]);
        }
        if options.two_nodes {
            command.args(["--nodes", "2"]);
        }

        command.args(options.slow_dns.then_some("--slow-dns"));
        if options.control_plane {
            command.arg("--control-plane");
        }
        for flag in &options.apiserver_flags {
            command.args(["--apiserver-flag", flag]);
        }

        let mut child = command
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();

        // `wait_with_output` would close it.
        let lifeline = child.stdin.take();
        let output = child.wait_with_output().unwrap();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));

        let number = String::from_utf8(output.stdout).unwrap().trim().to_owned();
        let folder = Path::new(FOLDER).join(&number);
        Self {
            number: number.parse().unwrap(),
            kubectl: Kubectl::new(&folder.join("kubectl"), &folder.join("kubeconfig/admin")),
            kubeconfig: folder.join("kubeconfig/admin"),
            logs: folder.join("log"),
            namespaces: AtomicU32::new(0),
            lifeline,
        }
    }

    /// Returns the host's address on the bed's network. The bed can call servers that listen there.
    pub fn host(&self) -> String {
        format!("10.199.{}.1", self.number)
    }

    /// Runs kubectl as the administrator.
    pub fn kubectl(&self, arguments: &[&str]) -> Output {
        self.kubectl.run(arguments, "")
    }

    /// Runs kubectl with `input` on its standard input.
    pub fn kubectl_with(&self, arguments: &[&str], input: &str) -> Output {
        self.kubectl.run(arguments, input)
    }

    /// Applies objects in YAML or JSON.
    #[track_caller]
    pub fn apply(&self, objects: &str) {
        self.kubectl_with(&["apply", "--filename", "-"], objects).ok();
    }

    /// Returns a client of the API server, as the administrator, without kubectl in between.
    pub fn api(&self) -> Api {
        Api::new(&self.kubeconfig)
    }

    /// Returns the path of the administrator's kubeconfig.
    pub fn kubeconfig(&self) -> &Path {
        &self.kubeconfig
    }

    /// Returns a kubectl command that hasn't run yet, so that the caller can set more than its
    /// arguments.
    pub fn kubectl_command(&self, arguments: &[&str]) -> Command {
        self.kubectl.command(arguments)
    }

    /// Creates a new namespace.
    pub fn namespace(&self) -> Namespace<'_> {
        Namespace::new(
            self,
            format!("scenario-{}", self.namespaces.fetch_add(1, Ordering::Relaxed)),
        )
    }

    /// Runs a command inside the bed's Linux namespaces.
    pub fn exec(&self, command: &[&str]) -> Output {
        Output::run(script(&["exec", &self.number.to_string()]).args(command), "")
    }

    /// Kills one of the bed's programs, such as `kube-apiserver` or `kubelet-1`, as a crash would.
    #[track_caller]
    pub fn stop(&self, program: &str) {
        Output::run(&mut script(&["stop", &self.number.to_string(), program]), "").ok();
    }

    /// Starts a stopped program again.
    #[track_caller]
    pub fn start_again(&self, program: &str) {
        Output::run(&mut script(&["start", &self.number.to_string(), program]), "").ok();
    }

    /// Kills the API server, and waits until it is ready again.
    #[track_caller]
    pub fn restart_api_server(&self) {
        self.stop("kube-apiserver");
        self.start_again("kube-apiserver");
        eventually(Duration::from_mins(2), "the API server is back", || {
            self.kubectl(&["get", "--raw=/readyz"]).attempt()
        });
    }

    /// Imports an image from a tar file into every node.
    #[track_caller]
    pub fn load(&self, image: &Path) {
        Output::run(script(&["load", &self.number.to_string()]).arg(image), "").ok();
    }

    /// Runs `ctr` on the first node, for the kubelet's containers.
    pub fn containerd(&self, command: &[&str]) -> Output {
        let socket = format!("{FOLDER}/{}/node-1/containerd.sock", self.number);
        self.exec(&[&["ctr", "--address", &socket, "--namespace", "k8s.io"], command].concat())
    }

    /// Returns the current end of the API server's audit log, from which to count writes.
    pub fn mark(&self) -> Mark {
        audit::mark(&self.logs)
    }

    /// Returns the writes that the API server has answered since `mark`.
    pub fn writes_since(&self, mark: Mark) -> Vec<Write> {
        audit::writes_since(&self.logs, mark)
    }

    /// Installs the resource definitions, and waits until the API server serves them.
    pub fn install_etcd_crd(&self) {
        self.apply(include_str!("../manifests/etcd-crd.yaml"));
        self.apply(include_str!("../../../manifests/crd/etcdopstasks.yaml"));
        eventually(Duration::from_secs(20), "the API server serves Etcds", || {
            self.kubectl(&["get", "etcds.druid.gardener.cloud,etcdopstasks.druid.gardener.cloud"])
                .attempt()
        });
    }
}

impl Drop for Bed {
    fn drop(&mut self) {
        self.lifeline = None;
        let ended = Output::run(&mut script(&["down", &self.number.to_string()]), "");
        // A second panic would hide the first.
        if !std::thread::panicking() {
            ended.ok();
        }
    }
}

/// Returns a command that runs the bed's script.
pub fn script(arguments: &[&str]) -> Command {
    let mut command = Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/cluster/bed"));
    command.args(arguments);
    command
}

/// Returns the directory of a part that `bed build` has built.
#[track_caller]
pub fn part(name: &str) -> PathBuf {
    Output::run(&mut script(&["part", name]), "").ok().trim_end().into()
}
