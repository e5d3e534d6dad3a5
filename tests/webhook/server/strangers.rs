//! Tests that untrusted clients with many cheap connections can't cause the loss of a review.
//!
//! With a stopped clock, no timeout frees what they occupy. So an answer shows that they delay
//! nothing.

use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tokio::net::TcpStream;

use crate::support::client::{Client, Options, connect, plain, post};
use crate::support::clock::StoppedClock;
use crate::support::long::by_depth;
use crate::support::serving::serve;
use crate::support::strangers;
use crate::support::{accepted, rejected, review_of, start, until};

/// Opens a connection from another address than that of the untrusted clients.
async fn api_server(https: SocketAddr, ca: &Path) -> Client {
    let tls = Arc::new(Options::new(ca).config());
    strangers::connect(https, tls).await.expect("a new connection is accepted in time")
}

fn begun(length: usize) -> String {
    format!(
        "POST /validate?timeout=30s HTTP/1.1\r\nHost: a\r\nContent-Type: application/json\r\n\
         Content-Length: {length}\r\n\r\n{{"
    )
}

#[tokio::test]
async fn slow_bodies_cost_no_review() {
    let _clock = StoppedClock::new();
    let server = start(|config| config.limits.max_concurrent = 4);
    let mut slow = Vec::new();
    for _ in 0..40 {
        let mut client = connect(server.addresses.https, &server.ca).await;
        client.send(begun(5000).as_bytes()).await.unwrap();
        slow.push(client);
    }

    let mut client = api_server(server.addresses.https, &server.ca).await;
    for _ in 0..10 {
        assert_eq!(client.post("/validate", &accepted()).await.unwrap().status, 200);
    }
}

#[tokio::test]
async fn long_bodies_that_stop_cost_no_long_review() {
    let _clock = StoppedClock::new();
    let server = start(|config| config.limits.max_concurrent = 2);
    let mut slow = Vec::new();
    for _ in 0..20 {
        let mut client = connect(server.addresses.https, &server.ca).await;
        client.send(begun(7_000_000).as_bytes()).await.unwrap();
        client.send(" ".repeat(200_000).as_bytes()).await.unwrap();
        slow.push(client);
    }

    let mut client = api_server(server.addresses.https, &server.ca).await;
    let long = review_of(1, "long", &"x".repeat(300 * 1024));

    // The two bodies that have a place lose it after 2 s, and the next one is this review's.
    let pass = async {
        let in_flight = "controller_runtime_webhook_requests_in_flight{webhook=\"/validate\"}";
        until("all have arrived", async || server.metric(in_flight).await == 21).await;
        tokio::time::advance(Duration::from_millis(2100)).await;
    };
    assert_eq!(tokio::join!(client.post("/validate", &long), pass).0.unwrap().status, 200);
}

#[tokio::test]
async fn idle_connections_are_closed_for_new_ones() {
    let _clock = StoppedClock::new();
    let server = start(|config| config.limits.max_connections = 64);
    let mut kept = api_server(server.addresses.https, &server.ca).await;
    assert!(kept.post("/validate", &accepted()).await.unwrap().allowed());

    let mut idle = Vec::new();
    for _ in 0..200 {
        let asking = async {
            let mut client = Options::new(&server.ca).connect(server.addresses.https).await?;
            client.send(b"GET /livez HTTP/1.1\r\nHost: a\r\n\r\n").await?;
            client.answer().await.map(|_| client)
        };
        if let Ok(client) = asking.await {
            idle.push(client);
        }
    }

    assert!(idle.len() >= 64);
    let mut new = api_server(server.addresses.https, &server.ca).await;
    for client in [&mut new, &mut kept] {
        assert!(client.post("/validate", &accepted()).await.unwrap().allowed());
    }
    assert!(server.metric("etcd_warden_connections_displaced_total").await > 0);
}

#[tokio::test]
async fn probe_is_answered_despite_many_connections() {
    let _clock = StoppedClock::new();
    let server = start(|_| {});
    let probes = server.addresses.probes;
    let (mut asked, mut silent) = (Vec::new(), Vec::new());

    for _ in 0..300 {
        silent.push(TcpStream::connect(probes).await.unwrap());
        let mut client = Client { stream: TcpStream::connect(probes).await.unwrap() };
        client.send(b"GET /livez HTTP/1.1\r\nHost: a\r\n\r\n").await.unwrap();
        asked.push(client);
    }

    for _ in 0..3 {
        let answer = plain(probes, "/livez").await;
        assert_eq!((answer.status, answer.closes()), (200, true));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_flood_of_rejections_costs_no_review() {
    // Reviews compete only on several threads, where the clock can't stop. So they get the longest
    // deadline.
    let server = serve(&["--max-concurrent=1"]);
    let over = Arc::new(AtomicBool::new(false));
    let flood: Vec<_> = (0..64)
        .map(|_| {
            let (https, ca, over) = (server.addresses.https, server.ca.clone(), Arc::clone(&over));
            tokio::spawn(async move {
                let mut client = connect(https, &ca).await;
                while !over.load(Ordering::SeqCst) {
                    client.post("/validate", &rejected()).await.unwrap();
                }
            })
        })
        .collect();

    let mut client = api_server(server.addresses.https, &server.ca).await;
    for _ in 0..by_depth(30, 300, 300) {
        assert_eq!(client.post("/validate?timeout=30s", &accepted()).await.unwrap().status, 200);
    }

    over.store(true, Ordering::SeqCst);
    for task in flood {
        task.await.unwrap();
    }
}

/// If the server closed the connection with unread bytes, the connection would be reset and the
/// response lost.
#[tokio::test]
async fn client_with_a_too_long_body_gets_413() {
    let _clock = StoppedClock::new();
    let server = start(|_| {});
    let body = " ".repeat(9 * 1024 * 1024);
    for _ in 0..8 {
        assert_eq!(post(server.addresses.https, &server.ca, "/validate", &body).await.status, 413);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_head_of_40_kib_is_too_long() {
    let server = serve(&[]);
    let mut client = connect(server.addresses.https, &server.ca).await;
    let head =
        format!("POST /none HTTP/1.1\r\nHost: a\r\nX-Long: {}\r\n\r\n", "x".repeat(40 * 1024));

    // The server may close the connection before it has read everything.
    let _ = client.send(head.as_bytes()).await;
    let answer = client.answer().await;
    assert!(
        answer.as_ref().is_ok_and(|answer| answer.status == 431) || answer.is_err(),
        "{answer:?}"
    );
}

/// Validating all these values would take a gigabyte of memory.
#[tokio::test]
async fn a_body_of_millions_of_values_is_not_validated() {
    let _clock = StoppedClock::new();
    let server = start(|_| {});
    let zeros = "0,".repeat(3_000_000);
    let crowded = review_of(1, "u", "").replace("\"etcd\":{}", &format!("\"x\":[{zeros}0]"));
    let answer = post(server.addresses.https, &server.ca, "/validate", &crowded).await;
    assert_eq!(
        (answer.status, answer.body.contains("more than 100000 values")),
        (400, true),
        "{answer:?}"
    );
}

#[tokio::test]
async fn forged_rejection_needs_little_space_in_the_audit_log() {
    let _clock = StoppedClock::new();
    let server = start(|_| {});
    let key = "x".repeat(5 * 1024 * 1024);
    let name = "n".repeat(100_000);
    let long = review_of(-1, "long", "")
        .replace("note", &key)
        .replace("alice", &name)
        .replace("\"main\"", &format!("\"{name}\""));
    assert!(!post(server.addresses.https, &server.ca, "/validate", &long).await.allowed());

    let written = server.audit();
    let record: serde_json::Value = serde_json::from_str(written.trim()).unwrap();
    assert!(written.len() < 300 * 1024, "{}", written.len());
    assert!(record["manifestBytes"].as_u64().unwrap() > 5_000_000);
    assert!(record["manifest"].is_null());
    assert_eq!(record["object"]["hash"].as_str().unwrap().len(), 32);
}

/// A short version of `cargo bench --bench strangers`.
#[tokio::test]
async fn a_crowd_costs_neither_kept_nor_new_connections_a_review() {
    let _clock = StoppedClock::new();
    let server = start(|config| config.limits.max_connections = 64);
    let (https, tls) = (server.addresses.https, Arc::new(Options::new(&server.ca).config()));
    let crowd: Vec<_> = (0..500)
        .map(|number| {
            tokio::spawn(strangers::stranger(
                number,
                https,
                Arc::clone(&tls),
                Duration::from_secs(1),
            ))
        })
        .collect();

    until("the server is full", async || {
        server.metric("etcd_warden_connections_displaced_total").await > 0
    })
    .await;
    let mut kept = api_server(server.addresses.https, &server.ca).await;
    for _ in 0..12 {
        for client in [&mut kept, &mut api_server(server.addresses.https, &server.ca).await] {
            assert!(client.post("/validate", &accepted()).await.unwrap().allowed());
        }
        tokio::time::advance(Duration::from_millis(250)).await;
    }

    for task in crowd {
        task.abort();
    }
}
