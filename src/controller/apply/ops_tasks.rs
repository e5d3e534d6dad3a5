//! Keeps `EtcdOpsTasks` up to date: copies the state of each operation into its task, and deletes
//! tasks that have expired.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use jiff::Timestamp;
use kube::Resource as _;
use kube::api::DeleteParams;
use kube::core::DynamicObject;
use serde_json::json;
use tokio::time::sleep;

use super::client::{Namespaced, any_version};
use super::reconciler::{ReconcileError, Reconciler};
use super::watches::ALL_TASKS;
use crate::controller::etcd::Etcd;
use crate::controller::kind::Resource;
use crate::controller::ops_task::{HANDLED_AS, OpsTask, TaskStep, ops_tasks};
use crate::controller::plan::VersionedRef;
use crate::controller::status::EtcdEvent;
use crate::etcd::operation::OpState;

/// How often the tasks are checked. The tasks come from a watch, so a check costs no request.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// How long a task isn't tried again after a failed request.
const RETRY_DELAY: Duration = Duration::from_secs(15);

impl Reconciler {
    /// Keeps all tasks up to date, until the future is dropped.
    pub(super) async fn keep_ops_tasks(&self) {
        // When the write for a task last failed, by the task's UID.
        let mut failed: HashMap<String, Instant> = HashMap::new();
        loop {
            sleep(CHECK_INTERVAL).await;
            failed.retain(|_, since| since.elapsed() < RETRY_DELAY);
            for (namespace, name) in self.watches.ops_tasks.names(&ALL_TASKS) {
                // Until the namespace is listed, the task would be rejected for a missing Etcd.
                if !self.watches.is_namespace_cached(&namespace) {
                    continue;
                }
                let Some(object) = self.watches.ops_tasks.get(&namespace, &name) else { continue };

                let task = OpsTask::read(&object);
                if !failed.contains_key(&task.uid)
                    && let Err(error) = self.update_task(&object, &task).await
                    && !is_outdated(&error)
                {
                    tracing::warn!(%namespace, %name, %error, "EtcdOpsTask: it is tried again soon");
                    failed.insert(task.uid.clone(), Instant::now());
                }
            }
        }
    }

    /// Sends the next write that a task needs, if any: its status, its deletion, or `HANDLED_AS`.
    async fn update_task(
        &self,
        object: &DynamicObject,
        task: &OpsTask,
    ) -> Result<(), ReconcileError> {
        let etcd = if task.is_active() {
            self.watches.etcds.get(&task.namespace, &task.spec.etcd_name)
        } else {
            None
        };
        let etcd = etcd.map(|etcd| Etcd::read(&etcd)).transpose()?;
        let operations = etcd.as_ref().map(|etcd| &etcd.status.operations[..]);
        let api = Namespaced { client: &self.client, namespace: &task.namespace };

        let Some(step) = task.next(operations, Timestamp::now()) else {
            return self.mark_as_handled(api, task).await;
        };

        self.health.metrics.writes.inc();
        match step {
            TaskStep::Report(status) => {
                let version = json!({"uid": task.uid, "resourceVersion": task.resource_version});
                api.patch_status(
                    Resource::Task,
                    &task.name,
                    json!({"metadata": version, "status": status}),
                )
                .await?;
                if let Some(state) = status.state.as_deref().and_then(OpState::read)
                    && task.state() != Some(state)
                    && let Some(event) = EtcdEvent::of_operation(state, status.message().to_owned())
                {
                    self.recorder
                        .publish_about(&object.object_ref(&ops_tasks()), &event, None)
                        .await;
                }
            }
            TaskStep::Delete => {
                api.delete(
                    Resource::Task,
                    &any_version(&task.name, &task.uid),
                    DeleteParams::default(),
                )
                .await?;
            }
        }

        Ok(())
    }

    /// Writes a task's UID into the annotation `HANDLED_AS`, once the task has a state. A backup
    /// tool restores a task with a new UID and no status, and the annotation reveals such a copy.
    async fn mark_as_handled(
        &self,
        api: Namespaced<'_>,
        task: &OpsTask,
    ) -> Result<(), ReconcileError> {
        if task.lacks_mark() {
            self.health.metrics.writes.inc();
            let seen = VersionedRef {
                resource_version: task.resource_version.clone(),
                ..any_version(&task.name, &task.uid)
            };
            let patch = json!({"metadata": {"annotations": {HANDLED_AS: task.uid}}});
            api.merge(Resource::Task, &seen, patch).await?;
        }
        Ok(())
    }
}

/// Whether the object has changed or gone meanwhile. The watch will deliver that change.
fn is_outdated(error: &ReconcileError) -> bool {
    matches!(error, ReconcileError::Call(error) if error.is_conflict() || error.is_not_found())
}
