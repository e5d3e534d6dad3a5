//! An Etcd `main` in the namespace `shop`. Its pods are processes, and the test takes the place of
//! its controller.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::fs;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};
use std::sync::atomic::{AtomicU8, Ordering};
use std::time::{Duration, Instant};

use etcd_warden::internal::member::{
    BOOTSTRAP_PERMIT, BootstrapPermit, ClusterId, ClusterRecord, Config, EVICTION_REQUEST,
    Endpoints, EtcdSettings, EvictionRequest, MEMBER_REPORT, Owner, Report, RestoreRequest, Role,
    Scheme, Starts, TlsFiles, Volume, WaitReason, Waiting, encode,
};
use rustix::process::{Pid, Signal, kill_process};

pub use etcds::{etcd, part};

use super::api::Api;
use super::disk::Disk;
use super::network::{Network, Node};

#[path = "../support/etcds.rs"]
#[allow(dead_code, reason = "not every test crate uses all of it")]
mod etcds;

/// Longer than any successful operation takes on a busy machine.
pub const SOON: Duration = Duration::from_secs(90);
const STEP: Duration = Duration::from_millis(100);

/// The Etcd with everything around it.
pub struct Shop {
    pub api: Api,
    pub config: Config,
    /// The directory of the etcd in the pods' image.
    pub etcd: PathBuf,
    /// The etcd-warden in the pods' image: this build, or `ETCD_WARDEN_PROGRAM`.
    pub program: PathBuf,
    /// Further flags of the agents.
    pub flags: Vec<&'static str>,
    /// The endpoints of a source that the spec no longer lists. Pods keep them.
    pub former_endpoints: Vec<String>,
    /// The user as which agents run, or `None` for root.
    pub user: Option<u32>,
    /// The Secret that `spec.etcd.authSecretRef` names. With one, the pods also have a key for
    /// tokens.
    pub password_secret: Option<&'static str>,
    /// Lines that another Etcd adds to the hosts files.
    pub more_hosts: String,
    /// Whether the source members can't reach the pods of this Etcd by their names.
    pub hidden: bool,
    /// The address behind the client Service, or `None` for all members.
    pub service: Option<Ipv4Addr>,
    /// The lines between the nodes, if the test has created any.
    pub network: Network,
    /// The separate disks of nodes.
    pub disks: BTreeMap<Node, Disk>,
    /// What the controller has recorded about the members' volumes.
    pub starts: Starts,
    /// How long `until` waits.
    pub patience: Duration,
    directory: tempfile::TempDir,
    kubeconfig: PathBuf,
    network_numbers: [u8; 2],
    members: BTreeMap<u32, Member>,
    pub(super) sources: BTreeMap<u8, Child>,
}

/// A member's pod.
struct Member {
    process: Child,
    log: PathBuf,
}

impl Shop {
    /// Creates an Etcd without pods. Must be called in a runtime that outlives it.
    pub async fn open(replicas: u32, etcd: &Path) -> Self {
        static NUMBER: AtomicU8 = AtomicU8::new(0);

        let number = NUMBER.fetch_add(1, Ordering::Relaxed);
        let process = u8::try_from(std::process::id() % 200).unwrap();
        let directory = tempfile::tempdir().unwrap();
        let (api, address) = Api::serve().await;
        let kubeconfig = directory.path().join("kubeconfig");
        let text = format!(
            "apiVersion: v1\nkind: Config\nclusters: [{{name: c, cluster: {{server: \
             'http://{address}'}}}}]\n\
             users: [{{name: u, user: {{token: t}}}}]\n\
             contexts: [{{name: x, context: {{cluster: c, user: u, namespace: shop}}}}]\n\
             current-context: x\n"
        );

        fs::write(&kubeconfig, text).unwrap();
        let shop = Self {
            api,
            config: config(replicas),
            etcd: etcd.to_owned(),
            program: std::env::var_os("ETCD_WARDEN_PROGRAM")
                .unwrap_or_else(|| env!("CARGO_BIN_EXE_etcd-warden").into())
                .into(),
            flags: Vec::new(),
            former_endpoints: Vec::new(),
            user: None,
            password_secret: None,
            more_hosts: String::new(),
            hidden: false,
            service: None,
            network: Network::default(),
            disks: BTreeMap::new(),
            starts: Starts::default(),
            patience: SOON,
            directory,
            kubeconfig,
            network_numbers: [process + 20, number],
            members: BTreeMap::new(),
            sources: BTreeMap::new(),
        };
        shop.render();
        shop
    }

    /// Writes the configuration, as the controller does.
    pub fn render(&self) {
        let data = [
            (Config::KEY, self.config.text()),
            (Starts::KEY, self.starts.text()),
            ("drain-seconds", "0".to_owned()),
        ];
        let data = data.map(|(key, text)| (key.to_owned(), text)).into();
        self.api.put_map(&Config::name(&self.config.owner.name), &data);
    }

    /// Creates the Etcd again, with the same claims. Everything else about the earlier one is
    /// forgotten.
    pub fn create_again(&mut self) {
        self.config.owner.uid = format!("{}-again", self.config.owner.uid);
        self.starts = Starts::default();
        self.api.forget("configmaps", &ClusterRecord::name(&self.config.owner.name));
        (0..self.config.replicas)
            .for_each(|ordinal| self.api.forget("pods", &self.config.pod(ordinal)));
        self.render();
    }

    pub fn address(&self, ordinal: u32) -> Ipv4Addr {
        let [second, third] = self.network_numbers;
        Ipv4Addr::new(127, second, third, 10 + u8::try_from(ordinal).unwrap())
    }

    /// Returns the address of a source member.
    pub fn source_address(&self, number: u8) -> Ipv4Addr {
        let [second, third] = self.network_numbers;
        Ipv4Addr::new(127, second, third, 100 + number)
    }

    /// Writes the hosts file with the names of pods, which members use. Returns its path.
    fn hosts(&self) -> PathBuf {
        self.write_hosts("hosts", &self.names(false))
    }

    /// Writes the hosts file of one node. Returns its path.
    pub fn hosts_of(&self, node: Node) -> PathBuf {
        if !self.network.is_empty() {
            return self.write_hosts(
                &format!("hosts-of-{node:?}"),
                &self.names_seen_by(Some(node), false),
            );
        }
        match node {
            Node::Member(_) => self.hosts(),
            Node::Source(_) => self.hosts_of_source(),
        }
    }

    /// Writes the hosts file of all source members. Returns its path.
    pub fn hosts_of_source(&self) -> PathBuf {
        self.write_hosts("hosts-of-source", &self.names(self.hidden))
    }

    fn write_hosts(&self, name: &str, names: &str) -> PathBuf {
        let path = self.directory.path().join(name);
        let text = format!("127.0.0.1 localhost\n{names}{}", self.more_hosts);

        // This very file is mounted for the members, which may read it at any time.
        if fs::read_to_string(&path).ok().as_ref() != Some(&text) {
            fs::write(&path, text).unwrap();
        }
        path
    }

    /// Returns the names of this Etcd and their addresses, as lines of a hosts file.
    pub fn names(&self, hidden: bool) -> String {
        self.names_seen_by(None, hidden)
    }

    fn names_seen_by(&self, viewer: Option<Node>, hidden: bool) -> String {
        let seen = |node| {
            let address = viewer.and_then(|viewer| self.network.address(viewer, node));
            address.unwrap_or_else(|| self.real_address(node))
        };
        let service =
            format!("{}-client.{}.svc", self.config.owner.name, self.config.owner.namespace);

        let mut text = String::new();
        for number in 1..=3 {
            writeln!(text, "{} {}", seen(Node::Source(number)), Self::source_name(number)).unwrap();
        }

        for ordinal in 0..9 {
            let address =
                if hidden { self.source_address(150) } else { seen(Node::Member(ordinal)) };
            writeln!(text, "{address} {}", self.config.host(ordinal)).unwrap();
            if self.service.is_none() {
                writeln!(text, "{address} {service}").unwrap();
            }
        }

        if let Some(address) = self.service {
            writeln!(text, "{address} {service}").unwrap();
        }
        text
    }

    /// Updates the hosts file of running pods.
    pub fn names_have_changed(&self) {
        self.hosts();
    }

    /// Returns the address at which a line between two nodes begins.
    pub fn line_address(&self, number: u8) -> Ipv4Addr {
        assert!(number < 40, "there are no addresses for so many lines");
        let [second, third] = self.network_numbers;
        Ipv4Addr::new(127, second, third, 160 + number)
    }

    pub fn real_address(&self, node: Node) -> Ipv4Addr {
        match node {
            Node::Member(ordinal) => self.address(ordinal),
            Node::Source(number) => self.source_address(number),
        }
    }

    /// Returns the path of a member's volume, as seen from outside its pod.
    pub fn volume(&self, ordinal: u32) -> PathBuf {
        let node = Node::Member(ordinal);
        self.disks.get(&node).map_or_else(|| self.data_path(node), Disk::seen)
    }

    /// Removes all data of a member. Its volume stays, also if that is a separate disk.
    pub fn empty_volume(&self, ordinal: u32) {
        for entry in fs::read_dir(self.volume(ordinal)).unwrap() {
            let path = entry.unwrap().path();
            if path.is_dir() { fs::remove_dir_all(path) } else { fs::remove_file(path) }.unwrap();
        }
    }

    /// Returns the path at which a node finds its data.
    pub fn data_path(&self, node: Node) -> PathBuf {
        self.directory.path().join(match node {
            Node::Member(ordinal) => format!("volume-{ordinal}"),
            Node::Source(number) => Self::source_name(number),
        })
    }

    /// Returns a command that runs in the namespaces of this process, ends with it, and sees the
    /// node's separate disk.
    pub fn command_of(&self, node: Node) -> Command {
        let mut command = Command::new("setpriv");
        command.args(["--pdeathsig", "KILL", "--"]);
        command.args(self.disks.get(&node).into_iter().flat_map(Disk::enter));
        command
    }

    /// Returns the directory with all files of this Etcd.
    pub fn directory(&self) -> &Path {
        self.directory.path()
    }

    /// Returns the directory that pods mount as `/var/etcd/ssl`.
    pub fn secrets(&self) -> PathBuf {
        self.directory.path().join("ssl")
    }

    /// Starts the pod with an ordinal. It is another pod than any earlier one of that name.
    pub fn start(&mut self, ordinal: u32) {
        let uid = self.create_pod(ordinal);
        self.run(ordinal, &uid);
    }

    /// Creates a pod whose agent doesn't run yet. Returns the pod's uid.
    pub fn create_pod(&mut self, ordinal: u32) -> String {
        static PODS: AtomicU8 = AtomicU8::new(0);

        let (pod, uid) =
            (self.config.pod(ordinal), format!("pod-{}", PODS.fetch_add(1, Ordering::Relaxed)));
        // A new pod has no report, but the controller has recorded what the last one reported.
        if let Some(seen) = self.report(ordinal).and_then(|report| report.seen_starts()) {
            self.starts.note(&pod, seen);
            self.render();
        }

        self.api.put_pod(&pod, &uid);
        uid
    }

    fn run(&mut self, ordinal: u32, uid: &str) {
        let node = Node::Member(ordinal);
        let (hosts, volume, secrets) = (self.hosts_of(node), self.data_path(node), self.secrets());
        fs::create_dir_all(self.volume(ordinal)).unwrap();
        fs::create_dir_all(&secrets).unwrap();

        let log = self.directory.path().join(format!("log-{ordinal}"));
        let file = fs::OpenOptions::new().create(true).append(true).open(&log).unwrap();

        // Like a container, the pod has separate mounts and processes. All of its processes end
        // with the first one, and none outlives the test.
        let script = "mount --bind \"$1\" /etc/hosts && mount -t tmpfs none /var && mkdir -p \
                      /var/etcd/ssl /var/etcd/token && { [ -z \"$TOKEN_KEY\" ] || echo \
                      \"$TOKEN_KEY\" >/var/etcd/token/key; } && mount --bind \"$2\" /var/etcd/ssl \
                      && shift 2 && exec setpriv --pdeathsig KILL $USER_FLAGS -- \"$@\"";
        let Owner { name, namespace, .. } = &self.config.owner;
        let scheme = self.config.endpoints.client_scheme.name();
        let mut endpoints = vec![format!("{scheme}://{name}-client.{namespace}.svc:2379")];
        endpoints
            .extend(self.config.source.iter().flat_map(|source| source.client_endpoints.clone()));
        endpoints.extend(self.former_endpoints.clone());

        let mut command = self.command_of(node);
        command.args(["unshare", "--mount", "--pid", "--fork", "--kill-child"]);
        command.args(["--mount-proc", "sh", "-c", script, "sh"]).args([&hosts, &secrets]);
        command.arg(&self.program);
        command
            .args([
                "agent",
                "--etcd-name",
                name,
                "--log-format",
                "text",
                "--stalled-after",
                "2",
                "--kubeconfig",
            ])
            .arg(&self.kubeconfig);
        command.args(["--service-endpoints", &endpoints.join(","), "--data-dir"]).arg(&volume);
        command.args(["--listen", &self.address(ordinal).to_string()]);
        command.args(&self.flags).env_clear();

        if let Some(secret) = self.password_secret {
            command
                .args(["--password-secret", secret])
                .env("TOKEN_KEY", "the key that all members share");
        }

        // Every image of etcd has etcdutl; the bed builds it once.
        let tools = etcd("3.6");
        let path = format!("{}:{}:/usr/bin:/bin", self.etcd.display(), tools.display());
        command.env("PATH", path).env("POD_NAME", self.config.pod(ordinal)).env("POD_UID", uid);

        let user =
            self.user.map_or_default(|id| format!("--reuid {id} --regid {id} --clear-groups"));
        command
            .env("USER_FLAGS", user)
            .env("POD_NAMESPACE", namespace)
            .env("HTTP_PROXY", "http://127.0.0.1:9");
        let process =
            command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(file).spawn().unwrap();
        self.members.insert(ordinal, Member { process, log });
    }

    /// Kills the processes of a pod, and starts them again in the same pod.
    pub fn restart_container(&mut self, ordinal: u32) {
        let uid = self.api.uid(&self.config.pod(ordinal));
        self.end(ordinal, Signal::KILL);
        self.run(ordinal, &uid);
    }

    /// Ends a pod with this signal.
    pub fn end(&mut self, ordinal: u32, signal: Signal) {
        let mut member = self.members.remove(&ordinal).unwrap();
        kill_process(first_process(member.process.id()), signal).unwrap();
        member.process.wait().unwrap();
    }

    /// Sends a signal to the etcd of a pod, or to all of its processes.
    pub fn signal(&self, ordinal: u32, only_etcd: bool, signal: Signal) {
        for child in self.children_of_agent(ordinal) {
            kill_process(child, signal).unwrap();
        }
        if !only_etcd {
            self.signal_agent(ordinal, signal);
        }
    }

    pub fn signal_agent(&self, ordinal: u32, signal: Signal) {
        kill_process(self.agent(ordinal), signal).unwrap();
    }

    pub fn has_etcd(&self, ordinal: u32) -> bool {
        !self.children_of_agent(ordinal).is_empty()
    }

    pub fn is_started(&self, ordinal: u32) -> bool {
        self.members.contains_key(&ordinal)
    }

    pub fn agent(&self, ordinal: u32) -> Pid {
        first_process(self.members[&ordinal].process.id())
    }

    fn children_of_agent(&self, ordinal: u32) -> Vec<Pid> {
        let children = format!("/proc/{0}/task/{0}/children", self.agent(ordinal).as_raw_nonzero());
        let children = fs::read_to_string(children).unwrap();
        children.split_whitespace().filter_map(|id| Pid::from_raw(id.parse().ok()?)).collect()
    }

    pub fn report(&self, ordinal: u32) -> Option<Report> {
        let text = self.api.annotation(&self.config.pod(ordinal), MEMBER_REPORT)?;
        Some(Report::read(&text).unwrap())
    }

    /// Returns the comparison in a member's report, or null.
    pub fn comparison(&self, ordinal: u32) -> serde_json::Value {
        let text = self.api.annotation(&self.config.pod(ordinal), MEMBER_REPORT).unwrap();
        serde_json::from_str::<serde_json::Value>(&text).unwrap()["stamp"]["comparison"].clone()
    }

    /// Asks a member to compare all voters, as the controller does. Returns the first result that
    /// decides something.
    pub async fn compare(&self, ordinal: u32, request_id: &str) -> serde_json::Value {
        self.compare_by("compareMembers", ordinal, request_id).await
    }

    pub async fn compare_by(
        &self,
        task: &str,
        ordinal: u32,
        request_id: &str,
    ) -> serde_json::Value {
        let request = serde_json::json!({"occasion": request_id, "task": task});
        self.api.annotate(
            &self.config.pod(ordinal),
            etcd_warden::internal::member::TASK_REQUEST,
            &encode(&request),
        );
        let is_decided = |result: serde_json::Value| {
            result["occasion"] == request_id && result["verdict"] != "undecided"
        };
        self.until(ordinal, "compared the members", |_| is_decided(self.comparison(ordinal))).await;
        self.comparison(ordinal)
    }

    /// Asks the first member to remove a source member, and waits for that.
    pub async fn evict(&self, request: &EvictionRequest) {
        self.api.annotate(&self.config.pod(0), EVICTION_REQUEST, &encode(request));
        let is_gone = |report: &Report| {
            report
                .eviction
                .as_ref()
                .is_some_and(|it| it.member == request.member && it.waiting.is_none())
        };
        self.until(0, "removed a source member", is_gone).await;
    }

    pub fn usage(&self, ordinal: u32) -> etcd_warden::internal::member::Usage {
        let text = self.api.annotation(&self.config.pod(ordinal), MEMBER_REPORT).unwrap();
        let report: serde_json::Value = serde_json::from_str(&text).unwrap();
        serde_json::from_value(report["usage"].clone()).unwrap_or_default()
    }

    /// Checks that a member has never reported its volume as unreadable, not even while it started.
    #[track_caller]
    pub fn lost_no_volume(&self, ordinal: u32) {
        for report in self.api.reports(&self.config.pod(ordinal)) {
            assert!(!matches!(report.volume, Volume::Unreadable(_)), "{report:#?}");
        }
    }

    /// Waits until a member's report matches.
    #[track_caller]
    pub fn until(
        &self,
        ordinal: u32,
        what: &str,
        fits: impl Fn(&Report) -> bool,
    ) -> impl Future<Output = Report> {
        let caller = std::panic::Location::caller();
        async move {
            let deadline = Instant::now() + self.patience;
            loop {
                let report = self.report(ordinal);
                if let Some(report) = report.as_ref().filter(|report| fits(report)) {
                    return report.clone();
                }

                if Instant::now() > deadline {
                    let log = self
                        .members
                        .get(&ordinal)
                        .map(|member| fs::read_to_string(&member.log).unwrap());
                    let log = log.unwrap_or_default();
                    let tail: Vec<&str> = log.lines().rev().take(40).collect();

                    panic!(
                        "{caller}: {}-{ordinal} never {what}: {report:#?}\n{}",
                        self.config.owner.name,
                        tail.join("\n")
                    );
                }

                tokio::time::sleep(STEP).await;
            }
        }
    }

    /// Waits until a member waits for this reason, with a message that contains these words.
    /// Returns the message.
    pub async fn until_waiting(&self, ordinal: u32, why: WaitReason, words: &[&str]) -> String {
        let fits = |waiting: &Waiting| {
            waiting.why == why && words.iter().all(|word| waiting.message.contains(word))
        };
        let what = format!("waited because of {why:?} with {words:?}");
        let report =
            self.until(ordinal, &what, |report| report.waiting.as_ref().is_some_and(fits)).await;
        report.waiting.unwrap().message
    }

    pub async fn until_voter(&self, ordinal: u32) -> Report {
        let votes = |report: &Report| {
            matches!(report.role, Some(Role::Voter | Role::Leader)) && report.waiting.is_none()
        };
        self.until(ordinal, "became a voter", votes).await
    }

    /// Grants the bootstrap permit as the controller does: once every volume is empty.
    pub async fn give_word(&self, attempt: u32) {
        self.until_empty().await;
        for ordinal in 0..self.config.replicas {
            self.give_word_to(ordinal, attempt);
        }
    }

    /// Waits until every volume is empty.
    pub async fn until_empty(&self) {
        for ordinal in 0..self.config.replicas {
            self.until(ordinal, "reported an empty volume", |report| {
                report.volume == Volume::Empty
            })
            .await;
        }
    }

    /// Grants the bootstrap permit of an attempt to one pod.
    pub fn give_word_to(&self, ordinal: u32, attempt: u32) -> BootstrapPermit {
        let token = BootstrapPermit::token(&self.config.owner.uid, attempt);
        let permit = BootstrapPermit {
            token,
            initial_cluster: self.config.initial_cluster(),
            restore: None,
        };
        self.api.annotate(&self.config.pod(ordinal), BOOTSTRAP_PERMIT, &encode(&permit));
        permit
    }

    /// Grants the permit to begin with a backup.
    pub fn give_word_to_restore(
        &self,
        attempt: u32,
        store: &Path,
        moment: &str,
    ) -> BootstrapPermit {
        let restore = RestoreRequest {
            store: store.to_str().unwrap().to_owned(),
            endpoint_url: None,
            credentials: None,
            moment: moment.to_owned(),
        };

        let permit = BootstrapPermit {
            token: BootstrapPermit::token(&self.config.owner.uid, attempt),
            initial_cluster: self.config.initial_cluster_of(1),
            restore: Some(restore),
        };
        self.api.annotate(&self.config.pod(0), BOOTSTRAP_PERMIT, &encode(&permit));
        permit
    }

    /// Bootstraps the cluster, and records it.
    pub async fn form(&mut self) -> ClusterId {
        for ordinal in 0..self.config.replicas {
            self.start(ordinal);
        }

        self.give_word(1).await;
        let mut cluster = None;
        for ordinal in 0..self.config.replicas {
            cluster = self.until_voter(ordinal).await.cluster;
        }

        let cluster = cluster.unwrap();
        self.api.put_map(
            &ClusterRecord::name(&self.config.owner.name),
            &ClusterRecord { cluster }.data(),
        );
        cluster
    }

    /// Runs the bed's etcdctl against a member.
    pub fn etcdctl(&self, endpoint: &str, arguments: &[&str]) -> String {
        // This flag also limits the login, by default to 2 s.
        let output = self.try_etcdctl(endpoint, &[&["--dial-timeout=20s"], arguments].concat());
        assert!(
            output.status.success(),
            "{arguments:?}: {}",
            String::from_utf8_lossy(&output.stderr)
        );
        String::from_utf8(output.stdout).unwrap()
    }

    /// Does the same, but may fail.
    pub fn try_etcdctl(&self, endpoint: &str, arguments: &[&str]) -> Output {
        let mut command = Command::new("unshare");
        let script = "mount --bind \"$1\" /etc/hosts && shift && exec \"$@\"";
        command.args(["--mount", "sh", "-c", script, "sh"]).arg(self.hosts());
        command.arg(etcd("3.6").join("etcdctl")).args([
            "--endpoints",
            endpoint,
            "--command-timeout",
            "20s",
        ]);

        if endpoint.starts_with("https") {
            let within =
                |path: &str| self.secrets().join(path.trim_start_matches("/var/etcd/ssl/"));
            command.arg("--cacert").arg(within(TlsFiles::CLIENT.ca).join("ca.crt"));
            command.arg("--cert").arg(within(TlsFiles::CLIENT.server).join("tls.crt"));
            command.arg("--key").arg(within(TlsFiles::CLIENT.server).join("tls.key"));
        }
        command.args(arguments).output().unwrap()
    }

    /// Returns the names of the voters and of the learners, as a member lists them.
    pub fn members(&self, endpoint: &str) -> (Vec<String>, Vec<String>) {
        let text = self.etcdctl(endpoint, &["member", "list"]);
        let lines =
            text.lines().map(|line| line.split(", ").map(str::to_owned).collect::<Vec<_>>());
        let (learners, voters): (Vec<_>, Vec<_>) = lines.partition(|fields| fields[5] == "true");
        let names = |lines: Vec<Vec<String>>| {
            let mut names: Vec<String> =
                lines.into_iter().map(|fields| fields[2].clone()).collect();
            names.sort();
            names
        };
        (names(voters), names(learners))
    }

    /// Returns the path of a running member's log.
    pub fn log(&self, ordinal: u32) -> PathBuf {
        self.members[&ordinal].log.clone()
    }

    pub fn client_url(&self, ordinal: u32) -> String {
        self.config.client_url(ordinal)
    }

    /// Returns the response to a probe, or `None` without one.
    pub async fn probe(&self, ordinal: u32, path: &str) -> Option<String> {
        self.get(ordinal, self.config.endpoints.readiness_port, &format!("{path} HTTP/1.1")).await
    }

    /// Returns the metrics of a member's etcd.
    pub async fn metrics(&self, ordinal: u32) -> String {
        // In HTTP/1.0, nothing stands between the pieces of a long answer.
        let port = etcd_warden::internal::agent::METRICS_PORT;
        self.get(ordinal, port, "/metrics HTTP/1.0").await.unwrap()
    }

    /// Waits until the members of a cluster without TLS have agreed on its version, such as 3.6.
    /// That takes some seconds after the last of them has started.
    #[track_caller]
    pub fn until_agreed(&self, version: &str) -> impl Future<Output = ()> {
        let caller = std::panic::Location::caller();
        async move {
            let (deadline, agreed) =
                (Instant::now() + SOON, format!("\"etcdcluster\":\"{version}."));
            loop {
                let answer =
                    self.get(0, self.config.endpoints.client_port, "/version HTTP/1.1").await;
                if answer.as_ref().is_some_and(|answer| answer.contains(&agreed)) {
                    return;
                }
                assert!(Instant::now() < deadline, "{caller}: the cluster's version is {answer:?}");
                tokio::time::sleep(STEP).await;
            }
        }
    }

    async fn get(&self, ordinal: u32, port: u16, request: &str) -> Option<String> {
        use tokio::io::{AsyncReadExt, AsyncWriteExt};

        let address = (self.address(ordinal), port);
        let mut stream = tokio::net::TcpStream::connect(address).await.ok()?;
        let request = format!("GET {request}\r\nhost: x\r\nconnection: close\r\n\r\n");
        stream.write_all(request.as_bytes()).await.ok()?;

        let mut answer = String::new();
        stream.read_to_string(&mut answer).await.ok()?;
        Some(answer)
    }
}

/// Returns the first process of a pod: the child of the process that created its namespaces.
fn first_process(outer: u32) -> Pid {
    let path = format!("/proc/{outer}/task/{outer}/children");
    let deadline = Instant::now() + SOON;
    loop {
        let children = fs::read_to_string(&path).unwrap();
        let child = children.split_whitespace().next().and_then(|id| id.parse().ok());
        if let Some(pid) = child.and_then(Pid::from_raw) {
            return pid;
        }

        assert!(Instant::now() < deadline, "the pod has no process");
        std::thread::sleep(STEP);
    }
}

impl Drop for Shop {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.print_ends_of_source_logs();
            match keep_logs(self.directory()) {
                Ok(folder) => println!("the whole logs are in {}", folder.display()),
                Err(error) => println!("the logs can't be kept: {error}"),
            }
        }

        let members = self.members.values_mut().map(|member| &mut member.process);
        for process in members.chain(self.sources.values_mut()) {
            let _ = process.kill();
            let _ = process.wait();
        }
    }
}

/// Copies the logs of the members and clients to a folder that outlasts the test.
fn keep_logs(directory: &Path) -> std::io::Result<PathBuf> {
    let kept = tempfile::TempDir::with_prefix_in("logs-", env!("CARGO_TARGET_TMPDIR"))?.keep();
    for entry in fs::read_dir(directory)? {
        let name = entry?.file_name();
        if name.to_string_lossy().starts_with("log-") {
            fs::copy(directory.join(&name), kept.join(name))?;
        }
    }

    Ok(kept)
}

fn config(replicas: u32) -> Config {
    Config {
        owner: Owner {
            name: "main".to_owned(),
            namespace: "shop".to_owned(),
            uid: "uid-1".to_owned(),
            member_name_prefix: None,
        },
        replicas,
        endpoints: Endpoints {
            peer_scheme: Scheme::Http,
            peer_port: 2380,
            client_scheme: Scheme::Http,
            client_port: 2379,
            readiness_port: 9095,
            additional_peer_urls: BTreeMap::new(),
            advertised: BTreeMap::new(),
            skip_client_san_verification: false,
        },
        etcd: EtcdSettings {
            quota_bytes: 2 << 30,
            snapshot_count: 10_000,
            metrics: "basic".to_owned(),
            enable_grpc_gateway: false,
            auto_compaction_mode: "periodic".to_owned(),
            auto_compaction_retention: "30m".to_owned(),
            freelist_type: "array".to_owned(),
        },
        source: None,
        ending: false,
        remaining: None,
        departed: BTreeMap::new(),
    }
}
