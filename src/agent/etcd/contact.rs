//! Finds the URLs at which one particular member answers.

use futures_util::future::select_ok;

use crate::agent::etcd::peer::{Peer, PeerPort};
use crate::agent::etcd::tls::Mounted;
use crate::base::member::{ClusterId, MemberId};
use crate::base::pb::etcdserverpb::{Member, StatusResponse};
use crate::etcd::is_local_url;
use crate::etcd_client::endpoint::Hashed;
use crate::etcd_client::{Endpoint, EtcdError, Kind};

/// Creates clients with the credentials of a pod, or of a person.
pub(crate) trait Dial: Sync {
    fn client(&self, url: &str) -> Result<Endpoint, EtcdError>;
    fn peer(&self, url: &str) -> Result<PeerPort, EtcdError>;
}

impl Dial for Mounted {
    fn client(&self, url: &str) -> Result<Endpoint, EtcdError> {
        self.connect(url, None)
    }

    fn peer(&self, url: &str) -> Result<PeerPort, EtcdError> {
        PeerPort::from_pod(self, url)
    }
}

/// A member, and the answers at its client port and its peer port.
#[derive(Clone, Debug)]
pub(crate) struct Contact {
    pub(crate) member: Member,
    pub(crate) client: Result<AtClientPort, EtcdError>,
    pub(crate) peer: Result<AtPeerPort, EtcdError>,
}

#[derive(Clone, Debug)]
pub(crate) struct AtClientPort {
    pub(crate) endpoint: Endpoint,
    pub(crate) status: StatusResponse,
}

#[derive(Clone, Debug)]
pub(crate) struct AtPeerPort {
    port: PeerPort,
    pub(crate) answer: Peer,
}

impl AtClientPort {
    pub(crate) async fn ask(endpoint: Endpoint) -> Result<Self, EtcdError> {
        Ok(Self { status: endpoint.status().await?, endpoint })
    }

    /// Finds a client URL at which a member answers. First looks among `known`, the endpoints that
    /// have answered already, since the member's advertised URLs may be unreachable from here.
    pub(super) async fn find(
        dial: &dyn Dial,
        cluster: ClusterId,
        member: &Member,
        known: &[Self],
    ) -> Result<Self, EtcdError> {
        if let Some(found) = known.iter().find(|known| known.is_answer_of(cluster, member)) {
            return Ok(found.clone());
        }
        first_answer(&member.client_urls, |url| ask_client_port(dial, url, cluster, member)).await
    }

    /// Returns the member's quota in bytes. Before 3.6, only the metrics have the quota.
    pub(crate) async fn quota(&self) -> Option<i64> {
        if self.status.db_size_quota > 0 {
            return Some(self.status.db_size_quota);
        }
        self.endpoint.quota().await.filter(|quota| *quota > 0)
    }

    fn is_answer_of(&self, cluster: ClusterId, member: &Member) -> bool {
        self.status
            .header
            .is_some_and(|header| header.cluster_id == cluster.0 && header.member_id == member.id)
    }
}

impl AtPeerPort {
    /// Tries a member's peer URLs.
    pub(super) async fn find(
        dial: &dyn Dial,
        cluster: ClusterId,
        member: &Member,
    ) -> Result<Self, EtcdError> {
        first_answer(&member.peer_urls, |url| ask_peer_port(dial, url, cluster)).await
    }
}

impl Contact {
    /// Tries both ports of a member.
    pub(crate) async fn find(
        dial: &dyn Dial,
        cluster: ClusterId,
        member: Member,
        known: &[AtClientPort],
    ) -> Self {
        let client = AtClientPort::find(dial, cluster, &member, known);
        let peer = AtPeerPort::find(dial, cluster, &member);
        let (client, peer) = tokio::join!(client, peer);
        Self { member, client, peer }
    }

    pub(crate) const fn id(&self) -> MemberId {
        MemberId(self.member.id)
    }

    /// Explains why the member answers at neither port.
    pub(crate) fn why_silent(&self) -> Option<String> {
        let client = self.client.as_ref().err()?;
        let peer = self.peer.as_ref().err()?;
        Some(format!("{client}; {peer}"))
    }

    /// Returns the hash of the member's keys up to a revision, or `None` if the member offers no
    /// hash to this caller. Tries the peer port first, which also works for a learner and without
    /// an etcd user.
    pub(crate) async fn hash(&self, revision: i64) -> Result<Option<Hashed>, EtcdError> {
        if let Ok(peer) = &self.peer
            && let Some(hashed) = peer.port.hash(revision).await?
        {
            return Ok(Some(hashed));
        }

        if let Ok(client) = &self.client {
            match client.endpoint.comparable_hash(revision).await {
                Err(error) if matches!(error.class(), Kind::Authentication | Kind::Learner) => {}
                answer => return answer.map(Some),
            }
        }

        // Neither port gave a hash. A peer port that didn't answer may do so the next time, so that
        // is an error. A rejected certificate will stay rejected, so that counts as no hash.
        match &self.peer {
            Err(error) if !error.is(Kind::Certificate) => Err(error.clone()),
            _ => Ok(None),
        }
    }
}

/// Asks all URLs at once. Loopback URLs count only if there are no others, since they lead to the
/// caller's own machine.
pub(crate) async fn first_answer<T, F>(
    urls: &[String],
    ask: impl Fn(String) -> F,
) -> Result<T, EtcdError>
where
    F: Future<Output = Result<T, EtcdError>>,
{
    let mut urls = urls.to_vec();
    if urls.is_empty() {
        return Err(EtcdError::of_answer("the member list", "the member has no URL"));
    }

    if !urls.iter().all(|url| is_local_url(url)) {
        urls.retain(|url| !is_local_url(url));
    }

    let (answer, _) = select_ok(urls.into_iter().map(ask).map(Box::pin)).await?;
    Ok(answer)
}

async fn ask_client_port(
    dial: &dyn Dial,
    url: String,
    cluster: ClusterId,
    member: &Member,
) -> Result<AtClientPort, EtcdError> {
    let answer = AtClientPort::ask(dial.client(&url)?).await?;
    if !answer.is_answer_of(cluster, member) {
        return Err(EtcdError::of_answer(&url, "another member answers"));
    }
    Ok(answer)
}

async fn ask_peer_port(
    dial: &dyn Dial,
    url: String,
    cluster: ClusterId,
) -> Result<AtPeerPort, EtcdError> {
    let port = dial.peer(&url)?;
    let answer = port.ask().await?;
    if answer.cluster != cluster {
        return Err(EtcdError::of_answer(&url, "another cluster answers"));
    }
    Ok(AtPeerPort { port, answer })
}
