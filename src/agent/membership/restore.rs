//! The first start with a backup: this member recovers the backup alone, and the other members join
//! afterwards.
//!
//! The controller's bootstrap permit names the moment and the store. The agent recovers the backup
//! into a separate directory. That can take long, so it then observes and decides again, and only
//! then uses the permit up.

use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use crate::agent::background::TaskError;
use crate::agent::decide::Blocker;
use crate::agent::decide::facts::Facts;
use crate::agent::state::{AfterStep, Agent};
use crate::backup::prepared::{Outcome, Prepared};
use crate::backup::replay::{Progress, Recovered};
use crate::backup::request::V2_WARNING;
use crate::backup::store::{Credentials, Location, Store};
use crate::backup::tools::{Member, Tools};
use crate::base::member::{BootstrapPermit, RestoreRequest, WaitReason};

/// How often the progress is reported.
const REPORT_INTERVAL: Duration = Duration::from_secs(5);
/// Time before another attempt. Each attempt reads the whole backup.
const RETRY_AFTER: Duration = Duration::from_secs(10);

/// How far the recovery of a backup is.
pub(super) enum RecoveryState {
    /// The recovered data directory. It was complete before the agent's last decision, so the
    /// permit may be used.
    Ready(PathBuf),
    /// etcd must not start yet, and the agent takes this step instead.
    NotYet(AfterStep),
}

impl Agent {
    /// Recovers a backup in the volume, next to the data directory. The recovery doesn't use up the
    /// permit, so that the controller can still grant another permit.
    pub(super) async fn recover(
        &mut self,
        facts: &Facts,
        permit: &BootstrapPermit,
        request: &RestoreRequest,
        shutdown: &CancellationToken,
    ) -> io::Result<RecoveryState> {
        let recovered = self.context.volume.recovered(permit);
        if recovered.exists() {
            return Ok(RecoveryState::Ready(recovered));
        }

        let scratch = self.context.volume.scratch()?;
        let member = restored_member(facts, permit);
        let (progress, latest_progress) = watch::channel(None);
        let mut work = Box::pin(recover_in(&scratch, request, &member, &progress));
        let done = loop {
            tokio::select! {
                done = &mut work => break done,
                () = sleep(REPORT_INTERVAL) => {}
                () = shutdown.cancelled() => return Ok(RecoveryState::NotYet(AfterStep::End)),
            }

            let step = match *latest_progress.borrow() {
                Some(progress) => progress.to_string(),
                None => "reads the store".to_owned(),
            };
            let message = format!("recovers {} from {}: {step}", request.moment, request.store);
            self.report_wait(Some(&Blocker::new(WaitReason::Restoring, message))).await;
        };

        match done {
            // Only a complete directory gets the name `recovered`. Much may have changed
            // meanwhile, so the agent observes and decides again before using the permit.
            Ok(directory) => {
                std::fs::rename(directory, &recovered)?;
                Ok(RecoveryState::NotYet(AfterStep::Now))
            }
            Err(error) => {
                let message =
                    format!("can't recover {} from {}: {error}", request.moment, request.store);
                Ok(RecoveryState::NotYet(AfterStep::Pause(
                    Blocker::new(WaitReason::RestoreFailed, message),
                    RETRY_AFTER,
                )))
            }
        }
    }
}

/// Returns this member as the first member of a permit's cluster.
pub(crate) fn restored_member(facts: &Facts, permit: &BootstrapPermit) -> Member {
    let urls = facts.config.peer_urls(facts.ordinal).join(",");
    Member::restored(&facts.name(), permit.initial_cluster.clone(), urls, permit.token.clone())
}

/// Recovers a backup in an empty directory. Returns the path of the data directory.
async fn recover_in(
    scratch: &Path,
    request: &RestoreRequest,
    member: &Member,
    progress: &watch::Sender<Option<Progress>>,
) -> Result<PathBuf, TaskError> {
    let tools = Tools::find(&std::env::var_os("PATH").unwrap_or_default()).await?;
    let report = |latest| _ = progress.send_replace(Some(latest));
    let (store, prepared) = plan_backup(request).await?;
    // `repetition` says why a manifest must not restore this moment a second time.
    if let Some(blocker) = prepared.repetition {
        return Err(blocker.into());
    }

    let (outcome, _) = recover_backup(scratch, &store, &prepared, &tools, &report).await?;
    let directory = scratch.join("member");
    outcome.restore(&tools, &directory, member).await?;
    Ok(directory)
}

/// Opens a request's store, and plans the recovery of its moment.
pub(crate) async fn plan_backup(request: &RestoreRequest) -> Result<(Store, Prepared), TaskError> {
    let location = Location { endpoint: request.endpoint_url.clone(), ..request.store.parse()? };
    let credentials = request.credentials.as_deref().map(|path| Credentials::read(Path::new(path)));
    let store = Store::open(location, &credentials.transpose()?.unwrap_or_default())?;

    let prepared = Prepared::read(&store, request.moment.parse()?).await?;
    Ok((store, prepared))
}

/// Recovers the database of a backup in an empty directory. Also returns a description of the
/// recovered state, for a person.
pub(crate) async fn recover_backup(
    scratch: &Path,
    store: &Store,
    prepared: &Prepared,
    tools: &Tools,
    progress: &(dyn Fn(Progress) + Sync),
) -> Result<(Outcome, String), TaskError> {
    let outcome = prepared.recover(store, tools, scratch, progress).await?;
    if outcome.lacks_v2 {
        tracing::warn!("{V2_WARNING}");
    }
    for damage in &outcome.skipped {
        tracing::warn!(%damage, "an older snapshot was used instead");
    }

    let cluster = prepared.timeline().map(|timeline| timeline.id.to_string());
    let time = outcome.time.from;
    let Recovered { index, revision, .. } = outcome.recovered;
    tracing::info!(cluster, %time, index = index.0, revision, "the backup is recovered");
    let cluster = cluster.map_or_default(|cluster| format!(" of cluster {cluster}"));
    Ok((outcome, format!("the backup{cluster} at {time:.0}")))
}
