//! Promotes a learner once `membership::promotion` allows it, and gives up a join that makes no progress.

use std::io;
use std::time::Instant;

use super::{PROMOTION, REACHED_WITHIN, RESOLVED_WITHIN, Run};
use crate::agent::decide::Blocked;
use crate::agent::decide::facts::{Facts, Live};
use crate::agent::etcd::observe::Seen;
use crate::agent::membership::join::Removal;
use crate::agent::membership::promotion::{View, blocker_of_data, not_reached};
use crate::agent::membership::stall::Stage;
use crate::agent::state::{Agent, BUSY_INTERVAL, Outcome, pace};
use crate::etcd_client::Kind;
use crate::member::comparison::{Comparison, Verdict};
use crate::member::{MemberId, Role, WaitReason};
use crate::pb::etcdserverpb::StatusResponse;

impl Agent {
    /// Promotes a learner as soon as it may vote, or removes it if its join has failed.
    pub(super) async fn supervise_learner(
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
        let blocked = match &cluster {
            Ok(seen) => self.promote(facts, run, status, seen).await,
            Err(unseen) => Some(Blocked::new(unseen.why, unseen.message.clone())),
        };
        let stage = if cluster.is_err() || run.comparer.is_running() {
            Stage::Excused
        } else {
            stage(blocked.as_ref(), self.context.volume.received(), status.raft_applied_index)
        };
        if let Some(id) = failed_join(run, stage)
            && let Ok(seen) = &cluster
            && let Some(blocked) = &blocked
            && self.give_up(&mut run.record, id, seen).await? == Removal::Presumed
        {
            return Ok(Outcome::Failed(explain_failed_join(blocked, id)));
        }
        self.report_wait(blocked.as_ref()).await;
        Ok(Outcome::Again(pace(run.started.elapsed(), BUSY_INTERVAL)))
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

    /// Reports an etcd that doesn't answer yet. A learner may still be receiving its snapshot.
    pub(super) async fn supervise_starting(
        &mut self,
        facts: &Facts,
        run: &mut Run,
        fault: &str,
    ) -> io::Result<Outcome> {
        let blocked = explain_no_answer(facts, run, fault);
        let stage = Stage::Behind { received: self.context.volume.received(), applied: 0 };
        if let Some(id) = failed_join(run, stage)
            && let Ok(seen) = self.observer.observe().await
            && self.give_up(&mut run.record, id, &seen).await? == Removal::Presumed
        {
            return Ok(Outcome::Failed(explain_failed_join(&blocked, id)));
        }
        if let Some(reporter) = &mut self.reporter {
            reporter.role(None);
        }
        self.report_wait(Some(&blocked)).await;
        Ok(Outcome::Again(pace(run.started.elapsed(), BUSY_INTERVAL)))
    }
}

/// Explains why a started etcd doesn't answer yet: by what etcd itself logs, or by the voters that don't reach it.
fn explain_no_answer(facts: &Facts, run: &Run, fault: &str) -> Blocked {
    if let Some((why, message)) = run.child.complaint() {
        return Blocked::new(why, message);
    }
    if let Some(host) = run.child.unresolved()
        && run.started.elapsed() > RESOLVED_WITHIN
    {
        let message =
            format!("etcd can't resolve its peer {host}: if that pod runs, look at the cluster's DNS");
        return Blocked::new(WaitReason::Unreachable, message);
    }
    let late = run.join.is_some() && run.started.elapsed() > REACHED_WITHIN;
    let voters = facts.live().into_iter().flat_map(Live::voters);
    let unreached = if late { run.child.unreached(voters) } else { Vec::new() };
    let message = format!("etcd has been started, and does not answer yet: {fault}");
    match not_reached(&unreached, run.child.rejected().as_deref()) {
        Some(blocked) => Blocked::new(blocked.why, format!("{message}; {}", blocked.message)),
        None => Blocked::new(WaitReason::CatchingUp, message + run.child.network_hint()),
    }
}

/// Returns the member's id if this check shows that its join has failed. While a promotion may still take effect, the
/// member may be a voter already, so the agent doesn't give it up.
fn failed_join(run: &mut Run, stage: Stage) -> Option<MemberId> {
    let may_vote = run.promoted.is_some_and(|asked| asked.elapsed() < PROMOTION);
    let stage = if may_vote { Stage::Excused } else { stage };
    let join = run.join.as_mut()?;
    join.stall.has_failed(stage, Instant::now()).then_some(join.id)
}

/// Returns how far a learner's join is, given what it waits for while the cluster answers.
const fn stage(blocked: Option<&Blocked>, received: u64, applied: u64) -> Stage {
    match blocked {
        Some(Blocked { why: WaitReason::CatchingUp, .. }) => Stage::Behind { received, applied },
        Some(Blocked { why: WaitReason::Unreachable | WaitReason::Certificate, .. }) => Stage::Unreached,
        Some(_) | None => Stage::Excused,
    }
}

fn explain_failed_join(blocked: &Blocked, id: MemberId) -> Blocked {
    let message = format!("{}: nothing moved any more; it took itself out as member {id}", blocked.message);
    Blocked::new(blocked.why, message)
}
