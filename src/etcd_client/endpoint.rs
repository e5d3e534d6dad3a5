//! A client of one etcd endpoint. Every call has a timeout. Requests aren't balanced over endpoints, since each member
//! answers for itself.

use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use rustls::client::danger::ServerCertVerifier;
use serde::{Deserialize, Serialize};
use tokio::time::timeout;
use tonic::transport::{Channel, ClientTlsConfig, Endpoint as Dialled, Identity};
use tonic::{Request, Status, Streaming};

use crate::member::{Alarm, ClusterId, MemberId};

use crate::crypto::with_any_version;
use crate::etcd::Release;
use crate::etcd_client::fault::NO_USER;
use crate::etcd_client::login::{Login, TokenKey};
use crate::etcd_client::tls::{Files, Trusted};
use crate::etcd_client::{Fault, Kind, Trust};
use crate::pb::etcdserverpb::auth_client::AuthClient;
use crate::pb::etcdserverpb::cluster_client::ClusterClient;
use crate::pb::etcdserverpb::kv_client::KvClient;
use crate::pb::etcdserverpb::maintenance_client::MaintenanceClient;
use crate::pb::etcdserverpb::{
    AlarmAction, AlarmMember, AlarmRequest, AlarmType, AuthenticateRequest, CompactionRequest,
    DefragmentRequest, DeleteRangeRequest, DowngradeAction, DowngradeRequest, HashKvRequest, Member,
    MemberAddRequest, MemberListRequest, MemberPromoteRequest, MemberRemoveRequest, MemberUpdateRequest,
    MoveLeaderRequest, RangeRequest, ResponseHeader, SnapshotRequest, SnapshotResponse, StatusRequest,
    StatusResponse,
};

/// Timeout for a connection and its handshake.
const CONNECT: Duration = Duration::from_secs(3);
/// Timeout for requests that a member answers by itself.
const ANSWER: Duration = Duration::from_secs(3);
/// Timeout for reads that need a quorum.
pub(super) const READ: Duration = Duration::from_secs(5);
/// Timeout for a hash, for which etcd reads the whole database.
const HASH: Duration = Duration::from_mins(5);
/// Timeout for the next piece of a snapshot.
const PIECE: Duration = Duration::from_mins(1);
/// Timeout for membership changes. It is longer than etcd's own (7 s), so that etcd's answer arrives.
pub(super) const CHANGE: Duration = Duration::from_secs(10);

/// Calls a method of a generated client, with a timeout and the endpoint's credentials. The message may be needed twice.
macro_rules! rpc {
    ($endpoint:ident, $client:ident . $method:ident, $time:expr, $message:expr) => {{
        let time = $endpoint.patience.max($time);
        $endpoint
            .call(
                time,
                || bounded($message, time),
                |channel, request| async move { $client::new(channel).$method(request).await },
            )
            .await
    }};
}
pub(super) use rpc;

/// An etcd endpoint, with its connection.
#[derive(Clone, Debug)]
pub struct Endpoint {
    url: String,
    pub(super) channel: Channel,
    token_key: Option<TokenKey>,
    login: Option<Arc<Login>>,
    /// No timeout is shorter.
    pub(super) patience: Duration,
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
        Self::connect(url, tls.map_or(Trust::Nobody, |files| Trust::Authorities(files, name)), None, None)
    }

    pub(super) fn connect(
        url: &str,
        trust: Trust<'_>,
        token_key: Option<TokenKey>,
        login: Option<Arc<Login>>,
    ) -> Result<Self, Fault> {
        let fault = |error: &dyn std::error::Error| Fault::of_setup(url, error);
        let dialled = Dialled::from_shared(url.to_owned()).map_err(|error| fault(&error))?;
        let dialled = dialled.connect_timeout(CONNECT);
        let plain = ClientTlsConfig::new();
        let tls: Option<(_, Arc<dyn ServerCertVerifier>)> = match trust {
            _ if !url.starts_with("https:") => None,
            Trust::Nobody => None,
            Trust::Authorities(files, name) => {
                let named = name.into_iter().fold(plain, ClientTlsConfig::domain_name);
                Some((
                    with_identity(named, files),
                    Arc::new(files.verifier().map_err(|error| fault(&error))?),
                ))
            }
            Trust::Unverified(files) => Some((with_identity(plain, files), Arc::new(Trusted::Any))),
            Trust::Anybody => Some((plain, Arc::new(Trusted::Any))),
        };
        let dialled = match tls {
            Some((config, verifier)) => with_any_version(|| {
                dialled.clone().tls_config_with_verifier(config.clone(), Arc::clone(&verifier))
            }),
            None => Ok(dialled),
        };
        let channel = dialled.map_err(|error| fault(&error))?.connect_lazy();
        Ok(Self { url: url.to_owned(), channel, token_key, login, patience: Duration::ZERO })
    }

    /// Returns a client that waits at least this long for each answer.
    pub(crate) fn with_patience(self, patience: Duration) -> Self {
        Self { patience, ..self }
    }

    /// Whether etcd has given it a token for its user.
    pub(crate) fn has_logged_in(&self) -> bool {
        self.login.as_ref().is_some_and(|login| login.token.load().is_some())
    }

    /// Returns the endpoint's URL.
    pub fn url(&self) -> &str {
        &self.url
    }

    /// Returns the status of the member behind the endpoint.
    pub async fn status(&self) -> Result<StatusResponse, Fault> {
        rpc!(self, MaintenanceClient.status, ANSWER, StatusRequest {})
    }

    /// Returns the member list, confirmed by a quorum. `release` is the release of the member behind the endpoint:
    /// before 3.5, the list is only up to date after a linearizable read on the same connection.
    pub async fn list(&self, release: Option<Release>) -> Result<List, Fault> {
        if release.is_none_or(|release| !release.minor.lists_members_linearizably()) {
            self.read().await?;
        }
        let answer = rpc!(self, ClusterClient.member_list, READ, MemberListRequest { linearizable: true })?;
        Ok(List { cluster: self.cluster(answer.header)?, members: answer.members })
    }

    /// Does a linearizable read, which succeeds only with a quorum.
    pub async fn read(&self) -> Result<(), Fault> {
        let time = self.patience.max(READ);
        let request = || bounded(RangeRequest { key: b"\0".to_vec(), limit: 1, keys_only: true }, time);
        let send = |channel, request| async move {
            match KvClient::new(channel).range(request).await {
                // A token that the client has signed names another revision. etcd compares them after the quorum has answered.
                Err(status) if status.message().contains("revision of auth store is old") => {
                    Ok(tonic::Response::new(()))
                }
                answer => answer.map(|answer| answer.map(drop)),
            }
        };
        self.call(time, request, send).await
    }

    /// Waits until the member has applied everything that the cluster has acknowledged. Fails without a quorum, but not
    /// without a user: etcd checks the user only after a quorum has confirmed the read.
    pub(crate) async fn confirm_quorum(&self) -> Result<(), Fault> {
        match self.read().await {
            Err(fault) if fault.kind == Kind::Authentication => Ok(()),
            read => read,
        }
    }

    /// Deletes a key that doesn't exist. That is committed as any write, changes no revision, and also works in a full database.
    pub(crate) async fn write_nothing(&self) -> Result<(), Fault> {
        let key = b"\0etcd-warden/write-check";
        rpc!(self, KvClient.delete_range, READ, DeleteRangeRequest { key: key.to_vec() }).map(drop)
    }

    /// Enables or cancels the downgrade to a minor.
    pub(crate) async fn downgrade(&self, action: DowngradeAction, minor: &str) -> Result<(), Fault> {
        let request = DowngradeRequest { action: action.into(), version: minor.to_owned() };
        rpc!(self, MaintenanceClient.downgrade, CHANGE, request.clone()).map(drop)
    }

    /// Returns the alarms that are raised in the cluster.
    pub async fn alarms(&self) -> Result<Vec<Alarm>, Fault> {
        let answer = rpc!(self, MaintenanceClient.alarm, READ, AlarmRequest::default())?;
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
        let mut request = AlarmRequest { member_id: member.0, ..AlarmRequest::default() };
        request.set_action(AlarmAction::Deactivate);
        request.set_alarm(alarm);
        rpc!(self, MaintenanceClient.alarm, READ, request).map(drop)
    }

    /// Rewrites the member's database without its gaps. The member answers nothing else meanwhile.
    pub async fn defragment(&self, time: Duration) -> Result<(), Fault> {
        rpc!(self, MaintenanceClient.defragment, time, DefragmentRequest {}).map(drop)
    }

    /// Drops the history before a revision, in the whole cluster. Returns once this member has removed it from its database.
    pub(crate) async fn compact(&self, revision: i64, time: Duration) -> Result<(), Fault> {
        rpc!(self, KvClient.compact, time, CompactionRequest { revision, physical: true }).map(drop)
    }

    /// Adds a learner. Returns its id, and the member list that includes it.
    pub async fn add_learner(&self, peer_urls: Vec<String>) -> Result<(MemberId, List), Fault> {
        let request = MemberAddRequest { peer_urls, is_learner: true };
        let answer = rpc!(self, ClusterClient.member_add, CHANGE, request.clone())?;
        let added = answer.member.ok_or_else(|| Fault::odd(&self.url, "an add without a member"))?;
        let list = List { cluster: self.cluster(answer.header)?, members: answer.members };
        Ok((MemberId(added.id), list))
    }

    /// Promotes a learner to a voter.
    pub async fn promote(&self, member: MemberId) -> Result<(), Fault> {
        rpc!(self, ClusterClient.member_promote, CHANGE, MemberPromoteRequest { id: member.0 }).map(drop)
    }

    /// Replaces the peer URLs of a voter.
    pub(crate) async fn update(&self, member: MemberId, peer_urls: Vec<String>) -> Result<(), Fault> {
        let request = MemberUpdateRequest { id: member.0, peer_urls };
        rpc!(self, ClusterClient.member_update, CHANGE, request.clone()).map(drop)
    }

    /// Removes a member.
    pub async fn remove(&self, member: MemberId) -> Result<(), Fault> {
        rpc!(self, ClusterClient.member_remove, CHANGE, MemberRemoveRequest { id: member.0 }).map(drop)
    }

    /// Returns a hash of all keys at a revision. Only voters answer.
    pub async fn hash(&self, revision: i64) -> Result<KeyHash, Fault> {
        let answer = rpc!(self, MaintenanceClient.hash_kv, HASH, HashKvRequest { revision })?;
        Ok(KeyHash { revision, hash: answer.hash, compacted: answer.compact_revision })
    }

    /// Begins to read the member's database. If the cluster has authentication enabled, only root may do that.
    pub async fn snapshot(&self) -> Result<Snapshot, Fault> {
        // It may take long, so that only the time between two pieces is limited.
        let send = |channel, request| async move { MaintenanceClient::new(channel).snapshot(request).await };
        let pieces = self.call(ANSWER, || Request::new(SnapshotRequest {}), send).await?;
        Ok(Snapshot { url: self.url.clone(), pieces })
    }

    /// Transfers leadership. Only the leader accepts this request.
    pub async fn move_leader(&self, to: MemberId) -> Result<(), Fault> {
        rpc!(self, MaintenanceClient.move_leader, READ, MoveLeaderRequest { target_id: to.0 }).map(drop)
    }

    fn cluster(&self, header: Option<ResponseHeader>) -> Result<ClusterId, Fault> {
        let id = header.map(|header| header.cluster_id).filter(|id| *id != 0);
        id.map(ClusterId).ok_or_else(|| Fault::odd(&self.url, "an answer without a cluster's id"))
    }

    /// Sends a request with the token at hand, if there is one. If etcd wants another, logs in and sends it again.
    pub(super) async fn call<M, T, F: Future<Output = Result<tonic::Response<T>, Status>>>(
        &self,
        time: Duration,
        request: impl Fn() -> Request<M>,
        send: impl Fn(Channel, Request<M>) -> F,
    ) -> Result<T, Fault> {
        let attempt = |token: Option<String>| {
            let mut request = request();
            if let Some(token) = token.and_then(|token| token.parse().ok()) {
                request.metadata_mut().insert("token", token);
            }
            Box::pin(self.answer(time, send(self.channel.clone(), request)))
        };
        let kept = self.login.as_ref().and_then(|login| login.token.load_full());
        let signed = || self.token_key.as_ref().map(|key| key.sign(Timestamp::now()));
        let token = kept.map(|token| token.to_string()).or_else(signed);
        let has_token = token.is_some();
        // Without a token, the unknown user is that of the certificate. With one, the request is about a user.
        let needs_login =
            |fault: &Fault| fault.kind == Kind::Authentication && !(has_token && fault.says(NO_USER));
        let login = match (attempt(token).await, &self.login) {
            (Err(fault), Some(login)) if needs_login(&fault) => login,
            (answer, _) => return answer,
        };
        let password = (login.user.password)().await.map_err(|why| Fault::of_login(&self.url, &why))?;
        let token = self.log_in(&login.user.name, &password).await?;
        login.token.store(Some(Arc::new(token.clone())));
        attempt(Some(token)).await
    }

    /// Returns a token for a user.
    pub(super) async fn log_in(&self, name: &str, password: &str) -> Result<String, Fault> {
        let request = AuthenticateRequest { name: name.to_owned(), password: password.to_owned() };
        let mut client = AuthClient::new(self.channel.clone());
        Ok(self.answer(CHANGE, client.authenticate(request)).await?.token)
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
            login.token.store(None);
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

pub(super) fn bounded<T>(message: T, time: Duration) -> Request<T> {
    let mut request = Request::new(message);
    request.set_timeout(time);
    request
}

fn with_identity(config: ClientTlsConfig, files: &Files) -> ClientTlsConfig {
    if files.certificate.is_empty() && files.key.is_empty() {
        return config;
    }
    config.identity(Identity::from_pem(&files.certificate, files.key.as_slice()))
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
