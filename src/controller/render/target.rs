//! The target from which the objects of an Etcd are rendered. The target differs from the spec
//! while a change goes in stages, and after autoscaling.

use std::collections::BTreeMap;

use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::ConfigMap;
use k8s_openapi::api::core::v1::ResourceRequirements;

use super::protection::Protection;
use super::{Approvals, NeededClaims};
use crate::base::member::users::Users;
use crate::base::member::{Config, EmptyVoters, MemberId, Starts};
use crate::controller::etcd::Etcd;
use crate::etcd::IntOrText;
use crate::etcd::{DEFAULT_CAPACITY, Text};

/// The rendered values that can't be taken straight from the spec. Each mechanism adjusts its own
/// fields.
#[derive(Clone, Debug)]
#[allow(clippy::struct_excessive_bools, reason = "independent choices")]
pub struct Target {
    /// How many members the cluster is to have.
    pub(crate) members: u32,
    /// How many pods there must be. Members that have to leave keep their pods until they have
    /// left.
    pub(crate) pods: u32,
    pub(crate) quota: IntOrText<'static>,
    /// A lower quota in bytes, which applies once the database is known to fit.
    pub(crate) postponed_quota: Option<u64>,
    pub(crate) storage_capacity: IntOrText<'static>,
    /// The resources of etcd's container.
    pub(crate) resources: Option<ResourceRequirements>,
    /// The present image, if the members can't change to the spec's image yet.
    pub(crate) image: Option<String>,
    pub(crate) protection: Protection,
    /// The wanted users, once their passwords are known and an agent can read the list.
    pub(crate) users: Option<Users>,
    /// Intermediate `[heartbeat interval, election timeout]`, while a large change takes two
    /// rollouts. `None` for the values of the spec.
    pub(crate) times: Option<[u64; 2]>,
    /// Whether the pods can read the backup from which a new cluster is restored.
    pub(crate) restores: bool,
    /// Whether the pods prefer different nodes and zones, unless the spec says where they run.
    pub(crate) spreads: bool,
    /// Why the administrator forbids the store in the spec.
    pub(crate) refused_store: Option<String>,
    /// The `ServiceAccounts` of pods that have yet to be replaced.
    pub(crate) former_accounts: Vec<String>,
    /// The size in the existing volume claim template, which can't be changed.
    pub(crate) storage: Option<String>,
    /// The class in that template, or `""` if it has the default class.
    pub(crate) storage_class: Option<String>,
    /// The settings with which the members have entered the cluster's member list. `None` while
    /// there are no members.
    pub(crate) frozen: Option<Frozen>,
    /// The UID by which members and their volumes know the Etcd. After an adoption, this stays the
    /// earlier Etcd's UID.
    pub(crate) members_uid: Option<String>,
    /// The cluster's voters that don't belong to this Etcd.
    pub(crate) others: Others,
    /// Whether one of this Etcd's members has a vote.
    pub(crate) has_voter: bool,
    /// Whether the join is complete. The source cluster is no longer rendered then.
    pub(crate) is_joined: bool,
    /// The source's client endpoints once the join is complete. The spec has no effect on these
    /// endpoints any more.
    pub(crate) source_endpoints: Option<Vec<String>>,
    /// Whether the agents ignore the source's endpoints, since the source has left.
    pub(crate) ignores_source_endpoints: bool,
    /// Why each source member may be removed.
    pub(crate) approvals: Approvals,
    /// The members without data of another Etcd in the same cluster, while restored volumes of this
    /// Etcd wait to start.
    pub(crate) empty_voters: Option<EmptyVoters>,
    /// Members of other Etcds that join the same cluster, with their peer URLs.
    pub(crate) related_members: BTreeMap<String, Vec<String>>,
    /// The highest number of starts that each member has reported. A lower number on its volume
    /// reveals an older copy.
    pub(crate) starts: Starts,
    /// The last id of each member that has left in a scale-in, by pod.
    pub(crate) departed: BTreeMap<String, MemberId>,
    pub(crate) needed_claims: NeededClaims,
}

impl Target {
    /// Returns what the spec asks of a new cluster.
    pub fn from_etcd(etcd: &Etcd) -> Self {
        Self {
            members: etcd.spec.replicas,
            pods: etcd.spec.replicas,
            quota: etcd.spec.etcd.quota.clone(),
            postponed_quota: None,
            storage_capacity: etcd
                .spec
                .storage_capacity
                .clone()
                .unwrap_or_else(|| IntOrText::Text(Text(DEFAULT_CAPACITY.into()))),
            resources: etcd.spec.etcd.resources.clone(),
            image: None,
            protection: Protection::wanted(etcd),
            users: None,
            times: None,
            restores: false,
            spreads: false,
            refused_store: None,
            former_accounts: Vec::new(),
            storage: None,
            storage_class: None,
            frozen: None,
            members_uid: None,
            others: Others::default(),
            has_voter: false,
            is_joined: false,
            source_endpoints: None,
            ignores_source_endpoints: false,
            approvals: Approvals::default(),
            empty_voters: None,
            related_members: BTreeMap::new(),
            starts: Starts::default(),
            departed: BTreeMap::new(),
            needed_claims: NeededClaims {
                ordinals: (0..etcd.spec.replicas).collect(),
                has_deleted: false,
            },
        }
    }

    /// Sets the number of members, and of pods.
    pub(crate) const fn resize(&mut self, members: u32) {
        self.members = members;
        self.pods = members;
    }
}

/// Voters of a cluster that don't belong to this Etcd.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Others {
    /// Number of these voters.
    pub voters: usize,
    /// Number of these voters that don't answer.
    pub dead: usize,
}

/// Settings that can't change once members are registered: a change would replace the peer URLs of
/// a running cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Frozen {
    /// The configuration that was rendered last.
    pub config: Config,
    /// How the existing pods use TLS and authentication.
    pub(crate) protection: Protection,
}

impl Frozen {
    /// Names the members to which the settings apply. The configuration of a hibernated Etcd has 0
    /// replicas, so the members in its status count instead.
    pub(crate) fn members(&self, etcd: &Etcd) -> Vec<String> {
        let count = match self.config.replicas {
            0 => etcd.pods_of_known_members(),
            replicas => replicas,
        };
        (0..count).map(|ordinal| self.config.member(ordinal)).collect()
    }

    /// Reads the settings from the existing objects. Fails if the ConfigMap can't be read.
    pub(crate) fn of(
        config_map: &ConfigMap,
        stateful_set: Option<&StatefulSet>,
    ) -> Result<Self, String> {
        let text = config_map.data.as_ref().and_then(|data| data.get(Config::KEY));
        let config = Config::read(text.ok_or_else(|| format!("it has no {}", Config::KEY))?)?;
        let protection = Protection::read(config_map, &config, stateful_set)
            .map_err(|error| error.to_string())?;
        Ok(Self { config, protection })
    }
}
