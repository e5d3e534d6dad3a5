//! Answers an AdmissionReview: body → old and new Etcd → mutation → rules → response and audit
//! record.
//!
//! [`review()`] takes the body and your [`Policy`], and returns an [`Outcome`]:
//!
//! ```
//! use etcd_warden::Stage;
//! use etcd_warden::admission::{Audited, Decision, Policy, review};
//!
//! let body = br#"{
//!     "apiVersion": "admission.k8s.io/v1",
//!     "kind": "AdmissionReview",
//!     "request": {"uid": "1", "operation": "CREATE", "object": {
//!         "metadata": {"name": "main", "namespace": "shop"},
//!         "spec": {"replicas": 4, "labels": {}, "etcd": {}, "backup": {}}
//!     }}
//! }"#;
//! let mut policy = Policy::default();
//! policy.levels = "shop/even-replicas=reject".parse()?;
//! policy.audited = Audited::Rejections;
//!
//! let record = review(Stage::Validate, body, &policy)?.record.ok_or("not audited")?;
//! assert_eq!(record.decision, Decision::Rejected);
//! assert_eq!(record.violations[0].fix.as_deref(), Some("write 5, or 3 for a new cluster"));
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! The functions here are pure. The server handles sockets, clocks and files.
//!
//! The API server checks the CRD's schema and CEL rules between `/mutate` and `/validate`. A
//! request that the CRD rejects never reaches `/validate`, so `/mutate` runs the catalogue too. Its
//! last call for a request gives the answer of `/validate`, before the CRD can give its own.

mod annotate;
mod answer;
mod audit_step;
mod bare;
mod call;
mod case;
mod complete;
mod compose;
mod context;
mod handwritten;
mod hibernation;
mod hint;
pub(crate) mod json;
mod last_applied;
mod managed_fields;
mod manifest;
mod mutate;
pub(crate) mod outcome;
mod ownership;
mod policy;
mod prepare;
mod protection;
mod record;
mod review;
mod scan;
mod shape;
pub(crate) mod stored;
mod stored_urls;
mod target;
mod validate;

pub use crate::webhook::audit::{
    Before, Decision, Finding, Manifest, Object, Override, Pod, Record, User, WarningDetails,
};
pub use outcome::{Facts, Outcome, review};
pub use policy::{Audited, Enforcement, Policy};
pub use review::NoReview;

pub(crate) use answer::rejecting_rules;
pub(crate) use compose::EtcdRequest;
pub(crate) use handwritten::find_mistyped_status;
pub(crate) use mutate::rewrite;
pub(crate) use outcome::{review_with_stored, timed_out};
pub(crate) use review::{BODY_BYTES, VALUES_MAX, is_manifest};
pub(crate) use scan::{Neighbours, Scanned};
pub(crate) use stored::{Asked, Lookup, Stored};
pub(crate) use validate::{CheckError, check_review, validate_write};
