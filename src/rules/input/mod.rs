//! What rules read: an Etcd, its change, the administrator's settings, and derived values. Nothing
//! here reports a finding.
//!
//! `null` is the same as an absent field, except for the check of bare keys. `""` counts as set,
//! except in a Secret reference's `namespace`.

pub(super) mod additional_urls;
mod change;
pub(super) mod compaction;
pub(super) mod embedded;
pub(super) mod etcd_settings;
pub(super) mod hash;
pub(super) mod joins;
pub(super) mod node;
pub(super) mod own_names;
pub(super) mod ports;
pub(super) mod replicas;
pub(super) mod schedules;
pub(super) mod secrets;
pub(super) mod security;
mod settings;
pub(super) mod shared;
pub(super) mod sizes;
pub(super) mod source_edits;
mod view;

pub(crate) use change::Change;
pub use joins::Join;
pub use settings::Settings;
pub use view::View;
pub(crate) use view::{ADVERTISED, BOOTSTRAP, CLIENT_TLS, Joiner, PEER_TLS, UrlAt};
pub(super) use view::{by_address, items};

/// Paths of the fields that several rules name.
pub(super) const NAME: &str = "metadata.name";
pub(crate) const NAMESPACE: &str = "metadata.namespace";
pub(super) const MEMBER_NAME_PREFIX: &str = "spec.memberNamePrefix";
pub(super) const IMAGE: &str = "spec.etcd.image";
pub(super) const ADDITIONAL_URLS: &str = "spec.etcd.additionalAdvertisedURLs";
pub(super) const ADDITIONAL_PEER_URLS: &str = "spec.etcd.additionalAdvertisedURLs.peerURLs";
pub(super) const STORE: &str = "spec.backup.store";
pub(super) const STORE_PREFIX: &str = "spec.backup.store.prefix";
pub(super) const STORE_PROVIDER: &str = "spec.backup.store.provider";
pub(super) const RESTORE_FIELD: &str = "metadata.annotations[etcd-warden.dev/restore]";
