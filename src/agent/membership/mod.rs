//! Membership changes: how a member joins and leaves, and what is checked before.
//!
//! | file | what is in it |
//! |---|---|
//! | `first_start` | starts etcd while it has no log yet |
//! | `restore` | recovers a backup for the first start |
//! | `join` | adds this member, and removes it again if its join fails |
//! | `preflight`, `reach` | check before a member is added what etcd itself would check too late |
//! | `promotion` | whether a learner may be promoted; `supervise::learner` then promotes it |
//! | `comparison` | whether members have the same keys |
//! | `stall` | whether a join makes progress |
//! | `peer_scheme` | switches this member between `http` and `https` |
//! | `handshake` | proves that peers accept each other's certificates |
//! | `leave` | removes this member, and chooses the next leader |

pub(crate) mod comparison;
pub mod first_start;
pub(in crate::agent) mod join;
pub mod leave;
mod peer_scheme;
pub mod preflight;
pub mod promotion;
pub mod reach;
pub(super) mod restore;
pub mod stall;

pub(super) mod handshake;
