//! The pods' *protection*, which is their TLS and authentication settings: what the spec wants, and
//! which stage of a change the pods have reached.

use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{ConfigMap, PodSpec, SecretVolumeSource};
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::hash;
use crate::base::member::{Config, PasswordRef, Scheme, TlsFiles, format};
use crate::controller::etcd::Etcd;
use crate::controller::typed::{PodLike, or_empty};
use crate::etcd::ConditionType;
use crate::etcd::desired::{CA_KEY, Certificates, OwnSecret, Port, SecretNames};

/// Annotation of the pods with a hash of their protection.
pub(crate) const SECURITY_HASH: &str = "checksum/security";

/// The TLS and authentication settings of the pod template. The members' ConfigMap stores this
/// value.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Protection {
    pub(crate) peers: Side,
    pub(crate) clients: Side,
    pub(crate) authentication: Option<PodCredentials>,
    /// Whether `authSecretRef` stays without effect: the field was set while releases still ignored
    /// it, and clients may have no user.
    #[serde(rename = "dormantAuthSecret", skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_dormant: bool,
}

/// The TLS settings of the peer port or of the client port.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Side {
    /// The level of the pod template.
    pub(crate) level: TlsLevel,
    /// The level of the pods that a rollout has yet to replace, and otherwise `level`. The two are
    /// never more than one step apart.
    pub(crate) before: TlsLevel,
    /// `None` at the level `Plain`.
    pub(crate) certificates: Option<Certificates>,
    /// Changes with the issued CAs, so that the pods restart: etcd reads CAs only when it starts.
    pub(crate) revision: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) overlap: Option<Overlap>,
}

/// The record of a change of CA, during which the client port trusts the old and the new CA.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Overlap {
    /// A hash of the old CA.
    pub(crate) origin: String,
    /// A hash of the new CA.
    pub(crate) target: String,
    /// Since when all members trust the new CA, in seconds since 1970.
    pub(crate) since: Option<i64>,
}

/// How far a port uses TLS. Members whose levels are next to each other can work together.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum TlsLevel {
    #[serde(rename = "plain")]
    #[default]
    Plain,
    /// The member has certificates and uses TLS to connect to others, but still listens without
    /// TLS.
    #[serde(rename = "both")]
    Both,
    #[serde(rename = "tls")]
    Tls,
}

/// What pods need for authentication.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct PodCredentials {
    pub(crate) root: PasswordRef,
    /// Changes with the key that signs tokens, which etcd reads only when it starts.
    #[serde(default)]
    pub(crate) revision: String,
}

/// Returns the Secret and key of root's password, if a client in a member's pod needs the password.
/// It doesn't if the controller issues the agents' client certificate, which authenticates as root,
/// even without a quorum.
pub(crate) fn root_password(etcd: &Etcd) -> Option<PasswordRef> {
    let has_root_certificate = etcd.desired().issuer(Port::Clients).is_some()
        && etcd.status.find(ConditionType::TlsReady).is_some_and(|tls| !tls.is_bad());
    // The status has this condition only if authentication is used or wanted.
    let has_authentication = etcd.status.find(ConditionType::AuthenticationReady).is_some();
    if has_authentication && !has_root_certificate { wanted_root_password(etcd) } else { None }
}

/// Returns where root's password is, if the spec wants authentication.
pub(crate) fn wanted_root_password(etcd: &Etcd) -> Option<PasswordRef> {
    etcd.desired().root_password().map(|(secret, key)| PasswordRef::new(secret, key))
}

/// Returns where a client in a member's pod finds `[CA, certificate, private key]`. A `PasswordRef`
/// names any key of a Secret. The Secrets that the pod mounts take precedence over the spec's,
/// which differ during a change.
pub(crate) fn client_secrets(etcd: &Etcd, pod: &PodSpec) -> Option<[PasswordRef; 3]> {
    let wanted = Protection::wanted(etcd);
    // etcd-druid's pods mount the whole Secret of the CA, and read the key that the spec names.
    let ca_key = wanted.clients.secrets().map_or(CA_KEY, |names| &names.ca_key);
    let mounted = Side::from_pod(Scheme::Https, TlsFiles::CLIENT, pod, ca_key);
    let names = mounted.secrets().or_else(|| wanted.clients.secrets())?;
    let certificate_secret = names.client.as_ref().unwrap_or(&names.server);

    Some([
        PasswordRef::new(&names.ca, names.ca_key.as_str()),
        PasswordRef::new(certificate_secret, "tls.crt"),
        PasswordRef::new(certificate_secret, "tls.key"),
    ])
}

/// Returns where the former and the new CA of the client port are while the port trusts both CAs.
pub(crate) fn client_ca_bundle(etcd: &Etcd) -> PasswordRef {
    PasswordRef::new(OwnSecret::ClientBundle.name(&etcd.name), CA_KEY)
}

/// Returns the host in the *bindings*: the Secrets from which applications learn how to connect.
pub(crate) fn binding_host(etcd: &Etcd) -> String {
    format!("{}-client.{}.svc", etcd.name, etcd.namespace)
}

impl Side {
    /// Returns the settings for pods that all have `level`, or `Plain` without certificates.
    fn settled(level: TlsLevel, certificates: Option<Certificates>) -> Self {
        let level = if certificates.is_some() { level } else { TlsLevel::Plain };
        Self { level, before: level, certificates, ..Self::default() }
    }

    pub(crate) const fn secrets(&self) -> Option<&SecretNames> {
        match &self.certificates {
            Some(Certificates::Secrets(names)) => Some(names),
            Some(Certificates::Automatic) | None => None,
        }
    }

    /// Returns the scheme for the ConfigMap that all pods share: `https` if any pod may be at the
    /// level `Tls`. The other pods are then at `Both`, where they ignore the scheme.
    pub(crate) fn shared_scheme(&self) -> Scheme {
        Scheme::with_tls(self.level.max(self.before) == TlsLevel::Tls)
    }

    /// Reads the Secrets of a port from a pod. The CA is in `ca_key`, unless the CA's volume
    /// selects a key.
    fn from_pod(scheme: Scheme, files: TlsFiles, pod: &PodSpec, ca_key: &str) -> Self {
        if scheme != Scheme::Https {
            return Self::default();
        }
        let certificates = mounted_secrets(files, pod, ca_key).map(Certificates::Secrets);
        Self { level: TlsLevel::Tls, before: TlsLevel::Tls, certificates, ..Self::default() }
    }
}

fn mounted_secrets(files: TlsFiles, pod: &PodSpec, ca_key: &str) -> Option<SecretNames> {
    let selected_key =
        secret_volume(pod, files.ca)?.items.iter().flatten().next().map(|item| item.key.as_str());
    // Peers use their server certificate as their client certificate.
    let has_client_secret = files.client != files.server;
    Some(SecretNames {
        ca: secret_name(pod, files.ca)?,
        ca_key: selected_key.unwrap_or(ca_key).to_owned(),
        server: secret_name(pod, files.server)?,
        client: if has_client_secret { secret_name(pod, files.client) } else { None },
        skips_san_verification: false,
    })
}

fn secret_name(pod: &PodSpec, path: &str) -> Option<String> {
    secret_volume(pod, path)?.secret_name.clone()
}

/// Finds a Secret by its mount path, since the name of its volume can differ.
fn secret_volume<'p>(pod: &'p PodSpec, path: &str) -> Option<&'p SecretVolumeSource> {
    let mount = super::mount_at(pod, path)?;
    pod.volumes.iter().flatten().find(|volume| volume.name == mount.name)?.secret.as_ref()
}

/// The protection in the members' ConfigMap can't be decoded.
#[derive(Debug, thiserror::Error)]
#[error("{key}: {cause}", key = Protection::KEY)]
pub(super) struct UnreadableProtection {
    /// The message of [`format::decode`].
    cause: String,
}

impl Protection {
    /// Key of the protection in the ConfigMap.
    pub(super) const KEY: &'static str = "security.json";

    /// Returns what the spec asks for.
    pub(crate) fn wanted(etcd: &Etcd) -> Self {
        let desired = etcd.desired();
        let client_level =
            if desired.spec.security.plain_clients { TlsLevel::Both } else { TlsLevel::Tls };
        Self {
            peers: Side::settled(TlsLevel::Tls, desired.certificates(Port::Peers)),
            clients: Side::settled(client_level, desired.certificates(Port::Clients)),
            authentication: wanted_root_password(etcd)
                .map(|root| PodCredentials { root, revision: String::new() }),
            is_dormant: false,
        }
    }

    /// Reads the protection from the existing objects.
    pub(super) fn read(
        config_map: &ConfigMap,
        config: &Config,
        stateful_set: Option<&StatefulSet>,
    ) -> Result<Self, UnreadableProtection> {
        if let Some(text) = config_map.data.as_ref().and_then(|data| data.get(Self::KEY)) {
            return format::decode(text).map_err(|cause| UnreadableProtection { cause });
        }

        // Early releases stored no protection.
        let pod = or_empty(stateful_set.map(PodLike::pod_spec));
        let mut peers = Side::from_pod(config.endpoints.peer_scheme, TlsFiles::PEER, pod, CA_KEY);
        if let Some(Certificates::Secrets(names)) = &mut peers.certificates {
            names.skips_san_verification = config.endpoints.skip_client_san_verification;
        }

        let clients = Side::from_pod(config.endpoints.client_scheme, TlsFiles::CLIENT, pod, CA_KEY);
        Ok(Self { peers, clients, ..Self::default() })
    }

    /// Returns the text for the ConfigMap, unless there is nothing to store.
    pub(super) fn text(&self) -> Option<String> {
        (*self != Self::default()).then(|| format::encode_pretty(self))
    }

    /// Returns the value of the annotation [`SECURITY_HASH`]. Pods without any protection have
    /// none.
    pub(crate) fn hash(&self) -> Option<String> {
        let sides = [&self.peers, &self.clients];
        let is_plain =
            sides.iter().all(|side| side.level == TlsLevel::Plain) && self.authentication.is_none();
        if is_plain {
            return None;
        }

        let sides = sides.map(|side| json!([side.level, side.certificates, side.revision]));
        Some(hash(&json!([sides, self.authentication])))
    }

    pub(crate) const fn side(&self, port: Port) -> &Side {
        match port {
            Port::Peers => &self.peers,
            Port::Clients => &self.clients,
        }
    }

    /// Returns the agent's flags.
    pub(super) fn flags(&self) -> Vec<String> {
        let mut flags = Vec::new();
        for port in Port::ALL {
            let side = self.side(port);
            if side.level == TlsLevel::Both {
                flags.push(format!("--plain={}", port.name()));
            }
            if side.certificates == Some(Certificates::Automatic) {
                flags.push(format!("--auto-tls={}", port.name()));
            }
        }

        if let Some(PodCredentials { root, .. }) = &self.authentication {
            flags.extend([
                format!("--password-secret={}", root.secret),
                format!("--password-key={}", root.key),
            ]);
        }
        flags
    }
}
