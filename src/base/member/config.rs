//! Defines how a member runs and which cluster it joins. The controller renders this from the Etcd
//! into `<name>-config`.

use serde::{Deserialize, Serialize};

use crate::base::member::{MemberId, format};

/// A member's configuration. All members of an Etcd share one configuration.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Config {
    /// The Etcd that the members belong to.
    pub owner: Owner,
    /// Number of members, without the source cluster's members.
    pub replicas: u32,
    /// Where members listen, and the URLs that members advertise.
    pub endpoints: Endpoints,
    /// Settings of etcd.
    pub etcd: EtcdSettings,
    /// The existing cluster that the members join. `None` if the members form a new cluster. Stays
    /// set until the join is complete.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source: Option<Source>,
    /// Whether the Etcd is being deleted. No member joins a cluster then.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub ending: bool,
    /// In a scale-in, the number of members that remain: those with the lowest ordinals. `None` if
    /// all remain.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub remaining: Option<u32>,
    /// The id of each member that leaves or has left in a scale-in, by pod. If a later scale-out
    /// brings the pod back and the cluster doesn't list that id, the data on the pod's volume is of
    /// no use any more.
    #[serde(default, skip_serializing_if = "std::collections::BTreeMap::is_empty")]
    pub departed: std::collections::BTreeMap<String, MemberId>,
}

/// The Etcd that the members belong to.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Owner {
    /// Name of the Etcd. Pods are named `<name>-<ordinal>`.
    pub name: String,
    /// Namespace of the Etcd.
    pub namespace: String,
    /// The UID, which distinguishes the Etcd from an earlier or later Etcd of the same name.
    pub uid: String,
    /// `spec.memberNamePrefix`: members are named `<prefix>-<pod>` with a prefix, and `<pod>`
    /// without.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub member_name_prefix: Option<String>,
}

/// Where members listen, and the URLs that members advertise.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Endpoints {
    /// Scheme of peer URLs.
    pub peer_scheme: Scheme,
    /// Port for peers.
    pub peer_port: u16,
    /// Scheme of client URLs.
    pub client_scheme: Scheme,
    /// Port for clients.
    pub client_port: u16,
    /// Port of the agent's readiness probe, which uses plain HTTP.
    pub readiness_port: u16,
    /// The peer URLs that a member advertises in addition to its pod's own, by member name.
    #[serde(default, skip_serializing_if = "std::collections::BTreeMap::is_empty")]
    pub additional_peer_urls: std::collections::BTreeMap<String, Vec<String>>,
    /// By member name: the additional client URLs, and whether additional URLs replace the pod's
    /// own.
    #[serde(default, skip_serializing_if = "std::collections::BTreeMap::is_empty")]
    pub advertised: std::collections::BTreeMap<String, Advertised>,
    /// Whether members accept a peer's certificate without comparing the certificate's names with
    /// the address that the peer connects from.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub skip_client_san_verification: bool,
}

/// What one member advertises, apart from [`Endpoints::additional_peer_urls`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Advertised {
    /// Additional client URLs.
    pub client_urls: Vec<String>,
    /// Whether the additional client URLs replace the pod's own.
    pub overrides_client_url: bool,
    /// Whether the additional peer URLs replace the pod's own.
    pub overrides_peer_url: bool,
}

/// Scheme of a URL.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Scheme {
    /// Plain text.
    #[serde(rename = "http")]
    Http,
    /// TLS with a client certificate.
    #[serde(rename = "https")]
    Https,
}

impl Scheme {
    /// Returns the scheme as written in a URL.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Http => "http",
            Self::Https => "https",
        }
    }

    /// Returns `Https` with TLS, and `Http` without.
    pub(crate) const fn with_tls(has_tls: bool) -> Self {
        if has_tls { Self::Https } else { Self::Http }
    }

    /// Returns the scheme of a URL.
    pub(crate) fn from_url(url: &str) -> Self {
        Self::with_tls(
            url.split_once("://").is_some_and(|(scheme, _)| scheme.eq_ignore_ascii_case("https")),
        )
    }

    /// Returns `url` with its scheme replaced by this scheme.
    pub(crate) fn applied_to(self, url: &str) -> String {
        match url.split_once("://") {
            Some((_, rest)) if Self::from_url(url) != self => format!("{}://{rest}", self.name()),
            _ => url.to_owned(),
        }
    }
}

/// Settings of etcd, in the form of etcd's configuration file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct EtcdSettings {
    /// `quota-backend-bytes`.
    pub quota_bytes: u64,
    /// `snapshot-count`.
    pub snapshot_count: u64,
    /// `metrics`: `basic` or `extensive`.
    pub metrics: String,
    /// `enable-grpc-gateway`.
    pub enable_grpc_gateway: bool,
    /// `auto-compaction-mode`.
    pub auto_compaction_mode: String,
    /// `auto-compaction-retention`.
    pub auto_compaction_retention: String,
    /// `backend-bbolt-freelist-type`.
    pub freelist_type: String,
}

/// The existing cluster that the members join.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Source {
    /// The source's members with their peer URLs, as listed in the spec.
    pub members: std::collections::BTreeMap<String, Vec<String>>,
    /// The source's client URLs.
    pub client_endpoints: Vec<String>,
}

impl Source {
    /// Returns the peer URLs of all members.
    pub(crate) fn peer_urls(&self) -> Vec<String> {
        self.members.values().flatten().cloned().collect()
    }
}

/// Mounted files of one TLS endpoint.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TlsFiles {
    /// Directory of the CA's Secret.
    pub ca: &'static str,
    /// Directory of the serving certificate's Secret (`tls.crt`, `tls.key`).
    pub server: &'static str,
    /// Directory of the client certificate's Secret. For an endpoint without a separate client
    /// certificate, the directory of the serving certificate.
    pub client: &'static str,
}

impl TlsFiles {
    /// Files of the client endpoint.
    pub const CLIENT: Self = Self {
        ca: "/var/etcd/ssl/ca",
        server: "/var/etcd/ssl/server",
        client: "/var/etcd/ssl/client",
    };
    /// Files of the peer endpoint.
    pub const PEER: Self = Self {
        ca: "/var/etcd/ssl/peer/ca",
        server: "/var/etcd/ssl/peer/server",
        client: "/var/etcd/ssl/peer/server",
    };
}

impl Config {
    /// Key of the configuration in the ConfigMap.
    pub const KEY: &'static str = "member.json";

    /// Returns the name of an Etcd's ConfigMap.
    pub fn name(etcd: &str) -> String {
        format!("{etcd}-config")
    }

    /// Reads the ConfigMap's text.
    pub fn read(text: &str) -> Result<Self, String> {
        format::decode(text).map_err(|error| format!("{}: {error}", Self::KEY))
    }

    /// Returns the ConfigMap's text.
    pub fn text(&self) -> String {
        format::encode_pretty(self)
    }

    /// Whether the member with this ordinal is wanted. Any other member has to leave its cluster,
    /// and never joins again. The pod may run for a while after the member has left.
    pub(crate) fn wants(&self, ordinal: u32) -> bool {
        // An Etcd that is scaled to 0 only stops its pods. Its members stay in their cluster.
        let hibernates = self.replicas == 0;
        !self.ending && (hibernates || ordinal < self.remaining())
    }

    /// Returns how many members remain.
    pub(crate) fn remaining(&self) -> u32 {
        self.remaining.unwrap_or(self.replicas)
    }

    /// Returns the name of the pod with this ordinal.
    pub fn pod(&self, ordinal: u32) -> String {
        format!("{}-{ordinal}", self.owner.name)
    }

    /// Returns the ordinal of a member, or `None` if the name isn't one of this Etcd's.
    pub(crate) fn ordinal_of(&self, member: &str) -> Option<u32> {
        let ordinal: u32 = member.rsplit('-').next()?.parse().ok()?;
        (self.member(ordinal) == member).then_some(ordinal)
    }

    /// Returns the name that the member with this ordinal has in etcd.
    pub fn member(&self, ordinal: u32) -> String {
        match &self.owner.member_name_prefix {
            Some(prefix) => format!("{prefix}-{}", self.pod(ordinal)),
            None => self.pod(ordinal),
        }
    }

    /// Returns the host name of a pod, in the form that etcd-druid's certificates contain.
    pub fn host(&self, ordinal: u32) -> String {
        let Owner { name, namespace, .. } = &self.owner;
        format!("{}.{name}-peer.{namespace}.svc", self.pod(ordinal))
    }

    /// Returns every peer URL of a member: the pod's own URL first, unless the additional URLs
    /// replace it. The list is never empty.
    pub fn peer_urls(&self, ordinal: u32) -> Vec<String> {
        let Endpoints { peer_scheme, peer_port, additional_peer_urls, advertised, .. } =
            &self.endpoints;
        let member = self.member(ordinal);
        let overrides = advertised.get(&member).is_some_and(|it| it.overrides_peer_url);

        let mut urls = additional_peer_urls.get(&member).cloned().unwrap_or_default();
        if !overrides || urls.is_empty() {
            urls.insert(0, format!("{}://{}:{peer_port}", peer_scheme.name(), self.host(ordinal)));
        }
        urls
    }

    /// Returns every client URL that a member advertises: the pod's own URL first, unless the
    /// additional URLs replace it.
    pub(crate) fn client_urls(&self, ordinal: u32) -> Vec<String> {
        let Endpoints { client_scheme, advertised, .. } = &self.endpoints;
        let advertised = advertised.get(&self.member(ordinal)).cloned().unwrap_or_default();

        let mut urls: Vec<String> =
            advertised.client_urls.iter().map(|url| client_scheme.applied_to(url)).collect();
        if !advertised.overrides_client_url || urls.is_empty() {
            urls.insert(0, self.client_url(ordinal));
        }
        urls
    }

    /// Gives all peer URLs another scheme.
    pub(crate) fn set_peer_scheme(&mut self, scheme: Scheme) {
        let previous = std::mem::replace(&mut self.endpoints.peer_scheme, scheme);
        if previous != scheme {
            for url in self.endpoints.additional_peer_urls.values_mut().flatten() {
                *url = scheme.applied_to(url);
            }
        }
    }

    /// Returns the client URL of a member's pod.
    pub fn client_url(&self, ordinal: u32) -> String {
        let Endpoints { client_scheme, client_port, .. } = &self.endpoints;
        format!("{}://{}:{client_port}", client_scheme.name(), self.host(ordinal))
    }

    /// Returns etcd's `initial-cluster` for a new cluster: every URL of every member.
    pub fn initial_cluster(&self) -> String {
        self.initial_cluster_of(self.replicas)
    }

    /// Returns `initial-cluster` for a cluster that only the first `members` members form.
    pub fn initial_cluster_of(&self, members: u32) -> String {
        (0..members).map(|ordinal| self.initial_entries(ordinal)).collect::<Vec<_>>().join(",")
    }

    /// Returns one member's part of `initial-cluster`.
    pub(crate) fn initial_entries(&self, ordinal: u32) -> String {
        let name = self.member(ordinal);
        self.peer_urls(ordinal)
            .iter()
            .map(|url| format!("{name}={url}"))
            .collect::<Vec<_>>()
            .join(",")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn config() -> Config {
        let mut config = crate::base::member::testing::config(2, &[]);
        config.endpoints.peer_scheme = Scheme::Https;
        config.endpoints.additional_peer_urls =
            [("main-1".to_owned(), vec!["https://10.0.0.7:2380".to_owned()])].into();
        config
    }

    #[test]
    fn names_and_urls_match_etcd_druid() {
        let config = config();
        assert_eq!(
            config.initial_cluster(),
            "main-0=https://main-0.main-peer.shop.svc:2380,main-1=https://main-1.main-peer.shop.svc:2380,main-1=https://10.0.0.7:2380"
        );
        assert_eq!(config.client_url(1), "http://main-1.main-peer.shop.svc:2379");
    }

    #[test]
    fn member_name_prefix_applies_to_members_only() {
        let mut config = config();
        config.owner.member_name_prefix = Some("p".to_owned());
        assert_eq!((config.member(0), config.pod(0)), ("p-main-0".to_owned(), "main-0".to_owned()));
        assert!(config.peer_urls(0)[0].starts_with("https://main-0.main-peer"));
    }

    #[test]
    fn read_accepts_config_of_later_release() {
        let json = config().text();
        assert_eq!(Config::read(&json), Ok(config()));
        assert_eq!(Config::read(&json.replacen('{', r#"{"more":1,"#, 1)), Ok(config()));
        assert!(Config::read("{}").unwrap_err().contains("member.json"));
    }
}
