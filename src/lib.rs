//! etcd-warden protects etcd clusters on Kubernetes from manifests that would break them, and can
//! run the clusters. [`review()`] decides an AdmissionReview as its admission server does:
//!
//! ```
//! use etcd_warden::{Stage, review};
//! use serde_json::{Value, json};
//!
//! let group = "druid.gardener.cloud";
//! let request = json!({
//!     "apiVersion": "admission.k8s.io/v1",
//!     "kind": "AdmissionReview",
//!     "request": {
//!         "uid": "1",
//!         "operation": "CREATE",
//!         "kind": {"group": group, "version": "v1alpha1", "kind": "Etcd"},
//!         "resource": {"group": group, "version": "v1alpha1", "resource": "etcds"},
//!         "object": {
//!             "apiVersion": "druid.gardener.cloud/v1alpha1",
//!             "kind": "Etcd",
//!             "metadata": {"name": "main", "namespace": "shop"},
//!             "spec": {"replicas": -1, "labels": {}, "etcd": {}, "backup": {}},
//!         },
//!     },
//! });
//!
//! let answer: Value = serde_json::from_str(&review(Stage::Validate, &request.to_string())?)?;
//! assert_eq!(answer["response"]["allowed"], false);
//! assert_eq!(answer["response"]["status"]["details"]["causes"][0]["field"], "spec.replicas");
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! The crate isn't published: add it with `cargo add etcd-warden --git URL`, or `--path DIR`.
//!
//! For more, you need four modules:
//!
//! - [`admission`] takes your own settings, and also returns the audit record.
//! - [`rules`] has those settings, and validates an Etcd without an AdmissionReview.
//! - [`etcd`] parses an Etcd from JSON.
//! - [`lint`] applies the rules to manifests in files.
//!
//! The other modules are private. `ARCHITECTURE.md` describes them.

mod admin;
mod agent;
mod backup;
mod base;
mod cli;
mod controller;
pub mod etcd;
mod etcd_client;
pub mod lint;
#[cfg(test)]
mod model;
pub mod rules;
mod webhook;

#[doc(hidden)]
pub mod internal;

pub use webhook::admission;
pub use webhook::admission::NoReview;
pub use webhook::admission::json::review;
pub use webhook::audit::Stage;

#[cfg(test)]
#[path = "../tests/support/long.rs"]
mod long;
