//! A client of one etcd endpoint. Every call has a timeout. Requests aren't balanced over endpoints, since each member
//! answers for itself.

use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::time::timeout;
use tonic::transport::{Certificate, Channel, ClientTlsConfig, Endpoint as Dialled, Identity};
use tonic::{Request, Status, Streaming};

use crate::member::{Alarm, ClusterId, MemberId};

use crate::etcd::Release;
use crate::etcd_client::Fault;
use crate::etcd_client::login::Login;
use crate::etcd_client::tls::Files;
use crate::pb::etcdserverpb::auth_client::AuthClient;
use crate::pb::etcdserverpb::cluster_client::ClusterClient;
use crate::pb::etcdserverpb::kv_client::KvClient;
use crate::pb::etcdserverpb::maintenance_client::MaintenanceClient;
use crate::pb::etcdserverpb::{
    AlarmAction, AlarmMember, AlarmRequest, AlarmType, CompactionRequest, DefragmentRequest, HashKvRequest,
    Member, MemberAddRequest, MemberListRequest, MemberPromoteRequest, MemberRemoveRequest,
    MoveLeaderRequest, RangeRequest, ResponseHeader, SnapshotRequest, SnapshotResponse, StatusRequest,
    StatusResponse,
};

/// Timeout for a connection and its handshake.
const CONNECT: Duration = Duration::from_secs(3);
/// Timeout for requests that a member answers by itself.
const ANSWER: Duration = Duration::from_secs(3);
/// Timeout for reads that need a quorum.
const READ: Duration = Duration::from_secs(5);
/// Timeout for a hash, for which etcd reads the whole database.
const HASH: Duration = Duration::from_mins(5);
/// Timeout for the next piece of a snapshot.
const PIECE: Duration = Duration::from_mins(1);
/// Timeout for membership changes. It is longer than etcd's own (7 s), so that etcd's answer arrives.
const CHANGE: Duration = Duration::from_secs(10);

/// An etcd endpoint, with its connection.
#[derive(Clone, Debug)]
pub struct Endpoint {
    url: String,
    channel: Channel,
    login: Option<Arc<Login>>,
}

/// The answer to a linearizable request for the member list.
#[derive(Clone, Debug, PartialEq)]
pub struct List {
    /// The cluster's id.
    pub cluster: ClusterId,
    /// Its members.
    pub members: Vec<Member>,
}

/// A hash of all keys. Two clusters with the same hash, at the same revision and with the same compaction, have the same
/// history since then.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyHash {
    /// The revision up to which it covers the keys.
    pub revision: i64,
    /// The hash.
    pub hash: u32,
    /// The revision that the keys were last compacted at.
    pub compacted: i64,
}

/// A member's database, while it is being read: the file, then 32 bytes with its SHA-256.
#[derive(Debug)]
pub struct Snapshot {
    url: String,
    pieces: Streaming<SnapshotResponse>,
}

impl Endpoint {
    /// Creates a client that connects with its first request. With `name`, the server's certificate must be valid for
    /// that name instead of the URL's host.
    pub fn new(url: &str, tls: Option<&Files>, name: Option<&str>) -> Result<Self, Fault> {
        let fault = |error: &dyn std::error::Error| Fault::of_setup(url, error);
        let dialled = Dialled::from_shared(url.to_owned()).map_err(|error| fault(&error))?;
        let dialled = dialled.connect_timeout(CONNECT);
        let dialled = match tls {
            Some(files) if url.starts_with("https:") => {
                dialled.tls_config(tls_config(files, name)).map_err(|error| fault(&error))?
            }
            _ => dialled,
        };
        Ok(Self { url: url.to_owned(), channel: dialled.connect_lazy(), login: None })
    }

    /// Lets it log in for what a backup asks: status, reads, hashes and snapshots.
    pub(crate) fn with_user(self, name: &str, password: &str) -> Self {
        Self { login: Some(Arc::new(Login::new(name, password))), ..self }
    }

    /// Adds the user's token to a request, after a login if there is none.
    async fn as_user<T>(&self, mut request: Request<T>) -> Result<Request<T>, Fault> {
        let Some(login) = &self.login else { return Ok(request) };
        if login.token().is_none() {
            let mut client = AuthClient::new(self.channel.clone());
            match timeout(CHANGE, client.authenticate(login.request())).await {
                Ok(Ok(answer)) => login.remember(answer.into_inner().token),
                Ok(Err(status)) if status.message().contains("is not enabled") => {
                    login.remember(String::new());
                }
                Ok(Err(status)) => return Err(Fault::of_status(&self.url, &status)),
                Err(_) => return Err(Fault::late(&self.url, CHANGE)),
            }
        }
        if let Some(token) = login.token().filter(|token| !token.is_empty()) {
            let token = token.parse().map_err(|_| Fault::odd(&self.url, "a token that is no text"))?;
            request.metadata_mut().insert("token", token);
        }
        Ok(request)
    }

    /// Returns the endpoint's URL.
    pub fn url(&self) -> &str {
        &self.url
    }

    /// Returns the status of the member behind the endpoint.
    pub async fn status(&self) -> Result<StatusResponse, Fault> {
        let mut client = MaintenanceClient::new(self.channel.clone());
        let request = self.as_user(bounded(StatusRequest {}, ANSWER)).await?;
        self.answer(ANSWER, client.status(request)).await
    }

    /// Returns the member list, confirmed by a quorum. `release` is the release of the member behind the endpoint:
    /// before 3.5, the list is only up to date after a linearizable read on the same connection.
    pub async fn list(&self, release: Option<Release>) -> Result<List, Fault> {
        if release.is_none_or(|release| !release.minor.lists_members_linearizably()) {
            self.read().await?;
        }
        let mut client = ClusterClient::new(self.channel.clone());
        let request = bounded(MemberListRequest { linearizable: true }, READ);
        let answer = self.answer(READ, client.member_list(request)).await?;
        Ok(List { cluster: self.cluster(answer.header)?, members: answer.members })
    }

    /// Does a linearizable read, which succeeds only with a quorum.
    pub async fn read(&self) -> Result<(), Fault> {
        let request = RangeRequest { key: b"\0".to_vec(), limit: 1, keys_only: true };
        let mut client = KvClient::new(self.channel.clone());
        let request = self.as_user(bounded(request, READ)).await?;
        self.answer(READ, client.range(request)).await.map(drop)
    }

    /// Returns the alarms that are raised in the cluster.
    pub async fn alarms(&self) -> Result<Vec<Alarm>, Fault> {
        let mut client = MaintenanceClient::new(self.channel.clone());
        let answer = self.answer(READ, client.alarm(bounded(AlarmRequest::default(), READ))).await?;
        let raised = answer.alarms.iter().filter(|alarm| alarm.alarm() != AlarmType::None);
        let alarm = |raised: &AlarmMember| Alarm {
            kind: raised.alarm().as_str_name().to_owned(),
            member: MemberId(raised.member_id),
        };
        let mut alarms: Vec<Alarm> = raised.map(alarm).collect();
        alarms.sort();
        Ok(alarms)
    }

    /// Ends a member's alarm that its database is full.
    pub async fn disarm_no_space(&self, member: MemberId) -> Result<(), Fault> {
        self.disarm(AlarmType::Nospace, member).await
    }

    /// Clears one alarm of a member.
    pub(crate) async fn disarm(&self, alarm: AlarmType, member: MemberId) -> Result<(), Fault> {
        let mut client = MaintenanceClient::new(self.channel.clone());
        let mut request = AlarmRequest { member_id: member.0, ..AlarmRequest::default() };
        request.set_action(AlarmAction::Deactivate);
        request.set_alarm(alarm);
        self.answer(READ, client.alarm(bounded(request, READ))).await.map(drop)
    }

    /// Rewrites the member's database without its gaps. The member answers nothing else meanwhile.
    pub async fn defragment(&self, time: Duration) -> Result<(), Fault> {
        let mut client = MaintenanceClient::new(self.channel.clone());
        self.answer(time, client.defragment(bounded(DefragmentRequest {}, time))).await.map(drop)
    }

    /// Drops the history before a revision, in the whole cluster. Returns once this member has removed it from its database.
    pub(crate) async fn compact(&self, revision: i64, time: Duration) -> Result<(), Fault> {
        let mut client = KvClient::new(self.channel.clone());
        let request = self.as_user(bounded(CompactionRequest { revision, physical: true }, time)).await?;
        self.answer(time, client.compact(request)).await.map(drop)
    }

    /// Adds a learner. Returns its id, and the member list that includes it.
    pub async fn add_learner(&self, peer_urls: Vec<String>) -> Result<(MemberId, List), Fault> {
        let mut client = ClusterClient::new(self.channel.clone());
        let request = bounded(MemberAddRequest { peer_urls, is_learner: true }, CHANGE);
        let answer = self.answer(CHANGE, client.member_add(request)).await?;
        let added = answer.member.ok_or_else(|| Fault::odd(&self.url, "an add without a member"))?;
        let list = List { cluster: self.cluster(answer.header)?, members: answer.members };
        Ok((MemberId(added.id), list))
    }

    /// Promotes a learner to a voter.
    pub async fn promote(&self, member: MemberId) -> Result<(), Fault> {
        let mut client = ClusterClient::new(self.channel.clone());
        let request = bounded(MemberPromoteRequest { id: member.0 }, CHANGE);
        self.answer(CHANGE, client.member_promote(request)).await.map(drop)
    }

    /// Removes a member.
    pub async fn remove(&self, member: MemberId) -> Result<(), Fault> {
        let mut client = ClusterClient::new(self.channel.clone());
        let request = bounded(MemberRemoveRequest { id: member.0 }, CHANGE);
        self.answer(CHANGE, client.member_remove(request)).await.map(drop)
    }

    /// Returns a hash of all keys at a revision. Only voters answer.
    pub async fn hash(&self, revision: i64) -> Result<KeyHash, Fault> {
        let mut client = MaintenanceClient::new(self.channel.clone());
        let request = self.as_user(bounded(HashKvRequest { revision }, HASH)).await?;
        let answer = self.answer(HASH, client.hash_kv(request)).await?;
        Ok(KeyHash { revision, hash: answer.hash, compacted: answer.compact_revision })
    }

    /// Begins to read the member's database. If the cluster has authentication enabled, only root may do that.
    pub async fn snapshot(&self) -> Result<Snapshot, Fault> {
        let mut client = MaintenanceClient::new(self.channel.clone());
        // It may take long, so that only the time between two pieces is limited.
        let request = self.as_user(Request::new(SnapshotRequest {})).await?;
        let pieces = self.answer(ANSWER, client.snapshot(request)).await?;
        Ok(Snapshot { url: self.url.clone(), pieces })
    }

    /// Transfers leadership. Only the leader accepts this request.
    pub async fn move_leader(&self, to: MemberId) -> Result<(), Fault> {
        let mut client = MaintenanceClient::new(self.channel.clone());
        let request = bounded(MoveLeaderRequest { target_id: to.0 }, READ);
        self.answer(READ, client.move_leader(request)).await.map(drop)
    }

    fn cluster(&self, header: Option<ResponseHeader>) -> Result<ClusterId, Fault> {
        let id = header.map(|header| header.cluster_id).filter(|id| *id != 0);
        id.map(ClusterId).ok_or_else(|| Fault::odd(&self.url, "an answer without a cluster's id"))
    }

    /// Waits at most `time` for a call's answer. The timeout in the request isn't enough: it doesn't count during the
    /// handshake, and etcd accepts connections long before it answers them.
    async fn answer<T>(
        &self,
        time: Duration,
        call: impl Future<Output = Result<tonic::Response<T>, Status>>,
    ) -> Result<T, Fault> {
        let fault = match timeout(time, call).await {
            Ok(Ok(answer)) => return Ok(answer.into_inner()),
            Ok(Err(status)) => Fault::of_status(&self.url, &status),
            Err(_) => Fault::late(&self.url, time),
        };
        // A token expires. With one from before a rewind, etcd doesn't answer until it has reached the token's index.
        if let Some(login) = &self.login {
            login.forget();
        }
        Err(fault)
    }
}

impl Snapshot {
    /// Returns the next piece, or `None` after the last one.
    pub async fn next(&mut self) -> Result<Option<Vec<u8>>, Fault> {
        match timeout(PIECE, self.pieces.message()).await {
            Ok(Ok(piece)) => Ok(piece.map(|piece| piece.blob)),
            Ok(Err(status)) => Err(Fault::of_status(&self.url, &status)),
            Err(_) => Err(Fault::late(&self.url, PIECE)),
        }
    }
}

fn bounded<T>(message: T, time: Duration) -> Request<T> {
    let mut request = Request::new(message);
    request.set_timeout(time);
    request
}

fn tls_config(files: &Files, name: Option<&str>) -> ClientTlsConfig {
    let config = ClientTlsConfig::new()
        .ca_certificate(Certificate::from_pem(&files.ca))
        .identity(Identity::from_pem(&files.certificate, files.key.as_slice()));
    match name {
        Some(name) => config.domain_name(name),
        None => config,
    }
}

#[cfg(test)]
mod tests {
    use tokio::net::TcpListener;

    use super::*;
    use crate::etcd_client::Kind;

    fn files() -> Files {
        let key = rcgen::KeyPair::generate().unwrap();
        let certificate = rcgen::CertificateParams::new(Vec::new()).unwrap().self_signed(&key).unwrap().pem();
        Files {
            ca: certificate.clone().into_bytes(),
            certificate: certificate.into_bytes(),
            key: zeroize::Zeroizing::new(key.serialize_pem().into_bytes()),
        }
    }

    #[tokio::test]
    async fn handshake_without_answer_times_out() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("https://{}", listener.local_addr().unwrap());
        let endpoint = Endpoint::new(&url, Some(&files()), None).unwrap();
        let fault = timeout(ANSWER * 2, endpoint.status()).await.unwrap().unwrap_err();
        assert_eq!(fault.kind, Kind::Unknown);
    }
}
