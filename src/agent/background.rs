//! Runs the long part of a task while the agent keeps reporting.

use std::error::Error;
use std::future::pending;

use futures_util::future::BoxFuture;
use tokio_util::task::AbortOnDropHandle;

use crate::member::TaskRequest;

/// Why a task has failed. Only the message is reported.
pub(super) type TaskFailure = Box<dyn Error + Send + Sync>;

/// The message of a successful task, or the cause of its failure.
pub(super) type TaskOutcome = Result<String, TaskFailure>;

/// The part of a task that needs nothing of the agent.
pub(super) type DetachedWork = BoxFuture<'static, TaskOutcome>;

/// A task that has begun. Dropping this value abandons the task, which begins again after etcd's
/// next start.
pub(super) struct RunningTask {
    request: TaskRequest,
    work: AbortOnDropHandle<TaskOutcome>,
}

impl RunningTask {
    pub(super) fn begin(request: TaskRequest, work: DetachedWork) -> Self {
        Self { request, work: AbortOnDropHandle::new(tokio::spawn(work)) }
    }

    /// Abandons the task, and returns once its child processes are killed.
    pub(super) async fn abort(self) {
        self.work.abort();
        drop(self.work.await);
    }

    pub(super) const fn kind(&self) -> &'static str {
        self.request.task.kind()
    }

    /// Waits until the task has finished, and takes the task out of the option. Never returns if
    /// there is no task.
    pub(super) async fn end(task: &mut Option<Self>) -> (TaskRequest, TaskOutcome) {
        let Some(running) = task else { return pending().await };

        let done = (&mut running.work).await.unwrap_or_else(|error| Err(error.into()));
        let request = running.request.clone();
        *task = None;
        (request, done)
    }
}

/// The pod's last request for a task on the volume, and the work on that request until the work is
/// done.
#[derive(Default)]
pub(super) struct VolumeTask {
    pub(super) request: Option<TaskRequest>,
    pub(super) running: Option<RunningTask>,
}

impl VolumeTask {
    pub(super) const fn is_running(&self) -> bool {
        self.running.is_some()
    }
}
