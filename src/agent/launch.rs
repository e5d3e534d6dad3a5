//! Starts etcd with a configuration file, if the binary's version is compatible with the cluster.

use std::io;
use std::time::{Duration, Instant};

use tokio_util::sync::CancellationToken;

use crate::agent::logins::LoginCheck;
use crate::base::member::{TlsFiles, WaitReason};

use crate::agent::copy::CopyWatch;
use crate::agent::decide::Blocker;
use crate::agent::decide::facts::Facts;
use crate::agent::decide::origin::OwnCluster;
use crate::agent::membership::comparison::Comparer;
use crate::agent::membership::handshake::Handshakes;
use crate::agent::membership::join::has_foreign_voter;
use crate::agent::membership::progress_deadline::ProgressDeadline;
use crate::agent::membership::promotion::PromotionCheck;
use crate::agent::membership::{preflight, reach};
use crate::agent::process::child::Child;
use crate::agent::process::settings::{Settings, StartMode, hidden_levels, with_extra_settings};
use crate::agent::report::meter::Meter;
use crate::agent::state::{AfterStep, Agent};
use crate::agent::supervise::{AppliedIndex, EtcdRun, PendingJoin};
use crate::agent::volume::record::Record;
use crate::agent::volume::v2_store::V2RequestCache;
use crate::etcd::Release;
use crate::etcd::settings::{adds_hash_check, entries, with_defaults};

/// How long a joining etcd waits for a peer URL that doesn't answer. It tries the URLs one after
/// the other to get the member list.
const SILENT_URL_DELAY: Duration = Duration::from_secs(10);

impl Agent {
    /// Runs etcd until etcd exits or must be stopped.
    pub(super) async fn run_etcd(
        &mut self,
        facts: &Facts,
        mut record: Record,
        begin: &StartMode,
        stop: &CancellationToken,
    ) -> io::Result<AfterStep> {
        let Ok(binary) = self.context.binary.clone() else { return Ok(self.no_binary()) };
        if let Some(blocker) = self.version_blocker(facts, &record, begin, binary.release).await {
            return Ok(blocker.into());
        }

        record.starts += 1;
        record.release = Some(binary.release.to_string());
        self.recall_vote(&record);
        self.has_skipped_hash_check =
            self.may_share_cluster(facts) && adds_hash_check(&self.settings, binary.release);
        let file = self.context.volume.root().join("etcd.conf.yaml");
        match self.render_settings(facts, begin, binary.release) {
            Ok(content) => std::fs::write(&file, content)?,
            Err(blocker) => return Ok(blocker.into()),
        }

        self.context.volume.record().write(&record)?;
        // Store the PVC's UID, if it is known. Another UID at a later start reveals a restore.
        if let Some(Some(claim)) = self.claim.get() {
            self.context.volume.note_claim(Some(claim))?;
        }

        // etcd is about to write, so the cached end of its WAL becomes stale.
        self.log_end = None;
        self.note_member(&record);
        tracing::info!(release = %binary.release, starts = record.starts, ?begin, "starts etcd");
        let authorities = self.context.mounted.authorities(&facts.config);
        let child = match Child::start(&binary, &file, hidden_levels(&self.settings)) {
            Ok(child) => child,
            Err(error) => {
                let message = format!("can't start etcd: {error}");
                return Ok(Blocker::new(WaitReason::Configuration, message).into());
            }
        };

        self.context
            .local
            .set_switching(facts.config.endpoints.peer_scheme != self.wanted_peer_scheme);
        self.context.local.set_running(Some((&facts.config, facts.ordinal)));
        let run = EtcdRun {
            child,
            join: self.pending_join(facts, &record),
            record,
            authorities,
            started: Instant::now(),
            promotion: PromotionCheck::default(),
            comparer: Comparer::default(),
            vote_comparer: Comparer::default(),
            promoted: None,
            v2: V2RequestCache::default(),
            applied: AppliedIndex::default(),
            meter: Meter::default(),
            task: None,
            needs_succession_check: facts.controller_view.is_err(),
            has_fitting_list: false,
            is_without_quorum: false,
            last_migration_step_at: None,
            handshakes: Handshakes::default(),
            logins: LoginCheck::default(),
        };

        let next = Box::pin(self.supervise(facts, run, stop)).await;
        self.context.local.set_running(None);
        next
    }

    /// Returns why the binary must not be started, or `None` if the binary's version is compatible
    /// with the cluster.
    async fn version_blocker(
        &self,
        facts: &Facts,
        record: &Record,
        begin: &StartMode,
        own: Release,
    ) -> Option<Blocker> {
        if matches!(begin, StartMode::Existing { .. })
            && let Some(live) = facts.live()
            && let Some(blocker) = preflight::check_versions(live, own)
        {
            return Some(blocker);
        }

        // An earlier release matters only for the data that it has written.
        let has_wal = facts.identity().is_some();
        let recorded = record.release.as_ref().and_then(|release| release.parse().ok());
        let previous_release = if has_wal { recorded } else { None };
        let cluster_version = match record.membership.cluster() {
            Some(cluster) => reach::version_of(&self.context.mounted, facts, cluster).await,
            None => None,
        };
        let stored = self.context.volume.stored_cluster();
        preflight::blocker_of_start(own, previous_release, cluster_version, &stored)
    }

    /// Starts to watch the progress of the join, if etcd starts as a learner.
    fn pending_join(&self, facts: &Facts, record: &Record) -> Option<PendingJoin> {
        let live = facts.live()?;
        let identity = record.membership.identity()?;
        let id = identity.id_in(live.cluster)?;
        if !live.is_learner(id) {
            return None;
        }

        // In the worst case, etcd waits for every peer URL before the join shows any progress.
        let urls: usize = live.members.iter().map(|member| member.peer_urls.len()).sum();
        let start_delay = SILENT_URL_DELAY.saturating_mul(u32::try_from(urls).unwrap_or(u32::MAX));
        let copy = CopyWatch::start(
            self.observer.clone(),
            OwnCluster::Member(identity),
            self.context.volume.clone(),
            has_foreign_voter(facts, live),
        );

        Some(PendingJoin {
            id,
            copy: Some(copy),
            reported_at: None,
            deadline: ProgressDeadline::new(self.context.progress_timeout + start_delay),
        })
    }

    /// Whether the cluster may have voters outside this Etcd. Without a member list, that is
    /// assumed until the source is known to have left.
    fn may_share_cluster(&self, facts: &Facts) -> bool {
        match &facts.cluster {
            Ok(live) => has_foreign_voter(facts, live),
            Err(_) => self.observer.asks_source(),
        }
    }

    /// Returns the content of etcd's configuration file.
    fn render_settings(
        &self,
        facts: &Facts,
        begin: &StartMode,
        release: Release,
    ) -> Result<String, Blocker> {
        let unusable = |error: String| Blocker::new(WaitReason::Configuration, error);
        let mounted = &self.context.mounted;
        let client_paths = mounted.paths(&TlsFiles::CLIENT);
        let peer_paths = mounted.paths(&TlsFiles::PEER);
        let settings = Settings {
            config: &facts.config,
            ordinal: facts.ordinal,
            release,
            data: &self.context.volume.data(),
            listen: &self.context.listen,
            tls: (&client_paths, &peer_paths),
            begin,
        };

        // A member that has sent its clients away listens only where the agent calls it.
        let only_client_address =
            self.is_client_port_closed().then(|| self.context.local.address());
        let content = settings
            .file_for(mounted, only_client_address)
            .map_err(|error| unusable(error.to_string()))?;

        let extra = with_defaults(&self.settings, release, self.may_share_cluster(facts));
        let entries = entries(&extra, release.minor).map_err(unusable)?;
        let content = with_extra_settings(content, &self.settings, entries);
        Ok(format!("{content:#}\n"))
    }
}
