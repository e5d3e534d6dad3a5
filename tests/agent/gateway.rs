//! Sends requests to etcd as JSON, through its gRPC gateway.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use serde_json::Value;

/// How long a request may take.
const ANSWERED_WITHIN: Duration = Duration::from_secs(3);

/// Sends a request to a member's gRPC gateway. Returns `None` unless the response is a success.
pub fn post(address: SocketAddr, path: &str, body: &Value) -> Option<Value> {
    let mut stream = TcpStream::connect_timeout(&address, Duration::from_secs(1)).ok()?;
    stream.set_read_timeout(Some(ANSWERED_WITHIN)).ok()?;
    let body = body.to_string();

    // HTTP/1.0, so that etcd doesn't send the response in chunks.
    write!(
        stream,
        "POST {path} HTTP/1.0\r\nhost: x\r\ncontent-length: {}\r\n\r\n{body}",
        body.len()
    )
    .ok()?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer).ok()?;

    let (head, body) = answer.split_once("\r\n\r\n")?;
    let is_ok = head.split(' ').nth(1) == Some("200");
    is_ok.then(|| serde_json::from_str(body).ok())?
}
