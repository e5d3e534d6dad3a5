//! Moves a cold database on slow disks: with `import` and agents, and by hand without a comparison.

use std::path::Path;
use std::time::{Duration, Instant};

use etcd_warden::internal::member::{ClusterRecord, EvictionRequest, MemberId};

use crate::lasting::{self, Lasting};
use crate::shop::Shop;
use crate::slow_disk::SlowDisk;
use crate::{beside_sources, by_agents, by_hand, repeat, with_hosts};

const MEGABYTES: u32 = 1000;
const READS_PER_SECOND: u32 = 3000;

struct Move {
    clients: Lasting,
    shop: Shop,
    _disks: [SlowDisk; 3],
    began: Instant,
    /// In seconds, as of the last finished stage.
    duration: f64,
    pause: f64,
}

pub async fn measure(binary: &Path) {
    Lasting::build();
    println!("by hand");
    let [hand_duration, hand_pause] = Move::prepare(binary).await.by_hand().await;
    println!("by agents");
    let [duration, pause] = Move::prepare(binary).await.by_agents().await;
    println!(
        "ratios: duration {:.2}, longest pause {:.2}",
        duration / hand_duration,
        pause / hand_pause
    );
}

impl Move {
    async fn prepare(binary: &Path) -> Self {
        let mut shop = beside_sources(binary).await;
        shop.patience = Duration::from_mins(20);
        let disks = [1, 2, 3].map(|number| {
            let disk = SlowDisk::new(&number.to_string());
            disk.add(shop.sources[&number].id());
            disk
        });
        let endpoints = shop.source_spec(3).client_endpoints;
        let command = || with_hosts(&shop, Path::new(lasting::PROGRAM));
        Lasting::start(&shop, command(), &endpoints).grow(MEGABYTES);

        // etcd shortens its log after 10,000 entries. Until then, a learner would get no snapshot.
        let mut busy = command();
        busy.arg("--rate=300");
        let busy = Lasting::start(&shop, busy, &endpoints);
        let mut written = 0;
        while written < 10_000 {
            tokio::time::sleep(Duration::from_secs(1)).await;
            written += busy.take().answered;
        }
        drop(busy);

        for disk in &disks {
            disk.chill(shop.directory(), READS_PER_SECOND);
        }
        let clients = Lasting::start(&shop, command(), &endpoints);
        Self { clients, shop, _disks: disks, began: Instant::now(), duration: 0.0, pause: 0.0 }
    }

    fn end_stage(&mut self, stage: &str) {
        self.duration = self.began.elapsed().as_secs_f64();
        let notes = self.clients.take();
        self.pause = self.pause.max(notes.pause);
        println!(
            "  {stage} after {:.0} s: longest pause {:.2} s, {} writes answered, {} failed, lost: \
             {:?}",
            self.duration,
            notes.pause,
            notes.answered,
            notes.failed.len(),
            notes.lost
        );
    }

    fn move_clients(&self) {
        self.clients.move_to(&[0, 1, 2].map(|ordinal| self.shop.client_url(ordinal)));
    }

    async fn by_hand(mut self) -> [f64; 2] {
        by_hand(&mut self.shop).await;
        self.end_stage("joined");
        self.move_clients();

        let shop = &self.shop;
        let list = shop.etcdctl(&shop.client_url(0), &["member", "list"]);
        let heir =
            list.lines().find(|line| line.contains("main-0")).unwrap().split(',').next().unwrap();
        repeat(shop, &shop.source_url(shop.leading_source().await), &["move-leader", heir]);
        for number in 1..=3 {
            repeat(shop, &shop.client_url(0), &["member", "remove", &shop.source_id(number)]);
        }
        self.end_stage("left");
        [self.duration, self.pause]
    }

    async fn by_agents(mut self) -> [f64; 2] {
        let mut import = with_hosts(&self.shop, &self.shop.program);
        let endpoints = self.shop.source_spec(3).client_endpoints.join(",");
        let output = import.args(["import", "main", "--endpoints", &endpoints]).output().unwrap();
        // After the comparison, `import` rejects the loopback addresses.
        let notes = String::from_utf8_lossy(&output.stderr);
        assert!(notes.contains("3 members agreed"), "{notes}");
        self.end_stage("imported");
        by_agents(&mut self.shop).await;
        self.end_stage("joined");
        self.move_clients();

        let cluster = self.shop.until_voter(0).await.cluster.unwrap();
        self.shop.api.put_map(&ClusterRecord::name("main"), &ClusterRecord { cluster }.data());
        let source = self.shop.config.source.take().unwrap();
        self.shop.render();
        assert_eq!(self.shop.compare(0, "before the source leaves").await["verdict"], "equal");
        self.end_stage("compared");
        for (number, (name, peer_urls)) in (1..).zip(source.members) {
            let member = MemberId(u64::from_str_radix(&self.shop.source_id(number), 16).unwrap());
            self.shop.evict(&EvictionRequest { member, name, peer_urls }).await;
        }
        self.end_stage("left");

        for ordinal in 0..3 {
            let status = std::fs::read_to_string(format!(
                "/proc/{}/status",
                self.shop.agent(ordinal).as_raw_nonzero()
            ));
            println!(
                "  agent {ordinal}: {}",
                status.unwrap().lines().find(|line| line.starts_with("VmHWM")).unwrap()
            );
        }
        [self.duration, self.pause]
    }
}
