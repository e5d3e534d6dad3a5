//! Creates etcd's configuration file from the member's configuration, with the keys that the binary
//! knows.

use std::path::Path;

use serde_json::{Map, Value, json};

use crate::base::member::Endpoints;
use crate::base::member::{Config, Scheme};
use crate::etcd::users::TOKEN_SECONDS;

use crate::agent::decide::facts::Member;
use crate::agent::etcd::tls::{Mounted, Paths};
use crate::base::member::MemberId;
use crate::etcd::Release;
use crate::etcd::settings::{self, LOG_LEVEL};

/// Port of etcd's metrics and health checks, over plain HTTP.
pub const METRICS_PORT: u16 = crate::etcd::METRICS_PORT;

/// How etcd starts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StartMode {
    /// With an existing WAL. etcd then ignores the settings for a first start.
    Again,
    /// As a member of a new cluster.
    New {
        /// The cluster's token.
        token: String,
        /// The cluster's members.
        initial_cluster: String,
    },
    /// As a new member of an existing cluster.
    Existing {
        /// The cluster's members, from the live member list.
        initial_cluster: String,
    },
}

/// What the configuration file is created from.
#[derive(Debug)]
pub struct Settings<'a> {
    /// The member's configuration.
    pub config: &'a Config,
    /// The member's ordinal.
    pub ordinal: u32,
    /// The release of the etcd binary.
    pub release: Release,
    /// etcd's data directory.
    pub data: &'a Path,
    /// Address to listen on: `[::]`, or `0.0.0.0` without IPv6.
    pub listen: &'a str,
    /// Files of the client endpoint and of the peer endpoint.
    pub tls: (&'a Paths, &'a Paths),
    /// How etcd starts.
    pub begin: &'a StartMode,
}

/// A setting that the binary doesn't know.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("etcd {release} doesn't know {key}: use an image of {since}, or don't set it")]
pub struct Unknown {
    key: &'static str,
    release: Release,
    since: &'static str,
}

impl Settings<'_> {
    /// Returns the file's content as JSON, which is valid YAML.
    pub fn file(&self) -> Result<Value, Unknown> {
        let mut file = Map::new();
        let mut set = |key: &str, value: Value| file.insert(key.to_owned(), value);
        let Config { endpoints, etcd, .. } = self.config;
        let listen =
            |scheme: Scheme, port: u16| format!("{}://{}:{port}", scheme.name(), self.listen);

        set("name", json!(self.config.member(self.ordinal)));
        set("data-dir", json!(self.data));
        set("listen-peer-urls", json!(listen(endpoints.peer_scheme, endpoints.peer_port)));
        set("listen-client-urls", json!(listen(endpoints.client_scheme, endpoints.client_port)));
        set("listen-metrics-urls", json!(listen(Scheme::Http, METRICS_PORT)));
        set("initial-advertise-peer-urls", json!(self.config.peer_urls(self.ordinal).join(",")));
        set("advertise-client-urls", json!(self.config.client_urls(self.ordinal).join(",")));
        set("strict-reconfig-check", json!(true));
        set("quota-backend-bytes", json!(etcd.quota_bytes));
        set("snapshot-count", json!(etcd.snapshot_count));
        set("metrics", json!(etcd.metrics));
        set("enable-grpc-gateway", json!(etcd.enable_grpc_gateway));
        set("auto-compaction-mode", json!(etcd.auto_compaction_mode));
        set("auto-compaction-retention", json!(etcd.auto_compaction_retention));
        set("backend-bbolt-freelist-type", json!(etcd.freelist_type));

        let (state, initial_cluster) = match self.begin {
            // etcd requires the member's own name in the value, even if there is a WAL and the
            // value is ignored.
            StartMode::Again => ("existing", self.config.initial_cluster()),
            StartMode::New { initial_cluster, .. } => ("new", initial_cluster.clone()),
            StartMode::Existing { initial_cluster } => ("existing", initial_cluster.clone()),
        };

        set("initial-cluster", json!(initial_cluster));
        set("initial-cluster-state", json!(state));
        if let StartMode::New { token, .. } = self.begin {
            set("initial-cluster-token", json!(token));
        }

        let (client, peer) = self.tls;
        if endpoints.client_scheme == Scheme::Https {
            set("client-transport-security", transport_security(client, Map::new()));
        }
        if endpoints.peer_scheme == Scheme::Https {
            set("peer-transport-security", transport_security(peer, self.peer_extras()?));
        }
        Ok(Value::Object(file))
    }

    /// Like [`Self::file`], adjusted to the pod's own TLS modes and token key. With
    /// `only_client_address`, the client port listens on that address alone.
    pub(crate) fn file_for(
        &self,
        mounted: &Mounted,
        only_client_address: Option<&str>,
    ) -> Result<Value, Unknown> {
        // `file` always returns an object.
        let Value::Object(mut file) = self.file()? else { return self.file() };
        let modes = mounted.modes;
        let automatic = json!({"auto-tls": true});
        let (_, peer_paths) = self.tls;

        if let Some(address) = only_client_address {
            let Endpoints { client_scheme, client_port, .. } = self.config.endpoints;
            let url = format!("{}://{address}:{client_port}", client_scheme.name());
            file.insert("listen-client-urls".to_owned(), url.into());
        }

        // While TLS is being switched on or off, the client port serves both schemes.
        if modes.clients.listens_without_tls {
            for key in ["listen-client-urls", "advertise-client-urls"] {
                let urls = file.get(key).and_then(Value::as_str).unwrap_or_default();
                let plain: Vec<String> =
                    urls.split(',').map(|url| Scheme::Http.applied_to(url)).collect();
                file.insert(key.to_owned(), format!("{urls},{}", plain.join(",")).into());
            }
        }

        if modes.clients.is_automatic {
            file.insert("client-transport-security".to_owned(), automatic.clone());
        }

        // A member that listens without TLS still needs TLS for the peers that have switched.
        if mounted.has_peer_tls() {
            let peers = if modes.peers.is_automatic {
                automatic
            } else {
                transport_security(peer_paths, self.peer_extras()?)
            };
            file.insert("peer-transport-security".to_owned(), peers);
        }

        // On the way back to plain HTTP, don't verify the peers' addresses. The switch needs a
        // quorum, and peers that reject each other's addresses have none.
        let is_leaving_tls =
            modes.peers.listens_without_tls && self.config.endpoints.peer_scheme == Scheme::Https;
        if is_leaving_tls && !modes.peers.is_automatic {
            if self.release.minor.can_skip_client_san_verification() {
                let skip =
                    Map::from_iter([("skip-client-san-verification".to_owned(), json!(true))]);
                file.insert(
                    "peer-transport-security".to_owned(),
                    transport_security(peer_paths, skip),
                );
            } else {
                // 3.5 has no key for this setting, but unmarshals the file into its internal
                // structure.
                file.insert("PeerTLSInfo".to_owned(), json!({"SkipClientSANVerify": true}));
            }
        }

        if let Some(key) = mounted.token_key() {
            let seconds = modes.token_seconds.unwrap_or(TOKEN_SECONDS);
            let token = format!("jwt,sign-method=HS256,priv-key={},ttl={seconds}s", key.display());
            file.insert("auth-token".to_owned(), token.into());
        }
        Ok(Value::Object(file))
    }

    fn peer_extras(&self) -> Result<Map<String, Value>, Unknown> {
        if !self.config.endpoints.skip_client_san_verification {
            return Ok(Map::new());
        }
        if !self.release.minor.can_skip_client_san_verification() {
            let key = "skip-client-san-verification";
            return Err(Unknown { key, release: self.release, since: "3.6 or newer" });
        }
        Ok(Map::from_iter([("skip-client-san-verification".to_owned(), json!(true))]))
    }
}

/// Returns the log levels that the user's extra etcd settings hide. The agent filters these lines
/// itself, since it needs them to see which peers have connected.
pub(crate) fn hidden_levels(extra: &settings::Settings) -> &'static [&'static str] {
    match extra.get(LOG_LEVEL).and_then(Value::as_str) {
        Some("warn") => &["info"],
        Some("error") => &["info", "warn"],
        _ => &[],
    }
}

/// Adds `entries`, the rendered form of the user's `extra` settings, to the configuration file.
/// Leaves out a log level that would hide lines: see [`hidden_levels`].
pub(crate) fn with_extra_settings(
    mut file: Value,
    extra: &settings::Settings,
    mut entries: Map<String, Value>,
) -> Value {
    entries.retain(|name, _| name != LOG_LEVEL || hidden_levels(extra).is_empty());
    if let Some(file) = file.as_object_mut() {
        file.append(&mut entries);
    }
    file
}

fn transport_security(paths: &Paths, mut section: Map<String, Value>) -> Value {
    section.insert("cert-file".to_owned(), json!(paths.certificate));
    section.insert("key-file".to_owned(), json!(paths.key));
    section.insert("client-cert-auth".to_owned(), json!(true));
    section.insert("trusted-ca-file".to_owned(), json!(paths.ca));
    section.insert("auto-tls".to_owned(), json!(false));
    Value::Object(section)
}

/// Returns `initial-cluster` for a joining member: every URL of every member in the live list,
/// verbatim, since etcd exits on anything else.
///
/// Another member is called `member-ID` if its name is a duplicate or no DNS label. etcd doesn't
/// check these names, but would merge two members with the same name, and parses the list as a
/// URL's query, in which special characters break.
pub(crate) fn initial_cluster(own: (MemberId, &str), members: &[Member]) -> String {
    let (id, name) = own;
    let mut taken = std::collections::BTreeSet::from([name.to_owned()]);
    let mut entries = Vec::new();
    for member in members {
        let title = if member.id == id {
            name.to_owned()
        } else if crate::etcd::is_rfc1123_label(&member.name) && taken.insert(member.name.clone()) {
            member.name.clone()
        } else {
            format!("member-{}", member.id)
        };
        entries.extend(member.peer_urls.iter().map(|url| format!("{title}={url}")));
    }

    entries.join(",")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::agent::testing::{config, others, voter};
    use crate::base::member::{Advertised, TlsFiles};

    fn file(
        config: &Config,
        (minor, patch): (u64, u64),
        begin: &StartMode,
    ) -> Result<Value, Unknown> {
        let mounted = Mounted::below(Path::new("/"));
        let (client, peer) = (mounted.paths(&TlsFiles::CLIENT), mounted.paths(&TlsFiles::PEER));
        let settings = Settings {
            config,
            ordinal: 1,
            release: Release::new(3, minor, patch),
            data: Path::new("/var/etcd/data/new.etcd"),
            listen: "[::]",
            tls: (&client, &peer),
            begin,
        };
        settings.file()
    }

    #[test]
    fn new_cluster_has_the_permits_token_and_members() {
        let begin = StartMode::New {
            token: "uid-1/1".to_owned(),
            initial_cluster: "a=http://a:2380".to_owned(),
        };
        let file = file(&config(3, &[]), (6, 16), &begin).unwrap();
        assert_eq!(file["initial-cluster-state"], "new");
        assert_eq!(file["initial-cluster-token"], "uid-1/1");
        assert_eq!(file["initial-cluster"], "a=http://a:2380");
        assert_eq!(file["listen-metrics-urls"], "http://[::]:2381");
        assert_eq!(file["initial-advertise-peer-urls"], "http://main-1.main-peer.shop.svc:2380");
        assert_eq!(file["strict-reconfig-check"], true);
        assert!(file.get("peer-transport-security").is_none());
    }

    #[test]
    fn further_urls_join_or_replace_the_pods_own() {
        let [client, peer] = ["http://a.example:2379", "http://a.example:2380"];
        for (overrides, own_client, own_peer) in [
            (true, "", ""),
            (
                false,
                "http://main-1.main-peer.shop.svc:2379,",
                "http://main-1.main-peer.shop.svc:2380,",
            ),
        ] {
            let advertised = Advertised {
                client_urls: vec![client.to_owned()],
                overrides_client_url: overrides,
                overrides_peer_url: overrides,
            };
            let mut config = config(3, &[]);
            config.endpoints.advertised.insert("main-1".to_owned(), advertised);
            config.endpoints.additional_peer_urls.insert("main-1".to_owned(), vec![peer.into()]);

            let file = file(&config, (6, 16), &StartMode::Again).unwrap();
            assert_eq!(file["advertise-client-urls"], format!("{own_client}{client}"));
            assert_eq!(file["initial-advertise-peer-urls"], format!("{own_peer}{peer}"));
        }
    }

    #[test]
    fn existing_member_never_bootstraps() {
        for begin in [
            StartMode::Again,
            StartMode::Existing { initial_cluster: "a=http://a:2380".to_owned() },
        ] {
            let file = file(&config(3, &[]), (6, 16), &begin).unwrap();
            assert_eq!(file["initial-cluster-state"], "existing");
            assert!(file.get("initial-cluster-token").is_none());
        }
    }

    #[test]
    fn tls_uses_mounted_files_and_requires_certificates() {
        let mut config = config(3, &[]);
        config.endpoints.peer_scheme = Scheme::Https;
        config.endpoints.skip_client_san_verification = true;
        let content = file(&config, (6, 16), &StartMode::Again).unwrap();
        let peer = &content["peer-transport-security"];
        assert_eq!(peer["trusted-ca-file"], "/var/etcd/ssl/peer/ca/ca.crt");
        assert_eq!(
            (&peer["client-cert-auth"], &peer["skip-client-san-verification"]),
            (&json!(true), &json!(true))
        );

        let error = file(&config, (5, 33), &StartMode::Again).unwrap_err().to_string();
        assert!(error.contains("3.5.33"), "{error}");
        assert!(error.contains("3.6"), "{error}");
    }

    #[test]
    fn initial_cluster_has_all_urls_and_unique_names() {
        let own = voter(7, "", &["http://main-1:2380"]);
        let twice = voter(8, "source-1", &["http://b:2380", "http://c:2380"]);
        let nameless = voter(0xab, "", &["http://d:2380"]);
        let text = initial_cluster((own.id, "main-1"), &[others(1), own.clone(), twice, nameless]);
        assert_eq!(
            text,
            "source-1=http://source-1:2380,main-1=http://main-1:2380,member-8=http://b:2380,\
             member-8=http://c:2380,member-ab=http://d:2380"
        );
    }
}
