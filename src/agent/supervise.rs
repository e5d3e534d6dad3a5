//! Supervises etcd while it runs: reports its role, promotes it, removes it on request, and handles its exit.

use std::io;
use std::time::{Duration, Instant};

use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use crate::agent::background::Running;
use crate::agent::decide::Blocked;
use crate::agent::decide::facts::{Data, Facts, Live};
use crate::agent::etcd::observe::Seen;
use crate::agent::etcd::peer;
use crate::agent::etcd::tls::Authorities;
use crate::agent::logins::LoginCheck;
use crate::agent::membership::comparison::{Comparer, Subject};
use crate::agent::membership::handshake::{Handshakes, find_unreached};
use crate::agent::membership::leave;
use crate::agent::membership::preflight::room_to_join;
use crate::agent::membership::promotion::{PromotionCheck, View, blocker_of_data, not_reached};
use crate::agent::membership::stall::{Stage, Stall};
use crate::agent::process::child::{Child, Ended};
use crate::agent::report::api::OwnPod;
use crate::agent::report::meter::Meter;
use crate::agent::report::reporter::Reporter;
use crate::agent::state::{Agent, BUSY, Next, Outcome, pace};
use crate::agent::volume::record::{MembershipState, Record, RecordState};
use crate::agent::volume::v2_store::Watched;
use crate::etcd_client::{Fault, Kind, List};
use crate::member::comparison::{Comparison, Verdict};
use crate::member::{
    Action, Authentication, Config, Eviction, EvictionRequest, MemberId, Role, Scheme, WaitReason,
};
use crate::pb::etcdserverpb::StatusResponse;

/// Time between two checks of a settled voter.
const SETTLED: Duration = Duration::from_secs(10);
/// A new cluster is open to all clients until its authentication is enabled, which normally happens this soon after its start.
const ENABLED_WITHIN: Duration = Duration::from_secs(15);
/// An etcd that has run for this long has started successfully.
const STARTED_WELL: Duration = Duration::from_mins(1);
/// Time limit for etcd's own shutdown, within the pod's 60 s together with the handover and the drain time.
const GRACE: Duration = Duration::from_secs(18);
/// Number of exits in a row after which the agent explains how to replace data that etcd reports as damaged.
const ENDS_MAX: u32 = 2;
/// Time limit for reporting, after etcd's exit, where its log ends.
const LAST_REPORT: Duration = Duration::from_secs(3);
/// How long a requested promotion may still take effect, whatever etcd answered. This is longer than etcd itself waits
/// for a decision.
pub const PROMOTION: Duration = Duration::from_secs(30);
/// Time after which an applied entry is on the disk, too.
const WRITTEN: Duration = Duration::from_secs(10);
/// If voters don't reach a joiner within this time, the agent reports them.
const REACHED_WITHIN: Duration = Duration::from_secs(5);
/// DNS may remember for this long that a new pod's name didn't exist.
const RESOLVED_WITHIN: Duration = Duration::from_secs(40);
/// How a voter's report begins if it gets no member list.
const NO_QUORUM: &str = "there is no quorum";

/// One run of etcd, from its start to its exit.
pub(super) struct Run {
    pub(super) child: Child,
    pub(super) promotion: PromotionCheck,
    pub(super) comparer: Comparer,
    pub(super) record: Record,
    pub(super) authorities: Authorities,
    pub(super) started: Instant,
    /// Id and progress of the member that joins. `None` if the member has joined already.
    pub(super) joins: Option<(MemberId, Stall)>,
    /// When the agent last requested the member's promotion.
    pub(super) promoted: Option<Instant>,
    /// How far etcd has applied the log.
    pub(super) applied: Applied,
    /// Whether the log holds requests of the v2 API.
    pub(super) v2: Watched,
    pub(super) meter: Meter,
    /// The task that runs in the background.
    pub(super) task: Option<Running>,
    /// Whether the API server has yet to confirm that its cluster is the present one.
    pub(super) is_unconfirmed: bool,
    /// Whether its own member list is known to fit the spec.
    pub(super) has_fitting_list: bool,
    /// Whether it has waited in vain for an election.
    pub(super) is_without_quorum: bool,
    pub(super) handshakes: Handshakes,
    pub(super) logins: LoginCheck,
}

/// How far a running etcd has applied the log. etcd may apply an entry a moment before it is on its own disk, so only
/// an index that was observed some time ago counts.
#[derive(Debug, Default)]
pub(super) struct Applied {
    written: Option<u64>,
    seen: Option<(u64, Instant)>,
}

impl Applied {
    fn note(&mut self, index: u64, now: Instant) -> Option<u64> {
        if let Some((before, since)) = self.seen
            && now.duration_since(since) >= WRITTEN
        {
            self.written = Some(before);
            self.seen = None;
        }
        self.seen.get_or_insert((index, now));
        self.written
    }
}

impl Agent {
    pub(super) async fn supervise(
        &mut self,
        facts: &Facts,
        mut run: Run,
        stop: &CancellationToken,
    ) -> io::Result<Next> {
        let mut wait = Duration::ZERO;
        loop {
            let mut finished = None;
            tokio::select! {
                ended = run.child.ended() => return Ok(self.ended(facts, &run, ended)),
                () = stop.cancelled() => return self.stop(facts, run).await.map(|()| Next::End),
                (request, done) = Running::end(&mut run.task) => finished = Some((request, done)),
                () = self.wait_for_next_check(wait) => {}
            }
            let closed = run.child.output_closed();
            let exit = async {
                closed.await;
                sleep(BUSY).await;
            };
            let check = async {
                if let Some((request, done)) = finished {
                    self.end_task(facts, request, done).await;
                }
                self.supervise_once(facts, &mut run).await
            };
            // A check that waits for an answer must delay neither the shutdown nor the next start.
            let outcome = tokio::select! {
                outcome = check => outcome,
                () = stop.cancelled() => continue,
                () = exit => continue,
            };
            // If only the record can't be written, etcd keeps running.
            let outcome = outcome.unwrap_or_else(|error| {
                tracing::warn!(%error, "the volume's record can't be written");
                Outcome::Again(BUSY)
            });
            wait = match outcome {
                Outcome::Again(wait) => wait,
                Outcome::Stop => {
                    run.child.stop(GRACE).await?;
                    return Ok(Next::Now);
                }
                Outcome::Failed(blocked) => {
                    run.child.stop(GRACE).await?;
                    let wait = self.backoff.failed();
                    let message = format!("{}, and joins again in {} s", blocked.message, wait.as_secs());
                    let blocked = Blocked::new(blocked.why, message);
                    self.report_wait_at_once(&blocked).await;
                    return Ok(Next::Pause(blocked, wait));
                }
            };
        }
    }

    /// Waits before the next check. For a settled voter, returns early if it stops serving.
    async fn wait_for_next_check(&self, wait: Duration) {
        const BETWEEN_CHECKS: Duration = Duration::from_secs(2);
        if wait < SETTLED {
            return sleep(wait).await;
        }
        let until = Instant::now() + wait;
        while Instant::now() < until {
            sleep(BETWEEN_CHECKS).await;
            if self.context.local.serves().await.is_err() {
                return;
            }
        }
    }

    fn ended(&mut self, facts: &Facts, run: &Run, Ended { why, message }: Ended) -> Next {
        if run.started.elapsed() >= STARTED_WELL {
            self.backoff.succeeded();
            self.ends = 0;
        }
        let wait = self.backoff.failed();
        self.ends += 1;
        // Advise replacing the data only if etcd itself reports it as damaged. A joiner copies it again by itself.
        let is_damaged = why == WaitReason::DataLost && self.ends >= ENDS_MAX && run.joins.is_none();
        let remedy = if is_damaged && matches!(facts.data, Data::Log { .. }) {
            format!(
                ". While the other members have a quorum, delete the PVC of pod {} and the pod: the member joins again",
                facts.pod()
            )
        } else {
            String::new()
        };
        let message = format!("{message}; it is started again in {} s{remedy}", wait.as_secs());
        Next::Restart(Blocked::new(why, message), wait)
    }

    /// Checks a running etcd once.
    async fn supervise_once(&mut self, facts: &Facts, run: &mut Run) -> io::Result<Outcome> {
        if let Some(task) = run.task.as_ref().map(Running::kind)
            && self.context.local.serves().await.is_err()
        {
            let message = format!("etcd doesn't answer while it is at work on the task {task}");
            self.report_wait(Some(&Blocked::new(WaitReason::Unhealthy, message))).await;
            return Ok(Outcome::Again(BUSY));
        }
        // If the API server doesn't answer, there is no request to carry out.
        let (pod, status) = tokio::join!(self.context.api.own_pod(), self.context.local.status());
        let pod = pod.ok();
        if self.work_on_volume(facts, pod.as_ref(), true).await
            || pod.is_some() && self.is_succeeded(run).await
        {
            return Ok(Outcome::Stop);
        }
        // This must follow the request: an etcd that answers has written its log.
        self.record_ids(&mut run.record)?;
        if self.report_certificates(facts, &run.authorities) {
            return Ok(Outcome::Stop);
        }
        let has_leader = match &status {
            Some(Ok(status)) => status.leader != 0,
            Some(Err(fault)) if fault.kind == Kind::Authentication => {
                self.context.local.serves().await.is_ok()
            }
            _ => false,
        };
        run.is_without_quorum &= !has_leader;
        if !has_leader && let Some(outcome) = self.check_own_list(facts, run).await? {
            return Ok(outcome);
        }
        let status = match status {
            Some(Ok(status)) => status,
            Some(Err(fault)) if fault.kind == Kind::Authentication => {
                return Ok(self.supervise_without_user().await);
            }
            Some(Err(fault)) => return self.supervise_starting(facts, run, &fault.to_string()).await,
            None => return Ok(Outcome::Again(BUSY)),
        };
        let committed = run.applied.note(status.raft_applied_index, Instant::now());
        if let Some(reporter) = &mut self.reporter {
            let report = reporter.report();
            report.committed = committed;
            report.quota_used = quota_used(status.db_size.unsigned_abs(), facts.config.etcd.quota_bytes);
        }
        if let Some(pod) = pod.as_ref().filter(|_| run.task.is_none() && !status.is_learner)
            && let Some(outcome) = self.withdraw(facts, pod, &status).await
        {
            return Ok(outcome);
        }
        if self.leave_on_request(facts, &mut run.record, &status, pod.as_ref()).await? {
            self.set_withdrawal(None);
            return Ok(Outcome::Stop);
        }
        if status.is_learner {
            return self.supervise_learner(facts, run, &status).await;
        }
        self.report_v2(&mut run.v2).await;
        self.report_usage(&mut run.meter, &status).await;
        let evicts = self.evict_on_request(facts, pod.as_ref()).await;
        if let Some(pod) = &pod {
            self.compare_on_request(&mut run.comparer, pod).await;
        }
        if let Some(request) = pod.as_ref().and_then(OwnPod::action_request).filter(|_| run.task.is_none()) {
            run.task = self.begin_task(facts, request, &status).await;
            if run.task.is_some() {
                return Ok(Outcome::Again(BUSY));
            }
        }
        let outcome = self.supervise_voter(facts, run, &status).await?;
        let is_busy = evicts
            || run.comparer.is_running()
            || self.withdrawal.is_some()
            || run.task.is_some()
            || self.volume_task.is_running();
        Ok(match outcome {
            Outcome::Again(_) if self.awaits_authentication() && run.started.elapsed() < ENABLED_WITHIN => {
                Outcome::Again(BUSY / 4)
            }
            _ if is_busy => Outcome::Again(BUSY),
            outcome => outcome,
        })
    }

    /// Compares the member list of an etcd that has no leader with its listener, and with the spec.
    async fn check_own_list(&mut self, facts: &Facts, run: &mut Run) -> io::Result<Option<Outcome>> {
        let is_switching = facts.config.endpoints.peer_scheme != self.peer_scheme;
        if is_switching
            && run.started.elapsed() > REACHED_WITHIN
            && self.has_registered_peer_scheme(facts, run.record.membership.cluster()).await
        {
            return self.restart_with_peer_scheme(&mut run.record, self.peer_scheme).map(Some);
        }
        // Otherwise the list has fitted when etcd started, and a question would only delay the requests that recover the cluster.
        let is_unproved =
            facts.live().is_none() && !run.has_fitting_list && run.started.elapsed() > REACHED_WITHIN;
        if !is_switching && !is_unproved {
            return Ok(None);
        }
        let url = facts.config.peer_urls(facts.ordinal).swap_remove(0);
        let Ok(own) = peer::ask(&self.context.mounted, &url).await else { return Ok(None) };
        if let Some(scheme) = self.missed_scheme(facts, &own.members) {
            return self.restart_with_peer_scheme(&mut run.record, scheme).map(Some);
        }
        let config =
            self.context.api.config().await.map_or_else(|_| facts.config.clone(), |(config, _)| config);
        let Some(why) = self.missing_in_spec(&config, &own.members) else {
            run.has_fitting_list = true;
            return Ok(None);
        };
        self.report_wait(Some(&Blocked::new(WaitReason::Unhealthy, format!("{NO_QUORUM}: {why}")))).await;
        Ok(Some(Outcome::Again(BUSY)))
    }

    /// Whether etcd was started without the API server, as a member of a cluster that another one has succeeded.
    async fn is_succeeded(&mut self, run: &mut Run) -> bool {
        let Some(cluster) = run.record.membership.cluster().filter(|_| run.is_unconfirmed) else {
            return false;
        };
        let former = self.context.api.former_clusters().await;
        let config = self.context.api.config().await;
        run.is_unconfirmed = former.is_err() || config.is_err();
        if let Ok((config, _)) = config {
            self.want_peer_scheme(&config);
        }
        former.is_ok_and(|former| former.contains(&cluster))
    }

    /// Records the ids of a newly formed cluster and its member, as soon as there is a log that holds them.
    fn record_ids(&mut self, record: &mut Record) -> io::Result<()> {
        let data = self.context.volume.observe();
        if let (MembershipState::Bootstrapping { .. }, Data::Log { member, cluster }) =
            (&record.membership, &data)
        {
            record.membership = MembershipState::Running { id: *member, cluster: *cluster };
            self.context.volume.record().write(record)?;
        }
        // Once there was a log, a missing log means lost data.
        self.first_start = self.first_start.take().filter(|_| !matches!(data, Data::Log { .. }));
        if let Some(reporter) = &mut self.reporter {
            let noted = RecordState::Record(Box::new(record.clone()));
            reporter.volume(&self.context.pod, &data, &noted, self.first_start.is_some());
        }
        Ok(())
    }

    /// Reports whether the log holds requests of the v2 API. Only for voters, since a voter has received the whole log.
    async fn report_v2(&mut self, watched: &mut Watched) {
        let (Ok(binary), volume) = (&self.context.binary, &self.context.volume) else { return };
        watched.observe(binary.release, volume).await;
        if let Some(reporter) = &mut self.reporter {
            reporter.report().holds_v2 = watched.holds();
        }
    }

    async fn report_usage(&mut self, meter: &mut Meter, status: &StatusResponse) {
        let Some(usage) = self.reporter.as_mut().map(Reporter::usage) else { return };
        (usage.database_bytes, usage.in_use_bytes) =
            (status.db_size.unsigned_abs(), status.db_size_in_use.unsigned_abs());
        let needed = room_to_join(usage.database_bytes);
        usage.lacks_room = self.context.volume.free().is_ok_and(|free| free < needed);
        if status.leader != 0
            && meter.is_due(Instant::now())
            && let Ok(metrics) = self.context.local.metrics().await
        {
            meter.note(&metrics, Instant::now(), usage);
        }
    }

    async fn supervise_starting(&mut self, facts: &Facts, run: &mut Run, fault: &str) -> io::Result<Outcome> {
        let blocked = explain_no_answer(facts, run, fault);
        let stage = Stage::Behind { received: self.context.volume.received(), applied: 0 };
        if let Some(id) = failed_join(run, stage)
            && let Ok(seen) = self.observer.observe().await
            && self.give_up(&mut run.record, id, &seen).await?
        {
            return Ok(Outcome::Failed(failed(&blocked, id)));
        }
        if let Some(reporter) = &mut self.reporter {
            reporter.role(None);
        }
        self.report_wait(Some(&blocked)).await;
        Ok(Outcome::Again(pace(run.started.elapsed(), BUSY)))
    }

    async fn supervise_voter(
        &mut self,
        facts: &Facts,
        run: &mut Run,
        status: &StatusResponse,
    ) -> io::Result<Outcome> {
        let own = MemberId(status.header.as_ref().map_or(0, |header| header.member_id));
        let role = if status.leader == own.0 { Role::Leader } else { Role::Voter };
        if let Some(reporter) = &mut self.reporter {
            reporter.stamp().term = (role == Role::Leader).then_some(status.raft_term);
        }
        // The first check waits for an election. Later ones would only delay the requests that recover the cluster.
        if status.leader == 0 && run.is_without_quorum {
            let blocked = Blocked::new(WaitReason::Unhealthy, format!("{NO_QUORUM}: it knows no leader"));
            self.report_wait(Some(&blocked)).await;
            return Ok(Outcome::Again(BUSY / 2));
        }
        let endpoint = match self.context.local.endpoint() {
            Some(Ok(endpoint)) => endpoint,
            Some(Err(fault)) => return Ok(self.report_voter(role, Err(fault)).await),
            None => return Ok(Outcome::Again(BUSY)),
        };
        let list = match endpoint.list(status.version.parse().ok()).await {
            Ok(list) => Ok(list),
            // The member list may require a user even if the status doesn't.
            Err(fault) if fault.kind == Kind::Authentication => self.context.local.list_without_user().await,
            Err(fault) => Err(fault),
        };
        run.is_without_quorum = list.is_err();
        let mut awaits_handshake = false;
        if let Ok(list) = &list {
            self.check_authentication(&endpoint, &mut run.logins).await;
            match self.register_peer_scheme(facts, own, &endpoint, list).await {
                Ok(false) => {}
                Ok(true) => {
                    if role == Role::Leader {
                        self.hand_over(own, &facts.config).await;
                    }
                    return self.restart_with_peer_scheme(&mut run.record, self.peer_scheme);
                }
                Err(fault) => {
                    let message =
                        format!("its peer URL can't get the scheme {}: {fault}", self.peer_scheme.name());
                    self.report_wait(Some(&Blocked::new(fault.why(), message))).await;
                    return Ok(Outcome::Again(BUSY));
                }
            }
            if let (Ok(alarms), Some(reporter)) = (endpoint.alarms().await, &mut self.reporter) {
                reporter.report().alarms = alarms;
            }
            if let (Scheme::Https, Some(reporter)) = (self.peer_scheme, &mut self.reporter) {
                reporter.security().handshake =
                    run.handshakes.check(&self.context.mounted, &run.child, own, list).await;
                awaits_handshake =
                    reporter.security().handshake.is_some() && run.started.elapsed() < RESOLVED_WITHIN;
            }
        }
        let outcome = self.report_voter(role, list).await;
        Ok(if awaits_handshake { Outcome::Again(BUSY) } else { outcome })
    }

    /// Records the scheme that the member is registered with now, for a start without a member list.
    fn restart_with_peer_scheme(&self, record: &mut Record, scheme: Scheme) -> io::Result<Outcome> {
        if let Some(config) = &mut record.config {
            config.set_peer_scheme(scheme);
        }
        self.context.volume.record().write(record).map(|()| Outcome::Stop)
    }

    /// Checks an etcd that requires a user, which the agent doesn't have. What etcd answers without one is enough to
    /// serve and to report.
    async fn supervise_without_user(&mut self) -> Outcome {
        self.report_authentication(Some(Authentication::Denied));
        match self.context.local.role_without_user().await {
            Ok(Role::Learner) => {
                let blocked = Blocked::new(
                    WaitReason::Authentication,
                    "it can't be promoted while the cluster demands a user: name root's password in spec.etcd.authSecretRef",
                );
                if let Some(reporter) = &mut self.reporter {
                    reporter.role(Some(Role::Learner));
                }
                self.report_wait(Some(&blocked)).await;
                Outcome::Again(BUSY)
            }
            Ok(role) => {
                let list = self.context.local.list_without_user().await;
                self.report_voter(role, list).await
            }
            Err(fault) => {
                let message = format!("etcd demands a user, and doesn't tell how it is without one: {fault}");
                self.report_wait(Some(&Blocked::new(WaitReason::Authentication, message))).await;
                Outcome::Again(BUSY)
            }
        }
    }

    /// Reports a voter with the members of its cluster, or with the reason why there is no member list.
    async fn report_voter(&mut self, role: Role, list: Result<List, Fault>) -> Outcome {
        let Some(reporter) = &mut self.reporter else { return Outcome::Again(BUSY) };
        reporter.role(Some(role));
        let blocked = match list {
            Ok(list) => {
                let (unhealthy, unreached) = tokio::join!(
                    self.observer.unhealthy(&self.context.local, &list),
                    find_unreached(&self.context.mounted, &list, reporter.report().id),
                );
                reporter.listed(&list.members, &unhealthy);
                reporter.set_unreached(unreached.difference(&unhealthy).copied());
                None
            }
            Err(fault) => Some(Blocked::new(WaitReason::Unhealthy, format!("{NO_QUORUM}: {fault}"))),
        };
        self.report_wait(blocked.as_ref()).await;
        Outcome::Again(if blocked.is_some() { BUSY } else { SETTLED })
    }

    async fn supervise_learner(
        &mut self,
        facts: &Facts,
        run: &mut Run,
        status: &StatusResponse,
    ) -> io::Result<Outcome> {
        let cluster = self.observer.observe().await;
        if let Some(reporter) = &mut self.reporter {
            reporter.role(Some(Role::Learner));
            reporter.progress(status, cluster.as_ref().ok().and_then(Seen::reference));
        }
        let (blocked, stage) = match &cluster {
            Ok(seen) => {
                let blocked = self.promote(facts, run, status, seen).await;
                let stage = if run.comparer.is_running() {
                    Stage::Excused
                } else {
                    stage(blocked.as_ref(), self.context.volume.received(), status.raft_applied_index)
                };
                (blocked, stage)
            }
            Err(unseen) => (Some(Blocked::new(unseen.why, unseen.message.clone())), Stage::Excused),
        };
        if let (Some(id), Ok(seen), Some(blocked)) = (failed_join(run, stage), &cluster, &blocked)
            && self.give_up(&mut run.record, id, seen).await?
        {
            return Ok(Outcome::Failed(failed(blocked, id)));
        }
        self.report_wait(blocked.as_ref()).await;
        Ok(Outcome::Again(pace(run.started.elapsed(), BUSY)))
    }

    /// Promotes the learner, or returns why it can't be promoted yet. The next check shows the result, as etcd itself
    /// reports it.
    async fn promote(
        &mut self,
        facts: &Facts,
        run: &mut Run,
        status: &StatusResponse,
        seen: &Seen,
    ) -> Option<Blocked> {
        let own = MemberId(status.header.as_ref()?.member_id);
        let voters = seen.live.voters().filter(|voter| voter.healthy_for.is_some());
        let view = View {
            own,
            live: &seen.live,
            learner: status,
            leader: seen.reference(),
            unreached: run.child.unreached(voters),
            rejected: run.child.rejected(),
        };
        let mut blocked = run.promotion.blocker(&view, Instant::now());
        // After the join, a learner is a repair or a further member, and waits for no comparison.
        if facts.config.source.is_some() {
            let comparison = self.compare_with_source(run, own, seen);
            blocked = blocked.or_else(|| blocker_of_data(comparison.as_ref()));
        }
        if blocked.is_some() {
            return blocked;
        }
        run.promoted = Some(Instant::now());
        match self.observer.promote(seen, own).await {
            Ok(()) => {
                tracing::info!(member = %own, "promoted");
                None
            }
            Err(fault) if fault.kind == Kind::Promoted => None,
            Err(fault) => Some(Blocked::new(fault.why(), fault.to_string())),
        }
    }

    /// Compares a learner that has caught up with the healthy voters. Returns the latest result.
    fn compare_with_source(&mut self, run: &mut Run, own: MemberId, seen: &Seen) -> Option<Comparison> {
        let comparison = run.comparer.result(None);
        if run.promotion.is_met() && run.comparer.is_due() {
            let healthy = seen.live.voters().filter(|voter| voter.healthy_for.is_some());
            let members = healthy.map(|voter| voter.id).chain([own]).collect();
            run.comparer.begin(self.subject(seen, members));
        }
        if let Some(reporter) = &mut self.reporter
            && comparison.as_ref().is_some_and(|comparison| comparison.verdict != Verdict::Undecided)
        {
            reporter.stamp().comparison.clone_from(&comparison);
        }
        comparison
    }

    /// Compares all voters for as long as the controller requests it. The result is reported only for that long.
    async fn compare_on_request(&mut self, comparer: &mut Comparer, pod: &OwnPod) {
        let request = pod.action_request().filter(|request| request.task == Action::CompareMembers);
        let comparison = comparer.result(request.map(|request| request.occasion.as_str()));
        let Some(reporter) = &mut self.reporter else { return };
        if request.is_none() {
            reporter.stamp().comparison.take_if(|reported| reported.occasion.is_some());
            return;
        }
        reporter.stamp().comparison = comparison;
        comparer.note_members(&reporter.report().members);
        if comparer.is_due()
            && let Ok(seen) = self.observer.observe().await
        {
            comparer.begin(self.subject(&seen, seen.live.voters().map(|voter| voter.id).collect()));
        }
    }

    fn subject(&self, seen: &Seen, members: Vec<MemberId>) -> Subject {
        let mut endpoints = seen.endpoints.clone();
        endpoints.extend(self.context.local.endpoint().and_then(Result::ok));
        Subject { members, endpoints, mounted: self.context.mounted.clone() }
    }

    /// Removes the member if the controller has requested it. Returns whether the member has left the cluster.
    async fn leave_on_request(
        &mut self,
        facts: &Facts,
        record: &mut Record,
        status: &StatusResponse,
        pod: Option<&OwnPod>,
    ) -> io::Result<bool> {
        let Some(own) = status.header.as_ref().map(|header| MemberId(header.member_id)) else {
            return Ok(false);
        };
        if pod.and_then(OwnPod::removal_request).is_none_or(|request| request.member != own) {
            return Ok(false);
        }
        let seen = match self.observer.observe().await {
            Ok(seen) => seen,
            Err(unseen) => {
                self.report_wait(Some(&Blocked::new(unseen.why, format!("is to leave; {}", unseen.message))))
                    .await;
                return Ok(false);
            }
        };
        if status.leader == own.0 {
            self.hand_over(own, &facts.config).await;
        }
        match leave::out(&seen, own).await {
            Ok(()) => {
                record.membership = MembershipState::Left { id: own, cluster: seen.live.cluster };
                self.context.volume.record().write(record)?;
                tracing::info!(member = %own, etcd = %facts.config.owner.name, "left the cluster");
                Ok(true)
            }
            Err(blocked) => {
                self.report_wait(Some(&blocked)).await;
                Ok(false)
            }
        }
    }

    /// Removes another member if the controller has requested it, and reports how far that is. Returns whether it is still
    /// to be removed.
    pub(super) async fn evict_on_request(&mut self, facts: &Facts, pod: Option<&OwnPod>) -> bool {
        let Some(pod) = pod else { return false };
        let eviction = match pod.eviction_request() {
            None => None,
            Some(request) => {
                let waiting = self.evict(&facts.config, request).await.err();
                Some(Eviction { member: request.member, waiting })
            }
        };
        let waits = eviction.as_ref().is_some_and(|eviction| eviction.waiting.is_some());
        if let Some(reporter) = &mut self.reporter {
            reporter.report().eviction = eviction;
        }
        waits
    }

    /// Removes another member while the others keep quorum. Returns `Ok` once the member list no longer has it.
    async fn evict(&mut self, config: &Config, request: &EvictionRequest) -> Result<(), String> {
        let seen = self.observer.observe().await.map_err(|unseen| unseen.message)?;
        let Some(member) = leave::evicted(&seen.live, request)? else { return Ok(()) };
        if seen.leader() == Some(member.id)
            && let Some(transferee) = leave::transferee(&seen.live, member.id, config)
            && let Err(fault) = self.observer.move_leader(&seen, member.id, transferee).await
        {
            tracing::warn!(%fault, leader = member.title(), "is removed while it leads: writes wait for an election");
        }
        leave::out(&seen, member.id).await.map_err(|blocked| format!("{} {}", member.name, blocked.message))
    }

    async fn stop(&mut self, facts: &Facts, mut run: Run) -> io::Result<()> {
        let status = self.context.local.status().await;
        if let Some(Ok(status)) = status {
            let own = status.header.as_ref().map_or(0, |header| header.member_id);
            if own != 0 && status.leader == own {
                self.hand_over(MemberId(own), &facts.config).await;
            }
            self.drain(&status).await;
        }
        tracing::info!(member = %facts.name(), "stops etcd");
        run.child.stop(GRACE).await?;
        self.report_end().await;
        Ok(())
    }

    /// Reports where the log ends before the pod is gone. A volume that holds less at the next start was rolled back.
    async fn report_end(&mut self) {
        let Some(end) = self.context.volume.log_end() else { return };
        let Some(reporter) = &mut self.reporter else { return };
        reporter.report().committed = Some(end.committed);
        reporter.role(None);
        match timeout(LAST_REPORT, reporter.write_at_once()).await {
            Ok(Ok(())) => {}
            Ok(Err(fault)) => tracing::warn!(%fault, "can't report how far the log goes"),
            Err(_) => tracing::warn!("can't report how far the log goes: no answer"),
        }
    }
}

/// Returns how much of the quota a database uses, as it is reported: so that the report rarely changes.
fn quota_used(database: u64, quota: u64) -> Option<u8> {
    const FROM: u64 = 80;
    const STEP: u64 = 5;
    let percent = database.saturating_mul(100).checked_div(quota)?.min(100);
    u8::try_from(percent / STEP * STEP).ok().filter(|_| percent >= FROM)
}

/// Explains why a started etcd doesn't answer yet: by what etcd itself logs, or by the voters that don't reach it.
fn explain_no_answer(facts: &Facts, run: &Run, fault: &str) -> Blocked {
    if let Some((why, message)) = run.child.complaint() {
        return Blocked::new(why, message);
    }
    if let Some(host) = run.child.unresolved().filter(|_| run.started.elapsed() > RESOLVED_WITHIN) {
        let message =
            format!("etcd can't resolve its peer {host}: if that pod runs, look at the cluster's DNS");
        return Blocked::new(WaitReason::Unreachable, message);
    }
    let late = run.joins.is_some() && run.started.elapsed() > REACHED_WITHIN;
    let voters = facts.live().into_iter().flat_map(Live::voters);
    let unreached = if late { run.child.unreached(voters) } else { Vec::new() };
    let message = format!("etcd has been started, and does not answer yet: {fault}");
    match not_reached(&unreached, run.child.rejected().as_deref()) {
        Some(blocked) => Blocked::new(blocked.why, format!("{message}; {}", blocked.message)),
        None => Blocked::new(WaitReason::CatchingUp, message),
    }
}

/// Returns the member's id if this check shows that its join has failed. While a promotion may still take effect, the
/// member may be a voter already, so the agent doesn't give it up.
fn failed_join(run: &mut Run, stage: Stage) -> Option<MemberId> {
    let may_vote = run.promoted.is_some_and(|asked| asked.elapsed() < PROMOTION);
    let stage = if may_vote { Stage::Excused } else { stage };
    let (id, stall) = run.joins.as_mut()?;
    stall.has_failed(stage, Instant::now()).then_some(*id)
}

/// Returns how far a learner's join is, given what it waits for while the cluster answers.
const fn stage(blocked: Option<&Blocked>, received: u64, applied: u64) -> Stage {
    match blocked {
        Some(Blocked { why: WaitReason::CatchingUp, .. }) => Stage::Behind { received, applied },
        Some(Blocked { why: WaitReason::Unreachable | WaitReason::Certificate, .. }) => Stage::Unreached,
        Some(_) | None => Stage::Excused,
    }
}

fn failed(blocked: &Blocked, id: MemberId) -> Blocked {
    let message = format!("{}: nothing moved any more; it took itself out as member {id}", blocked.message);
    Blocked::new(blocked.why, message)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quota_is_reported_from_80_percent_in_steps() {
        let of = |database| quota_used(database, 1000);
        assert_eq!([799, 800, 849, 850, 2000].map(of), [None, Some(80), Some(80), Some(85), Some(100)]);
        assert_eq!(quota_used(1, 0), None);
    }

    #[test]
    fn applied_index_counts_once_it_is_written() {
        let (mut applied, start) = (Applied::default(), Instant::now());
        assert_eq!(applied.note(5, start), None);
        assert_eq!(applied.note(900, start + WRITTEN / 2), None);
        assert_eq!(applied.note(950, start + WRITTEN), Some(5));
        assert_eq!(applied.note(999, start + WRITTEN * 3 / 2), Some(5));
        assert_eq!(applied.note(999, start + WRITTEN * 2), Some(950));
    }
}
