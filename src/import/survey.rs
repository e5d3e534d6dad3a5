//! Reads the member list of a cluster, and asks each member how it is.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use rustls::pki_types::ServerName;
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use url::Url;

use crate::etcd::Release;
use crate::etcd_client::tls::Trusted;
use crate::etcd_client::{Endpoint, Fault, Kind};
use crate::member::{Alarm, ClusterId};
use crate::pb::etcdserverpb::{Member, StatusResponse};
use crate::pki::is_automatic;

/// A running cluster.
#[derive(Clone, Debug)]
pub(crate) struct Survey {
    pub(crate) cluster: ClusterId,
    /// By name.
    pub(crate) members: Vec<Member>,
    /// The status of each member that has answered, by id.
    pub(crate) statuses: BTreeMap<u64, StatusResponse>,
    /// The members whose address refuses connections. Others that are silent may only be out of reach from here.
    pub(crate) down: Vec<u64>,
    pub(crate) alarms: Vec<Alarm>,
    pub(crate) has_authentication: bool,
    pub(crate) has_v2_keys: bool,
}

/// Creates a client for a URL.
type Dial<'a> = &'a dyn Fn(&str) -> Result<Endpoint, Fault>;

impl Survey {
    /// Asks these endpoints. With `dial`, it also asks the members that none of them leads to.
    pub(crate) async fn take(endpoints: &[Endpoint], dial: Option<Dial<'_>>) -> Result<Self, String> {
        let answers = join_all(endpoints.iter().map(async |endpoint| {
            let mut status = endpoint.status().await?;
            // Before 3.6, a status doesn't have the quota.
            if status.db_size_quota == 0 {
                status.db_size_quota = endpoint.quota().await.unwrap_or_default();
            }
            let list = endpoint.list(status.version.parse().ok()).await?;
            Ok::<_, Fault>((endpoint, status, list))
        }));
        let (found, faults): (Vec<_>, Vec<_>) = answers.await.into_iter().partition(Result::is_ok);
        let found: Vec<_> = found.into_iter().flatten().collect();
        let Some((endpoint, _, list)) = found.first() else {
            return Err(explain(&faults.into_iter().filter_map(Result::err).collect::<Vec<_>>()));
        };
        if let Some((other, _, its)) = found.iter().find(|(_, _, other)| other.cluster != list.cluster) {
            let (one, other) = (endpoint.url(), other.url());
            return Err(format!(
                "{one} is of cluster {}, and {other} of {}: give the endpoints of one",
                list.cluster, its.cluster
            ));
        }
        let by_id = |status: &StatusResponse| (status.header.unwrap_or_default().member_id, status.clone());
        let mut survey = Self {
            cluster: list.cluster,
            members: list.members.clone(),
            statuses: found.iter().map(|(_, status, _)| by_id(status)).collect(),
            down: Vec::new(),
            has_v2_keys: join_all(found.iter().map(|(endpoint, ..)| endpoint.has_v2_keys()))
                .await
                .contains(&true),
            alarms: endpoint.alarms().await.map_err(|fault| explain(&[fault]))?,
            has_authentication: endpoint.has_authentication().await.map_err(|fault| explain(&[fault]))?,
        };
        survey.members.sort_by(|one, other| one.name.cmp(&other.name));
        if let Some(dial) = dial {
            let silent = list.members.iter().filter(|member| !survey.statuses.contains_key(&member.id));
            let urls = silent.flat_map(|member| member.client_urls.iter().map(|url| (member.id, url)));
            // From here, such a URL leads to this machine, and not to the member's.
            let is_local =
                |url: &str| crate::etcd::Address::read(url).is_ok_and(|it| it.unreachable().is_some());
            let asked = urls
                .filter(|(_, url)| !is_local(url))
                .map(async |(id, url)| (id, async { dial(url)?.status().await }.await));
            for (id, answer) in join_all(asked).await {
                match answer {
                    Ok(status)
                        if status.header.is_some_and(|header| header.cluster_id == survey.cluster.0) =>
                    {
                        survey.statuses.extend([by_id(&status)]);
                    }
                    Err(fault) if fault.says("refused") => survey.down.push(id),
                    _ => {}
                }
            }
        }
        Ok(survey)
    }

    /// Returns the oldest release that a member runs.
    pub(crate) fn release(&self) -> Option<Release> {
        self.statuses.values().filter_map(|status| status.version.parse().ok()).min()
    }

    /// Returns the size of the largest database.
    pub(crate) fn size(&self) -> u64 {
        self.statuses.values().map(|status| status.db_size.unsigned_abs()).max().unwrap_or_default()
    }
}

fn explain(faults: &[Fault]) -> String {
    let has = |kind| faults.iter().any(|fault| fault.kind == kind);
    let remedy = if has(Kind::Authentication) {
        "give root's password with --user and ETCDCTL_PASSWORD"
    } else if has(Kind::Certificate) {
        "check --cacert, --cert and --key"
    } else {
        "check the endpoints, their scheme, the certificates, and that the cluster has a quorum"
    };
    format!("{}: {remedy}", faults.iter().map(ToString::to_string).collect::<Vec<_>>().join("; "))
}

/// Whether the server at an `https` URL has a certificate of etcd's automatic TLS. `None` if it can't be reached.
pub(crate) async fn has_automatic_tls(url: &str) -> Option<bool> {
    let url = Url::parse(url).ok()?;
    let host = url.host_str()?.trim_matches(['[', ']']).to_owned();
    let connector = TlsConnector::from(Arc::new(Trusted::Any.client_config().ok()?));
    let handshake = async {
        let stream = TcpStream::connect((host.as_str(), url.port_or_known_default()?)).await.ok()?;
        // With TLS 1.2, a server that demands a certificate ends the handshake.
        let Ok(stream) = connector.connect(ServerName::try_from(host.clone()).ok()?, stream).await else {
            return Some(false);
        };
        Some(is_automatic(stream.get_ref().1.peer_certificates()?.first()?))
    };
    timeout(Duration::from_secs(3), handshake).await.ok()?
}
