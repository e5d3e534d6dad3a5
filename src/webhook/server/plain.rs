//! The probe port without the webhook port, for a process that answers no reviews.

use std::net::SocketAddr;
use std::sync::Arc;

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;

use super::attached::{Attached, AttachedTask, Work};
use super::bind::{StartError, listen};
use super::connections::Connections;
use super::lifecycle::{RunError, close_late, finish_attached, serve_probes, spawn_attached};
use super::limits::{Limits, PROBE_CONNECTIONS};
use super::listener::{Closing, Listener};
use super::metrics::{encode, register_build};
use super::probes::{self, Probes};
use super::readiness::Readiness;
use super::shutdown::Shutdown;
use super::tasks::Tasks;

/// Answers `/livez`, `/readyz` and `/metrics` while other tasks do the work.
pub(crate) struct ProbeServer {
    address: SocketAddr,
    listener: Listener,
    connections: Arc<Connections>,
    shutdown: Shutdown,
    probes: Probes,
    attached: Vec<AttachedTask>,
}

impl ProbeServer {
    /// Listens on an address. Needs a tokio runtime.
    pub(crate) fn bind(address: SocketAddr, attached: &Attached) -> Result<Self, StartError> {
        let (socket, address) = listen(address, "--probes-listen")?;
        let connections = Arc::new(Connections::new(PROBE_CONNECTIONS, Counter::default()));
        let listener =
            Listener::new(socket, Arc::clone(&connections), Gauge::default(), Closing::default());
        let shutdown = Shutdown::default();
        let readiness =
            Readiness::without_certificate(shutdown.draining(), attached.conditions.clone());

        let mut registry = Registry::default();
        register_build(&mut registry);
        for register in &attached.metrics {
            register(&mut registry);
        }

        let probes = Probes {
            readiness: Arc::new(readiness),
            metrics: Arc::new(move |_| encode(&registry)),
        };
        Ok(Self { address, listener, connections, shutdown, probes, attached: Vec::new() })
    }

    /// Returns the address on which the server listens. If port 0 was configured, the address has
    /// the port that the system chose.
    pub(crate) fn address(&self) -> SocketAddr {
        self.address
    }

    /// Returns the handle that shuts the server down.
    pub(crate) fn shutdown(&self) -> Shutdown {
        self.shutdown.clone()
    }

    /// Adds a task that the server runs and supervises. The task must end soon after the signal of
    /// [`Self::shutdown`]. If the task ends earlier, the server shuts down and returns an error.
    pub(crate) fn attach(&mut self, name: &'static str, task: Work) {
        self.attached.push((name, task));
    }

    /// Answers requests until the server is shut down and the tasks have ended, or until a task
    /// ends early.
    pub(crate) async fn run(self) -> Result<(), RunError> {
        let draining = self.shutdown.draining();
        let limits = Limits::default();
        let attached = spawn_attached(self.attached, self.shutdown.clone());

        // The probe port stays open until the tasks have ended, so that no probe fails earlier.
        let mut server_tasks = Tasks::default();
        server_tasks
            .spawn("probes", serve_probes(self.listener, probes::router(self.probes), limits));
        server_tasks.spawn("connections", close_late(vec![self.connections], limits));

        let ended = tokio::select! {
            () = draining.cancelled() => Ok(()),
            Some(ended) = server_tasks.next() => Err(ended.into()),
        };
        self.shutdown.drain();
        ended.and(finish_attached(attached).await)
    }
}
