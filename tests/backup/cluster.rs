//! A cluster of bare etcd processes.

use std::fs::File;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicU8, Ordering};

use etcd_warden::etcd_client::Endpoint;
use etcd_warden::etcd_client::endpoint::KeyHash;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};

use super::etcds::etcd;
use super::gateway::post;
use super::program::until;

/// Seven addresses of the loopback network that only their owner uses. So no port is taken between the moment in which one
/// is chosen and the moment in which a program listens on it.
#[derive(Clone, Copy, Debug)]
pub struct Network(u8);

impl Network {
    /// Returns the next one of this process. Other processes of this machine have other ones.
    pub fn next() -> Self {
        static TAKEN: AtomicU8 = AtomicU8::new(0);
        Self(TAKEN.fetch_add(1, Ordering::Relaxed))
    }

    /// Returns one of its addresses, by number.
    pub fn address(self, number: usize) -> Ipv4Addr {
        let process = std::process::id().to_be_bytes();
        Ipv4Addr::new(127, 128 | process[2], process[3], self.0 * 8 + u8::try_from(number).unwrap() + 1)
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
        let (etcd, tools) = (etcd(minor), etcd("3.6"));
        let directory = tempfile::tempdir().unwrap();
        let mut cluster = Self { directory, etcd, tools, members: Vec::new(), network: Network::next() };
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

    fn peer_url(&self, member: usize) -> String {
        format!("http://{}:2380", self.network.address(member))
    }

    pub fn data(&self, member: usize) -> PathBuf {
        self.directory().join(format!("data-{member}"))
    }

    /// Starts a member with the data that it has.
    pub fn start_member(&mut self, member: usize) {
        let all: Vec<String> =
            (0..self.members.len()).map(|other| format!("m{other}={}", self.peer_url(other))).collect();
        let data = self.data(member);
        self.members[member] = Some(self.spawn(member, &data, &all.join(","), &[]));
    }

    fn spawn(&self, member: usize, data: &Path, all: &str, flags: &[&str]) -> Child {
        let log = File::create(self.directory().join(format!("etcd-{member}.log"))).unwrap();
        let (client, peer) = (self.url(member), self.peer_url(member));
        let mut command = Command::new("setpriv");
        command.args(["--pdeathsig", "KILL", "--"]).arg(self.etcd.join("etcd"));
        command.args(["--name", &format!("m{member}"), "--initial-cluster", all, "--unsafe-no-fsync"]);
        let token = format!("test-{}", self.network.address(0));
        command.arg("--data-dir").arg(data).args(["--initial-cluster-token", &token]);
        command.args(["--listen-client-urls", &client, "--advertise-client-urls", &client]);
        command.args(["--listen-peer-urls", &peer, "--initial-advertise-peer-urls", &peer]);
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
                let log = std::fs::read_to_string(self.directory().join(format!("etcd-{member}.log")));
                let log = log.unwrap_or_default();
                let lines: Vec<&str> = log.lines().rev().take(5).collect();
                println!("member {member}:\n{}", lines.join("\n"));
            }
        }
        self.members.iter_mut().for_each(end);
    }
}
