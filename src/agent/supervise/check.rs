//! Checks whether a running etcd answers, and may keep running. `steps` continues from there.

use std::io;
use std::time::Instant;

use super::usage::quota_used;
use super::{EtcdRun, NO_QUORUM, REACHED_WITHIN};
use crate::agent::background::RunningTask;
use crate::agent::decide::Blocker;
use crate::agent::decide::facts::{Data, EtcdProcess, Facts};
use crate::agent::etcd::peer;
use crate::agent::state::{Agent, BUSY_INTERVAL, CheckOutcome};
use crate::agent::volume::record::{MembershipState, Record, RecordState};
use crate::base::member::{Authentication, Role, Scheme, WaitReason};
use crate::etcd_client::Kind;

impl Agent {
    /// Checks a running etcd once.
    pub(super) async fn supervise_once(
        &mut self,
        facts: &Facts,
        run: &mut EtcdRun,
    ) -> io::Result<CheckOutcome> {
        if let Some(task) = run.task.as_ref().map(RunningTask::kind)
            && self.context.local.serves().await.is_err()
        {
            let message = format!("etcd doesn't answer while it is at work on the task {task}");
            self.report_wait(Some(&Blocker::new(WaitReason::Unhealthy, message))).await;
            return Ok(CheckOutcome::Again(BUSY_INTERVAL));
        }

        // If the API server doesn't answer, there is no request to carry out.
        let (pod, status) = tokio::join!(self.context.api.own_pod(), self.context.local.status());
        let pod = pod.ok();

        self.probe_other_voters(facts);
        let must_stop = self.work_on_volume(facts, pod.as_ref(), EtcdProcess::Running).await;
        if must_stop {
            return Ok(CheckOutcome::Stop);
        }
        if pod.is_some() && self.was_cluster_replaced(run).await {
            return Ok(CheckOutcome::Stop);
        }

        // This must follow the status request: an etcd that answers has written its WAL.
        self.record_ids(&mut run.record)?;
        let must_restart = self.report_certificates(facts, &run.authorities);
        if must_restart {
            return Ok(CheckOutcome::Stop);
        }

        let has_leader = match &status {
            Some(Ok(status)) => status.leader != 0,
            // etcd denies the status to the agent, but a linearizable read proves a leader too.
            Some(Err(error)) if error.is(Kind::Authentication) => {
                self.context.local.serves().await.is_ok()
            }
            _ => false,
        };

        if has_leader {
            run.is_without_quorum = false;
            if let Some(reporter) = &mut self.reporter {
                // The hint which replica count the stored member list needs is obsolete now.
                reporter.stamp().volume.stored_replicas = None;
            }
        } else if let Some(outcome) = self.diagnose_missing_leader(facts, run).await? {
            return Ok(outcome);
        }

        let status = match status {
            Some(Ok(status)) => status,
            Some(Err(error)) if error.is(Kind::Authentication) => {
                return Ok(self.supervise_without_user(facts).await);
            }
            // etcd answers nothing while it hashes its keys for a comparison. `supervise_starting`
            // would clear the role in the report, and the controller would cancel the comparison.
            Some(Err(_)) if run.comparer.is_at_work() => {
                let message = "etcd doesn't answer while the members' keys are compared";
                self.report_wait(Some(&Blocker::new(WaitReason::Unhealthy, message))).await;
                return Ok(CheckOutcome::Again(BUSY_INTERVAL));
            }
            Some(Err(error)) => {
                return self.supervise_starting(facts, run, pod.as_ref(), &error.to_string()).await;
            }
            None => return Ok(CheckOutcome::Again(BUSY_INTERVAL)),
        };

        let committed = run.applied.note(status.raft_applied_index, Instant::now());
        if let Some(reporter) = &mut self.reporter {
            let report = reporter.report();
            report.committed = committed;
            report.quota_used =
                quota_used(status.db_size.unsigned_abs(), facts.config.etcd.quota_bytes);
        }

        self.decide_and_act(facts, run, &status, pod.as_ref()).await
    }

    /// Looks for two reasons why etcd has no leader. If the member list has another scheme for this
    /// member's peer URL than etcd listens with, restarts etcd. If the spec lacks replicas or TLS
    /// settings for the listed voters, reports that. Returns `None` if it finds neither.
    async fn diagnose_missing_leader(
        &mut self,
        facts: &Facts,
        run: &mut EtcdRun,
    ) -> io::Result<Option<CheckOutcome>> {
        let is_switching = facts.config.endpoints.peer_scheme != self.wanted_peer_scheme;
        if is_switching
            && run.started.elapsed() > REACHED_WITHIN
            && self.has_registered_peer_scheme(facts).await
        {
            return self
                .restart_with_peer_scheme(&mut run.record, self.wanted_peer_scheme)
                .map(Some);
        }

        // If the cluster answered when etcd started, the spec fitted its member list then. Asking
        // etcd for the list would only delay the requests that recover the cluster.
        let may_contradict_spec = facts.live().is_none()
            && !run.has_fitting_list
            && run.started.elapsed() > REACHED_WITHIN;
        if !is_switching && !may_contradict_spec {
            return Ok(None);
        }

        // At its peer URL, this member's etcd returns its member list even without a quorum.
        let url = facts.config.peer_urls(facts.ordinal).swap_remove(0);
        let Ok(own) = peer::ask(&self.context.mounted, &url).await else { return Ok(None) };
        if let Some(scheme) = self.missed_scheme(facts, &own.members) {
            return self.restart_with_peer_scheme(&mut run.record, scheme).map(Some);
        }

        let config = match self.context.api.config().await {
            Ok((config, _)) => config,
            Err(_) => facts.config.clone(),
        };

        let Some(why) = self.missing_in_spec(&config, &own.members) else {
            run.has_fitting_list = true;
            return Ok(None);
        };

        self.report_wait(Some(&Blocker::new(WaitReason::Unhealthy, format!("{NO_QUORUM}: {why}"))))
            .await;
        Ok(Some(CheckOutcome::Again(BUSY_INTERVAL)))
    }

    /// Catches up on what an etcd has missed that was started while the API server didn't answer.
    /// Applies the present configuration, and returns whether a succession has replaced the
    /// member's cluster.
    async fn was_cluster_replaced(&mut self, run: &mut EtcdRun) -> bool {
        if !run.needs_succession_check {
            return false;
        }
        let Some(cluster) = run.record.membership.cluster() else { return false };

        let former = self.context.api.former_clusters().await;
        let read = self.context.api.configuration().await;
        run.needs_succession_check = former.is_err() || read.is_err();
        if let Ok(read) = read {
            self.want_peer_scheme(&read.config);
            self.observer.set_asks_source(!read.has_source_left);
        }
        former.is_ok_and(|former| former.contains(&cluster))
    }

    /// Records the ids of a newly formed cluster and of this member, as soon as there is a WAL with
    /// these ids.
    fn record_ids(&mut self, record: &mut Record) -> io::Result<()> {
        let data = self.context.volume.observe();
        if matches!(record.membership, MembershipState::Bootstrapping { .. })
            && let Data::Log(identity) = data
        {
            record.membership = MembershipState::running(identity);
            self.note_member(record);
            self.context.volume.record().write(record)?;
        }

        // The first start ends with the first WAL. From now on, a missing WAL means lost data.
        if matches!(data, Data::Log(_)) {
            self.first_start = None;
        }

        if let Some(reporter) = &mut self.reporter {
            let noted = RecordState::Record(Box::new(record.clone()));
            reporter.set_volume(&self.context.pod, &data, &noted, self.first_start.is_some());
        }
        Ok(())
    }

    /// Requests a restart of etcd with this scheme for its peer URLs. The scheme is written to the
    /// volume's record, since no member list may be available at the next start.
    pub(super) fn restart_with_peer_scheme(
        &self,
        record: &mut Record,
        scheme: Scheme,
    ) -> io::Result<CheckOutcome> {
        if let Some(config) = &mut record.config {
            config.set_peer_scheme(scheme);
        }
        self.context.volume.record().write(record)?;
        Ok(CheckOutcome::Stop)
    }

    /// Checks an etcd that requires a user, which the agent doesn't have. What etcd answers without
    /// a user is enough to serve and to report.
    async fn supervise_without_user(&mut self, facts: &Facts) -> CheckOutcome {
        self.report_authentication(Some(Authentication::Denied));
        match self.context.local.role_without_user().await {
            Ok(Role::Learner) => {
                let blocker = Blocker::new(
                    WaitReason::Authentication,
                    "it can't be promoted while the cluster demands a user: name root's password \
                     in spec.etcd.authSecretRef",
                );

                if let Some(reporter) = &mut self.reporter {
                    reporter.set_role(Some(Role::Learner));
                }

                self.report_wait(Some(&blocker)).await;
                CheckOutcome::Again(BUSY_INTERVAL)
            }
            Ok(role) => {
                let list = self.context.local.list_without_user().await;
                self.report_voter(&facts.config, role, list, None).await
            }
            Err(error) => {
                let message =
                    format!("etcd demands a user, and doesn't tell how it is without one: {error}");
                self.report_wait(Some(&Blocker::new(WaitReason::Authentication, message))).await;
                CheckOutcome::Again(BUSY_INTERVAL)
            }
        }
    }
}
