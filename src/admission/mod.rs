//! Answers the AdmissionReview requests of the API server.
//!
//! The functions here are pure. `reply` takes bytes and the `Policy`, has `validate` find
//! the `Findings`, and prints the findings as the response and the audit record. The server handles
//! sockets, clocks and files. [`review()`] does the same for users of the library.
//!
//! The API server checks the CRD's schema and CEL rules between `/mutate` and `/validate`. A
//! request that the CRD rejects never reaches `/validate`, so `/mutate` runs the catalogue too, and
//! records the violations.

mod annotate;
mod answer;
mod bare;
mod case;
mod complete;
mod compose;
mod context;
mod hibernation;
mod hint;
pub(crate) mod json;
mod managed_fields;
mod manifest;
mod mutate;
mod outcome;
mod ownership;
mod policy;
mod protection;
mod record;
mod reinvocation;
pub(crate) mod replay;
pub(crate) mod replay_diff;
mod review;
mod scan;
mod shape;
mod stored;
mod stored_urls;
mod target;
mod typed;
mod validate;

pub use crate::audit::{Decision, Record};
pub(crate) use compose::EtcdRequest;
pub(crate) use mutate::rewrite;
pub use outcome::{Facts, Outcome, review, review_with_stored, timed_out};
pub use policy::{Audited, Enforcement, Policy};
pub use review::NoReview;
pub(crate) use review::{VALUES_MAX, is_manifest};
pub(crate) use scan::{Neighbours, Scanned};
pub use stored::{Asked, Lookup, Stored};
pub(crate) use typed::find_mistyped_status;
pub(crate) use validate::{Unchecked, check_review, validate_write};
