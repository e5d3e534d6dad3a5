//! Runs the source of a draw.

use std::fmt::Write as _;
use std::fs;
use std::path::PathBuf;
use std::process::{Command, Stdio};

use serde_json::Value;

use super::client::Client;
use super::draw::{Draw, SourceFault, Tls};
use super::strain::PODS_GROUP;
use crate::certificates::Authority;
use crate::lasting::{self, Lasting};
use crate::network::Node;
use crate::shop::{SOON, Shop, etcd};
use crate::slow_disk::SlowDisk;

const VALUE: &str = "value-that-may-rot";

pub struct Site {
    pub draw: Draw,
    pub shop: Shop,
    pub authority: Authority,
    pub client: Client,
    /// One for each member, if the database is to be cold.
    disks: Vec<SlowDisk>,
}

impl Site {
    /// Starts the source with its data. It changes the network, so it needs a namespace of its own.
    pub async fn new(draw: Draw) -> Self {
        let ip = |words: &str| {
            assert!(Command::new("ip").args(words.split(' ')).status().unwrap().success());
        };
        ip("link set lo up");
        let mut shop = Shop::open(draw.replicas, &etcd("3.6")).await;
        for number in 1..=draw.members {
            ip(&format!("address add {} dev lo", without_brackets(&draw.address(number))));
            writeln!(
                shop.more_hosts,
                "10.9.0.{number} node{number}.example.org shop_etcd_{number}"
            )
            .unwrap();
        }

        let client = Client { hosts: shop.hosts_of_source(), flags: Vec::new() };
        shop.user = Some(PODS_GROUP);
        shop.patience = 5 * SOON;
        let cold_members = if draw.strain.reads_per_second.is_some() { draw.members } else { 0 };
        let disks = (0..cold_members).map(|at| SlowDisk::new(&at.to_string())).collect();
        let mut site = Self { draw, shop, authority: Authority::new("company"), client, disks };
        site.create_certificate();

        // etcd takes odd names only when it restarts.
        for number in site.numbers() {
            site.start(number, &format!("first-{number}"), site.draw.minor);
        }

        site.fill();
        site.restart(site.draw.fault == Some(SourceFault::Diverged));
        site
    }

    pub fn status(&self, number: u8) -> Value {
        let said = self.client.run(&self.draw.client_url(number), "endpoint status -w json");
        serde_json::from_str::<Value>(&said).unwrap()[0]["Status"].take()
    }

    pub fn client_urls(&self) -> Vec<String> {
        self.numbers().map(|number| self.draw.client_url(number)).collect()
    }

    pub fn connect_clients(&self) -> Lasting {
        let strain = self.draw.strain;
        let mut command = self.client.command(lasting::PROGRAM);
        command.args(&self.client.flags).arg(format!("--value-bytes={}", strain.value_bytes));
        command
            .arg(format!("--rate={}", strain.writes_per_second.div_ceil(self.draw.members.into())));

        if strain.would_fill_quota() {
            command.arg(format!("--overwrite={}", 60 * strain.megabytes));
        }

        // A compaction reads the whole database, which would warm it.
        let compaction = if strain.would_fill_quota() { "--compact=5s" } else { "--compact=20s" };
        command.args(strain.reads_per_second.is_none().then_some(compaction));
        Lasting::start(&self.shop, command, &self.client_urls())
    }

    /// Takes the databases out of the cache, if they are to be cold.
    pub fn chill(&self) {
        for disk in &self.disks {
            disk.chill(self.shop.directory(), self.draw.strain.reads_per_second.unwrap());
        }
    }

    pub fn numbers(&self) -> impl Iterator<Item = u8> + use<> {
        1..=self.draw.members
    }

    /// Returns the addresses from which members see each other's connections come.
    pub fn callers(&self) -> Vec<String> {
        let own = self.numbers().map(|number| without_brackets(&self.draw.address(number)));
        own.chain(["127.0.0.1".to_owned()]).collect()
    }

    fn file(&self, name: &str) -> PathBuf {
        self.shop.directory().join(name)
    }

    fn flag(&self, flag: &str, file: &str) -> String {
        format!("--{flag}={}", self.file(file).display())
    }

    fn create_certificate(&mut self) {
        let hosts = self.numbers().map(|number| without_brackets(&self.draw.host(number)));
        self.authority.issue(hosts.chain(self.callers()).collect(), self.shop.directory(), false);
        fs::write(self.file("ca.crt"), &self.authority.pem).unwrap();
        self.client.flags = match self.draw.client_tls {
            Tls::None => Vec::new(),
            Tls::Automatic => vec!["--insecure-skip-tls-verify".to_owned()],
            Tls::ServerOnly | Tls::Mutual => self.certificate_flags(),
        };
    }

    fn certificate_flags(&self) -> Vec<String> {
        vec![
            self.flag("cacert", "ca.crt"),
            self.flag("cert", "tls.crt"),
            self.flag("key", "tls.key"),
        ]
    }

    fn peer_urls(&self, host: &str) -> Vec<String> {
        (0..self.draw.peer_urls).map(|at| self.draw.peer_tls.url(host, 2380 + at)).collect()
    }

    fn start(&mut self, number: u8, name: &str, minor: &str) {
        let draw = &self.draw;
        let mut cluster = Vec::new();
        for other in self.numbers() {
            cluster.extend(
                self.peer_urls(&draw.host(other)).iter().map(|url| format!("first-{other}={url}")),
            );
        }

        let advertised_port = if draw.hides_client_port { 2399 } else { 2379 };
        let mut command = self.client.command(etcd(minor).join("etcd"));
        command.arg("--data-dir").arg(self.shop.data_path(Node::Source(number)));
        command.args(["--name", name, "--initial-cluster", &cluster.join(","), "--bcrypt-cost=4"]);
        command.args(["--listen-peer-urls", &self.peer_urls(&draw.address(number)).join(",")]);
        command
            .args(["--initial-advertise-peer-urls", &self.peer_urls(&draw.host(number)).join(",")]);
        command.args(["--listen-client-urls", &draw.client_tls.url(&draw.address(number), 2379)]);
        command.args([
            "--advertise-client-urls",
            &draw.client_tls.url(&draw.host(number), advertised_port),
        ]);
        command.arg(format!("--quota-backend-bytes={}", draw.quota));

        // This saves CPU time. Only pages that were written back can leave the cache.
        command.args(self.disks.is_empty().then_some("--unsafe-no-fsync"));
        command.args(draw.has_large_requests.then_some("--max-request-bytes=8388608"));
        command.args(
            matches!(draw.fault, Some(SourceFault::V2Keys | SourceFault::DeletedV2Keys))
                .then_some("--enable-v2"),
        );

        // After a restart, the log begins at the last snapshot.
        command.args(
            (draw.sends_snapshot && name.starts_with("first")).then_some("--snapshot-count=5"),
        );
        for (tls, port) in [(draw.client_tls, ""), (draw.peer_tls, "peer-")] {
            let file = |flag: &str, file| self.flag(&format!("{port}{flag}-file"), file);
            let pair = [file("cert", "tls.crt"), file("key", "tls.key")];
            match tls {
                Tls::None => &mut command,
                Tls::Automatic => command.arg(format!("--{port}auto-tls")),
                Tls::ServerOnly => command.args(pair),
                Tls::Mutual => command
                    .args(pair)
                    .args([file("trusted-ca", "ca.crt"), format!("--{port}client-cert-auth")]),
            };
        }

        let log = fs::File::create(self.file(&format!("log-source-{number}"))).unwrap();
        let process = command.stdout(Stdio::null()).stderr(log).spawn().unwrap();
        if let Some(disk) = self.disks.get(usize::from(number - 1)) {
            disk.add(process.id());
        }
        self.shop.sources.insert(number, process);
    }

    fn fill(&mut self) {
        let endpoint = self.draw.client_url(1);
        let run = |words: &str| self.client.run(&endpoint, words);
        run(&format!("put kept/plain {VALUE}"));
        let lease = run("lease grant 9000");
        run(&format!("put kept/leased x --lease={}", lease.split(' ').nth(1).unwrap()));

        if self.draw.has_large_requests {
            fs::write(self.file("large"), "x".repeat(1_800_000)).unwrap();
            let large = fs::File::open(self.file("large")).unwrap();
            assert!(
                self.client
                    .etcdctl(&endpoint, "put kept/large")
                    .stdin(large)
                    .status()
                    .unwrap()
                    .success()
            );
        }

        let methods: &[&str] = match self.draw.fault {
            Some(SourceFault::V2Keys) => &["-XPUT"],
            Some(SourceFault::DeletedV2Keys) => &["-XPUT", "-XDELETE"],
            _ => &[],
        };

        for method in methods {
            let mut curl = self.client.command("curl");
            curl.args(["-fsSkg", method, &format!("{endpoint}/v2/keys/old?value=1")]);
            curl.arg("--cert").arg(self.file("tls.crt")).arg("--key").arg(self.file("tls.key"));
            assert!(curl.status().unwrap().success());
        }

        run("user add application:other");
        self.connect_clients().grow(self.draw.strain.megabytes);
        if self.draw.has_password {
            for words in ["user add root:secret", "user grant-role root root", "auth enable"] {
                run(words);
            }
            self.client.flags.push("--user=root:secret".to_owned());
        }
    }

    /// Restarts all members with their final names and releases.
    pub fn restart(&mut self, diverges: bool) {
        for number in self.numbers() {
            // This also writes all that the member has applied to its database.
            self.client.run(&self.draw.client_url(number), "get kept/plain");
            self.client.run(&self.draw.client_url(number), "defrag --command-timeout=60s");
        }

        if self.draw.strain.fragmented_megabytes > 0 {
            self.connect_clients().fragment(self.draw.strain.fragmented_megabytes);
        }
        if let Some(room) = self.draw.strain.room_mebibytes {
            self.draw.quota = self.status(1)["dbSize"].as_u64().unwrap() + (room << 20);
        }
        for number in self.numbers() {
            self.shop.stop_source(number);
        }

        if diverges {
            let path = self.shop.data_path(Node::Source(self.draw.members)).join("member/snap/db");
            let mut database = fs::read(&path).unwrap();
            let places: Vec<usize> = memchr::memmem::find_iter(&database, VALUE).collect();
            assert!(!places.is_empty());

            for place in places {
                database[place] = b'V';
            }
            fs::write(path, database).unwrap();
        }

        for number in self.numbers() {
            let minor = if number == 1 { self.draw.first_minor } else { self.draw.minor };
            self.start(number, &self.draw.name(number), minor);
        }
        self.assert_source_writes();
    }

    /// A member answers a write only after it has applied all earlier entries.
    pub fn assert_source_writes(&self) {
        for number in self.numbers() {
            self.client.run(&self.draw.client_url(number), "put still running");
        }
    }
}

fn without_brackets(host: &str) -> String {
    host.trim_matches(['[', ']']).to_owned()
}
