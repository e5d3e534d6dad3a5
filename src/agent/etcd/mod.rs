//! How the agent talks to etcd.
//!
//! | file | what is in it |
//! |---|---|
//! | `observe` | the members of a cluster and their health, from its client API |
//! | `peer` | requests to a peer URL |
//! | `contact` | the URLs at which one particular member answers |
//! | `local` | the etcd of this pod |
//! | `source` | detects client endpoints that lead to the wrong cluster |
//! | `tls` | the mounted certificates, and the clients that use them |
//! | `checked` | the copies of them that etcd reads |

pub(in crate::agent) mod checked;
pub(crate) mod contact;
pub mod local;
pub mod observe;
pub mod peer;
pub(in crate::agent) mod source;
pub mod tls;
