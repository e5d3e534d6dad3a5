//! Asks a running cluster what it is, and derives the Etcd that joins it. Nothing here writes to the cluster.
//!
//! | file | what is in it |
//! |---|---|
//! | `srv` | finds endpoints in DNS |
//! | `survey` | the members, and how each is |
//! | `plan` | the manifest, and what would stop its join: a pure function |

mod plan;
mod srv;
mod survey;

pub(crate) use plan::{Import, Wish, faults, image_for, plan};
pub(crate) use srv::discover;
pub(crate) use survey::{Survey, has_automatic_tls};
