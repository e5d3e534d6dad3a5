//! A client of etcd's API: a member's URL, certificates and a login → an [`Endpoint`] → an answer,
//! or an [`EtcdError`] that says what is known of the result.

mod call;
mod clients;
mod codec;
pub(crate) mod endpoint;
pub(crate) mod error;
mod http;
pub(crate) mod http1;
pub(crate) mod kv;
mod login;
mod method;
pub(crate) mod scan;
pub(crate) mod settings;
pub(crate) mod tls;
mod users;
pub(crate) mod watch;

pub(crate) use clients::ClientFactory;
pub use endpoint::Endpoint;
pub(crate) use endpoint::List;
pub(crate) use error::{EtcdError, Kind};
pub(crate) use http::{V2Keys, Versions};
pub(crate) use login::EtcdUser;
pub(crate) use settings::DEFAULT_TXN_OPS;
pub(crate) use tls::ServerTrust;
pub(crate) use users::{LoginResult, PutUserOutcome, UNKNOWN_AUTH_REVISION};
