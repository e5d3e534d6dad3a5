//! An agent in the model while its etcd runs. It collects the facts, and takes the steps of the
//! product's table.

use std::ops::ControlFlow;
use std::time::{Duration, Instant};

use super::super::etcd::{Answer, Consent, Log};
use super::{Agent, OwnPod};
use crate::agent::decide::Blocker;
use crate::agent::decide::entry::has_other_members;
use crate::agent::decide::facts::{Data, EtcdProcess, Facts, Live, MemberListError};
use crate::agent::decide::origin::CheckedLists;
use crate::agent::decide::running::removal::EvictionStep;
use crate::agent::decide::running::{
    Defragmentation, JoinFacts, PodRequests, RunningFacts, RunningStep, Withdrawal, decide_running,
};
use crate::agent::membership::leave::awaits_list;
use crate::agent::membership::promotion::{PromotionCheck, View};
use crate::agent::report::reporter::describe_volume;
use crate::agent::volume::record::{MembershipState, Record, RecordState};
use crate::base::member::{
    ClusterId, Config, Eviction, Identity, Listed, MemberId, Role, Task, TaskRequest, TaskResult,
    WaitReason,
};
use crate::base::pb::etcdserverpb::{ResponseHeader, StatusResponse};
use crate::model::run::pause;

/// Number of new entries after which a running member reports its committed index again. The
/// product's agent waits for more of them, but runs of the model are short.
const COMMITTED_MORE: u64 = 50;
/// Number of its own steps for which an agent defragments.
const DEFRAGMENTS: usize = 12;
const DRAIN_TIME: Duration = Duration::from_millis(1);

/// What an agent remembers of its join while etcd runs.
#[derive(Default)]
struct Learner {
    promotion: PromotionCheck,
    promoted: Option<Instant>,
}

impl Agent {
    /// Watches etcd until it ends.
    pub(super) async fn supervise(&mut self, facts: &Facts, mut record: Record) -> Option<Blocker> {
        let mut learner = Learner::default();
        let mut needs_succession_check = facts.controller_view.is_err();
        loop {
            pause().await;
            if needs_succession_check && !self.is_mute() {
                needs_succession_check = false;
                self.learn_of_source();
            }
            if !self.world.borrow().running.contains_key(&self.volume) {
                return Some(Blocker::new(WaitReason::EtcdCrashLooping, "etcd has ended"));
            }
            if self.work_on_volume(facts, EtcdProcess::Running) {
                self.world.borrow_mut().stop(&self.volume);
                return None;
            }

            let log = self.log()?;
            if matches!(record.membership, MembershipState::Bootstrapping { .. }) {
                record.membership =
                    MembershipState::Running { id: log.member, cluster: log.cluster };
                self.write(&record);
            }

            self.first_start = None;
            let mut report = self.report.clone()?;
            let data = Data::Log(Identity::new(log.member, log.cluster));
            let pod = self.world.borrow().sites[self.site].pod(self.ordinal);
            describe_volume(
                &mut report,
                &pod,
                &data,
                &RecordState::Record(Box::new(record.clone())),
                false,
            );

            let length = log.length as u64;
            if report.committed.is_none_or(|committed| length >= committed + COMMITTED_MORE) {
                report.committed = Some(length);
            }

            self.report = Some(report);
            if log.length == 0 {
                self.report_wait(Some(&Blocker::new(
                    WaitReason::CatchingUp,
                    "etcd does not answer yet",
                )))
                .await;
                continue;
            }

            if let ControlFlow::Break(ended) =
                self.decide_and_act(&facts.config, log, &mut learner, &mut record).await
            {
                self.world.borrow_mut().stop(&self.volume);
                return ended;
            }
        }
    }

    /// Takes one step of the table. Breaks if etcd is to stop.
    async fn decide_and_act(
        &mut self,
        config: &Config,
        log: Log,
        learner: &mut Learner,
        record: &mut Record,
    ) -> ControlFlow<Option<Blocker>> {
        let pod = self.own_pod().await.ok();
        let requests = pod.as_ref().map(|pod| self.read_requests(pod));
        let own = self.world.borrow().clusters[&log.cluster].members(log.length);
        let is_learner = own.iter().any(|member| member.id == log.member && member.learner);
        let has_leader = self.world.borrow_mut().leader(log.cluster).is_some();
        let mut observed: Option<Result<CheckedLists<Live>, MemberListError>> = None;
        let mut join = None;

        let departure = loop {
            let members = observed.as_ref().map(|it| it.as_ref().map(|live| live.part(|it| it)));
            let step = decide_running(&RunningFacts {
                config,
                own: log.member,
                is_learner,
                has_leader,
                has_task: false,
                is_outvoted: self.vote.is_lost(),
                requests: requests.as_ref(),
                withdrawal: self.withdrawal,
                now: self.now(),
                members,
                join: join.as_ref(),
            });

            match step {
                RunningStep::ListMembers => observed = Some(self.observe_cluster()),
                RunningStep::CheckJoin => {
                    join = Some(self.check_join(log, learner, observed.as_ref().unwrap()));
                }
                RunningStep::KeepClients => self.set_withdrawal(None),
                RunningStep::Withdraw(stage) => {
                    self.set_withdrawal(Some(stage));
                    return ControlFlow::Continue(());
                }
                RunningStep::Close | RunningStep::Reopen => {
                    self.event(&format!("{step:?}"));
                    self.set_withdrawal((step == RunningStep::Close).then_some(Withdrawal::Closed));
                    return ControlFlow::Break(None);
                }
                RunningStep::Leave(cluster) => {
                    if self.remove(cluster, log.member) {
                        return self.record_departure(log, record).await;
                    }
                    if is_learner {
                        return ControlFlow::Continue(());
                    }
                    break Some(awaits_list());
                }
                RunningStep::Evict(step) => {
                    let request = requests.as_ref().and_then(|it| it.eviction.as_ref()).unwrap();
                    let cluster = members.and_then(Result::ok).map(|live| live.cluster);
                    self.evict(request.member, step, cluster);
                    break None;
                }
                RunningStep::GiveUp(cluster, blocker) => {
                    return self.give_up(log.member, cluster, blocker, record).await;
                }
                RunningStep::Promote => {
                    self.promote(log, learner).await;
                    return ControlFlow::Continue(());
                }
                RunningStep::AwaitPromotion(blocker) => {
                    self.report_wait(Some(&blocker)).await;
                    return ControlFlow::Continue(());
                }
                RunningStep::AwaitDeparture(blocker) => break Some(blocker),
                RunningStep::Serve => break None,
            }
        };

        self.supervise_voter(config, log, pod, departure).await;
        ControlFlow::Continue(())
    }

    fn now(&self) -> Instant {
        self.began + self.world.borrow().now
    }

    fn read_requests(&self, pod: &OwnPod) -> PodRequests {
        let defragments = pod.task_request.as_ref().is_some_and(|request| {
            matches!(request.task, Task::Defragment { .. })
                && self.report.as_ref().unwrap().result_of(&request.request_id).is_none()
        });
        let world = self.world.borrow();
        PodRequests {
            removal: pod.removal_request.as_ref().map(|request| request.member),
            eviction: pod.eviction_request.clone(),
            defragmentation: defragments.then_some(Defragmentation::PausesClients),
            drain_time: if world.upkeep.has_clients { DRAIN_TIME } else { Duration::ZERO },
            is_pod_unready: !world.sites[self.site].pods[&self.ordinal].ready,
        }
    }

    pub(super) fn set_withdrawal(&mut self, withdrawal: Option<Withdrawal>) {
        self.withdrawal = withdrawal;
        if let Some(pod) = self.world.borrow_mut().sites[self.site].pods.get_mut(&self.ordinal) {
            pod.withdrawn = (withdrawal.is_some() || self.vote.is_lost()).then_some(pod.container);
        }
    }

    async fn record_departure(
        &mut self,
        log: Log,
        record: &mut Record,
    ) -> ControlFlow<Option<Blocker>> {
        pause().await;
        record.membership = MembershipState::Left { id: log.member, cluster: log.cluster };
        self.write(record);
        self.set_withdrawal(None);
        ControlFlow::Break(None)
    }

    fn evict(&mut self, member: MemberId, step: EvictionStep, cluster: Option<ClusterId>) {
        if let Some(pod) = self.world.borrow_mut().sites[self.site].pods.get_mut(&self.ordinal) {
            pod.stamp.cluster.rejects_eviction = matches!(step, EvictionStep::Reject(_));
        }
        let waiting = match step {
            EvictionStep::Done => {
                self.check_has_left(member);
                None
            }
            EvictionStep::Wait(message) | EvictionStep::Reject(message) => Some(message),
            EvictionStep::Remove { name } => {
                self.check_is_unwanted(&name);
                self.remove(cluster.unwrap(), member);
                Some(awaits_list().message)
            }
        };
        self.report.as_mut().unwrap().eviction = Some(Eviction { member, waiting });
    }

    fn check_is_unwanted(&self, name: &String) {
        let world = &mut *self.world.borrow_mut();
        let was_dismissed = world.upkeep.replaced.contains(name)
            || world.editing.as_ref().is_some_and(|editing| editing.dismissed.contains(name));
        if world.is_wanted(name) && !was_dismissed {
            world.violation(format!("{name}, which is wanted, is removed"));
        }
    }

    /// A join may stall at any check.
    fn check_join(
        &mut self,
        log: Log,
        learner: &mut Learner,
        observed: &Result<CheckedLists<Live>, MemberListError>,
    ) -> JoinFacts {
        self.report.as_mut().unwrap().role = Some(Role::Learner);
        let is_stalled = observed.is_ok() && self.world.borrow_mut().choices.choose(2) == 1;
        let blocker = match observed {
            Err(error) => Some(Blocker::new(error.why, error.message.clone())),
            Ok(_) if is_stalled => Some(Blocker::new(WaitReason::CatchingUp, "nothing moves")),
            Ok(live) => {
                let committed = self.world.borrow().clusters[&log.cluster].length;
                let view = View {
                    own: log.member,
                    live,
                    learner: &status(log.member, log.length),
                    leader: Some(&status(MemberId(1), committed)),
                    unreached: Vec::new(),
                    rejected: None,
                };
                let blocker = learner.promotion.blocker(&view, self.now());
                blocker.filter(|_| !self.world.borrow().lacks("promotion_gate"))
            }
        };
        JoinFacts { blocker, is_stalled, promoted: learner.promoted }
    }

    async fn promote(&self, log: Log, learner: &mut Learner) {
        let seen = self.world.borrow().now;
        learner.promoted = Some(self.now());
        pause().await;
        let answer = self.world.borrow_mut().promote(log.cluster, log.member, seen);
        self.event(&format!("asks for its promotion: {answer:?}"));
    }

    async fn give_up(
        &self,
        id: MemberId,
        cluster: ClusterId,
        blocker: Blocker,
        record: &mut Record,
    ) -> ControlFlow<Option<Blocker>> {
        self.event("gives its join up");
        record.membership = MembershipState::Rejoining { id, cluster };
        self.write(record);
        pause().await;

        let answer = self.world.borrow_mut().remove(cluster, id, Consent::Given);
        if !matches!(answer, Answer::Rejected("unhealthy cluster")) {
            return ControlFlow::Break(Some(blocker));
        }

        record.membership = MembershipState::Running { id, cluster };
        self.write(record);
        ControlFlow::Continue(())
    }

    /// Carries out a task. The probes don't notice that a member defragments, since that is often
    /// over too soon.
    async fn carry_out(&mut self, log: Log, TaskRequest { request_id, task }: TaskRequest) {
        if task.reports_in_stamp() || self.report.as_ref().unwrap().result_of(&request_id).is_some()
        {
            return;
        }

        self.event(&format!("{task:?} for {request_id}"));
        let is_done = match task {
            Task::Defragment { .. } => {
                self.world.borrow_mut().begin_defragmentation(self.site, self.ordinal);
                for _ in 0..DEFRAGMENTS {
                    pause().await;
                }
                self.world.borrow_mut().end_defragmentation(self.site, self.ordinal, log);
                true
            }
            Task::Lead | Task::Compact { .. } => true,
            Task::Compare { without } => {
                self.world.borrow().voters_agree(log.cluster, Some(without))
            }
            Task::ClearCorruption => self.world.borrow_mut().clear_corruption(log.cluster),
            Task::EnableAuthentication { .. } => {
                panic!("that is the request for an agent of an earlier release")
            }
            Task::SyncUsers { ref revision } => {
                let world = &mut *self.world.borrow_mut();
                let is_wanted = world.sites[self.site]
                    .wanted_users()
                    .is_some_and(|wanted| wanted.revision == *revision);
                world
                    .upkeep
                    .authenticated
                    .extend(is_wanted.then(|| (log.cluster, revision.clone())));
                is_wanted
            }
            Task::DisableAuthentication => {
                self.world.borrow_mut().upkeep.authenticated.remove(&log.cluster);
                true
            }
            Task::EnableDowngrade { .. } | Task::CancelDowngrade => {
                self.world.borrow_mut().check_snapshot("the downgrade");
                let clusters = &mut self.world.borrow_mut().upkeep.downgraded;
                clusters.remove(&log.cluster);
                clusters.extend((task != Task::CancelDowngrade).then_some(log.cluster));
                true
            }
            Task::CompareMembers
            | Task::HashMembers
            | Task::Inspect { .. }
            | Task::Prepare(_)
            | Task::Discard { .. } => {
                panic!("{task:?} is done elsewhere")
            }
        };
        let (kind, message) = (task.kind().to_owned(), "has ended".to_owned());
        self.report.as_mut().unwrap().tasks =
            vec![TaskResult { kind, request_id, message, failed: !is_done, last_entry: None }];
    }

    fn report_security(&self, cluster: ClusterId) {
        let world = &mut *self.world.borrow_mut();
        let site = &world.sites[self.site];
        let Some(pod) = site.pods.get(&self.ordinal).filter(|_| !site.secrets.is_empty()) else {
            return;
        };

        let report = world.security_report(self.site, pod, cluster);
        if report != pod.security {
            world.sites[self.site].change_pod(self.ordinal).unwrap().security = report;
        }
    }

    async fn supervise_voter(
        &mut self,
        config: &Config,
        log: Log,
        pod: Option<OwnPod>,
        departure: Option<Blocker>,
    ) {
        let version = self.world.borrow().cluster_version(log.cluster);
        self.report.as_mut().unwrap().stamp.cluster.cluster_version =
            version.map(|version| version.minor.to_string());
        self.world.borrow_mut().check_security(self.site, log.cluster);
        self.world.borrow_mut().check_minor(self.site, self.ordinal, log.cluster);
        if let Some(pod) = pod {
            if pod.eviction_request.is_none() {
                self.report.as_mut().unwrap().eviction = None;
            }
            self.world.borrow_mut().compare(
                self.site,
                self.ordinal,
                log.cluster,
                pod.task_request.as_ref(),
            );
            if let Some(request) =
                pod.task_request.filter(|request| !request.task.is_about_volume())
            {
                self.carry_out(log, request).await;
            }
        }

        self.report.as_mut().unwrap().alarms =
            self.world.borrow().upkeep.alarms.iter().cloned().collect();
        let leader = self.world.borrow_mut().leader(log.cluster);
        let role = if leader.as_ref() == Some(&self.volume) { Role::Leader } else { Role::Voter };
        let blocker = match self.list_members(log) {
            Ok(live) if live.cluster == log.cluster => {
                self.endpoints.asks_source &= has_other_members(config, &live);
                self.update_outvoted_members(log, &live);
                self.report_hash_check(config, &live);
                self.report.as_mut().unwrap().members =
                    live.members.iter().map(Listed::from).collect();
                self.world.borrow_mut().note_unhealthy(
                    self.site,
                    self.ordinal,
                    &self.report.as_ref().unwrap().members,
                );
                departure
            }
            _ => Some(Blocker::new(WaitReason::Unhealthy, "there is no quorum")),
        };

        self.report.as_mut().unwrap().role = Some(role);
        self.report.as_mut().unwrap().holds_v2 = Some(self.world.borrow().holds_v2());
        self.report_security(log.cluster);
        self.report_wait(blocker.as_ref()).await;
    }
}

fn status(member: MemberId, applied: usize) -> StatusResponse {
    StatusResponse {
        header: Some(ResponseHeader { member_id: member.0, ..Default::default() }),
        leader: 1,
        raft_term: 2,
        raft_applied_index: applied as u64,
        ..Default::default()
    }
}
