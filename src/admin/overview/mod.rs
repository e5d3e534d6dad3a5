//! Summarizes the state of an Etcd for a person: the members and what they wait for, the votes, and
//! the latest events. The functions are pure: they take an Etcd, its pods and its events from the
//! API server.

mod druid;
mod line;
mod members;
mod migration;
mod outage;
pub(crate) mod row;
mod stored_messages;
mod summary;
#[cfg(test)]
mod tests;
mod text;

pub(crate) use line::{Line, Mark};
pub(crate) use summary::{Summary, sentence};
pub(crate) use text::Ages;
