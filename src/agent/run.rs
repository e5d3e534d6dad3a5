//! Runs the agent: it observes, decides, takes one step, and begins again.

use std::fs::TryLockError;
use std::io;
use std::time::{Duration, Instant};

use rustix::io::Errno;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use crate::member::{Config, MemberId, Scheme, Starts, WaitReason};

use crate::agent::decide::facts::{ControllerView, Data, Facts};
use crate::agent::decide::{Blocked, Step, decide, note_of_rollback};
use crate::agent::etcd::observe::Seen;
use crate::agent::etcd::source::explained;
use crate::agent::membership::{join, leave, reach};
use crate::agent::process::settings::StartMode;
use crate::agent::report::api::{ApiFault, OwnPod};
use crate::agent::report::reporter::Reporter;
pub use crate::agent::state::{Agent, Context};
use crate::agent::state::{FirstStart, Next, Observation, SOONEST, pace};
use crate::agent::volume::access::Denied;
use crate::agent::volume::record::{MembershipState, RecordState};
use crate::agent::volume::succession::{held, next_move};

/// Longest time between two observations while a member waits. Each one sends requests to the API server and the
/// cluster.
const BETWEEN_LOOKS: Duration = Duration::from_secs(2);
/// The same while a member waits for its bootstrap permit. The pods that have seen their permit elect a leader in
/// little more than this time. If the cluster is recorded before a pod sees its permit, a new member replaces that
/// pod's.
const BEFORE_THE_WORD: Duration = Duration::from_secs(1);
/// The permit normally comes within this time. Until then, a member looks for it as often as it may.
const PERMIT_EXPECTED: Duration = Duration::from_secs(15);
/// The report about etcd's exit delays the next start by at most this time.
const REPORT_OF_EXIT: Duration = Duration::from_secs(2);

impl Agent {
    /// Runs until `shutdown` is cancelled. etcd has exited when this returns.
    pub async fn run(mut self, shutdown: CancellationToken) -> io::Result<()> {
        while !shutdown.is_cancelled() {
            let next = Box::pin(self.reconcile(&shutdown))
                .await
                .unwrap_or_else(|error| self.note_volume_error(&error));
            let (blocked, wait) = match next {
                Next::Now => (None, Duration::ZERO),
                Next::End => break,
                Next::Wait(blocked) => {
                    self.set_withdrawal(None);
                    let waited = self.log_wait(&blocked);
                    let longest = match blocked.why {
                        WaitReason::AwaitingBootstrap if waited < PERMIT_EXPECTED => SOONEST,
                        WaitReason::AwaitingBootstrap => BEFORE_THE_WORD,
                        _ => BETWEEN_LOOKS,
                    };
                    (Some(blocked), pace(waited, longest))
                }
                Next::Restart(blocked, wait) => {
                    self.set_withdrawal(None);
                    self.log_wait(&blocked);
                    let began = Instant::now();
                    if timeout(wait.max(REPORT_OF_EXIT), self.report_wait(Some(&blocked))).await.is_err() {
                        tracing::warn!("the report can't be written: no answer");
                    }
                    (None, wait.saturating_sub(began.elapsed()))
                }
                Next::Pause(blocked, wait) => {
                    self.set_withdrawal(None);
                    self.log_wait(&blocked);
                    (Some(blocked), wait)
                }
            };
            if let Some(blocked) = blocked {
                self.report_wait(Some(&blocked)).await;
            }
            shutdown.run_until_cancelled(sleep(wait)).await;
        }
        Ok(())
    }

    fn note_volume_error(&mut self, error: &io::Error) -> Next {
        if let Some(reporter) = &mut self.reporter {
            reporter.stamp().disk_fails =
                matches!(Errno::from_io_error(error), Some(Errno::IO | Errno::ROFS));
        }
        unusable_volume(error)
    }

    /// Logs what the agent waits for, if that has changed. Returns how long it has waited for a reason of this kind.
    fn log_wait(&mut self, blocked: &Blocked) -> Duration {
        let before = self.waiting.take();
        if before.as_ref().is_none_or(|(before, _)| before != blocked) {
            tracing::info!(why = ?blocked.why, "{}", blocked.message);
        }
        let since = before
            .filter(|(before, _)| before.why == blocked.why)
            .map_or_else(Instant::now, |(_, since)| since);
        self.waiting = Some((blocked.clone(), since));
        since.elapsed()
    }

    /// Observes, decides, and takes one step. An error is always one of the volume: the agent reports it and tries
    /// again.
    async fn reconcile(&mut self, shutdown: &CancellationToken) -> io::Result<Next> {
        let observation = match self.observe().await {
            Ok(observation) => observation,
            Err(blocked) => return Ok(blocked.into()),
        };
        let facts = &observation.facts;
        let recorded = facts.controller_view().and_then(|view| view.formed);
        let pod = if recorded.is_some() { self.context.api.own_pod().await.ok() } else { None };
        // A member that was asked to remove itself does so also if its etcd has failed since.
        let request = pod.as_ref().and_then(OwnPod::eviction_request);
        if !self.is_closed() && request.is_some_and(|request| request.name == facts.name()) {
            self.evict_on_request(facts, pod.as_ref()).await;
        }
        if let Some(next) = self.follow_succession(facts, pod.as_ref()).await? {
            return Ok(next);
        }
        if let Some(next) = self.start_once_more(&observation, shutdown).await? {
            return Ok(next);
        }
        if let Some(record) = note_of_rollback(&observation.facts) {
            self.context.volume.record().write(&record)?;
        }
        let (row, step) = decide(&observation.facts);
        let decided = match self.check_restored(facts, &step).await {
            Ok(None) => (row, step),
            Ok(Some(instead)) => ("restored", instead),
            Err(blocked) => return Ok(blocked.into()),
        };
        // `log_wait` logs what the agent waits for.
        if self.last_decision.as_ref() != Some(&decided) && !matches!(decided.1, Step::Wait(_)) {
            tracing::info!(row = decided.0, step = ?decided.1, "decided");
        }
        let (_, step) = self.last_decision.insert(decided).clone();
        self.act(step, observation, shutdown).await
    }

    /// Moves data if a new cluster has succeeded the member's, or helps to prepare one. Returns `None` if nothing is in the way
    /// of the member's own next step.
    async fn follow_succession(&mut self, facts: &Facts, pod: Option<&OwnPod>) -> io::Result<Option<Next>> {
        let recorded = facts.controller_view().and_then(|view| view.formed);
        if let Some(recorded) = recorded {
            let former = match held(facts).filter(|held| *held != recorded) {
                Some(_) => self.context.api.former_clusters().await,
                None => Ok(Vec::new()),
            };
            let former = match former {
                Ok(former) => former,
                Err(fault) => return Ok(Some(Blocked::from(fault).into())),
            };
            if let Some(next) =
                next_move(facts, &former, self.context.volume.prepared(recorded).data().exists())
            {
                tracing::info!(?next, cluster = %recorded, "a new cluster has succeeded the former one");
                self.log_end = None;
                return self.context.volume.make(next).map(|()| Some(Next::Now));
            }
        }
        let message = "etcd is stopped, since a new cluster begins with its data";
        let stays_down = self.work_on_volume(facts, pod, false).await;
        Ok(stays_down.then(|| Next::Pause(Blocked::new(WaitReason::Restoring, message), 2 * SOONEST)))
    }

    /// Locks the volume. Returns why the agent must wait if another process uses the volume: Kubernetes replaces a pod
    /// that is deleted by force before its processes have exited. If the storage supports no locks, the agent works
    /// without one.
    fn lock_volume(&mut self) -> Option<Blocked> {
        if self.lock.is_some() {
            return None;
        }
        match self.context.volume.lock() {
            Err(TryLockError::WouldBlock) => {
                let message = "another process is at work on the volume, mostly that of a pod which was deleted by force: \
                               waits for its end";
                return Some(Blocked::new(WaitReason::Configuration, message));
            }
            Err(TryLockError::Error(error)) => tracing::debug!(%error, "the volume can't be locked"),
            Ok(lock) => self.lock = Some(lock),
        }
        None
    }

    async fn observe(&mut self) -> Result<Observation, Blocked> {
        let blocked_by_lock = self.lock_volume();
        let stored = self.context.volume.record().read();
        self.observer.has_past(stored != RecordState::None);
        if let RecordState::Record(record) = &stored {
            self.observer.belongs_to(record.membership.cluster());
        }
        let origin = stored.copied_from(self.context.api.namespace());
        let is_copy = origin.is_some();
        self.observer.set_copied_from(origin);
        let ((config, config_time), seen) =
            tokio::join!(timed(self.context.api.config()), self.observer.observe());
        let last_config = stored.readable().and_then(|record| record.config.clone());
        let (config, starts) = match (config, last_config) {
            (Ok((config, starts)), _) => (config, Ok(starts)),
            (Err(fault), Some(config)) => (config, Err(fault.to_string())),
            (Err(fault), None) => return Err(fault.into()),
        };
        if config.owner.namespace != self.context.api.namespace() {
            let message = format!(
                "its configuration is that of the namespace {}: waits for the controller",
                config.owner.namespace
            );
            return Err(Blocked::new(WaitReason::Configuration, message));
        }
        let Some(ordinal) = ordinal(&config, &self.context.pod) else {
            let message = format!("pod {} is none of {}'s", self.context.pod, config.owner.name);
            return Err(Blocked::new(WaitReason::Configuration, message));
        };
        let read_view = async {
            self.read_controller_view(&config, &starts?, ordinal).await.map_err(|fault| fault.to_string())
        };
        let (controller_view, view_time) = timed(read_view).await;
        if controller_view.is_ok() {
            self.unanswered_since = None;
        } else if self.unanswered_since.is_none() {
            // A request whose packets are dropped has waited already when it fails.
            self.unanswered_since = Instant::now().checked_sub(config_time + view_time);
        }
        let formed = controller_view.as_ref().ok().and_then(|controller_view| controller_view.formed);
        // If the volume is empty, the first observation doesn't know yet which endpoints still lead to its cluster.
        let seen = if self.observer.belongs_to(formed) && seen.is_err() {
            self.observer.observe().await
        } else {
            seen
        };
        let denied = self.context.volume.denied();
        let disk_fails = denied.as_ref().is_some_and(Denied::is_fault_of_disk);
        let denied = denied.map(|denied| denied.to_string());
        let denied =
            denied.or_else(|| self.context.volume.record().check_format().err().map(|why| why.to_string()));
        let data = denied.clone().map_or_else(|| self.context.volume.observe(), Data::Unreadable);
        let cluster =
            seen.as_ref().map(|seen| seen.live.clone()).map_err(|unseen| explained(&config, unseen.clone()));
        let has_log = matches!(data, Data::Log { .. });
        self.log_end = self.log_end.filter(|_| has_log);
        if has_log && self.log_end.is_none() {
            self.log_end = self.context.volume.log_end();
        }
        let mut facts = Facts {
            config,
            ordinal,
            data,
            last_entry: self.log_end.map(|end| end.last),
            record: stored,
            cluster,
            peers: Vec::new(),
            controller_view,
            unanswered_for: self.unanswered_since.map_or(Duration::ZERO, |since| since.elapsed()),
            patience: self.context.patience,
        };
        self.choose_peer_scheme(&mut facts);
        if self.context.mounted.modes.clients.is_plain {
            facts.config.endpoints.client_scheme = Scheme::Https;
        }
        if has_log && facts.came_from_elsewhere() && facts.cluster.is_err() && !is_copy {
            let urls = reach::configured(&facts.config, ordinal);
            facts.peers = reach::peers(&self.context.mounted, &urls).await;
        }
        self.prepare_report(&facts);
        self.report_volume_health(disk_fails, seen.as_ref().ok());
        self.check_certificates(&facts.config, ordinal, None);
        if let Some(denied) = denied {
            return Err(Blocked::new(WaitReason::Configuration, denied));
        }
        if let Some(blocked_by_lock) = blocked_by_lock {
            return Err(blocked_by_lock);
        }
        Ok(Observation { facts, seen: seen.ok() })
    }

    async fn read_controller_view(
        &mut self,
        config: &Config,
        starts: &Starts,
        ordinal: u32,
    ) -> Result<ControllerView, ApiFault> {
        let view = self.context.api.controller_view(config, starts, ordinal).await?;
        if self.claim.get().is_none() {
            self.claim = self.context.api.claim_uid().await?.into();
        }
        Ok(view)
    }

    fn report_volume_health(&mut self, disk_fails: bool, seen: Option<&Seen>) {
        let room = seen.and_then(|seen| self.room_without_aside(seen).ok());
        let Some(reporter) = &mut self.reporter else { return };
        reporter.stamp().disk_fails = disk_fails;
        if let Some(room) = room {
            reporter.usage().lacks_room = !room.suffices();
        }
    }

    fn prepare_report(&mut self, facts: &Facts) {
        if let Some(sender) = self.context.tell_port.take() {
            // If the probes' server is gone, the process exits anyway.
            let _ = sender.send(facts.config.endpoints.readiness_port);
        }
        let (uid, name) = (facts.config.owner.uid.clone(), facts.name());
        let api = self.context.api.clone();
        let reporter = self.reporter.get_or_insert_with(|| Reporter::new(api, uid, name));
        reporter.volume(&self.context.pod, &facts.data, &facts.record, self.first_start.is_some());
        reporter.role(None);
        reporter.members(facts.live().map_or(&[], |live| &live.members));
        let origin = facts.record.copied_from(&facts.config.owner.namespace);
        reporter.stamp().copied_from = origin.map(str::to_owned);
        let report = reporter.report();
        // A copy has the id of the original's member.
        report.id = report.id.filter(|_| origin.is_none());
        report.etcd.clone_from(&facts.config.owner.uid);
        report.committed = self.log_end.map(|end| end.committed);
        report.alarms.clear();
        report.holds_v2 = None;
        report.etcd_version = self.context.binary.as_ref().ok().map(|binary| binary.release.to_string());
        if let Some(token) = facts.controller_view().and_then(|view| view.used_permit.clone()) {
            report.used_permit = Some(token);
        }
    }

    async fn act(
        &mut self,
        step: Step,
        observation: Observation,
        shutdown: &CancellationToken,
    ) -> io::Result<Next> {
        let Observation { facts, seen } = observation;
        let is_listed =
            |id| facts.live().is_some_and(|live| live.members.iter().any(|member| member.id == id));
        match step {
            // It votes until it is removed, since the cluster may reject that.
            Step::Leave(id)
                if self.is_closed() && is_listed(id) && matches!(facts.data, Data::Log { .. }) =>
            {
                self.start(&facts, seen, shutdown).await
            }
            Step::Wait(blocked) => Ok(blocked.into()),
            Step::SetAside => self.set_aside(&facts, seen.as_ref()),
            Step::Forget => self.forget(&facts),
            Step::Start => self.start(&facts, seen, shutdown).await,
            Step::Bootstrap(permit) => self.form(&facts, permit, shutdown).await,
            Step::StartExisting(id) => self.join(&facts, FirstStart { id, tries: 0 }, shutdown).await,
            // These steps are decided only if there is a member list. `Leave` is the exception, and checks for it.
            Step::RemoveOwn(id) => self.remove_own(&facts, seen, id).await,
            Step::RemoveStray(id) => Ok(join::remove(seen, id).await),
            Step::Leave(id) => self.leave_while_stopped(&facts, seen, id).await,
            Step::Add => self.add(&facts, seen).await,
        }
    }

    fn forget(&self, facts: &Facts) -> io::Result<Next> {
        if facts.data != Data::None {
            self.context.volume.set_aside()?;
        }
        self.context.volume.record().forget()?;
        Ok(Next::Now)
    }

    async fn start(
        &mut self,
        facts: &Facts,
        seen: Option<Seen>,
        shutdown: &CancellationToken,
    ) -> io::Result<Next> {
        let Data::Log { member, cluster } = facts.data else { return Ok(Next::Now) };
        if self.is_useless_copy(facts, member) {
            return self.remove_own(facts, seen, member).await;
        }
        let record = facts.next_record(MembershipState::Running { id: member, cluster });
        self.etcd(facts, record, &StartMode::Again, shutdown).await
    }

    /// Removes this member from the cluster while its own etcd doesn't run.
    async fn leave_while_stopped(
        &mut self,
        facts: &Facts,
        seen: Option<Seen>,
        id: MemberId,
    ) -> io::Result<Next> {
        let Some(seen) = seen else {
            let unseen = facts.cluster.as_ref().err().map(|unseen| (unseen.why, unseen.message.clone()));
            let (why, message) = unseen.unwrap_or((WaitReason::Unreachable, String::new()));
            return Ok(Blocked::new(why, format!("is to leave; {message}")).into());
        };
        let cluster = seen.live.cluster;
        if let Err(blocked) = leave::out(&seen, id).await {
            return Ok(blocked.into());
        }
        let record = facts.next_record(MembershipState::Left { id, cluster });
        self.context.volume.record().write(&record)?;
        Ok(Next::Now)
    }
}

/// Returns a result, and how long it has taken.
async fn timed<T>(work: impl Future<Output = T>) -> (T, Duration) {
    let began = Instant::now();
    let result = work.await;
    (result, began.elapsed())
}

/// Explains a failed file operation on the volume. etcd isn't running at this point, so the agent loses nothing by
/// waiting.
fn unusable_volume(error: &io::Error) -> Next {
    let (why, remedy) = match error.kind() {
        io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => {
            (WaitReason::Space, "enlarge the volume with spec.storageCapacity")
        }
        _ => (WaitReason::Configuration, "look at the node's log and at the storage"),
    };
    Blocked::new(why, format!("the volume can't be used: {error}; {remedy}")).into()
}

/// Returns the ordinal of a pod, or `None` if the pod doesn't belong to this Etcd.
fn ordinal(config: &Config, pod: &str) -> Option<u32> {
    pod.strip_prefix(&format!("{}-", config.owner.name))?.parse().ok()
}
