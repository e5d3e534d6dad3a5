//! Runs a server, and shuts it down without losing a request.
//!
//! After the shutdown signal the server isn't ready. It keeps serving for `--drain-time`, and
//! closes each connection after its next answer. Then it stops accepting connections, waits up to
//! 20 s for handshakes and first requests, and answers the remaining requests. It waits for the
//! audit log until `--shutdown-grace` ends, and at least 1 s. The exit status is 1 if those
//! requests take longer than `--shutdown-grace`, or if records are lost.
//!
//! *Attached* tasks are those that the caller has added to the server, such as the watch of Etcds.

use std::io;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum_server::Handle;
use tokio::sync::oneshot;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

use super::attached::AttachedTask;
use super::audit_log::AuditLog;
use super::bind::Server;
use super::connections::{Connections, IdleTimeouts};
use super::handshake::Acceptor;
use super::handshake_log::HandshakeLog;
use super::labels::HandshakeError;
use super::limits::{ATTACHED_EXIT_TIME, AUDIT_WAIT, HEADER_BYTES, Limits};
use super::listener::{Caller, Closing, Listener};
use super::metrics::ServerMetrics;
use super::probes::{self, Probes};
use super::router;
use super::shutdown::Shutdown;
use super::tasks::{TaskExit, Tasks};

/// How often the server looks for connections that have been idle for too long.
const IDLE_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Why a server did not end normally.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum RunError {
    /// A task ended without a shutdown signal.
    #[error("the task {name:?} ended early: {cause}")]
    Ended {
        /// The task: `https`, `probes`, `connections`, `certificates`, `audit`, or an attached one.
        name: &'static str,
        /// The task's error or panic.
        cause: String,
    },
    /// The grace period ended before the requests in flight did.
    #[error("{0} connections were cut: their requests took longer than --shutdown-grace")]
    Cut(usize),
    /// Records were still queued at the exit.
    #[error("audit records that are lost, since the audit log can't be written: {0}")]
    Unwritten(u64),
}

/// Shuts a server down, step by step.
struct Drain {
    draining: CancellationToken,
    closing: Closing,
    handle: Handle<Caller>,
    /// `--drain-time`: how long new connections are still accepted.
    accepting_time: Duration,
    grace: Duration,
    limits: Limits,
}

impl Server {
    /// Answers requests until the server is shut down and has drained, or until one of its tasks
    /// ends early.
    pub async fn run(mut self) -> Result<(), RunError> {
        let handle = Handle::new();
        let shutdown = self.shutdown.clone();
        let audit_log = self.audit_log.clone();
        let drain = Drain {
            draining: shutdown.draining(),
            closing: self.closing.clone(),
            handle: handle.clone(),
            accepting_time: self.config.drain_time,
            grace: self.config.shutdown_grace,
            limits: self.config.limits,
        };

        let shutdown_time = drain.accepting_time.saturating_add(drain.grace);
        let mut signalled_at = None;
        let drained = async {
            drain.draining.cancelled().await;
            signalled_at = Some(tokio::time::Instant::now());
            drain.run().await
        };

        let attached_watcher = spawn_attached(std::mem::take(&mut self.attached), shutdown.clone());
        let mut tasks = self.spawn(handle);
        let server_result = supervise(&mut tasks, shutdown.draining(), drained).await;
        // If a task has failed, there was no signal yet, and the attached tasks need one to end.
        shutdown.drain();

        let attached_result = finish_attached(attached_watcher).await;
        // A slow reader of the audit log gets the time that the requests have left over.
        let time_left = match signalled_at {
            Some(at) if server_result.is_ok() => shutdown_time.saturating_sub(at.elapsed()),
            _ => Duration::ZERO,
        };
        let audit_result =
            finish_audit(&mut tasks, audit_log.as_deref(), time_left.max(AUDIT_WAIT)).await;

        // Only the first error is returned, so lost records are logged if another error hides them.
        if let Err(error) = &audit_result
            && (server_result.is_err() || attached_result.is_err())
        {
            tracing::error!("{error}");
        }
        server_result.and(attached_result).and(audit_result)
    }

    fn spawn(self, handle: Handle<Caller>) -> Tasks {
        let metrics = self.metrics;
        let limits = self.config.limits;
        let app = router::router(self.webhooks, self.shutdown.draining());
        let probe_metrics = Arc::clone(&metrics);
        let render = Arc::new(move |ready| probe_metrics.render(ready));
        let probes = probes::router(Probes { readiness: self.readiness, metrics: render });
        let acceptor = Acceptor {
            tls: self.reloader.served(),
            semaphore: self.handshakes,
            time: limits.handshake,
        };

        let mut tasks = Tasks::default();
        tasks.spawn("https", serve_https(self.https, acceptor, app, handle, limits, metrics));
        tasks.spawn("probes", serve_probes(self.probes, probes, limits));
        tasks.spawn("connections", close_late(self.connections, limits));

        let reloader = self.reloader;
        tasks.spawn("certificates", async {
            reloader.run().await;
            Ok(())
        });

        if let Some(end) = self.audit_writer_exit {
            tasks.spawn("audit", wait_for_thread(end));
        }
        tasks
    }
}

impl From<TaskExit> for RunError {
    fn from(exit: TaskExit) -> Self {
        Self::Ended { name: exit.name, cause: describe_exit(&exit) }
    }
}

fn describe_exit(exit: &TaskExit) -> String {
    match &exit.result {
        Ok(()) => "without an error".to_owned(),
        Err(error) => error.to_string(),
    }
}

/// Waits until the task `https` ends after the shutdown signal. Returns an error if `https` ends
/// earlier or fails, or if another task ends first. `drain` ends after the grace period, and
/// returns the number of cut connections.
async fn supervise(
    tasks: &mut Tasks,
    draining: CancellationToken,
    drain: impl Future<Output = usize>,
) -> Result<(), RunError> {
    let mut drain = pin!(drain);
    let mut cut = None;
    loop {
        tokio::select! {
            connections = &mut drain, if cut.is_none() => cut = Some(connections),
            Some(ended) = tasks.next() => return check_exit(ended, draining.is_cancelled(), cut),
            else => return Ok(()),
        }
    }
}

/// Returns the result of a server from the first task that has ended.
fn check_exit(ended: TaskExit, is_draining: bool, cut: Option<usize>) -> Result<(), RunError> {
    let is_expected = is_draining && ended.name == "https" && ended.result.is_ok();
    if !is_expected {
        return Err(ended.into());
    }

    match cut {
        Some(connections) if connections > 0 => Err(RunError::Cut(connections)),
        _ => Ok(()),
    }
}

impl Drain {
    /// Returns the number of connections that were still open after the grace period, and were cut.
    async fn run(self) -> usize {
        self.draining.cancelled().await;
        if !self.accepting_time.is_zero() {
            let seconds = self.accepting_time.as_secs_f64();
            tracing::info!(
                "shutting down: accepts requests for another {seconds} s; a second signal ends the \
                 process at once"
            );
        }

        sleep(self.accepting_time).await;
        tracing::info!("shutting down: accepts no more requests");
        self.stop_accepting().await;
        self.handle.graceful_shutdown(None);
        sleep(self.grace).await;

        let cut = self.handle.connection_count();
        self.handle.shutdown();
        cut
    }

    /// Stops accepting connections, and waits for the first request of the new ones. Without that,
    /// axum-server's graceful shutdown would drop connections during their handshake, and close new
    /// ones before their first request.
    async fn stop_accepting(&self) {
        self.closing.stop.cancel();
        let first_requests = async {
            self.closing.closed.cancelled().await;
            // `fresh` tracks the connections whose first request isn't answered yet.
            self.closing.fresh.close();
            self.closing.fresh.wait().await;
        };

        let bound = self.limits.handshake + self.limits.first_request;
        if timeout(bound, first_requests).await.is_err() {
            tracing::warn!(
                connections = self.closing.fresh.len(),
                "connections ended before their first request"
            );
        }
    }
}

/// The task that watches the attached ones.
type AttachedWatcher = AbortOnDropHandle<Result<(), RunError>>;

pub(super) fn spawn_attached(attached: Vec<AttachedTask>, shutdown: Shutdown) -> AttachedWatcher {
    let mut tasks = Tasks::default();
    for (name, task) in attached {
        tasks.spawn(name, task);
    }
    AbortOnDropHandle::new(tokio::spawn(watch(tasks, shutdown)))
}

/// Waits until all attached tasks have ended. If one ends without a shutdown signal, the server
/// drains, so that requests in flight are still answered.
async fn watch(mut attached: Tasks, shutdown: Shutdown) -> Result<(), RunError> {
    let mut first_failure = Ok(());
    let draining = shutdown.draining();
    while let Some(exit) = attached.next().await {
        if exit.result.is_ok() && draining.is_cancelled() {
            continue;
        }

        let name = exit.name;
        let cause = describe_exit(&exit);
        tracing::error!(task = name, %cause, "a task ended early: the server drains and ends");
        first_failure = first_failure.and(Err(RunError::Ended { name, cause }));
        shutdown.drain();
    }

    first_failure
}

/// Waits briefly for the attached tasks. The shutdown signal was long ago, so a task that still
/// runs won't end.
pub(super) async fn finish_attached(attached_watcher: AttachedWatcher) -> Result<(), RunError> {
    match timeout(ATTACHED_EXIT_TIME, attached_watcher).await {
        Ok(Ok(ended)) => ended,
        Ok(Err(error)) => Err(RunError::Ended { name: "attached", cause: error.to_string() }),
        Err(_) => {
            tracing::warn!("background tasks did not end in time, and are stopped");
            Ok(())
        }
    }
}

async fn serve_https(
    listener: Listener,
    acceptor: Acceptor,
    app: Router,
    handle: Handle<Caller>,
    limits: Limits,
    metrics: Arc<ServerMetrics>,
) -> io::Result<()> {
    let server = http_server(listener, limits).handle(handle).acceptor(acceptor);
    let log = HandshakeLog::default();
    let server = server.accept_error_handler(move |peer, error| {
        if let Some(peer) = peer {
            log.failed(peer.address(), error);
            metrics.count_failed_handshake(classify_handshake_error(error));
        } else {
            tracing::warn!(%error, "a connection can't be accepted");
        }
    });
    server.serve(app.into_make_service_with_connect_info::<Caller>()).await
}

pub(super) async fn serve_probes(
    listener: Listener,
    app: Router,
    limits: Limits,
) -> io::Result<()> {
    http_server(listener, limits).serve(app.into_make_service_with_connect_info::<Caller>()).await
}

/// Periodically closes the connections that have been idle for too long. Never returns.
pub(super) async fn close_late(ports: Vec<Arc<Connections>>, limits: Limits) -> io::Result<()> {
    let timeouts = IdleTimeouts { unproven: limits.first_request, proven: limits.idle };
    loop {
        sleep(IDLE_CHECK_INTERVAL.min(limits.first_request)).await;
        for connections in &ports {
            connections.close_late(timeouts);
        }
    }
}

fn http_server(listener: Listener, limits: Limits) -> axum_server::Server<Caller> {
    let mut server = axum_server::Server::<Caller>::from_listener(listener)
        .first_request_timeout(limits.first_request)
        .http1_only();
    server.http_builder().http1().header_read_timeout(limits.idle).max_buf_size(HEADER_BYTES);
    server
}

fn classify_handshake_error(error: &io::Error) -> HandshakeError {
    match error.kind() {
        io::ErrorKind::TimedOut => HandshakeError::timeout,
        io::ErrorKind::InvalidData => HandshakeError::tls,
        _ => HandshakeError::io,
    }
}

async fn wait_for_thread(thread: oneshot::Receiver<()>) -> io::Result<()> {
    // The sender is dropped when the thread ends, whatever the reason.
    let _ = thread.await;
    Ok(())
}

/// Closes the audit log, and waits up to `wait` for its writer. An exit in the middle of a write
/// would leave half a record in the log.
async fn finish_audit(
    tasks: &mut Tasks,
    audit_log: Option<&AuditLog>,
    wait: Duration,
) -> Result<(), RunError> {
    let Some(audit_log) = audit_log else { return Ok(()) };
    audit_log.close();
    let written = async {
        while let Some(ended) = tasks.next().await {
            if ended.name == "audit" {
                break;
            }
        }
    };

    if timeout(wait, written).await.is_err() {
        tracing::error!("the audit log did not take its last records in time");
    }
    match audit_log.unwritten() {
        0 => Ok(()),
        lost => Err(RunError::Unwritten(lost)),
    }
}

#[cfg(test)]
mod tests {
    use std::future::pending;

    use super::*;

    async fn ended(
        name: &'static str,
        draining: bool,
        task: fn() -> io::Result<()>,
    ) -> Result<(), RunError> {
        let (mut tasks, token) = (Tasks::default(), CancellationToken::new());
        tasks.spawn("endless", pending());
        tasks.spawn(name, async move { task() });
        if draining {
            token.cancel();
        }
        supervise(&mut tasks, token, pending()).await
    }

    #[tokio::test]
    async fn run_fails_with_the_name_of_a_task_that_ends_early() {
        for name in ["https", "probes", "connections", "certificates", "audit"] {
            let error = ended(name, false, || Ok(())).await.unwrap_err();
            assert_eq!(
                error.to_string(),
                format!("the task {name:?} ended early: without an error")
            );
        }

        let error = ended("audit", true, || panic!("a defect")).await.unwrap_err();
        assert!(
            matches!(&error, RunError::Ended { name: "audit", cause } if cause.contains("panic")),
            "{error}"
        );
        assert!(ended("https", true, || Err(io::ErrorKind::Other.into())).await.is_err());
    }

    #[tokio::test]
    async fn watch_drains_the_server_if_a_task_ends_early() {
        let (mut tasks, shutdown) = (Tasks::default(), Shutdown::default());
        let draining = shutdown.draining();
        tasks.spawn("lease", async { Err(io::Error::other("lost")) });
        tasks.spawn("watch", async move {
            draining.cancelled().await;
            Ok(())
        });

        let watched = timeout(Duration::from_secs(90), watch(tasks, shutdown.clone())).await;
        let error = watched.expect("the others are told to end").unwrap_err();
        assert_eq!(error.to_string(), "the task \"lease\" ended early: lost");
        assert!(shutdown.draining().is_cancelled());
    }

    #[tokio::test]
    async fn run_succeeds_if_https_ends_after_the_signal() {
        assert_eq!(ended("https", true, || Ok(())).await, Ok(()));
    }
}
