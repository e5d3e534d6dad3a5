//! Small helpers that several parts use.

pub(crate) mod credentials;
pub(crate) mod crypto;
pub(crate) mod listen;
pub(crate) mod moment;
pub(crate) mod parallel;
pub(crate) mod raw_json;
pub(crate) mod ready_state;
pub(crate) mod signals;
pub(crate) mod table;
pub(crate) mod time;
pub(crate) mod tree;
