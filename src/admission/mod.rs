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
mod shape;
mod stored;

pub use mutate::{Mutation, mutate};
pub(crate) use outcome::review_within;
pub use outcome::{Facts, Outcome, review, timed_out};
pub use policy::{Audited, Enforcement, Policy};
pub use replay::{Missing, Replayed, decided, replay};
pub(crate) use replay::{ValueRemoved, decide_again};
pub use review::NoReview;
pub(crate) use review::VALUES_MAX;
pub use stored::{Asked, Lookup, Stored};
