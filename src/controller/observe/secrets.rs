//! Whether the members can use the Secrets that a spec names.
//!
//! A *binding* is a Secret that the controller writes for applications, with the address and the
//! credentials that they need to connect.

use std::collections::BTreeSet;

use aws_lc_rs::hmac;
use data_encoding::HEXLOWER;
use serde_json::json;
use zeroize::Zeroizing;

use super::inputs::Inputs;
use crate::base::member::security::PasswordSecretError;
use crate::base::member::security::{ROOT, TOKEN_KEY, without_line_end};
use crate::base::member::users::Users;
use crate::base::member::{Config, PasswordRef};
use crate::base::pki::check::{CertificateFinding, KeyMaterial};
use crate::base::pki::cluster::ClusterCa;
use crate::base::pki::fingerprints;
use crate::base::text::sha256;
use crate::controller::etcd::Etcd;
use crate::controller::render::protection::{Protection, Side, binding_host, client_ca_bundle};
use crate::controller::render::users::InvalidUser;
use crate::controller::render::users::{binding_of_source, wanted_users};
use crate::controller::secret::Secret;
use crate::etcd::MemberUrl;
use crate::etcd::desired::{Holder, Issuer, OwnSecret, Port, SecretNames};

pub(crate) const CERTIFICATE: &str = "tls.crt";
pub(crate) const KEY: &str = "tls.key";

/// Why the members can't use a Secret.
#[derive(Clone, Debug, thiserror::Error)]
pub(crate) enum SecretError {
    #[error("the Secrets can't be read")]
    Unreadable,
    #[error("the Secret {secret} doesn't exist")]
    Missing { secret: String },
    #[error("the Secret {secret} has no key {key}")]
    MissingKey { secret: String, key: String },
    #[error("the Secret {secret} has a certificate that no CA in the Secret {ca} has signed")]
    Untrusted { secret: String, ca: String },
    #[error("the Secret {secret} {finding}")]
    Certificate { secret: String, finding: CertificateFinding },
    #[error(
        "the Secret {secret} has a wildcard certificate that etcd rejects from a peer: add the \
         name of each pod, such as {host}"
    )]
    Wildcard { secret: String, host: String },
    #[error("the Secret {secret} {finding}, the host in the bindings: add that name")]
    BindingHost { secret: String, finding: CertificateFinding },
    #[error(
        "members wouldn't trust each other while they change over: add the CA of the Secret \
         {secret} to the Secret {ca} first, or switch TLS off in between, with the \
         annotation etcd-warden.dev/allow-insecure"
    )]
    NoMutualTrust { secret: String, ca: String },
    #[error(
        "peers with automatic TLS and peers with a CA reject each other: switch TLS off in \
         between, with the annotation etcd-warden.dev/allow-insecure"
    )]
    MixedWithAutomaticTls,
    #[error("the Secret {secret} has another username than {ROOT}: correct it, or remove that key")]
    OtherUsername { secret: String },
    #[error(transparent)]
    Users(InvalidUser),
    #[error(transparent)]
    Password(PasswordSecretError),
}

impl SecretError {
    fn from_finding(secret: &str, names: &SecretNames, finding: CertificateFinding) -> Self {
        let secret = secret.to_owned();
        match finding {
            CertificateFinding::Untrusted => Self::Untrusted { secret, ca: names.ca.clone() },
            finding => Self::Certificate { secret, finding },
        }
    }
}

/// Names the Secrets that a decision depends on. `present` is what the pods have.
pub(crate) fn secret_names(etcd: &Etcd, present: Option<&Protection>) -> BTreeSet<String> {
    let desired = etcd.desired();
    let wanted = Protection::wanted(etcd);
    let mut names = BTreeSet::new();

    // What the pods have, and what they are to get: the certificates of both ports and, with
    // authentication, root's password, the key that signs tokens, and the bindings.
    for protection in present.into_iter().chain([&wanted]) {
        for side in Port::ALL.iter().filter_map(|port| protection.side(*port).secrets()) {
            names.extend([&side.ca, &side.server].into_iter().chain(&side.client).cloned());
        }
        if let Some(credentials) = &protection.authentication {
            names.extend([credentials.root.secret.clone(), OwnSecret::TokenKey.name(&etcd.name)]);
            for binding in desired.bindings() {
                names.extend(binding_of_source(etcd, binding));
                names.insert(binding.secret(&etcd.name));
            }
        }
    }

    // The controller's CAs, and the default binding.
    if Port::ALL.iter().any(|port| desired.uses_controller_ca(*port)) {
        names.insert(desired.ca_secret());
    }
    if etcd.spec.security.tls.is_some() || etcd.status.binding.is_some() {
        names.insert(OwnSecret::Binding.name(&etcd.name));
    }

    // The bundle with the former and the new CA, whenever the client port's CA may change.
    let changes_certificates =
        present.is_some_and(|present| present.clients.certificates != wanted.clients.certificates);
    let uses_cert_manager =
        matches!(desired.issuer(Port::Clients), Some((Issuer::CertManager(_), _)));
    if changes_certificates || uses_cert_manager {
        names.insert(client_ca_bundle(etcd).secret);
    }

    // The client certificate that applications get for the JSON gateway.
    if etcd.spec.etcd.enable_grpc_gateway
        && let Some((issuer, _)) = desired.issuer(Port::Clients)
    {
        names.insert(issuer.secret(&etcd.name, Holder::Gateway.as_ref()));
    }

    // The Secrets into which cert-manager writes the certificates for the bindings and the peers.
    let holders = desired.bindings().map(|binding| (Port::Clients, binding.holder()));
    for (port, holder) in holders.chain([(Port::Peers, Holder::Peer.as_ref().to_owned())]) {
        if let Some((issuer @ Issuer::CertManager(_), _)) = desired.issuer(port) {
            names.insert(issuer.secret(&etcd.name, &holder));
        }
    }
    names
}

/// Whether etcd can match none of a certificate's `hosts` with the address of the pod that has the
/// DNS name `pod`. etcd compares a wildcard only with the reverse lookup of the address, which ends
/// with the cluster's domain. So `*.main-peer.ns.svc` is too short: it lacks `.cluster.local`.
fn matches_no_pod(hosts: &[String], pod: &str) -> bool {
    let service = pod.split_once('.').map_or(pod, |(_, service)| service);
    let is_too_short =
        |host: &str| host.strip_prefix("*.").is_some_and(|domain| service.starts_with(domain));
    let is_loopback = |host: &str| ["localhost", "127.0.0.1", "::1"].contains(&host);
    !hosts.is_empty() && hosts.iter().all(|host| is_too_short(host) || is_loopback(host))
}

/// The Secrets of an Etcd.
#[derive(Clone, Copy)]
pub(crate) struct Secrets<'a> {
    pub(crate) inputs: &'a Inputs,
    pub(crate) all: &'a [Secret],
}

impl<'a> Secrets<'a> {
    /// Returns `None` if the Secrets couldn't be read.
    pub(crate) fn from_inputs(inputs: &'a Inputs) -> Option<Self> {
        inputs.secrets.as_deref().map(|all| Self { inputs, all })
    }

    pub(crate) fn find(self, name: &str) -> Option<&'a Secret> {
        self.all.iter().find(|secret| secret.name == name)
    }

    fn existing(self, name: &str) -> Result<&'a Secret, SecretError> {
        self.find(name).ok_or_else(|| SecretError::Missing { secret: name.to_owned() })
    }

    fn value(self, name: &str, key: &str) -> Result<&'a [u8], SecretError> {
        let value = self.existing(name)?.get(key);
        value
            .ok_or_else(|| SecretError::MissingKey { secret: name.to_owned(), key: key.to_owned() })
    }

    /// Returns the certificate and the key in the Secret `name`, with the CAs of `trusted`.
    fn key_material(
        self,
        name: &str,
        trusted: &SecretNames,
    ) -> Result<KeyMaterial<'a>, SecretError> {
        let authorities = self.value(&trusted.ca, &trusted.ca_key)?;
        Ok(KeyMaterial {
            certificate: self.value(name, CERTIFICATE)?,
            key: self.value(name, KEY)?,
            authorities,
        })
    }

    /// Checks that every member can use the Secrets of a port.
    pub(crate) fn check(
        self,
        port: Port,
        names: &SecretNames,
        config: &Config,
    ) -> Result<(), SecretError> {
        let server = self.key_material(&names.server, names)?;
        let now = self.inputs.now;
        let hosts = |ordinal| match port {
            Port::Peers => {
                config.peer_urls(ordinal).iter().map(|url| MemberUrl::read(url).host()).collect()
            }
            Port::Clients => vec![config.host(ordinal)],
        };
        // A hibernated Etcd has no replicas, and is checked for its first member.
        let members: Vec<Vec<String>> = (0..config.replicas.max(1)).map(hosts).collect();
        server
            .check_servers(&members, now)
            .map_err(|finding| SecretError::from_finding(&names.server, names, finding))?;

        let has_peers = config.replicas > 1 || self.inputs.etcd.source_member_count() > 0;
        let verifies_names = port == Port::Peers && has_peers && !names.skips_san_verification;
        if verifies_names && matches_no_pod(&server.hosts(), &config.host(0)) {
            return Err(SecretError::Wildcard {
                secret: names.server.clone(),
                host: config.host(0),
            });
        }

        // Without a Secret for clients, the server's certificate is the client certificate too.
        let client = names.client.as_ref().unwrap_or(&names.server);
        self.key_material(client, names)?
            .check_client(now)
            .map_err(|finding| SecretError::from_finding(client, names, finding))
    }

    /// Says why applications with a binding would reject the certificate of the client port,
    /// although the members can use the certificate.
    pub(crate) fn rejected_by_bindings(self, clients: &Side) -> Option<SecretError> {
        let Inputs { etcd, now, .. } = self.inputs;
        let names = clients.secrets()?;
        if etcd.status.binding.is_some()
            && let Ok(server) = self.key_material(&names.server, names)
            && let Err(finding @ CertificateFinding::OtherNames(_)) =
                server.check_server(&[binding_host(etcd)], *now)
        {
            return Some(SecretError::BindingHost { secret: names.server.clone(), finding });
        }

        None
    }

    /// Says why JSON requests fail. etcd's gateway calls its own member, with the server's
    /// certificate.
    pub(crate) fn rejected_from_gateway(self, clients: &Side) -> Option<String> {
        if !self.inputs.etcd.spec.etcd.enable_grpc_gateway {
            return None;
        }

        let names = clients.secrets()?;
        let finding =
            self.key_material(&names.server, names).ok()?.check_client(self.inputs.now).err()?;
        Some(format!(
            "the Secret {} {finding}, so the JSON gateway fails: issue it with clientAuth too, or \
             set spec.etcd.enableGRPCGateway to false",
            names.server
        ))
    }

    /// Checks that members with the Secrets `one` and members with the Secrets `other` accept each
    /// other. A peer that connects presents its server certificate as its client certificate.
    pub(crate) fn check_mutual(
        self,
        one: &SecretNames,
        other: &SecretNames,
    ) -> Result<(), SecretError> {
        for (own, trusted) in [(one, other), (other, one)] {
            let Ok(material) = self.key_material(&own.server, trusted) else { continue };
            if material.check_client(self.inputs.now) == Err(CertificateFinding::Untrusted) {
                return Err(SecretError::NoMutualTrust {
                    secret: own.server.clone(),
                    ca: trusted.ca.clone(),
                });
            }
        }
        Ok(())
    }

    /// Whether a running member rejects the certificate of a port, because the Secret has got a CA
    /// that the member hasn't loaded. `loaded` has the fingerprints of the member's CAs.
    pub(crate) fn is_distrusted(self, names: &SecretNames, loaded: &[String]) -> bool {
        let Ok(material) = self.key_material(&names.server, names) else { return false };
        let all = String::from_utf8_lossy(material.authorities);
        let (known, new): (Vec<_>, Vec<_>) =
            fingerprints(&all).partition(|(hash, _)| loaded.contains(hash));
        let known = known.into_iter().map(|(_, text)| text).collect::<Vec<_>>().join("\n");
        let as_loaded = KeyMaterial { authorities: known.as_bytes(), ..material };
        // Only `Untrusted` counts, so `check_client` serves as a check of the chain.
        !new.is_empty()
            && as_loaded.check_client(self.inputs.now) == Err(CertificateFinding::Untrusted)
    }

    /// Returns a text that changes with the CAs of a port, and with the issuer of the port's
    /// certificate.
    pub(crate) fn revision_of_authorities(self, names: &SecretNames) -> Option<String> {
        let material = self.key_material(&names.server, names).ok()?;
        let issuer = crate::base::pki::issuer(material.certificate);
        Some(format!("{:.16}", sha256(&[material.authorities, issuer.as_slice()].concat())))
    }

    /// Returns a text that changes with the key that signs tokens.
    pub(crate) fn revision_of_token_key(self) -> Result<String, SecretError> {
        self.keyed_hash(&[b"key"])
    }

    /// Returns a text that changes with the users and their passwords. Without the key that signs
    /// tokens, the text reveals nothing about the passwords.
    pub(crate) fn revision_of_passwords(self, root: &PasswordRef) -> Result<String, SecretError> {
        let user = without_line_end(self.existing(&root.secret)?.text("username"));
        if !user.is_empty() && user != ROOT {
            return Err(SecretError::OtherUsername { secret: root.secret.clone() });
        }

        let Users { application, declared, .. } =
            wanted_users(&self.inputs.etcd, root).map_err(SecretError::Users)?;
        let mut revision = self.keyed_hash(&[
            self.password(root)?.as_bytes(),
            b"\n",
            self.password(&application)?.as_bytes(),
        ])?;
        for user in &declared {
            let chained = json!([revision, user]).to_string();
            revision =
                self.keyed_hash(&[chained.as_bytes(), self.password(&user.password)?.as_bytes()])?;
        }
        Ok(revision)
    }

    fn password(self, place: &PasswordRef) -> Result<Zeroizing<String>, SecretError> {
        place
            .parse_password(self.existing(&place.secret)?.get(&place.key))
            .map_err(SecretError::Password)
    }

    /// Returns a short HMAC of `parts`, under the key that signs tokens.
    fn keyed_hash(self, parts: &[&[u8]]) -> Result<String, SecretError> {
        let key = hmac::Key::new(
            hmac::HMAC_SHA256,
            self.value(&OwnSecret::TokenKey.name(&self.inputs.etcd.name), TOKEN_KEY)?,
        );
        let mut context = hmac::Context::with_key(&key);
        for part in parts {
            context.update(part);
        }

        Ok(format!("{:.16}", HEXLOWER.encode(context.sign().as_ref())))
    }
}

/// Returns the Secret's keys for a CA: its certificate, its private key, the certificates by which
/// each former CA has cross-signed the next, and the former CAs that are still trusted.
pub(crate) fn authority_keys(port: Port) -> [String; 4] {
    [".crt", ".key", "-links.crt", "-former.crt"].map(|end| format!("{}{end}", port.name()))
}

/// Reads the CA of a port, if the Secret has a usable CA with a private key.
pub(crate) fn authority(secret: &Secret, port: Port) -> Option<ClusterCa> {
    let [certificate, key, links, former] =
        authority_keys(port).map(|key| secret.text(&key).to_owned());
    Some(ClusterCa { certificate, key: key.into(), links, former }).filter(ClusterCa::is_usable)
}
