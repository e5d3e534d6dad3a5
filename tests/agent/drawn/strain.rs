//! What makes a source hard to move without disturbing its clients.

use std::net::SocketAddr;
use std::process::Command;
use std::time::Duration;

use fastrand::Rng;
use tokio::net::TcpListener;

use super::source::Site;
use crate::network::relay;

/// The firewall tells senders apart by their group. The test itself, which relays, has a third one.
pub const PODS_GROUP: u32 = 0;
pub const SOURCE_GROUP: u32 = 61_001;
pub const TEST_GROUP: u32 = 61_002;

#[derive(Clone, Copy, Debug)]
#[allow(clippy::struct_excessive_bools, reason = "each is drawn by itself")]
pub struct Strain {
    pub megabytes: u32,
    /// Is added to the file, and half of it is then freed in small pieces.
    pub fragmented_megabytes: u32,
    /// With a limit, the databases aren't cached either.
    pub reads_per_second: Option<u32>,
    /// What the quota has left.
    pub room_mebibytes: Option<u64>,
    /// Of the link between the source and the pods.
    pub round_trip: Duration,
    pub bytes_per_second: Option<u32>,
    /// Of all clients together.
    pub writes_per_second: u32,
    pub value_bytes: u32,
    /// Whether the pods' packets to one follower's client port are dropped.
    pub drops_packets: bool,
    /// Whether the link is so slow that a learner which is added by hand doesn't catch up either.
    pub outruns_learner: bool,
    pub defragments: bool,
    pub has_kubernetes: bool,
}

impl Strain {
    pub const NONE: Self = Self {
        megabytes: 0,
        fragmented_megabytes: 0,
        reads_per_second: None,
        room_mebibytes: None,
        round_trip: Duration::ZERO,
        bytes_per_second: None,
        writes_per_second: 10,
        value_bytes: 5,
        drops_packets: false,
        outruns_learner: false,
        defragments: false,
        has_kubernetes: false,
    };

    /// The free pages and the quota's room would together hold the writes during a copy.
    pub const FRAGMENTED: Self = Self {
        fragmented_megabytes: 50,
        room_mebibytes: Some(18),
        bytes_per_second: Some(3_000_000),
        writes_per_second: 3,
        value_bytes: 140_000,
        ..Self::NONE
    };

    /// Sizes are small, and disks and links are slower by as much.
    pub fn draw(random: &mut Rng, may_drop: bool) -> Self {
        let tight = Self { megabytes: 24, room_mebibytes: Some(12), ..Self::NONE };
        let mut strain = match random.u8(..8) {
            0 | 1 => Self { megabytes: 24, reads_per_second: Some(600), ..Self::NONE },
            2 => tight,
            3 => Self { bytes_per_second: Some(300_000), ..tight },
            4 => Self { megabytes: 12, bytes_per_second: Some(2_000_000), ..Self::NONE },
            5 => Self { megabytes: 12, defragments: true, ..Self::NONE },
            6 => Self { writes_per_second: 200, ..Self::NONE },
            _ => Self::NONE,
        };

        if random.u8(..3) == 0 {
            strain.round_trip = Duration::from_millis(80);
        }

        strain.drops_packets = may_drop && random.u8(..3) == 0;
        strain
    }

    pub const fn has_link(&self) -> bool {
        self.bytes_per_second.is_some() || !self.round_trip.is_zero()
    }

    pub const fn would_fill_quota(&self) -> bool {
        self.bytes_per_second.is_some() && self.room_mebibytes.is_some()
    }
}

impl Site {
    /// Leads all connections between the source and the pods over the drawn link. Returns the
    /// member whose client port is unreachable.
    pub async fn strain_network(&self) -> Option<u8> {
        let strain = self.draw.strain;
        let is_follower = |number: &u8| {
            let status = self.status(*number);
            status["leader"] != status["header"]["member_id"]
        };
        let dropped =
            strain.drops_packets.then(|| self.numbers().skip(1).find(is_follower).unwrap());
        let source_port =
            |number, port| SocketAddr::new(self.draw.address(number).parse().unwrap(), port);
        if let Some(number) = dropped {
            add_rule("mangle", PODS_GROUP, source_port(number, 2379), "DROP");
        }
        if !strain.has_link() {
            return dropped;
        }

        let mut lines = Vec::new();
        for number in self.numbers() {
            lines.extend(
                (2379..2380 + self.draw.peer_urls)
                    .map(|port| (PODS_GROUP, source_port(number, port))),
            );
        }
        lines.extend(
            (0..self.draw.replicas)
                .map(|ordinal| (SOURCE_GROUP, (self.shop.address(ordinal), 2380).into())),
        );
        for (group, to) in lines {
            let listener = TcpListener::bind((to.ip(), 0)).await.unwrap();
            add_rule("nat", group, to, &format!("DNAT --to {}", listener.local_addr().unwrap()));
            tokio::spawn(relay(listener, to, strain.round_trip / 2, strain.bytes_per_second));
        }
        dropped
    }
}

fn add_rule(table: &str, group: u32, to: SocketAddr, target: &str) {
    let rule = format!(
        "-w -t {table} -A OUTPUT -p tcp -d {} --dport {} -m owner --gid-owner {group} -j {target}",
        to.ip(),
        to.port()
    );
    assert!(Command::new("iptables").args(rule.split(' ')).status().unwrap().success());
}
