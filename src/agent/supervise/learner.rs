//! Finds out how far a learner's join is, and promotes or removes the learner.
//!
//! A learner first receives the leader's snapshot, which is called the *copy* here, and then
//! catches up with the WAL. A learner that stops making progress is removed, and joins again.

use std::io;
use std::time::{Duration, Instant};

use tokio::time::sleep;

use super::steps::{ClusterView, member_list};
use super::{EtcdRun, REACHED_WITHIN, RESOLVED_WITHIN};
use crate::agent::copy::{self, CopyWatch};
use crate::agent::decide::Blocker;
use crate::agent::decide::facts::{Facts, Live};
use crate::agent::decide::origin::CheckedLists;
use crate::agent::decide::running::{
    JoinFacts, PodRequests, RunningFacts, RunningStep, decide_running,
};
use crate::agent::etcd::observe::Seen;
use crate::agent::membership::comparison::ComparedMembers;
use crate::agent::membership::leave;
use crate::agent::membership::progress_deadline::Stage;
use crate::agent::membership::promotion::{View, blocker_of_data, not_reached};
use crate::agent::report::api::OwnPod;
use crate::agent::state::{AfterStep, Agent, BUSY_INTERVAL, CheckOutcome, pace};
use crate::agent::volume::record::MembershipState;
use crate::backup::data_dir::database::position;
use crate::base::member::comparison::{Comparison, Verdict};
use crate::base::member::{ClusterId, Listed, MemberId, Role, Volume, WaitReason};
use crate::base::pb::etcdserverpb::StatusResponse;
use crate::etcd_client::Kind;

/// A learner keeps up if the learner reaches the leader's applied index within this time.
const KEEPS_UP_WITHIN: Duration = Duration::from_millis(300);
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// Time between two reports of a copy's progress.
const PROGRESS_REPORT_INTERVAL: Duration = Duration::from_secs(5);

impl Agent {
    /// Reports the progress of a learner whose etcd answers. Returns what blocks its promotion, and
    /// whether its join has stalled.
    pub(super) async fn check_join(
        &mut self,
        facts: &Facts,
        run: &mut EtcdRun,
        own: MemberId,
        status: &StatusResponse,
        observed: &ClusterView,
    ) -> JoinFacts {
        if let Some(reporter) = &mut self.reporter {
            reporter.set_role(Some(Role::Learner));
            reporter.progress(status, observed.as_ref().ok().and_then(|seen| seen.reference()));
        }

        let blocker = match observed {
            Ok(seen) => self.blocker_of_promotion(facts, run, own, status, seen).await,
            Err(error) => Some(Blocker::new(error.why, error.message.clone())),
        };

        // `Excused` resets the deadline for progress: these waits aren't the learner's fault.
        let is_ready_for_promotion = run.promotion.is_met() && run.promoted.is_none();
        let stage = if observed.is_err() || run.comparer.is_running() || is_ready_for_promotion {
            Stage::Excused
        } else {
            join_stage(blocker.as_ref(), self.context.volume.received(), status.raft_applied_index)
        };
        join_facts(run, blocker, stage)
    }

    /// Returns why the promotion must wait.
    async fn blocker_of_promotion(
        &mut self,
        facts: &Facts,
        run: &mut EtcdRun,
        own: MemberId,
        status: &StatusResponse,
        seen: &CheckedLists<Seen>,
    ) -> Option<Blocker> {
        let voters = seen.live.voters().filter(|voter| voter.healthy_for.is_some());
        let leader = read_leader_status(seen).await;
        let learner =
            self.await_index(leader.as_ref().map_or(0, |leader| leader.raft_applied_index)).await;
        let view = View {
            own,
            live: &seen.live,
            learner: learner.as_ref().unwrap_or(status),
            leader: leader.as_ref(),
            unreached: run.child.unreached(voters),
            rejected: run.child.rejected(),
        };

        let mut blocker = run.promotion.blocker(&view, Instant::now());
        // Only a learner that joins a source must have its keys compared. A later learner replaces
        // a lost member or scales the cluster out.
        if facts.config.source.is_some() {
            let comparison = self.compare_with_source(facts, run, own, seen).await;
            blocker =
                blocker.or_else(|| blocker_of_data(comparison.as_ref(), run.comparer.percent()));
        }

        blocker
    }

    /// Requests the learner's promotion. The next check shows the result, as reported by etcd.
    pub(super) async fn promote(
        &mut self,
        run: &mut EtcdRun,
        own: MemberId,
        seen: &CheckedLists<Seen>,
    ) -> Option<Blocker> {
        run.promoted = Some(Instant::now());
        run.end_copy();
        match self.observer.promote(seen, own).await {
            Ok(()) => {
                tracing::info!(member = %own, "promoted");
                None
            }
            Err(error) if error.is(Kind::Promoted) => None,
            Err(error) => Some(Blocker::new(error.why(), error.to_string())),
        }
    }

    /// Reports a learner, which is checked again soon.
    pub(super) async fn await_promotion(
        &mut self,
        run: &mut EtcdRun,
        blocker: Option<&Blocker>,
    ) -> CheckOutcome {
        self.report_join(run, blocker).await;
        CheckOutcome::Again(pace(run.started.elapsed(), BUSY_INTERVAL))
    }

    /// Removes a learner whose join has failed. If the cluster rejects the removal, the learner
    /// keeps running. A removal without an answer may have succeeded, and counts as done.
    pub(super) async fn give_up_join(
        &mut self,
        run: &mut EtcdRun,
        id: MemberId,
        cluster: ClusterId,
        seen: &CheckedLists<Seen>,
        blocker: &Blocker,
    ) -> io::Result<CheckOutcome> {
        run.record.membership = MembershipState::Rejoining { id, cluster };
        self.context.volume.record().write(&run.record)?;

        match seen.remove(id).await {
            Err(error) if !matches!(error.class(), Kind::NotFound | Kind::Unknown) => {
                tracing::warn!(member = %id, fault = %error, "can't be taken out");
                run.record.membership = MembershipState::Running { id, cluster };
                self.context.volume.record().write(&run.record)?;
                Ok(self.await_promotion(run, Some(blocker)).await)
            }
            Ok(()) | Err(_) => Ok(CheckOutcome::Failed(explain_failed_join(blocker, id))),
        }
    }

    /// Returns the learner's status once the learner has applied this index, or after a short time.
    async fn await_index(&self, index: u64) -> Option<StatusResponse> {
        let deadline = Instant::now() + KEEPS_UP_WITHIN;
        loop {
            let status = self.context.local.status().await?.ok()?;
            if status.raft_applied_index >= index || Instant::now() >= deadline {
                return Some(status);
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Reports the progress of a snapshot that is being received, and otherwise what the join waits
    /// for.
    async fn report_join(&mut self, run: &mut EtcdRun, blocker: Option<&Blocker>) {
        let Some(progress) = run.copy().and_then(CopyWatch::describe) else {
            return self.report_wait(blocker).await;
        };
        let Some(join) = &mut run.join else { return };
        let Some(reporter) = &mut self.reporter else { return };
        if join.reported_at.is_some_and(|at| at.elapsed() < PROGRESS_REPORT_INTERVAL) {
            return;
        }

        join.reported_at = Some(Instant::now());
        reporter.set_waiting(Some(&Blocker::new(WaitReason::CatchingUp, progress)));
        if let Err(error) = reporter.write_at_once().await {
            tracing::warn!(fault = %error, "the report can't be written");
        }
    }

    /// Aborts a copy that would fill the leader's quota, by stopping etcd. A request to remove the
    /// learner could hang on the link that the snapshot fills, so the next decision sends that.
    pub(super) async fn withdraw_learner(&mut self, mut run: EtcdRun) -> io::Result<AfterStep> {
        let quota_blocker = run.copy().and_then(CopyWatch::quota_blocker).unwrap_or_default();
        run.child.stop(Duration::ZERO).await?;

        if let Some(reporter) = &mut self.reporter {
            reporter.stamp().cluster.quota_blocker = Some(quota_blocker);
        }
        self.first_start = None;
        if let MembershipState::Running { id, cluster } = run.record.membership {
            run.record.membership = MembershipState::Rejoining { id, cluster };
            self.context.volume.record().write(&run.record)?;
        }

        let blocker = copy::explain_quota_blocker(quota_blocker);
        self.report_wait_at_once(&blocker).await;
        Ok(blocker.into())
    }

    /// Returns the largest group of members that another pod of this Etcd has found to have the
    /// same keys as its own member. That member comes first, since a comparison reads only the
    /// first.
    async fn find_members_known_equal(
        &self,
        facts: &Facts,
        seen: &CheckedLists<Seen>,
    ) -> Option<Vec<MemberId>> {
        let siblings = self.context.api.siblings(&facts.config, facts.ordinal).await.ok()?;
        let proofs = siblings.into_iter().filter_map(|(sibling, stamp)| {
            let Some(Volume::Data { member, .. }) = sibling.volume else { return None };
            // Keys can be read only from a member that answers at a client URL.
            if !seen.statuses.contains_key(&member) {
                return None;
            }
            let comparison = stamp
                .keys
                .comparison
                .filter(|comparison| comparison.verdict != Verdict::Different)?;
            let mut group = comparison.group_of(&[member])?.clone();
            group.sort_by_key(|id| *id != member);
            Some(group)
        });
        proofs.max_by_key(Vec::len)
    }

    /// Compares a learner that has caught up with the healthy voters. Returns the latest result.
    async fn compare_with_source(
        &mut self,
        facts: &Facts,
        run: &mut EtcdRun,
        own: MemberId,
        seen: &CheckedLists<Seen>,
    ) -> Option<Comparison> {
        run.comparer.note_members(&seen.live.members.iter().map(Listed::from).collect::<Vec<_>>());
        let comparison = run.comparer.result(None);
        if run.promotion.is_met() && run.comparer.is_due() {
            let healthy = seen.live.voters().filter(|voter| voter.healthy_for.is_some());
            let members = healthy.map(|voter| voter.id).chain([own]).collect();
            let proved = self.find_members_known_equal(facts, seen).await.unwrap_or_default();
            run.comparer
                .begin(ComparedMembers { proved, ..self.members_to_compare(seen, members) });
        }

        if let Some(reporter) = &mut self.reporter
            && comparison
                .as_ref()
                .is_some_and(|comparison| comparison.verdict != Verdict::Undecided)
        {
            reporter.stamp().keys.comparison.clone_from(&comparison);
        }
        comparison
    }

    /// Reports an etcd that doesn't answer yet. A learner may still be receiving its snapshot.
    pub(super) async fn supervise_starting(
        &mut self,
        facts: &Facts,
        run: &mut EtcdRun,
        pod: Option<&OwnPod>,
        error: &str,
    ) -> io::Result<CheckOutcome> {
        let awaits_backlog = run.copy().is_some_and(CopyWatch::awaits_backlog);
        let mut blocker = explain_no_answer(facts, run, error);
        if awaits_backlog && blocker.why == WaitReason::CatchingUp {
            let message = "applies the writes since its snapshot. If that lasts, the link is too \
                           slow for them";
            blocker = Blocker::new(WaitReason::CatchingUp, message);
        }

        // After a long copy, etcd answers only after applying all writes since the snapshot. So
        // read the progress from its files.
        let applied =
            position(&self.context.volume.database()).map_or(0, |position| position.index);
        let received = self.context.volume.received();
        let stage =
            if awaits_backlog { Stage::Excused } else { Stage::Behind { received, applied } };
        let join = join_facts(run, Some(blocker.clone()), stage);
        if let Some(reporter) = &mut self.reporter {
            reporter.set_role(None);
        }

        // A learner that never answers must still be able to give up or leave. Ask the decision
        // table with the few facts that need no status, and follow only those two steps.
        let removal = pod.and_then(OwnPod::removal_request).map(|request| request.member);
        if let Some(own) = run.join.as_ref().map(|join| join.id)
            && (join.is_stalled || removal == Some(own))
        {
            let observed = self.observe_cluster().await;
            let step = decide_running(&RunningFacts {
                config: &facts.config,
                own,
                is_learner: true,
                has_leader: false,
                has_task: false,
                is_outvoted: false,
                requests: Some(&PodRequests { removal, ..PodRequests::default() }),
                withdrawal: None,
                now: Instant::now(),
                members: Some(member_list(&observed)),
                join: Some(&join),
            });
            match (step, &observed) {
                (RunningStep::GiveUp(cluster, _), Ok(seen)) => {
                    return self.give_up_join(run, own, cluster, seen, &blocker).await;
                }
                (RunningStep::Leave(cluster), Ok(seen)) if seen.live.is_learner(own) => {
                    match leave::remove(seen, own).await {
                        Ok(()) => return self.record_departure(facts, run, own, cluster),
                        Err(refused) => blocker = refused,
                    }
                }
                _ => {}
            }
        }
        Ok(self.await_promotion(run, Some(&blocker)).await)
    }
}

/// Returns the leader's status, or else that of the most advanced voter. The applied index is read
/// again, since `seen` may be several timeouts old.
async fn read_leader_status(seen: &CheckedLists<Seen>) -> Option<StatusResponse> {
    let mut reference = seen.reference()?.clone();
    let fresh = seen.endpoints.first()?.status().await.ok()?;
    reference.raft_applied_index = reference.raft_applied_index.max(fresh.raft_applied_index);
    Some(reference)
}

/// Explains why a started etcd doesn't answer yet: by what etcd itself logs, or by the voters that
/// have no connection.
fn explain_no_answer(facts: &Facts, run: &EtcdRun, error: &str) -> Blocker {
    if let Some((why, message)) = run.child.complaint() {
        return Blocker::new(why, message);
    }
    if let Some(host) = run.child.unresolved()
        && run.started.elapsed() > RESOLVED_WITHIN
    {
        let message = format!(
            "etcd can't resolve its peer {host}: if that pod runs, check the cluster's DNS"
        );
        return Blocker::new(WaitReason::Unreachable, message);
    }

    let expects_connections = run.join.is_some() && run.started.elapsed() > REACHED_WITHIN;
    let voters = facts.live().into_iter().flat_map(Live::voters);
    let unreached = if expects_connections { run.child.unreached(voters) } else { Vec::new() };
    let message = format!("etcd has been started, and does not answer yet: {error}");

    match not_reached(&unreached, run.child.rejected().as_deref()) {
        Some(blocker) => Blocker::new(blocker.why, format!("{message}; {}", blocker.message)),
        None => Blocker::new(WaitReason::CatchingUp, message + run.child.network_hint()),
    }
}

/// Records the stage of a join, and returns what the table needs to know of it.
fn join_facts(run: &mut EtcdRun, blocker: Option<Blocker>, stage: Stage) -> JoinFacts {
    let is_stalled =
        run.join.as_mut().is_some_and(|join| join.deadline.has_failed(stage, Instant::now()));
    JoinFacts { blocker, is_stalled, promoted: run.promoted }
}

/// Returns how far a learner's join is, given what the learner waits for while the cluster answers.
const fn join_stage(blocker: Option<&Blocker>, received: u64, applied: u64) -> Stage {
    match blocker {
        Some(Blocker { why: WaitReason::CatchingUp, .. }) => Stage::Behind { received, applied },
        Some(Blocker { why: WaitReason::Unreachable | WaitReason::Certificate, .. }) => {
            Stage::Unreached
        }
        Some(_) | None => Stage::Excused,
    }
}

fn explain_failed_join(blocker: &Blocker, id: MemberId) -> Blocker {
    let message = format!("{}: it made no progress, and removed its member {id}", blocker.message);
    Blocker::new(blocker.why, message)
}
