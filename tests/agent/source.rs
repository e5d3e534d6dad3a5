//! An existing cluster that no controller manages: bare etcd processes.

use std::collections::BTreeSet;
use std::fs;
use std::net::SocketAddr;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use etcd_warden::internal::member::{Scheme, Source, TlsFiles};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::json;

use super::gateway::post;
use super::network::Node;
use super::shop::{SOON, Shop};

/// The port at which members with TLS serve the tests' own clients without it.
const PLAIN_PORT: u16 = 2378;

/// Unusual properties of a source.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Traits {
    /// Whether its members advertise client URLs at which nothing answers.
    pub private_clients: bool,
    /// The `initial-cluster-token`: etcd computes ids from it, besides names and URLs.
    pub token: Option<&'static str>,
    pub flags: &'static [&'static str],
}

impl Shop {
    fn scheme(&self) -> Scheme {
        self.config.endpoints.peer_scheme
    }

    pub fn source_name(number: u8) -> String {
        format!("source-{number}")
    }

    /// Returns the host in a member's URLs. It is a name if each node reaches the member at another
    /// address.
    fn source_host(&self, number: u8) -> String {
        if self.network.is_empty() {
            self.source_address(number).to_string()
        } else {
            Self::source_name(number)
        }
    }

    pub fn source_peer_url(&self, number: u8) -> String {
        format!("{}://{}:2380", self.scheme().name(), self.source_host(number))
    }

    /// Returns the URL at which a source member really answers clients.
    pub fn source_url(&self, number: u8) -> String {
        format!(
            "{}://{}:2379",
            self.config.endpoints.client_scheme.name(),
            self.source_host(number)
        )
    }

    /// Returns the address at which the tests' own clients reach a source member, whatever happens
    /// between the members.
    pub fn source_gateway(&self, number: u8) -> SocketAddr {
        let port =
            if self.config.endpoints.client_scheme == Scheme::Https { PLAIN_PORT } else { 2379 };
        (self.source_address(number), port).into()
    }

    /// Returns the source as a target's spec describes it.
    pub fn source_spec(&self, count: u8) -> Source {
        let numbers = || 1..=count;
        Source {
            members: numbers()
                .map(|number| (Self::source_name(number), vec![self.source_peer_url(number)]))
                .collect(),
            client_endpoints: numbers().map(|number| self.source_url(number)).collect(),
        }
    }

    /// Starts an existing cluster, waits until it serves, and adds it to the spec.
    pub async fn source(&mut self, count: u8, etcd: &Path) {
        self.odd_source(count, etcd, Traits::default()).await;
    }

    /// Does the same with a source that has unusual properties.
    pub async fn odd_source(&mut self, count: u8, etcd: &Path, traits: Traits) {
        for number in 1..=count {
            self.start_source(number, count, etcd, traits);
        }
        self.config.source = Some(self.source_spec(count));
        self.render();
        self.until_source_answers().await;
    }

    pub async fn until_source_answers(&self) {
        let deadline = Instant::now() + SOON;
        while !self
            .try_etcdctl(&self.source_url(1), &["put", "before", "the join"])
            .status
            .success()
        {
            assert!(Instant::now() < deadline, "the source never answered");
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    }

    /// Starts a source member with the data that it has.
    pub fn start_source(&mut self, number: u8, count: u8, etcd: &Path, traits: Traits) {
        let all: Vec<String> = (1..=count)
            .map(|number| format!("{}={}", Self::source_name(number), self.source_peer_url(number)))
            .collect();

        // Source members must find the target's names, too.
        let script =
            "mount --bind \"$1\" /etc/hosts && shift && exec setpriv --pdeathsig KILL -- \"$@\"";
        let node = Node::Source(number);
        let mut command = self.command_of(node);
        command
            .args(["unshare", "--mount", "sh", "-c", script, "sh"])
            .arg(self.hosts_of(node))
            .arg(etcd.join("etcd"));
        command.args(["--name", &Self::source_name(number), "--initial-cluster", &all.join(",")]);
        command.arg("--data-dir").arg(self.data_path(node).join("data"));

        let listen = |url: String| {
            url.replace(&self.source_host(number), &self.source_address(number).to_string())
        };
        let (peers, clients) = (self.source_peer_url(number), self.source_url(number));
        command.args([
            "--listen-peer-urls",
            &listen(peers.clone()),
            "--initial-advertise-peer-urls",
            &peers,
        ]);

        let advertised = if traits.private_clients {
            clients.replace(":2379", ":2399")
        } else {
            clients.clone()
        };
        let listens = format!("{},http://{}", listen(clients), self.source_gateway(number));
        let listens =
            listens.split(',').collect::<BTreeSet<_>>().into_iter().collect::<Vec<_>>().join(",");
        command.args(["--listen-client-urls", &listens, "--advertise-client-urls", &advertised]);
        command.args(traits.token.map(|token| format!("--initial-cluster-token={token}")));
        command.args(traits.flags);
        self.secure(&mut command);

        let log = fs::File::create(self.directory().join(format!("log-source-{number}"))).unwrap();
        let process = command.stdout(Stdio::null()).stderr(log).spawn().unwrap();
        self.sources.insert(number, process);
    }

    fn secure(&self, command: &mut Command) {
        // The source has separate certificates, whatever happens to those of the target.
        let kept = self.directory().join("ssl-of-source");
        if self.secrets().exists() && !kept.exists() {
            super::files::copy(&self.secrets(), &kept);
        }

        let within = |path: &str| kept.join(path.trim_start_matches("/var/etcd/ssl/"));
        for (scheme, prefix, files) in [
            (self.config.endpoints.client_scheme, "", TlsFiles::CLIENT),
            (self.scheme(), "peer-", TlsFiles::PEER),
        ] {
            if scheme == Scheme::Https {
                command.arg(format!("--{prefix}client-cert-auth"));
                command
                    .arg(format!("--{prefix}trusted-ca-file"))
                    .arg(within(files.ca).join("ca.crt"));
                command
                    .arg(format!("--{prefix}cert-file"))
                    .arg(within(files.server).join("tls.crt"));
                command
                    .arg(format!("--{prefix}key-file"))
                    .arg(within(files.server).join("tls.key"));
            }
        }
    }

    /// Returns the id of a source member, as that member lists it.
    pub fn source_id(&self, number: u8) -> String {
        let list = self.etcdctl(&self.source_url(number), &["member", "list"]);
        let line =
            list.lines().find(|line| line.contains(&Self::source_name(number))).unwrap().to_owned();
        line.split(',').next().unwrap().to_owned()
    }

    pub fn signal_source(&self, number: u8, signal: Signal) {
        kill_process(Pid::from_child(&self.sources[&number]), signal).unwrap();
    }

    /// Kills a source member.
    pub fn stop_source(&mut self, number: u8) {
        let mut process = self.sources.remove(&number).unwrap();
        process.kill().unwrap();
        process.wait().unwrap();
    }

    /// Returns the hosts for which a source's certificates must be valid.
    pub fn source_hosts(&self) -> impl Iterator<Item = String> {
        (1..=3).map(|number| self.source_host(number))
    }

    /// Prints the last lines of each source member's log.
    pub fn print_ends_of_source_logs(&mut self) {
        let directory = self.directory().to_owned();
        for (number, process) in &mut self.sources {
            let log = fs::read_to_string(directory.join(format!("log-source-{number}")))
                .unwrap_or_default();
            let lines: Vec<&str> = log.lines().rev().take(8).collect();
            println!("source-{number}, ended: {:?}\n{}", process.try_wait(), lines.join("\n"));
        }
    }

    /// Returns the member of the source with three members that leads. If the member that joined it
    /// leads, it hands over first.
    pub async fn leading_source(&self) -> u8 {
        let status =
            |number| post(self.source_gateway(number), "/v3/maintenance/status", &json!({}));
        let leads = |number: &u8| {
            status(*number).is_some_and(|status| status["leader"] == status["header"]["member_id"])
        };
        let deadline = Instant::now() + SOON;

        loop {
            if let Some(leader) = (1..=3).find(leads) {
                return leader;
            }

            assert!(Instant::now() < deadline, "no member of the source leads");
            // Rejected unless the joined member leads.
            let hand_over = ["--command-timeout=2s", "move-leader", &self.source_id(1)];
            self.try_etcdctl(&self.client_url(0), &hand_over);
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    }
}
