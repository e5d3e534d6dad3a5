//! What a mechanism asks of the gate: a disruption, what it costs the cluster, and how urgent it is.

use super::write::Write;

/// A disruption that a mechanism wants.
#[derive(Clone, Debug)]
pub(in crate::controller) struct Proposal {
    pub(in crate::controller) write: Write,
    pub(in crate::controller) cost: Cost,
    pub(in crate::controller) priority: Priority,
    /// The members that needn't be healthy for it, since it repairs or removes them.
    pub(in crate::controller) excused: Vec<String>,
    /// The pod that is deleted by it or after it. Its successor must be possible.
    pub(in crate::controller) replaces: Option<String>,
    /// Precedes the gate's reason if it has to wait.
    pub(in crate::controller) preface: String,
}

impl Proposal {
    pub(in crate::controller) fn new(write: Write, cost: Cost, priority: Priority) -> Self {
        let replaces = if let Write::ReplacePod { pod, .. } = &write { Some(pod.name.clone()) } else { None };
        Self { write, cost, priority, excused: Vec::new(), replaces, preface: String::new() }
    }
}

/// The table of priorities, from the highest. A proposal that has to wait keeps no other one waiting.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::controller) enum Priority {
    /// Prepares a cluster that succeeds this one. Nothing else is granted until that has started.
    Succession,
    /// Stops all members, after which none has to restart.
    Stop,
    /// Restarts a member that is down already.
    Repair,
    /// Makes room in a full database. It doesn't wait for members that can't join until then.
    Remedy,
    /// Brings a pod up to date.
    Rollout,
    /// Takes a member out of the cluster.
    Departure,
    /// Was requested once, or by a schedule.
    Operation,
}

/// What a disruption costs the cluster, and so what it waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::controller) enum Cost {
    /// No vote: it waits for nothing.
    Nothing,
    /// Load on all members: it waits until no request is open.
    Turn,
    /// A voter, for a while or for good: it also waits until all voters are healthy, and evictions are held back.
    Voter,
    /// All voters of this Etcd: it waits until no request is open, the others are a quorum, and evictions are held back.
    AllVoters,
}

impl Cost {
    pub(super) const fn takes_votes(self) -> bool {
        matches!(self, Self::Voter | Self::AllVoters)
    }
}
