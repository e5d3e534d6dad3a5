//! Named background tasks. A task that ends early can't go unnoticed.

use std::collections::HashMap;
use std::io;

use futures_util::FutureExt as _;
use tokio::task::{Id, JoinError, JoinSet};

/// The background tasks of a server. Dropping this value aborts the tasks.
#[derive(Debug, Default)]
pub(super) struct Tasks {
    running: JoinSet<io::Result<()>>,
    names: HashMap<Id, &'static str>,
}

/// A task that has ended.
#[derive(Debug)]
pub(super) struct TaskExit {
    pub(super) name: &'static str,
    pub(super) result: Result<(), TaskError>,
}

/// Why a task has failed.
#[derive(Debug, thiserror::Error)]
pub(super) enum TaskError {
    #[error(transparent)]
    Io(io::Error),
    /// The task panicked, or was aborted.
    #[error(transparent)]
    Join(JoinError),
}

impl Tasks {
    pub(super) fn spawn(
        &mut self,
        name: &'static str,
        task: impl Future<Output = io::Result<()>> + Send + 'static,
    ) {
        // With one type of future, tokio's code for a task is compiled once.
        let handle = self.running.spawn(task.boxed());
        self.names.insert(handle.id(), name);
    }

    /// Waits for the next task that ends. Returns `None` once all tasks have ended.
    pub(super) async fn next(&mut self) -> Option<TaskExit> {
        let ended = self.running.join_next_with_id().await?;
        let (id, result) = match ended {
            Ok((id, result)) => (id, result.map_err(TaskError::Io)),
            Err(error) => (error.id(), Err(TaskError::Join(error))),
        };

        let name = self.names.remove(&id).unwrap_or("unnamed");
        Some(TaskExit { name, result })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn next_returns_the_ended_task_with_its_name() {
        let mut tasks = Tasks::default();
        tasks.spawn("endless", std::future::pending());
        tasks.spawn("failing", async { Err(io::Error::other("broken")) });
        let ended = tasks.next().await.unwrap();
        assert_eq!(ended.name, "failing");
        assert_eq!(ended.result.unwrap_err().to_string(), "broken");

        tasks.spawn("panicking", async { panic!("a defect") });
        let ended = tasks.next().await.unwrap();
        assert_eq!(ended.name, "panicking");
        assert!(ended.result.unwrap_err().to_string().contains("panic"));
    }
}
