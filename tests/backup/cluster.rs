//! A cluster of bare etcd processes.

use std::collections::VecDeque;
use std::fs::File;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};
use std::sync::{Mutex, PoisonError};

use etcd_warden::internal::etcd_client::{Endpoint, KeyHash};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};

use super::etcds::etcd;
use super::gateway::post;
use super::program::until;
use super::relay::Peers;

/// Seven addresses of the loopback network that only their owner uses. So no port is taken between
/// the moment in which one is chosen and the moment in which a program listens on it.
#[derive(Debug)]
pub struct Network(u8);

/// The networks that are free, the one that was used longest ago first.
static FREE: Mutex<Option<VecDeque<u8>>> = Mutex::new(None);

fn with_free<T>(change: impl FnOnce(&mut VecDeque<u8>) -> T) -> T {
    change(
        FREE.lock()
            .unwrap_or_else(PoisonError::into_inner)
            .get_or_insert_with(|| (0..31).collect()),
    )
}

impl Network {
    /// Returns a free one of this process. Other processes of this machine have other ones.
    pub fn next() -> Self {
        let mut found = None;
        until("a network is free", || {
            found = with_free(VecDeque::pop_front);
            found.is_some()
        });
        Self(found.unwrap())
    }

    /// Returns one of its addresses, by number.
    pub fn address(&self, number: usize) -> Ipv4Addr {
        let process = std::process::id().to_be_bytes();
        Ipv4Addr::new(
            127,
            128 | process[2],
            process[3],
            self.0 * 8 + u8::try_from(number).unwrap() + 1,
        )
    }
}

impl Drop for Network {
    fn drop(&mut self) {
        with_free(|free| free.push_back(self.0));
    }
}

/// Members, by number. They are killed when it is dropped.
pub struct Cluster {
    directory: tempfile::TempDir,
    /// Directory of etcd.
    pub etcd: PathBuf,
    /// Directory of etcdutl and etcdctl. Those of 3.6 work with every minor.
    pub tools: PathBuf,
    members: Vec<Option<Child>>,
    /// Further flags of each etcd.
    flags: Vec<String>,
    /// Passes the members' messages on to each other.
    peers: Peers,
    network: Network,
}

/// What a member contained at one moment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Sample {
    /// Index of the last entry that it had applied.
    pub index: u64,
    pub hash: KeyHash,
}

impl Cluster {
    /// Starts a cluster.
    pub fn start(minor: &str, count: usize) -> Self {
        Self::start_with(minor, count, &[])
    }

    /// Starts a cluster whose members have further flags. `DIRECTORY` in them stands for the
    /// cluster's directory.
    pub fn start_with(minor: &str, count: usize, flags: &[&str]) -> Self {
        let (etcd, tools) = (etcd(minor), etcd("3.6"));
        let (directory, network) = (tempfile::tempdir().unwrap(), Network::next());
        let flags = flags
            .iter()
            .map(|flag| flag.replace("DIRECTORY", directory.path().to_str().unwrap()))
            .collect();
        let peers = Peers::start((0..count).map(|member| network.address(member)));
        let mut cluster =
            Self { directory, etcd, tools, members: Vec::new(), flags, peers, network };
        cluster.members.resize_with(count, || None);
        (0..count).for_each(|member| cluster.start_member(member));
        cluster.until_writable();
        cluster
    }

    pub fn directory(&self) -> &Path {
        self.directory.path()
    }

    pub fn client(&self, member: usize) -> SocketAddr {
        (self.network.address(member), 2379).into()
    }

    pub fn url(&self, member: usize) -> String {
        format!("http://{}", self.client(member))
    }

    pub fn data(&self, member: usize) -> PathBuf {
        self.directory().join(format!("data-{member}"))
    }

    /// Starts a member with the data that it has.
    pub fn start_member(&mut self, member: usize) {
        self.members[member] =
            Some(self.spawn(member, &self.data(member), &self.initial_cluster(), &[]));
    }

    pub fn count(&self) -> usize {
        self.members.len()
    }

    fn initial_cluster(&self) -> String {
        let all: Vec<String> =
            (0..self.count()).map(|other| format!("m{other}={}", self.peer_url(other))).collect();
        all.join(",")
    }

    fn token(&self) -> String {
        format!("test-{}", self.network.address(0))
    }

    /// Cuts a member off from its peers. Clients still reach it.
    pub fn cut_off(&self, member: usize, id: u64) {
        self.peers.cut_off(Some((self.network.address(member), id)));
    }

    pub fn reconnect(&self) {
        self.peers.cut_off(None);
    }

    /// Runs etcdctl for a member.
    pub fn etcdctl(&self, member: usize, arguments: &[&str]) -> Output {
        let mut command = Command::new(self.tools.join("etcdctl"));
        command.args(["--endpoints", &self.url(member)]).args(arguments).output().unwrap()
    }

    /// Replaces the data of all members by a snapshot, as etcd's manual says. The cluster keeps its
    /// id.
    pub fn rewind(&mut self, snapshot: &Path) {
        self.members.iter_mut().for_each(end);
        (0..self.count()).for_each(|member| self.restore_data(member, snapshot));
        (0..self.count()).for_each(|member| self.start_member(member));
    }

    /// Replaces the data of a member that doesn't run.
    pub fn restore_data(&self, member: usize, snapshot: &Path) {
        std::fs::remove_dir_all(self.data(member)).unwrap();
        let own = self.etcd.join("etcdutl");
        let mut command = Command::new(if own.exists() { own } else { self.tools.join("etcdutl") });
        command
            .args(["snapshot", "restore"])
            .arg(snapshot)
            .arg("--data-dir")
            .arg(self.data(member));
        command.args([
            "--name",
            &format!("m{member}"),
            "--initial-cluster",
            &self.initial_cluster(),
        ]);
        command.args(["--initial-cluster-token", &self.token()]);

        let output = command
            .args(["--initial-advertise-peer-urls", &self.peer_url(member)])
            .output()
            .unwrap();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    }

    /// Ends all members, and makes the first one a cluster of its own with the data that it has. It
    /// keeps the id.
    pub fn force_new_cluster(&mut self) {
        self.members.iter_mut().for_each(end);
        self.members.truncate(1);
        self.members[0] =
            Some(self.spawn(0, &self.data(0), &self.initial_cluster(), &["--force-new-cluster"]));
    }

    /// Ends all members, and starts the first one on a recovered data directory, which moves to the
    /// place of its own.
    pub fn recover_in_place(&mut self, data: &Path) {
        self.members.iter_mut().for_each(end);
        self.members.truncate(1);
        std::fs::remove_dir_all(self.data(0)).unwrap();
        std::fs::rename(data, self.data(0)).unwrap();
        self.start_member(0);
    }

    /// Ends all members, and deletes their data. With the same flags, they get the same ids again.
    pub fn lose_data(&mut self) {
        self.members.iter_mut().for_each(end);
        (0..self.count()).for_each(|member| std::fs::remove_dir_all(self.data(member)).unwrap());
    }

    pub fn peer_url(&self, member: usize) -> String {
        format!("http://{}:2380", self.network.address(member))
    }

    fn spawn(&self, member: usize, data: &Path, all: &str, flags: &[&str]) -> Child {
        let log = File::create(self.directory().join(format!("etcd-{member}.log"))).unwrap();
        let (client, peer) = (self.url(member), self.peer_url(member));
        let mut command = Command::new("setpriv");
        command.args(["--pdeathsig", "KILL", "--"]).arg(self.etcd.join("etcd"));
        command.args([
            "--name",
            &format!("m{member}"),
            "--initial-cluster",
            all,
            "--unsafe-no-fsync",
        ]);
        command.arg("--data-dir").arg(data).args(["--initial-cluster-token", &self.token()]);
        command.args(["--listen-client-urls", &client, "--advertise-client-urls", &client]);

        let behind_relay = peer.replace(":2380", ":2381");
        command.args(&self.flags).args([
            "--listen-peer-urls",
            &behind_relay,
            "--initial-advertise-peer-urls",
            &peer,
        ]);
        command.args(flags).stdout(Stdio::null()).stderr(log).spawn().unwrap()
    }

    /// Starts a recovered data directory in the place of the members, which must not run any more.
    pub fn replace_by(&mut self, data: &Path) {
        self.members.iter_mut().for_each(end);
        let alone = format!("m0={}", self.peer_url(0));
        self.members = vec![Some(self.spawn(0, data, &alone, &[]))];
        until("the recovered member serves", || {
            post(self.client(0), "/v3/kv/range", &json!({"key": "AA=="})).is_some()
        });
    }

    /// Starts the first member, which must not run, on a recovered data directory. It elects itself
    /// at once.
    pub fn inspect(&mut self, data: &Path) {
        let (alone, flags) = (
            format!("m0={}", self.peer_url(0)),
            ["--heartbeat-interval=10", "--election-timeout=50"],
        );
        self.members[0] = Some(self.spawn(0, data, &alone, &flags));
    }

    pub fn kill(&mut self, member: usize) {
        end(&mut self.members[member]);
    }

    pub fn signal(&self, member: usize, signal: Signal) {
        kill_process(Pid::from_child(self.members[member].as_ref().unwrap()), signal).unwrap();
    }

    /// Ends a member as a kubelet does.
    pub fn terminate(&mut self, member: usize) {
        self.signal(member, Signal::TERM);
        self.members[member].take().unwrap().wait().unwrap();
    }

    pub fn until_writable(&self) {
        let put = json!({"key": "YmVnaW4=", "value": "eA=="});
        until("the cluster accepts writes", || post(self.client(0), "/v3/kv/put", &put).is_some());
    }

    /// Sends a request to a member. Returns `None` if etcd rejects it.
    pub fn ask(&self, member: usize, path: &str, body: &Value) -> Option<Value> {
        post(self.client(member), path, body)
    }

    pub fn endpoint(&self, member: usize) -> Endpoint {
        Endpoint::new(&self.url(member), None, None).unwrap()
    }

    /// Returns what a member contains, at a moment in which nothing changes.
    pub async fn sample(&self, member: usize) -> Sample {
        let endpoint = self.endpoint(member);
        loop {
            let before = endpoint.status().await.unwrap();
            let revision = before.header.unwrap().revision;
            let hash = endpoint.hash(revision).await.unwrap();
            let after = endpoint.status().await.unwrap();

            // The status isn't one consistent state either.
            if before.raft_applied_index == after.raft_applied_index
                && revision == after.header.unwrap().revision
            {
                return Sample { index: after.raft_applied_index, hash };
            }
        }
    }
}

fn end(member: &mut Option<Child>) {
    if let Some(mut process) = member.take() {
        process.kill().unwrap();
        process.wait().unwrap();
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        if std::thread::panicking() {
            for member in 0..self.members.len() {
                let log =
                    std::fs::read_to_string(self.directory().join(format!("etcd-{member}.log")));
                let log = log.unwrap_or_default();
                let lines: Vec<&str> = log.lines().rev().take(5).collect();
                println!("member {member}:\n{}", lines.join("\n"));
            }
        }
        self.members.iter_mut().for_each(end);
    }
}
