//! What a spec means: typed values, with all defaults.
//!
//! The controller renders its objects from a [`Desired`], and `effects` compares two. The rules about a single object read the
//! spec as it is written, since they tell an absent value from a wrong one. They take defaults, names and the precedence of
//! the TLS fields from here.

mod backups;
mod meaning;
mod names;
mod pods;
mod secrets;
mod tls;

pub(crate) use backups::DEFAULT_WAL_RETENTION;
pub(crate) use meaning::Desired;
pub(crate) use names::{BACKUP_CONTAINER, COMPONENT, CONTAINER, COPY_AGENT, MEMBERS, NAME, member_labels};
pub use names::{MANAGED_BY, PART_OF};
pub(crate) use pods::{Container, RESIZABLE, default_resources, keep_sizes, mounts, variables};
pub(crate) use secrets::{Binding, Holder, Issuer, OwnSecret};
pub(crate) use tls::{CA_KEY, Certificates, Port, PortTls, SecretNames, TlsSource};
