//! What a mechanism asks of the gate: a disruption, with its cost and its priority.

use super::write::Write;

/// A disruption that a mechanism wants.
#[derive(Clone, Debug)]
pub(crate) struct Proposal {
    pub(crate) write: Write,
    pub(crate) cost: Cost,
    pub(crate) priority: Priority,
    /// The members that needn't be healthy, since the disruption repairs or removes these members.
    pub(crate) excused: Vec<String>,
    /// The pod that is deleted by the write or afterwards. The gate checks that the StatefulSet can
    /// create it again.
    pub(crate) replaces: Option<String>,
    /// Precedes the gate's reason if the proposal has to wait.
    pub(crate) preface: String,
}

impl Proposal {
    pub(crate) fn new(write: Write, cost: Cost, priority: Priority) -> Self {
        let replaces =
            if let Write::ReplacePod { pod, .. } = &write { Some(pod.name.clone()) } else { None };
        Self { write, cost, priority, excused: Vec::new(), replaces, preface: String::new() }
    }
}

/// The priorities, from the highest. A proposal that has to wait keeps no other proposal waiting.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Priority {
    /// Prepares a cluster that succeeds the present cluster. Nothing else is granted until the new
    /// cluster has started.
    Succession,
    /// Stops all members, after which no member has to restart.
    Stop,
    /// Restarts a member that is down already.
    Repair,
    /// Makes room in a full database, without waiting for the members that can't join until then.
    Remedy,
    /// Brings a pod up to date.
    Rollout,
    /// Takes a member out of the cluster.
    Departure,
    /// Was requested once, or by a schedule.
    Operation,
}

impl Priority {
    /// Whether this is `Remedy`, or a higher priority.
    pub(super) fn is_urgent(self) -> bool {
        self <= Self::Remedy
    }
}

/// What a disruption costs the cluster, and so what the disruption waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Cost {
    /// No vote. The proposal waits for nothing.
    Nothing,
    /// No vote, but load on all members. The proposal waits its turn: until no agent has an open
    /// request.
    Turn,
    /// A voter, for a while or for good. The proposal also waits until all voters are healthy, and
    /// evictions are held back.
    Voter,
    /// All voters of this Etcd. The proposal waits until no request is open, the other voters are a
    /// quorum, and evictions are held back.
    AllVoters,
}

impl Cost {
    pub(super) const fn takes_votes(self) -> bool {
        matches!(self, Self::Voter | Self::AllVoters)
    }
}
