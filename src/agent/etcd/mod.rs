//! How the agent talks to etcd.

pub(crate) mod checked;
pub(crate) mod contact;
pub(crate) mod local;
pub(crate) mod observe;
pub(crate) mod peer;
pub(crate) mod prober;
pub(crate) mod tls;
mod watches;
