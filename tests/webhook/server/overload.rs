//! Tests a server that gets more long reviews than it can validate at once.

use std::sync::Arc;
use std::time::Duration;

use super::validators::{Gate, Gated};
use crate::support::client::{Answer, Client, connect, post};
use crate::support::clock::StoppedClock;
use crate::support::{Running, accepted, review_of, start, until};

/// Makes a body long, so that the server needs a free place to read and validate it.
fn long(body: String) -> String {
    body + &" ".repeat(300 * 1024)
}

/// Sends a review with a deadline of four seconds, and lets just over two pass.
async fn mutate_for_half_its_time(server: &Running, client: &mut Client, body: &str) -> Answer {
    let pass = async {
        server.until_in_flight("/mutate").await;
        tokio::time::advance(Duration::from_millis(2100)).await;
    };
    tokio::join!(client.post("/mutate?timeout=5s", body), pass).0.unwrap()
}

#[tokio::test]
async fn long_review_without_a_place_gets_503_in_half_its_time() {
    let _clock = StoppedClock::new();
    let gate = Arc::new(Gate::default());
    let validate = Arc::new(Gated(Arc::clone(&gate)));
    let server = start(|config| {
        config.validate = validate;
        config.limits.max_concurrent = 1;
    });

    let (https, ca) = (server.addresses.https, server.ca.clone());
    let review = long(review_of(1, "held", ""));
    let held =
        tokio::spawn(async move { post(https, &ca, "/validate?timeout=30s", &review).await });
    gate.until_reached_by(1).await;

    let mut client = connect(server.addresses.https, &server.ca).await;
    let answer = mutate_for_half_its_time(&server, &mut client, &long("no json".to_owned())).await;
    assert_eq!((answer.status, answer.header("retry-after")), (503, Some("1")));
    assert!(answer.body.contains("try again"));
    assert!(!answer.closes());
    assert_eq!(
        client.post("/mutate", "no json").await.unwrap().status,
        400,
        "a short one needs no room"
    );
    assert!(server.metric("etcd_warden_shed_total").await >= 1);

    gate.open();
    assert!(held.await.unwrap().allowed());
    let next = long(accepted());
    until("the place is free", async || {
        client.post("/validate", &next).await.unwrap().status == 200
    })
    .await;
}

#[tokio::test]
async fn work_past_its_deadline_keeps_its_place() {
    let _clock = StoppedClock::new();
    let gate = Arc::new(Gate::default());
    let validate = Arc::new(Gated(Arc::clone(&gate)));
    let server = start(|config| {
        config.validate = validate;
        config.limits.max_concurrent = 1;
    });

    let review = long(review_of(1, "held", ""));
    let mut client = connect(server.addresses.https, &server.ca).await;
    let late = gate
        .delay(Duration::from_millis(200), client.post("/validate?timeout=200ms", &review))
        .await
        .unwrap();

    assert!(late.body.contains("504"), "{late:?}");
    let next = mutate_for_half_its_time(&server, &mut client, &review).await;
    assert_eq!(next.status, 503, "the thread is still at work");

    gate.open();
    assert!(client.post("/validate", &review).await.unwrap().allowed());
}
