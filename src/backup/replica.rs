//! An etcd that applies requests to a database, and does nothing else.
//!
//! This etcd belongs to a cluster of three whose other members don't exist, so it never leads: no
//! lease expires, and no client is served. etcd-warden acts as the leader, and sends committed
//! entries over etcd's peer protocol.

use std::collections::{BTreeSet, VecDeque};
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use bytes::Bytes;
use hyper::{Method, Request};
use prost::Message as _;
use serde::Deserialize;
use tokio::net::TcpSocket;
use tokio::time::{Instant, sleep, timeout};

use super::request::{ENTRY_NORMAL, NO_SPACE, disarm, requests_that_save_index, track_alarms};
use super::tools::{EtcdProcess, Member, Tools, ToolsError, reserve_port};
use crate::backup::data_dir::{database, wal};
use crate::base::member::{ClusterId, MemberId};
use crate::base::pb::etcdserverpb::AlarmMember;
use crate::base::pb::walpb::{Append, Entry};
use crate::base::text::{causes, tail};
use crate::etcd::Release;
use crate::etcd_client::endpoint::KeyHash;
use crate::etcd_client::http1::Http1Client;

/// raft's number for a message with entries.
const APPEND_MESSAGE: i32 = 3;
/// The term of the entries that etcdutl writes.
const RESTORED_TERM: u64 = 1;
/// The term in which etcd-warden acts as the leader.
const REPLAY_TERM: u64 = 2;
/// The id under which the entries are sent. No member has this id, so etcd drops its own answers.
const LEADER_ID: u64 = 1;
/// How many other members the cluster has. None of them exists.
const ABSENT_PEERS: u16 = 2;
/// A message is sent once its requests have this size.
const MESSAGE_BYTES: usize = 1024 * 1024;
/// A message is sent once it has this number of entries.
const MESSAGE_ENTRIES: usize = 2000;
/// Number of messages that may be sent and not yet in the database. etcd commits ten times a
/// second.
const WINDOW_MESSAGES: usize = 16;
/// Limits etcd's memory. etcd keeps up to 10,000 entries in memory, whatever their size. So a
/// message is padded with empty entries until its average entry has about this many bytes at most.
const ENTRY_AVERAGE_BYTES: usize = 2048;
/// How long etcd may take to start or to hash. Both read the whole database.
const CALL_TIMEOUT: Duration = Duration::from_mins(10);
/// How long etcd may replay without any progress.
const PROGRESS_TIMEOUT: Duration = Duration::from_mins(2);
/// Time between two checks of etcd.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// A running etcd, which is killed on drop.
pub(super) struct Replica {
    etcd: EtcdProcess,
    data: PathBuf,
    peer: Peer,
    /// The raft message that is sent next, with the queued entries.
    next: Append,
    /// Size of the next message's requests, in bytes.
    size: usize,
    /// The last entry of each message that may not be in the database yet.
    sent: VecDeque<u64>,
    /// The alarms that are raised, each with its member and its type.
    alarms: BTreeSet<(u64, i32)>,
}

/// The peer endpoint of the running etcd.
struct Peer {
    client: Http1Client,
    url: String,
    cluster: ClusterId,
    release: Release,
    _reserved: TcpSocket,
}

impl Replica {
    /// Starts etcd with a copy of a database, in a new data directory.
    pub(super) async fn start(
        tools: &Tools,
        database: &Path,
        data: &Path,
    ) -> Result<Self, ToolsError> {
        tools.restore(database, data, &Member::alone(ABSENT_PEERS)).await?;
        let failed = |cause| ToolsError::NotRun { path: data.to_owned(), cause };
        let (member, cluster, index) = read_wal(data).map_err(failed)?;

        let alarms = database::alarms(database).map_err(io::Error::other).map_err(failed)?;
        let alarms = alarms.iter().filter_map(|alarm| AlarmMember::decode(alarm.as_slice()).ok());
        let alarms = alarms.map(|alarm| (alarm.member_id, alarm.alarm)).collect();

        let (reserved, address) = reserve_port().map_err(failed)?;
        let url = format!("http://{address}");
        let etcd = tools.start_follower(data, &url, &data.with_extension("log"))?;

        let client = Http1Client::plain();
        let peer = Peer { client, url, cluster, release: tools.release, _reserved: reserved };

        let next = Append {
            r#type: APPEND_MESSAGE,
            to: member.0,
            from: LEADER_ID,
            term: REPLAY_TERM,
            log_term: RESTORED_TERM,
            index,
            ..Append::default()
        };
        Ok(Self { etcd, data: data.to_owned(), peer, next, size: 0, sent: VecDeque::new(), alarms })
    }

    pub(super) fn database(&self) -> PathBuf {
        self.data.join("member/snap/db")
    }

    /// Queues a request for etcd to apply.
    pub(super) async fn apply(&mut self, request: Vec<u8>) -> Result<(), ToolsError> {
        track_alarms(&mut self.alarms, &request);
        self.size += request.len();
        self.push(request);
        if self.size >= MESSAGE_BYTES || self.next.entries.len() >= MESSAGE_ENTRIES {
            self.send().await?;
            self.wait_until_at_most(WINDOW_MESSAGES).await?;
            self.delete_old_wal();
        }

        Ok(())
    }

    /// Queues requests that clear every alarm.
    pub(super) async fn clear_alarms(&mut self) -> Result<(), ToolsError> {
        for (member, alarm) in self.alarms.clone() {
            self.apply(disarm(member, alarm)).await?;
        }
        Ok(())
    }

    /// Waits until the database contains every request.
    pub(super) async fn flush(&mut self) -> Result<(), ToolsError> {
        if !self.next.entries.is_empty() {
            self.send().await?;
        }
        self.wait_until_at_most(0).await
    }

    /// Returns the hash of all keys at a revision. This endpoint needs no user.
    pub(super) async fn hash(&mut self, revision: i64) -> Result<KeyHash, ToolsError> {
        #[derive(Default, Deserialize)]
        #[serde(default)]
        struct Answer {
            hash: u32,
            compact_revision: i64,
        }

        self.flush().await?;
        let body = serde_json::json!({ "revision": revision }).to_string();
        let answer = self.call(Method::GET, "/members/hashkv", body.into()).await?;
        let answer: Answer = serde_json::from_slice(&answer)
            .map_err(|error| self.etcd.failed(&error.to_string()))?;
        Ok(KeyHash { revision, hash: answer.hash, compacted: answer.compact_revision })
    }

    /// Stops etcd, once the database contains every request.
    pub(super) async fn stop(mut self) -> Result<(), ToolsError> {
        self.flush().await?;
        self.etcd.kill().await
    }

    fn push(&mut self, data: Vec<u8>) {
        let index = self.next.index + self.next.entries.len() as u64 + 1;
        self.next.entries.push(Entry { r#type: ENTRY_NORMAL, term: self.next.term, index, data });
    }

    /// Sends the queued entries to etcd, as already committed.
    async fn send(&mut self) -> Result<(), ToolsError> {
        for _ in self.next.entries.len()..self.size / ENTRY_AVERAGE_BYTES {
            self.push(Vec::new());
        }
        // The database must show the message's last index, since `wait_until_at_most` polls it.
        let alarm_type = self.alarms.first().map_or(NO_SPACE, |(_, alarm)| *alarm);
        for request in requests_that_save_index(alarm_type) {
            self.push(request);
        }

        let last = self.next.index + self.next.entries.len() as u64;
        self.next.commit = last;
        let message = self.next.encode_to_vec();

        self.next.entries.clear();
        self.next.index = last;
        self.next.log_term = self.next.term;
        self.size = 0;
        self.sent.push_back(last);
        self.call(Method::POST, "/raft", message.into()).await.map(drop)
    }

    /// Waits until at most so many messages are missing in the database.
    async fn wait_until_at_most(&mut self, missing: usize) -> Result<(), ToolsError> {
        let mut last_progress_at = Instant::now();
        while self.sent.len() > missing {
            // While etcd writes, a read can fail.
            let index = database::position(&self.database()).map_or(0, |position| position.index);
            if self.sent.front().is_some_and(|first| *first <= index) {
                self.sent.retain(|last| *last > index);
                last_progress_at = Instant::now();
                continue;
            }

            self.etcd.check()?;
            if last_progress_at.elapsed() > PROGRESS_TIMEOUT {
                let what = format!("it stopped at entry {index} of {}", self.next.index);
                return Err(self.etcd.failed(&what));
            }
            sleep(POLL_INTERVAL).await;
        }

        Ok(())
    }

    /// Frees the disk of all but the two newest WAL files. This etcd never starts again, so it
    /// never reads them.
    fn delete_old_wal(&self) {
        let files = wal::files(&self.data).ok().flatten().unwrap_or_default();
        for file in files.iter().rev().skip(2) {
            // A file that stays is deleted with the whole directory.
            let _ = fs::remove_file(file);
        }
    }

    /// Sends a request until etcd answers. Every request is safe to repeat.
    async fn call(&mut self, method: Method, path: &str, body: Bytes) -> Result<Bytes, ToolsError> {
        let deadline = Instant::now() + CALL_TIMEOUT;
        loop {
            let request = Request::builder()
                .method(&method)
                .uri(format!("{}{path}", self.peer.url))
                .header("x-etcd-cluster-id", self.peer.cluster.to_string())
                .header("x-server-version", format!("{}.0", self.peer.release.minor))
                .header("x-min-cluster-version", "3.0.0");
            let answer = self.peer.client.send(request, body.clone(), usize::MAX);
            let error = match timeout(CALL_TIMEOUT, answer).await {
                Ok(Ok(answer)) if answer.status().is_success() => return Ok(answer.into_body()),
                Ok(Ok(answer)) => {
                    return Err(self.etcd.failed(&tail(&String::from_utf8_lossy(answer.body()))));
                }
                Ok(Err(error)) => causes(&error),
                Err(_) => "it doesn't answer".to_owned(),
            };

            self.etcd.check()?;
            if Instant::now() >= deadline {
                return Err(self.etcd.failed(&error));
            }
            sleep(POLL_INTERVAL).await;
        }
    }
}

/// Returns the ids and the last index of the WAL that etcdutl has written.
fn read_wal(data: &Path) -> io::Result<(MemberId, ClusterId, u64)> {
    let ids = wal::read(data).map_err(io::Error::other)?;
    match (ids, wal::end(data).map_err(io::Error::other)?) {
        (Some((member, cluster)), Some(end)) => Ok((member, cluster, end.last)),
        _ => Err(io::Error::other("etcdutl has written no WAL")),
    }
}

impl Tools {
    /// Returns the hash of all keys in a database. An etcd with a copy of the database computes the
    /// hash.
    pub async fn hash(
        &self,
        database: &Path,
        scratch: &Path,
        revision: i64,
    ) -> Result<KeyHash, ToolsError> {
        let data = scratch.join("hash");
        let mut replica = Replica::start(self, database, &data).await?;
        let hash = replica.hash(revision).await?;
        replica.stop().await?;

        let deleted = fs::remove_dir_all(&data);
        deleted.map_err(|cause| ToolsError::NotRun { path: data, cause })?;
        Ok(hash)
    }
}
