//! Summarizes the state of an Etcd for a person: its members and what they wait for, the votes, and the latest events.
//! Pure: takes an Etcd, its pods and its events as the API server has them.
//!
//! | file | contents |
//! |---|---|
//! | `members` | the members of the cluster, of this Etcd and others, and their votes |
//! | `summary` | all that `status` shows |
//! | `row` | an Etcd in one row of a list |
//! | `text` | formats the summary as lines for a person |
//! | `outage` | the shorter text for a cluster that is down |
//! | `compat` | released names, as adapters |

mod compat;
mod members;
mod message_compat;
mod outage;
pub(crate) mod row;
mod summary;
#[cfg(test)]
mod tests;
mod text;

#[allow(deprecated)]
pub use compat::{Overview, lines};
pub use members::{Member, Of, Votes};
pub use summary::Event;
pub(crate) use summary::{Summary, recommendations, sentence};
pub use text::{Ages, Line, Mark};
