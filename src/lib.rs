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
//! # Layers
//!
//! The modules form six parts. The webhook, the backups and the controller share only the base. The
//! agent also uses the backups, and the commands use all parts. Each module depends only on `text`
//! and on those that its row names, which are all above it. `tests/project/layers.rs` checks both.
//!
//! ## Base
//!
//! | module | contents | depends on |
//! |---|---|---|
//! | [`text`] | escapes and shortens untrusted text for messages | |
//! | [`telemetry`] | logging | |
//! | [`pb`] | generated: messages of etcd's API, of its log, and of the log in backups | |
//! | [`member`] | the data that the controller and the members' agents exchange | |
//! | `util` | small helpers: times, tables, signals, former names, the removal of credentials from URLs | `member` |
//! | [`etcd`] | reads the `Etcd` resource from JSON, and derives names and the effects of a change from it | `util` |
//! | [`kubernetes`] | the API server's client | `util` |
//! | [`lease`] | leader election, for certificates and for the controller | `kubernetes` |
//! | [`pki`] | CAs and certificates: those of the admission server, and those of etcd clusters | `kubernetes` |
//!
//! ## Webhook
//!
//! | module | contents | depends on |
//! |---|---|---|
//! | [`manifest`] | parses files as kubectl does, and keeps the position of every value | |
//! | [`diagnostics`] | shows findings in a text, to people and to CI systems | `manifest` |
//! | [`rules`] | the catalogue of rules: pure functions from (old, new, settings) to violations and warnings | `etcd`, `util` |
//! | [`audit`] | the audit log of decisions: its records, its files, and queries | `diagnostics`, `etcd`, `manifest`, `telemetry`, `util` |
//! | [`admission`] | turns the request in an AdmissionReview into a response | `audit`, `etcd`, `rules`, `util` |
//! | [`lint`] | finds manifests in directories and in Git, and applies the rules without a server | `admission`, `diagnostics`, `etcd`, `manifest`, `rules` |
//! | `stored_etcds` | the watch cache of Etcds, and the scan of a cluster | `admission`, `etcd`, `kubernetes`, `rules` |
//! | [`server`] | HTTPS, limits, TLS with reload, probes, metrics, shutdown | `admission`, `audit`, `pki`, `rules`, `util` |
//!
//! ## Backups
//!
//! | module | contents | depends on |
//! |---|---|---|
//! | [`etcd_client`] | a client of etcd's API | `etcd`, `member`, `pb`, `util` |
//! | [`data_dir`] | reads etcd's data directory: its log and its database | `member`, `pb` |
//! | [`backup`] | backups in object stores, and point-in-time recovery | `data_dir`, `etcd`, `etcd_client`, `kubernetes`, `member`, `pb`, `telemetry`, `util` |
//!
//! ## Controller
//!
//! | module | contents | depends on |
//! |---|---|---|
//! | [`controller`] | reconciles the objects of an Etcd, its operations and its status | `etcd`, `kubernetes`, `member`, `pki`, `util` |
//!
//! ## Agent
//!
//! | module | contents | depends on |
//! |---|---|---|
//! | [`agent`] | the first process in a member's container: decides how etcd may start, and runs it as its child | `backup`, `data_dir`, `etcd`, `etcd_client`, `kubernetes`, `member`, `pb`, `pki`, `telemetry`, `util` |
//!
//! ## Commands
//!
//! | module | contents | depends on |
//! |---|---|---|
//! | `import` | asks a running cluster, and derives the Etcd that joins it | `agent`, `etcd`, `etcd_client`, `member`, `pb`, `pki`, `rules` |
//! | [`overview`] | the state of an Etcd for a person: members, what they wait for, votes, operations, events | `controller`, `etcd`, `member`, `util` |
//! | `remote` | an Etcd as a person reaches it: its objects, its members, its store, its operations, and a bug report about it | `backup`, `controller`, `etcd`, `etcd_client`, `import`, `kubernetes`, `member`, `overview`, `util` |
//! | `ui` | the web server of the live page | `audit`, `backup`, `controller`, `etcd`, `kubernetes`, `overview`, `remote`, `rules` |
//! | [`cli`] | parses the command line, calls the other modules, and prints; one file per command | all |

// Base
pub mod etcd;
pub mod kubernetes;
pub mod lease;
pub mod member;
pub mod pb;
pub mod pki;
pub mod telemetry;
pub mod text;
mod util;

// Webhook
pub mod admission;
pub mod audit;
pub mod diagnostics;
pub mod lint;
pub mod manifest;
pub mod rules;
pub mod server;
#[doc(hidden)]
pub mod stored_etcds;

// Backups
pub mod backup;
pub mod data_dir;
pub mod etcd_client;

// Controller
pub mod controller;

// Agent
pub mod agent;

// Commands
pub mod cli;
mod import;
pub mod overview;
mod remote;
mod ui;

pub use admission::NoReview;
pub use admission::json::review;
pub use audit::Stage;

#[cfg(test)]
#[path = "../tests/support/long.rs"]
mod long;
