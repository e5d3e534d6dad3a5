//! Self-managed certificates: a CA in a Secret, leaf certificates in memory, and the webhook
//! configurations that trust the CA.
//!
//! # The CA
//!
//! An ECDSA P-256 key and a certificate (`ca.key`, `ca.crt`) in one Secret. Only the leader (see
//! [`crate::base::lease`]) writes the Secret, always with a resource version. The leader never
//! overwrites content that etcd-warden didn't write: the error explains what is wrong and how to
//! empty the Secret. An empty Secret counts as missing. So the Secret can be installed beforehand,
//! and the server doesn't need permission to create Secrets, which RBAC can't restrict by name.
//!
//! # Rotation
//!
//! At two thirds of the CA's lifetime, or if there is no CA any more:
//!
//! 1. The leader stores a new CA as `next.crt` and `next.key`. The new CA signs nothing yet.
//! 2. The leader applies the CA bundle to every webhook of both configurations: current, next and
//!    previous CAs.
//! 3. Once the leader has *seen* `next` in both configurations for the settle time without a break,
//!    `next` becomes current. The settle time is a minute, because API servers read configurations
//!    from a cache. Of the former current CA, only the certificate is kept, in `previous.crt`; the
//!    key is deleted.
//! 4. Each replica sees the new current CA, and signs and serves a new leaf certificate.
//!    Open connections continue.
//! 5. The leader removes an expired previous CA from the bundle. No leaf certificate outlives the
//!    signing CA, so every leaf that this CA signed has expired by then, even on a replica that was
//!    cut off. (Leaf certificates are valid for a day and CAs for a year: for a third of the
//!    lifetime, each CA is in the bundle together with the next one.)
//!
//! If the leader changes during a rotation, the new leader continues from what the Secret contains,
//! and the settle time begins again.
//!
//! *First start*: if neither configuration trusts a CA that is still valid, no overlap is needed,
//! and the new CA is current at once. *Deleted Secret*, or a change from files to self-managed
//! certificates: the CAs that the configurations trust are kept as previous, and the new CA begins
//! as next.
//!
//! *Overwritten Secret*, as by a restore: replicas may still serve leaves of a CA that the Secret
//! no longer has. The leader keeps each CA that it has seen signing in the bundle, until every
//! replica has had the time to switch to the current CA. It never writes those CAs back to the
//! Secret.
//!
//! # Leaves
//!
//! Each replica has a leaf certificate for `<service>.<namespace>.svc`, the name that API servers
//! dial. The leaf's key exists only in the replica's memory. The replica renews the certificate at
//! two thirds of the lifetime by the wall clock, checked every half minute: a timer would not run
//! while the machine is suspended. A replica with a valid leaf certificate doesn't switch to a leaf
//! from a CA that a configuration doesn't trust. A new replica becomes ready when the
//! configurations trust the replica's CA, or if there are no configurations.
//!
//! # Clocks
//!
//! Certificates are valid from an hour before their creation. The API server validates them, so
//! the leader creates and judges CAs by the API server's clock, and replaces a CA that isn't valid
//! yet like an expired one. A leaf certificate must also be valid for the replica's readiness, so
//! it begins by the earlier of the two clocks.
//!
//! # Keys
//!
//! No log and no `Debug` output contains a key, and this module zeroizes each copy of a key on
//! drop. The module can't wipe copies inside the HTTP client that fetched the Secret.

mod access;
mod authority;
mod hooks;
mod keeper;
mod leaf;
mod plan;
mod repair;
mod secret;
mod signers;
mod status;

use std::time::Duration;

pub use access::Access;
pub use authority::Leaf;
pub use keeper::Keeper;
pub use leaf::Leaves;
pub use status::{Metrics, Status};

/// Names and lifetimes.
#[derive(Clone, Debug)]
pub struct Settings {
    /// Namespace of the Secret and of the Service.
    pub namespace: String,
    /// Name of the Secret.
    pub secret: String,
    /// Name of the Service that leads to this server.
    pub service: String,
    /// Name of both webhook configurations.
    pub configuration: String,
    /// How long a CA is valid.
    pub ca_life: Duration,
    /// How long a leaf certificate is valid.
    pub leaf_life: Duration,
    /// How long both configurations must contain a new CA before the CA signs.
    pub settle: Duration,
}
