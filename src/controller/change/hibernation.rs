//! Hibernation stops all members at once, and the members keep their votes. So the members run
//! until the gate grants the stop.

use super::objects::stopped_set;
use super::snapshot_first::awaited_snapshot;
use crate::controller::observe::Observed;
use crate::controller::observe::membership::other_voters;
use crate::controller::plan::{Cost, Draft, Mechanism, Priority, Progress, Proposal, Write};

/// Keeps the number of members until the stop is granted. Members that were asked to leave still
/// leave.
pub(super) fn shape(observed: &mut Observed) {
    if let Some(pods) = observed.inputs.pods_to_stop() {
        let remaining = observed.inputs.config().map(|config| config.remaining());
        observed
            .target
            .resize(remaining.filter(|members| (1..pods).contains(members)).unwrap_or(pods));
    }
}

pub(super) fn next(observed: &Observed, draft: &mut Draft) -> Progress {
    if observed.inputs.pods_to_stop().is_none() || awaited_snapshot(observed).is_some() {
        return Progress::Done;
    }

    let waits = || Progress::Waits("the StatefulSet can't be changed yet".to_owned());
    let Some(object) = stopped_set(observed) else { return waits() };
    let Some(set) = observed.inputs.stateful_set() else { return waits() };

    let write = Write::Hibernate { name: set.name.clone(), uid: set.uid.clone(), object };
    draft.propose(
        Mechanism::Hibernation,
        propose_stop(observed, write),
        "the members stop".to_owned(),
    )
}

/// Proposes a write that stops all members. The stop costs nothing if the cluster has no other
/// voters, or may lose its quorum.
pub(super) fn propose_stop(observed: &Observed, write: Write) -> Proposal {
    let is_shared = observed.inputs.is_joining() || !other_voters(observed).is_empty();
    let cost = if is_shared && !observed.inputs.etcd.allows_quorum_loss() {
        Cost::AllVoters
    } else {
        Cost::Nothing
    };
    let preface = "the members keep running: ".to_owned();
    Proposal { preface, ..Proposal::new(write, cost, Priority::Stop) }
}
