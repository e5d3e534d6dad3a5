//! A client of etcd's API, for agents and backups.
//!
//! | file | what is in it |
//! |---|---|
//! | `endpoint` | requests to one member |
//! | `fault` | what a failed request means |
//! | `login` | a user with a password |
//! | `tls` | certificates |

pub mod endpoint;
pub mod fault;
mod login;
pub mod tls;

pub use endpoint::{Endpoint, List};
pub use fault::{Fault, Kind};
