//! What lasts until a person corrects it. Meanwhile the cluster must keep working, and the status
//! must name the cause.
//!
//! Examples are a rejected write, a wrong image or certificate, a `LimitRange`, a quota, a full
//! database and a lost node. `repairs` checks that a repair also works with a read-only disk, a
//! volume without room, too little memory, or a broken link between members.

use serde_json::json;

use super::changes::{Change, SYNC, from};
use super::kubernetes::Kubernetes;
use super::namespace::{OVER_LIMIT, memory};
use super::pod::{ETCD, TYPO};
use super::security::{MISFIT, REJECTED};
use super::world::World;
use crate::controller::observe::node::Placement;
use crate::controller::way_out::{Action, Cause, Command, Edit, Stall};

pub(super) const DENIED: &str = "denied by a policy";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Obstacle {
    /// A policy rejects this kind of write.
    Rejected(&'static str),
    /// A policy rejects the new labels of a Service.
    ServiceLabels,
    /// The spec names an image that can't be pulled.
    WrongImage,
    /// It requests more than the `LimitRange` allows.
    OverLimit,
    /// It requests more than the `ResourceQuota` leaves.
    OverQuota,
    /// The quota is lowered below what the members request already.
    LoweredQuota,
    /// The same with a quota that only the API server knows.
    HiddenQuota,
    /// Members use so much that autoscaling would exceed the quota.
    BusyUnderQuota,
    /// It names a certificate that peers reject. The person then names another one.
    WrongCertificate,
    /// The same with agents of an earlier release, which try no handshake. The person then removes
    /// the field.
    BrokenPeers,
    /// The database is full, and defragmentation frees nothing.
    TooMuchData,
    /// The node of the last member is lost. The person has it replaced with its volume.
    LostNode,
    /// The same, and Kubernetes has deleted its pod, which never ends.
    EvictedFromLostNode,
    /// The volume of the second member is read-only. The person has it replaced, too.
    ReadOnlyDisk,
    /// That volume has a new PVC, and no room for a second copy of the data.
    NewClaimWithoutRoom,
    /// etcd is killed in each pod with the default memory.
    OutOfMemory,
    /// The first and the last member can't reach each other.
    BrokenLink,
    /// A voter of the source is down.
    DeadSource,
    /// etcd-warden is upgraded, and other Etcds come first.
    UpgradeQueue,
    NoTaskDefinition,
    /// A password is changed with etcdctl.
    PasswordByHand,
}

fn name_certificate(site: &mut Kubernetes, name: &str) {
    site.sign(name);
    site.change(|etcd| {
        etcd.spec.etcd.peer_url_tls =
            from(json!({"tlsCASecretRef": {"name": name}, "serverTLSSecretRef": {"name": name}}));
    });
}

fn request(site: &mut Kubernetes, memory: &str) {
    site.change(|etcd| {
        etcd.spec.etcd.resources = from(json!({"requests": {"cpu": "50m", "memory": memory}}));
        etcd.spec.etcd.snapshot_count += 1;
    });
}

impl Obstacle {
    pub(super) fn rejects(self, write: &str) -> bool {
        matches!(self, Self::Rejected(rejected) if rejected == write)
            || self == Self::ServiceLabels && write == "write Apply Service"
    }

    pub(super) fn begin(self, world: &mut World) {
        world.obstacles.push(self);
        let time = world.time();
        let site = &mut world.sites[0];
        match self {
            Self::Rejected(_) | Self::NoTaskDefinition => {}
            Self::ServiceLabels => {
                site.change(|etcd| {
                    etcd.spec.etcd.client_service = from(json!({"labels": {"team": "a"}}));
                });
            }
            Self::WrongImage => site.change(|etcd| {
                etcd.spec.etcd.image.get_or_insert_with(|| ETCD.to_owned()).insert_str(0, TYPO);
            }),
            Self::OverLimit => request(site, "2Gi"),
            Self::LoweredQuota | Self::HiddenQuota => {
                site.has_hidden_quota = self == Self::HiddenQuota;
                site.quota = Some(site.used_memory() - 1);
                site.next();
            }
            Self::OverQuota | Self::BusyUnderQuota => {
                let pod = site.stateful_set().map_or(0, |set| memory(&set["spec"]["template"]));
                site.quota = Some(
                    site.used_memory().max(pod * u64::from(site.etcd.spec.replicas)) + (64 << 20),
                );
                if self == Self::OverQuota {
                    request(site, "700Mi");
                } else {
                    Change::Busy.happen(world, 0);
                }
            }
            Self::WrongCertificate | Self::BrokenPeers => {
                world.upkeep.has_misfits = true;
                world.upkeep.had_broken_peers |= self == Self::BrokenPeers;
                name_certificate(site, MISFIT);
            }
            Self::TooMuchData => Change::Fill.happen(world, 0),
            Self::ReadOnlyDisk => {
                site.read_only = site.claims.get(&1).cloned();
                world.damaged.extend(site.read_only.clone());
                site.delete_pod(1);
            }
            Self::NewClaimWithoutRoom => {
                let claim = site.claims[&1].clone();
                site.delete_pod(1);
                world.volumes.get_mut(&claim).unwrap().claim = Some("earlier".to_owned());
                world.damaged.insert(claim);
            }
            Self::OutOfMemory => {
                site.least_memory = 400 << 20;
                for claim in site.claims.clone().values() {
                    world.stop(claim);
                }
            }
            Self::BrokenLink => {
                site.link_broken_since = Some(time);
                site.next();
            }
            Self::LostNode | Self::EvictedFromLostNode => {
                world.damaged.extend(site.claims.get(&2).cloned());
                site.stranded.extend(site.claims.get(&2).cloned());
                if let Some(pod) = site.change_pod(2) {
                    pod.placement = Placement::Lost;
                    pod.is_terminating = self == Self::EvictedFromLostNode;
                }
            }
            Self::PasswordByHand => world.upkeep.authenticated.values_mut().for_each(String::clear),
            Self::DeadSource => drop(world.stop("source-1")),
            Self::UpgradeQueue => Change::Upgrade.happen(world, 0),
        }
    }

    pub(super) fn correct(self, world: &mut World) {
        world.event(format!("a person corrects {self:?}"));
        if matches!(self, Self::Rejected(_)) {
            world.upkeep.rejection_ended = Some(world.time());
        }

        let site = &mut world.sites[0];
        site.next();
        match self {
            Self::Rejected(_)
            | Self::ServiceLabels
            | Self::NoTaskDefinition
            | Self::TooMuchData
            | Self::NewClaimWithoutRoom
            | Self::UpgradeQueue => {}
            Self::WrongImage => site.change(|etcd| {
                etcd.spec.etcd.image =
                    etcd.spec.etcd.image.as_ref().map(|image| image.replace(TYPO, ""));
            }),
            Self::OverLimit => request(site, "128Mi"),
            Self::OverQuota | Self::LoweredQuota | Self::HiddenQuota | Self::BusyUnderQuota => {
                site.quota = None;
            }
            Self::WrongCertificate if site.etcd.spec.security.tls.is_none() => {
                name_certificate(site, "fitting");
            }
            Self::WrongCertificate | Self::BrokenPeers => {
                site.change(|etcd| etcd.spec.etcd.peer_url_tls = None);
            }
            Self::OutOfMemory => request(site, "512Mi"),
            Self::BrokenLink => site.link_broken_since = None,
            Self::ReadOnlyDisk => {
                Change::Task("replaceMember", r#"{"member": "main-1", "deleteVolume": true}"#)
                    .happen(world, 0);
            }
            Self::LostNode | Self::EvictedFromLostNode => {
                Change::Task("replaceMember", r#"{"member": "main-2", "deleteVolume": true}"#)
                    .happen(world, 0);
            }
            Self::PasswordByHand => SYNC.happen(world, 0),
            Self::DeadSource => world.run("source-1", "source-1"),
        }
    }

    /// Whether an action is what [`Self::correct`] does.
    pub(super) fn is_ended_by(self, action: &Action) -> bool {
        match self {
            Self::Rejected(_) | Self::ServiceLabels | Self::OverLimit => {
                *action == Action::Repair(Cause::RejectedRequest)
            }
            Self::WrongImage
            | Self::OutOfMemory
            | Self::TooMuchData
            | Self::NewClaimWithoutRoom => {
                matches!(action, Action::Edit(Edit::Correct(_)))
            }
            Self::OverQuota | Self::LoweredQuota | Self::HiddenQuota | Self::BusyUnderQuota => {
                matches!(action, Action::Repair(Cause::Quota(_)))
            }
            Self::WrongCertificate | Self::BrokenPeers | Self::PasswordByHand => {
                *action == Action::Repair(Cause::Secret)
            }
            Self::LostNode | Self::EvictedFromLostNode | Self::ReadOnlyDisk => {
                matches!(action, Action::Run(Command::ReplaceMember(..)))
            }
            Self::BrokenLink => *action == Action::Repair(Cause::Network),
            Self::DeadSource => matches!(action, Action::Repair(Cause::Voters(_))),
            Self::UpgradeQueue | Self::NoTaskDefinition => false,
        }
    }

    /// Whether `Stalled` has a way out that ends it, if that is the condition which names it.
    pub(super) fn has_way_out(self, world: &World) -> bool {
        if self.cause().is_none_or(|(condition, _)| condition != "Stalled") {
            return true;
        }
        let mut ways_out = world.sites[0].stall().into_iter().flat_map(Stall::ways_out);
        ways_out.any(|way_out| self.is_ended_by(way_out.action()))
    }

    /// Returns the condition that names it, and the words.
    pub(super) const fn cause(self) -> Option<(&'static str, &'static str)> {
        match self {
            Self::ServiceLabels => Some(("Stalled", DENIED)),
            Self::WrongImage => Some(("Stalled", "can't pull")),
            Self::OverLimit => Some(("Stalled", OVER_LIMIT)),
            Self::OverQuota | Self::LoweredQuota | Self::HiddenQuota => {
                Some(("Stalled", "ResourceQuota tight"))
            }
            Self::BusyUnderQuota => Some(("Autoscaling", "ResourceQuota tight")),
            Self::WrongCertificate => Some(("Stalled", REJECTED)),
            Self::BrokenPeers => Some(("Ready", "no member answers")),
            Self::TooMuchData => Some(("Stalled", "rejects writes")),
            Self::LostNode => Some(("AllMembersReady", "node")),
            Self::EvictedFromLostNode => Some(("Stalled", "node")),
            Self::ReadOnlyDisk => Some(("Stalled", "main-1")),
            Self::NewClaimWithoutRoom => Some(("Stalled", "keeps its data")),
            Self::OutOfMemory => Some(("Stalled", "memory")),
            Self::BrokenLink => Some(("Stalled", "can't reach")),
            Self::PasswordByHand => Some(("AuthenticationReady", "etcd rejects the user root")),
            Self::DeadSource => Some(("Ready", "source-1")),
            Self::UpgradeQueue => Some(("AllMembersUpdated", "other Etcds come first")),
            Self::Rejected(_) | Self::NoTaskDefinition => None,
        }
    }

    /// Returns how many members it may cost.
    pub(super) const fn cost(self) -> usize {
        match self {
            Self::WrongImage
            | Self::LostNode
            | Self::EvictedFromLostNode
            | Self::ReadOnlyDisk
            | Self::NewClaimWithoutRoom => 1,
            Self::BrokenPeers | Self::OutOfMemory => 5,
            _ => 0,
        }
    }
}
