//! Supervises etcd while it runs: reports its role, promotes it, removes it on request, and handles its exit.
//!
//! | file | what is in it |
//! |---|---|
//! | `check` | one check of etcd, up to where its role matters |
//! | `learner` | promotes a learner, or gives up its join |
//! | `voter` | checks and reports a voter |
//! | `requests` | removes and compares members at the controller's request |
//! | `usage` | what the report says about the WAL, the database and resources |
//! | `exit` | stops etcd, and handles its exit |

mod check;
mod exit;
mod learner;
mod requests;
mod usage;
mod voter;

use std::io;
use std::time::{Duration, Instant};

use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

pub(super) use self::usage::Applied;
use crate::agent::background::Running;
use crate::agent::copy::CopyWatch;
use crate::agent::decide::Blocked;
use crate::agent::decide::facts::Facts;
use crate::agent::etcd::tls::Authorities;
use crate::agent::logins::LoginCheck;
use crate::agent::membership::comparison::Comparer;
use crate::agent::membership::handshake::Handshakes;
use crate::agent::membership::promotion::PromotionCheck;
use crate::agent::membership::stall::Stall;
use crate::agent::process::child::Child;
use crate::agent::report::meter::Meter;
use crate::agent::state::{Agent, BUSY_INTERVAL, Next, Outcome};
use crate::agent::volume::record::Record;
use crate::agent::volume::v2_store::Watched;
use crate::member::MemberId;

/// Time between two checks of a settled voter.
const SETTLED_INTERVAL: Duration = Duration::from_secs(10);
/// Time limit for etcd's own shutdown, within the pod's 60 s together with the handover and the drain time.
const GRACE: Duration = Duration::from_secs(18);
/// How long a requested promotion may still take effect, whatever etcd answered. This is longer than etcd itself waits
/// for a decision.
pub const PROMOTION: Duration = Duration::from_secs(30);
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
    /// `None` if the member has joined already.
    pub(super) join: Option<Join>,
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

/// The join of a member that was a learner when etcd started.
pub(super) struct Join {
    pub(super) id: MemberId,
    pub(super) stall: Stall,
    /// `None` once the member may vote.
    pub(super) copy: Option<CopyWatch>,
    /// When the copy's progress was last reported.
    pub(super) reported_at: Option<Instant>,
}

impl Run {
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
    pub(super) async fn supervise(
        &mut self,
        facts: &Facts,
        mut run: Run,
        stop: &CancellationToken,
    ) -> io::Result<Next> {
        let mut wait = Duration::ZERO;
        loop {
            let mut finished = None;
            let quota_alarm = run.copy().map(|copy| copy.alarm.clone()).unwrap_or_default();
            tokio::select! {
                ended = run.child.ended() => return Ok(self.handle_exit(facts, &run, ended)),
                () = stop.cancelled() => return self.stop(facts, run).await.map(|()| Next::End),
                () = quota_alarm.cancelled() => return self.withdraw_learner(run).await,
                (request, done) = Running::end(&mut run.task) => finished = Some((request, done)),
                () = self.wait_for_next_check(wait) => {}
            }

            let closed = run.child.output_closed();
            let exit = async {
                closed.await;
                sleep(BUSY_INTERVAL).await;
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
                () = quota_alarm.cancelled() => continue,
            };

            // If only the record can't be written, etcd keeps running.
            let outcome = outcome.unwrap_or_else(|error| {
                tracing::warn!(%error, "the volume's record can't be written");
                Outcome::Again(BUSY_INTERVAL)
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

        if wait < SETTLED_INTERVAL {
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
}
