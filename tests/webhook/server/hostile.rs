//! Tests unexpected and hostile input on the HTTPS port.

use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use crate::support::client::{Options, connect, post};
use crate::support::clock::StoppedClock;
use crate::support::serving::serve;
use crate::support::{accepted, process, start, until};

async fn still_answers(https: SocketAddr, ca: &Path) {
    assert!(post(https, ca, "/validate", &accepted()).await.allowed());
}

/// Sends bytes without TLS and reads until the server closes the connection.
async fn raw(https: SocketAddr, bytes: &[u8]) -> Vec<u8> {
    let mut stream = TcpStream::connect(https).await.unwrap();
    stream.write_all(bytes).await.unwrap();
    let mut answer = Vec::new();
    // A reset also ends the connection.
    let _ = stream.read_to_end(&mut answer).await;
    answer
}

#[tokio::test(flavor = "multi_thread")]
async fn bytes_without_tls_are_rejected_and_counted() {
    let server = serve(&[]);
    for bytes in [
        b"GET / HTTP/1.1\r\nHost: a\r\n\r\n".as_slice(),
        b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n",
        &[0x16, 0x03, 0x01, 0x00, 0x05, 1, 2, 3, 4, 5],
        &[0xff; 4096],
    ] {
        let answer = raw(server.addresses.https, bytes).await;
        assert!(!answer.starts_with(b"HTTP"), "{answer:?}");
    }

    let failed = "etcd_warden_handshake_failures_total{reason=\"tls\"}";
    until("four handshakes have failed", async || server.metric(failed).await == 4).await;
    still_answers(server.addresses.https, &server.ca).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn handshake_times_out() {
    let server = start(|config| config.limits.handshake = Duration::from_millis(100));
    assert_eq!(raw(server.addresses.https, &[0x16, 0x03, 0x01]).await, b"");
    let failed = "etcd_warden_handshake_failures_total{reason=\"timeout\"}";
    until("the handshake has timed out", async || server.metric(failed).await == 1).await;
    until("the connection is gone", async || server.metric("etcd_warden_connections").await == 0)
        .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_http2_preface_inside_tls_ends_the_connection() {
    let server = serve(&[]);
    let mut client = connect(server.addresses.https, &server.ca).await;
    client.send(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0").await.unwrap();
    assert!(client.closed().await);
    still_answers(server.addresses.https, &server.ca).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn unknown_server_name_gets_the_only_certificate() {
    let server = serve(&[]);
    let options = Options { name: "elsewhere.example", ..Options::new(&server.ca) };

    // The client, not the server, rejects the certificate.
    assert!(options.connect(server.addresses.https).await.is_err());
    let options = Options { name: "127.0.0.1", ..Options::new(&server.ca) };
    let mut without_name = options.connect(server.addresses.https).await.unwrap();
    assert!(without_name.post("/validate", &accepted()).await.unwrap().allowed());
}

#[tokio::test]
async fn thousand_silent_connections_delay_no_review() {
    let _clock = StoppedClock::new();
    let server = start(|_| {});
    let mut silent = Vec::new();
    for _ in 0..1000 {
        silent.push(TcpStream::connect(server.addresses.https).await.unwrap());
    }

    until("all are held", async || server.metric("etcd_warden_connections").await >= 1000).await;
    for _ in 0..20 {
        still_answers(server.addresses.https, &server.ca).await;
    }

    drop(silent);
    until("all are gone", async || server.metric("etcd_warden_connections").await == 0).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn slow_body_ends_at_the_deadline() {
    let server = serve(&[]);
    let mut client = connect(server.addresses.https, &server.ca).await;
    client.send(b"POST /validate?timeout=500ms HTTP/1.1\r\nHost: a\r\nContent-Type: application/json\r\nContent-Length: 5000\r\n\r\n").await.unwrap();
    let (mut read, mut write) = tokio::io::split(client.stream);
    let writing = tokio::spawn(async move {
        while write.write_all(b" ").await.is_ok() {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    });

    let mut answer = vec![0; 12];
    read.read_exact(&mut answer).await.unwrap();
    assert_eq!(answer, b"HTTP/1.1 408");

    writing.abort();
    still_answers(server.addresses.https, &server.ca).await;
}

/// `serde_json` parses the string under this key as JSON, each time with a new limit of depth.
#[tokio::test(flavor = "multi_thread")]
async fn json_nested_in_strings_overflows_no_stack() {
    let mut nested = "1".to_owned();
    for _ in 0..150 {
        let text = format!("{}{nested}{}", "[".repeat(120), "]".repeat(120));
        let text = text.replace('\\', r"\u005c").replace('"', r"\u0022");
        nested = format!(r#"{{"\u0024serde_json::private::RawValue":"{text}"}}"#);
    }
    let mut review: serde_json::Value = serde_json::from_str(&accepted()).unwrap();
    review["request"]["object"]["spec"]["schedulingConstraints"]["affinity"] = "NESTED".into();
    let review = review.to_string().replace(r#""NESTED""#, &nested);

    let directory = tempfile::tempdir().unwrap();
    let server = process::spawn(directory.path(), &[]);
    assert_eq!(post(server.https, &server.ca, "/validate", &review).await.status, 200);
    still_answers(server.https, &server.ca).await;
}
