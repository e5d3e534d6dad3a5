//! The first process of a member's container: volume, configuration and the other members → a
//! decision → a started etcd or a change of membership → a report to the controller.
//!
//! `run` observes, `decide` chooses a step, and `membership` and `process` take it. While etcd
//! runs, `supervise` does the same, and carries out the controller's `tasks`.

mod background;
mod copy;
pub(crate) mod decide;
pub(crate) mod etcd;
mod handover;
pub(crate) mod install;
mod launch;
mod logins;
pub(crate) mod membership;
pub(crate) mod process;
pub(crate) mod report;
mod restored;
pub(crate) mod run;
mod security;
mod state;
pub(crate) mod supervise;
mod tasks;
pub(crate) mod volume;
mod withdrawal;

#[cfg(test)]
pub(crate) mod testing;
#[cfg(test)]
pub(crate) use background::TaskSuccess;
