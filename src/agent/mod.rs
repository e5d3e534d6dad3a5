//! The agent: the first process of a member's container. It decides how the member may start, runs etcd as its child,
//! supervises it, and reports to the controller.
//!
//! | module | what is in it |
//! |---|---|
//! | `run` | observes, decides, takes one step, and begins again |
//! | `decide` | from what is observed to one step: a table, pure |
//! | `restored` | compares a restored volume with those of the other members |
//! | `launch`, `supervise` | starts etcd, and looks after it while it runs |
//! | `handover`, `withdrawal` | gives leadership and clients to other members |
//! | `security`, `logins` | checks certificates, whether the cluster demands a user, and the passwords |
//! | `tasks` | what the controller asks a member to do once |
//! | `membership` | how a member is added, promoted and removed |
//! | `state`, `background` | what all these steps share, and the work that outlasts one |
//! | `copy` | how far a learner's snapshot is, and whether it fills the sender's quota |
//! | `etcd` | talks to clusters: as a client, and as a peer |
//! | `process` | etcd as a process: its configuration, its log, its end |
//! | `volume` | what is in the volume, and the record beside the data |
//! | `report` | what the API server says, and what is reported there |
//! | `install` | copies this program to where the container of etcd can run it |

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
pub(crate) mod withdrawal;

#[cfg(test)]
pub(crate) mod testing;
