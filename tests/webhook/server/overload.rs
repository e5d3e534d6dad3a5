//! Tests a server that gets more long reviews than it can validate at once.

use std::sync::Arc;

use super::validators::{Gate, Gated};
use crate::support::client::{connect, post};
use crate::support::{accepted, review_of, start, until};

/// Makes a body long, so that the server needs a free place to read and validate it.
fn long(body: String) -> String {
    body + &" ".repeat(300 * 1024)
}

#[tokio::test(flavor = "multi_thread")]
async fn long_review_without_a_place_gets_503_in_half_its_time() {
    let gate = Arc::new(Gate::default());
    let validate = Arc::new(Gated(Arc::clone(&gate)));
    let server = start(|config| {
        config.validate = validate;
        config.limits.max_concurrent = 1;
    });
    let (https, ca) = (server.addresses.https, server.ca.clone());
    let review = long(review_of(1, "held", ""));
    let held = tokio::spawn(async move { post(https, &ca, "/validate?timeout=30s", &review).await });
    let in_flight = "controller_runtime_webhook_requests_in_flight{webhook=\"/validate\"}";
    until("one is being validated", async || server.metric(in_flight).await == 1).await;
    let mut client = connect(server.addresses.https, &server.ca).await;
    until("the place is taken", async || {
        let answer = client.post("/mutate?timeout=1s", &long("no json".to_owned())).await.unwrap();
        let shed = answer.status == 503;
        assert!(!shed || (answer.header("retry-after") == Some("1") && answer.body.contains("try again")));
        assert!(!answer.closes());
        shed
    })
    .await;
    assert_eq!(client.post("/mutate", "no json").await.unwrap().status, 400, "a short one needs no room");
    assert!(server.metric("etcd_warden_shed_total").await >= 1);
    gate.open();
    assert!(held.await.unwrap().allowed());
    let next = long(accepted());
    until("the place is free", async || client.post("/validate", &next).await.unwrap().status == 200).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn work_past_its_deadline_keeps_its_place() {
    let gate = Arc::new(Gate::default());
    let validate = Arc::new(Gated(Arc::clone(&gate)));
    let server = start(|config| {
        config.validate = validate;
        config.limits.max_concurrent = 1;
    });
    let review = long(review_of(1, "held", ""));
    let late = post(server.addresses.https, &server.ca, "/validate?timeout=200ms", &review).await;
    assert!(late.body.contains("504"), "{late:?}");
    let next =
        async || post(server.addresses.https, &server.ca, "/validate?timeout=1s", &review).await.status;
    assert_eq!(next().await, 503, "the thread is still at work");
    gate.open();
    until("the thread is done", async || next().await == 200).await;
}
