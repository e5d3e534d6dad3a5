//! Collects the facts for a decision while etcd doesn't run, and prepares the report from these
//! facts.

use std::fs::TryLockError;
use std::time::{Duration, Instant};

use crate::agent::decide::Blocker;
use crate::agent::decide::facts::{ControllerView, Data, Facts, MemberListError};
use crate::agent::decide::observations::{StoredCluster, add_observations};
use crate::agent::decide::origin::{CheckedLists, OwnCluster};
use crate::agent::decide::source::with_port_hint;
use crate::agent::etcd::observe::{Replies, Seen};
use crate::agent::membership::reach;
use crate::agent::report::api::{ApiError, Configuration};
use crate::agent::report::reporter::Reporter;
use crate::agent::state::{Agent, Observation};
use crate::agent::volume::access::Denied;
use crate::agent::volume::record::RecordState;
use crate::backup::origin::Origin;
use crate::base::member::{Config, Scheme, Starts, WaitReason};

impl Agent {
    /// Reads the volume, the API server and the cluster. Fails if there is no configuration for
    /// this pod, or if the volume is inaccessible or locked. An error about the volume is returned
    /// last, so that the report is prepared in that case too.
    pub(super) async fn observe(&mut self) -> Result<Observation, Blocker> {
        let blocked_by_lock = self.lock_volume();
        let stored = self.context.volume.record().read();
        let was_member_before = stored != RecordState::None;
        self.observer.set_was_member(was_member_before);

        // A volume that was copied from another namespace must not contact the original cluster.
        let original_namespace = stored.copied_from(self.context.api.namespace());
        let is_copy = original_namespace.is_some();
        self.observer.set_copied_from(original_namespace);

        let ((config, config_time), replies) = self.read_config_and_lists().await;
        let last_config = stored.readable().and_then(|record| record.config.clone());
        // Without the API server, use the configuration that the volume's record has kept. `starts`
        // is how often the controller has seen each pod's etcd start.
        let (config, starts) = match (config, last_config) {
            (Ok(Configuration { config, starts, .. }), _) => (config, Ok(starts)),
            (Err(error), Some(config)) => (config, Err(error.to_string())),
            (Err(error), None) => return Err(error.into()),
        };

        let ordinal = self.own_ordinal(&config)?;
        let read_view = async {
            let starts = starts.as_ref().map_err(String::clone)?;
            self.read_controller_view(&config, starts, ordinal)
                .await
                .map_err(|error| error.to_string())
        };

        let (controller_view, view_time) = timed(read_view).await;
        if controller_view.is_ok() {
            self.unanswered_since = None;
        } else if self.unanswered_since.is_none() {
            // A request whose packets are dropped fails only after its timeout, which counts as
            // time without an answer.
            self.unanswered_since = Instant::now().checked_sub(config_time + view_time);
        }

        let denied = self.context.volume.denied();
        let disk_fails = denied.as_ref().is_some_and(Denied::is_disk_error);
        let volume_error = match denied {
            Some(denied) => Some(denied.to_string()),
            None => self.context.volume.record().check_format().err().map(|why| why.to_string()),
        };

        let data = match &volume_error {
            Some(why) => Data::Unreadable(why.clone()),
            None => self.context.volume.observe(),
        };

        let has_log = matches!(data, Data::Log(_));
        self.cache_log_end_and_origin(&data);

        let mut facts = Facts {
            config,
            ordinal,
            record: stored.without_false_departure(data.identity()),
            data,
            last_entry: self.log_end.map(|end| end.last),
            // A placeholder: the other facts decide below which member list counts.
            cluster: Err(MemberListError { why: WaitReason::Unreachable, message: String::new() }),
            peers: Vec::new(),
            controller_view,
            unanswered_for: self.unanswered_since.map_or(Duration::ZERO, |since| since.elapsed()),
            progress_timeout: self.context.progress_timeout,
        };

        let volume = &self.context.volume;
        let evidence = OwnCluster::Volume {
            facts: &facts,
            starts: &starts.unwrap_or_default(),
            is_removed: &|id| volume.has_removed(id),
        };
        let seen = self.observer.complete(replies, evidence).await;
        facts.cluster = match &seen {
            Ok(seen) => Ok(seen.live.clone()),
            Err(error) => Err(with_port_hint(&facts.config, error.clone())),
        };

        self.choose_peer_scheme(&mut facts);
        // A client port that has certificates and still accepts plain HTTP serves both schemes.
        let serves_both_schemes = self.context.mounted.modes.clients.listens_without_tls;
        if serves_both_schemes {
            facts.config.endpoints.client_scheme = Scheme::Https;
        }

        // A member list needs a quorum, and the peer URLs answer without one. Ask there if the
        // cluster may have members that no agent reports: those of a source, or of etcd-druid.
        if has_log && facts.came_from_elsewhere() && facts.cluster.is_err() && !is_copy {
            let urls = reach::configured(&facts.config, ordinal);
            facts.peers = reach::peers(&self.context.mounted, &urls).await;
        }

        let stored_cluster = self.context.volume.stored_cluster();
        self.prepare_report(&facts, &stored_cluster);
        self.report_stored_replicas(&facts, &stored_cluster.members);
        self.report_volume_health(disk_fails, seen.as_ref().ok());
        self.check_certificates(&facts.config, ordinal, None);

        if let Some(volume_error) = volume_error {
            return Err(Blocker::new(WaitReason::Configuration, volume_error));
        }
        if let Some(blocked_by_lock) = blocked_by_lock {
            return Err(blocked_by_lock);
        }
        Ok(Observation { facts, seen })
    }

    /// Reads the end of the WAL and the origin of the data, unless they are known. Both change only
    /// when etcd runs or the data is replaced, which resets `log_end`.
    fn cache_log_end_and_origin(&mut self, data: &Data) {
        let Some(identity) = data.identity() else {
            self.log_end = None;
            self.data_origin = None;
            return;
        };

        if self.log_end.is_none() {
            let volume = &self.context.volume;
            let origin = Origin::read(&volume.data(), identity.cluster());
            self.data_origin = origin.map(|origin| origin.data);
            self.log_end = volume.log_end();
        }
    }

    /// Reads the configuration, with the time that this took, and asks the client endpoints for
    /// their member lists. If the Etcd has a source, the configuration is read first: it says
    /// whether the source has left, and another cluster may have the source's address then.
    async fn read_config_and_lists(
        &mut self,
    ) -> ((Result<Configuration, ApiError>, Duration), Replies) {
        let read = timed(self.context.api.configuration());
        if !self.observer.has_source() {
            return tokio::join!(read, self.observer.ask_all());
        }

        let (config, time) = read.await;
        if let Ok(config) = &config {
            self.observer.set_asks_source(!config.has_source_left);
        }
        ((config, time), self.observer.ask_all().await)
    }

    /// Locks the volume. Returns why the agent must wait if another process uses the volume:
    /// Kubernetes replaces a pod that is deleted by force before its processes have exited. If the
    /// storage supports no locks, the agent works without one.
    fn lock_volume(&mut self) -> Option<Blocker> {
        if self.lock.is_some() {
            return None;
        }

        match self.context.volume.lock() {
            Err(TryLockError::WouldBlock) => {
                let message = "another process is at work on the volume, mostly that of a pod \
                               which was deleted by force: waits for its end";
                return Some(Blocker::new(WaitReason::Configuration, message));
            }
            Err(TryLockError::Error(error)) => {
                tracing::debug!(%error, "the volume can't be locked");
            }
            Ok(lock) => self.lock = Some(lock),
        }

        None
    }

    /// Returns this pod's ordinal. Fails if the configuration isn't meant for this pod.
    fn own_ordinal(&self, config: &Config) -> Result<u32, Blocker> {
        if config.owner.namespace != self.context.api.namespace() {
            let message = format!(
                "its configuration is that of the namespace {}: waits for the controller",
                config.owner.namespace
            );
            return Err(Blocker::new(WaitReason::Configuration, message));
        }
        let Some(ordinal) = ordinal(config, &self.context.pod) else {
            let message = format!("pod {} is none of {}'s", self.context.pod, config.owner.name);
            return Err(Blocker::new(WaitReason::Configuration, message));
        };

        Ok(ordinal)
    }

    /// Reads the controller's requests and the other pods' reports, and once also the PVC's UID.
    async fn read_controller_view(
        &mut self,
        config: &Config,
        starts: &Starts,
        ordinal: u32,
    ) -> Result<ControllerView, ApiError> {
        let view = self.context.api.controller_view(config, starts, ordinal).await?;
        if self.claim.get().is_none() {
            self.claim = self.context.api.claim_uid().await?.into();
        }
        Ok(view)
    }

    fn report_volume_health(&mut self, disk_fails: bool, seen: Option<&CheckedLists<Seen>>) {
        let room = seen.and_then(|seen| self.room_without_aside(seen).ok());
        let Some(reporter) = &mut self.reporter else { return };
        reporter.stamp().volume.disk_fails = disk_fails;
        if let Some(room) = room {
            reporter.usage().lacks_room = !room.suffices();
        }
    }

    fn prepare_report(&mut self, facts: &Facts, stored: &StoredCluster) {
        if let Some(sender) = self.context.tell_port.take() {
            // If the probes' server is gone, the process exits anyway.
            let _ = sender.send(facts.config.endpoints.readiness_port);
        }

        let uid = facts.config.owner.uid.clone();
        let name = facts.name();
        let api = self.context.api.clone();
        let reporter = self.reporter.get_or_insert_with(|| Reporter::new(api, uid, name));
        reporter.set_volume(
            &self.context.pod,
            &facts.data,
            &facts.record,
            self.first_start.is_some(),
        );
        reporter.set_role(None);
        reporter.set_members(facts.live().map_or(&[], |live| &live.members));

        let report = reporter.report();
        add_observations(report, facts, stored);
        report.etcd.clone_from(&facts.config.owner.uid);
        report.committed = self.log_end.map(|end| end.committed);
        report.alarms.clear();
        report.stamp.volume.origin = self.data_origin;
        report.holds_v2 = None;
        report.etcd_version =
            self.context.binary.as_ref().ok().map(|binary| binary.release.to_string());

        if let Some(token) = facts.controller_view().and_then(|view| view.used_permit.clone()) {
            report.used_permit = Some(token);
        }
    }
}

/// Returns the result of a future, and how long the future has taken.
async fn timed<T>(work: impl Future<Output = T>) -> (T, Duration) {
    let began = Instant::now();
    let result = work.await;
    (result, began.elapsed())
}

/// Returns the ordinal of a pod, or `None` if the pod doesn't belong to this Etcd.
fn ordinal(config: &Config, pod: &str) -> Option<u32> {
    pod.strip_prefix(&format!("{}-", config.owner.name))?.parse().ok()
}
