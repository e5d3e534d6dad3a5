//! Creates a listening server from a configuration.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use prometheus_client::metrics::gauge::Gauge;
use tokio::net::TcpListener;
use tokio::runtime::Handle;
use tokio::sync::oneshot;

use super::attached::{AttachedTask, Work};
use super::audit_log::{AuditLog, AuditLogError};
use super::config::Config;
use super::connections::Connections;
use super::descriptors;
use super::handler::Webhooks;
use super::limits::{BACKLOG, PROBE_CONNECTIONS, SHORT_AT_ONCE};
use super::listener::{Closing, Listener};
use super::metrics::ServerMetrics;
use super::readiness::{AuditCondition, Readiness};
use super::reload::Reloader;
use super::semaphore::FairSemaphore;
use super::shutdown::Shutdown;
use super::tls::TlsError;
use crate::base::util::listen::listen_on;

/// Why a server can't start. Every message names the cause and the fix.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The server can't listen on an address.
    #[error(
        "can't listen on {address}: {cause}: {remedy}, or give another address with {flag}",
        remedy = remedy(.cause)
    )]
    Listen {
        /// The address.
        address: SocketAddr,
        /// The flag that sets the address.
        flag: &'static str,
        /// The operating system's error.
        cause: io::Error,
    },
    /// The certificates can't be used.
    #[error(transparent)]
    Tls(#[from] TlsError),
    /// The audit log can't be used.
    #[error(transparent)]
    Audit(#[from] AuditLogError),
}

fn remedy(cause: &io::Error) -> &'static str {
    match cause.kind() {
        io::ErrorKind::AddrInUse => "end what listens there",
        io::ErrorKind::PermissionDenied => "run as a user who may (ports below 1024 are root's)",
        io::ErrorKind::AddrNotAvailable => "use an address that this machine has",
        _ => "check that this machine has addresses of the kind (0.0.0.0 where there is no IPv6)",
    }
}

/// The addresses on which a server listens. If port 0 was configured, the address has the port that
/// the system chose.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Addresses {
    /// The webhook port, over HTTPS.
    pub https: SocketAddr,
    /// The probe port, over plain HTTP.
    pub probes: SocketAddr,
}

/// A server that already listens, and answers requests once [`Server::run`] is called.
pub struct Server {
    pub(super) config: Config,
    pub(super) addresses: Addresses,
    pub(super) https: Listener,
    pub(super) probes: Listener,
    /// The connections of both ports.
    pub(super) connections: Vec<Arc<Connections>>,
    pub(super) handshakes: Arc<FairSemaphore>,
    pub(super) closing: Closing,
    pub(super) shutdown: Shutdown,
    pub(super) reloader: Reloader,
    pub(super) readiness: Arc<Readiness>,
    pub(super) metrics: Arc<ServerMetrics>,
    pub(super) audit_log: Option<Arc<AuditLog>>,
    pub(super) audit_writer_exit: Option<oneshot::Receiver<()>>,
    pub(super) webhooks: Arc<Webhooks>,
    pub(super) attached: Vec<AttachedTask>,
}

impl Server {
    /// Listens on both addresses, reads the certificates and opens the audit log. Needs a tokio
    /// runtime.
    pub fn bind(config: Config) -> Result<Self, StartError> {
        let (https, https_address) = listen(config.listen, "--listen")?;
        let (probes, probes_address) = listen(config.probes_listen, "--probes-listen")?;

        let mut audit_log = None;
        let mut audit_writer_exit = None;
        if let Some(audit) = &config.audit {
            let (log, writer_exit) = AuditLog::open(&config, audit)?;
            audit_log = Some(Arc::new(log));
            audit_writer_exit = Some(writer_exit);
        }

        let metrics = Arc::new(ServerMetrics::new(
            audit_log.as_deref().map(AuditLog::counters),
            &config.attached.metrics,
        ));
        metrics.show_levels(&config.validate.levels());

        let shutdown = Shutdown::default();
        let readiness = Arc::new(create_readiness(&config, &shutdown, audit_log.as_deref()));
        let reloader =
            Reloader::new(config.tls.clone(), Arc::clone(&readiness), Arc::clone(&metrics))?;

        let closing = Closing::default();
        let https_limit = descriptors::connections_within(config.limits.max_connections);
        let https_connections = Arc::new(Connections::new(https_limit, metrics.displaced.clone()));
        let probe_connections =
            Arc::new(Connections::new(PROBE_CONNECTIONS, metrics.displaced.clone()));
        let connections = vec![Arc::clone(&https_connections), Arc::clone(&probe_connections)];
        let gauge = metrics.connections.clone();

        Ok(Self {
            https: Listener::new(https, https_connections, gauge, closing.clone()),
            // The probe port has no metric of connections, and stays open while the server drains.
            probes: Listener::new(probes, probe_connections, Gauge::default(), Closing::default()),
            connections,
            handshakes: FairSemaphore::new(half_of_the_workers()),
            addresses: Addresses { https: https_address, probes: probes_address },
            webhooks: Arc::new(Webhooks {
                validator: Arc::clone(&config.validate),
                audit_log: audit_log.clone(),
                short: FairSemaphore::new(half_of_the_workers()),
                long: FairSemaphore::new(config.limits.max_concurrent),
                metrics: Arc::clone(&metrics),
            }),
            config,
            closing,
            shutdown,
            reloader,
            readiness,
            metrics,
            audit_log,
            audit_writer_exit,
            attached: Vec::new(),
        })
    }

    /// Adds a task that the server runs and supervises. The task must end soon after the signal of
    /// [`Self::shutdown`]. If the task ends earlier, the server drains and returns an error.
    pub(crate) fn attach(&mut self, name: &'static str, task: Work) {
        self.attached.push((name, task));
    }

    /// Returns the addresses on which the server listens.
    pub fn addresses(&self) -> Addresses {
        self.addresses
    }

    /// Returns the handle that shuts the server down.
    pub fn shutdown(&self) -> Shutdown {
        self.shutdown.clone()
    }
}

pub(super) fn listen(
    address: SocketAddr,
    flag: &'static str,
) -> Result<(TcpListener, SocketAddr), StartError> {
    bind_socket(address).map_err(|cause| StartError::Listen { address, flag, cause })
}

/// Returns a listening socket, and the address with the port that the system chose.
fn bind_socket(address: SocketAddr) -> io::Result<(TcpListener, SocketAddr)> {
    let listener = listen_on(address, BACKLOG)?;
    let bound = listener.local_addr()?;
    Ok((listener, bound))
}

fn create_readiness(
    config: &Config,
    shutdown: &Shutdown,
    audit_log: Option<&AuditLog>,
) -> Readiness {
    let required = config.audit.as_ref().is_some_and(|audit| audit.required);
    let audit = audit_log
        .map(|audit_log| AuditCondition { counters: audit_log.counters().clone(), required });
    Readiness::new(shutdown.draining(), audit, config.attached.conditions.clone())
}

/// Returns the number of permits for short reviews, and likewise for handshakes: each kind gets
/// half of tokio's worker threads. With more permits, work would wait in tokio's queue instead of
/// the [`FairSemaphore`], and only the semaphore serves the clients in turn.
fn half_of_the_workers() -> usize {
    (Handle::current().metrics().num_workers() / 2).clamp(1, SHORT_AT_ONCE)
}
