//! The Secrets that a user and cert-manager provide.

use std::sync::Mutex;
use std::time::Duration;

use super::super::*;
use crate::base::pki::cluster::{CertSubject, ClusterCa};
use crate::controller::secret::Secret;

const LIFE: Duration = Duration::from_hours(8760);

pub(crate) fn secret(name: &str, values: &[(&str, &str)]) -> Secret {
    let data = values
        .iter()
        .map(|(key, value)| ((*key).to_owned(), value.as_bytes().to_vec().into()))
        .collect();
    Secret { name: name.to_owned(), data, ..Secret::default() }
}

/// Returns a Secret with a certificate of the CA that has this name.
pub(crate) fn signed(
    name: &str,
    issuer: &str,
    hosts: impl Iterator<Item = String>,
    now: Timestamp,
) -> Secret {
    static ISSUERS: Mutex<BTreeMap<String, ClusterCa>> = Mutex::new(BTreeMap::new());
    let create = || ClusterCa::create(issuer, "", None, now, LIFE).unwrap();
    let ca = ISSUERS.lock().unwrap().entry(issuer.to_owned()).or_insert_with(create).clone();
    let (certificate, key) = ca
        .issue(&CertSubject { common_name: "root".to_owned(), hosts: hosts.collect() }, now, LIFE)
        .unwrap();
    secret(name, &[("ca.crt", &ca.bundle()), ("tls.crt", &certificate), ("tls.key", &key)])
}

/// Returns the Secrets that the values of the spec name.
pub(super) fn secrets_of_user(now: Timestamp) -> Vec<Secret> {
    let hosts = || {
        (0..7)
            .map(|ordinal| format!("main-{ordinal}.main-peer.shop.svc"))
            .chain(["a.example", "main-client.shop.svc"].map(str::to_owned))
    };
    let first =
        ["ca", "server", "renewed", "client"].map(|name| signed(name, "first", hosts(), now));
    let second = ["other-ca", "other"].map(|name| signed(name, "second", hosts(), now));
    let passwords = ["root", "admin"]
        .map(|name| secret(name, &[("password", name), ("other", &name.repeat(2))]));
    [&first[..], &second, &passwords].concat()
}

pub(super) fn store(world: &mut World, secret: Secret) {
    let stored = world.secrets.get_or_insert_default();
    stored.retain(|other| other.name != secret.name);
    stored.push(Secret { version: Some("1".to_owned()), ..secret });
}

/// Does cert-manager's work for a Certificate.
pub(super) fn issue(world: &mut World, mut certificate: Value) {
    let spec = &certificate["spec"];
    let name = spec["secretName"].as_str().unwrap().to_owned();
    let hosts =
        spec["dnsNames"].as_array().unwrap().iter().map(|host| host.as_str().unwrap().to_owned());
    store(world, signed(&name, &spec["issuerRef"].to_string(), hosts, world.now));
    certificate["status"] = json!({"conditions": [{"type": "Ready", "status": "True"}]});
    world.certificates.insert(name, certificate);
}
