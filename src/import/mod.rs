//! Asks a running cluster what it is, and derives the Etcd that joins it. Nothing here writes to the cluster.
//!
//! | file | what is in it |
//! |---|---|
//! | `srv` | finds endpoints in DNS |
//! | `dialler` | creates clients with a person's certificates and password |
//! | `survey` | the members, and how each is |
//! | `wish` | what a person has asked for |
//! | `plan` | the manifest, and what would stop its join: a pure function, with the agent's preflight |
//! | `notes` | what a person must prepare or know |

mod dialler;
mod notes;
mod plan;
mod srv;
mod survey;
mod wish;

pub(crate) use dialler::Dialler;
pub(crate) use plan::{Import, faults, image_for, plan};
pub(crate) use srv::discover;
pub(crate) use survey::{Survey, has_automatic_tls};
pub(crate) use wish::Wish;
