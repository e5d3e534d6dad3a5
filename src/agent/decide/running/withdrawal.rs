//! Sends a member's clients to the other members before the member leaves the cluster or
//! defragments, and once it is found to have wrong data.
//!
//! Leaving the Service only redirects new connections, and etcd asks clients to reconnect only at
//! shutdown. So a member that has to keep voting restarts, and then accepts clients on loopback
//! alone.
//!
//! The functions that return a `RunningStep` are rows of the decision table, and return `None` if
//! they don't match.

use std::time::{Duration, Instant};

use super::{Defragmentation, PodRequests, RunningFacts, RunningStep};
use crate::agent::decide::entry::is_sibling;
use crate::agent::decide::facts::Live;
use crate::base::member::{MemberId, quorum};

/// How long a member waits for the kubelet to notice that the pod isn't ready.
const NOTICED_WITHIN: Duration = Duration::from_mins(1);

/// How far a member has withdrawn from its clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Withdrawal {
    /// The readiness probe has failed since this time.
    Unready(Instant),
    /// The pod is out of the Service. The nodes may still route clients to it until this time.
    Draining(Instant),
    /// etcd accepts clients on loopback alone.
    Closed,
}

impl PodRequests {
    fn removes(&self, own: MemberId) -> bool {
        self.removal == Some(own)
            || self.eviction.as_ref().is_some_and(|request| request.member == own)
    }

    /// Whether a request would disturb the clients of this member.
    pub(crate) fn disturbs_clients(&self, own: MemberId) -> bool {
        self.removes(own) || self.defragmentation == Some(Defragmentation::PausesClients)
    }
}

/// Returns the controller's requests, or `None` for a learner and while a task such as a
/// defragmentation runs: the stage of the withdrawal must not change then.
fn requests_of_idle_voter<'a>(facts: &RunningFacts<'a>) -> Option<&'a PodRequests> {
    if facts.has_task || facts.is_learner { None } else { facts.requests }
}

/// Closes the client port of a member whose keys differ from the majority's, if the others keep the
/// quorum during its restart. Needs no API server, and doesn't drain first: a rejected connection
/// is better than a wrong answer.
pub(super) fn close_outvoted(facts: &RunningFacts<'_>) -> Option<RunningStep> {
    if !facts.is_outvoted || facts.has_task || facts.withdrawal == Some(Withdrawal::Closed) {
        return None;
    }

    facts.with_members(|members| {
        let live = members.ok()?;
        let has_quorum = count_healthy_others(&live, facts) >= quorum(live.voters().count());
        has_quorum.then_some(RunningStep::Close)
    })
}

/// Opens the client port again once no reason to keep it closed is left.
pub(super) fn reopen(facts: &RunningFacts<'_>) -> Option<RunningStep> {
    let requests = requests_of_idle_voter(facts)?;
    let needs_closed_port =
        facts.is_outvoted || requests.removes(facts.own) || requests.defragmentation.is_some();
    if facts.withdrawal != Some(Withdrawal::Closed) || needs_closed_port {
        return None;
    }
    // Without a leader, there is no quorum that the restart could cost.
    if !facts.has_leader {
        return Some(RunningStep::Reopen);
    }

    facts.with_members(|members| {
        let live = members.ok()?;
        (!must_stay_closed(&live, facts)).then_some(RunningStep::Reopen)
    })
}

/// Begins a withdrawal by failing the readiness probe, if a request would disturb the clients.
pub(super) fn begin(facts: &RunningFacts<'_>) -> Option<RunningStep> {
    let requests = requests_of_idle_voter(facts)?;
    let is_wanted = requests.disturbs_clients(facts.own) && !requests.drain_time.is_zero();
    if facts.withdrawal.is_some() || !is_wanted {
        return None;
    }

    facts.with_members(|members| {
        let live = members.ok()?;
        can_withdraw(&live, facts).then_some(RunningStep::Withdraw(Withdrawal::Unready(facts.now)))
    })
}

/// Moves a withdrawal from `Unready` to `Draining`, and then closes the client port. Cancels a
/// withdrawal that hasn't closed the port yet if the request is gone.
pub(super) fn proceed(facts: &RunningFacts<'_>) -> Option<RunningStep> {
    let requests = requests_of_idle_voter(facts)?;
    let is_noticed = |since| requests.is_pod_unready || facts.now > since + NOTICED_WITHIN;
    match facts.withdrawal? {
        Withdrawal::Closed => None,
        _ if !requests.disturbs_clients(facts.own) => Some(RunningStep::KeepClients),
        Withdrawal::Unready(since) if is_noticed(since) => {
            Some(RunningStep::Withdraw(Withdrawal::Draining(facts.now + requests.drain_time)))
        }
        Withdrawal::Draining(until) if facts.now >= until => facts.with_members(|members| {
            let can_close = members.is_ok_and(|live| can_withdraw(&live, facts));
            Some(if can_close { RunningStep::Close } else { RunningStep::KeepClients })
        }),
        stage => Some(RunningStep::Withdraw(stage)),
    }
}

/// Whether this voter may withdraw: at least two other voters exist and all are healthy, so that
/// its restart keeps the quorum, and one of them is behind this Etcd's Service. A member never
/// withdraws during an alarm, since that would delay the repair.
fn can_withdraw(live: &Live, facts: &RunningFacts<'_>) -> bool {
    let others = || live.voters().filter(|voter| voter.id != facts.own);
    live.alarms.is_empty()
        && live.voters().any(|voter| voter.id == facts.own)
        && others().count() >= 2
        && others().all(|voter| voter.healthy_for.is_some())
        && others().any(|voter| is_sibling(facts.config, voter))
}

/// Whether the restart that opens the client port has to wait, because it would cost the quorum.
/// It waits only while a voter is unhealthy or yet to join: a complete cluster of one or two voters
/// loses its quorum in every restart.
fn must_stay_closed(live: &Live, facts: &RunningFacts<'_>) -> bool {
    let voters = live.voters().count();
    let others = count_healthy_others(live, facts);
    let is_voter_missing = others + 1 < voters.max(facts.config.replicas as usize);
    others < quorum(voters) && is_voter_missing
}

fn count_healthy_others(live: &Live, facts: &RunningFacts<'_>) -> usize {
    live.voters().filter(|voter| voter.id != facts.own && voter.healthy_for.is_some()).count()
}
