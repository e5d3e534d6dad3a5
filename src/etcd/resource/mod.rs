//! The declarations of the resource's fields.
//!
//! Each field is declared once: its type, default, description and check, and with `#[effect(…)]` what changing it can do.
//! From that follow the CRD with its CEL for single fields, a borrowed struct that tolerates wrong types, an owned struct,
//! and the conversion from one to the other.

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
