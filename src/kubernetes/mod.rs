//! The API server's client: connects, sends requests with a time limit, and watches.

mod backoff;
mod call;
mod client;
mod kubeconfig;
mod oidc;
mod proxy;
mod watch_stream;

pub use crate::text::causes;
pub use backoff::Backoff;
pub(crate) use call::watch_failed;
pub use call::{CallError, Target};
pub use client::{Cluster, is_in_cluster};
pub use kubeconfig::ConnectError;
pub(crate) use watch_stream::{PAGE_SIZE, WatchStream};
