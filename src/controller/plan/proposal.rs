//! What a planner asks of the gate: a disruption, what it costs the cluster, and how urgent it is.

use std::fmt;

use serde_json::Value;

use super::step::MergePatch;
use crate::controller::observe::Pod;
use crate::member::{Action, EvictionRequest, RemovalRequest};

/// A disruption that a planner wants.
#[derive(Clone, Debug)]
pub(super) struct Proposal<'a> {
    pub(super) disruption: Disruption<'a>,
    pub(super) cost: Cost,
    pub(super) priority: Priority,
    /// The members that needn't be healthy for it, since it repairs or removes them.
    pub(super) excused: Vec<String>,
}

impl<'a> Proposal<'a> {
    pub(super) const fn new(disruption: Disruption<'a>, cost: Cost, priority: Priority) -> Self {
        Self { disruption, cost, priority, excused: Vec::new() }
    }
}

/// The table of priorities, from the highest. A proposal that has to wait keeps no other one waiting.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Priority {
    /// Prepares a cluster that succeeds this one. Nothing else is granted until that has started.
    Succession,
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
pub(super) enum Cost {
    /// No vote: it waits for nothing.
    Nothing,
    /// Load on all members: it waits until no request is open.
    Turn,
    /// A voter, for a while or for good: it also waits until all voters are healthy, and evictions are held back.
    Voter,
}

/// What is done to the member in a pod.
#[derive(Clone, Debug)]
pub(super) enum Disruption<'a> {
    /// The pod is replaced, for this reason.
    Restart(&'a Pod, &'static str),
    /// Its containers get these resources.
    Resize(&'a Pod, Vec<Value>),
    /// It is marked with this revision, before it is resized and afterwards.
    Mark(&'a Pod, String),
    /// The member leaves.
    Removal(&'a Pod, RemovalRequest),
    /// It removes another one.
    Eviction(&'a Pod, EvictionRequest),
    /// A member of the source with this name is stopped, by this patch of its StatefulSet.
    Stop(String, MergePatch),
    /// It carries out a task, for this occasion.
    Task(&'a Pod, String, Action),
}

impl fmt::Display for Disruption<'_> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Restart(pod, _) => write!(formatter, "the restart of {}", pod.name),
            Self::Resize(pod, _) | Self::Mark(pod, _) => write!(formatter, "the resizing of {}", pod.name),
            Self::Removal(pod, _) => write!(formatter, "the removal of {}", pod.name),
            Self::Eviction(_, request) => write!(formatter, "the removal of {}", request.name),
            Self::Stop(member, _) => write!(formatter, "the stop of {member}"),
            Self::Task(pod, _, task) => write!(formatter, "the task {} of {}", task.kind(), pod.name),
        }
    }
}
