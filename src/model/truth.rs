//! What each statement in a status claims about the world. It may be untrue only for as long as the
//! news takes to arrive.
//!
//! Each condition, `health` and `phase` is compared with the model's own state. Once faults have
//! stopped, a statement may be untrue for about half a minute.

use std::collections::{BTreeMap, BTreeSet};

use super::etcd::Member;
use super::kubernetes::Kubernetes;
use super::namespace::memory;
use super::obstacles::Obstacle;
use super::pod::{ETCD, Pod, TYPO};
use super::world::{SOURCE, World};
use crate::base::member::quorum;
use crate::base::member::stamp::REPORT_LIFETIME;
use crate::controller::observe::write_backoff::PAUSE;
use crate::controller::status::Phase;
use crate::etcd::{BOOTSTRAPPED, SOURCES_LEFT};

/// Rounds of all actors between two checks.
const PERIOD: usize = 5;
/// So many checks in a row may find a statement untrue.
const LAG: usize = 7;

/// What is so about an Etcd.
struct Truth<'a> {
    world: &'a World,
    site: &'a Kubernetes,
    /// How many of its pods vote in a cluster with a quorum.
    voters: usize,
    members: Vec<Member>,
}

impl World {
    pub(super) fn check_statuses(&mut self) {
        self.upkeep.rounds += 1;
        // Without this check, a run goes on to the harm that an untrue status hides.
        if !self.upkeep.rounds.is_multiple_of(PERIOD) || self.lacks("statuses") {
            return;
        }

        let before = std::mem::take(&mut self.untrue);
        for at in 0..self.sites.len() {
            // The last report counts until it is overdue.
            let is_mute = self.sites[at]
                .mute_since
                .is_some_and(|since| self.time().duration_since(since) <= REPORT_LIFETIME);
            if !self.choices.calm || self.sites[at].is_gone || is_mute {
                continue;
            }

            for (statement, holds) in self.statements(at) {
                let claim = format!(
                    "the status of {} says {statement}, which is untrue",
                    self.sites[at].etcd.uid
                );
                self.seen.insert(statement);
                match before.get(&claim).copied().unwrap_or_default() {
                    _ if holds => {}
                    LAG => self.violation(claim),
                    checks => drop(self.untrue.insert(claim, checks + 1)),
                }
            }
        }
    }

    fn statements(&mut self, at: usize) -> BTreeMap<String, bool> {
        let clusters: Vec<_> = self.clusters.keys().copied().collect();
        let has_quorum = clusters.into_iter().any(|cluster| self.leader(cluster).is_some());
        let (site, status) = (&self.sites[at], &self.sites[at].etcd.status);
        let members = site
            .formed()
            .filter(|cluster| self.clusters.contains_key(cluster))
            .map_or_default(|cluster| self.members(cluster));

        let truth = Truth {
            world: self,
            site,
            voters: site.pods.values().filter(|pod| pod.ready && has_quorum).count(),
            members,
        };

        let conditions = status.conditions.iter().filter_map(|condition| {
            Some((
                format!("condition {} {}", condition.kind, condition.status),
                truth.condition(&condition.kind, &condition.status)?,
            ))
        });

        let wait = status.conditions.iter().find(|condition| condition.reason == "VotesNeeded");
        let others = [
            wait.map(|wait| (format!("wait {} VotesNeeded", wait.kind), truth.are_votes_needed())),
            status.health.as_ref().map(|health| (format!("health {health}"), truth.health(health))),
            Phase::from_status(status).map(|phase| (format!("phase {phase}"), truth.phase(phase))),
            (status.ready == Some(true))
                .then(|| ("ready".to_owned(), truth.health("Ready") && truth.is_updated())),
        ];
        conditions.chain(others.into_iter().flatten()).collect()
    }
}

impl Truth<'_> {
    fn all(&self, holds: impl Fn(&Pod) -> bool) -> bool {
        self.site.pods.values().all(holds)
    }

    fn replicas(&self) -> u64 {
        self.site
            .stateful_set()
            .and_then(|set| set["spec"]["replicas"].as_u64())
            .unwrap_or_default()
    }

    fn all_vote(&self) -> bool {
        // A deletion keeps the pods of members that have left, also after a scale-in.
        let wanted = self.own_members().count().max(self.site.etcd.spec.replicas as usize) as u64;
        let pods = if self.site.etcd.is_terminating {
            self.replicas().min(wanted)
        } else {
            self.replicas()
        };
        self.voters > 0 && self.voters as u64 >= pods
    }

    fn is_writable(&self) -> bool {
        self.voters > 0 && self.world.upkeep.alarms.is_empty()
    }

    /// Whether all pods have the spec's image and the present template, and could start with them.
    fn is_updated(&self) -> bool {
        let (spec, set) = (&self.site.etcd.spec, self.site.stateful_set());
        let is_current = |pod: &Pod| {
            pod.image() == spec.etcd.image.as_deref().unwrap_or(ETCD)
                && set.is_some_and(|set| set["status"]["updateRevision"] == pod.revision)
        };
        let mut staying = self.site.pods.range(..spec.replicas).map(|(_, pod)| pod);
        staying.all(|pod| is_current(pod) && !pod.image().starts_with(TYPO))
    }

    fn is_carried_out(&self) -> bool {
        self.is_updated() && self.replicas() == u64::from(self.site.etcd.spec.replicas)
    }

    fn own_members(&self) -> impl Iterator<Item = (u32, &Member)> {
        self.members
            .iter()
            .filter_map(|member| Some((self.site.etcd.ordinal(&member.name)?, member)))
    }

    fn has_sources(&self) -> bool {
        let is_own = |member: &Member| self.site.etcd.ordinal(&member.name).is_some();
        self.members.iter().any(|member| member.name.starts_with("source") && !is_own(member))
    }

    /// Whether the voters of others that run would be no quorum, once each pod of this Etcd has a
    /// vote.
    fn are_votes_needed(&self) -> bool {
        let is_other =
            |member: &&Member| !member.learner && self.site.etcd.ordinal(&member.name).is_none();
        let others = || self.members.iter().filter(is_other);
        let running =
            others().filter(|member| self.world.running.values().any(|name| *name == member.name));
        self.site.is_yet_to_stop()
            && running.count() < quorum(others().count() + self.site.pods.len())
    }

    /// Whether a member's volume is gone, or has no data, although it has voted.
    fn lacks_data(&self) -> bool {
        let has_log = |pod: &Pod| {
            self.world.volumes.get(&pod.claim).is_some_and(|volume| volume.log.is_some())
                && !self.site.stranded.contains(&pod.claim)
        };
        let is_known =
            |name: &String| self.site.etcd.status.members.iter().any(|known| known.name == *name);
        self.own_members().any(|(ordinal, member)| {
            !member.learner
                && is_known(&member.name)
                && !self.site.pods.get(&ordinal).is_some_and(has_log)
        })
    }

    fn has_deleted_claim(&self) -> bool {
        self.site
            .pods
            .values()
            .any(|pod| pod.ready && self.site.claims.values().all(|claim| *claim != pod.claim))
    }

    /// Returns `None` if a condition claims nothing with this status.
    fn condition(&self, kind: &str, status: &str) -> Option<bool> {
        let (world, site, spec) = (self.world, self.site, &self.site.etcd.spec);
        Some(match (kind, status) {
            ("Ready" | "BackupReady", "True") => self.voters > 0,
            ("Ready", "False") => {
                !self.all_vote() || site.etcd.status.active_operations().next().is_some()
            }
            ("AllMembersReady", "True") => self.all_vote(),
            ("AllMembersUpdated", "True") => self.is_updated(),
            ("Reconciling", "False") => self.is_carried_out(),
            ("Writable", "True") => self.is_writable(),
            ("Writable", "False") => !self.is_writable(),
            ("DataVolumesReady", "True") => !self.lacks_data() && !self.has_deleted_claim(),
            ("AuthenticationReady", "True") => {
                let present =
                    site.formed().and_then(|cluster| world.upkeep.authenticated.get(&cluster));
                self.voters > 0
                    && present.is_some_and(|present| {
                        site.etcd.is_terminating
                            || site.wanted_users().is_some_and(|wanted| wanted.revision == *present)
                    })
            }
            ("TLSReady", "True") => self.voters > 0 && self.all(Pod::demands_peer_tls),
            ("Autoscaling", "True") => {
                // A member that is to leave isn't resized.
                site.pods
                    .range(..spec.replicas)
                    .all(|(_, pod)| memory(&pod.template) > site.usage.memory_bytes)
                    || !site.etcd.status.is_true("AllMembersUpdated")
            }
            ("BackupVerified", "True") => world.seen.contains("write ApplyJob"),
            ("VerificationScheduled", "True") => site.job.is_some(),
            (BOOTSTRAPPED, "True") => {
                let source = world.editing.as_ref().and_then(|editing| editing.source);
                let is_source =
                    |cluster| source.map_or(cluster == SOURCE, |_| world.has_served(cluster));
                site.formed().is_none_or(is_source) || !site.etcd.status.former_clusters.is_empty()
            }
            ("MembersAgree", "True") => !world.upkeep.source_differs,
            ("MembersAgree", "False") => world.upkeep.source_differs,
            (SOURCES_LEFT, "True") => !self.has_sources(),
            ("Left", "True") => !self.has_sources() || self.voters == 0,
            ("ClusterIDMismatch", "False") => {
                let running =
                    site.pods.values().filter(|pod| world.running.contains_key(&pod.claim));
                running
                    .filter_map(|pod| Some(world.volumes[&pod.claim].log?.cluster))
                    .collect::<BTreeSet<_>>()
                    .len()
                    <= 1
            }
            ("ScaleOperationComplete", "True") => {
                let is_sized = self.own_members().all(|(ordinal, _)| ordinal < spec.replicas)
                    || spec.replicas == 0
                    || site.etcd.status.active_operations().next().is_some();
                let is_retired = spec.source().is_none()
                    && site.etcd.status.bootstrap_with_existing_cluster.is_some();
                self.voters == 0 || is_sized && !(is_retired && self.has_sources())
            }
            ("Stalled", "False") => {
                site.etcd.is_terminating
                    || site.pods.range(..spec.replicas).all(|(_, pod)| pod.trouble().is_none())
            }
            ("Stalled", "True") => {
                !self.health("Ready") || !world.obstacles.is_empty() || self.has_sources() || self.are_votes_needed()
                    || site.mute_since.is_some() || site.objects.iter().any(|object| object.is_terminating)
                    || site.lacks_trusted_ca(world.time()) || site.has_cost_policy
                    || world.upkeep.pod_writes.is_some()
                    // Only the attempt after a pause shows that a write is accepted again.
                    || world.upkeep.rejection_ended.is_some_and(|at| world.time() < at + PAUSE)
                    // A random value may name a Secret that doesn't exist, or request too much.
                    || world.editing.is_some() && site.etcd.generation > 1
            }
            ("Supported", "True") => {
                site.has_large_volumes() || !world.has(Obstacle::Rejected("write GrowVolume"))
            }
            ("TakenOver", "True") => self.all(|pod| pod.agent().is_some()),
            _ => return None,
        })
    }

    fn health(&self, health: &str) -> bool {
        match health {
            "Ready" => self.all_vote() && self.is_writable() && !self.has_deleted_claim(),
            "Critical" => self.is_writable(),
            "NotReady" => !self.is_writable() || self.condition("Ready", "False") == Some(true),
            "Halted" => self.site.pods.is_empty(),
            "Provisioning" => self.phase(Phase::Joining),
            "Unknown" => {
                !self.all_vote()
                    || self.site.mute_since.is_some()
                    || self.site.changes_hands()
                    || self.site.etcd.spec.replicas == 0
                    || self.site.etcd.is_terminating
                    || self.phase(Phase::Restoring)
            }
            other => panic!("the model doesn't know the health {other}"),
        }
    }

    fn phase(&self, phase: Phase) -> bool {
        let (site, etcd) = (self.site, &self.site.etcd);
        let has_operation = etcd.status.active_operations().next().is_some();
        match phase {
            Phase::Running => self.is_carried_out() && site.formed().is_some(),
            Phase::Hibernated => site.pods.is_empty() && etcd.spec.replicas == 0,
            Phase::Hibernating => etcd.spec.replicas == 0,
            Phase::Deleting => etcd.is_terminating,
            // Without admission, an Etcd that has its cluster can get a source, which it never
            // joins.
            Phase::Joining
                if self.world.seen.contains("rule bootstrap-create-only")
                    && etcd.spec.source().is_some() =>
            {
                true
            }
            Phase::Bootstrapping | Phase::Joining => site.formed().is_none() || !self.all_vote(),
            Phase::Restoring | Phase::Maintaining => has_operation,
            Phase::Scaling => {
                self.voters != etcd.spec.replicas as usize
                    || self.replicas() != self.voters as u64
                    || self.has_sources()
                    || has_operation
            }
            Phase::Updating => !etcd.is_terminating && site.formed().is_some(),
            Phase::Unmanaged => site.formed().is_none(),
            Phase::TakingOver | Phase::HandingBack => site.changes_hands(),
        }
    }
}
