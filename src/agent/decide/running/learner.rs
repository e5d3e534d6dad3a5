//! Decides whether a learner is promoted, waits, or gives up its join.

use std::time::{Duration, Instant};

use super::{RunningFacts, RunningStep};
use crate::agent::decide::Blocker;

/// How long a requested promotion may still take effect, whatever etcd answered. This is longer
/// than etcd itself waits for a decision.
pub(crate) const PROMOTION: Duration = Duration::from_secs(30);

/// How far a learner's join is.
#[derive(Clone, Debug)]
pub(crate) struct JoinFacts {
    /// Why the learner must not vote yet.
    pub(crate) blocker: Option<Blocker>,
    /// Whether the join has made no progress for too long.
    pub(crate) is_stalled: bool,
    /// When the agent last requested the promotion.
    pub(crate) promoted: Option<Instant>,
}

/// While a promotion may still take effect, the member may be a voter already.
pub(super) fn give_up(facts: &RunningFacts<'_>) -> Option<RunningStep> {
    let join = facts.join?;
    let blocker = join.blocker.as_ref()?;
    let may_vote = join.promoted.is_some_and(|asked| facts.now < asked + PROMOTION);
    if !join.is_stalled || may_vote {
        return None;
    }

    facts.with_members(|members| {
        let live = members.ok()?;
        live.is_learner(facts.own).then(|| RunningStep::GiveUp(live.cluster, blocker.clone()))
    })
}

pub(super) fn promote(facts: &RunningFacts<'_>) -> Option<RunningStep> {
    if !facts.is_learner {
        return None;
    }

    match facts.join {
        Some(JoinFacts { blocker: Some(blocker), .. }) => {
            Some(RunningStep::AwaitPromotion(blocker.clone()))
        }
        Some(_) => Some(RunningStep::Promote),
        None => facts.with_members(|_| Some(RunningStep::CheckJoin)),
    }
}
