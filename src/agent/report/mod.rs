//! What the agent reads from the API server, and what it reports.
//!
//! | file | what is in it |
//! |---|---|
//! | `api` | reads what the controller has written, and writes the report |
//! | `reporter` | creates the report, and writes it when it has changed |
//! | `meter` | derives CPU, memory and disk latency from etcd's metrics |
//! | `probes` | answers the kubelet's probes |

pub mod api;
pub(super) mod meter;
pub mod probes;
pub mod reporter;
