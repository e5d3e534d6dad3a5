//! etcd-warden protects etcd clusters on Kubernetes from manifests that would break them, and can run the clusters.
//!
//! | module | contents | may depend on |
//! |---|---|---|
//! | [`etcd`] | reads the `Etcd` resource from JSON, and derives names and the effects of a change from it | nothing |
//! | [`rules`] | the catalogue of rules: pure functions from (old, new, settings) to violations and warnings | `etcd` |
//! | [`audit`] | the audit log of decisions: its records, its files, and queries | `text`, `time`, `manifest` |
//! | [`admission`] | turns the request in an AdmissionReview into a response | `rules`, `etcd`, `audit` |
//! | [`kubernetes`] | the API server's client, and the watch cache of Etcds | `etcd`; from `admission`, the lookup |
//! | [`lease`] | leader election, for certificates and for the controller | `kubernetes` |
//! | [`pki`] | the CA and the serving certificate of a server that has no certificate files; self-managed certificates | `kubernetes` |
//! | [`server`] | HTTPS, limits, TLS with reload, probes, metrics, shutdown | `admission`, `audit`, `pki`; from `rules`, the settings and the ids |
//! | [`pb`] | generated: messages of etcd's API, of its log, and of the log in backups | nothing |
//! | [`etcd_client`] | a client of etcd's API | `pb`; from `member`, ids |
//! | [`data_dir`] | reads etcd's data directory: its log and its database | `pb`; from `member`, ids |
//! | [`backup`] | backups in object stores, and recovery to any moment | `etcd_client`, `data_dir`, `time`, `memory` |
//! | [`member`] | the data that the controller and the members' agents exchange | nothing |
//! | [`agent`] | the first process in a member's container: decides how etcd may start, and runs it as its child | `member`, `kubernetes`, `etcd_client`, `data_dir`; from `pki`, the validity of certificates |
//! | [`controller`] | reconciles the objects of an Etcd and its status | `etcd`, `member`, `kubernetes`, `lease` |
//! | [`overview`] | the state of an Etcd for a person: members, what they wait for, votes, events | `controller`, `member` |
//! | [`manifest`] | parses files as kubectl does, and keeps the position of every value | nothing |
//! | [`lint`] | applies the rules to manifests without a server | `rules`, `admission`, `etcd`, `manifest`, `diagnostics` |
//! | [`diagnostics`] | shows findings in a text, to people and to CI systems | `manifest` |
//! | [`telemetry`] | logging | nothing |
//! | [`text`] | escapes and shortens untrusted text for messages | nothing |
//! | `memory` | finds how much memory a process may use | nothing |
//! | `renamed` | the former names of flags, variables, JSON keys, metrics and annotations | `member` |
//! | `time` | parses times as people type them | nothing |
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
pub mod kubernetes;
pub mod lease;
pub mod lint;
pub mod manifest;
pub mod member;
mod memory;
pub mod overview;
pub mod pb;
pub mod pki;
mod renamed;
pub mod rules;
pub mod server;
pub mod telemetry;
pub mod text;
mod time;
