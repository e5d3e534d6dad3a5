//! The declarations of the resource's fields.
//!
//! Each field is declared once: its type, default, description and check, and with `#[effect(…)]`
//! the possible effects of a change. From the declaration follow the CRD with its CEL for single
//! fields, a borrowed struct that tolerates wrong types, an owned struct, and the conversion from
//! the borrowed struct to the owned struct.
//!
//! # How to read a declaration
//!
//! ```text
//! resource! {
//!     impl 'a;                                  // the lifetime of the JSON text
//!     pub struct Example<'a>, OwnedExample = "an object" {
//!         /// The description in the CRD.
//!         #[effect(Restart)]
//!         "periodSeconds" => period_seconds: Int32 as u32 = 5,
//!         "maxQuota" => max_quota: IntOrText<'a>?,
//!     }
//! }
//! ```
//!
//! | part | meaning |
//! |---|---|
//! | `Example<'a>` | the borrowed struct, which the rules read |
//! | `OwnedExample` | the owned struct, which the controller reads and writes |
//! | `"an object"` | what a message asks for if the value has another JSON type |
//! | `"periodSeconds" => period_seconds` | the field's name in JSON, and in Rust |
//! | `Int32 as u32` | its type in the borrowed struct, and in the owned struct and the CRD |
//! | `= 5` | its default |
//! | `?` | the owned struct has an `Option` |
//! | `[Type]` | a list |
//! | `#[effect(…)]` | what a change of the field can cause: see [`Effect`](super::Effect) |
//! | `#[audit(…)]` | which strings the audit log may record |
//! | `#[validate(…)]` | the check of the value |
//!
//! `owned!` declares only an owned struct, for the parts of the status that no rule reads.
//! [`resource!`](super::fields::resource) has the full syntax.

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
