//! A client of etcd's API, for agents and backups.

mod call;
mod clients;
pub mod endpoint;
pub mod fault;
mod http;
pub(crate) mod kv;
mod login;
mod method;
pub(crate) mod scan;
mod settings;
pub mod tls;
mod users;
pub(crate) mod watch;

pub(crate) use clients::ClientFactory;
pub use endpoint::{Endpoint, List};
pub use fault::{Fault, Kind};
pub(crate) use http::{V2Keys, Versions};
pub(crate) use login::EtcdUser;
pub(crate) use settings::DEFAULT_TXN_OPS;
pub(crate) use tls::ServerTrust;
pub(crate) use users::UNKNOWN_AUTH_REVISION;
