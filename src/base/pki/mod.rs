//! Creates and checks the CAs and certificates of the admission server and of etcd clusters.

pub(crate) mod check;
pub(crate) mod cluster;
mod files;
mod found;
mod inspect;
mod issue;
pub(crate) mod managed;
mod proofs;
mod store;

pub(crate) use files::{CertsError, Done, Files};
pub(crate) use inspect::{
    Validity, fingerprints, is_automatic, is_valid_for, issuer, names, only_certificates, parse,
    validity,
};
pub use store::ensure;
pub(crate) use store::ensure_for_hosts;
