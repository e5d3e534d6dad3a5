//! Answers the AdmissionReview requests of the API server.
//!
//! The functions here are pure: they take bytes and settings, and return an [`Outcome`]. The server handles sockets,
//! clocks and files.

mod answer;
mod bare;
mod case;
mod hibernation;
mod hint;
mod manifest;
mod mutate;
mod outcome;
mod policy;
mod record;
mod replay;
mod review;
mod scan;
mod shape;
mod stored;

pub use mutate::{Mutation, mutate};
pub use outcome::{Facts, Outcome, review, timed_out};
pub(crate) use outcome::{check_review, validate_write};
pub use policy::{Audited, Enforcement, Policy};
pub(crate) use policy::{FullPolicy, Options};
pub use replay::{Missing, Replayed, decided, replay};
pub(crate) use replay::{ValueRemoved, decide_again, recorded_decision};
pub use review::NoReview;
pub(crate) use review::VALUES_MAX;
pub(crate) use scan::{Neighbours, Scanned, Scanner};
pub use stored::{Asked, Lookup, Stored};
