//! What the admission server promises about a join, next to etcd-druid and with its own controller.

use serde_json::{Value, json};

use crate::joins::{BLOCK, Edit as _, OPERATORS, Operator, join, members, tls, urls, validate};
use crate::support::reviews::{create, delete, update};

const MEMBERS: &str = "spec.etcd.bootstrapWithExistingCluster.members";
const NAME: &str = "spec.etcd.bootstrapWithExistingCluster.members[0].name";
const PEER_URLS: &str = "spec.etcd.bootstrapWithExistingCluster.members[0].peerUrls";
const ENDPOINTS: &str = "spec.etcd.bootstrapWithExistingCluster.clientEndpoints";
const PEER_TLS: &str = "spec.etcd.peerUrlTls";
const CLIENT_TLS: &str = "spec.etcd.clientUrlTls";

#[track_caller]
fn accepts(request: &Value) {
    for operator in OPERATORS {
        let response = validate(operator, request);
        assert_eq!(response["allowed"], true, "{operator:?}: {response:#}");
    }
}

/// Checks that exactly this rule rejects the request.
#[track_caller]
fn rejects(request: &Value, rule: &str) {
    for operator in OPERATORS {
        let response = validate(operator, request);
        assert_eq!(response["allowed"], false, "{operator:?}: {response:#}");
        assert_eq!(response["auditAnnotations"]["rules"], rule, "{operator:?}: {response:#}");
    }
}

mod creation {
    use super::*;

    #[test]
    fn block_can_be_given_at_creation() {
        accepts(&create(&join()));
    }

    #[test]
    fn block_cannot_be_added_later() {
        rejects(&update(&join().without(BLOCK), &join()), "bootstrap-create-only");
    }
}

mod updates {
    use super::*;

    /// Returns the stored Etcd in each state in which its join isn't complete.
    fn joining() -> [Value; 3] {
        [join(), join().bootstrapped("False"), join().bootstrapped("Unknown")]
    }

    #[test]
    fn members_cannot_change_until_the_condition_is_true() {
        for old in joining() {
            rejects(&update(&old, &old.with(MEMBERS, members(2, "http"))), "bootstrap-frozen");
            rejects(&update(&old, &old.with(NAME, "other")), "bootstrap-frozen");
            rejects(&update(&old, &old.with(PEER_URLS, urls(1, "http", 2380))), "bootstrap-frozen");
        }
    }

    #[test]
    fn client_endpoints_cannot_change_until_the_condition_is_true() {
        for old in joining() {
            rejects(&update(&old, &old.with(ENDPOINTS, urls(2, "http", 2379))), "bootstrap-frozen");
        }
    }

    #[test]
    fn block_cannot_be_removed_until_the_condition_is_true() {
        for old in joining() {
            rejects(&update(&old, &old.without(BLOCK)), "bootstrap-no-removal");
        }
    }

    #[test]
    fn members_and_client_endpoints_can_change_afterwards() {
        let old = join().bootstrapped("True");
        accepts(&update(&old, &old.with(MEMBERS, members(2, "http"))));
        accepts(&update(&old, &old.with(ENDPOINTS, urls(2, "http", 2379))));
        accepts(&update(&old, &old.without(BLOCK)));
    }

    #[test]
    fn other_fields_can_change_during_the_join() {
        for old in joining() {
            accepts(&update(&old, &old.with("spec.etcd.quota", "4Gi")));
            accepts(&update(&old, &old.with("spec.labels.team", "orders")));
        }
    }

    #[test]
    fn replicas_wait_for_the_join_since_they_change_its_quorum() {
        let scale = |old: &Value| update(old, &old.with("spec.replicas", 3));
        rejects(&scale(&join().bootstrapped("False")), "bootstrap-replicas-frozen");
        accepts(&scale(&join().bootstrapped("True")));
    }
}

mod limits {
    use super::*;

    #[test]
    fn members_has_1_to_10_entries() {
        let with = |count| create(&join().with(MEMBERS, members(count, "http")));
        rejects(&with(0), "bootstrap-members");
        accepts(&with(1));
        accepts(&with(10));
        rejects(&with(11), "bootstrap-members");
    }

    #[test]
    fn name_is_an_rfc_1123_label() {
        let named = |name: &str| create(&join().with(NAME, name));
        for name in ["a", "0", "old-0", &"a".repeat(63)] {
            accepts(&named(name));
        }
        for name in ["", "Old", "-old", "old-", "old_0", "old.0", &"a".repeat(64)] {
            rejects(&named(name), "bootstrap-member-name");
        }
        rejects(&create(&join().without(NAME)), "bootstrap-member-name");
    }

    #[test]
    fn member_has_1_to_5_peer_urls() {
        let with = |count| create(&join().with(PEER_URLS, urls(count, "http", 2380)));
        rejects(&with(0), "bootstrap-peer-urls");
        accepts(&with(1));
        accepts(&with(5));
        rejects(&with(6), "bootstrap-peer-urls");
    }

    #[test]
    fn client_endpoints_has_1_to_10_entries() {
        let with = |count| create(&join().with(ENDPOINTS, urls(count, "http", 2379)));
        rejects(&with(0), "bootstrap-client-endpoints");
        accepts(&with(1));
        accepts(&with(10));
        rejects(&with(11), "bootstrap-client-endpoints");
    }
}

mod schemes {
    use super::*;

    fn with_schemes(etcd: &Value, peers: &str, clients: &str) -> Value {
        create(&etcd.with(PEER_URLS, urls(1, peers, 2380)).with(ENDPOINTS, urls(1, clients, 2379)))
    }

    #[test]
    fn without_tls_all_urls_use_http() {
        accepts(&with_schemes(&join(), "http", "http"));
        rejects(&with_schemes(&join(), "https", "http"), "bootstrap-peer-url-scheme");
        rejects(&with_schemes(&join(), "http", "https"), "bootstrap-client-endpoint-scheme");
    }

    #[test]
    fn only_peer_urls_follow_peer_url_tls() {
        let etcd = join().with(PEER_TLS, tls(PEER_TLS));
        accepts(&with_schemes(&etcd, "https", "http"));
        rejects(&with_schemes(&etcd, "http", "http"), "bootstrap-peer-url-scheme");
        rejects(&with_schemes(&etcd, "https", "https"), "bootstrap-client-endpoint-scheme");
    }

    #[test]
    fn only_client_endpoints_follow_client_url_tls() {
        let etcd = join().with(CLIENT_TLS, tls(CLIENT_TLS));
        accepts(&with_schemes(&etcd, "http", "https"));
        rejects(&with_schemes(&etcd, "http", "http"), "bootstrap-client-endpoint-scheme");
        rejects(&with_schemes(&etcd, "https", "https"), "bootstrap-peer-url-scheme");
    }

    #[test]
    fn with_both_all_urls_use_https() {
        let etcd = join().with(PEER_TLS, tls(PEER_TLS)).with(CLIENT_TLS, tls(CLIENT_TLS));
        accepts(&with_schemes(&etcd, "https", "https"));
    }
}

mod gardener {
    use super::*;

    const ADVERTISED: &str = "spec.etcd.additionalAdvertisedURLs";

    /// Returns an Etcd of a shoot, whose members are reachable through their seed's ingress.
    fn in_seed(seed: &str, replicas: u16) -> Value {
        let advertised = |port: u16| {
            let member = |ordinal| {
                let url = format!("https://etcd-main-{ordinal}.{seed}.example.com:{port}");
                json!({"name": format!("{seed}-etcd-main-{ordinal}"), "urls": [url]})
            };
            json!({"overrideDefaultURL": true, "members": (0..replicas).map(member).collect::<Value>()})
        };
        join()
            .without(BLOCK)
            .with("metadata.name", "etcd-main")
            .with("metadata.finalizers", json!(["druid.gardener.cloud/etcd-druid"]))
            .with("spec.replicas", replicas)
            .with("spec.memberNamePrefix", seed)
            .with(PEER_TLS, tls(PEER_TLS))
            .with(CLIENT_TLS, tls(CLIENT_TLS))
            .with(ADVERTISED, json!({"peerURLs": advertised(2380), "clientURLs": advertised(2379)}))
    }

    /// Returns the block with which another Etcd joins this one.
    fn as_source(etcd: &Value) -> Value {
        let advertised = |kind: &str| etcd.at(ADVERTISED).unwrap()[kind]["members"].clone();
        let peers = advertised("peerURLs");
        let member = |own: &Value| json!({"name": own["name"], "peerUrls": own["urls"]});
        json!({
            "members": peers.as_array().unwrap().iter().map(member).collect::<Value>(),
            "clientEndpoints": advertised("clientURLs")[0]["urls"],
        })
    }

    #[track_caller]
    fn admits(request: &Value) {
        let response = validate(Operator::Druid, request);
        assert_eq!(response["allowed"], true, "{response:#}");
    }

    #[track_caller]
    fn edits(stored: &mut Value, new: Value) {
        admits(&update(stored, &new));
        *stored = new;
    }

    #[track_caller]
    fn reports(stored: &mut Value, new: Value) {
        admits(&update(stored, &new).with("request.subResource", "status"));
        *stored = new;
    }

    #[test]
    fn whole_live_migration_is_admitted() {
        let source = in_seed("west", 3);
        admits(&update(&source.without(ADVERTISED), &source));

        let block = as_source(&source);
        let etcd = &mut in_seed("east", 2).with(BLOCK, block.clone());
        admits(&create(&etcd.without("metadata.finalizers")));
        reports(etcd, etcd.bootstrapped("False"));

        let record = "status.bootstrapWithExistingCluster";
        let joined = json!({"joinedAt": "2026-11-28T12:00:00Z", "members": block["members"]});
        reports(etcd, etcd.bootstrapped("True").with(record, joined));
        let advertised = in_seed("east", 3).at(ADVERTISED).unwrap().clone();
        edits(etcd, etcd.with("spec.replicas", 3).with(ADVERTISED, advertised));
        edits(etcd, etcd.without(BLOCK));
        reports(etcd, etcd.without(&format!("{record}.members[0]")));
        reports(etcd, etcd.without(record));

        admits(&delete(&source));
        edits(etcd, etcd.without(ADVERTISED));
    }

    #[test]
    fn etcd_cannot_name_its_own_advertised_urls_as_the_source() {
        let etcd = in_seed("east", 2).with(BLOCK, as_source(&in_seed("west", 3)));
        let own = as_source(&etcd);
        for (field, value, rule) in [
            (PEER_URLS, &own["members"][0]["peerUrls"], "bootstrap-peer-url-own"),
            (ENDPOINTS, &own["clientEndpoints"], "bootstrap-client-endpoint-own"),
        ] {
            rejects(&create(&etcd.with(field, value.clone())), rule);
        }
    }
}
