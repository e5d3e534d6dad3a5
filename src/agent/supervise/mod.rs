//! Supervises a running etcd: reports the member's role, promotes a learner, removes members on
//! request, and handles etcd's exit.

mod check;
mod exit;
mod learner;
mod requests;
mod steps;
mod usage;
mod vote;
mod voter;

use std::io;
use std::time::{Duration, Instant};

use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

pub(super) use self::steps::member_list;
pub(super) use self::usage::AppliedIndex;
use crate::agent::background::RunningTask;
use crate::agent::copy::CopyWatch;
use crate::agent::decide::Blocker;
use crate::agent::decide::facts::Facts;
use crate::agent::etcd::tls::Authorities;
use crate::agent::logins::LoginCheck;
use crate::agent::membership::comparison::Comparer;
use crate::agent::membership::handshake::Handshakes;
use crate::agent::membership::progress_deadline::ProgressDeadline;
use crate::agent::membership::promotion::PromotionCheck;
use crate::agent::process::child::Child;
use crate::agent::report::meter::Meter;
use crate::agent::state::{AfterStep, Agent, BUSY_INTERVAL, CheckOutcome};
use crate::agent::volume::record::Record;
use crate::agent::volume::v2_store::V2RequestCache;
use crate::base::member::MemberId;

/// Time between two checks of a settled voter: one that is healthy and has nothing in progress.
const SETTLED_INTERVAL: Duration = Duration::from_secs(10);
/// How long a voter stays at `BUSY_INTERVAL` after a comparison or a member's removal, to notice a
/// migration's next request soon. The controller sends that once all voters have reported, which
/// takes up to `SETTLED_INTERVAL`.
const BUSY_AFTER_MIGRATION_STEP: Duration = SETTLED_INTERVAL.saturating_mul(2);
/// Time limit for etcd's own shutdown, within the pod's 60 s together with the handover and the
/// drain time.
const SHUTDOWN_GRACE: Duration = Duration::from_secs(18);
/// The agent reports the voters that haven't connected to a joining member within this time.
const REACHED_WITHIN: Duration = Duration::from_secs(5);
/// DNS may remember for this long that a new pod's name didn't exist.
const RESOLVED_WITHIN: Duration = Duration::from_secs(40);
/// How a voter's report begins if there is no member list.
const NO_QUORUM: &str = "there is no quorum";

/// One run of etcd, from start to exit.
pub(super) struct EtcdRun {
    pub(super) child: Child,
    pub(super) promotion: PromotionCheck,
    /// Compares the members' keys before a promotion, or on the controller's request.
    pub(super) comparer: Comparer,
    /// Compares the voters after the alarm `CORRUPT`, next to any requested comparison.
    pub(super) vote_comparer: Comparer,
    pub(super) record: Record,
    /// The CAs that etcd has read at its start.
    pub(super) authorities: Authorities,
    pub(super) started: Instant,
    /// `None` if the member has joined already.
    pub(super) join: Option<PendingJoin>,
    /// When the agent last requested the member's promotion.
    pub(super) promoted: Option<Instant>,
    /// How far etcd has applied the WAL.
    pub(super) applied: AppliedIndex,
    /// Whether the WAL holds requests of the v2 API.
    pub(super) v2: V2RequestCache,
    pub(super) meter: Meter,
    /// The task that runs in the background.
    pub(super) task: Option<RunningTask>,
    /// Whether etcd was started while the API server didn't answer, and the agent has yet to check
    /// that no succession has replaced the member's cluster.
    pub(super) needs_succession_check: bool,
    /// Whether the spec is known to have the replicas and TLS settings that etcd's member list
    /// needs.
    pub(super) has_fitting_list: bool,
    /// Whether the member still has no leader after the time that an election takes.
    pub(super) is_without_quorum: bool,
    /// When the voter last compared the members, or saw that one had left.
    pub(super) last_migration_step_at: Option<Instant>,
    pub(super) handshakes: Handshakes,
    pub(super) logins: LoginCheck,
}

/// The join of a member that was a learner when etcd started.
pub(super) struct PendingJoin {
    pub(super) id: MemberId,
    pub(super) deadline: ProgressDeadline,
    /// Watches the transfer of the leader's snapshot. `None` once the promotion was requested, or
    /// the member is a voter.
    pub(super) copy: Option<CopyWatch>,
    /// When the copy's progress was last reported.
    pub(super) reported_at: Option<Instant>,
}

impl EtcdRun {
    fn copy(&self) -> Option<&CopyWatch> {
        self.join.as_ref()?.copy.as_ref()
    }

    fn end_copy(&mut self) {
        if let Some(join) = &mut self.join {
            join.copy = None;
        }
    }
}

impl Agent {
    /// Checks etcd again and again, until it exits or must be stopped.
    pub(super) async fn supervise(
        &mut self,
        facts: &Facts,
        mut run: EtcdRun,
        stop: &CancellationToken,
    ) -> io::Result<AfterStep> {
        let mut wait = Duration::ZERO;
        loop {
            let mut finished = None;
            // Is cancelled if a learner's snapshot would fill the leader's quota. Without a
            // snapshot transfer, the default token never is.
            let quota_alarm = run.copy().map_or_default(|copy| copy.alarm.clone());
            tokio::select! {
                ended = run.child.ended() => return Ok(self.handle_exit(&run, ended)),
                () = stop.cancelled() => {
                    return self.stop(facts, run).await.map(|()| AfterStep::End);
                }
                () = quota_alarm.cancelled() => return self.withdraw_learner(run).await,
                (request, done) = RunningTask::end(&mut run.task) => finished = Some((request, done)),
                () = self.wait_for_next_check(wait) => {}
            }

            // The check borrows `run`, so etcd's exit shows here only by its closed output.
            let output_closed = run.child.output_closed();
            let exit = async {
                output_closed.await;
                sleep(BUSY_INTERVAL).await;
            };
            let check = async {
                if let Some((request, done)) = finished {
                    self.end_task(facts, request, done).await;
                }
                self.supervise_once(facts, &mut run).await
            };

            // A check that waits for an answer must delay neither the shutdown nor the next start.
            // `continue` abandons the check, and the first `select!` then handles the event.
            let outcome = tokio::select! {
                outcome = check => outcome,
                () = stop.cancelled() => continue,
                () = exit => continue,
                () = quota_alarm.cancelled() => continue,
            };

            // A check fails only if the volume's record can't be written. etcd keeps running then.
            let outcome = outcome.unwrap_or_else(|error| {
                tracing::warn!(%error, "the volume's record can't be written");
                CheckOutcome::Again(BUSY_INTERVAL)
            });
            wait = match outcome {
                CheckOutcome::Again(wait) => wait,
                CheckOutcome::Stop => {
                    run.child.stop(SHUTDOWN_GRACE).await?;
                    return Ok(AfterStep::Now);
                }
                CheckOutcome::Failed(blocker) => {
                    run.child.stop(SHUTDOWN_GRACE).await?;
                    let wait = self.backoff.failed();
                    let message =
                        format!("{}, and joins again in {} s", blocker.message, wait.as_secs());
                    let blocker = Blocker::new(blocker.why, message);
                    self.report_wait_at_once(&blocker).await;
                    return Ok(AfterStep::Pause(blocker, wait));
                }
            };
        }
    }

    /// Waits before the next check. Returns early if a settled voter stops serving.
    async fn wait_for_next_check(&self, wait: Duration) {
        const SERVING_CHECK_INTERVAL: Duration = Duration::from_secs(2);

        let is_settled = wait >= SETTLED_INTERVAL;
        if !is_settled {
            return sleep(wait).await;
        }

        let until = Instant::now() + wait;
        while Instant::now() < until {
            sleep(SERVING_CHECK_INTERVAL).await;
            if self.context.local.serves().await.is_err() {
                return;
            }
        }
    }
}
