//! Collects the facts about an etcd that answers, asks the table in `decide::running`, and takes the
//! step.

use std::io;
use std::time::Instant;

use super::EtcdRun;
use crate::agent::decide::facts::{Facts, MemberListError};
use crate::agent::decide::origin::CheckedLists;
use crate::agent::decide::running::{
    Defragmentation, MemberList, PodRequests, RunningFacts, RunningStep, Withdrawal, decide_running,
};
use crate::agent::etcd::observe::Seen;
use crate::agent::membership::leave;
use crate::agent::report::api::OwnPod;
use crate::agent::state::{Agent, BUSY_INTERVAL, CheckOutcome};
use crate::agent::volume::record::MembershipState;
use crate::base::member::{ClusterId, MemberId, Task, TaskRequest};
use crate::base::pb::etcdserverpb::StatusResponse;

/// The cluster as the agent has observed it, or why it couldn't.
pub(crate) type ClusterView = Result<CheckedLists<Seen>, MemberListError>;

pub(crate) fn member_list(observed: &ClusterView) -> MemberList<'_> {
    observed.as_ref().map(|seen| seen.part(|seen| &seen.live))
}

impl Agent {
    pub(super) async fn decide_and_act(
        &mut self,
        facts: &Facts,
        run: &mut EtcdRun,
        status: &StatusResponse,
        pod: Option<&OwnPod>,
    ) -> io::Result<CheckOutcome> {
        let config = &facts.config;
        let own = MemberId(status.header.as_ref().map_or(0, |header| header.member_id));
        let requests = match pod {
            Some(pod) => Some(self.read_requests(pod, own, status).await),
            None => None,
        };
        // These two facts cost requests. So they are collected only when the table asks for them,
        // with `ListMembers` or `CheckJoin`, and the loop then asks the table again.
        let mut observed = None;
        let mut join = None;

        // `return` ends the check. `break` goes on to the ordinary check of a voter, with the
        // reason why its requested departure has to wait, if there is one.
        let departure_blocker = loop {
            let step = decide_running(&RunningFacts {
                config,
                own,
                is_learner: status.is_learner,
                has_leader: status.leader != 0,
                has_task: run.task.is_some(),
                is_outvoted: self.vote.is_lost(),
                requests: requests.as_ref(),
                withdrawal: self.withdrawal,
                now: Instant::now(),
                members: observed.as_ref().map(member_list),
                join: join.as_ref(),
            });
            let seen = observed.as_ref().and_then(|observed| observed.as_ref().ok());

            match (step, seen) {
                (RunningStep::CheckJoin, _) if let Some(observed) = &observed => {
                    join = Some(self.check_join(facts, run, own, status, observed).await);
                }
                // The next four steps concern the withdrawal from clients: the member fails its
                // readiness probe, drains, and restarts with its client port on loopback only.
                (RunningStep::KeepClients, _) => self.set_withdrawal(None),
                (RunningStep::Withdraw(stage), _) => {
                    self.set_withdrawal(Some(stage));
                    return Ok(CheckOutcome::Again(BUSY_INTERVAL));
                }
                (RunningStep::Close, _) => {
                    let closed = Some(Withdrawal::Closed);
                    return Ok(self.restart_for(closed, config, own, status).await);
                }
                (RunningStep::Reopen, _) => {
                    return Ok(self.restart_for(None, config, own, status).await);
                }
                (RunningStep::Leave(cluster), Some(seen)) => {
                    if status.leader == own.0 {
                        self.hand_over(own, config).await;
                    }
                    match leave::remove(seen, own).await {
                        Ok(()) => return self.record_departure(facts, run, own, cluster),
                        Err(blocker) if status.is_learner => {
                            return Ok(self.await_promotion(run, Some(&blocker)).await);
                        }
                        Err(blocker) => break Some(blocker),
                    }
                }
                (RunningStep::Evict(step), seen) => {
                    if let Some(request) = pod.and_then(OwnPod::eviction_request) {
                        self.evict(config, request, step, seen).await;
                    }
                    break None;
                }
                (RunningStep::GiveUp(cluster, blocker), Some(seen)) => {
                    return self.give_up_join(run, own, cluster, seen, &blocker).await;
                }
                (RunningStep::Promote, Some(seen)) => {
                    let blocker = self.promote(run, own, seen).await;
                    return Ok(self.await_promotion(run, blocker.as_ref()).await);
                }
                (RunningStep::AwaitPromotion(blocker), _) => {
                    return Ok(self.await_promotion(run, Some(&blocker)).await);
                }
                (RunningStep::AwaitDeparture(blocker), _) => break Some(blocker),
                (RunningStep::Serve, _) => break None,
                (RunningStep::ListMembers, _) => observed = Some(self.observe_cluster().await),
                // The table chooses these steps only with a member list.
                (
                    RunningStep::CheckJoin
                    | RunningStep::Leave(_)
                    | RunningStep::GiveUp(..)
                    | RunningStep::Promote,
                    _,
                ) => return Ok(CheckOutcome::Again(BUSY_INTERVAL)),
            }
        };

        run.end_copy();
        self.supervise_voter(facts, run, status, pod, departure_blocker.as_ref()).await
    }

    async fn read_requests(
        &mut self,
        pod: &OwnPod,
        own: MemberId,
        status: &StatusResponse,
    ) -> PodRequests {
        let mut requests = PodRequests {
            removal: pod.removal_request().map(|request| request.member),
            eviction: pod.eviction_request().cloned(),
            defragmentation: self.find_defragmentation(pod, status),
            ..PodRequests::default()
        };

        if requests.disturbs_clients(own) && !self.is_client_port_closed() {
            requests.drain_time = self.drain_time().await;
        }
        if matches!(self.withdrawal, Some(Withdrawal::Unready(_))) {
            requests.is_pod_unready = matches!(self.context.api.is_ready().await, Ok(false));
        }
        requests
    }

    /// Returns the defragmentation that is requested, and has no result yet.
    fn find_defragmentation(
        &mut self,
        pod: &OwnPod,
        status: &StatusResponse,
    ) -> Option<Defragmentation> {
        let TaskRequest { task, request_id } = pod.task_request()?;
        let has_result = self.reporter.as_mut()?.report().result_of(request_id).is_some();
        if has_result || !matches!(task, Task::Defragment { .. }) {
            return None;
        }

        if self.would_pause_clients(status) {
            Some(Defragmentation::PausesClients)
        } else {
            Some(Defragmentation::Unnoticed)
        }
    }

    pub(super) fn record_departure(
        &mut self,
        facts: &Facts,
        run: &mut EtcdRun,
        id: MemberId,
        cluster: ClusterId,
    ) -> io::Result<CheckOutcome> {
        run.record.membership = MembershipState::Left { id, cluster };
        self.context.volume.record().write(&run.record)?;
        tracing::info!(member = %id, etcd = %facts.config.owner.name, "left the cluster");
        self.set_withdrawal(None);
        Ok(CheckOutcome::Stop)
    }
}
