//! Runs the long part of a task while the agent keeps reporting. A *task* is work that the
//! controller requests of one member, such as a defragmentation.

use std::error::Error;
use std::future::pending;

use futures_util::TryFutureExt as _;
use futures_util::future::BoxFuture;
use tokio::sync::watch;
use tokio_util::task::AbortOnDropHandle;

use crate::backup::replay::Progress;
use crate::base::member::{LastEntry, TaskRequest};

/// Why a task has failed. Only the message is reported.
pub(super) type TaskError = Box<dyn Error + Send + Sync>;

/// What a successful task reports.
#[derive(Debug, Default)]
pub(crate) struct TaskSuccess {
    pub(crate) message: String,
    /// Where the inspected WAL ends.
    pub(crate) last_entry: Option<LastEntry>,
}

impl From<String> for TaskSuccess {
    fn from(message: String) -> Self {
        Self { message, last_entry: None }
    }
}

impl From<LastEntry> for TaskSuccess {
    fn from(entry: LastEntry) -> Self {
        Self { message: entry.to_string(), last_entry: Some(entry) }
    }
}

/// The result of a successful task, or the cause of its failure. Most results are only a message.
pub(super) type TaskOutcome<T = String> = Result<T, TaskError>;

/// The long part of a task. It borrows nothing from the agent, so it can be spawned.
pub(super) type DetachedWork<T = String> = BoxFuture<'static, TaskOutcome<T>>;

/// A task that has begun. Dropping this value abandons the task, which begins again after etcd's
/// next start.
pub(super) struct RunningTask {
    request: TaskRequest,
    work: AbortOnDropHandle<TaskOutcome<TaskSuccess>>,
}

impl RunningTask {
    pub(super) fn begin<T: Into<TaskSuccess> + 'static>(
        request: TaskRequest,
        work: DetachedWork<T>,
    ) -> Self {
        Self { request, work: AbortOnDropHandle::new(tokio::spawn(work.map_ok(T::into))) }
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
    pub(super) async fn end(task: &mut Option<Self>) -> (TaskRequest, TaskOutcome<TaskSuccess>) {
        let Some(running) = task else { return pending().await };

        let done = (&mut running.work).await.unwrap_or_else(|error| Err(error.into()));
        let request = running.request.clone();
        *task = None;
        (request, done)
    }
}

/// The state of the last requested task that works on the volume's files.
#[derive(Default)]
pub(super) struct VolumeTask {
    pub(super) request: Option<TaskRequest>,
    /// `None` once the task has finished.
    pub(super) running: Option<RunningTask>,
    /// The progress of the running task, if it recovers a backup.
    pub(super) progress: watch::Sender<Option<Progress>>,
}

impl VolumeTask {
    pub(super) const fn is_running(&self) -> bool {
        self.running.is_some()
    }
}
