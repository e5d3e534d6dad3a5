//! The properties of a source. A seed chooses a combination of these values:
//!
//! | property | values |
//! |---|---|
//! | etcd | 3.4, 3.5, 3.6 and 3.7, also with one member upgraded to the next of these |
//! | members | 1 to 5 |
//! | names | labels, `default`, and names with dots, capitals, underscores, spaces or other characters |
//! | URLs | 1, 2 or 6 peer URLs each; IPv4, IPv6, and host names with or without underscores; an advertised client port that is closed |
//! | peer TLS | none, automatic, or with a CA |
//! | client TLS | none, automatic, or with a CA, with or without client certificates |
//! | data | keys, a lease and users, with or without root's password; copied from the WAL or from a snapshot |
//! | limits | a quota of 64 MiB, 2 GiB or 6 GiB; a raised `--max-request-bytes`, with a value of 1.8 MB |
//! | strain | a cold database on a slow disk; little room in the quota, also in a fragmented file with large values; a slow link, or a round trip of 80 ms; 200 writes a second; a client port that drops packets; defragmentations |
//! | faults | a member with other data; v2 keys; deleted v2 keys, if etcd 3.6 rejects them |
//!
//! A fault must stop the join before a new member votes. The exception is a member with other data
//! that can't be compared: see `docs/migrate.md#nothing-was-compared`.
//!
//! A member of 3.4 crashes at some requests that a member of 3.5 accepts. So etcd-warden sends
//! those only once the cluster version is 3.5.

use std::time::Duration;

use fastrand::Rng;

use super::strain::Strain;

/// Sources in full size, each with one strain.
pub const NAMED: [&str; 8] =
    ["cold", "tight", "fragmented", "backlog", "outrun", "distant", "firewall", "kubernetes"];

#[derive(Debug)]
#[allow(clippy::struct_excessive_bools, reason = "each is drawn by itself")]
pub struct Draw {
    pub minor: &'static str,
    /// The minor of the first member. In a half-upgraded source, it is the next one.
    pub first_minor: &'static str,
    pub members: u8,
    /// `#` stands for the member's number.
    pub name: &'static str,
    pub host: &'static str,
    pub peer_urls: u16,
    pub hides_client_port: bool,
    pub peer_tls: Tls,
    pub client_tls: Tls,
    pub has_password: bool,
    pub quota: u64,
    pub has_large_requests: bool,
    /// Whether a new member gets a snapshot, instead of the whole log.
    pub sends_snapshot: bool,
    pub fault: Option<SourceFault>,
    pub replicas: u32,
    pub is_cancelled: bool,
    pub strain: Strain,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Tls {
    None,
    Automatic,
    ServerOnly,
    Mutual,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SourceFault {
    V2Keys,
    /// A source of 3.5 is then joined with 3.6.
    DeletedV2Keys,
    /// A value in the last member's database is changed.
    Diverged,
    DivergedAfterImport,
}

fn one_of<T: Copy>(random: &mut Rng, all: &[T]) -> T {
    all[random.usize(..all.len())]
}

impl Draw {
    /// Takes a seed, or one of `NAMED`.
    pub fn new(name: &str) -> Self {
        let usual = Strain { writes_per_second: 50, ..Strain::NONE };
        let backlog =
            Strain { megabytes: 40, bytes_per_second: Some(2_000_000), value_bytes: 2500, ..usual };
        let strain = match name {
            "cold" => Strain { megabytes: 200, reads_per_second: Some(3000), ..usual },
            "tight" => Strain {
                megabytes: 100,
                room_mebibytes: Some(28),
                bytes_per_second: Some(1_000_000),
                ..Strain::NONE
            },
            "fragmented" => Strain::FRAGMENTED,
            // The learner needs long to apply what was written during its copy.
            "backlog" => backlog,
            "outrun" => {
                Strain { bytes_per_second: Some(1_000_000), outruns_learner: true, ..backlog }
            }
            "distant" => {
                Strain { writes_per_second: 280, round_trip: Duration::from_millis(80), ..usual }
            }
            "firewall" => Strain { drops_packets: true, ..usual },
            "kubernetes" => Strain {
                megabytes: 50,
                reads_per_second: Some(800),
                has_kubernetes: true,
                ..Strain::NONE
            },
            seed => return Self::random(seed.parse().unwrap()),
        };

        Self {
            minor: "3.6",
            first_minor: "3.6",
            members: 3,
            name: "old-#",
            host: "10.9.0.#",
            peer_urls: 1,
            hides_client_port: false,
            peer_tls: Tls::None,
            client_tls: Tls::None,
            has_password: false,
            quota: 2 << 30,
            has_large_requests: false,
            sends_snapshot: true,
            fault: None,
            replicas: if matches!(name, "backlog" | "outrun") { 1 } else { 3 },
            is_cancelled: false,
            strain,
        }
    }

    fn random(seed: u64) -> Self {
        let random = &mut Rng::with_seed(seed);
        let [minor, next] =
            one_of(random, &[["3.4", "3.5"], ["3.5", "3.6"], ["3.6", "3.7"], ["3.7", "3.7"]]);
        let members = random.u8(1..=5);
        let fault = match random.u8(..10) {
            0 => Some(SourceFault::Diverged),
            1 => Some(SourceFault::DivergedAfterImport),
            2 if minor < "3.6" => Some(SourceFault::V2Keys),
            3 | 4 if minor < "3.6" => Some(SourceFault::DeletedV2Keys),
            _ => None,
        };

        let can_upgrade =
            members > 1 && !matches!(fault, Some(SourceFault::V2Keys | SourceFault::DeletedV2Keys));
        let mut draw = Self {
            minor,
            first_minor: if random.bool() && can_upgrade { next } else { minor },
            members,
            name: one_of(
                random,
                &["old-#", "cp#.example.org", "Shop_Etcd_#", "default", "rack=#, row+ü"],
            ),
            host: one_of(random, &["10.9.0.#", "[fd09::#]", "node#.example.org", "shop_etcd_#"]),
            peer_urls: one_of(random, &[1, 1, 2, 6]),
            hides_client_port: random.u8(..4) == 0,
            peer_tls: one_of(random, &[Tls::None, Tls::Automatic, Tls::Mutual]),
            client_tls: one_of(random, &[Tls::None, Tls::Automatic, Tls::ServerOnly, Tls::Mutual]),
            has_password: random.bool(),
            quota: one_of(random, &[64 << 20, 2 << 30, 6 << 30]),
            has_large_requests: random.bool(),
            sends_snapshot: random.bool(),
            fault,
            replicas: random.u32(1..=3),
            is_cancelled: random.u8(..3) == 0,
            strain: Strain::draw(random, members > 2 && fault.is_none()),
        };

        if fault.is_none() && random.u8(..8) == 0 {
            draw.strain = Strain::FRAGMENTED;
            draw.quota = 2 << 30;
        }

        draw.sends_snapshot |= draw.strain.would_fill_quota();
        // The firewall's rules are for IPv4.
        if draw.host.starts_with('[') && (draw.strain.has_link() || draw.strain.drops_packets) {
            draw.host = "10.9.0.#";
        }
        draw
    }

    pub fn name(&self, number: u8) -> String {
        self.name.replace('#', &number.to_string())
    }

    pub fn host(&self, number: u8) -> String {
        self.host.replace('#', &number.to_string())
    }

    /// Returns a member's IP address, as it is written in a URL.
    pub fn address(&self, number: u8) -> String {
        if self.host.starts_with('[') { self.host(number) } else { format!("10.9.0.{number}") }
    }

    pub fn client_url(&self, number: u8) -> String {
        self.client_tls.url(&self.host(number), 2379)
    }

    /// Whether only a hash that pauses the members can compare all of them.
    pub const fn needs_consent(&self) -> bool {
        self.hides_client_port
            && self.members > 1
            && self.strain.megabytes + self.strain.fragmented_megabytes > 8
    }

    /// Whether a message names what is wrong with this source.
    pub fn is_explained_by(&self, message: &str) -> bool {
        if self.strain.would_fill_quota() && message.contains("fill its quota") {
            return true;
        }
        if self.strain.outruns_learner && message.contains("the link may be too slow") {
            return true;
        }

        match self.fault {
            None => false,
            Some(SourceFault::V2Keys | SourceFault::DeletedV2Keys) => {
                message.contains("keys of the v2 API")
            }
            Some(SourceFault::Diverged | SourceFault::DivergedAfterImport) => {
                message.contains("different data") && message.contains(&self.name(self.members))
            }
        }
    }
}

impl Tls {
    pub fn url(self, host: &str, port: u16) -> String {
        format!("{}://{host}:{port}", if self == Self::None { "http" } else { "https" })
    }
}
