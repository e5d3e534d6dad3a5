use super::*;
use crate::agent::decide::facts::Member;
use crate::agent::decide::origin::{ListAnswer, OwnCluster};
use crate::agent::testing::{CLUSTER, config, live, others, voter};
use crate::base::member::{Identity, WaitReason};

const OWN: MemberId = MemberId(1);
const DRAIN_TIME: Duration = Duration::from_secs(5);

/// `main-0` is a voter, and has a leader.
struct Case {
    replicas: u32,
    members: Vec<Member>,
    is_listed: bool,
    requests: PodRequests,
    withdrawal: Option<Withdrawal>,
    join: Option<JoinFacts>,
    has_leader: bool,
    is_outvoted: bool,
    now: Instant,
}

fn cluster(replicas: u32, voters: u64, down: usize) -> Case {
    let member = |id: u64| {
        let name = format!("main-{}", id - 1);
        voter(id, &name, &[&format!("http://{name}.main-peer.shop.svc:2380")])
    };
    let mut members: Vec<Member> = (1..=voters).map(member).collect();
    members.iter_mut().rev().take(down).for_each(|member| member.healthy_for = None);
    Case {
        replicas,
        members,
        is_listed: true,
        requests: PodRequests { drain_time: DRAIN_TIME, ..PodRequests::default() },
        withdrawal: None,
        join: None,
        has_leader: true,
        is_outvoted: false,
        now: Instant::now(),
    }
}

fn leaving(down: usize) -> Case {
    let mut case = cluster(3, 3, down);
    case.requests.removal = Some(OWN);
    case
}

fn learner(blocker: Option<Blocker>, is_stalled: bool) -> Case {
    let mut case = cluster(3, 3, 0);
    case.members[0].learner = true;
    case.join = Some(JoinFacts { blocker, is_stalled, promoted: None });
    case
}

impl Case {
    /// Returns the step, and whether it has needed the member list.
    fn decide(&self) -> (RunningStep, bool) {
        let answer =
            ListAnswer { url: String::new(), live: live(self.members.clone()), endpoint: () };
        let cluster = if self.is_listed { CLUSTER } else { ClusterId(0xf0) };
        let checked = OwnCluster::Member(Identity::new(OWN, cluster)).select(vec![answer]).unwrap();
        let config = config(self.replicas, &[]);
        let mut facts = RunningFacts {
            config: &config,
            own: OWN,
            is_learner: self.join.is_some(),
            has_leader: self.has_leader,
            has_task: false,
            is_outvoted: self.is_outvoted,
            requests: Some(&self.requests),
            withdrawal: self.withdrawal,
            now: self.now,
            members: None,
            join: None,
        };

        loop {
            match decide_running(&facts) {
                RunningStep::ListMembers => {
                    assert!(facts.members.is_none());
                    facts.members = Some(checked.as_ref().map(|own| own.part(|own| &own[0].live)));
                }
                RunningStep::CheckJoin => {
                    assert!(facts.join.is_none());
                    facts.join = self.join.as_ref();
                }
                step => return (step, facts.members.is_some()),
            }
        }
    }

    fn step(&self) -> RunningStep {
        self.decide().0
    }
}

#[test]
fn voter_without_a_request_asks_no_other_member() {
    assert_eq!(cluster(3, 3, 0).decide(), (RunningStep::Serve, false));
}

#[test]
fn voter_sends_its_clients_away_before_it_leaves() {
    let mut case = leaving(0);
    let unready = Withdrawal::Unready(case.now);
    assert_eq!(case.step(), RunningStep::Withdraw(unready));

    case.withdrawal = Some(unready);
    assert_eq!(case.step(), RunningStep::Withdraw(unready));

    case.requests.is_pod_unready = true;
    let draining = Withdrawal::Draining(case.now + DRAIN_TIME);
    assert_eq!(case.step(), RunningStep::Withdraw(draining));

    case.withdrawal = Some(draining);
    assert_eq!(case.step(), RunningStep::Withdraw(draining));

    case.now += DRAIN_TIME;
    assert_eq!(case.step(), RunningStep::Close);

    case.withdrawal = Some(Withdrawal::Closed);
    assert_eq!(case.step(), RunningStep::Leave(CLUSTER));
}

#[test]
fn withdrawal_ends_without_its_request_or_another_voter() {
    for mut case in [cluster(3, 3, 0), leaving(1)] {
        case.withdrawal = Some(Withdrawal::Draining(case.now));
        assert_eq!(case.step(), RunningStep::KeepClients);
    }
}

#[test]
fn voter_stays_without_a_quorum_of_others_or_its_own_list() {
    for case in [leaving(1), Case { is_listed: false, ..leaving(0) }] {
        assert!(matches!(case.step(), RunningStep::AwaitDeparture(_)));
    }
}

#[test]
fn voter_that_cannot_leave_still_removes_a_dead_member() {
    let mut case = leaving(0);
    let dead = Member { healthy_for: None, ..others(1) };
    case.requests.eviction = Some(EvictionRequest {
        member: dead.id,
        name: dead.name.clone(),
        peer_urls: dead.peer_urls.clone(),
    });
    case.members[2] = dead;
    let removal = EvictionStep::Remove { name: "source-1".to_owned() };
    assert_eq!(case.step(), RunningStep::Evict(removal));

    case.is_listed = false;
    assert!(matches!(case.step(), RunningStep::Evict(EvictionStep::Wait(_))));
}

#[test]
fn member_stays_closed_while_its_vote_is_needed() {
    for (replicas, voters, down, stays) in
        [(3, 3, 0, false), (3, 3, 1, true), (5, 5, 1, false), (3, 2, 0, true), (2, 2, 0, false)]
    {
        let mut case = cluster(replicas, voters, down);
        case.withdrawal = Some(Withdrawal::Closed);
        assert_eq!(case.step() != RunningStep::Reopen, stays);

        case.has_leader = false;
        assert_eq!(case.decide(), (RunningStep::Reopen, false));
    }
}

#[test]
fn learner_is_promoted_only_without_a_blocker() {
    let behind = Blocker::new(WaitReason::CatchingUp, "is behind");
    assert_eq!(learner(None, false).step(), RunningStep::Promote);
    assert_eq!(learner(Some(behind.clone()), false).step(), RunningStep::AwaitPromotion(behind));
}

#[test]
fn stalled_learner_gives_up_unless_it_may_be_a_voter() {
    let behind = Blocker::new(WaitReason::CatchingUp, "is behind");
    let stalled = || learner(Some(behind.clone()), true);
    assert_eq!(stalled().step(), RunningStep::GiveUp(CLUSTER, behind.clone()));

    let mut pending = stalled();
    pending.join.as_mut().unwrap().promoted = Some(pending.now);
    let mut promoted = stalled();
    promoted.members[0].learner = false;
    for case in [pending, promoted, Case { is_listed: false, ..stalled() }] {
        assert_eq!(case.step(), RunningStep::AwaitPromotion(behind.clone()));
    }
}

#[test]
fn outvoted_member_closes_unless_that_costs_the_quorum() {
    let outvoted = |down| Case { is_outvoted: true, ..cluster(3, 3, down) };
    assert_eq!(outvoted(0).step(), RunningStep::Close);
    assert_eq!(outvoted(1).step(), RunningStep::Serve);

    let mut closed = Case { withdrawal: Some(Withdrawal::Closed), ..outvoted(0) };
    assert_eq!(closed.step(), RunningStep::Serve);
    closed.requests.removal = Some(OWN);
    assert_eq!(closed.step(), RunningStep::Leave(CLUSTER));
}
