//! Registers the admission server with Kubernetes: an address and a CA → both webhook
//! configurations, and a cluster → what its registration lacks.
//!
//! A module imports only those above it.
//!
//! | module | from input to output |
//! |---|---|
//! | `manifest` | `manifests/base/registration.yaml` and the server's address → the registration |
//! | `webhooks` | a cluster's webhook configurations → how they differ from the registration |
//! | `probe` | an Etcd → the API server's answer to its dry run |
//! | `report` | differences and answers → a line for each part |
//! | `check` | a cluster → the report |

mod check;
mod manifest;
mod probe;
mod report;
mod webhooks;

pub(crate) use check::Checker;
pub(crate) use manifest::{Address, Registration};
