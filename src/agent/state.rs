//! What an agent knows between steps, and what each step returns.

use std::fs::File;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use tokio::sync::oneshot;

use crate::agent::background::VolumeTask;
use crate::agent::copy::WriteCount;
use crate::agent::decide::facts::{Facts, MemberListError};
use crate::agent::decide::origin::{CheckedLists, OwnCluster};
use crate::agent::decide::running::Withdrawal;
use crate::agent::decide::vote::Vote;
use crate::agent::decide::{Blocker, Step};
use crate::agent::etcd::local::Local;
use crate::agent::etcd::observe::{Observer, Seen};
use crate::agent::etcd::prober::Prober;
use crate::agent::etcd::tls::Mounted;
use crate::agent::process::child::Binary;
use crate::agent::report::api::ApiServer;
use crate::agent::report::reporter::Reporter;
use crate::agent::volume::Volume;
use crate::agent::volume::record::Record;
use crate::backup::data_dir::wal;
use crate::base::kubernetes::Backoff;
use crate::base::member::restored_data::RestoredData;
use crate::base::member::{MemberId, Scheme, WaitReason};
use crate::etcd::settings::Settings;

/// Shortest time between two observations.
pub(super) const SHORTEST_INTERVAL: Duration = Duration::from_millis(250);

/// Longest time between two checks of an etcd that starts, joins, is unhealthy or has a task.
pub(super) const BUSY_INTERVAL: Duration = Duration::from_secs(1);

/// What an agent works with.
pub(crate) struct Context {
    /// Client of the API server.
    pub api: ApiServer,
    /// Name of this pod.
    pub pod: String,
    /// Client URLs of the cluster: first the Etcd's own Service, then the source cluster's
    /// endpoints.
    pub endpoints: Vec<String>,
    /// The volume with etcd's data.
    pub volume: Volume,
    /// The mounted Secrets.
    pub mounted: Mounted,
    /// The etcd binary, or why there is none.
    pub binary: Result<Binary, String>,
    /// Client of this pod's own etcd, shared with the probes.
    pub local: Arc<Local>,
    /// Address that etcd listens on, as written in a URL.
    pub listen: String,
    /// How long a join may make no progress before the member joins again.
    pub progress_timeout: Duration,
    /// Sends the port of the probes to the probe server, once the agent has read the configuration.
    pub tell_port: Option<oneshot::Sender<u16>>,
}

/// Runs one member.
pub(crate) struct Agent {
    pub(super) context: Context,
    pub(super) observer: Observer,
    /// The member id and cluster id that etcd was last started with, once they are known. A member
    /// list counts only if it has this member.
    pub(super) started_as: Option<OwnCluster<'static>>,
    /// Writes the member's report to the pod. `None` until a configuration was read.
    pub(super) reporter: Option<Reporter>,
    /// The delay before etcd starts again after an exit or a failed join.
    pub(super) backoff: Backoff,
    pub(super) first_start: Option<FirstStart>,
    /// How many times in a row etcd has exited soon after a start.
    pub(super) early_exits: u32,
    pub(super) last_decision: Option<Decision>,
    /// What the agent last waited for, and when that `WaitReason` first applied.
    pub(super) waiting: Option<(Blocker, Instant)>,
    /// When the API server stopped answering.
    pub(super) unanswered_since: Option<Instant>,
    /// Lock that keeps other agents from using the volume.
    pub(super) lock: Option<File>,
    /// End of the WAL when etcd last exited. The agent reads the WAL only once, since a WAL may
    /// have hundreds of megabytes.
    pub(super) log_end: Option<wal::End>,
    /// The restore that has made the data, if any. It is read together with `log_end`.
    pub(super) data_origin: Option<RestoredData>,
    /// The UID of the PVC that the pod has mounted, if the API server can tell.
    pub(super) claim: OnceLock<Option<String>>,
    pub(super) volume_task: VolumeTask,
    pub(super) prober: Prober,
    /// The scheme that the member's peer URLs are to have in the member list.
    pub(super) wanted_peer_scheme: Scheme,
    /// The flags for etcd from `spec.etcd.settings`. They come with the pod's template, so that
    /// a rollout stops at the first member that a wrong flag breaks.
    pub(super) settings: Settings,
    /// How far the member has stopped serving clients, as it does before a removal. `None` while it
    /// serves them.
    pub(super) withdrawal: Option<Withdrawal>,
    /// Which voters have other keys than the majority, as found after the alarm `CORRUPT`.
    pub(super) vote: Vote,
    /// Whether etcd was started without the corruption check only because the cluster was shared.
    pub(super) has_skipped_hash_check: bool,
    pub(super) write_count: WriteCount,
}

/// What the agent observed before a decision, with the endpoints for the next step.
pub(crate) struct Observation {
    pub(super) facts: Facts,
    pub(super) seen: Result<CheckedLists<Seen>, MemberListError>,
}

/// A step, and the row of the table that has chosen the step.
#[derive(Clone, PartialEq, Eq)]
pub(super) struct Decision {
    pub(super) row: &'static str,
    pub(super) step: Step,
}

/// What the agent does after a step.
pub(crate) enum AfterStep {
    /// Observe again at once.
    Now,
    /// Report what the agent waits for, and observe again after a while.
    Wait(Blocker),
    /// Report what the agent waits for, and observe again after this time.
    Pause(Blocker, Duration),
    /// etcd has exited: report why, and observe again after this time, even if the report gets no
    /// answer.
    Restart(Blocker, Duration),
    /// Return, because the agent is shutting down.
    End,
}

impl From<Blocker> for AfterStep {
    fn from(blocker: Blocker) -> Self {
        Self::Wait(blocker)
    }
}

/// Result of checking a running etcd.
pub(super) enum CheckOutcome {
    /// Check again after this time.
    Again(Duration),
    /// etcd must stop: the member has left the cluster, a new cluster succeeds the member's, or
    /// etcd needs other settings.
    Stop,
    /// The join has failed for this reason, and the member was removed again.
    Failed(Blocker),
}

/// The first start of a member that was added. As long as etcd has written no WAL, etcd has
/// acknowledged nothing to the cluster, and may be started in the same way again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct FirstStart {
    /// The member's id.
    pub id: MemberId,
    /// How often the start was tried.
    pub tries: u32,
}

impl Agent {
    /// Creates an agent that has observed nothing yet.
    pub(crate) fn new(context: Context) -> Self {
        let mut observer = Observer::new(context.endpoints.clone(), context.mounted.clone());
        observer.set_asks_source(false);
        let backoff = Backoff::new(Duration::from_secs(1), Duration::from_mins(1));
        Self {
            context,
            observer,
            started_as: None,
            reporter: None,
            backoff,
            first_start: None,
            early_exits: 0,
            last_decision: None,
            waiting: None,
            unanswered_since: None,
            lock: None,
            log_end: None,
            data_origin: None,
            claim: OnceLock::new(),
            volume_task: VolumeTask::default(),
            prober: Prober::default(),
            wanted_peer_scheme: Scheme::Http,
            settings: Settings::new(),
            withdrawal: None,
            vote: Vote::default(),
            has_skipped_hash_check: false,
            write_count: WriteCount::default(),
        }
    }

    pub(crate) fn with_settings(self, settings: Settings) -> Self {
        Self { settings, ..self }
    }

    /// Notes the member that etcd runs as.
    pub(super) fn note_member(&mut self, record: &Record) {
        self.started_as = record.membership.identity().map(OwnCluster::Member);
    }

    /// Observes the cluster of the member that runs.
    pub(super) async fn observe_cluster(&mut self) -> Result<CheckedLists<Seen>, MemberListError> {
        let Some(evidence) = self.started_as else {
            let message = "waits for etcd to write its ids".to_owned();
            return Err(MemberListError { why: WaitReason::CatchingUp, message });
        };
        self.observer.observe_own(evidence).await
    }

    /// Reports what the agent waits for, if anything. If the report can't be written, a later
    /// report makes up for the failure.
    pub(super) async fn report_wait(&mut self, blocker: Option<&Blocker>) {
        let Some(reporter) = &mut self.reporter else { return };
        reporter.set_waiting(blocker);
        if let Err(error) = reporter.write().await {
            tracing::warn!(fault = %error, "the report can't be written");
        }
    }

    /// Reports that the agent waits for nothing. Returns an error if the API server hasn't
    /// confirmed the report.
    pub(super) async fn confirm_report(&mut self) -> Result<(), Blocker> {
        let reporter = self.reporter()?;
        reporter.set_waiting(None);
        Ok(reporter.write().await?)
    }

    /// Returns the reporter, or a reason to wait if no observation has created it yet.
    pub(super) fn reporter(&mut self) -> Result<&mut Reporter, Blocker> {
        let missing = || Blocker::new(WaitReason::ApiServer, "nothing was reported yet");
        self.reporter.as_mut().ok_or_else(missing)
    }

    /// Reports why etcd has ended, without a role, even if a report was written a moment ago.
    pub(super) async fn report_wait_at_once(&mut self, blocker: &Blocker) {
        let Some(reporter) = &mut self.reporter else { return };
        reporter.set_role(None);
        reporter.set_waiting(Some(blocker));
        if let Err(error) = reporter.write_at_once().await {
            tracing::warn!(fault = %error, "the report can't be written");
        }
    }

    /// Returns the step's result for a missing etcd binary: wait, and report why it is missing.
    pub(super) fn no_binary(&self) -> AfterStep {
        let error = self.context.binary.as_ref().err().cloned().unwrap_or_default();
        Blocker::new(WaitReason::Configuration, error).into()
    }

    /// Sets the stage of the withdrawal from clients. The readiness probe fails in every stage.
    pub(super) fn set_withdrawal(&mut self, withdrawal: Option<Withdrawal>) {
        self.withdrawal = withdrawal;
        self.context.local.set_withdrawn(withdrawal.is_some());
    }

    /// Whether etcd runs, or is about to restart, with its client port on loopback only.
    pub(super) fn is_client_port_closed(&self) -> bool {
        self.withdrawal == Some(Withdrawal::Closed)
    }
}

/// Returns how long to wait before the next observation, given how long the agent has waited
/// already. The agent observes often at first, and so soon notices the end of a short wait.
pub(super) fn pace(waited: Duration, longest: Duration) -> Duration {
    (waited / 4).clamp(SHORTEST_INTERVAL, longest)
}
