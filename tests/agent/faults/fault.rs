//! Faults that may happen during a join.

use std::time::Duration;

use etcd_warden::internal::member::TlsFiles;
use rustix::process::Signal;

use crate::certificates::{Authority, mount, renew};
use crate::network::Node;
use crate::shop::Shop;
use crate::source::Traits;

/// The member that joins.
pub const JOINS: Node = Node::Member(0);
/// The source member that has a separate disk.
const WITH_DISK: u8 = 3;
/// How late a slow follower receives what its cluster decides: less than an election timeout.
const SLOW: Duration = Duration::from_millis(700);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// A follower of the source applies entries late, but answers as quickly as ever.
    SlowFollower,
    /// The joining member and the source's leader can't reach each other.
    CutLink,
    /// The source's leader reaches no other member. Clients still reach it.
    IsolatedLeader,
    /// The process of the source's leader is stopped.
    StoppedLeader,
    /// A follower of the source is killed.
    KilledFollower,
    /// The disk of a source member is full.
    FullSource,
    /// The joining member's etcd is stopped, or its agent if no etcd runs.
    StoppedMember,
    /// The joining member's pod is killed and replaced.
    KilledMember,
    /// The same, and the pod's volume is lost.
    LostVolume,
    /// The joining member's volume is full.
    FullVolume,
    /// The joining member's certificates expire, and its connections end.
    ExpiredCertificate,
    /// The API server rejects all requests.
    SilentApiServer,
}

impl Fault {
    pub const ALL: [Self; 12] = [
        Self::SlowFollower,
        Self::CutLink,
        Self::IsolatedLeader,
        Self::StoppedLeader,
        Self::KilledFollower,
        Self::FullSource,
        Self::StoppedMember,
        Self::KilledMember,
        Self::LostVolume,
        Self::FullVolume,
        Self::ExpiredCertificate,
        Self::SilentApiServer,
    ];

    /// Whether it can happen to a source that no member joins.
    pub const fn is_of_source(self) -> bool {
        matches!(
            self,
            Self::SlowFollower
                | Self::IsolatedLeader
                | Self::StoppedLeader
                | Self::KilledFollower
                | Self::FullSource
        )
    }

    pub const fn needs_tls(self) -> bool {
        matches!(self, Self::ExpiredCertificate)
    }
}

/// The authorities of a test with TLS.
pub struct Authorities {
    peers: Authority,
    clients: Authority,
}

impl Authorities {
    /// Creates the authorities, and mounts the Secrets that they sign.
    pub fn mounted(shop: &Shop) -> Self {
        let all = Self { peers: Authority::new("peers"), clients: Authority::new("clients") };
        mount(shop, &TlsFiles::PEER, &all.peers, &all.peers);
        mount(shop, &TlsFiles::CLIENT, &all.clients, &all.clients);
        all
    }

    fn renew(&self, shop: &Shop, is_expired: bool) {
        renew(shop, &TlsFiles::PEER, &self.peers, is_expired);
        renew(shop, &TlsFiles::CLIENT, &self.clients, is_expired);
    }
}

/// A fault in effect.
pub struct Active {
    fault: Fault,
    /// The source member that it concerns.
    source: u8,
}

impl Active {
    /// Starts a fault while the joining member's agent is stopped, and then resumes the agent.
    pub async fn begin(fault: Fault, shop: &mut Shop, authorities: Option<&Authorities>) -> Self {
        let leader = shop.leading_source().await;
        let follower = leader % 3 + 1;
        let source = match fault {
            Fault::SlowFollower | Fault::KilledFollower => follower,
            Fault::FullSource => WITH_DISK,
            _ => leader,
        };

        let node = Node::Source(source);
        match fault {
            Fault::SlowFollower => shop.network.delay_raft(node, SLOW),
            Fault::CutLink => shop.network.cut(JOINS, |other| other == node, true),
            Fault::IsolatedLeader => shop.network.cut(node, |_| true, true),
            Fault::StoppedLeader => shop.signal_source(source, Signal::STOP),
            Fault::KilledFollower => shop.stop_source(source),
            Fault::FullSource => shop.disks[&node].fill(),
            Fault::StoppedMember => shop.signal(0, true, Signal::STOP),
            Fault::KilledMember | Fault::LostVolume => {
                shop.end(0, Signal::KILL);
                if fault == Fault::LostVolume {
                    shop.empty_volume(0);
                }
                shop.start(0);
            }
            Fault::FullVolume => shop.disks[&JOINS].fill(),
            Fault::ExpiredCertificate => {
                authorities.unwrap().renew(shop, true);
                shop.network.reset(JOINS);
            }
            Fault::SilentApiServer => shop.api.set_away(true),
        }

        if shop.is_started(0) && (fault != Fault::StoppedMember || shop.has_etcd(0)) {
            shop.signal_agent(0, Signal::CONT);
        }
        Self { fault, source }
    }

    /// Ends the fault, as a user or the node would.
    pub fn end(self, shop: &mut Shop, authorities: Option<&Authorities>) {
        let node = Node::Source(self.source);
        match self.fault {
            Fault::SlowFollower => shop.network.delay_raft(node, Duration::ZERO),
            Fault::CutLink => shop.network.cut(JOINS, |other| other == node, false),
            Fault::IsolatedLeader => shop.network.cut(node, |_| true, false),
            Fault::StoppedLeader => shop.signal_source(self.source, Signal::CONT),
            Fault::KilledFollower => shop.restart_source(self.source),
            // An etcd that met the full disk may need a while until it ends. So its pod is replaced
            // in any case.
            Fault::FullSource => {
                shop.disks[&node].free();
                shop.stop_source(self.source);
                shop.restart_source(self.source);
            }
            Fault::StoppedMember => shop.signal(0, false, Signal::CONT),
            Fault::KilledMember | Fault::LostVolume => {}
            Fault::FullVolume => shop.disks[&JOINS].free(),
            Fault::ExpiredCertificate => authorities.unwrap().renew(shop, false),
            Fault::SilentApiServer => shop.api.set_away(false),
        }
    }
}

impl Shop {
    fn restart_source(&mut self, number: u8) {
        let etcd = self.etcd.clone();
        self.start_source(number, 3, &etcd, Traits::default());
    }
}
