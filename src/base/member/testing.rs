//! Provides a member's configuration for tests.

use std::collections::BTreeMap;

use super::config::{Config, Endpoints, EtcdSettings, Owner, Scheme, Source};

/// Returns a configuration of `main`, with a source cluster if `source` names members.
pub(crate) fn config(replicas: u32, source: &[(&str, &str)]) -> Config {
    let members: BTreeMap<_, _> =
        source.iter().map(|(name, url)| ((*name).to_owned(), vec![(*url).to_owned()])).collect();
    Config {
        owner: Owner {
            name: "main".to_owned(),
            namespace: "shop".to_owned(),
            uid: "uid-1".to_owned(),
            member_name_prefix: None,
        },
        replicas,
        endpoints: Endpoints {
            peer_scheme: Scheme::Http,
            peer_port: 2380,
            client_scheme: Scheme::Http,
            client_port: 2379,
            readiness_port: 9095,
            additional_peer_urls: BTreeMap::new(),
            advertised: BTreeMap::new(),
            skip_client_san_verification: false,
        },
        etcd: EtcdSettings {
            quota_bytes: 8 << 30,
            snapshot_count: 10_000,
            metrics: "basic".to_owned(),
            enable_grpc_gateway: false,
            auto_compaction_mode: "periodic".to_owned(),
            auto_compaction_retention: "30m".to_owned(),
            freelist_type: "array".to_owned(),
        },
        source: (!members.is_empty())
            .then(|| Source { members, client_endpoints: vec!["http://source-1:2379".to_owned()] }),
        ending: false,
        remaining: None,
        departed: BTreeMap::new(),
    }
}
