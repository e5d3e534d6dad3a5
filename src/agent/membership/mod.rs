//! Membership changes: how a member joins and leaves, and what is checked before.

pub(crate) mod comparison;
pub(crate) mod first_start;
pub(crate) mod join;
pub(crate) mod leave;
mod peer_scheme;
pub(crate) mod preflight;
pub(crate) mod progress_deadline;
pub(crate) mod promotion;
pub(crate) mod reach;
pub(super) mod restore;

pub(super) mod handshake;
