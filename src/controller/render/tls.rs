//! Mounts the Secrets for TLS and for tokens into the members' pods.

use serde_json::{Value, json};

use crate::controller::render::names::volume_name;
use crate::controller::render::{Render, with};
use crate::etcd::desired::{CA_KEY, OwnSecret, Port, SecretNames};
use crate::member::TlsFiles;
use crate::member::security::{CHECKED, TOKEN_DIRECTORY};

/// The names of the volumes for the Secrets of one port.
struct VolumeNames {
    ca: &'static str,
    server: &'static str,
    client: &'static str,
}

const PEER_VOLUMES: VolumeNames =
    VolumeNames { ca: "etcd-peer-ca", server: "etcd-peer-server-tls", client: "" };
const CLIENT_VOLUMES: VolumeNames =
    VolumeNames { ca: "etcd-ca", server: "etcd-server-tls", client: "etcd-client-tls" };

/// A Secret that a pod mounts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Mounted {
    volume: &'static str,
    path: &'static str,
    secret: String,
    /// The only key that is mounted, as `ca.crt`. `None` if all keys are mounted.
    key: Option<String>,
}

impl Mounted {
    /// Returns every Secret that an Etcd's pods mount.
    pub(super) fn all(render: Render<'_>) -> Vec<Self> {
        let mut all = Self::of_clients(render);
        if let Some(names) = render.target.protection.peers.secrets() {
            all.extend(of_port(names, TlsFiles::PEER, &PEER_VOLUMES));
        }
        all
    }

    /// Returns those that a client of the members needs.
    pub(super) fn of_clients(render: Render<'_>) -> Vec<Self> {
        let mut all = Vec::new();
        if let Some(names) = render.target.protection.clients.secrets() {
            all.extend(of_port(names, TlsFiles::CLIENT, &CLIENT_VOLUMES));
        }
        if render.target.protection.authentication.is_some() {
            all.push(whole("etcd-token-key", TOKEN_DIRECTORY, &OwnSecret::TokenKey.name(&render.etcd.name)));
        }
        all
    }

    /// Returns the volume for the pod.
    pub(super) fn volume(&self, render: Render<'_>) -> Value {
        // etcd runs with group 65532, which has to be able to read the files.
        let secret = json!({"secretName": self.secret, "defaultMode": 0o440});
        let items = self.key.as_ref().map(|key| json!([{"key": key, "path": CA_KEY}]));
        json!({"name": volume_name(render, self.volume), "secret": with(secret, "items", items)})
    }

    /// Returns the mount for the container.
    pub(super) fn mount(&self, render: Render<'_>) -> Value {
        json!({"name": volume_name(render, self.volume), "mountPath": self.path, "readOnly": true})
    }
}

/// Where the agent keeps its checked copies of the certificates.
pub(super) struct Copies {
    pub(super) volume: Value,
    pub(super) mount: Value,
}

pub(super) fn copies(render: Render<'_>) -> Option<Copies> {
    let has_secrets = Port::ALL.iter().any(|port| render.target.protection.side(*port).secrets().is_some());
    if !has_secrets {
        return None;
    }

    let name = volume_name(render, "etcd-checked-tls");
    Some(Copies {
        volume: json!({"name": name, "emptyDir": {"medium": "Memory"}}),
        mount: json!({"name": name, "mountPath": CHECKED}),
    })
}

fn of_port(names: &SecretNames, files: TlsFiles, volumes: &VolumeNames) -> Vec<Mounted> {
    let ca = Mounted { key: Some(names.ca_key.clone()), ..whole(volumes.ca, files.ca, &names.ca) };
    let server = whole(volumes.server, files.server, &names.server);
    let client = names.client.as_ref().map(|secret| whole(volumes.client, files.client, secret));
    [ca, server].into_iter().chain(client).collect()
}

fn whole(volume: &'static str, path: &'static str, secret: &str) -> Mounted {
    Mounted { volume, path, secret: secret.to_owned(), key: None }
}
