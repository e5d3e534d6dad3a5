//! Membership changes: how a member joins and leaves, and what is checked before.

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
