//! The tasks that only need the volume, and run whether or not etcd runs. These tasks prepare the
//! data of a new cluster, and inspect and discard the data of other clusters.

use std::fs;
use std::time::Duration;

use futures_util::FutureExt as _;
use tokio::sync::watch;
use tokio::time::timeout;

use super::{DetachedWork, RunningTask, TaskOutcome, TaskSuccess};
use crate::agent::decide::facts::{Data, EtcdProcess, Facts};
use crate::agent::membership::restore::{plan_backup, recover_backup, restored_member};
use crate::agent::report::api::OwnPod;
use crate::agent::state::Agent;
use crate::agent::volume::Volume;
use crate::agent::volume::record::{MembershipState, Record};
use crate::backup::data_dir::wal;
use crate::backup::replay::{Progress, Recovered};
use crate::backup::salvage::salvage;
use crate::backup::tools::Tools;
use crate::base::member::{ClusterId, Identity, Preparation, Scheme, Task};

/// How long the agent waits for a task, so that a quick result is part of the next report.
const QUICK_RESULT_TIMEOUT: Duration = Duration::from_millis(500);

impl Agent {
    /// Begins, ends or abandons a task. `pod` is `None` if the API server doesn't answer. Returns
    /// whether etcd must not run: a write that etcd accepted after the data was copied would be
    /// missing in the new cluster.
    pub(crate) async fn work_on_volume(
        &mut self,
        facts: &Facts,
        pod: Option<&OwnPod>,
        etcd: EtcdProcess,
    ) -> bool {
        if let Some(pod) = pod {
            let request = pod.task_request().filter(|request| request.task.is_about_volume());
            if request != self.volume_task.request.as_ref() {
                self.abandon_volume_task().await;
                self.volume_task.request = request.cloned();
            }
        }

        let Some(request) = self.volume_task.request.clone() else { return false };

        // etcd must stop if the new cluster is prepared from the data that etcd runs on. Read the
        // volume for that: `facts` are from before etcd started, when there may have been no data.
        let is_present_data = |cluster| has_wal_of(&self.context.volume, cluster);
        let stops_etcd =
            matches!(&request.task, Task::Prepare(new) if new.from.is_some_and(is_present_data));
        let is_done = self
            .reporter
            .as_mut()
            .is_none_or(|reporter| reporter.report().result_of(&request.request_id).is_some());

        let awaits_stop = stops_etcd && etcd == EtcdProcess::Running;
        if !is_done && !awaits_stop && !self.volume_task.is_running() {
            self.volume_task.progress.send_replace(None);
            let work = self.volume_work(facts, &request.task);
            self.volume_task.running = Some(RunningTask::begin(request, work));
        }

        if self.volume_task.is_running()
            && let Ok((request, done)) =
                timeout(QUICK_RESULT_TIMEOUT, RunningTask::end(&mut self.volume_task.running)).await
        {
            self.end_task(facts, request, done).await;
        }
        self.report_preparation();
        stops_etcd
    }

    fn report_preparation(&mut self) {
        let task = &self.volume_task;
        let progress = if task.is_running() { *task.progress.borrow() } else { None };
        if let Some(reporter) = &mut self.reporter {
            reporter.stamp().volume.preparing = progress.map(|progress| progress.to_string());
        }
    }

    /// Aborts the task whose request has left the pod, and deletes the data that it has prepared.
    /// That is safe: the controller keeps the request for as long as it may use the data.
    async fn abandon_volume_task(&mut self) {
        if let Some(running) = self.volume_task.running.take() {
            running.abort().await;
        }
        self.report_preparation();

        let Some(Task::Prepare(_)) = self.volume_task.request.take().map(|request| request.task)
        else {
            return;
        };

        if let Err(error) = self.context.volume.end_recovery() {
            tracing::warn!(%error, "the prepared data can't be deleted");
        }
    }

    fn volume_work(&self, facts: &Facts, task: &Task) -> DetachedWork<TaskSuccess> {
        let volume = self.context.volume.clone();
        match task.clone() {
            Task::Inspect { cluster } => blocking(move || inspect(&volume, cluster)),
            Task::Discard { cluster } => {
                blocking(move || discard(&volume, cluster).map(Into::into))
            }
            Task::Prepare(new) => {
                let facts = with_peer_scheme_of(&new.permit.initial_cluster, facts);
                let progress = self.volume_task.progress.clone();
                async move { prepare(&volume, &facts, &new, &progress).await.map(Into::into) }
                    .boxed()
            }
            other => blocking(move || Err(format!("the task {} needs etcd", other.kind()).into())),
        }
    }
}

/// Returns the facts with the peer scheme of a new cluster. The member may be in the middle of a
/// switch to the other scheme.
fn with_peer_scheme_of(initial_cluster: &str, facts: &Facts) -> Facts {
    let has_tls = initial_cluster.contains("=https:");
    let mut in_new_cluster = facts.clone();
    in_new_cluster.config.set_peer_scheme(Scheme::with_tls(has_tls));
    in_new_cluster
}

fn blocking(
    work: impl FnOnce() -> TaskOutcome<TaskSuccess> + Send + 'static,
) -> DetachedWork<TaskSuccess> {
    tokio::task::spawn_blocking(work)
        .map(|done| done.unwrap_or_else(|error| Err(error.into())))
        .boxed()
}

/// The volume has no WAL of a cluster, neither as its present data nor as former data.
#[derive(Debug, thiserror::Error)]
#[error("has no readable data of cluster {0}")]
struct ClusterDataError(ClusterId);

/// Returns where a volume has the data of a cluster.
fn find_cluster_data(volume: &Volume, cluster: ClusterId) -> Result<Volume, ClusterDataError> {
    let places = [volume.clone(), volume.former(cluster)];
    places.into_iter().find(|place| has_wal_of(place, cluster)).ok_or(ClusterDataError(cluster))
}

fn has_wal_of(volume: &Volume, wanted: ClusterId) -> bool {
    matches!(volume.observe(), Data::Log(held) if held.cluster() == wanted)
}

fn inspect(volume: &Volume, cluster: ClusterId) -> TaskOutcome<TaskSuccess> {
    let last = wal::last_entry(&find_cluster_data(volume, cluster)?.data())?;
    Ok(last.ok_or("its log is empty")?.into())
}

fn discard(volume: &Volume, cluster: ClusterId) -> TaskOutcome {
    let deleted =
        volume.discardable(cluster).and_then(|all| all.iter().try_for_each(fs::remove_dir_all));
    // The controller sends the id 0 if there is no former cluster to name.
    let data = if cluster == ClusterId(0) {
        "of a replaced member".to_owned()
    } else {
        format!("of cluster {cluster}")
    };
    deleted.map_err(|error| format!("can't delete the data {data}: {error}"))?;
    Ok(format!("has no data {data} any more"))
}

/// Creates this member's data directory for a new cluster, from a backup or from the volume's data
/// of another cluster. The result waits in `Volume::prepared` until the member adopts it.
async fn prepare(
    volume: &Volume,
    facts: &Facts,
    new: &Preparation,
    progress: &watch::Sender<Option<Progress>>,
) -> TaskOutcome {
    let permit = &new.permit;
    let misdirected = "the request is for another member";
    let id = permit.member(&facts.name()).ok_or(misdirected)?;
    let cluster = permit.cluster().ok_or(misdirected)?;

    let prepared = volume.prepared(cluster);
    // Never prepare twice: the controller may have acted on the first result already.
    if prepared.data().exists() {
        return Ok(format!("has prepared cluster {cluster}"));
    }

    let scratch = volume.scratch()?;
    let tools = Tools::find(&std::env::var_os("PATH").unwrap_or_default()).await?;
    let (outcome, origin) = match (&permit.restore, new.from) {
        (Some(backup), _) => {
            let (store, planned) = plan_backup(backup).await?;
            let report = |now| _ = progress.send_replace(Some(now));
            recover_backup(&scratch, &store, &planned, &tools, &report).await?
        }
        (None, Some(from)) => (
            salvage(&find_cluster_data(volume, from)?.data(), &tools, &scratch).await?,
            format!("its data of cluster {from}"),
        ),
        (None, None) => return Err("the request names no data".into()),
    };

    let draft = Volume::new(&scratch.join("member"));
    outcome.restore(&tools, &draft.data(), &restored_member(facts, permit)).await?;
    if draft.observe() != Data::Log(Identity::new(id, cluster)) {
        return Err(
            format!("etcdutl has created another member than {id} of cluster {cluster}").into()
        );
    }

    let record = facts.next_record(MembershipState::Running { id, cluster });
    draft.record().write(&Record {
        starts: 0,
        given_up: None,
        release: Some(tools.release.to_string()),
        ..record
    })?;

    volume.complete(draft.root(), prepared.root())?;
    fs::remove_dir_all(&scratch)?;

    let Recovered { index, revision, .. } = outcome.recovered;
    Ok(format!("has prepared cluster {cluster} from {origin}: entry {index}, revision {revision}"))
}
