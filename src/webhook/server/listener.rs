//! Accepts connections, in a way that loses no request at shutdown.
//!
//! Before closing, a listener accepts all connections that the kernel has queued. It also tracks
//! the *fresh* connections, whose first request isn't answered yet. The shutdown waits for those,
//! since axum-server's graceful shutdown would drop them.

use std::io;
use std::net::IpAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use axum::extract::connect_info::Connected;
use axum_server::{AddrListener, Address};
use prometheus_client::metrics::gauge::Gauge;
use tokio::net::{TcpListener, TcpStream};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tokio_util::task::task_tracker::TaskTrackerToken;

use super::connections::{Answered, Connections, Registration};
use super::stream::ClosableStream;

/// The client at the other end of a connection. axum-server keeps a clone for as long as the
/// connection's task exists. So the connection's resources are released when that task ends,
/// whatever the reason.
#[derive(Clone, Debug)]
pub(super) struct Caller {
    connection: Arc<ConnectionGuard>,
}

#[derive(Debug)]
struct ConnectionGuard {
    /// Counts the connection in [`Closing::fresh`]. Dropped once the first request is answered.
    fresh: Mutex<Option<TaskTrackerToken>>,
    /// The metric of open connections.
    gauge: Gauge,
    address: IpAddr,
    number: u64,
    connections: Arc<Connections>,
}

impl Caller {
    /// Returns the client's address, which many clients may share.
    pub(super) fn address(&self) -> IpAddr {
        self.connection.address
    }

    /// Records that the headers of a request have arrived.
    pub(super) fn on_headers_received(&self) {
        self.connection.connections.on_headers_received(self.connection.number);
    }

    /// Records that a request has arrived completely: from now on the client waits for the server.
    pub(super) fn on_body_received(&self) {
        self.connection.connections.on_body_received(self.connection.number);
    }

    /// Records that a request is answered. After a connection's first response, axum-server's
    /// graceful shutdown loses no request on that connection.
    pub(super) fn on_answered(&self, answered: Answered) {
        self.connection.connections.on_answered(self.connection.number, answered);
        drop(self.connection.fresh.lock().unwrap_or_else(PoisonError::into_inner).take());
    }
}

impl Drop for ConnectionGuard {
    fn drop(&mut self) {
        self.connections.remove(self.number);
        self.gauge.dec();
    }
}

impl Connected<Self> for Caller {
    fn connect_info(peer: Self) -> Self {
        peer
    }
}

impl Address for Caller {
    type Stream = ClosableStream;
    type Listener = Listener;
}

/// How far a listener has closed; shared with the task that drains the server.
#[derive(Clone, Debug, Default)]
pub(super) struct Closing {
    /// Cancelled from outside: the listener accepts what is queued, then closes.
    pub(super) stop: CancellationToken,
    /// Cancelled by the listener once the socket is closed.
    pub(super) closed: CancellationToken,
    /// Tracks the connections whose first request isn't answered yet.
    pub(super) fresh: TaskTracker,
}

/// A listening socket.
#[derive(Debug)]
pub(super) struct Listener {
    phase: Mutex<ListenerPhase>,
    connections: Arc<Connections>,
    gauge: Gauge,
    closing: Closing,
}

#[derive(Debug)]
enum ListenerPhase {
    Open(Arc<TcpListener>),
    /// Accepts what the kernel has queued, without waiting.
    Emptying(std::net::TcpListener),
    Closed,
}

impl Listener {
    /// Creates a listener from a bound socket.
    pub(super) fn new(
        socket: TcpListener,
        connections: Arc<Connections>,
        gauge: Gauge,
        closing: Closing,
    ) -> Self {
        let phase = Mutex::new(ListenerPhase::Open(Arc::new(socket)));
        Self { phase, connections, gauge, closing }
    }

    /// Accepts a connection. Waits for room first, since an accepted connection can't be returned
    /// to the kernel.
    async fn accept(&self) -> io::Result<(ClosableStream, Caller)> {
        let Some(listener) = self.socket_if_open() else { return std::future::pending().await };
        self.connections.wait_for_room().await;
        let (socket, address) = listener.accept().await?;
        Ok(self.track_connection(socket, address.ip(), self.connections.add(address.ip())))
    }

    fn socket_if_open(&self) -> Option<Arc<TcpListener>> {
        match &*self.phase() {
            ListenerPhase::Open(listener) => Some(Arc::clone(listener)),
            ListenerPhase::Emptying(_) | ListenerPhase::Closed => None,
        }
    }

    /// Accepts the next connection of the kernel's backlog, whose length is limited. If the backlog
    /// is empty, closes the socket and returns `None`. Asks the socket itself: the runtime may not
    /// have been notified of the last connections yet.
    fn next_queued(&self) -> io::Result<Option<(TcpStream, IpAddr)>> {
        let mut phase = self.phase();
        *phase = std::mem::replace(&mut *phase, ListenerPhase::Closed).into_emptying()?;
        let ListenerPhase::Emptying(listener) = &*phase else { return Ok(None) };

        match listener.accept() {
            Ok((socket, address)) => {
                socket.set_nonblocking(true)?;
                TcpStream::from_std(socket).map(|socket| Some((socket, address.ip())))
            }
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                *phase = ListenerPhase::Closed;
                self.closing.closed.cancel();
                Ok(None)
            }
            Err(error) => Err(error),
        }
    }

    fn track_connection(
        &self,
        socket: TcpStream,
        address: IpAddr,
        Registration { number, closed }: Registration,
    ) -> (ClosableStream, Caller) {
        self.gauge.inc();
        // Nagle's algorithm would delay a response, which is one small write. An error here means
        // that the client has disconnected, which the handshake reports.
        let _ = socket.set_nodelay(true);

        let fresh = Mutex::new(Some(self.closing.fresh.token()));
        let gauge = self.gauge.clone();
        let connections = Arc::clone(&self.connections);
        let peer = Caller {
            connection: Arc::new(ConnectionGuard { fresh, gauge, address, number, connections }),
        };
        (ClosableStream::new(socket, address, closed), peer)
    }

    // No code that can panic runs while the lock is held.
    fn phase(&self) -> MutexGuard<'_, ListenerPhase> {
        self.phase.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl ListenerPhase {
    /// Takes an open socket away from tokio, so that `accept` returns at once if nothing is queued.
    fn into_emptying(self) -> io::Result<Self> {
        match self {
            // The listener has no other owner, since the future that accepts has been dropped.
            Self::Open(listener) => match Arc::into_inner(listener) {
                Some(listener) => listener.into_std().map(Self::Emptying),
                None => Ok(Self::Closed),
            },
            other => Ok(other),
        }
    }
}

impl AddrListener<ClosableStream, Caller> for Listener {
    async fn bind_to(_: Caller) -> io::Result<Self> {
        Err(io::Error::other("a listener is made from a bound socket"))
    }

    async fn accept_stream(&self) -> io::Result<(ClosableStream, Caller)> {
        tokio::select! {
            biased;
            () = self.closing.stop.cancelled() => {}
            accepted = self.accept() => return accepted,
        }

        // The server is shutting down: only the kernel's backlog is left to accept.
        let Some((socket, address)) = self.next_queued()? else {
            // Nothing more will come. axum-server stops waiting when its shutdown begins.
            return std::future::pending().await;
        };
        Ok(self.track_connection(socket, address, self.connections.add_beyond_limit(address)))
    }

    // Never called: the code that bound the socket knows the address.
    fn get_local_addr(&self) -> io::Result<Caller> {
        Err(io::ErrorKind::Unsupported.into())
    }
}

#[cfg(test)]
mod tests {
    use std::net::{SocketAddr, TcpStream as Client};
    use std::time::Duration;

    use prometheus_client::metrics::counter::Counter;
    use tokio::time::timeout;

    use super::*;

    const SOON: Duration = Duration::from_secs(90);

    async fn listener(max_connections: usize) -> (Listener, SocketAddr, Closing) {
        let socket = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let (address, closing) = (socket.local_addr().unwrap(), Closing::default());
        let connections = Arc::new(Connections::new(max_connections, Counter::default()));
        (Listener::new(socket, connections, Gauge::default(), closing.clone()), address, closing)
    }

    #[tokio::test]
    async fn listener_accepts_queued_connections_before_closing() {
        let (listener, address, closing) = listener(1).await;
        let _clients: Vec<Client> = (0..8).map(|_| Client::connect(address).unwrap()).collect();
        closing.stop.cancel();
        let mut accepted_connections = Vec::new();
        for _ in 0..8 {
            accepted_connections
                .push(timeout(SOON, listener.accept_stream()).await.unwrap().unwrap());
        }

        assert!(timeout(Duration::from_millis(200), listener.accept_stream()).await.is_err());
        assert!(closing.closed.is_cancelled());
        assert!(Client::connect(address).is_err(), "nobody listens any more");
    }

    #[tokio::test]
    async fn accept_beyond_limit_waits_while_all_are_served() {
        let (listener, address, _closing) = listener(1).await;
        let _clients = [Client::connect(address).unwrap(), Client::connect(address).unwrap()];
        let (_stream, first) = timeout(SOON, listener.accept_stream()).await.unwrap().unwrap();
        assert_eq!(listener.gauge.get(), 1);

        first.on_body_received();
        assert!(timeout(Duration::from_millis(50), listener.accept_stream()).await.is_err());
        drop(first);
        assert!(timeout(SOON, listener.accept_stream()).await.unwrap().is_ok());
        assert_eq!(listener.gauge.get(), 0);
    }

    #[tokio::test]
    async fn connection_is_fresh_until_answered_or_dropped() {
        let (listener, address, closing) = listener(8).await;
        let _clients = [Client::connect(address).unwrap(), Client::connect(address).unwrap()];
        let (_, answered) = listener.accept_stream().await.unwrap();
        let (_, ended) = listener.accept_stream().await.unwrap();
        closing.fresh.close();

        assert_eq!(closing.fresh.len(), 2);
        answered.on_answered(Answered::WithReview);
        answered.on_answered(Answered::WithReview);
        assert_eq!(closing.fresh.len(), 1);

        drop(ended);
        assert!(timeout(SOON, closing.fresh.wait()).await.is_ok());
    }
}
