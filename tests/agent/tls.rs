//! TLS between peers and to clients, with certificates as in etcd-druid's Secrets.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::time::Duration;

use etcd_warden::internal::member::{Scheme, TlsFiles, WaitReason};
use rustix::process::Signal;

use super::certificates::{Authority, mount, trust};
use super::network::Node;
use super::shop::{Shop, etcd};
use super::writer::until;

async fn with_tls(replicas: u32) -> Shop {
    let mut shop = Shop::open(replicas, &etcd("3.6")).await;
    (shop.config.endpoints.peer_scheme, shop.config.endpoints.client_scheme) =
        (Scheme::Https, Scheme::Https);
    // In tests, members connect from 127.0.0.1, whatever they listen on.
    shop.config.endpoints.skip_client_san_verification = true;
    shop.render();
    shop
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and etcd: tests/run agent"]
async fn three_members_form_with_tls_on_peers_and_clients() {
    let mut shop = with_tls(3).await;
    let (peers, clients) = (Authority::new("peers"), Authority::new("clients"));
    mount(&shop, &TlsFiles::PEER, &peers, &peers);
    mount(&shop, &TlsFiles::CLIENT, &clients, &clients);
    shop.form().await;

    assert_eq!(shop.members(&shop.client_url(0)).0, ["main-0", "main-1", "main-2"]);
    assert!(shop.probe(1, "/readyz").await.unwrap().starts_with("HTTP/1.1 200"));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and etcd: tests/run agent"]
async fn scaling_out_joins_with_tls() {
    let mut shop = with_tls(1).await;
    let (peers, clients) = (Authority::new("peers"), Authority::new("clients"));
    mount(&shop, &TlsFiles::PEER, &peers, &peers);
    mount(&shop, &TlsFiles::CLIENT, &clients, &clients);

    let cluster = shop.form().await;
    shop.config.replicas = 2;
    shop.render();
    shop.start(1);
    assert_eq!(shop.until_voter(1).await.cluster, Some(cluster));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and etcd: tests/run agent"]
async fn joiner_with_a_wrong_ca_or_certificate_is_not_added() {
    let mut shop = with_tls(1).await;
    let (peers, clients, other) =
        (Authority::new("peers"), Authority::new("clients"), Authority::new("other"));
    mount(&shop, &TlsFiles::PEER, &peers, &peers);
    mount(&shop, &TlsFiles::CLIENT, &clients, &clients);
    shop.form().await;

    let members = shop.members(&shop.client_url(0));
    shop.config.replicas = 2;
    shop.render();
    mount(&shop, &TlsFiles::CLIENT, &other, &clients);
    shop.start(1);
    shop.until_waiting(1, WaitReason::Certificate, &["UnknownIssuer"]).await;

    // A running etcd reads its certificate again, but not its CA. So it rejects what the other
    // authority has signed.
    mount(&shop, &TlsFiles::CLIENT, &other, &other);
    shop.until_waiting(1, WaitReason::Certificate, &["client certificate"]).await;
    mount(&shop, &TlsFiles::CLIENT, &clients, &clients);
    assert_eq!(shop.members(&shop.client_url(0)), members);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and etcd: tests/run agent"]
async fn a_source_with_tls_is_joined() {
    let mut shop = with_tls(1).await;
    let (peers, clients) = (Authority::new("peers"), Authority::new("clients"));
    mount(&shop, &TlsFiles::PEER, &peers, &peers);
    mount(&shop, &TlsFiles::CLIENT, &clients, &clients);

    let binary = shop.etcd.clone();
    shop.source(3, &binary).await;
    shop.start(0);
    shop.until_voter(0).await;
    assert_eq!(shop.members(&shop.client_url(0)).0, ["main-0", "source-1", "source-2", "source-3"]);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and etcd: tests/run agent"]
async fn joiner_that_peers_would_reject_is_not_added() {
    let mut shop = with_tls(1).await;
    let (peers, clients, other) =
        (Authority::new("peers"), Authority::new("clients"), Authority::new("other"));
    mount(&shop, &TlsFiles::PEER, &peers, &peers);
    mount(&shop, &TlsFiles::CLIENT, &clients, &clients);

    let binary = shop.etcd.clone();
    shop.source(1, &binary).await;
    mount(&shop, &TlsFiles::PEER, &other, &peers);
    shop.start(0);

    // The member's certificate is signed by an authority that the member itself doesn't trust.
    shop.until_waiting(
        0,
        WaitReason::Certificate,
        &["peer certificate of main-0", "UnknownIssuer"],
    )
    .await;
    mount(&shop, &TlsFiles::PEER, &other, &other);
    shop.until_waiting(
        0,
        WaitReason::Certificate,
        &["source-1", &shop.source_peer_url(1), "nothing was added"],
    )
    .await;
    mount(&shop, &TlsFiles::PEER, &peers, &other);
    trust(&shop, &TlsFiles::PEER, &[&peers, &other]);
    shop.until_waiting(
        0,
        WaitReason::Certificate,
        &["source-1", "rejects this member's peer certificate"],
    )
    .await;

    assert_eq!(shop.members(&shop.source_url(1)), (vec!["source-1".to_owned()], Vec::new()));
    mount(&shop, &TlsFiles::PEER, &peers, &peers);
    shop.until_voter(0).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and etcd: tests/run agent"]
async fn a_changed_ca_is_reported_until_etcd_was_started_with_it() {
    let mut shop = with_tls(1).await;
    let (peers, clients, next) =
        (Authority::new("peers"), Authority::new("clients"), Authority::new("next"));
    mount(&shop, &TlsFiles::PEER, &peers, &peers);
    mount(&shop, &TlsFiles::CLIENT, &clients, &clients);
    shop.form().await;

    assert!(!shop.report(0).unwrap().ca_changed);
    trust(&shop, &TlsFiles::CLIENT, &[&clients, &next]);
    shop.until(0, "reported the change", |report| report.ca_changed).await;
    shop.end(0, Signal::TERM);
    shop.start(0);

    assert!(!shop.until_voter(0).await.ca_changed);
    // Now etcd trusts what the other authority has signed.
    mount(&shop, &TlsFiles::CLIENT, &next, &next);
    trust(&shop, &TlsFiles::CLIENT, &[&clients, &next]);
    assert_eq!(shop.members(&shop.client_url(0)).0, ["main-0"]);
}

/// Whether a member's peer port answers without TLS. `None` while it is closed.
fn has_plain_peer_port(shop: &Shop, ordinal: u32) -> Option<bool> {
    let mut stream = TcpStream::connect((shop.address(ordinal), 2380)).ok()?;
    stream.set_read_timeout(Some(Duration::from_secs(5))).unwrap();
    stream.write_all(b"GET /version HTTP/1.0\r\n\r\n").ok()?;
    let mut answer = Vec::new();
    stream.read_to_end(&mut answer).ok()?;
    Some(answer.starts_with(b"HTTP/1.0 200"))
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and etcd: tests/run agent"]
async fn listener_follows_a_peer_url_that_only_the_others_have_applied() {
    let mut shop = Shop::open(3, &etcd("3.6")).await;
    shop.connect(0).await;
    shop.form().await;
    let id = shop.until_voter(2).await.id.unwrap().to_string();
    shop.end(2, Signal::TERM);
    shop.network.delay_raft(Node::Member(2), Duration::from_hours(1));
    let peers = Authority::new("peers");
    mount(&shop, &TlsFiles::PEER, &peers, &peers);
    shop.config.endpoints.peer_scheme = Scheme::Https;
    shop.render();
    shop.start(2);
    until("listens as it is registered", || has_plain_peer_port(&shop, 2) == Some(true));

    let urls = format!("--peer-urls={}", shop.config.peer_urls(2).join(","));
    shop.etcdctl(&shop.client_url(0), &["member", "update", &id, &urls]);
    until("listens with TLS", || has_plain_peer_port(&shop, 2) == Some(false));
    shop.network.delay_raft(Node::Member(2), Duration::ZERO);
    shop.network.reset(Node::Member(2));
    shop.until_voter(2).await;
}
