//! Mounts the Secrets for TLS and for tokens into the members' pods.

use serde_json::{Value, json};

use crate::controller::render::names::apart;
use crate::controller::render::{Render, with};
use crate::etcd::desired::{CA_KEY, OwnSecret, Port, SecretNames};
use crate::member::TlsFiles;
use crate::member::security::{CHECKED, TOKEN_DIRECTORY};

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
        let peer = render.target.protection.peers.secrets().into_iter();
        let peer = peer
            .flat_map(|names| of_port(names, TlsFiles::PEER, ["etcd-peer-ca", "etcd-peer-server-tls", ""]));
        Self::of_clients(render).into_iter().chain(peer).collect()
    }

    /// Returns those that a client of the members needs.
    pub(super) fn of_clients(render: Render<'_>) -> Vec<Self> {
        let tls = render.target.protection.clients.secrets().into_iter();
        let tls = tls.flat_map(|names| {
            of_port(names, TlsFiles::CLIENT, ["etcd-ca", "etcd-server-tls", "etcd-client-tls"])
        });
        let token = render.target.protection.authentication.as_ref();
        tls.chain(
            token.map(|_| {
                whole("etcd-token-key", TOKEN_DIRECTORY, &OwnSecret::TokenKey.name(&render.etcd.name))
            }),
        )
        .collect()
    }

    /// Returns the volume for the pod.
    pub(super) fn volume(&self, render: Render<'_>) -> Value {
        // etcd runs with group 65532, which has to be able to read the files.
        let secret = json!({"secretName": self.secret, "defaultMode": 0o440});
        let items = self.key.as_ref().map(|key| json!([{"key": key, "path": CA_KEY}]));
        json!({"name": apart(render, self.volume), "secret": with(secret, "items", items)})
    }

    /// Returns the mount for the container.
    pub(super) fn mount(&self, render: Render<'_>) -> Value {
        json!({"name": apart(render, self.volume), "mountPath": self.path, "readOnly": true})
    }
}

/// Returns the volume for the agent's checked copies of the certificates, and its mount.
pub(super) fn copies(render: Render<'_>) -> Option<(Value, Value)> {
    let name = apart(render, "etcd-checked-tls");
    let has_secrets = Port::ALL.iter().any(|port| render.target.protection.side(*port).secrets().is_some());
    has_secrets.then(|| {
        (json!({"name": name, "emptyDir": {"medium": "Memory"}}), json!({"name": name, "mountPath": CHECKED}))
    })
}

fn of_port(names: &SecretNames, files: TlsFiles, [ca, server, client]: [&'static str; 3]) -> Vec<Mounted> {
    let ca = Mounted { key: Some(names.ca_key.clone()), ..whole(ca, files.ca, &names.ca) };
    let client = names.client.as_ref().map(|secret| whole(client, files.client, secret));
    [ca, whole(server, files.server, &names.server)].into_iter().chain(client).collect()
}

fn whole(volume: &'static str, path: &'static str, secret: &str) -> Mounted {
    Mounted { volume, path, secret: secret.to_owned(), key: None }
}
