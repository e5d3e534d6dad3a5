//! Runs the long part of a task while the agent keeps reporting.

use std::error::Error;
use std::future::pending;

use futures_util::future::BoxFuture;
use tokio_util::task::AbortOnDropHandle;

use crate::member::ActionRequest;

/// Why a task has failed. Only its message is reported.
pub(super) type Failure = Box<dyn Error + Send + Sync>;

/// What a task has done, or why it failed.
pub(super) type Done = Result<String, Failure>;

/// The part of a task that needs nothing of the agent.
pub(super) type Work = BoxFuture<'static, Done>;

/// A task that has begun. It is abandoned when this is dropped, and begins again with the next etcd.
pub(super) struct Running {
    request: ActionRequest,
    work: AbortOnDropHandle<Done>,
}

impl Running {
    pub(super) fn begin(request: ActionRequest, work: Work) -> Self {
        Self { request, work: AbortOnDropHandle::new(tokio::spawn(work)) }
    }

    /// Abandons it, and returns once its programs are killed.
    pub(super) async fn abort(self) {
        self.work.abort();
        drop(self.work.await);
    }

    pub(super) const fn kind(&self) -> &'static str {
        self.request.task.kind()
    }

    /// Waits for the end of a task, and takes it. Waits for ever if there is none.
    pub(super) async fn end(task: &mut Option<Self>) -> (ActionRequest, Done) {
        let Some(running) = task else { return pending().await };
        let done = (&mut running.work).await.unwrap_or_else(|error| Err(error.into()));
        let request = running.request.clone();
        *task = None;
        (request, done)
    }
}

/// The request that the pod had last, and its work until that is done.
#[derive(Default)]
pub(super) struct VolumeTask {
    pub(super) request: Option<ActionRequest>,
    pub(super) running: Option<Running>,
}

impl VolumeTask {
    pub(super) const fn is_running(&self) -> bool {
        self.running.is_some()
    }
}
