//! What a field declares for the audit log.
//!
//! A field's type decides for numbers, booleans, quantities and times. A field with strings names
//! its [`Content`] in its declaration, as in `#[audit(OBJECT_NAME)]`. The audit log removes every
//! other value.

pub(crate) mod content;
pub(super) mod kubernetes;
mod layout;

pub(crate) use content::Content;
pub(crate) use layout::Layout;
