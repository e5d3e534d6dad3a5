//! Mounts the Secrets for TLS and for tokens into the members' pods.

use k8s_openapi::api::core::v1::{
    EmptyDirVolumeSource, KeyToPath, SecretVolumeSource, Volume, VolumeMount,
};

use crate::base::member::TlsFiles;
use crate::base::member::security::{CHECKED, TOKEN_DIRECTORY};
use crate::controller::render::Render;
use crate::controller::render::container::{read_only_mount, writable_mount};
use crate::controller::render::names::volume_name;
use crate::etcd::desired::{CA_KEY, OwnSecret, Port, SecretNames};

/// The names of the volumes for the Secrets of one port.
struct VolumeNames {
    ca: &'static str,
    server: &'static str,
    client: &'static str,
}

/// Peers have no Secret with a client certificate, so `client` is unused.
const PEER_VOLUMES: VolumeNames =
    VolumeNames { ca: "etcd-peer-ca", server: "etcd-peer-server-tls", client: "" };
const CLIENT_VOLUMES: VolumeNames =
    VolumeNames { ca: "etcd-ca", server: "etcd-server-tls", client: "etcd-client-tls" };

/// A Secret that a pod mounts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct MountedSecret {
    volume: &'static str,
    path: &'static str,
    secret: String,
    /// The only key that is mounted, as `ca.crt`. `None` if all keys are mounted.
    key: Option<String>,
}

impl MountedSecret {
    /// Returns every Secret that an Etcd's pods mount.
    pub(super) fn all(render: Render<'_>) -> Vec<Self> {
        let mut all = Self::for_clients(render);
        if let Some(names) = render.target.protection.peers.secrets() {
            all.extend(port_secrets(names, TlsFiles::PEER, &PEER_VOLUMES));
        }
        all
    }

    /// Returns the Secrets of the client port: its certificates, and the key that signs tokens.
    pub(super) fn for_clients(render: Render<'_>) -> Vec<Self> {
        let mut all = Vec::new();
        if let Some(names) = render.target.protection.clients.secrets() {
            all.extend(port_secrets(names, TlsFiles::CLIENT, &CLIENT_VOLUMES));
        }
        if render.target.protection.authentication.is_some() {
            all.push(whole_secret(
                "etcd-token-key",
                TOKEN_DIRECTORY,
                &OwnSecret::TokenKey.name(&render.etcd.name),
            ));
        }
        all
    }

    /// Returns the volume for the pod.
    pub(super) fn volume(&self, render: Render<'_>) -> Volume {
        let item =
            self.key.clone().map(|key| KeyToPath { key, path: CA_KEY.to_owned(), mode: None });
        let source = SecretVolumeSource {
            secret_name: Some(self.secret.clone()),
            // etcd runs with group 65532, which has to be able to read the files.
            default_mode: Some(0o440),
            items: item.map(|item| vec![item]),
            optional: None,
        };
        Volume { name: volume_name(render, self.volume), secret: Some(source), ..Volume::default() }
    }

    /// Returns the mount for the container.
    pub(super) fn mount(&self, render: Render<'_>) -> VolumeMount {
        read_only_mount(volume_name(render, self.volume), self.path)
    }
}

/// The in-memory volume into which the agent copies the mounted certificates once it has checked
/// them.
pub(super) struct CheckedCopies {
    pub(super) volume: Volume,
    pub(super) mount: VolumeMount,
}

pub(super) fn checked_copies(render: Render<'_>) -> Option<CheckedCopies> {
    let has_secrets =
        Port::ALL.iter().any(|port| render.target.protection.side(*port).secrets().is_some());
    if !has_secrets {
        return None;
    }

    let name = volume_name(render, "etcd-checked-tls");
    let in_memory = EmptyDirVolumeSource { medium: Some("Memory".to_owned()), size_limit: None };
    Some(CheckedCopies {
        volume: Volume { name: name.clone(), empty_dir: Some(in_memory), ..Volume::default() },
        mount: writable_mount(name, CHECKED),
    })
}

fn port_secrets(names: &SecretNames, files: TlsFiles, volumes: &VolumeNames) -> Vec<MountedSecret> {
    let ca = MountedSecret {
        key: Some(names.ca_key.clone()),
        ..whole_secret(volumes.ca, files.ca, &names.ca)
    };
    let server = whole_secret(volumes.server, files.server, &names.server);
    let client =
        names.client.as_ref().map(|secret| whole_secret(volumes.client, files.client, secret));
    [ca, server].into_iter().chain(client).collect()
}

fn whole_secret(volume: &'static str, path: &'static str, secret: &str) -> MountedSecret {
    MountedSecret { volume, path, secret: secret.to_owned(), key: None }
}
