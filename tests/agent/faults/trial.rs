//! Joins a member to a source with three members during faults. Clients use the source meanwhile,
//! and their history is checked.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use etcd_warden::internal::member::Scheme;

use super::fault::{Active, Authorities, Fault, JOINS};
use super::step::{Step, votes};
use crate::network::Node;
use crate::shop::{SOON, Shop, etcd};
use crate::writer::{Summary, Writer};

/// Number of writes that must be acknowledged during a fault. They show that the source has kept
/// its quorum.
const WRITES: u32 = 50;

/// A source with its clients, and a member that may join it.
pub struct Trial {
    shop: Shop,
    writer: Writer,
    authorities: Option<Authorities>,
    /// The ids of the source's members before the join.
    source: Vec<String>,
    /// What the member waited for during faults.
    waits: BTreeSet<String>,
}

/// The result of a trial.
pub struct Outcome {
    pub clients: Summary,
    /// What the member waited for during faults.
    pub waits: BTreeSet<String>,
}

impl Trial {
    /// Starts a source with etcd of this minor, which must be built.
    pub async fn prepare(minor: &str, faults: &[Fault]) -> Self {
        let binary: PathBuf = etcd(minor);
        let mut shop = Shop::open(1, &binary).await;
        if faults.iter().any(|fault| fault.needs_tls()) {
            (shop.config.endpoints.peer_scheme, shop.config.endpoints.client_scheme) =
                (Scheme::Https, Scheme::Https);
        }

        shop.connect(3).await;
        let authorities =
            faults.iter().any(|fault| fault.needs_tls()).then(|| Authorities::mounted(&shop));
        for (fault, node) in [(Fault::FullVolume, JOINS), (Fault::FullSource, Node::Source(3))] {
            if faults.contains(&fault) {
                shop.give_disk(node);
            }
        }

        shop.source(3, &binary).await;
        let source = (1..=3).map(|number| shop.source_id(number)).collect();
        let writer = Writer::to_source(&shop, 3);
        Self { shop, writer, authorities, source, waits: BTreeSet::new() }
    }

    /// Starts the member, and a fault when the member reaches a step. Returns `false` if it has
    /// passed that step already.
    pub async fn join_with(&mut self, step: Step, fault: Fault) -> bool {
        self.shop.start(0);
        let is_hit = self.shop.stop_at(0, step).await;
        if is_hit {
            self.suffer(fault).await;
        }
        is_hit
    }

    /// Keeps a fault until the source has shown that it has a quorum, and the member has joined or
    /// reported why it hasn't.
    pub async fn suffer(&mut self, fault: Fault) {
        println!("{fault:?}");
        let (before, known) = (self.writer.acknowledged(), self.shop.api.reports("main-0").len());
        let active = Active::begin(fault, &mut self.shop, self.authorities.as_ref()).await;
        let deadline = Instant::now() + SOON;

        while self.writer.acknowledged() < before + WRITES {
            assert!(Instant::now() < deadline, "{fault:?} cost the quorum of the source");
            tokio::time::sleep(Duration::from_millis(10)).await;
        }

        // A stopped member can't report, and neither can one without an API server.
        if self.shop.is_started(0)
            && !matches!(fault, Fault::StoppedMember | Fault::SilentApiServer)
        {
            let says_why = |report: &etcd_warden::internal::member::Report| {
                votes(report) || report.waiting.is_some()
            };
            self.shop.until(0, "said what it waits for", says_why).await;
        }

        let reports = self.shop.api.reports("main-0").split_off(known);
        self.waits.extend(
            reports.into_iter().filter_map(|report| Some(format!("{:?}", report.waiting?.why))),
        );
        active.end(&mut self.shop, self.authorities.as_ref());
    }

    /// Waits until the member votes and serves.
    pub async fn until_joined(&self) {
        let (shop, deadline) = (&self.shop, Instant::now() + SOON);
        shop.until(0, "joined", votes).await;
        while !shop
            .probe(0, "/readyz")
            .await
            .is_some_and(|answer| answer.starts_with("HTTP/1.1 200"))
        {
            assert!(Instant::now() < deadline, "main-0 isn't ready: {:?}", shop.report(0));
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    }

    /// Waits until the member serves, and checks that no write and no member was lost.
    pub async fn finish(self) -> Outcome {
        self.until_joined().await;
        let Self { shop, writer, source, waits, .. } = self;
        let all = ["main-0", "source-1", "source-2", "source-3"].map(str::to_owned).to_vec();
        assert_eq!(shop.members(&shop.client_url(0)), (all, Vec::new()));

        let ids: Vec<String> = (1..=3).map(|number| shop.source_id(number)).collect();
        assert_eq!(ids, source, "a member of the source was replaced");
        let endpoints =
            [shop.client_url(0), shop.source_url(1), shop.source_url(2), shop.source_url(3)];
        let clients = writer.lost_nothing(&shop, &shop.client_url(0));
        shop.until_equal(&endpoints).await;
        Outcome { clients, waits }
    }

    /// Checks the same after a trial without a join.
    pub fn finish_without_join(self) -> Outcome {
        let clients = self.writer.lost_nothing(&self.shop, &self.shop.source_url(1));
        Outcome { clients, waits: self.waits }
    }
}

impl Shop {
    /// Waits until the key spaces of all members have the same hash.
    async fn until_equal(&self, endpoints: &[String]) {
        let deadline = Instant::now() + SOON;
        loop {
            let output =
                self.try_etcdctl(&endpoints.join(","), &["endpoint", "hashkv", "--write-out=json"]);
            let output = String::from_utf8(output.stdout).unwrap();
            let hashes: Vec<serde_json::Value> = serde_json::from_str(&output).unwrap_or_default();
            let hash = |one: &serde_json::Value| one["HashKV"]["hash"].as_u64();

            let first = hashes.first().and_then(hash);
            if first.is_some()
                && hashes.len() == endpoints.len()
                && hashes.iter().all(|one| hash(one) == first)
            {
                return;
            }

            assert!(Instant::now() < deadline, "the members have different data: {output}");
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    }
}
