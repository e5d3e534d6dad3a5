//! The API server's client, and the watch cache of Etcds. Both exist only if the server has a cluster.
//!
//! | file | what is in it |
//! |---|---|
//! | `client` | creates a client from a service account token or a kubeconfig |
//! | `kubeconfig`, `proxy`, `oidc` | the settings of a context, its proxy, and the refresh of its OIDC token |
//! | `call` | sends a request with a time limit; its error names verb, resource and object |
//! | `backoff` | how long to wait after consecutive failures |
//! | `watched` | an Etcd from a watch, reduced to what the rules read |
//! | `etcds` | the cache of Etcds for validating Scales, with limits |
//! | `findings` | exports how many of them break each rule |
//! | `watch`, `list` | keep the cache up to date; list the Etcds once |

mod backoff;
mod call;
mod client;
mod etcds;
mod findings;
mod kubeconfig;
mod list;
mod oidc;
mod proxy;
mod watch;
mod watched;

pub use crate::text::causes;
pub use backoff::Backoff;
pub use call::{CallError, Target};
pub use client::{Cluster, is_in_cluster};
pub use etcds::{Etcds, Health, Metrics};
pub(crate) use findings::StoredFindings;
pub use kubeconfig::ConnectError;
pub(crate) use list::{has_own_crd, list};
pub use watch::watch;
pub(crate) use watch::watch_failed;
pub(crate) use watched::Watched;
