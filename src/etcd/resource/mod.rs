//! The declarations of the resource's fields.

pub(super) mod advertised;
pub(super) mod backup;
pub(super) mod config;
pub(super) mod declared;
pub(super) mod object;
pub(crate) mod operation;
pub(super) mod security;
pub(super) mod source_member;
pub(super) mod status;
pub(super) mod tuning;
pub(super) mod window;
