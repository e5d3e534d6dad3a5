//! The network between members. Each member reaches each other member at a separate address, and
//! all bytes pass through this process. So a test can cut or reset a single line, or delay raft's
//! messages on it.

use std::collections::BTreeMap;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::time::{Duration, Instant};

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{mpsc, watch};

use super::shop::Shop;

/// One end of a line.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Node {
    /// A pod of the Etcd, by its ordinal.
    Member(u32),
    /// A member of the source, by its number.
    Source(u8),
}

/// How a line treats the connections that one node opens to another.
#[derive(Clone, Copy, Debug, Default)]
struct Line {
    /// Whether it drops everything without an error, like lost packets.
    is_cut: bool,
    /// The delay of raft's messages to the node that opened the connection. Everything else is as
    /// quick as ever: such a follower answers, but hasn't applied what the others have.
    raft_delay: Duration,
    /// The delay of all bytes, in each direction.
    delay: Duration,
    /// The limit of each connection.
    bytes_per_second: Option<u32>,
    /// Rises with every reset of all open connections.
    resets: u32,
}

/// All lines, by the node that opens connections and the node that accepts them.
#[derive(Default)]
pub struct Network(BTreeMap<(Node, Node), (Ipv4Addr, watch::Sender<Line>)>);

impl Network {
    /// Returns the address at which a node reaches another one, if they have a line.
    pub fn address(&self, from: Node, to: Node) -> Option<Ipv4Addr> {
        self.0.get(&(from, to)).map(|(address, _)| *address)
    }

    /// Whether the nodes reach each other at their real addresses.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    fn set(&self, is_meant: impl Fn(Node, Node) -> bool, change: impl Fn(&mut Line)) {
        for ((from, to), (_, line)) in &self.0 {
            if is_meant(*from, *to) {
                line.send_modify(&change);
            }
        }
    }

    /// Cuts or restores the lines between a node and some others, in both directions.
    pub fn cut(&self, node: Node, others: impl Fn(Node) -> bool, is_cut: bool) {
        let is_meant = |from, to| (from == node && others(to)) || (to == node && others(from));
        self.set(is_meant, |line| line.is_cut = is_cut);
    }

    /// Delays raft's messages to a node, so that it applies late what its cluster decides.
    pub fn delay_raft(&self, node: Node, delay: Duration) {
        self.set(|from, _| from == node, |line| line.raft_delay = delay);
    }

    /// Resets all open connections of a node.
    pub fn reset(&self, node: Node) {
        self.set(|from, to| from == node || to == node, |line| line.resets += 1);
    }
}

impl Shop {
    /// Creates a line between each pair of nodes. Must be called before any of them starts.
    pub async fn connect(&mut self, sources: u8) {
        let members = (0..self.config.replicas).map(Node::Member);
        let nodes: Vec<Node> = members.chain((1..=sources).map(Node::Source)).collect();
        let ports = [self.config.endpoints.peer_port, self.config.endpoints.client_port];
        let pairs = nodes.iter().flat_map(|from| nodes.iter().map(|to| (*from, *to)));

        let pairs: Vec<(Node, Node)> = pairs.filter(|(from, to)| from != to).collect();
        for (number, (from, to)) in (0..).zip(pairs) {
            let (address, line) = (self.line_address(number), watch::Sender::default());
            for port in ports {
                let listener = TcpListener::bind((address, port)).await.unwrap();
                tokio::spawn(serve(
                    listener,
                    (self.real_address(to), port).into(),
                    line.subscribe(),
                ));
            }
            self.network.0.insert((from, to), (address, line));
        }
    }
}

/// Forwards the connections of a listener over a distant or slow line.
pub async fn relay(
    listener: TcpListener,
    to: SocketAddr,
    delay: Duration,
    bytes_per_second: Option<u32>,
) {
    let line = watch::Sender::new(Line { delay, bytes_per_second, ..Line::default() });
    serve(listener, to, line.subscribe()).await;
}

async fn serve(listener: TcpListener, to: SocketAddr, line: watch::Receiver<Line>) {
    while let Ok((client, _)) = listener.accept().await {
        tokio::spawn(pass(client, to, line.clone()));
    }
}

/// Forwards one connection, until both ends have closed it or it is reset.
async fn pass(
    client: TcpStream,
    to: SocketAddr,
    mut line: watch::Receiver<Line>,
) -> io::Result<()> {
    let resets = line.borrow().resets;
    until_healed(&mut line).await;
    let server = TcpStream::connect(to).await?;
    client.set_nodelay(true)?;
    server.set_nodelay(true)?;

    let (mut from_client, to_client) = client.into_split();
    let (from_server, mut to_server) = server.into_split();
    let mut request = vec![0; 4096];
    let length = from_client.read(&mut request).await?;
    to_server.write_all(&request[..length]).await?;

    // A member requests the messages that are for it, and receives them as the response.
    let has_raft = request[..length].starts_with(b"GET /raft/stream");
    let both = async {
        tokio::join!(
            forward(from_client, to_server, line.clone(), false),
            forward(from_server, to_client, line.clone(), has_raft)
        )
    };

    let mut watched = line.clone();
    tokio::select! {
        _ = both => {}
        _ = watched.wait_for(|line| line.resets != resets) => {}
    }
    Ok(())
}

async fn until_healed(line: &mut watch::Receiver<Line>) {
    // This fails if the test has dropped the sender. Then the connection ends by itself.
    let _ = line.wait_for(|line| !line.is_cut).await;
}

async fn forward(
    mut from: OwnedReadHalf,
    mut to: OwnedWriteHalf,
    mut line: watch::Receiver<Line>,
    has_raft: bool,
) {
    let (later, mut due) = mpsc::unbounded_channel::<(Instant, Vec<u8>)>();
    let delays = line.clone();
    let read = async move {
        let mut buffer = vec![0; 1 << 16];
        while let Ok(length @ 1..) = from.read(&mut buffer).await {
            let line = *delays.borrow();
            if let Some(rate) = line.bytes_per_second {
                tokio::time::sleep(Duration::from_secs(length as u64) / rate).await;
            }

            let delay = if has_raft { line.delay + line.raft_delay } else { line.delay };
            if later.send((Instant::now() + delay, buffer[..length].to_vec())).is_err() {
                break;
            }
        }
    };

    let write = async move {
        while let Some((at, bytes)) = due.recv().await {
            tokio::time::sleep_until(at.into()).await;
            until_healed(&mut line).await;
            if to.write_all(&bytes).await.is_err() {
                break;
            }
        }
    };
    tokio::join!(read, write);
}
