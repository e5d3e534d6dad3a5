//! Limits the open connections of a port. An idle connection never makes a new one wait: the server
//! closes the idle one.
//!
//! A connection is *proven* once a review has been answered on it, since its client is then most
//! likely an API server. Proven connections may be idle for longer, and are closed last.

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::Context;
use std::time::Duration;

use futures_util::task::AtomicWaker;
use prometheus_client::metrics::counter::Counter;
use tokio::sync::Notify;
use tokio::time::Instant;

/// How many connections are normal for one address: an API server opens several at a time.
const USUAL_CONNECTIONS_PER_ADDRESS: usize = 16;

/// What the server has answered a request with.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Answered {
    /// A review, which makes the connection a proven one.
    WithReview,
    /// An error, or the response to a probe.
    WithoutReview,
}

/// How long the server waits for a client before closing the connection.
#[derive(Clone, Copy, Debug)]
pub(super) struct IdleTimeouts {
    /// Until a review has been answered on the connection.
    pub(super) unproven: Duration,
    /// After the first answered review.
    pub(super) proven: Duration,
}

/// The open connections of a port.
#[derive(Debug)]
pub(super) struct Connections {
    limit: usize,
    open: Mutex<ConnectionTable>,
    /// Notified when a connection ends, or when the server begins to wait for a client.
    changed: Notify,
    /// Counts the connections that were closed for new ones.
    displaced: Counter,
}

#[derive(Debug, Default)]
struct ConnectionTable {
    last_number: u64,
    by_number: HashMap<u64, ConnectionState>,
    by_address: HashMap<IpAddr, AddressCounts>,
}

/// How many connections an address has.
#[derive(Clone, Copy, Debug, Default)]
struct AddressCounts {
    unproven: usize,
    proven: usize,
}

#[derive(Debug)]
struct ConnectionState {
    address: IpAddr,
    /// Since when the server has been waiting for the client; `None` while the client waits for the
    /// server.
    waits_since: Option<Instant>,
    /// Whether a review has been answered on the connection. If so, the client is most likely an
    /// API server.
    proven: bool,
    /// Whether a request is in progress. A request has a separate deadline, at which the client
    /// gets an answer.
    has_request: bool,
    closed: Arc<CloseSignal>,
}

/// A connection that was added to the [`Connections`] of a port.
pub(super) struct Registration {
    /// Identifies the connection in later calls.
    pub(super) number: u64,
    pub(super) closed: Arc<CloseSignal>,
}

/// Tells the task of a connection that the server has closed the connection.
#[derive(Debug, Default)]
pub(super) struct CloseSignal {
    closed: AtomicBool,
    task: AtomicWaker,
}

impl CloseSignal {
    /// Returns whether the connection is closed. If not, closing the connection wakes the current
    /// task.
    pub(super) fn poll(&self, context: &Context<'_>) -> bool {
        self.task.register(context.waker());
        self.closed.load(Ordering::Acquire)
    }

    fn close(&self) {
        self.closed.store(true, Ordering::Release);
        self.task.wake();
    }
}

impl AddressCounts {
    fn count(self, proven: bool) -> usize {
        if proven { self.proven } else { self.unproven }
    }
}

impl Connections {
    pub(super) fn new(limit: usize, displaced: Counter) -> Self {
        Self { limit, open: Mutex::default(), changed: Notify::new(), displaced }
    }

    /// Waits until there is room for another connection, or until an idle connection can be closed
    /// to make room.
    pub(super) async fn wait_for_room(&self) {
        loop {
            let changed = self.changed.notified();
            {
                let open = self.open();
                let mut connections = open.by_number.values();
                let can_close_one = connections.any(|connection| connection.waits_since.is_some());
                if can_close_one || open.by_number.len() < self.limit {
                    return;
                }
            }
            changed.await;
        }
    }

    /// Adds a new connection. If the limit is reached, closes one whose client keeps the server
    /// waiting.
    pub(super) fn add(&self, address: IpAddr) -> Registration {
        let mut open = self.open();
        if open.by_number.len() >= self.limit
            && let Some(number) = open.choose_for_closing()
        {
            open.close(number);
            self.displaced.inc();
        }
        open.add(address)
    }

    /// Adds a connection that the kernel had accepted before the port closed. Such connections are
    /// few, so they displace no other.
    pub(super) fn add_beyond_limit(&self, address: IpAddr) -> Registration {
        self.open().add(address)
    }

    /// Removes a connection that has ended.
    pub(super) fn remove(&self, number: u64) {
        self.open().remove(number);
        self.changed.notify_one();
    }

    /// Records that a request begins: the server waits for the body.
    pub(super) fn on_headers_received(&self, number: u64) {
        self.update(number, |connection| {
            connection.waits_since = Some(Instant::now());
            connection.has_request = true;
        });
    }

    /// Records that the client waits for the server.
    pub(super) fn on_body_received(&self, number: u64) {
        self.update(number, |connection| connection.waits_since = None);
    }

    /// Records that a request is answered: the server waits for the next one.
    pub(super) fn on_answered(&self, number: u64, answered: Answered) {
        self.update(number, |connection| {
            connection.waits_since = Some(Instant::now());
            connection.has_request = false;
        });

        if answered == Answered::WithReview {
            self.open().prove(number);
        }
        self.changed.notify_one();
    }

    /// Closes connections whose client has kept the server waiting for too long.
    pub(super) fn close_late(&self, timeouts: IdleTimeouts) {
        self.open().close_late(Instant::now(), timeouts);
        self.changed.notify_one();
    }

    fn update(&self, number: u64, change: impl FnOnce(&mut ConnectionState)) {
        // A connection that the server has closed is no longer in the map.
        if let Some(connection) = self.open().by_number.get_mut(&number) {
            change(connection);
        }
    }

    // No code that can panic runs while the lock is held.
    fn open(&self) -> MutexGuard<'_, ConnectionTable> {
        self.open.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl ConnectionTable {
    fn add(&mut self, address: IpAddr) -> Registration {
        self.last_number += 1;
        let closed = Arc::<CloseSignal>::default();
        let connection = ConnectionState {
            address,
            waits_since: Some(Instant::now()),
            proven: false,
            has_request: false,
            closed: Arc::clone(&closed),
        };

        self.by_number.insert(self.last_number, connection);
        self.by_address.entry(address).or_default().unproven += 1;
        Registration { number: self.last_number, closed }
    }

    fn remove(&mut self, number: u64) -> Option<ConnectionState> {
        let connection = self.by_number.remove(&number)?;
        if let Some(counts) = self.by_address.get_mut(&connection.address) {
            counts.proven -= usize::from(connection.proven);
            counts.unproven -= usize::from(!connection.proven);
            if counts.unproven + counts.proven == 0 {
                self.by_address.remove(&connection.address);
            }
        }

        Some(connection)
    }

    fn prove(&mut self, number: u64) {
        let Some(connection) = self.by_number.get_mut(&number) else { return };
        if connection.proven {
            return;
        }

        connection.proven = true;
        if let Some(counts) = self.by_address.get_mut(&connection.address) {
            counts.unproven -= 1;
            counts.proven += 1;
        }
    }

    fn close(&mut self, number: u64) {
        if let Some(connection) = self.remove(number) {
            connection.closed.close();
        }
    }

    /// Chooses the connection to close for a new one. Unproven connections come before proven ones,
    /// and within each group those of an address with unusually many. Among these, it is the one
    /// that the server has waited for longest.
    fn choose_for_closing(&self) -> Option<u64> {
        for proven in [false, true] {
            if let Some(address) = self.crowded_address(proven)
                && let Some(number) = self.longest_waiting_among(proven, Some(address))
            {
                return Some(number);
            }
            if let Some(number) = self.longest_waiting_among(proven, None) {
                return Some(number);
            }
        }
        None
    }

    /// Returns the connection that the server has waited for longest, among the proven or the
    /// unproven connections, of one address or of all.
    fn longest_waiting_among(&self, proven: bool, address: Option<IpAddr>) -> Option<u64> {
        let (_, number) = self
            .by_number
            .iter()
            .filter(|(_, connection)| connection.proven == proven)
            .filter(|(_, connection)| address.is_none_or(|address| connection.address == address))
            .filter_map(|(number, connection)| Some((connection.waits_since?, *number)))
            .min()?;
        Some(number)
    }

    /// Returns the address with the most proven or unproven connections, if their number exceeds
    /// `USUAL_CONNECTIONS_PER_ADDRESS`.
    fn crowded_address(&self, proven: bool) -> Option<IpAddr> {
        let counts =
            self.by_address.iter().map(|(address, counts)| (counts.count(proven), address));
        let (count, address) = counts.max()?;
        (count > USUAL_CONNECTIONS_PER_ADDRESS).then_some(*address)
    }

    fn close_late(&mut self, now: Instant, timeouts: IdleTimeouts) {
        let mut late = Vec::new();
        for (number, connection) in &self.by_number {
            let Some(since) = connection.waits_since else { continue };
            let timeout = if connection.proven { timeouts.proven } else { timeouts.unproven };
            // A request in progress has its own deadline.
            if !connection.has_request && now.duration_since(since) >= timeout {
                late.push(*number);
            }
        }

        for number in late {
            self.close(number);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use super::*;

    const TIMEOUTS: IdleTimeouts =
        IdleTimeouts { unproven: Duration::from_secs(10), proven: Duration::from_mins(2) };

    fn address(number: u8) -> IpAddr {
        Ipv4Addr::new(10, 0, 0, number).into()
    }

    fn is_closed(Registration { closed, .. }: &Registration) -> bool {
        closed.closed.load(Ordering::Acquire)
    }

    async fn add_later(connections: &Connections, number: u8) -> Registration {
        tokio::time::advance(Duration::from_millis(1)).await;
        connections.add(address(number))
    }

    #[tokio::test(start_paused = true)]
    async fn add_at_limit_closes_the_longest_waiting() {
        let connections = Connections::new(3, Counter::default());
        let served = add_later(&connections, 1).await;
        let (first, second) = (add_later(&connections, 1).await, add_later(&connections, 2).await);
        connections.on_body_received(served.number);

        let third = add_later(&connections, 1).await;
        assert!(is_closed(&first));
        assert!(!is_closed(&served));
        assert!(!is_closed(&second));
        assert!(!is_closed(&third));

        tokio::time::advance(Duration::from_millis(1)).await;
        connections.on_headers_received(second.number);
        let _fourth = add_later(&connections, 1).await;
        assert!(is_closed(&third), "a request has begun on the second");
        assert!(!is_closed(&second), "a request has begun on the second");
    }

    /// In both cases, a connection from another address has been idle for longer.
    #[tokio::test(start_paused = true)]
    async fn add_at_limit_closes_unproven_then_crowded_first() {
        let connections = Connections::new(USUAL_CONNECTIONS_PER_ADDRESS + 2, Counter::default());
        let api_server = add_later(&connections, 1).await;
        let mut crowd = Vec::new();
        for _ in 0..=USUAL_CONNECTIONS_PER_ADDRESS {
            crowd.push(add_later(&connections, 2).await);
        }

        crowd.push(add_later(&connections, 2).await);
        assert!(is_closed(&crowd[0]));
        assert!(!is_closed(&api_server));

        connections.on_answered(api_server.number, Answered::WithReview);
        for Registration { number, .. } in &crowd {
            tokio::time::advance(Duration::from_millis(1)).await;
            connections.on_answered(*number, Answered::WithReview);
        }

        crowd.push(add_later(&connections, 2).await);
        assert!(is_closed(&crowd[1]));
        assert!(!is_closed(&api_server));

        crowd.push(add_later(&connections, 2).await);
        assert!(
            is_closed(&crowd[USUAL_CONNECTIONS_PER_ADDRESS + 2]),
            "no review was answered on it"
        );
        assert!(!is_closed(&crowd[2]), "no review was answered on it");
    }

    #[tokio::test(start_paused = true)]
    async fn room_waits_while_all_clients_are_served() {
        let connections = Connections::new(1, Counter::default());
        let Registration { number, .. } = connections.add(address(1));
        connections.on_body_received(number);
        let wait_for_room = async || {
            tokio::time::timeout(Duration::from_secs(1), connections.wait_for_room()).await.is_ok()
        };
        assert!(!wait_for_room().await);

        connections.on_answered(number, Answered::WithoutReview);
        assert!(wait_for_room().await);
    }

    #[tokio::test(start_paused = true)]
    async fn close_late_waits_longer_after_an_answered_review() {
        let connections = Connections::new(9, Counter::default());
        let [silent, other, proven, served] = std::array::from_fn(|_| connections.add(address(1)));
        connections.on_answered(other.number, Answered::WithoutReview);
        connections.on_answered(proven.number, Answered::WithReview);
        connections.on_body_received(served.number);

        let closed = || [&silent, &other, &proven, &served].map(is_closed);
        let late = |after| connections.open().close_late(Instant::now() + after, TIMEOUTS);
        late(Duration::from_secs(9));
        assert_eq!(closed(), [false; 4]);

        late(TIMEOUTS.unproven);
        assert_eq!(closed(), [true, true, false, false]);
        late(TIMEOUTS.proven);
        assert_eq!(closed(), [true, true, true, false]);

        connections.remove(served.number);
        assert!(connections.open().by_address.is_empty());
    }
}
