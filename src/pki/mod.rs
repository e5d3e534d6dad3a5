//! Creates and checks the CAs and certificates of the admission server and of etcd clusters.

pub(crate) mod check;
pub(crate) mod cluster;
mod files;
mod found;
mod inspect;
mod issue;
pub mod managed;
mod store;

pub use files::{CertsError, Done, Files};
pub use inspect::{Validity, names, validity};
pub(crate) use inspect::{fingerprints, is_automatic, issuer, parse};
pub use store::ensure;
