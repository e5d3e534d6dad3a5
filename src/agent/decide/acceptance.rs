//! Checks whether etcd would accept a membership change now, so that the agent doesn't request one
//! that etcd rejects.

use std::time::Duration;

use crate::base::member::{MemberId, WaitReason, quorum};
use crate::etcd::EtcdFix;

use crate::agent::decide::entry;
use crate::agent::decide::facts::{Facts, Live, Member, describe_awaited};

/// How long voters must have been connected before etcd changes the membership (etcd's
/// `HealthInterval`).
pub(crate) const SETTLED: Duration = Duration::from_secs(5);

/// Explains why an agent waits.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Blocker {
    /// Kind of the reason.
    pub why: WaitReason,
    /// Message for a person: who waits for what, and how to fix it.
    pub message: String,
}

impl Blocker {
    /// Creates a reason with its message.
    pub(crate) fn new(why: WaitReason, message: impl Into<String>) -> Self {
        Self { why, message: message.into() }
    }
}

/// Returns why the agent must not add its member now, or `None` if nothing prevents the add.
pub(crate) fn blocker_of_add(facts: &Facts, live: &Live) -> Option<Blocker> {
    let is_joining = |member: &&Member| member.learner && entry::is_sibling(&facts.config, member);
    if let Some(sibling) = live.members.iter().find(is_joining) {
        let message = format!("{} is joining; members join one at a time", sibling.title());
        return Some(Blocker::new(WaitReason::OtherLearner, message));
    }
    obstacles_to_add(live).next()
}

/// Lists why a cluster accepts no new member now.
pub(crate) fn obstacles_to_add(live: &Live) -> impl Iterator<Item = Blocker> {
    let learners = live.members.iter().filter(|member| member.learner).map(other_learner);
    let needed = if adds_with_quorum(live) { NeededVoters::Quorum } else { NeededVoters::All };
    // Don't wait until the voters have been healthy for `SETTLED`: etcd itself rejects an add that
    // comes too early, and a rejected add costs the agent nothing.
    let healthy_for = Duration::ZERO;
    learners.chain(raised_alarm(live)).chain(too_few_healthy_voters(
        live,
        None,
        healthy_for,
        needed,
    ))
}

/// Whether the cluster's etcd releases accept an add with only a quorum of healthy voters. Older
/// releases need all voters. Only the voters that answer are checked: one of them gets the request,
/// and the release of a silent voter is unknown.
fn adds_with_quorum(live: &Live) -> bool {
    let mut answering =
        live.members.iter().filter(|member| !member.learner && member.healthy_for.is_some());
    answering.all(|voter| voter.release.is_some_and(|release| release.has(EtcdFix::AddsWithQuorum)))
}

/// Returns why the agent must not remove its own member, whose data is lost, to join again. Returns
/// `None` if nothing prevents the removal.
///
/// This checks less than [`obstacles_to_add`], to avoid two deadlocks:
///
/// - Another learner doesn't block the removal. etcd promotes that learner only while enough voters
///   are healthy, and this member counts as an unhealthy voter until it is removed.
/// - A quorum of healthy voters is enough, even if etcd needs all voters for the add. Two voters
///   that have both lost their data would otherwise wait for each other.
pub(crate) fn blocker_of_replacement(facts: &Facts, live: &Live, own: &Member) -> Option<Blocker> {
    let others = without_member(live, own.id);
    if others.voters().next().is_none() {
        let message = "it is the cluster's only voter, and its data is lost: restore a backup; or \
                       delete the Etcd and create it again, to start empty";
        return Some(Blocker::new(WaitReason::DataLost, message));
    }
    if let Some(other) = entry::collision(facts, &others) {
        let message = format!("its name or one of its URLs is also that of {}", other.title());
        return Some(Blocker::new(WaitReason::Collision, message));
    }

    raised_alarm(live)
        .or_else(|| too_few_healthy_voters(live, Some(own.id), SETTLED, NeededVoters::Quorum))
}

/// Returns the cluster as it would be after a member's removal.
fn without_member(live: &Live, id: MemberId) -> Live {
    let mut rest = live.clone();
    rest.members.retain(|member| member.id != id);
    rest
}

fn raised_alarm(live: &Live) -> Option<Blocker> {
    if live.alarms.is_empty() {
        return None;
    }
    let alarms = live.alarms.join(", ");
    let message =
        format!("the cluster has raised {alarms}: fix the cause, then run etcdctl alarm disarm");
    Some(Blocker::new(WaitReason::Unhealthy, message))
}

fn other_learner(learner: &Member) -> Blocker {
    let message = format!(
        "{} is a learner, and a cluster takes one at a time: wait for its promotion, or remove it \
         if it isn't needed: etcdctl member remove {}",
        learner.title(),
        learner.id
    );
    Blocker::new(WaitReason::OtherLearner, message)
}

/// The voters that must be healthy before etcd accepts an add.
#[derive(Clone, Copy, PartialEq, Eq)]
enum NeededVoters {
    All,
    /// A quorum of the larger cluster.
    Quorum,
}

/// Returns why too few voters are healthy for an add, or `None` if enough are. Counts voters as
/// etcd does before an add, as if the member `without` were removed already.
fn too_few_healthy_voters(
    live: &Live,
    without: Option<MemberId>,
    healthy_for: Duration,
    needed_voters: NeededVoters,
) -> Option<Blocker> {
    let voters: Vec<&Member> = live
        .members
        .iter()
        .filter(|member| !member.learner && Some(member.id) != without)
        .collect();
    let needed = match voters.len() {
        // A single voter may add a member, although it is no quorum of two.
        0 | 1 => voters.len(),
        number if needed_voters == NeededVoters::Quorum => quorum(number + 1),
        number => number,
    };

    let healthy = voters.iter().filter(|voter| voter.is_healthy_for(healthy_for)).count();
    if healthy >= needed {
        return None;
    }

    let message = format!(
        "{healthy} of {} voters are healthy, and adding a member needs {needed}: waits for {}",
        voters.len(),
        describe_awaited(&voters, healthy_for)
    );
    Some(Blocker::new(WaitReason::Unhealthy, message))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::agent::testing::{facts, learner, live, others};

    fn wait_reason(live: &Live) -> Option<WaitReason> {
        blocker_of_add(&facts(), live).map(|blocker| blocker.why)
    }

    fn voters_with(count: u64, release: &str) -> Vec<Member> {
        (1..=count)
            .map(|number| Member { release: release.parse().ok(), ..others(number) })
            .collect()
    }

    #[test]
    fn quorum_matches_etcd() {
        for (voters, votes) in [(1, 1), (2, 2), (3, 2), (4, 3), (5, 3), (6, 4)] {
            assert_eq!(quorum(voters), votes);
        }
    }

    #[test]
    fn add_to_single_voter_is_accepted() {
        assert_eq!(wait_reason(&live(vec![others(1)])), None);
    }

    #[test]
    fn add_to_three_voters_with_one_down_waits() {
        for release in ["3.5.29", "3.5.30"] {
            let mut members = voters_with(3, release);
            members[2].healthy_for = None;
            assert_eq!(wait_reason(&live(members)), Some(WaitReason::Unhealthy), "{release}");
        }
    }

    #[test]
    fn add_to_five_voters_with_one_down_needs_new_release() {
        for (release, expected) in [("3.5.29", Some(WaitReason::Unhealthy)), ("3.5.30", None)] {
            let mut members = voters_with(5, release);
            (members[4].healthy_for, members[4].release) = (None, None);
            assert_eq!(wait_reason(&live(members)), expected, "{release}");
        }
    }

    #[test]
    fn lost_voters_leave_while_the_others_are_a_quorum() {
        for release in ["3.5.29", "3.5.30"] {
            for (voters, lost, may_leave) in
                [(5, 2, true), (7, 3, true), (4, 2, false), (5, 3, false)]
            {
                let mut members = voters_with(voters, release);
                for member in &mut members[..lost] {
                    (member.healthy_for, member.release) = (None, None);
                }

                let blocker = blocker_of_replacement(&facts(), &live(members.clone()), &members[0]);
                assert_eq!(
                    blocker.is_none(),
                    may_leave,
                    "{release}, {lost} of {voters}: {blocker:?}"
                );
            }
        }
    }

    #[test]
    fn add_with_foreign_learner_names_removal_command() {
        let learner = learner(0xbeef, "", &["http://stale:2380"]);
        let blocker = blocker_of_add(&facts(), &live(vec![others(1), learner])).unwrap();
        assert_eq!(blocker.why, WaitReason::OtherLearner);
        assert!(blocker.message.contains("etcdctl member remove beef"), "{}", blocker.message);
    }

    #[test]
    fn add_with_own_learner_waits() {
        let learner = learner(7, "", &["http://main-1.main-peer.shop.svc:2380"]);
        let blocker = blocker_of_add(&facts(), &live(vec![others(1), learner])).unwrap();
        assert!(!blocker.message.contains("etcdctl"), "{}", blocker.message);
    }

    #[test]
    fn add_with_alarm_waits() {
        let mut live = live(vec![others(1)]);
        live.alarms.push("NOSPACE at source-1".to_owned());
        assert_eq!(wait_reason(&live), Some(WaitReason::Unhealthy));
    }
}
