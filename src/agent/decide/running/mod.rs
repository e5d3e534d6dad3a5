//! Decides what an agent does while its etcd runs. As for a stopped etcd, the first matching row of
//! a table determines the step.
//!
//! Some facts take requests to other members, which would delay a cluster's recovery. The agent
//! collects such a fact only when a row asks for it, and then decides again.
//!
//! | term | meaning |
//! |---|---|
//! | withdrawal | a member sends its clients away: it becomes unready, drains, and closes |
//! | closed | etcd keeps voting, but accepts clients on loopback alone |
//! | outvoted | a comparison has found that a majority of the voters has other keys |
//! | eviction | the removal of a named member from etcd's cluster, not the eviction of a pod |

mod learner;
pub(crate) mod removal;
mod withdrawal;

use std::time::{Duration, Instant};

pub(crate) use self::learner::JoinFacts;
use self::removal::EvictionStep;
pub(crate) use self::withdrawal::Withdrawal;
use super::Blocker;
use super::facts::{Live, MemberListError};
use super::origin::CheckedLists;
use crate::base::member::{ClusterId, Config, EvictionRequest, MemberId};

/// The member list of the agent's own cluster, or why there is none.
pub(crate) type MemberList<'a> = Result<CheckedLists<&'a Live>, &'a MemberListError>;

/// What an agent knows while its etcd runs.
#[allow(clippy::struct_excessive_bools, reason = "independent facts")]
pub(crate) struct RunningFacts<'a> {
    pub(crate) config: &'a Config,
    pub(crate) own: MemberId,
    pub(crate) is_learner: bool,
    pub(crate) has_leader: bool,
    /// Whether a task, such as a defragmentation, is in progress.
    pub(crate) has_task: bool,
    /// Whether a majority of the voters has other keys. The readiness probe fails then.
    pub(crate) is_outvoted: bool,
    /// `None` if the API server hasn't answered.
    pub(crate) requests: Option<&'a PodRequests>,
    pub(crate) withdrawal: Option<Withdrawal>,
    pub(crate) now: Instant,
    /// `None` until a row asks for it.
    pub(crate) members: Option<MemberList<'a>>,
    /// `None` until a row asks for it.
    pub(crate) join: Option<&'a JoinFacts>,
}

/// What the controller has requested of the agent's pod.
#[derive(Clone, Debug, Default)]
pub(crate) struct PodRequests {
    /// The member that is to leave for good.
    pub(crate) removal: Option<MemberId>,
    pub(crate) eviction: Option<EvictionRequest>,
    pub(crate) defragmentation: Option<Defragmentation>,
    /// How long the nodes keep routing to a pod that has left the Service's endpoints. Zero
    /// disables the withdrawal.
    pub(crate) drain_time: Duration,
    /// Whether the API server shows the pod as not ready.
    pub(crate) is_pod_unready: bool,
}

/// What a requested defragmentation means for the member's clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Defragmentation {
    Unnoticed,
    PausesClients,
}

/// What an agent does next while its etcd runs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum RunningStep {
    /// Get the member list, and decide again.
    ListMembers,
    /// Check how far the learner is, and decide again.
    CheckJoin,
    /// End the withdrawal, and decide again.
    KeepClients,
    /// Enter this stage of the withdrawal, or stay in it, and check again soon.
    Withdraw(Withdrawal),
    /// Restart etcd without clients.
    Close,
    /// Restart etcd for clients.
    Reopen,
    /// Remove this member. Once the cluster acknowledges that, record it, and stop etcd.
    Leave(ClusterId),
    /// Take this step, report it, and continue as for `Serve`.
    Evict(EvictionStep),
    /// Remove this learner, to join again.
    GiveUp(ClusterId, Blocker),
    /// Request this learner's promotion.
    Promote,
    /// Report what this learner waits for.
    AwaitPromotion(Blocker),
    /// Report why this voter can't leave yet, and continue as for `Serve`.
    AwaitDeparture(Blocker),
    /// Carry out tasks and comparisons, and report the voter.
    Serve,
}

/// A row of the table. Returns `None` if the row doesn't match.
pub(crate) type RunningRow = fn(&RunningFacts<'_>) -> Option<RunningStep>;

/// The decision table for a running etcd. If no row matches, the member serves.
///
/// | row | what the agent sees | what the agent does |
/// |---|---|---|
/// | `close_outvoted` | an outvoted member whose client port is open | restarts etcd without clients, unless that would cost the quorum |
/// | `reopen` | a closed client port, although the member isn't outvoted, and no removal or defragmentation is requested | restarts etcd for clients, unless that would cost the quorum |
/// | `begin_withdrawal` | a request that would disturb the clients, and other voters that can serve them | fails the readiness probe |
/// | `continue_withdrawal` | a withdrawal in progress | drains, and then restarts etcd without clients. Keeps the clients if the request or the other voters are gone |
/// | `leave_on_request` | a removal request for this member, which the others can spare | removes the member |
/// | `give_up` | a learner without progress, whose promotion isn't pending | removes the learner, to join again |
/// | `promote` | a learner | promotes the learner once nothing prevents that |
/// | `evict_on_request` | a request to remove the member with this id, name and URL | removes that member, if the others keep a quorum |
/// | `await_departure` | a removal request for this member, which has to wait | reports why |
pub(crate) const RUNNING_ROWS: &[(&str, RunningRow)] = &[
    ("close_outvoted", withdrawal::close_outvoted),
    ("reopen", withdrawal::reopen),
    ("begin_withdrawal", withdrawal::begin),
    ("continue_withdrawal", withdrawal::proceed),
    ("leave_on_request", removal::leave),
    ("give_up", learner::give_up),
    ("promote", learner::promote),
    ("evict_on_request", removal::evict),
    ("await_departure", removal::await_departure),
];

/// Returns the step of the first matching row.
pub(crate) fn decide_running(facts: &RunningFacts<'_>) -> RunningStep {
    RUNNING_ROWS.iter().find_map(|(_, row)| row(facts)).unwrap_or(RunningStep::Serve)
}

impl RunningFacts<'_> {
    /// Lets a row decide by the member list, or asks for the list first.
    fn with_members(
        &self,
        decide: impl FnOnce(MemberList<'_>) -> Option<RunningStep>,
    ) -> Option<RunningStep> {
        self.members.map_or(Some(RunningStep::ListMembers), decide)
    }
}

#[cfg(test)]
mod tests;
