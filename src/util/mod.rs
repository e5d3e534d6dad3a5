//! Small helpers that several parts use.
//!
//! | file | what is in it |
//! |---|---|
//! | `credentials` | removes what may be a credential from manifests, URLs and messages |
//! | `crypto` | lets rustls present the certificates and keys that Go accepts |
//! | `moment` | a moment to recover, as text |
//! | `renamed` | the former names of flags, variables, JSON keys, metrics and annotations |
//! | `signals` | listens for SIGTERM, SIGINT and SIGHUP |
//! | `table` | aligns tables for a terminal |
//! | `time` | parses times as people type them |
//! | `tree` | JSON that borrows its strings |

pub(crate) mod credentials;
pub(crate) mod crypto;
pub(crate) mod moment;
pub(crate) mod renamed;
pub(crate) mod signals;
pub(crate) mod table;
pub(crate) mod time;
pub(crate) mod tree;
