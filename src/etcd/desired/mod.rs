//! What a spec means: typed values, with all defaults.
//!
//! The controller renders its objects from a [`Desired`], and `effects` compares an old and a new
//! `Desired`. The rules about a single object read the spec as written, to tell an absent value
//! from a wrong value. Those rules take defaults, names and the precedence of the TLS fields from
//! here.

mod backups;
mod names;
mod pods;
mod secrets;
mod tls;
mod urls;

use crate::etcd::checks::Quantity;
use crate::etcd::settings::{self, ELECTION, HEARTBEAT, Settings};
use crate::etcd::settings::{WALS, read_number};
use crate::etcd::space::wal_bytes;
use crate::etcd::users::{OwnedUser, TOKEN_SECONDS, token_seconds};
use crate::etcd::{CLIENT_PORT, OwnedSpec, PEER_PORT, READINESS_PORT};

pub(crate) use backups::DEFAULT_WAL_RETENTION;
pub(crate) use names::{
    BACKUP_CONTAINER, COMPONENT, CONTAINER, COPY_AGENT, MANAGED_BY, MEMBERS, NAME, PART_OF,
    member_labels,
};
pub(crate) use pods::{
    Container, RESIZABLE, Sizes, default_resources, keep_sizes, mounts, normalize, variables,
};
pub(crate) use secrets::{Binding, Holder, Issuer, OwnSecret};
pub(crate) use tls::{CA_KEY, Certificates, Port, PortTls, SecretNames, TlsSource};
pub(crate) use urls::{FORMER_PEER_URLS, FurtherUrls};

/// For how long the controller's members keep old revisions by default.
pub(crate) const DEFAULT_COMPACTION_RETENTION: &str = "30m";

/// What the spec of an Etcd asks for. A field that has no method here needs no interpretation.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Desired<'a> {
    /// The name of the Etcd.
    pub(crate) name: &'a str,
    /// The spec, with the defaults of the CRD.
    pub(crate) spec: &'a OwnedSpec,
}

impl<'a> Desired<'a> {
    pub(crate) fn peer_port(self) -> u16 {
        self.spec.etcd.server_port.unwrap_or(PEER_PORT)
    }

    pub(crate) fn client_port(self) -> u16 {
        self.spec.etcd.client_port.unwrap_or(CLIENT_PORT)
    }

    pub(crate) fn readiness_port(self) -> u16 {
        self.spec.etcd.wrapper_port.unwrap_or(READINESS_PORT)
    }

    pub(crate) fn quota(self) -> Option<Quantity> {
        Quantity::read(&self.spec.etcd.quota.as_text())
    }

    pub(crate) fn capacity(self) -> Option<Quantity> {
        Quantity::read(&self.spec.storage_capacity.as_ref()?.as_text())
    }

    /// Returns the disk space of a member's WAL files, by the setting `max-wals`.
    pub(crate) fn wal_bytes(self) -> u64 {
        wal_bytes(read_number(&self.spec.etcd.settings, WALS))
    }

    /// Returns the `StorageClass` of the volumes, or `None` for the default class.
    pub(crate) fn storage_class(self) -> Option<&'a str> {
        self.spec.storage_class.as_deref().filter(|class| !class.is_empty())
    }

    pub(crate) fn compaction_mode(self) -> &'a str {
        self.spec.shared_config.auto_compaction_mode.as_deref().unwrap_or("periodic")
    }

    pub(crate) fn compaction_retention(self) -> &'a str {
        self.spec
            .shared_config
            .auto_compaction_retention
            .as_deref()
            .unwrap_or(DEFAULT_COMPACTION_RETENTION)
    }

    /// Returns `spec.etcd.settings` with each value as text, without the settings that admission
    /// rejects. The condition `Supported` names the rejected settings.
    pub(crate) fn settings(self) -> Settings {
        let written = &self.spec.etcd.settings;
        let mut usable: Settings = written
            .iter()
            .filter_map(|(name, value)| Some((name.clone(), settings::text(value)?.into())))
            .collect();

        // The heartbeat interval and the election timeout must fit each other. So if one of them is
        // rejected, both are dropped.
        for (rejected, _) in settings::check_settings(written, None) {
            let is_timing = |name: &str| [HEARTBEAT, ELECTION].contains(&name);
            usable.retain(|name, _| name != rejected && !(is_timing(rejected) && is_timing(name)));
        }
        usable
    }

    /// Returns the declared users, including the users that admission rejects.
    pub(crate) fn users(self) -> &'a [OwnedUser] {
        self.spec
            .security
            .authentication
            .as_ref()
            .map_or(&[], |authentication| &authentication.users)
    }

    /// Returns the lifetime of etcd's auth tokens.
    pub(crate) fn token_seconds(self) -> u64 {
        let written = self
            .spec
            .security
            .authentication
            .as_ref()
            .and_then(|authentication| authentication.token_lifetime.as_deref());
        written.and_then(token_seconds).unwrap_or(TOKEN_SECONDS)
    }
}
