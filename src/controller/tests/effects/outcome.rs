//! What has happened between two states of a cluster. It is read from the written objects and
//! Secrets, never from the spec.

use std::collections::BTreeSet;

use super::super::*;
use super::cluster::Cluster;
use crate::base::member::format::decode;
use crate::base::pki::check::KeyMaterial;
use crate::controller::render::POD_HASH;
use crate::controller::render::protection::{Protection, Side, TlsLevel};
use crate::etcd::checks::Duration;
use crate::etcd::desired::{Certificates, FORMER_PEER_URLS, Port, SecretNames};

/// Returns, for the id of each announcement, whether a change from `old` to `new` deserves it.
pub(super) fn deserved_warnings(old: &Cluster, new: &Cluster) -> BTreeMap<&'static str, bool> {
    let left = || old.members.difference(&new.members);
    let [ran, runs] = [old, new].map(|cluster| !cluster.world.pods.is_empty());
    BTreeMap::from([
        ("restart", ran && runs && (restarts(old, new) || old.template() != new.template())),
        ("scale-in", ran && !runs || left().any(|name| !name.starts_with("src"))),
        ("leave-source", left().any(|name| name.starts_with("src"))),
        ("volumes-replaced", new.has_lost_volumes),
        ("downgrade", new.is_downgraded),
        ("backups-stop", old.store().is_some() && new.store().is_none()),
        ("store-moved", old.store().zip(new.store()).is_some_and(|(old, new)| old != new)),
        ("backups-deleted", deletes_backups(old, new)),
        ("client-access-changed", locks_clients_out(old, new)),
        ("peer-ca-changed", changes_peer_ca(old, new)),
        ("protection-lowered", lowers_protection(old, new)),
        ("change-ignored", !new.kept_fields().is_empty()),
    ])
}

/// Whether pods are replaced, and not only resized. etcd reads its CAs only when it starts.
pub(super) fn restarts(old: &Cluster, new: &Cluster) -> bool {
    let state = |cluster: &Cluster| {
        let cas = Port::ALL.map(|port| cluster.pair(port).map(|pair| pair.authorities.to_vec()));
        (cluster.template()["metadata"]["annotations"][POD_HASH].clone(), cas)
    };
    state(old) != state(new)
}

fn deletes_backups(old: &Cluster, new: &Cluster) -> bool {
    if old.store().is_none() || old.store() != new.store() || new.flag("--keep-all").is_some() {
        return false;
    }

    let retention =
        |cluster: &Cluster| cluster.flag("--keep-log=").and_then(Duration::read).unwrap();
    let keeps_fewer =
        match [old, new].map(|cluster| cluster.flag("--keep=").unwrap().parse::<u32>().ok()) {
            [Some(old), Some(new)] => new < old,
            [old, new] => old != new,
        };
    keeps_fewer || old.flag("--keep-all").is_some() || retention(new) < retention(old)
}

fn locks_clients_out(old: &Cluster, new: &Cluster) -> bool {
    let [before, after] = [old, new].map(|cluster| cluster.world.config().unwrap());
    let [had, has] = [old, new].map(|cluster| cluster.side(Port::Clients).level);
    let restricts = |setting| {
        new.flag(setting).is_some() && old.flag(setting).is_none() && old.flag(MINIMUM).is_none()
    };
    let fails_handshake = || {
        is_distrusted(Port::Clients, old, new)
            || restricts(MINIMUM)
            || restricts("--setting=cipher-suites")
    };

    before.endpoints.client_port != after.endpoints.client_port
        || before.etcd.enable_grpc_gateway && !after.etcd.enable_grpc_gateway
        || old.root != new.root
        || !old.access().is_subset(&new.access())
        || had != has && has != TlsLevel::Both
        || had.min(has) > TlsLevel::Plain && fails_handshake()
}

fn changes_peer_ca(old: &Cluster, new: &Cluster) -> bool {
    let has_tls = |cluster: &Cluster| cluster.side(Port::Peers).level == TlsLevel::Tls;
    new.refuses_peer_ca() || has_tls(old) && has_tls(new) && is_distrusted(Port::Peers, old, new)
}

/// Whether a client that has verified the old certificate of a port rejects the new one.
fn is_distrusted(port: Port, old: &Cluster, new: &Cluster) -> bool {
    let (before, after) = match (old.pair(port), new.pair(port)) {
        (Some(before), Some(after)) => {
            (before, KeyMaterial { authorities: before.authorities, ..after })
        }
        (before, after) => return before.is_some() || after.is_some(),
    };
    let serves = |pair: KeyMaterial<'_>, host: &str| {
        pair.check_server(&[host.to_owned()], new.world.now).is_ok()
    };
    ["main-0.main-peer.shop.svc", "etcd.example"]
        .iter()
        .any(|host| serves(before, host) && !serves(after, host))
}

/// The controller can't tell which of the two fields has given a member its peer URLs.
pub(super) fn one_name_for_peer_urls(field: &str) -> &str {
    if field == FORMER_PEER_URLS { Port::Peers.urls_field() } else { field }
}

const MINIMUM: &str = "--setting=tls-min-version=TLS1.3";

fn lowers_protection(old: &Cluster, new: &Cluster) -> bool {
    let loses = |has: &dyn Fn(&Cluster) -> bool| has(old) && !has(new);
    let [old_clients, new_clients] = [old, new].map(|cluster| cluster.side(Port::Clients));
    let [old_peers, new_peers] = [old, new].map(|cluster| cluster.side(Port::Peers));
    let skips_names =
        |side: &Side| side.secrets().is_some_and(|names| names.skips_san_verification);

    new_clients.level < old_clients.level
        || new_peers.level < old_peers.level
        || old_clients.secrets().is_some()
            && new_clients.certificates == Some(Certificates::Automatic)
        || old_peers.level == TlsLevel::Tls && !skips_names(&old_peers) && skips_names(&new_peers)
        || old_clients.level > TlsLevel::Plain && loses(&|cluster| cluster.flag(MINIMUM).is_some())
        || loses(&|cluster| cluster.template()["spec"]["securityContext"]["runAsNonRoot"] == true)
        || new.store().is_some() && loses(&|cluster| cluster.world.verification.is_some())
}

impl Cluster {
    /// Lists which of some keys each declared user may read or write.
    fn access(&self) -> BTreeSet<[&str; 3]> {
        let granted = self.users.iter().flat_map(|user| {
            [("read", &user.read), ("read", &user.read_write), ("write", &user.read_write)]
                .map(|(verb, prefixes)| (&user.name, verb, prefixes))
        });
        granted
            .flat_map(|(user, verb, prefixes)| {
                let keys = ["/a/1", "/a/b/1", "/b/1"]
                    .into_iter()
                    .filter(|key| prefixes.iter().any(|prefix| key.starts_with(prefix)));
                keys.map(move |key| [user.as_str(), verb, key])
            })
            .collect()
    }

    fn template(&self) -> &Value {
        &self.stateful_set()["spec"]["template"]
    }

    /// Returns the rest of the containers' argument that begins with `start`.
    fn flag(&self, start: &str) -> Option<&str> {
        let containers = self.template()["spec"]["containers"].as_array()?.iter();
        let lists = containers
            .flat_map(|container| [&container["command"], &container["args"]])
            .filter_map(Value::as_array);
        lists.flatten().find_map(|word| word.as_str()?.strip_prefix(start))
    }

    /// Returns where the backup container writes.
    fn store(&self) -> Option<Value> {
        let pod = &self.template()["spec"];
        let url = pod["containers"][1]["args"].as_array()?.last()?.as_str()?;
        let find = |list: &Value, key: &str| {
            list.as_array().unwrap().iter().find_map(|item| item.get(key)).cloned()
        };

        Some(match find(&pod["volumes"], "hostPath") {
            Some(directory) => {
                json!([directory, find(&pod["containers"][1]["volumeMounts"], "subPath")])
            }
            None => json!([url.trim_end_matches('/'), self.flag("--endpoint-url=")]),
        })
    }

    fn side(&self, port: Port) -> Side {
        let text = self
            .world
            .objects
            .iter()
            .find_map(|object| object.json()["data"]["security.json"].as_str());
        text.map_or_default(|text| decode::<Protection>(text).unwrap()).side(port).clone()
    }

    /// Returns the certificate that the pods mount for a port.
    fn pair(&self, port: Port) -> Option<KeyMaterial<'_>> {
        let SecretNames { ca, ca_key, server, .. } = self.side(port).secrets()?.clone();
        let secrets = self.world.secrets.as_ref()?;
        let value = |name: &str, key: &str| {
            secrets.iter().find(|secret| secret.name == name).unwrap().get(key).unwrap()
        };

        Some(KeyMaterial {
            certificate: value(&server, "tls.crt"),
            key: value(&server, "tls.key"),
            authorities: value(&ca, &ca_key),
        })
    }

    fn says(&self, condition: &str, text: &str) -> bool {
        self.world
            .etcd
            .status
            .condition(condition)
            .is_some_and(|condition| condition.message.contains(text))
    }

    /// Whether the controller holds another CA for peers back, until the user has made the members
    /// trust both.
    pub(super) fn refuses_peer_ca(&self) -> bool {
        self.says("TLSReady", "switch TLS off in between")
    }

    /// Lists the fields whose value the members don't get.
    pub(super) fn kept_fields(&self) -> BTreeSet<&'static str> {
        let named = [
            "spec.etcd.serverPort",
            "spec.etcd.peerUrlTls",
            "spec.etcd.additionalAdvertisePeerURLs",
            "spec.etcd.additionalAdvertisedURLs.peerURLs",
            "spec.etcd.additionalAdvertisedURLs.clientURLs",
            "spec.storageCapacity",
        ];

        let named = named.into_iter().filter(|field| self.says("Supported", &format!("{field}: ")));
        let named = named.map(one_name_for_peer_urls);
        let class =
            self.stateful_set()["spec"]["volumeClaimTemplates"][0]["spec"]["storageClassName"]
                .as_str();
        let keeps_class =
            self.world.pods.iter().any(|pod| {
                self.world.claims[&pod.name].class.as_deref() != class.or(Some("standard"))
            });
        named.chain(keeps_class.then_some("spec.storageClass")).collect()
    }
}
