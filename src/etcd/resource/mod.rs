//! The declarations of the resource's fields.
//!
//! Each field is declared once: its type, default, description and check, and with `#[effect(…)]`
//! the possible effects of a change. From the declaration follow the CRD with its CEL for single
//! fields, a borrowed struct that tolerates wrong types, an owned struct, and the conversion from
//! the borrowed struct to the owned struct.

pub(super) mod advertised;
pub(super) mod backup;
pub(super) mod config;
pub(super) mod data_origin;
pub(super) mod declared;
pub(super) mod external;
pub(super) mod object;
pub(crate) mod operation;
pub(super) mod security;
pub(super) mod source_member;
pub(crate) mod status;
pub(super) mod tuning;
pub(super) mod window;
