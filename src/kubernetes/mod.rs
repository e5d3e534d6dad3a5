//! The API server's client.
//!
//! | file | what is in it |
//! |---|---|
//! | `client` | creates a client from a service account token or a kubeconfig |
//! | `kubeconfig`, `proxy`, `oidc` | the settings of a context, its proxy, and the refresh of its OIDC token |
//! | `call` | sends a request with a time limit; its error names verb, resource and object |
//! | `backoff` | how long to wait after consecutive failures |
//! | `compat` | released names, as re-exports |

mod backoff;
mod call;
mod client;
mod compat;
mod kubeconfig;
mod oidc;
mod proxy;
mod watch_stream;

pub use crate::text::causes;
pub use backoff::Backoff;
pub(crate) use call::watch_failed;
pub use call::{CallError, Target};
pub use client::{Cluster, is_in_cluster};
pub use compat::{Etcds, Health, Metrics, watch};
pub use kubeconfig::ConnectError;
pub(crate) use watch_stream::{PAGE_SIZE, WatchStream};
