//! A client of etcd that logs in when it must, and reads all that a cluster contains.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use serde_json::{Value, json};

use super::program::until;

pub const PASSWORD: &str = "secret";

/// What a cluster contains. Keys and values are in base64.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct State {
    pub revision: i64,
    /// Each key with its value, its lease and the revision of its last change.
    pub keys: BTreeMap<String, (String, i64, i64)>,
    pub leases: BTreeSet<i64>,
    pub users: BTreeSet<String>,
}

/// Reads a number, which etcd's JSON has as text and omits if it is 0.
pub fn number<T: std::str::FromStr + Default>(value: &Value) -> T {
    value.as_str().and_then(|text| text.parse().ok()).unwrap_or_default()
}

#[derive(Clone)]
pub struct Client {
    pub address: SocketAddr,
    token: String,
}

impl Client {
    pub const fn new(address: SocketAddr) -> Self {
        Self { address, token: String::new() }
    }

    /// Sends a request. The error has etcd's answer, if there is one.
    pub fn ask(&mut self, path: &str, body: &Value) -> Result<Value, String> {
        let texts = ["user name is empty", "invalid auth token", "revision of auth store is old"];
        match self.post(path, body) {
            Err(error) if texts.iter().any(|text| error.contains(text)) => {
                self.token.clear();
                let login = self.post(
                    "/v3/auth/authenticate",
                    &json!({"name": "root", "password": PASSWORD}),
                )?;
                login["token"].as_str().unwrap_or_default().clone_into(&mut self.token);
                self.post(path, body)
            }
            answer => answer,
        }
    }

    fn post(&self, path: &str, body: &Value) -> Result<Value, String> {
        let (body, mut answer) = (body.to_string(), String::new());
        let token = if self.token.is_empty() {
            String::new()
        } else {
            format!("authorization: {}\r\n", self.token)
        };
        let request = format!(
            "POST {path} HTTP/1.0\r\nhost: x\r\n{token}content-length: {}\r\n\r\n{body}",
            body.len()
        );
        let sent = TcpStream::connect(self.address).and_then(|mut stream| {
            stream.set_read_timeout(Some(Duration::from_secs(15)))?;
            stream.write_all(request.as_bytes())?;
            stream.read_to_string(&mut answer)
        });

        sent.map_err(|error| error.to_string())?;
        let body =
            answer.split_once("\r\n\r\n").filter(|(head, _)| head.split(' ').nth(1) == Some("200"));
        body.and_then(|(_, body)| serde_json::from_str(body).ok()).ok_or(answer)
    }

    /// Sends a request that can be repeated, until it succeeds.
    #[track_caller]
    pub fn insist(&mut self, path: &str, body: &Value) -> Value {
        let mut answer = None;
        until(path, || {
            answer = self.ask(path, body).ok();
            answer.is_some()
        });
        answer.unwrap()
    }

    /// Drops its token. After a rewind, etcd would wait for the index in it.
    pub fn log_out(&mut self) {
        self.token.clear();
    }

    pub fn range(&mut self) -> Result<Value, String> {
        self.ask("/v3/kv/range", &json!({"key": "AA==", "range_end": "AA=="}))
    }

    /// Returns the member's status, once it has applied all that was acknowledged.
    pub fn status(&mut self) -> Value {
        self.insist("/v3/kv/range", &json!({"key": "AA=="}));
        self.insist("/v3/maintenance/status", &json!({}))
    }

    /// Reads keys, leases and users. No other client may write meanwhile.
    pub fn read(&mut self) -> State {
        let range = self.insist("/v3/kv/range", &json!({"key": "AA==", "range_end": "AA=="}));
        let list =
            |answer: &Value, name: &str| answer[name].as_array().cloned().unwrap_or_default();
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        let entry = |kv: &Value| {
            (
                text(&kv["key"]),
                (text(&kv["value"]), number(&kv["lease"]), number(&kv["mod_revision"])),
            )
        };
        let leases = list(&self.insist("/v3/lease/leases", &json!({})), "leases");

        State {
            revision: number(&range["header"]["revision"]),
            keys: list(&range, "kvs").iter().map(entry).collect(),
            leases: leases.iter().map(|lease| number(&lease["ID"])).collect(),
            users: list(&self.insist("/v3/auth/user/list", &json!({})), "users")
                .iter()
                .map(text)
                .collect(),
        }
    }
}
