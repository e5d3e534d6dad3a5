//! The agent: the first process of a member's container. The agent decides how the member may
//! start, runs and supervises etcd as a child process, and reports to the controller.

mod background;
mod copy;
pub mod decide;
pub mod etcd;
mod handover;
pub(crate) mod install;
mod launch;
mod logins;
pub mod membership;
pub mod process;
pub mod report;
mod restored;
pub mod run;
mod security;
mod state;
pub mod supervise;
mod tasks;
pub mod volume;
mod withdrawal;

#[cfg(test)]
pub(crate) mod testing;
#[cfg(test)]
pub(crate) use background::TaskSuccess;
