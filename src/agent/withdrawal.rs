//! Sends a member's clients to the other members before the member stops, leaves the cluster or
//! defragments.
//!
//! Leaving the Service only redirects new connections, and etcd asks clients to reconnect only at
//! shutdown. So a member that has to keep voting restarts, and then accepts clients on loopback
//! alone.

use std::time::{Duration, Instant};

use tokio::time::{sleep, timeout};

use crate::agent::decide::entry::is_sibling;
use crate::agent::decide::facts::{Facts, Live};
use crate::agent::report::api::OwnPod;
use crate::agent::state::{Agent, BUSY_INTERVAL, CheckOutcome, Withdrawal};
use crate::member::{Action, ActionRequest, Config, DRAIN_SECONDS, MemberId, Task, quorum};
use crate::pb::etcdserverpb::StatusResponse;

/// How long a member waits for the kubelet to notice that the pod isn't ready.
const NOTICED_WITHIN: Duration = Duration::from_mins(1);

impl Agent {
    /// Takes the next step of a withdrawal from the clients, or ends the withdrawal. Returns `None`
    /// if the pod's requests can be carried out now.
    pub(super) async fn withdraw(
        &mut self,
        facts: &Facts,
        pod: &OwnPod,
        status: &StatusResponse,
    ) -> Option<CheckOutcome> {
        let own = MemberId(status.header.as_ref()?.member_id);
        let leaves = pod.removal_request().is_some_and(|request| request.member == own)
            || pod.eviction_request().is_some_and(|request| request.member == own);
        let defragments = self.is_to_defragment(pod);
        let is_needed = leaves || (defragments && self.would_pause_clients(status));

        if self.is_closed() && (leaves || defragments) {
            return None;
        }

        if self.is_closed() && status.leader != 0 {
            let seen = self.observe_cluster().await.ok()?;
            if must_stay_closed(&seen.live, &facts.config, own) {
                return None;
            }
        }

        let next = if is_needed { self.next_withdrawal(facts, own).await } else { None };
        let restarts = self.is_closed() || next == Some(Withdrawal::Closed);
        if restarts {
            if status.leader == own.0 {
                self.hand_over(own, &facts.config).await;
            }
            // Otherwise the probe could succeed while etcd stops.
            self.context.local.runs(None);
            tracing::info!(
                "restarts etcd {} clients",
                if next.is_some() { "without" } else { "for" }
            );
        }

        self.set_withdrawal(next);
        if restarts {
            return Some(CheckOutcome::Stop);
        }
        next.is_some().then_some(CheckOutcome::Again(BUSY_INTERVAL))
    }

    /// Returns the next stage of a withdrawal, or `None` if the member has to keep its clients.
    async fn next_withdrawal(&mut self, facts: &Facts, own: MemberId) -> Option<Withdrawal> {
        match self.withdrawal {
            None => {
                if self.drain_time().await.is_zero() || !self.has_substitutes(facts, own).await {
                    return None;
                }
                Some(Withdrawal::Unready(Instant::now()))
            }
            Some(Withdrawal::Unready(since)) => {
                let is_noticed = since.elapsed() > NOTICED_WITHIN
                    || matches!(self.context.api.is_ready().await, Ok(false));
                if !is_noticed {
                    return self.withdrawal;
                }
                Some(Withdrawal::Draining(Instant::now() + self.drain_time().await))
            }
            Some(Withdrawal::Draining(until)) if Instant::now() >= until => {
                self.has_substitutes(facts, own).await.then_some(Withdrawal::Closed)
            }
            Some(Withdrawal::Draining(_) | Withdrawal::Closed) => self.withdrawal,
        }
    }

    /// Keeps serving until all nodes have taken a deleted pod out of the Service.
    pub(super) async fn drain(&mut self, status: &StatusResponse) {
        let serves = status.leader != 0 && !status.is_learner && !self.is_closed();
        let has_others =
            self.reporter.as_mut().is_some_and(|reporter| reporter.report().members.len() > 1);
        if serves && has_others {
            sleep(self.drain_time().await).await;
        }
    }

    async fn drain_time(&self) -> Duration {
        let seconds = timeout(BUSY_INTERVAL, self.context.api.drain_seconds()).await;
        Duration::from_secs(seconds.ok().flatten().unwrap_or(DRAIN_SECONDS))
    }

    fn is_to_defragment(&mut self, pod: &OwnPod) -> bool {
        let Some(ActionRequest { task: Action::Task(Task::Defragment { .. }), occasion, .. }) =
            pod.action_request()
        else {
            return false;
        };
        self.reporter
            .as_mut()
            .is_some_and(|reporter| reporter.report().result_of(occasion).is_none())
    }

    async fn has_substitutes(&mut self, facts: &Facts, own: MemberId) -> bool {
        self.observe_cluster().await.is_ok_and(|seen| can_withdraw(&seen.live, &facts.config, own))
    }
}

/// Whether a voter's restart keeps the quorum, and the Service has another member. The repair of an
/// alarm doesn't wait.
pub(crate) fn can_withdraw(live: &Live, config: &Config, own: MemberId) -> bool {
    let others = || live.voters().filter(|voter| voter.id != own);
    live.alarms.is_empty()
        && live.voters().any(|voter| voter.id == own)
        && others().count() >= 2
        && others().all(|voter| voter.healthy_for.is_some())
        && others().any(|voter| is_sibling(config, voter))
}

/// Whether the restart that opens the client port would cost the quorum, until a missing voter is
/// back.
pub(crate) fn must_stay_closed(live: &Live, config: &Config, own: MemberId) -> bool {
    let voters = live.voters().count();
    let others =
        live.voters().filter(|voter| voter.id != own && voter.healthy_for.is_some()).count();
    let is_voter_missing = others + 1 < voters.max(config.replicas as usize);
    others < quorum(voters) && is_voter_missing
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::agent::testing::{config, live, others};

    #[test]
    fn member_stays_closed_while_its_vote_is_needed() {
        for (replicas, voters, down, stays) in
            [(3, 3, 0, false), (3, 3, 1, true), (5, 5, 1, false), (3, 2, 0, true), (2, 2, 0, false)]
        {
            let mut live = live((1..=voters).map(others).collect());
            live.members.iter_mut().rev().take(down).for_each(|member| member.healthy_for = None);
            assert_eq!(must_stay_closed(&live, &config(replicas, &[]), live.members[0].id), stays);
        }
    }
}
