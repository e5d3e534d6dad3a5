//! A hibernation stops all members at once, and they keep their votes. So they run until the gate grants it.

use super::objects::stopped_set;
use super::snapshot_first::awaited_snapshot;
use crate::controller::observe::membership::other_voters;
use crate::controller::observe::{Derived, Observed};
use crate::controller::plan::{Cost, Draft, Mechanism, Priority, Progress, Proposal, Write};

/// Keeps the members as they are. Those that were asked to leave still do.
pub(super) fn shape(observed: &mut Derived) {
    if let Some(pods) = pods_to_stop(observed) {
        let remaining = observed.config().map(|config| config.remaining());
        observed.target.resize(remaining.filter(|members| (1..pods).contains(members)).unwrap_or(pods));
    }
}

pub(super) fn next(observed: &Observed, draft: &mut Draft) -> Progress {
    if pods_to_stop(observed).is_none() || awaited_snapshot(observed).is_some() {
        return Progress::Done;
    }
    let Some((set, object)) = observed.stateful_set().zip(stopped_set(observed)) else {
        return Progress::Waits("the StatefulSet can't be changed yet".to_owned());
    };
    let write = Write::Hibernate { name: set.name.clone(), uid: set.uid.clone(), object };
    draft.propose(Mechanism::Hibernation, propose_stop(observed, write), "the members stop".to_owned())
}

/// Returns how many pods are kept, although `spec.replicas` is 0 and no operation needs them.
pub(super) fn pods_to_stop(observed: &Derived) -> Option<u32> {
    let is_held = observed.succession().and_then(|succession| succession.pods(&observed.etcd)).is_some();
    if observed.etcd.spec.replicas > 0 || is_held {
        return None;
    }
    // While the StatefulSet is renewed, its pods run without it.
    let orphans = || observed.pods.iter().filter(|pod| !pod.is_terminating).map(|pod| pod.ordinal + 1).max();
    observed.stateful_set().map_or_else(orphans, |set| Some(set.kept_pods())).filter(|pods| *pods > 0)
}

/// Proposes a write that stops all members. That costs nothing if the cluster is theirs alone, or may lose its quorum.
pub(super) fn propose_stop(observed: &Derived, write: Write) -> Proposal {
    let is_shared = observed.is_joining() || !other_voters(observed).is_empty();
    let cost = if is_shared && !observed.etcd.allows_quorum_loss() { Cost::AllVoters } else { Cost::Nothing };
    Proposal {
        preface: "the members keep running: ".to_owned(),
        ..Proposal::new(write, cost, Priority::Stop)
    }
}
