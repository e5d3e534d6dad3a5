//! An untrusted client that occupies connections without sending valid reviews, and an API server
//! that uses the same server.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::{Duration, Instant};

use rustls::ClientConfig;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpSocket, TcpStream};
use tokio::time::{interval, sleep, timeout};
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

use super::SOON;
use super::client::Client;

/// How long an API server waits for the response to a review, and the kubelet for the response to a
/// probe.
pub const PATIENCE: Duration = Duration::from_secs(5);

/// Opens one connection after another and keeps each open for as long as the server allows it, with
/// a pause in between. `number` determines what the client sends. Never returns.
pub async fn stranger(number: usize, https: SocketAddr, tls: Arc<ClientConfig>, pause: Duration) {
    loop {
        // Opens the next connection, whatever has ended this one.
        let _ = occupy(number, https, Arc::clone(&tls)).await;
        sleep(pause).await;
    }
}

async fn occupy(number: usize, https: SocketAddr, tls: Arc<ClientConfig>) -> io::Result<()> {
    const HEAD: &str =
        "POST /validate?timeout=30s HTTP/1.1\r\nHost: a\r\nContent-Type: application/json\r\n";

    let mut socket = TcpStream::connect(https).await?;
    if number.is_multiple_of(5) {
        return until_closed(&mut socket).await;
    }

    let mut stream =
        TlsConnector::from(tls).connect("localhost".try_into().unwrap(), socket).await?;
    match number % 5 {
        1 => {}
        2 => stream.write_all(b"GET /livez HTTP/1.1\r\nHost: a\r\n\r\n").await?,
        3 => return send_slowly(stream, &format!("{HEAD}X-Slow: ")).await,
        _ => return send_slowly(stream, &format!("{HEAD}Content-Length: 5000\r\n\r\n")).await,
    }
    until_closed(&mut stream).await
}

async fn until_closed(stream: &mut (impl AsyncRead + Unpin)) -> io::Result<()> {
    let mut buffer = [0; 1024];
    while stream.read(&mut buffer).await? > 0 {}
    Ok(())
}

/// Sends the beginning of a request, and then one byte per second.
async fn send_slowly(mut stream: TlsStream<TcpStream>, beginning: &str) -> io::Result<()> {
    stream.write_all(beginning.as_bytes()).await?;
    loop {
        let mut buffer = [0; 1024];
        match timeout(Duration::from_secs(1), stream.read(&mut buffer)).await {
            Ok(Ok(0)) => return Ok(()),
            Ok(read) => drop(read?),
            Err(_) => stream.write_all(b"a").await?,
        }
    }
}

/// The results of an API server's requests.
#[derive(Debug, Default)]
pub struct Seen {
    latencies: Vec<Duration>,
    /// Number of reviews without a response in time, or with another status than 200.
    pub lost: usize,
}

impl Seen {
    pub fn add(&mut self, other: Self) {
        self.latencies.extend(other.latencies);
        self.lost += other.lost;
    }

    pub fn answered(&self) -> usize {
        self.latencies.len()
    }

    /// Returns the time within which so many of a thousand responses arrived.
    pub fn within(&mut self, of_a_thousand: usize) -> Duration {
        self.latencies.sort_unstable();
        let last = self.latencies.len().saturating_sub(1);
        self.latencies
            .get((self.latencies.len() * of_a_thousand / 1000).min(last))
            .copied()
            .unwrap_or_default()
    }
}

/// Opens a connection from another address than that of the untrusted clients.
pub async fn connect(https: SocketAddr, tls: Arc<ClientConfig>) -> io::Result<Client> {
    let socket = TcpSocket::new_v4()?;
    socket.bind(SocketAddr::from((Ipv4Addr::new(127, 0, 0, 2), 0)))?;
    let connecting = async {
        let socket = socket.connect(https).await?;
        socket.set_nodelay(true)?;
        TlsConnector::from(tls).connect("localhost".try_into().unwrap(), socket).await
    };
    let stream = timeout(PATIENCE, connecting).await.map_err(|_| io::ErrorKind::TimedOut)??;
    Ok(Client { stream })
}

/// Sends a review every `pause` until `time` is over. With `again`, opens a new connection for each
/// one.
pub async fn api_server(
    https: SocketAddr,
    tls: Arc<ClientConfig>,
    review: Arc<String>,
    (pause, time): (Duration, Duration),
    again: bool,
) -> Seen {
    let (mut seen, mut client) = (Seen::default(), None);
    let (mut ticks, end) = (interval(pause), Instant::now() + time);
    while Instant::now() < end {
        ticks.tick().await;
        let began = Instant::now();
        let asking = async {
            if client.is_none() || again {
                client = Some(connect(https, Arc::clone(&tls)).await?);
            }
            let Some(client) = &mut client else { return Err(io::ErrorKind::NotConnected.into()) };
            client.post("/validate", &review).await
        };

        match timeout(PATIENCE, asking).await {
            Ok(Ok(answer)) if answer.status == 200 => seen.latencies.push(began.elapsed()),
            _ => {
                seen.lost += 1;
                client = None;
            }
        }
    }

    assert!(end.elapsed() < SOON, "it ends in time");
    seen
}
