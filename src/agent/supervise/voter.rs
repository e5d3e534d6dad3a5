//! Checks a voter, and reports the voter with the member list.

use std::collections::BTreeMap;
use std::io;
use std::time::{Duration, Instant};

use super::{BUSY_AFTER_MIGRATION_STEP, EtcdRun, NO_QUORUM, RESOLVED_WITHIN, SETTLED_INTERVAL};
use crate::agent::decide::Blocker;
use crate::agent::decide::facts::Facts;
use crate::agent::membership::handshake::find_unreached;
use crate::agent::report::api::OwnPod;
use crate::agent::state::{Agent, BUSY_INTERVAL, CheckOutcome};
use crate::base::member::{Alarm, Config, MemberId, Role, Scheme, WaitReason};
use crate::base::pb::etcdserverpb::StatusResponse;
use crate::etcd_client::{EtcdError, Kind, List};

/// A new cluster is open to all clients until authentication is enabled, which normally happens
/// this soon after the start.
const ENABLED_WITHIN: Duration = Duration::from_secs(15);

impl Agent {
    /// Carries out a voter's tasks and comparisons, and checks the voter. If the voter was asked to
    /// leave the cluster and can't yet, `departure_blocker` says why.
    pub(super) async fn supervise_voter(
        &mut self,
        facts: &Facts,
        run: &mut EtcdRun,
        status: &StatusResponse,
        pod: Option<&OwnPod>,
        departure_blocker: Option<&Blocker>,
    ) -> io::Result<CheckOutcome> {
        self.report_v2(&mut run.v2).await;
        self.report_usage(&mut run.meter, status).await;
        let mut has_pending_removal = false;
        if let Some(pod) = pod {
            has_pending_removal = self.update_eviction_report(pod);
            self.compare_on_request(&mut run.comparer, pod).await;
        }

        if run.task.is_none()
            && let Some(request) = pod.and_then(OwnPod::task_request)
        {
            run.task = self.begin_task(facts, request, status).await;
            if run.task.is_some() {
                return Ok(CheckOutcome::Again(BUSY_INTERVAL));
            }
        }

        let listed_before = self.count_listed();
        let outcome = self.check_voter(facts, run, status, departure_blocker).await?;
        let has_member_left = self.count_listed() < listed_before;
        if run.comparer.is_running() || has_member_left {
            run.last_migration_step_at = Some(Instant::now());
        }

        let is_busy = has_pending_removal
            || departure_blocker.is_some()
            || run
                .last_migration_step_at
                .is_some_and(|at| at.elapsed() < BUSY_AFTER_MIGRATION_STEP)
            || self.withdrawal.is_some()
            || self.vote.is_lost()
            || run.vote_comparer.is_running()
            || run.task.is_some()
            || self.volume_task.is_running();

        // Check very often, to pick up the controller's request to enable authentication at once.
        let is_open_to_all = self.awaits_authentication() && run.started.elapsed() < ENABLED_WITHIN;
        if is_open_to_all && matches!(outcome, CheckOutcome::Again(_)) {
            return Ok(CheckOutcome::Again(BUSY_INTERVAL / 4));
        }
        // This also postpones a restart that `outcome` asks for.
        if is_busy {
            return Ok(CheckOutcome::Again(BUSY_INTERVAL));
        }
        Ok(outcome)
    }

    fn count_listed(&mut self) -> usize {
        self.reporter.as_mut().map_or(0, |reporter| reporter.report().members.len())
    }

    /// Checks and reports a voter's quorum, authentication, peer URL and alarms.
    async fn check_voter(
        &mut self,
        facts: &Facts,
        run: &mut EtcdRun,
        status: &StatusResponse,
        departure_blocker: Option<&Blocker>,
    ) -> io::Result<CheckOutcome> {
        let own = MemberId(status.header.as_ref().map_or(0, |header| header.member_id));
        let role = if status.leader == own.0 { Role::Leader } else { Role::Voter };
        if let Some(reporter) = &mut self.reporter {
            reporter.stamp().cluster.term = (role == Role::Leader).then_some(status.raft_term);
        }

        // Without a leader, the member list below blocks until an election or a timeout. Once it
        // has failed, skip it: the wait would delay the requests that recover the cluster.
        if status.leader == 0 && run.is_without_quorum {
            let blocker = Blocker::new(
                WaitReason::Unhealthy,
                format!("{NO_QUORUM}: it knows no leader{}", run.child.network_hint()),
            );
            self.report_wait(Some(&blocker)).await;
            return Ok(CheckOutcome::Again(BUSY_INTERVAL / 2));
        }

        let endpoint = match self.context.local.endpoint() {
            Some(Ok(endpoint)) => endpoint,
            Some(Err(error)) => {
                return Ok(self.report_voter(&facts.config, role, Err(error), None).await);
            }
            None => return Ok(CheckOutcome::Again(BUSY_INTERVAL)),
        };
        let list = match endpoint.list(status.version.parse().ok()).await {
            Ok(list) => Ok(list),
            // The member list may require a user even if the status doesn't.
            Err(error) if error.is(Kind::Authentication) => {
                self.context.local.list_without_user().await
            }
            Err(error) => Err(error),
        };

        run.is_without_quorum = list.is_err();
        let list = match list {
            Ok(list) => list,
            Err(error) => {
                return Ok(self.report_voter(&facts.config, role, Err(error), None).await);
            }
        };
        self.check_authentication(&endpoint, &mut run.logins).await;

        if let Err(error) = self.register_peer_scheme(facts, own, &endpoint, &list).await {
            let message = format!(
                "its peer URL can't get the scheme {}: {error}",
                self.wanted_peer_scheme.name()
            );
            self.report_wait(Some(&Blocker::new(error.why(), message))).await;
            return Ok(CheckOutcome::Again(BUSY_INTERVAL));
        }

        let needs_restart = facts.config.endpoints.peer_scheme != self.wanted_peer_scheme;
        if needs_restart {
            if role == Role::Leader {
                self.hand_over(own, &facts.config).await;
            }
            return self.restart_with_peer_scheme(&mut run.record, self.wanted_peer_scheme);
        }

        if let Ok(alarms) = endpoint.alarms().await {
            self.update_outvoted_members(&mut run.vote_comparer, own, &list, &alarms).await;
            self.report_alarms(&facts.config, &list, alarms).await;
        }

        // With TLS for peers, report a voter with which a handshake hasn't yet worked in both
        // directions. Soon after the start, the cause may be a DNS cache, so check again soon.
        let mut awaits_handshake = false;
        if self.wanted_peer_scheme == Scheme::Https
            && let Some(reporter) = &mut self.reporter
        {
            reporter.security().handshake =
                run.handshakes.check(&self.context.mounted, &run.child, own, &list).await;
            awaits_handshake =
                reporter.security().handshake.is_some() && run.started.elapsed() < RESOLVED_WITHIN;
        }

        let outcome = self.report_voter(&facts.config, role, Ok(list), departure_blocker).await;
        Ok(if awaits_handshake { CheckOutcome::Again(BUSY_INTERVAL) } else { outcome })
    }

    /// Reports the alarms. For an alarm of a member outside this Etcd, also reports that member's
    /// quota, which the spec doesn't show.
    async fn report_alarms(&mut self, config: &Config, list: &List, alarms: Vec<Alarm>) {
        let mut quotas = BTreeMap::new();
        for member in &list.members {
            let id = MemberId(member.id);
            let is_outside_etcd = config.ordinal_of(&member.name).is_none();
            if is_outside_etcd
                && alarms.iter().any(|alarm| alarm.member == id)
                && let Some(quota) = self.observer.quota_of(list.cluster, member).await
            {
                quotas.insert(id, quota);
            }
        }

        let Some(reporter) = &mut self.reporter else { return };
        reporter.report().alarms = alarms;
        reporter.stamp().cluster.quotas = quotas;
    }

    /// Reports a voter with the member list, or with the reason why there is no list.
    pub(super) async fn report_voter(
        &mut self,
        config: &Config,
        role: Role,
        list: Result<List, EtcdError>,
        departure_blocker: Option<&Blocker>,
    ) -> CheckOutcome {
        let Some(reporter) = &mut self.reporter else { return CheckOutcome::Again(BUSY_INTERVAL) };
        reporter.set_role(Some(role));
        if let Some(version) = self.context.volume.cluster_version() {
            reporter.stamp().cluster.cluster_version = Some(version.minor.to_string());
        }

        let blocker = match list {
            Ok(list) => {
                let is_shared = self.observer.note_own_list(config, &list);
                // etcd has started without its corruption check because the cluster was shared.
                // Report when that reason is gone.
                reporter.stamp().keys.lacks_hash_check = self.has_skipped_hash_check && !is_shared;
                let (members, unreached) = tokio::join!(
                    self.observer.check_members(config, &self.context.local, &list),
                    find_unreached(&self.context.mounted, &list, reporter.report().id),
                );
                let unhealthy = members.unhealthy_voters;
                reporter.listed(&list.members, &unhealthy);
                reporter.stamp().cluster.others = members.others;
                reporter.set_unreached(unreached.difference(&unhealthy).copied());
                departure_blocker.cloned()
            }
            Err(error) => {
                Some(Blocker::new(WaitReason::Unhealthy, format!("{NO_QUORUM}: {error}")))
            }
        };

        self.report_wait(blocker.as_ref()).await;
        CheckOutcome::Again(if blocker.is_some() { BUSY_INTERVAL } else { SETTLED_INTERVAL })
    }
}
