//! What answers at an agent's endpoints. The product's own check chooses among the answers.

use std::collections::BTreeMap;
use std::time::Duration;

use super::etcd;
use super::kubernetes::Kubernetes;
use super::world::{SOURCE, World};
use crate::agent::decide::facts::{Live, Member, MemberListError};
use crate::agent::decide::origin::{CheckedLists, ListAnswer, OwnCluster};
use crate::base::member::{ClusterId, MemberId, WaitReason};

/// What an agent remembers of its endpoints.
#[derive(Default)]
pub(super) struct Endpoints {
    pub(super) asks_source: bool,
    /// Whether the last list that the agent has believed is that of the foreign cluster.
    pub(super) sees_foreign: bool,
    healthy_since: BTreeMap<MemberId, Duration>,
    listed_since: BTreeMap<MemberId, Duration>,
}

/// A cluster at the moment in which it answered.
pub(super) struct Reply {
    cluster: ClusterId,
    is_foreign: bool,
    members: Vec<etcd::Member>,
    running: Vec<MemberId>,
    alarms: Vec<String>,
    at: Duration,
}

impl Kubernetes {
    /// Whether the pods have the endpoints of a source.
    pub(super) fn has_source(&self) -> bool {
        self.etcd.spec.source().is_some()
            || self.etcd.status.bootstrap_with_existing_cluster.is_some()
    }
}

impl Reply {
    /// Asks the member on a volume for a linearizable list.
    pub(super) fn of(world: &mut World, volume: &str) -> Option<Self> {
        let log = world.volumes[volume].log?;
        let view = world.clusters[&log.cluster].members(log.length);
        let votes = view.iter().any(|member| member.id == log.member && !member.learner);
        if !votes || !(world.lacks("linearizable_read") || world.leader(log.cluster).is_some()) {
            return None;
        }

        Some(Self {
            cluster: log.cluster,
            is_foreign: false,
            members: world.members(log.cluster),
            running: world.running_in(log.cluster).iter().map(|(_, log)| log.member).collect(),
            alarms: world.upkeep.alarms.iter().map(|alarm| alarm.kind.clone()).collect(),
            at: world.now,
        })
    }

    /// The foreign cluster has the members with which the source began.
    fn of_foreign(world: &World) -> Option<Self> {
        let cluster = world.foreign?;
        let members = world.clusters[&SOURCE].members(world.source.len());
        let running = members.iter().map(|member| member.id).collect();
        Some(Self {
            cluster,
            is_foreign: true,
            members,
            running,
            alarms: Vec::new(),
            at: world.now,
        })
    }
}

impl Endpoints {
    /// Asks the Etcd's own Service, and the source unless it has left.
    pub(super) fn ask(&self, world: &mut World, site: usize) -> Vec<Reply> {
        let asks_source =
            self.asks_source || (world.lacks("sources_left") && world.sites[site].has_source());
        let volumes = world.endpoints(site, asks_source);
        let mut replies: Vec<Reply> =
            volumes.iter().filter_map(|volume| Reply::of(world, volume)).collect();
        replies.extend(Reply::of_foreign(world).filter(|_| asks_source));
        replies
    }

    pub(super) fn select(
        &mut self,
        world: &World,
        replies: Vec<Reply>,
        evidence: OwnCluster<'_>,
    ) -> Result<CheckedLists<Live>, MemberListError> {
        let evidence = match evidence {
            OwnCluster::Member(own) if world.lacks("origin") => OwnCluster::Id(Some(own.cluster())),
            evidence => evidence,
        };
        let answer =
            |reply| ListAnswer { url: String::new(), live: self.describe(&reply), endpoint: reply };
        let own =
            evidence.select(replies.into_iter().map(answer).collect()).ok_or_else(|| {
                MemberListError {
                    why: WaitReason::Unreachable,
                    message: "no endpoint answers".to_owned(),
                }
            })??;

        let reply = &own[0].endpoint;
        self.sees_foreign = reply.is_foreign;
        self.healthy_since.retain(|id, _| reply.running.contains(id));
        for id in &reply.running {
            self.healthy_since.entry(*id).or_insert(reply.at);
        }
        for member in &reply.members {
            self.listed_since.entry(member.id).or_insert(reply.at);
        }
        Ok(own.map(|own| self.describe(&own[0].endpoint)))
    }

    fn describe(&self, reply: &Reply) -> Live {
        let age = |since: &Duration| reply.at.saturating_sub(*since);
        let member = |member: &etcd::Member| Member {
            healthy_for: self.healthy_since.get(&member.id).map(age),
            unhealthy: None,
            release: self.healthy_since.get(&member.id).and_then(|_| "3.6.16".parse().ok()),
            listed_for: self.listed_since.get(&member.id).map_or_default(age),
            id: member.id,
            name: member.name.clone(),
            peer_urls: member.urls.clone(),
            learner: member.learner,
        };
        let members = reply.members.iter().map(member).collect();
        Live { cluster: reply.cluster, members, alarms: reply.alarms.clone() }
    }
}
