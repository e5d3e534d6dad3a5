//! The webhook server: HTTPS with certificate reload, limits, probes, metrics and graceful shutdown.
//!
//! | file | what is in it |
//! |---|---|
//! | `config`, `limits` | a server's configuration; its limits, each with its reason |
//! | `bind` | creates a listening server from a configuration |
//! | `lifecycle`, `shutdown` | run the server, and shut it down without losing a request |
//! | `tasks` | named background tasks |
//! | `listener`, `stream`, `handshake`, `handshake_log` | accept connections, and log why a handshake fails |
//! | `connections`, `descriptors` | limit the open connections, and choose which one to close for a new one |
//! | `turns` | limits concurrent work, and shares it fairly between client addresses |
//! | `certificate_handle` | receives a certificate in memory |
//! | `tls`, `client_auth`, `direct_trust`, `reload` | load certificates, authenticate clients, and reload changed files |
//! | `router`, `handler`, `body`, `decide`, `deadline`, `answer` | handle a request, from its path to its response |
//! | `audit_log`, `log`, `metrics`, `labels` | record what the server decided |
//! | `probes`, `readiness`, `plain` | the probe port, next to the webhook port or alone |
//! | `attached` | readiness conditions, metrics and tasks that the caller adds |
//! | `compat` | released names, as adapters |

mod answer;
mod attached;
mod audit_log;
mod bind;
mod body;
mod certificate_handle;
mod client_auth;
mod compat;
mod config;
mod connections;
mod deadline;
pub(crate) mod decide;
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
mod shutdown;
mod stream;
mod tasks;
mod tls;
mod turns;

pub use attached::{Attached, Condition, Measured, State, Work};
pub use audit_log::AuditLogError;
pub use bind::{Addresses, Server, StartError};
pub use certificate_handle::CertificateHandle;
#[allow(deprecated)]
pub use compat::Rules;
pub use config::{Audit, Clients, Config, Source, Tls, TlsVersion};
pub use deadline::go_duration;
pub use decide::Validator;
pub use lifecycle::RunError;
pub use limits::Limits;
pub use plain::ProbeServer;
pub use shutdown::Shutdown;
pub use tls::TlsError;
