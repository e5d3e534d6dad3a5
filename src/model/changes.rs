//! What can happen to a running cluster.

use std::time::Duration;

use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::kubernetes::{Kubernetes, task};
use super::obstacles::Obstacle;
use super::upkeep::{CORRUPT, NOSPACE};
use super::world::World;
use crate::base::member::Alarm;
use crate::etcd::ALLOW_QUORUM_LOSS;
use crate::etcd::annotations::HAND_BACK;

/// What happens to a running cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Change {
    /// An `EtcdOpsTask` of this kind, with these parameters.
    Task(&'static str, &'static str),
    /// A change of the spec that replaces the pods.
    Update,
    /// TLS and authentication are switched on, or off again.
    SwitchSecurity,
    /// A user is declared, or no longer.
    DeclareUser,
    Resize,
    ScaleIn,
    /// A hibernation, until the last pod is gone.
    Hibernate,
    /// The same with the annotation that allows a loss of the quorum.
    ForceHibernation,
    Delete,
    /// The eviction of the second pod, which is tried until it is admitted.
    Drain,
    /// The database reaches its quota.
    Fill,
    LoseDisk,
    /// A member has other data, and a person has it replaced.
    Corrupt,
    /// etcd-warden is upgraded.
    Upgrade,
    /// The spec names etcd 3.7, which can't read the logs yet.
    NextMinor,
    /// Heartbeats become ten times slower, or as they were.
    Timeouts,
    GrowVolumes,
    /// With autoscaling, members use more memory than they request.
    Busy,
    /// With autoscaling, the database nears its quota.
    Swell,
    /// The controller's own CAs are due.
    RenewCa,
    /// cert-manager replaces its CA and the peers' certificate.
    RenewIssuer,
    /// cert-manager issues the certificates of clients, or no longer.
    ClientIssuer,
    /// The verification of backups is scheduled, or no longer.
    Verify,
    /// The cluster goes back to etcd-druid, and is taken over again.
    HandBack,
    /// The status is wiped.
    LoseStatus,
    Lasting(Obstacle),
    Nothing,
}

pub(super) const DEFRAGMENT: Change = Change::Task("defragment", "{}");
pub(super) const RESTART: Change = Change::Task("restart", "{}");
pub(super) const RESTORE: Change = Change::Task("restore", r#"{"moment": "latest"}"#);
/// Two disks are lost first.
pub(super) const RECOVER: Change = Change::Task("recover", "{}");
/// These two are about the cluster that an earlier restore has replaced.
pub(super) const REVERT: Change = Change::Task("revert", "{}");
pub(super) const DISCARD: Change = Change::Task("discard", "{}");
/// These two are about a cluster with TLS and authentication.
pub(super) const ROTATE: Change = Change::Task("rotateCA", r#"{"overlapSeconds": 10}"#);
pub(super) const SYNC: Change = Change::Task("syncAuthentication", "{}");
/// The spec requests these two.
pub(super) const REPLACE_VOLUMES: Change = Change::Task("replaceVolumes", "{}");
pub(super) const DOWNGRADE: Change = Change::Task("downgrade", "{}");
pub(super) const RESCUE: Change = Change::Task("rescueVolumes", "{}");
pub(super) const REPLACE: Change = Change::Task("replaceMember", r#"{"member": "main-1"}"#);

pub(super) const NEW_VOLUME: Change =
    Change::Task("replaceMember", r#"{"member": "main-0", "newVolume": true}"#);

/// All changes. A test checks that no kind of operation is missing.
pub(super) const CHANGES: &[Change] = &[
    DEFRAGMENT,
    RESTART,
    REPLACE,
    NEW_VOLUME,
    Change::Task("compact", "{}"),
    Change::Task("lead", r#"{"member": "main-2"}"#),
    Change::Task("onDemandSnapshot", r#"{"type": "full"}"#),
    RESTORE,
    RECOVER,
    REVERT,
    DISCARD,
    ROTATE,
    SYNC,
    REPLACE_VOLUMES,
    DOWNGRADE,
    Change::SwitchSecurity,
    Change::Update,
    Change::Resize,
    Change::ScaleIn,
    Change::Hibernate,
    Change::Delete,
    Change::Drain,
    Change::Fill,
    Change::LoseDisk,
    Change::Corrupt,
    Change::Upgrade,
    Change::NextMinor,
    Change::Timeouts,
    Change::GrowVolumes,
    Change::Busy,
    Change::Swell,
    Change::RenewCa,
    Change::RenewIssuer,
    Change::Verify,
    Change::DeclareUser,
    RESCUE,
];

/// The obstacles that a cluster without a source can meet.
pub(super) const OBSTACLES: [Obstacle; 12] = [
    Obstacle::ServiceLabels,
    Obstacle::WrongImage,
    Obstacle::OverLimit,
    Obstacle::OverQuota,
    Obstacle::BusyUnderQuota,
    Obstacle::WrongCertificate,
    Obstacle::BrokenPeers,
    Obstacle::TooMuchData,
    Obstacle::LostNode,
    Obstacle::UpgradeQueue,
    Obstacle::NoTaskDefinition,
    Obstacle::PasswordByHand,
];

impl Change {
    /// Gives a new Etcd what the change needs.
    pub(super) fn prepare(self, site: &mut Kubernetes) {
        let spec = &mut site.etcd.spec;
        spec.backup.store =
            from(json!({"provider": "aws", "container": "backups", "prefix": site.etcd.name}));
        match self {
            ROTATE
            | SYNC
            | Self::ClientIssuer
            | Self::RenewCa
            | Self::DeclareUser
            | Self::Lasting(Obstacle::PasswordByHand)
                if spec.security.tls.is_none() =>
            {
                spec.security = from(json!({"tls": {}, "authentication": {}}));
            }
            Self::RenewIssuer => {
                spec.security = from(
                    json!({"tls": {"peerIssuerRef": {"name": "peers"}}, "authentication": {}}),
                );
            }
            Self::Busy | Self::Lasting(Obstacle::BusyUnderQuota) => {
                spec.autoscaling.compute = from(json!({"maxAllowed": {"memory": "4Gi"}}));
            }
            Self::Swell => spec.autoscaling.storage = from(json!({"maxQuota": "32Gi"})),
            _ => {}
        }
    }

    /// Returns the smallest cluster in which it can happen, and end well.
    pub(super) fn least_members(self) -> u32 {
        match self {
            Self::Task("replaceMember" | "lead" | "recover", _)
            | Self::Drain
            | Self::LoseDisk
            | Self::Corrupt
            | Self::Lasting(Obstacle::LostNode) => 3,
            Self::ScaleIn | Self::Lasting(Obstacle::WrongCertificate | Obstacle::BrokenPeers) => 2,
            _ => 1,
        }
    }

    /// Whether it never costs a cluster of three its quorum.
    pub(super) fn is_gentle(self) -> bool {
        match self {
            Self::Lasting(obstacle) => {
                obstacle == Obstacle::WrongImage
                    || obstacle.cost() == 0 && obstacle != Obstacle::DeadSource
            }
            change => ![
                RESTORE,
                RECOVER,
                REVERT,
                Self::ScaleIn,
                Self::Hibernate,
                Self::ForceHibernation,
                Self::Delete,
                Self::LoseDisk,
            ]
            .contains(&change),
        }
    }

    #[allow(clippy::too_many_lines, reason = "one arm for each change")]
    pub(super) fn happen(self, world: &mut World, at: usize) {
        world.event(format!("{self:?} at {}", world.sites[at].etcd.name));
        let (time, site) = (world.time(), &mut world.sites[at]);
        let (replicas, number) = (site.etcd.spec.replicas, site.next());
        let second =
            site.pods.get(&u32::from(replicas != 1)).and_then(|pod| pod.report.as_ref()?.1.id);

        let mut raise = |kind: &str| {
            world
                .upkeep
                .alarms
                .extend(second.map(|member| Alarm { kind: kind.to_owned(), member }));
        };
        match self {
            Self::LoseStatus => {
                site.etcd.status = crate::etcd::OwnedStatus::default();
                site.etcd.resource_version = number.to_string();
            }
            REPLACE_VOLUMES => {
                // A hibernated Etcd has claims, and no replicas.
                let moved = (0..=replicas).chain(site.claims.keys().copied());
                world.upkeep.replaced.extend(moved.map(|ordinal| site.etcd.member(ordinal)));
                site.change(|etcd| {
                    (etcd.spec.replace_volumes, etcd.spec.storage_class) =
                        (true, Some(format!("class-{number}")));
                });
            }
            // A second one takes the first back.
            DOWNGRADE => site.change(|etcd| {
                let etcd = &mut etcd.spec.etcd;
                (etcd.allow_downgrade, etcd.image) =
                    (true, etcd.image.is_none().then(|| "etcd:v3.5.30".to_owned()));
            }),
            Self::Task(kind, parameters) => {
                let mut parameters: Value = serde_json::from_str(parameters).unwrap();
                if [REVERT, DISCARD].contains(&self) {
                    parameters["cluster"] = site.etcd.status.former_clusters[0].id.as_str().into();
                }
                if kind == "replaceMember" {
                    world.upkeep.replaced.insert(parameters["member"].as_str().unwrap().to_owned());
                }

                if self == RESCUE {
                    let deleted =
                        site.pods.iter().filter(|(ordinal, _)| !site.claims.contains_key(ordinal));
                    let moved = deleted
                        .map(|(ordinal, _)| *ordinal)
                        .flat_map(|ordinal| [ordinal, replicas]);
                    world.upkeep.replaced.extend(moved.map(|ordinal| site.etcd.member(ordinal)));
                }
                let mut tasks = &mut site.tasks;
                if self == RECOVER {
                    world.damaged.extend(
                        (1..replicas.max(3)).filter_map(|ordinal| site.claims.remove(&ordinal)),
                    );
                    site.pods.retain(|ordinal, _| *ordinal == 0);
                    tasks = &mut world.upkeep.recoveries;
                }
                tasks.push(task(
                    &format!("task-{number}"),
                    &json!({"etcdName": site.etcd.name, "config": {kind: parameters}}),
                    time,
                ));
            }
            Self::Update => site.change(|etcd| etcd.spec.etcd.snapshot_count = number),
            Self::SwitchSecurity => site.change(|etcd| {
                let wanted = if etcd.spec.security.tls.is_none() {
                    json!({"tls": {}, "authentication": {}})
                } else {
                    json!({})
                };
                etcd.spec.security = serde_json::from_value(wanted).unwrap();
            }),
            Self::DeclareUser => site.change(|etcd| {
                if let Some(authentication) = &mut etcd.spec.security.authentication
                    && authentication.users.pop().is_none()
                {
                    authentication
                        .users
                        .push(from(json!({"name": "orders", "readWrite": ["/orders/"]})));
                }
            }),
            Self::Resize => site.change(|etcd| {
                let resources =
                    json!({"requests": {"cpu": format!("{number}m"), "memory": "128Mi"}});
                etcd.spec.etcd.resources = serde_json::from_value(resources).unwrap();
            }),
            Self::ScaleIn => drop(world.scale(at, 1)),
            Self::Hibernate => {
                if world.scale(at, 0) {
                    world.upkeep.wakes.entry(at).or_insert(replicas);
                }
            }
            Self::ForceHibernation => {
                world.update(at, |manifest| {
                    manifest["metadata"]["annotations"][ALLOW_QUORUM_LOSS] = "true".into();
                });
                Self::Hibernate.happen(world, at);
            }
            Self::Delete => drop(world.delete(at)),
            Self::Drain => drop(world.upkeep.drained.insert((at, 1))),
            Self::Fill => {
                raise(NOSPACE);
                world.upkeep.defragmented.clear();
            }
            Self::LoseDisk => world.lose_disk(at, 2),
            Self::Upgrade => world.upkeep.upgrades += 1,
            // Admission rejects it. `mistimed_changes` has the upgrade during a migration.
            Self::NextMinor if site.etcd.spec.source().is_some() => {}
            Self::NextMinor => {
                world.upkeep.v2_until.get_or_insert(world.now + Duration::from_secs(15));
                site.change(|etcd| {
                    etcd.spec.etcd.image.get_or_insert_with(|| "etcd:v3.7.0".to_owned());
                });
            }
            Self::Timeouts => site.change(|etcd| {
                let slow = json!({"heartbeat-interval": 1000, "election-timeout": 10000});
                etcd.spec.etcd.settings =
                    from(if etcd.spec.etcd.settings.is_empty() { slow } else { json!({}) });
            }),
            Self::GrowVolumes => {
                site.change(|etcd| {
                    etcd.spec.storage_capacity = from(json!(format!("{}Gi", 24 + number)));
                });
            }
            Self::Busy => site.usage.memory_bytes = 400 << 20,
            Self::Swell => {
                (site.usage.database_bytes, site.usage.in_use_bytes) = (6 << 30, 6 << 30);
            }
            Self::RenewCa => site.change(|etcd| {
                etcd.spec
                    .security
                    .tls
                    .iter_mut()
                    .for_each(|tls| tls.ca_lifetime = "720h".to_owned());
            }),
            Self::RenewIssuer => {
                site.issuer += 1;
                // The controller applies a Certificate again that was edited.
                for mut certificate in site.certificates.clone().into_values() {
                    certificate["spec"]["duration"].take();
                    site.issue(certificate);
                }
                world.check_trust(at);
            }
            Self::ClientIssuer => site.change(|etcd| {
                etcd.annotations
                    .insert("etcd-warden.dev/client-ca-overlap".to_owned(), "10s".to_owned());
                if let Some(tls) = &mut etcd.spec.security.tls {
                    tls.issuer_ref =
                        tls.issuer_ref.is_none().then(|| from(json!({"name": "clients"})));
                }
            }),
            Self::Verify => site.change(|etcd| {
                let schedule = &mut etcd.spec.backup.verification_schedule;
                *schedule = schedule.is_none().then(|| "0 3 * * *".to_owned());
            }),
            Self::HandBack => {
                drop(site.etcd.annotations.insert(HAND_BACK.to_owned(), "true".to_owned()));
            }
            Self::Lasting(obstacle) => obstacle.begin(world),
            Self::Nothing => {}
            Self::Corrupt => {
                raise(CORRUPT);
                REPLACE.happen(world, at);
            }
        }
    }
}

pub(super) fn from<T: DeserializeOwned>(value: Value) -> T {
    serde_json::from_value(value).unwrap()
}
