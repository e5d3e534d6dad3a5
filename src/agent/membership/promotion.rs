//! Decides whether a learner may be promoted. etcd's own check is too weak: etcd promotes a learner
//! that has stopped for good, and a cluster of one voter then loses its quorum.
//!
//! `supervise::learner` asks for this decision, and sends the request.

use std::time::{Duration, Instant};

use crate::base::member::comparison::{Comparison, SEE_PAGE, Verdict};
use crate::base::member::{MemberId, WaitReason, quorum};

use crate::agent::decide::Blocker;
use crate::agent::decide::facts::{Live, Member, describe_awaited};
use crate::base::pb::etcdserverpb::StatusResponse;

/// Number of Raft entries that the learner may be behind the leader.
const ENTRIES_BEHIND_MAX: u64 = 100;
/// How long all conditions must have been met: in two observations, a second apart.
const HOLD_TIME: Duration = Duration::from_secs(1);

/// What the promotion check is based on.
#[derive(Debug)]
pub(crate) struct View<'a> {
    /// The learner's id.
    pub own: MemberId,
    /// The observed cluster.
    pub live: &'a Live,
    /// The learner's status, read after the leader's, so that writes in between don't count as lag.
    pub learner: &'a StatusResponse,
    /// The leader's status or, if this pod can't reach the leader's client URLs, the most advanced
    /// voter's. `None` if no voter answered.
    pub leader: Option<&'a StatusResponse>,
    /// Healthy voters that have no connection to the learner.
    pub unreached: Vec<String>,
    /// The last rejected connection in the learner's container log, which explains why a voter has
    /// no connection.
    pub rejected: Option<String>,
}

/// Remembers since when all conditions have been met.
#[derive(Debug, Default)]
pub(crate) struct PromotionCheck {
    since: Option<Instant>,
}

impl PromotionCheck {
    /// Whether all conditions were met at the last check.
    pub(crate) const fn is_met(&self) -> bool {
        self.since.is_some()
    }

    /// Returns why the learner isn't promoted yet, or `None` if the promotion may be requested.
    pub(crate) fn blocker(&mut self, view: &View<'_>, now: Instant) -> Option<Blocker> {
        if let Some(blocker) = first_unmet_condition(view) {
            self.since = None;
            return Some(blocker);
        }

        let since = *self.since.get_or_insert(now);
        if now.duration_since(since) >= HOLD_TIME {
            return None;
        }

        let message = "has caught up, and is checked once more before its promotion";
        Some(Blocker::new(WaitReason::CatchingUp, message))
    }
}

/// Returns why the comparison of the learner's keys with the voters' blocks the promotion. A
/// learner can lack keys even at the leader's Raft index. `comparison` is `None` until the first
/// result.
pub(crate) fn blocker_of_data(
    comparison: Option<&Comparison>,
    percent: Option<u64>,
) -> Option<Blocker> {
    let Some(Comparison { verdict, message, .. }) = comparison else {
        let message = format!(
            "has caught up, and its keys are being compared: {}%",
            percent.unwrap_or_default()
        );
        return Some(Blocker::new(WaitReason::CatchingUp, message));
    };

    match verdict {
        // With `NoHash`, a member can't be compared at all, and no difference was found.
        Verdict::Equal | Verdict::NoHash => None,
        Verdict::Different => {
            Some(Blocker::new(WaitReason::SourceMismatch, format!("{message}. {SEE_PAGE}")))
        }
        Verdict::Undecided => Some(Blocker::new(
            WaitReason::CatchingUp,
            format!("its keys aren't compared yet: {message}"),
        )),
    }
}

fn first_unmet_condition(view: &View<'_>) -> Option<Blocker> {
    let checks: [fn(&View<'_>) -> Option<Blocker>; 5] =
        [check_listed, check_same_leader, check_caught_up, check_enough_voters, check_reached];
    checks.iter().find_map(|check| check(view))
}

fn check_listed(view: &View<'_>) -> Option<Blocker> {
    let has_started =
        view.live.member(view.own).is_some_and(|own| own.learner && !own.name.is_empty());
    if has_started {
        return None;
    }
    Some(Blocker::new(
        WaitReason::CatchingUp,
        "the cluster's list doesn't show it as a started learner yet",
    ))
}

/// Checks that the learner knows the cluster's leader and term, and reports no errors.
fn check_same_leader(view: &View<'_>) -> Option<Blocker> {
    let Some(reference) = view.leader else {
        return Some(Blocker::new(
            WaitReason::Unhealthy,
            "no voter answers at its client URLs, and only there it says how far the cluster is",
        ));
    };

    let has_same_leader = view.learner.leader != 0 && view.learner.leader == reference.leader;
    let has_same_term = view.learner.raft_term == reference.raft_term;
    if !has_same_leader || !has_same_term {
        return Some(Blocker::new(
            WaitReason::CatchingUp,
            "it does not know the cluster's leader yet",
        ));
    }

    let errors = view.learner.errors.join(", ");
    if errors.is_empty() {
        return None;
    }
    Some(Blocker::new(WaitReason::Unhealthy, format!("it says {errors}")))
}

fn check_caught_up(view: &View<'_>) -> Option<Blocker> {
    let leader_index = view.leader.map_or(u64::MAX, |leader| leader.raft_applied_index);
    let behind = leader_index.saturating_sub(view.learner.raft_applied_index);
    if behind <= ENTRIES_BEHIND_MAX {
        return None;
    }

    let message = format!(
        "it is {behind} entries behind the leader, and at most {ENTRIES_BEHIND_MAX} are let through"
    );
    Some(Blocker::new(WaitReason::CatchingUp, message))
}

/// Checks that the promotion doesn't cost availability: the healthy voters must be a quorum of the
/// cluster with one more voter. A single voter can't be such a quorum, so in that case the learner
/// counts too.
fn check_enough_voters(view: &View<'_>) -> Option<Blocker> {
    let voters: Vec<&Member> = view.live.voters().collect();
    let healthy = voters.iter().filter(|voter| voter.healthy_for.is_some()).count();
    let learner_counts = voters.len() == 1;
    let needed = quorum(voters.len() + 1);
    if healthy + usize::from(learner_counts) >= needed {
        return None;
    }

    let message = format!(
        "{healthy} of {} voters are healthy, and its promotion needs {needed}: waits for {}",
        voters.len(),
        describe_awaited(&voters, Duration::ZERO)
    );
    Some(Blocker::new(WaitReason::Unhealthy, message))
}

fn check_reached(view: &View<'_>) -> Option<Blocker> {
    not_reached(&view.unreached, view.rejected.as_deref())
}

/// Returns what is wrong if voters have no connection to the learner, or `None` if every voter is
/// connected.
pub(crate) fn not_reached(unreached: &[String], rejected: Option<&str>) -> Option<Blocker> {
    if unreached.is_empty() {
        return None;
    }

    let missing = format!("no connection to its peer URL comes from {}", unreached.join(", "));
    if let Some(rejected) = rejected {
        return Some(Blocker::new(
            WaitReason::Certificate,
            format!("{missing}; one was rejected: {rejected}"),
        ));
    }

    let message =
        format!("{missing}: check the network from there, and that this pod's name resolves there");
    Some(Blocker::new(WaitReason::Unreachable, message))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::agent::testing::{learner, live, others};

    const OWN: MemberId = MemberId(7);

    fn status(applied: u64) -> StatusResponse {
        StatusResponse {
            leader: 0x51,
            raft_term: 4,
            raft_applied_index: applied,
            ..StatusResponse::default()
        }
    }

    fn cluster(voters: u64) -> Live {
        let own = learner(OWN.0, "main-0", &["http://main-0:2380"]);
        live((1..=voters).map(others).chain([own]).collect())
    }

    fn view<'a>(
        live: &'a Live,
        learner: &'a StatusResponse,
        leader: &'a StatusResponse,
    ) -> View<'a> {
        View {
            own: OWN,
            live,
            learner,
            leader: Some(leader),
            unreached: Vec::new(),
            rejected: None,
        }
    }

    fn rejected(live: &Live, change: impl FnOnce(&mut View<'_>)) -> Option<WaitReason> {
        let learner = status(950);
        let leader = status(1000);
        let mut view = view(live, &learner, &leader);
        change(&mut view);
        first_unmet_condition(&view).map(|blocker| blocker.why)
    }

    #[test]
    fn learner_is_promoted_after_two_good_observations() {
        let (live, learner, leader) = (cluster(3), status(950), status(1000));
        let view = view(&live, &learner, &leader);

        let (mut promotion, start) = (PromotionCheck::default(), Instant::now());
        assert_eq!(promotion.blocker(&view, start).unwrap().why, WaitReason::CatchingUp);
        assert!(promotion.blocker(&view, start + HOLD_TIME / 2).is_some());
        assert_eq!(promotion.blocker(&view, start + HOLD_TIME), None);
    }

    #[test]
    fn failed_condition_restarts_the_waiting_time() {
        let (live, behind, learner, leader) = (cluster(3), status(1), status(950), status(1000));
        let view = |learner| view(&live, learner, &leader);

        let (mut promotion, start) = (PromotionCheck::default(), Instant::now());
        assert!(promotion.blocker(&view(&learner), start).is_some());
        assert!(promotion.blocker(&view(&behind), start + HOLD_TIME).is_some());
        assert!(promotion.blocker(&view(&learner), start + HOLD_TIME * 2).is_some());
    }

    #[test]
    fn each_unmet_condition_blocks_the_promotion() {
        let three = cluster(3);
        assert_eq!(rejected(&three, |_| ()), None);
        assert_eq!(rejected(&three, |view| view.leader = None), Some(WaitReason::Unhealthy));
        assert_eq!(
            rejected(&three, |view| view.unreached.push("source-1".to_owned())),
            Some(WaitReason::Unreachable)
        );

        let by_certificate = |view: &mut View<'_>| {
            (view.unreached, view.rejected) =
                (vec!["source-1".to_owned()], Some("x509".to_owned()));
        };
        assert_eq!(rejected(&three, by_certificate), Some(WaitReason::Certificate));

        // For example the connection of a port scanner.
        assert_eq!(rejected(&three, |view| view.rejected = Some("EOF".to_owned())), None);
        let mut unstarted = cluster(3);
        unstarted.members[3].name.clear();

        assert_eq!(rejected(&unstarted, |_| ()), Some(WaitReason::CatchingUp));
        let mut down = cluster(3);
        down.members[0].healthy_for = None;
        down.members[1].healthy_for = None;
        assert_eq!(rejected(&down, |_| ()), Some(WaitReason::Unhealthy));
    }

    #[test]
    fn promotion_needs_a_quorum_of_healthy_voters() {
        assert_eq!(rejected(&cluster(1), |_| ()), None);
        let mut two = cluster(2);
        assert_eq!(rejected(&two, |_| ()), None);
        two.members[0].healthy_for = None;
        assert_eq!(rejected(&two, |_| ()), Some(WaitReason::Unhealthy));
    }
}
