//! The certificates of members, agents and applications: issued by the controller's CAs, or
//! requested from cert-manager.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use serde_json::{Value, json};

use super::authorities::{CERTIFICATE_MINUTES_MIN, lifetime};
use super::{SecretPlanner, data};
use crate::base::member::security::{APPLICATION, ROOT};
use crate::base::pki::check::KeyMaterial;
use crate::base::pki::cluster::{CertSubject, ClusterCa};
use crate::controller::change::client_ca::{ISSUER, is_from_issuer, issuer_title};
use crate::controller::diff::with_hash;
use crate::controller::etcd::Etcd;
use crate::controller::observe::condition::RawCondition;
use crate::controller::observe::earlier_etcd::was_created_for;
use crate::controller::observe::secrets::{CERTIFICATE, KEY};
use crate::controller::plan::Write;
use crate::controller::render::{BELONGS_TO, common_labels, members_service, owner, with};
use crate::controller::secret::SecretData;
use crate::controller::typed::metadata_of;
use crate::controller::way_out::{Cause, Stall, WayOut};
use crate::etcd::desired::{CA_KEY, Holder, Issuer, Port};
use crate::etcd::{MemberUrl, OwnedIssuedTls, OwnedIssuerRef};

/// The shortest lifetime that cert-manager accepts.
const CERT_MANAGER_MINUTES_MIN: u64 = 60;

/// Lists the certificates of a port, each with the suffix of its Secret's name.
fn subjects(
    etcd: &Etcd,
    pods: u32,
    port: Port,
    tls: &OwnedIssuedTls,
) -> Vec<(String, CertSubject)> {
    let subject =
        |common_name: &str, hosts| CertSubject { common_name: common_name.to_owned(), hosts };
    if port == Port::Peers {
        return vec![(
            Holder::Peer.as_ref().to_owned(),
            subject("etcd-warden-peer", peer_hosts(etcd, pods)),
        )];
    }

    let mut all = vec![
        // A certificate without a common name is no user. etcd's gRPC proxy and JSON gateway need
        // such a certificate to pass on their clients' tokens.
        (Holder::Server.as_ref().to_owned(), subject("", server_hosts(etcd, tls))),
        (Holder::Agent.as_ref().to_owned(), subject(ROOT, BTreeSet::new())),
    ];

    for binding in etcd.desired().bindings() {
        all.push((binding.holder(), subject(binding.user.unwrap_or(APPLICATION), BTreeSet::new())));
    }
    // With authentication, the gateway rejects a client with a common name. cert-manager demands
    // some name.
    if etcd.spec.etcd.enable_grpc_gateway {
        all.push((
            Holder::Gateway.as_ref().to_owned(),
            subject("", ["gateway.invalid".to_owned()].into()),
        ));
    }
    all
}

fn peer_hosts(etcd: &Etcd, pods: u32) -> BTreeSet<String> {
    /// The certificate covers at least this many members, so most clusters can grow without a new
    /// one.
    const MEMBERS: u32 = 7;

    let Etcd { name, namespace, .. } = etcd;
    // Each pod is named, without a wildcard: etcd resolves these names, and compares the results
    // with a peer's address.
    let own = (0..pods.max(MEMBERS))
        .map(|ordinal| format!("{name}-{ordinal}.{name}-peer.{namespace}.svc"));
    own.chain(further_hosts(etcd, Port::Peers)).map(canonical).collect()
}

/// Lists the hosts in the URLs that the spec gives the members in addition to their own.
fn further_hosts(etcd: &Etcd, port: Port) -> Vec<String> {
    let urls = etcd.desired().further_urls(port).into_values().flat_map(|further| further.urls);
    urls.map(|url| MemberUrl::read(url).host().trim_matches(['[', ']']).to_owned()).collect()
}

fn server_hosts(etcd: &Etcd, tls: &OwnedIssuedTls) -> BTreeSet<String> {
    let Etcd { name, namespace, .. } = etcd;
    let services = [
        format!("{name}-client"),
        format!("*.{name}-peer"),
        format!("*.{}", members_service(name)),
    ];
    let ends = [
        String::new(),
        format!(".{namespace}"),
        format!(".{namespace}.svc"),
        format!(".{namespace}.svc.cluster.local"),
    ];

    let hosts =
        services.iter().flat_map(|service| ends.iter().map(move |end| format!("{service}{end}")));
    // TLS clients reject a wildcard with too few labels after it, so only the forms with `.svc` get
    // one.
    let hosts = hosts.filter(|host| !host.starts_with('*') || host.contains(".svc"));
    let hosts =
        hosts.chain(["localhost", "127.0.0.1"].map(str::to_owned)).chain(tls.extra_names.clone());
    hosts.chain(further_hosts(etcd, Port::Clients)).map(canonical).collect()
}

/// Returns a host in the form that is read back from a certificate.
fn canonical(host: String) -> String {
    host.parse::<IpAddr>().map_or(host, |address| address.to_string())
}

/// Names the Certificates of cert-manager that an Etcd needs.
pub(crate) fn certificate_names(etcd: &Etcd) -> Vec<String> {
    let mut names = Vec::new();
    for port in Port::ALL {
        let Some((issuer @ Issuer::CertManager(_), tls)) = etcd.desired().issuer(port) else {
            continue;
        };
        // The number of pods only affects the hosts, not the names.
        names.extend(
            subjects(etcd, 0, port, tls)
                .iter()
                .map(|(suffix, _)| issuer.secret(&etcd.name, suffix)),
        );
    }
    names
}

impl SecretPlanner<'_> {
    /// Plans the certificates of a port. Returns the issued certificates with their keys and CAs,
    /// by the suffix of the Secret's name.
    pub(super) fn certificates(
        &mut self,
        port: Port,
        authority: Option<&ClusterCa>,
    ) -> BTreeMap<String, SecretData> {
        let etcd = &self.observed.inputs.etcd;
        let mut by_suffix = BTreeMap::new();
        let Some((issuer, tls)) = etcd.desired().issuer(port) else { return by_suffix };

        let bindings: BTreeMap<_, _> =
            etcd.desired().bindings().map(|binding| (binding.holder(), binding)).collect();
        for (suffix, subject) in subjects(etcd, self.observed.target.pods, port, tls) {
            let name = issuer.secret(&etcd.name, &suffix);
            if bindings.get(&suffix).is_some_and(|binding| !self.may_have_certificate(*binding)) {
                continue;
            }

            // The controller stores an application's certificate only in its binding, which
            // `binding` writes.
            let binding_secret = bindings.get(&suffix).map(|binding| binding.secret(&etcd.name));
            let values = match issuer {
                Issuer::CertManager(reference) => self.request(&name, &subject, reference, tls),
                Issuer::Controller => authority.and_then(|authority| {
                    self.issue(binding_secret.as_ref().unwrap_or(&name), &subject, authority, tls)
                }),
            };

            let Some(values) = values else { continue };
            match issuer {
                Issuer::Controller if binding_secret.is_none() => {
                    self.put(&name, "kubernetes.io/tls", values.clone());
                }
                Issuer::CertManager(_) if port == Port::Peers => self.bundle(&name),
                _ => {}
            }

            by_suffix.insert(suffix, values);
        }

        by_suffix
    }

    /// Returns the next content of a Secret: the present certificate, or a new certificate if a
    /// renewal is due.
    fn issue(
        &mut self,
        name: &str,
        subject: &CertSubject,
        authority: &ClusterCa,
        tls: &OwnedIssuedTls,
    ) -> Option<SecretData> {
        let now = self.observed.inputs.now;
        let life = lifetime(&tls.certificate_lifetime, CERTIFICATE_MINUTES_MIN);
        let bundle = authority.bundle();
        let secret = self.secrets.find(name);
        let [ca, certificate, key] =
            [CA_KEY, CERTIFICATE, KEY].map(|key| secret.map_or("", |secret| secret.text(key)));
        let pair = KeyMaterial {
            certificate: certificate.as_bytes(),
            key: key.as_bytes(),
            authorities: bundle.as_bytes(),
        };

        // A certificate of the former CA stays until the members trust the new CA. They do so at
        // once if the former CA has cross-signed it, and otherwise only after a restart with the
        // new bundle.
        let have_restarted =
            self.observed.security.is_rolled_out || self.observed.inputs.pods.is_empty();
        let is_cross_signed = !authority.links.is_empty();
        let is_trusted = is_cross_signed || (ca == bundle && have_restarted);
        let stays = if authority.has_signed(certificate) {
            subject.is_served_by(pair, now, life)
        } else {
            !is_trusted && pair.check_client(now).is_ok()
        };

        if stays {
            return Some(data([(CA_KEY, &bundle), (CERTIFICATE, certificate), (KEY, key)]));
        }

        match authority.issue(subject, now, life) {
            Ok((certificate, key)) => {
                Some(data([(CA_KEY, &bundle), (CERTIFICATE, &certificate), (KEY, &key)]))
            }
            Err(error) => {
                self.errors.push(Stall::from_secret(format!("can't issue {name}: {error}")));
                None
            }
        }
    }

    /// Whether members use this Secret, and clients may not trust another CA yet.
    fn keeps_issuer(&self, secret: &str) -> bool {
        let security = &self.observed.security;
        let Some(names) = security.next.clients.secrets() else { return false };
        let is_used = names.server == secret || names.client.as_deref() == Some(secret);
        is_used
            && security.changeover.as_ref().is_some_and(|changeover| changeover.keeps_certificates)
    }

    /// Plans a Certificate of cert-manager. Returns what cert-manager has issued.
    fn request(
        &mut self,
        name: &str,
        subject: &CertSubject,
        issuer: &OwnedIssuerRef,
        tls: &OwnedIssuedTls,
    ) -> Option<SecretData> {
        let etcd = &self.observed.inputs.etcd;
        let live = self.observed.inputs.certificates.get(name);
        let (addresses, hosts): (Vec<_>, Vec<_>) =
            subject.hosts.iter().partition(|host| host.parse::<IpAddr>().is_ok());

        let mut usages = vec!["digital signature", "client auth"];
        if !hosts.is_empty() {
            usages.push("server auth");
        }

        let duration = lifetime(&tls.certificate_lifetime, CERT_MANAGER_MINUTES_MIN);
        let spec = json!({
            "secretName": name, "issuerRef": issuer, "dnsNames": hosts, "ipAddresses": addresses,
            "usages": usages,
            "duration": format!("{}s", duration.as_secs()),
            "privateKey": {"algorithm": "ECDSA", "size": 256, "rotationPolicy": "Always"},
        });
        let common_name = Some(json!(subject.common_name)).filter(|name| name != "");
        let wanted = json!({
            "apiVersion": "cert-manager.io/v1", "kind": "Certificate",
            "metadata": {
                "name": name, "namespace": etcd.namespace, "labels": common_labels(&etcd.name),
                "annotations": {BELONGS_TO: etcd.uid, ISSUER: issuer_title(issuer)},
                "ownerReferences": [owner(etcd)],
            },
            "spec": with(spec, "commonName", common_name),
        });

        match live {
            Some(live) if !was_created_for(&metadata_of(live), etcd) => {
                let cause = format!("the Certificate {name} exists, and isn't this Etcd's");
                self.note_foreign(cause, "Certificate", name);
            }
            // A new issuer would overwrite the Secret, so the Certificate stays until the
            // changeover allows it.
            Some(live) if self.keeps_issuer(name) && !is_from_issuer(live, issuer) => {}
            Some(live) if self.observed.inputs.adjustments.is_applied(&wanted, live) => {
                self.errors.extend(unready(name, live));
            }
            _ => self.writes.push(Write::ApplyCertificate(with_hash(wanted))),
        }

        let ca = self.value(name, CA_KEY)?;
        let certificate = self.value(name, CERTIFICATE)?;
        let key = self.value(name, KEY)?;
        Some(data([(CA_KEY, &ca), (CERTIFICATE, &certificate), (KEY, &key)]))
    }
}

/// Says why cert-manager hasn't issued a Certificate.
fn unready(name: &str, certificate: &Value) -> Option<Stall> {
    match RawCondition::find(certificate, "Ready") {
        Some(ready) if ready.is_true() => None,
        ready => {
            let why = ready.and_then(|ready| ready.message).unwrap_or("it has no status");
            let cause = format!("cert-manager hasn't issued the Certificate {name} ({why})");
            let repair = WayOut::repair(Cause::Secret)
                .saying("Repair the issuer: see kubectl describe certificaterequests");
            Some(Stall::new(cause, repair))
        }
    }
}
