//! The webhook server: HTTPS with certificate reload, limits, probes, metrics and graceful
//! shutdown.

mod answer;
mod attached;
mod audit_log;
mod bind;
mod body;
mod certificate_handle;
mod client_auth;
mod config;
mod connections;
mod deadline;
mod decide;
mod descriptors;
mod direct_trust;
mod handler;
mod handshake;
mod handshake_log;
mod labels;
mod lifecycle;
mod limits;
mod listener;
mod log;
mod metrics;
mod plain;
mod probes;
mod readiness;
mod reload;
mod router;
mod semaphore;
mod shutdown;
mod stream;
mod tasks;
mod tls;

pub(crate) use answer::explain_no_review;
pub use attached::Attached;
pub(crate) use attached::{Condition, Work};
pub use bind::{Addresses, Server};
pub use certificate_handle::CertificateHandle;
pub use config::{Audit, Clients, Config, Source, Tls, TlsVersion};
pub use decide::{Rules, Validator};
pub use lifecycle::RunError;
pub use limits::Limits;
pub(crate) use plain::ProbeServer;
pub use shutdown::Shutdown;
