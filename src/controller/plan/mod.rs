//! What the mechanisms have decided about an Etcd, and the gate that lets one mechanism disrupt the
//! cluster.

mod draft;
mod failure;
mod gate;
mod progress;
mod proposal;
mod waits;
mod write;

use std::collections::BTreeMap;

use super::observe::deadline::Waits;
use super::observe::{Inputs, Observed};
use super::sync_error::SyncError;
use super::way_out::Stall;
use crate::base::member::comparison::Verdict;
use crate::etcd::OwnedStatus;

pub(super) use draft::Draft;
use gate::Gate;
pub(super) use gate::check_other_votes;
pub(crate) use progress::{Mechanism, Progress};
pub(super) use proposal::{Cost, Priority, Proposal};
pub(crate) use write::{MergePatch, Need, Risk, VersionedRef, Write};

/// What is to be done about an Etcd.
#[derive(Debug, Default)]
pub(crate) struct Plan {
    writes: Vec<Write>,
    /// The needs that aren't met yet, each with the error if the write that provides the need
    /// fails.
    unmet: BTreeMap<Need, Option<Stall>>,
    /// The mechanisms that aren't done.
    progress: BTreeMap<Mechanism, Progress>,
    /// The next status, with the mechanisms' state. The status is written before the writes.
    pub(super) status: OwnedStatus,
    /// What failed, or can't be done.
    pub(super) errors: Vec<SyncError>,
    /// Whether every object matches the spec.
    pub(super) is_applied: bool,
    pub(super) holds_evictions: bool,
    /// Whether the cluster could bear the deletion of a pod that was proposed.
    pub(super) may_delete_pod: bool,
    /// The operations that wait for a person, by id.
    pub(super) stalled_operations: BTreeMap<String, Stall>,
    /// Why the mechanism `Comparison` is stalled, if the cause is the result of a comparison.
    pub(super) stalling_verdict: Option<Verdict>,
    /// A stall that belongs to no mechanism.
    pub(super) obstacle: Option<Stall>,
    pub(super) waits: Waits,
    /// Explains a wait that has passed its deadline.
    pub(super) overdue: Option<Stall>,
    pub(super) autoscaling_limits: Vec<Limit>,
    pub(super) deletion: Option<DeletionStage>,
}

/// What keeps autoscaling from acting, with a message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Limit {
    UpperBound(String),
    Volume(String),
    /// A `LimitRange` or a `ResourceQuota`.
    Namespace(String),
    /// The requests have changed too often, or have just been lowered.
    Rate(String),
    OtherAutoscaler(String),
}

/// How far the deletion of an Etcd is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum DeletionStage {
    MembersLeave,
    /// The members stay in a cluster that other Etcds have joined, and the joiners need the
    /// members' votes.
    VotesNeeded,
    /// Members that can't leave are given up after a while.
    GivingUp,
    ObjectsGo,
    NothingIsLeft,
}

impl Plan {
    /// Returns a plan with only these writes, which must precede all others. It keeps the times of
    /// the waits, since the writes may never succeed.
    pub(super) fn replaced_by(self, first: Vec<Write>) -> Self {
        let mut plan = Self { waits: self.waits, ..Self::default() };
        plan.write(first);
        plan
    }

    pub(super) fn new(inputs: &Inputs) -> Self {
        let errors = inputs
            .write_errors
            .iter()
            .filter(|error| !error.code.is_shown_elsewhere())
            .cloned()
            .collect();
        Self { status: inputs.etcd.status.clone(), errors, ..Self::default() }
    }

    pub(super) fn writes(&self) -> &[Write] {
        &self.writes
    }

    pub(super) fn into_writes(self) -> Vec<Write> {
        self.writes
    }

    /// Adds writes that disrupt nothing.
    pub(super) fn write(&mut self, writes: impl IntoIterator<Item = Write>) {
        for write in writes {
            debug_assert!(!write.needs_grant(), "{write:?} bypasses the gate");
            self.writes.push(write);
        }
    }

    /// Adds writes that provide a need, for which disruptions may have to wait.
    pub(super) fn provide(
        &mut self,
        inputs: &Inputs,
        need: Need,
        writes: impl IntoIterator<Item = Write>,
    ) {
        for write in writes {
            let error = write.code().and_then(|code| inputs.write_error(code));
            self.lack(need, error.map(Stall::from_rejection));
            self.write([write]);
        }
    }

    /// Records that a need isn't met, perhaps because of an error. The first error stays.
    pub(super) fn lack(&mut self, need: Need, error: Option<Stall>) {
        let known = self.unmet.entry(need).or_default();
        if known.is_none() {
            *known = error;
        }
    }

    /// Says what a step with these needs waits for. Returns `None` if all are met.
    pub(super) fn unmet(&self, needs: &[Need]) -> Option<Progress> {
        gate::unmet(&self.unmet, needs)
    }

    /// Checks that the cluster could bear a disruption now, without proposing the disruption.
    pub(super) fn check(&self, observed: &Observed, proposal: &Proposal) -> Result<(), Progress> {
        Gate::new(observed, &self.unmet)
            .check(proposal)
            .map_err(|why| why.with_preface(&proposal.preface))
    }

    /// Checks a proposal, and adds its write at once. This is for a takeover and a deletion: no
    /// other mechanism proposes meanwhile, and the gate doesn't manage their `PodDisruptionBudget`.
    pub(super) fn pass(&mut self, observed: &Observed, proposal: Proposal) -> Result<(), Progress> {
        self.check(observed, &proposal)?;
        self.may_delete_pod |= proposal.replaces.is_some();
        self.writes.push(proposal.write);
        Ok(())
    }

    /// Records a mechanism's progress.
    pub(super) fn note(&mut self, mechanism: Mechanism, mut progress: Progress) {
        // While the controller writes Secrets, a stall about a Secret is only a wait: the write may
        // correct the Secret, and the next reconciliation shows whether it has.
        if let Progress::Working(work) = self.progress(Mechanism::Secrets)
            && progress.stall().is_some_and(Stall::is_about_secret)
        {
            progress = Progress::Waits(work.clone());
        }

        if progress == Progress::Done {
            self.progress.remove(&mechanism);
        } else {
            self.progress.insert(mechanism, progress);
        }
    }

    pub(super) fn progress(&self, mechanism: Mechanism) -> &Progress {
        self.progress.get(&mechanism).unwrap_or(&Progress::Done)
    }

    /// Lists the mechanisms that aren't done.
    pub(super) fn open(&self) -> impl Iterator<Item = (Mechanism, &Progress)> {
        self.progress.iter().map(|(mechanism, progress)| (*mechanism, progress))
    }

    /// Lists the mechanisms' stalls.
    pub(super) fn stalls(&self) -> impl Iterator<Item = &Stall> {
        self.progress.values().filter_map(Progress::stall)
    }

    pub(super) fn is_unfinished(&self, mechanism: Mechanism) -> bool {
        self.progress.contains_key(&mechanism)
    }
}
