//! Runs the agent's loop: observe, decide, take one step, and begin again.
//!
//! `observe` collects the facts for each decision.

mod observe;

use std::io;
use std::time::{Duration, Instant};

use rustix::io::Errno;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use crate::agent::decide::facts::{Data, EtcdProcess, Facts};
use crate::agent::decide::origin::CheckedLists;
use crate::agent::decide::running::removal::decide_eviction;
use crate::agent::decide::{Blocker, Step, decide, note_of_removal, note_of_rollback};
use crate::agent::etcd::observe::Seen;
use crate::agent::membership::{join, leave};
use crate::agent::process::settings::StartMode;
use crate::agent::report::api::OwnPod;
use crate::agent::state::{AfterStep, Decision, FirstStart, Observation, SHORTEST_INTERVAL, pace};
pub(crate) use crate::agent::state::{Agent, Context};
use crate::agent::supervise::member_list;
use crate::agent::volume::record::MembershipState;
use crate::agent::volume::succession::next_move;
use crate::base::member::{Identity, WaitReason};

/// Longest time between two observations while a member waits. Each observation sends requests to
/// the API server and the cluster.
const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// Replaces `POLL_INTERVAL` while a member waits for the controller's permit to bootstrap a
/// cluster. The other pods need little more than this time to form that cluster. A pod that sees
/// its permit only after the controller has recorded the cluster must join as a new member instead.
const PERMIT_POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The permit normally comes within this time. Until then, a member polls at the shortest interval.
const PERMIT_EXPECTED_WITHIN: Duration = Duration::from_secs(15);
/// The report about etcd's exit delays the next start by at most this time.
const EXIT_REPORT_TIMEOUT: Duration = Duration::from_secs(2);

impl Agent {
    /// Runs until `shutdown` is cancelled. etcd has exited when this returns.
    pub(crate) async fn run(mut self, shutdown: CancellationToken) -> io::Result<()> {
        while !shutdown.is_cancelled() {
            let next = Box::pin(self.reconcile(&shutdown))
                .await
                .unwrap_or_else(|error| self.note_volume_error(&error));

            // A member that was withdrawn from its clients stays so only if etcd restarts at once.
            // Every wait ends the withdrawal.
            let wait = match next {
                AfterStep::Now => Duration::ZERO,
                AfterStep::End => break,
                AfterStep::Wait(blocker) => {
                    self.set_withdrawal(None);
                    let waited = self.log_wait(&blocker);
                    let longest = match blocker.why {
                        WaitReason::AwaitingBootstrap if waited < PERMIT_EXPECTED_WITHIN => {
                            SHORTEST_INTERVAL
                        }
                        WaitReason::AwaitingBootstrap => PERMIT_POLL_INTERVAL,
                        _ => POLL_INTERVAL,
                    };
                    self.report_wait(Some(&blocker)).await;
                    pace(waited, longest)
                }
                AfterStep::Restart(blocker, wait) => {
                    self.set_withdrawal(None);
                    self.log_wait(&blocker);
                    let began = Instant::now();
                    let report = self.report_wait_at_once(&blocker);
                    if timeout(wait.max(EXIT_REPORT_TIMEOUT), report).await.is_err() {
                        tracing::warn!("the report can't be written: no answer");
                    }
                    wait.saturating_sub(began.elapsed())
                }
                AfterStep::Pause(blocker, wait) => {
                    self.set_withdrawal(None);
                    self.log_wait(&blocker);
                    self.report_wait(Some(&blocker)).await;
                    wait
                }
            };

            shutdown.run_until_cancelled(sleep(wait)).await;
        }
        Ok(())
    }

    fn note_volume_error(&mut self, error: &io::Error) -> AfterStep {
        if let Some(reporter) = &mut self.reporter {
            reporter.stamp().volume.disk_fails =
                matches!(Errno::from_io_error(error), Some(Errno::IO | Errno::ROFS));
        }
        unusable_volume(error)
    }

    /// Logs what the agent waits for, if that has changed. Returns how long the agent has waited
    /// with this `WaitReason`, whatever the message.
    fn log_wait(&mut self, blocker: &Blocker) -> Duration {
        let before = self.waiting.take();
        if before.as_ref().is_none_or(|(before, _)| before != blocker) {
            tracing::info!(why = %blocker.why, "{}", blocker.message);
        }

        let since = match before {
            Some((before, since)) if before.why == blocker.why => since,
            _ => Instant::now(),
        };
        self.waiting = Some((blocker.clone(), since));
        since.elapsed()
    }

    /// Observes, decides, and takes one step. An error always comes from the volume: the agent
    /// reports the error and tries again.
    async fn reconcile(&mut self, shutdown: &CancellationToken) -> io::Result<AfterStep> {
        let observation = match self.observe().await {
            Ok(observation) => observation,
            Err(blocker) => return Ok(blocker.into()),
        };
        let facts = &observation.facts;
        // The controller's requests are on the pod, and concern only a cluster that it has
        // recorded.
        let has_cluster = facts.controller_view().is_some_and(|view| view.formed.is_some());
        let pod = if has_cluster { self.context.api.own_pod().await.ok() } else { None };

        // An eviction request asks this agent to remove a member from the cluster. If it names the
        // agent's own member, the agent obeys even if etcd has failed since. The exception is an
        // etcd that was only stopped to close its client port: it is started again first.
        let request = pod.as_ref().and_then(OwnPod::eviction_request);
        if let Some(request) = request.filter(|request| request.name == facts.name())
            && !self.is_client_port_closed()
        {
            let step = decide_eviction(request, member_list(&observation.seen));
            self.evict(&facts.config, request, step, observation.seen.as_ref().ok()).await;
        }

        if let Some(next) = self.follow_succession(facts, pod.as_ref()).await? {
            return Ok(next);
        }
        if let Some(next) = self.start_once_more(&observation, shutdown).await? {
            return Ok(next);
        }

        if let Some(record) = note_of_removal(facts, |id| self.context.volume.has_removed(id)) {
            self.context.volume.record().write(&record)?;
            return Ok(AfterStep::Now);
        }

        if let Some(record) = note_of_rollback(&observation.facts) {
            self.context.volume.record().write(&record)?;
        }

        let (row, step) = decide(&observation.facts);
        // On a volume that was restored from a snapshot, another step may replace a start of etcd.
        let decided = match self.check_restored(facts, &step).await {
            Ok(None) => Decision { row, step },
            Ok(Some(replacement)) => Decision { row: "restored", step: replacement },
            Err(blocker) => return Ok(blocker.into()),
        };

        // `log_wait` logs what the agent waits for.
        if self.last_decision.as_ref() != Some(&decided) && !matches!(decided.step, Step::Wait(_)) {
            tracing::info!(row = decided.row, step = ?decided.step, "decided");
        }

        self.last_decision = Some(decided.clone());
        self.act(decided.step, observation, shutdown).await
    }

    /// Takes this member's part in a succession: sets the former cluster's data aside, adopts the
    /// data of the new cluster, or prepares that data. Returns `None` if the decision table is to
    /// choose the next step as usual.
    async fn follow_succession(
        &mut self,
        facts: &Facts,
        pod: Option<&OwnPod>,
    ) -> io::Result<Option<AfterStep>> {
        let recorded = facts.controller_view().and_then(|view| view.formed);
        if let Some(recorded) = recorded {
            let holds_other_cluster =
                facts.cluster_in_volume().is_some_and(|held| held != recorded);
            let former = if holds_other_cluster {
                self.context.api.former_clusters().await
            } else {
                Ok(Vec::new())
            };
            let former = match former {
                Ok(former) => former,
                Err(error) => return Ok(Some(Blocker::from(error).into())),
            };

            let is_prepared = self.context.volume.prepared(recorded).data().exists();
            if let Some(next) = next_move(facts, &former, is_prepared) {
                tracing::info!(?next, cluster = %recorded, "a new cluster has succeeded the former one");
                self.log_end = None;
                self.context.volume.carry_out(next)?;
                return Ok(Some(AfterStep::Now));
            }
        }

        self.probe_other_voters(facts);
        let stays_down = self.work_on_volume(facts, pod, EtcdProcess::Stopped).await;
        if !stays_down {
            return Ok(None);
        }

        let message = "etcd is stopped, since a new cluster begins with its data";
        Ok(Some(AfterStep::Pause(
            Blocker::new(WaitReason::Restoring, message),
            2 * SHORTEST_INTERVAL,
        )))
    }

    async fn act(
        &mut self,
        step: Step,
        observation: Observation,
        shutdown: &CancellationToken,
    ) -> io::Result<AfterStep> {
        let Observation { facts, seen } = observation;
        let seen = seen.ok();
        let is_listed = |own| facts.live().is_some_and(|live| !live.has_removed(own));

        match step {
            // etcd was only stopped to close its client port before the member leaves. Start it
            // again: the cluster may reject the removal, and needs this voter until then.
            Step::Leave(own)
                if self.is_client_port_closed()
                    && is_listed(own)
                    && facts.identity() == Some(own) =>
            {
                self.start(&facts, seen, shutdown).await
            }
            Step::Wait(blocker) => Ok(blocker.into()),
            Step::SetAside => self.set_aside(&facts, seen.as_ref()),
            Step::Forget => self.forget(&facts),
            Step::Start => self.start(&facts, seen, shutdown).await,
            Step::Bootstrap(permit) => self.bootstrap(&facts, permit, shutdown).await,
            Step::StartExisting(id) => {
                self.start_learner(&facts, FirstStart { id, tries: 0 }, shutdown).await
            }
            // `seen` has the member list. The table chooses the following steps only if there is
            // such a list, except for `Leave`.
            Step::RemoveOwn(id) => self.remove_own(&facts, seen, id).await,
            Step::RemoveStray(id) => Ok(join::remove(seen, id).await),
            Step::Leave(own) => self.leave_while_stopped(&facts, seen, own).await,
            Step::Add => self.add(&facts, seen).await,
        }
    }

    /// Makes the volume look new: sets any data aside, and deletes the record.
    fn forget(&self, facts: &Facts) -> io::Result<AfterStep> {
        if facts.data != Data::None {
            self.context.volume.set_aside()?;
        }
        self.context.volume.record().forget()?;
        Ok(AfterStep::Now)
    }

    async fn start(
        &mut self,
        facts: &Facts,
        seen: Option<CheckedLists<Seen>>,
        shutdown: &CancellationToken,
    ) -> io::Result<AfterStep> {
        let Some(identity) = facts.identity() else { return Ok(AfterStep::Now) };
        // A learner whose etcd keeps exiting removes itself, to join again with a fresh copy.
        if let Some(member) = facts.id_in_log()
            && self.abandon_failing_copy(facts, member)
        {
            return self.remove_own(facts, seen, member).await;
        }
        let record = facts.next_record(MembershipState::running(identity));
        self.run_etcd(facts, record, &StartMode::Again, shutdown).await
    }

    /// Removes this member from the cluster while this pod's etcd doesn't run.
    async fn leave_while_stopped(
        &mut self,
        facts: &Facts,
        seen: Option<CheckedLists<Seen>>,
        own: Identity,
    ) -> io::Result<AfterStep> {
        let Some(seen) = seen else {
            let blocker = match &facts.cluster {
                Err(error) => Blocker::new(error.why, format!("is to leave; {}", error.message)),
                Ok(_) => Blocker::new(WaitReason::Unreachable, "is to leave; "),
            };
            return Ok(blocker.into());
        };

        match leave::remove_if_listed(&seen, own).await {
            Ok(leave::Removal::Confirmed) => {}
            Ok(leave::Removal::AwaitsList) => return Ok(leave::awaits_list().into()),
            Err(blocker) => return Ok(blocker.into()),
        }

        if let Some(record) = facts.record_of_departure(own) {
            self.context.volume.record().write(&record)?;
        }
        Ok(AfterStep::Now)
    }
}

/// Explains a failed file operation on the volume. etcd isn't running at this point, so the agent
/// loses nothing by waiting.
fn unusable_volume(error: &io::Error) -> AfterStep {
    let (why, remedy) = match error.kind() {
        io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => {
            (WaitReason::Space, "enlarge the volume with spec.storageCapacity")
        }
        _ => (WaitReason::Configuration, "check the node's log and the storage"),
    };
    Blocker::new(why, format!("the volume can't be used: {error}; {remedy}")).into()
}
