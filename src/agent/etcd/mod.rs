//! How the agent talks to etcd.

pub(in crate::agent) mod checked;
pub(crate) mod contact;
pub mod local;
pub mod observe;
pub mod peer;
pub(in crate::agent) mod source;
pub mod tls;
