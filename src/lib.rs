//! etcd-warden protects etcd clusters on Kubernetes from manifests that would break them, and can run the clusters.
//!
//! Each module depends only on those that its row names, which are all above it, and on `text`. `tests/project/layers.rs` checks
//! that.
//!
//! | module | contents | depends on |
//! |---|---|---|
//! | [`text`] | escapes and shortens untrusted text for messages | |
//! | [`telemetry`] | logging | |
//! | `table` | aligns tables for a terminal | |
//! | `memory` | finds how much memory a process may use | |
//! | `signals` | listens for SIGTERM, SIGINT and SIGHUP | |
//! | `crypto` | lets rustls present the certificates and keys that Go accepts | |
//! | `tree` | JSON that borrows its strings | |
//! | `credentials` | removes what may be a credential from manifests, URLs and messages | `tree` |
//! | `time` | parses times as people type them | |
//! | [`pb`] | generated: messages of etcd's API, of its log, and of the log in backups | |
//! | [`member`] | the data that the controller and the members' agents exchange | |
//! | [`manifest`] | parses files as kubectl does, and keeps the position of every value | |
//! | [`etcd`] | reads the `Etcd` resource from JSON, and derives names and the effects of a change from it | `tree` |
//! | `renamed` | the former names of flags, variables, JSON keys, metrics and annotations | `member` |
//! | `moment` | a moment to recover, as text | `member`, `time` |
//! | [`diagnostics`] | shows findings in a text, to people and to CI systems | `manifest` |
//! | [`rules`] | the catalogue of rules: pure functions from (old, new, settings) to violations and warnings | `etcd`, `moment` |
//! | [`audit`] | the audit log of decisions: its records, its files, and queries | `credentials`, `diagnostics`, `manifest`, `time`, `tree` |
//! | [`admission`] | turns the request in an AdmissionReview into a response | `audit`, `credentials`, `etcd`, `rules`, `tree` |
//! | [`lint`] | finds manifests in directories and in Git, and applies the rules without a server | `admission`, `diagnostics`, `etcd`, `manifest`, `rules` |
//! | [`kubernetes`] | the API server's client, and the watch cache of Etcds | `admission`, `crypto`, `etcd`, `rules` |
//! | [`lease`] | leader election, for certificates and for the controller | `kubernetes` |
//! | [`pki`] | CAs and certificates: those of the admission server, and those of etcd clusters | `kubernetes` |
//! | [`server`] | HTTPS, limits, TLS with reload, probes, metrics, shutdown | `admission`, `audit`, `crypto`, `pki`, `renamed`, `rules` |
//! | [`etcd_client`] | a client of etcd's API | `crypto`, `etcd`, `member`, `pb` |
//! | [`data_dir`] | reads etcd's data directory: its log and its database | `member`, `pb` |
//! | `keys` | the keys of a moment, the difference between two, how to undo it, and what fills a database | `data_dir`, `etcd_client`, `member` |
//! | [`backup`] | backups in object stores, and point-in-time recovery | `data_dir`, `etcd`, `etcd_client`, `kubernetes`, `member`, `memory`, `moment`, `pb`, `signals`, `telemetry`, `time` |
//! | [`agent`] | the first process in a member's container: decides how etcd may start, and runs it as its child | `backup`, `data_dir`, `etcd`, `etcd_client`, `kubernetes`, `member`, `pb`, `pki`, `renamed`, `telemetry` |
//! | `import` | asks a running cluster, and derives the Etcd that joins it | `agent`, `etcd`, `etcd_client`, `member`, `pb`, `pki`, `rules` |
//! | [`controller`] | reconciles the objects of an Etcd, its operations and its status | `etcd`, `kubernetes`, `member`, `moment`, `pki`, `renamed` |
//! | [`overview`] | the state of an Etcd for a person: members, what they wait for, votes, operations, events | `controller`, `etcd`, `member`, `table` |
//! | `remote` | an Etcd as a person reaches it: its objects, its members, its store, and a bug report about it | `backup`, `controller`, `credentials`, `etcd`, `etcd_client`, `import`, `kubernetes`, `member`, `overview` |
//! | `ui` | the web server of the live page | `audit`, `backup`, `controller`, `etcd`, `kubernetes`, `overview`, `remote`, `rules` |
//! | [`cli`] | the command line, with one file per command | all |

pub mod admission;
pub mod agent;
pub mod audit;
pub mod backup;
pub mod cli;
pub mod controller;
pub mod data_dir;
pub mod diagnostics;
pub mod etcd;
pub mod etcd_client;
mod import;
pub mod kubernetes;
pub mod lease;
pub mod lint;
pub mod manifest;
pub mod member;
pub mod overview;
pub mod pb;
pub mod pki;
mod remote;
pub mod rules;
pub mod server;
pub mod telemetry;
pub mod text;
mod ui;
mod util;

#[cfg(test)]
#[path = "../tests/support/long.rs"]
mod long;
