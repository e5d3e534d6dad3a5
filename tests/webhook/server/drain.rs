//! Tests the shutdown of a server, and that no request is lost.

use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use rustix::process::Signal;
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::validators::{Gate, Gated};
use crate::support::client::{Client, Options, connect, connect_with, plain, post};
use crate::support::clock::StoppedClock;
use crate::support::process::spawn;
use crate::support::serving::serve;
use crate::support::{SOON, accepted, review_of, start, until};

const CLIENTS: usize = 64;

/// State that the clients share while a server drains.
struct Shared {
    /// The server that is about to shut down. Clients connect to it until it asks them to close the
    /// connection.
    first: SocketAddr,
    second: SocketAddr,
    tls: Arc<rustls::ClientConfig>,
}

/// Sends reviews without a pause. Connects to the second server when the first one answers with
/// `Connection: close`.
async fn client(shared: Arc<Shared>) {
    let mut connection =
        connect_with(Arc::clone(&shared.tls), "localhost", shared.first).await.unwrap();
    loop {
        let answer = connection
            .post("/validate", &accepted())
            .await
            .expect("an accepted request is answered");
        assert!(answer.allowed());
        if answer.closes() {
            break;
        }
    }

    let mut connection =
        connect_with(Arc::clone(&shared.tls), "localhost", shared.second).await.unwrap();
    assert!(connection.post("/validate", &accepted()).await.unwrap().allowed());
}

#[tokio::test(flavor = "multi_thread")]
async fn shutdown_loses_no_request_of_64_clients() {
    let directory = tempfile::tempdir().unwrap();
    let arguments = ["--drain-time", "15s", "--audit", "off"];
    let mut first = spawn(directory.path(), &arguments);
    let second = spawn(directory.path(), &arguments);
    let tls = Arc::new(Options::new(&first.ca).config());
    let shared = Arc::new(Shared { first: first.https, second: second.https, tls });
    let clients: Vec<_> = (0..CLIENTS).map(|_| tokio::spawn(client(Arc::clone(&shared)))).collect();
    until("all are at work", async || connections(first.probes).await == CLIENTS).await;
    first.signal(Signal::TERM);

    for client in clients {
        timeout(SOON, client).await.expect("it moves to the second server").unwrap();
    }
    assert!(tokio::task::spawn_blocking(move || first.status()).await.unwrap().success());
}

async fn connections(probes: SocketAddr) -> usize {
    let metrics = plain(probes, "/metrics").await.body;
    let line = metrics.lines().find_map(|line| line.strip_prefix("etcd_warden_connections "));
    line.unwrap().parse().unwrap()
}

#[tokio::test]
async fn a_request_in_flight_is_answered_after_accepting_has_ended() {
    let clock = StoppedClock::new();
    let gate = Arc::new(Gate::default());
    let validate = Arc::new(Gated(Arc::clone(&gate)));
    let server = start(|config| config.validate = validate);
    let (https, ca) = (server.addresses.https, server.ca.clone());
    let long = review_of(1, "held", &"x".repeat(200 * 1024));
    let held = tokio::spawn(async move { post(https, &ca, "/validate?timeout=30s", &long).await });
    gate.until_reached_by(1).await;
    drop(clock);
    server.shutdown.drain();
    until("nobody listens", async || TcpStream::connect(https).await.is_err()).await;

    assert_eq!(server.probe("/livez").await.status, 200, "the plain port stays to the end");
    gate.open();
    assert!(held.await.unwrap().allowed());
    assert!(timeout(SOON, server.done).await.unwrap().unwrap().is_ok());
}

#[tokio::test(flavor = "multi_thread")]
async fn shutdown_waits_for_first_requests() {
    let server = start(|config| {
        config.limits.handshake = SOON;
        config.limits.first_request = SOON;
    });
    let https = server.addresses.https;
    let shaken = connect(https, &server.ca).await;
    let silent = TcpStream::connect(https).await.unwrap();
    until("both are held", async || server.metric("etcd_warden_connections").await == 2).await;
    server.shutdown.drain();
    until("nobody listens", async || TcpStream::connect(https).await.is_err()).await;
    tokio::time::sleep(Duration::from_millis(100)).await;

    assert!(!server.done.is_finished());
    for mut client in [shaken, handshake(silent, &server.ca).await] {
        let answer = client.post("/validate", &accepted()).await.unwrap();
        assert!(answer.allowed());
        assert!(answer.closes());
    }
    assert!(timeout(SOON, server.done).await.unwrap().unwrap().is_ok());
}

async fn handshake(socket: TcpStream, ca: &Path) -> Client {
    let connector = tokio_rustls::TlsConnector::from(Arc::new(Options::new(ca).config()));
    let name = rustls::pki_types::ServerName::try_from("localhost").unwrap();
    Client { stream: connector.connect(name, socket).await.unwrap() }
}

#[tokio::test]
async fn silent_connections_delay_shutdown_only_briefly() {
    let clock = StoppedClock::new();
    let server = start(|config| {
        config.limits.handshake = Duration::from_millis(200);
        config.limits.first_request = Duration::from_millis(200);
    });
    let _silent = TcpStream::connect(server.addresses.https).await.unwrap();
    let _shaken = connect(server.addresses.https, &server.ca).await;
    drop(clock);
    server.shutdown.drain();
    assert!(timeout(SOON, server.done).await.unwrap().unwrap().is_ok());
}

#[tokio::test(flavor = "multi_thread")]
async fn idle_connections_do_not_delay_shutdown() {
    let mut server = serve(&[]);
    let mut idle = connect(server.addresses.https, &server.ca).await;
    assert!(idle.post("/validate", &accepted()).await.unwrap().allowed());
    server.process.signal(Signal::TERM);
    assert!(server.process.status().success());
    assert!(idle.closed().await);
}

#[test]
fn second_signal_exits_at_once() {
    for (second, status) in [(Signal::TERM, 143), (Signal::INT, 130)] {
        let directory = tempfile::tempdir().unwrap();
        let mut server = spawn(directory.path(), &["--drain-time", "1h", "--audit", "off"]);
        server.signal(Signal::TERM);
        wait_until_not_ready(server.probes);
        server.signal(second);
        assert_eq!(server.status().code(), Some(status));
    }
}

fn wait_until_not_ready(probes: SocketAddr) {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    runtime.block_on(until("not ready", async || plain(probes, "/readyz").await.status == 503));
}

#[test]
fn interrupt_drains_too() {
    let directory = tempfile::tempdir().unwrap();
    let mut server = spawn(directory.path(), &["--drain-time", "0s"]);
    server.signal(Signal::INT);
    assert_eq!(server.status().code(), Some(0));
}

#[tokio::test]
async fn request_beyond_the_grace_period_is_aborted() {
    let clock = StoppedClock::new();
    let gate = Arc::new(Gate::default());
    let validate = Arc::new(Gated(Arc::clone(&gate)));
    let server = start(|config| {
        config.validate = validate;
        config.shutdown_grace = Duration::from_millis(100);
        config.limits.handshake = Duration::from_millis(500);
        config.limits.first_request = Duration::from_millis(500);
    });

    let mut client = connect(server.addresses.https, &server.ca).await;
    let long = review_of(1, "held", &"x".repeat(200 * 1024));
    let held = tokio::spawn(async move { client.post("/validate?timeout=30s", &long).await });
    gate.until_reached_by(1).await;
    drop(clock);

    // This is the connection's first request, so the time that the server waits for it is limited
    // too.
    server.shutdown.drain();
    let ended = timeout(SOON * 2, server.done).await.unwrap().unwrap();
    assert!(ended.is_err_and(|error| error.to_string().contains("--shutdown-grace")));
    assert!(held.await.unwrap().is_err());
    gate.open();
}
