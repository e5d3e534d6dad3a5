//! A client of one etcd endpoint. Every call has a timeout. Requests aren't balanced over
//! endpoints, since each member answers for itself.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use rustls::client::danger::ServerCertVerifier;
use serde::{Deserialize, Serialize};
use tokio::time::timeout;
use tonic::client::Grpc;
use tonic::transport::{Channel, ClientTlsConfig, Endpoint as TonicEndpoint, Identity};
use tonic::{Request, Streaming};
use tonic_prost::ProstCodec;

use crate::base::member::{Alarm, ClusterId, MemberId};

use crate::base::pb::etcdserverpb::{
    AlarmAction, AlarmMember, AlarmRequest, AlarmResponse, AlarmType, CompactionRequest,
    DefragmentRequest, DeleteRangeRequest, DowngradeAction, DowngradeRequest, HashKvRequest,
    HashKvResponse, Member, MemberAddRequest, MemberAddResponse, MemberListRequest,
    MemberListResponse, MemberPromoteRequest, MemberRemoveRequest, MemberUpdateRequest,
    MoveLeaderRequest, RangeRequest, ResponseHeader, SnapshotRequest, SnapshotResponse,
    StatusRequest, StatusResponse,
};
use crate::base::util::crypto::with_any_x509_version;
use crate::etcd::Release;
use crate::etcd_client::login::{Login, TokenKey};
use crate::etcd_client::method::Method;
use crate::etcd_client::tls::{Files, Trusted};
use crate::etcd_client::{EtcdError, Kind, ServerTrust};

/// Timeout for a connection and its handshake.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
/// Timeout for requests that a member answers by itself.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(3);
/// Timeout for reads that need a quorum.
pub(super) const READ_TIMEOUT: Duration = Duration::from_secs(5);
/// Timeout for a hash, for which etcd reads the whole database.
pub(crate) const HASH_TIMEOUT: Duration = Duration::from_mins(5);
/// Timeout for the next piece of a snapshot.
const PIECE_TIMEOUT: Duration = Duration::from_mins(1);
/// Timeout for membership changes. Longer than etcd's own timeout (7 s), so that etcd's answer
/// arrives.
pub(super) const CHANGE_TIMEOUT: Duration = Duration::from_secs(10);

/// A connection that is ready for one request.
pub(super) type Client = Grpc<Channel>;

/// An etcd endpoint, with its connection.
#[derive(Clone, Debug)]
pub struct Endpoint {
    url: String,
    pub(super) channel: Channel,
    pub(super) token_key: Option<TokenKey>,
    pub(super) login: Option<Arc<Login>>,
    /// The minimum timeout of every request.
    pub(super) patience: Duration,
    /// Whether the last request got an answer, so that its connection has passed the handshake.
    pub(super) is_established: Arc<AtomicBool>,
}

/// The answer to a linearizable request for the member list.
#[derive(Clone, Debug, PartialEq)]
pub struct List {
    /// The cluster's id.
    pub cluster: ClusterId,
    /// The cluster's members.
    pub members: Vec<Member>,
}

/// A hash of all keys. If two members agree in all three fields, they have the same history from
/// `compacted` to `revision`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyHash {
    /// The revision up to which the hash covers the keys.
    pub revision: i64,
    /// The hash.
    pub hash: u32,
    /// The revision that the keys were last compacted at.
    pub compacted: i64,
}

/// A member's answer to a request for a hash, in a form that compares between members.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Hashed {
    pub(crate) keys: KeyHash,
    /// The member's latest revision.
    pub(crate) latest: i64,
}

impl Hashed {
    /// In a request, the number that stands for the member's latest revision.
    pub(crate) const LATEST: i64 = 0;

    /// Normalizes an answer: replaces [`Self::LATEST`] by the revision that it stood for, and
    /// spells "never compacted" as 0.
    pub(crate) fn new(answer: KeyHash, latest: i64) -> Self {
        let revision = if answer.revision == Self::LATEST { latest } else { answer.revision };
        // Before the first compaction, a member says -1 or 0.
        Self {
            keys: KeyHash { revision, hash: answer.hash, compacted: answer.compacted.max(0) },
            latest,
        }
    }
}

/// A member's database as a stream: the file, then 32 bytes with the file's SHA-256.
#[derive(Debug)]
pub(crate) struct Snapshot {
    url: String,
    pieces: Streaming<SnapshotResponse>,
}

impl Endpoint {
    /// Creates a client that connects with the first request. With `name`, the server's certificate
    /// must be valid for that name instead of the URL's host.
    pub fn new(url: &str, tls: Option<&Files>, name: Option<&str>) -> Result<Self, EtcdError> {
        let trust = tls.map_or(ServerTrust::None, |files| ServerTrust::SignedBy(files, name));
        let token_key = None;
        let login = None;
        Self::connect(url, trust, token_key, login)
    }

    pub(super) fn connect(
        url: &str,
        trust: ServerTrust<'_>,
        token_key: Option<TokenKey>,
        login: Option<Arc<Login>>,
    ) -> Result<Self, EtcdError> {
        let unusable = |error: &dyn std::error::Error| EtcdError::of_setup(url, error);
        let builder = TonicEndpoint::from_shared(url.to_owned())
            .map_err(|error| unusable(&error))?
            .connect_timeout(CONNECT_TIMEOUT);

        let base = ClientTlsConfig::new();
        let tls: Option<(_, Arc<dyn ServerCertVerifier>)> = match trust {
            _ if !url.starts_with("https:") => None,
            ServerTrust::None => None,
            ServerTrust::SignedBy(files, name) => {
                let named = match name {
                    Some(name) => base.domain_name(name),
                    None => base,
                };
                let verifier =
                    files.verifier().map_err(|error| EtcdError::from_tls_error(url, &error))?;
                Some((with_identity(named, files), Arc::new(verifier)))
            }
            ServerTrust::Unverified(files) => {
                Some((with_identity(base, files), Arc::new(Trusted::Any)))
            }
            ServerTrust::Any => Some((base, Arc::new(Trusted::Any))),
        };

        let configured = match tls {
            // `with_any_x509_version` also accepts a client certificate of X.509 version 1.
            Some((config, verifier)) => with_any_x509_version(|| {
                builder.clone().tls_config_with_verifier(config.clone(), Arc::clone(&verifier))
            }),
            None => Ok(builder),
        };
        let channel = configured.map_err(|error| unusable(&error))?.connect_lazy();
        Ok(Self {
            url: url.to_owned(),
            channel,
            token_key,
            login,
            patience: Duration::ZERO,
            is_established: Arc::default(),
        })
    }

    /// Returns a client that waits at least this long for each answer.
    pub(crate) fn with_patience(self, patience: Duration) -> Self {
        Self { patience, ..self }
    }

    /// Sets the auth revision (etcd's counter of changes to users and roles) in the tokens that
    /// this client signs. etcd returns keys only for a token with the current revision. A login
    /// would give such a token, but a learner accepts none.
    pub(crate) const fn set_auth_revision(&mut self, revision: u64) {
        if let Some(key) = &mut self.token_key {
            key.revision = revision;
        }
    }

    /// Returns a client on the same connection that neither logs in nor signs tokens.
    pub(super) fn without_tokens(&self) -> Self {
        Self { token_key: None, login: None, ..self.clone() }
    }

    /// Returns the endpoint's URL.
    pub(crate) fn url(&self) -> &str {
        &self.url
    }

    /// Returns the status of the member behind the endpoint.
    pub async fn status(&self) -> Result<StatusResponse, EtcdError> {
        self.unary(Method::Status, ANSWER_TIMEOUT, StatusRequest {}).await
    }

    /// Returns the member list, confirmed by a quorum. `release` is the release of the member
    /// behind the endpoint: before 3.5, the list is only up to date after a linearizable read on
    /// the same connection.
    pub async fn list(&self, release: Option<Release>) -> Result<List, EtcdError> {
        if release.is_none_or(|release| !release.minor.lists_members_linearizably()) {
            self.read().await?;
        }
        let answer: MemberListResponse = self
            .unary(Method::MemberList, READ_TIMEOUT, MemberListRequest { linearizable: true })
            .await?;
        Ok(List { cluster: self.cluster_id(answer.header)?, members: answer.members })
    }

    /// Does a linearizable read, which succeeds only with a quorum.
    pub(crate) async fn read(&self) -> Result<(), EtcdError> {
        let time = self.patience.max(READ_TIMEOUT);
        let request = || {
            request_with_timeout(
                RangeRequest {
                    key: b"\0".to_vec(),
                    limit: 1,
                    keys_only: true,
                    ..RangeRequest::default()
                },
                time,
            )
        };
        let send = |mut client: Client, path, request| async move {
            match client.unary(request, path, ProstCodec::default()).await {
                // A token that this client has signed may name the wrong auth revision. That counts
                // as success, since etcd compares the revisions only after the quorum has answered.
                Err(status) if status.message().contains("revision of auth store is old") => {
                    Ok(tonic::Response::new(()))
                }
                answer => answer,
            }
        };
        self.call(Method::Range, time, request, send).await
    }

    /// Waits until the member has applied everything that the cluster has acknowledged. Fails
    /// without a quorum. An authentication error counts as success, since etcd checks the user only
    /// after a quorum has confirmed the read.
    pub(crate) async fn confirm_quorum(&self) -> Result<(), EtcdError> {
        match self.read().await {
            Err(error) if error.is(Kind::Authentication) => Ok(()),
            read => read,
        }
    }

    /// Deletes a key that doesn't exist. That is committed as any write, changes no revision, and
    /// also works in a full database.
    pub(crate) async fn write_nothing(&self) -> Result<(), EtcdError> {
        let key = b"\0etcd-warden/write-check";
        self.unary(Method::DeleteRange, READ_TIMEOUT, DeleteRangeRequest { key: key.to_vec() })
            .await
    }

    /// Enables or cancels the downgrade to a minor.
    pub(crate) async fn downgrade(
        &self,
        action: DowngradeAction,
        minor: &str,
    ) -> Result<(), EtcdError> {
        let request = DowngradeRequest { action: action.into(), version: minor.to_owned() };
        self.unary(Method::Downgrade, CHANGE_TIMEOUT, request).await
    }

    /// Returns the alarms that are raised in the cluster.
    pub(crate) async fn alarms(&self) -> Result<Vec<Alarm>, EtcdError> {
        let answer: AlarmResponse =
            self.unary(Method::Alarm, READ_TIMEOUT, AlarmRequest::default()).await?;
        let raised = answer.alarms.iter().filter(|alarm| alarm.alarm() != AlarmType::None);
        let mut alarms: Vec<Alarm> = raised.map(alarm_from_member).collect();
        alarms.sort();
        Ok(alarms)
    }

    /// Clears a member's alarm `NOSPACE`.
    pub(crate) async fn disarm_no_space(&self, member: MemberId) -> Result<(), EtcdError> {
        self.disarm(AlarmType::Nospace, member).await
    }

    /// Clears one alarm of a member.
    pub(crate) async fn disarm(&self, alarm: AlarmType, member: MemberId) -> Result<(), EtcdError> {
        let mut request = AlarmRequest { member_id: member.0, ..AlarmRequest::default() };
        request.set_action(AlarmAction::Deactivate);
        request.set_alarm(alarm);
        self.unary(Method::Alarm, READ_TIMEOUT, request).await
    }

    /// Rewrites the member's database without free pages. The member answers nothing else
    /// meanwhile.
    pub(crate) async fn defragment(&self, time: Duration) -> Result<(), EtcdError> {
        self.unary(Method::Defragment, time, DefragmentRequest {}).await
    }

    /// Drops the history before a revision, in the whole cluster. Returns once the history is gone
    /// from this member's database.
    pub(crate) async fn compact(&self, revision: i64, time: Duration) -> Result<(), EtcdError> {
        self.unary(Method::Compact, time, CompactionRequest { revision, physical: true }).await
    }

    /// Adds a learner. Returns the learner's id and the new member list.
    pub(crate) async fn add_learner(
        &self,
        peer_urls: Vec<String>,
    ) -> Result<(MemberId, List), EtcdError> {
        let request = MemberAddRequest { peer_urls, is_learner: true };
        let answer: MemberAddResponse =
            self.unary(Method::MemberAdd, CHANGE_TIMEOUT, request).await?;
        let added = answer
            .member
            .ok_or_else(|| EtcdError::unexpected_answer(&self.url, "an add without a member"))?;
        let list = List { cluster: self.cluster_id(answer.header)?, members: answer.members };
        Ok((MemberId(added.id), list))
    }

    /// Promotes a learner to a voter.
    pub(crate) async fn promote(&self, member: MemberId) -> Result<(), EtcdError> {
        self.unary(Method::MemberPromote, CHANGE_TIMEOUT, MemberPromoteRequest { id: member.0 })
            .await
    }

    /// Replaces the peer URLs of a voter.
    pub(crate) async fn update(
        &self,
        member: MemberId,
        peer_urls: Vec<String>,
    ) -> Result<(), EtcdError> {
        let request = MemberUpdateRequest { id: member.0, peer_urls };
        self.unary(Method::MemberUpdate, CHANGE_TIMEOUT, request).await
    }

    /// Removes a member.
    pub(crate) async fn remove(&self, member: MemberId) -> Result<(), EtcdError> {
        self.unary(Method::MemberRemove, CHANGE_TIMEOUT, MemberRemoveRequest { id: member.0 }).await
    }

    /// Returns a hash of all keys at a revision. Only voters answer.
    pub async fn hash(&self, revision: i64) -> Result<KeyHash, EtcdError> {
        let answer: HashKvResponse =
            self.unary(Method::HashKv, HASH_TIMEOUT, HashKvRequest { revision }).await?;
        Ok(KeyHash { revision, hash: answer.hash, compacted: answer.compact_revision })
    }

    /// Like [`Self::hash`], in a form that compares between members.
    pub(crate) async fn comparable_hash(&self, revision: i64) -> Result<Hashed, EtcdError> {
        let answer: HashKvResponse =
            self.unary(Method::HashKv, HASH_TIMEOUT, HashKvRequest { revision }).await?;
        let keys = KeyHash { revision, hash: answer.hash, compacted: answer.compact_revision };
        Ok(Hashed::new(keys, answer.header.unwrap_or_default().revision))
    }

    /// Begins to read the member's database. If the cluster has authentication enabled, only root
    /// may do that.
    pub(crate) async fn snapshot(&self) -> Result<Snapshot, EtcdError> {
        // A snapshot may take long, so only the time between two pieces is limited.
        let send = |mut client: Client, path, request| async move {
            client.server_streaming(request, path, ProstCodec::default()).await
        };
        let pieces = self
            .call(Method::Snapshot, ANSWER_TIMEOUT, || Request::new(SnapshotRequest {}), send)
            .await?;
        Ok(Snapshot { url: self.url.clone(), pieces })
    }

    /// Transfers leadership. Only the leader accepts this request.
    pub async fn move_leader(&self, to: MemberId) -> Result<(), EtcdError> {
        self.unary(Method::MoveLeader, READ_TIMEOUT, MoveLeaderRequest { target_id: to.0 }).await
    }

    fn cluster_id(&self, header: Option<ResponseHeader>) -> Result<ClusterId, EtcdError> {
        let id = header.map(|header| header.cluster_id).filter(|id| *id != 0);
        let proxy = "the answer has no cluster id, as from etcd's gRPC proxy: use the client URL \
                     of a member";
        id.map(ClusterId).ok_or_else(|| EtcdError::of_answer(&self.url, proxy))
    }
}

impl Snapshot {
    /// Returns the next piece, or `None` after the last one.
    pub(crate) async fn next(&mut self) -> Result<Option<Vec<u8>>, EtcdError> {
        match timeout(PIECE_TIMEOUT, self.pieces.message()).await {
            Ok(Ok(piece)) => Ok(piece.map(|piece| piece.blob)),
            Ok(Err(status)) => Err(EtcdError::of_established(&self.url, &status)),
            Err(_) => Err(EtcdError::late(&self.url, PIECE_TIMEOUT)),
        }
    }
}

fn alarm_from_member(raised: &AlarmMember) -> Alarm {
    Alarm { kind: raised.alarm().as_str_name().to_owned(), member: MemberId(raised.member_id) }
}

pub(super) fn request_with_timeout<T>(message: T, time: Duration) -> Request<T> {
    let mut request = Request::new(message);
    request.set_timeout(time);
    request
}

/// Adds the client certificate, unless the files have only a CA.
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
        let certificate =
            rcgen::CertificateParams::new(Vec::new()).unwrap().self_signed(&key).unwrap().pem();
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
        let error = timeout(Duration::from_secs(90), endpoint.status()).await.unwrap().unwrap_err();
        assert_eq!(error.class(), Kind::Unknown);
    }
}
