//! Creates and checks CAs and certificates: those of the admission server, and those of etcd clusters.
//!
//! | file | what is in it |
//! |---|---|
//! | `issue` | creates keys and certificates |
//! | `files` | reads and writes the four files of a directory |
//! | `store` | makes sure that they exist and are valid |
//! | `found` | checks existing files: whether etcd-warden made them, and whether to renew them |
//! | `inspect` | reads validity and names from a certificate |
//! | `check` | whether a member can use a certificate |
//! | `cluster` | the CAs of an etcd cluster, and what they issue |
//! | [`managed`] | a CA in a Secret, leaf certificates in memory, and the webhook configurations that trust them |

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
