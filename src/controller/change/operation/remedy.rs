//! The operations that the status advises in an outage.

use serde_json::json;

use super::kind::OpFault;
use super::records::preflight;
use super::{OpRequest, recover, replace_member, restore};
use crate::controller::observe::Observed;
use crate::controller::observe::node::command_to_replace;

#[derive(Clone, Copy)]
pub(crate) enum Remedy<'a> {
    Restore,
    Recover,
    /// This member gets a new volume.
    Replace(&'a str),
}

impl Remedy<'_> {
    /// Returns the command, or why the controller would reject the operation now.
    pub(crate) fn command(self, observed: &Observed) -> Result<String, OpFault> {
        let request = match self {
            Self::Restore => OpRequest::new(restore::NAME, json!({"moment": "latest"})),
            Self::Recover => OpRequest::new(recover::NAME, json!({})),
            Self::Replace(member) => OpRequest::new(
                replace_member::NAME,
                json!({"member": member, "deleteVolume": true}),
            ),
        };
        preflight(observed, &request)?;

        let etcd = &observed.etcd;
        Ok(match self {
            Self::Replace(member) => command_to_replace(etcd, member),
            Self::Restore | Self::Recover => {
                format!("etcd-warden {} {} -n {}", request.kind, etcd.name, etcd.namespace)
            }
        })
    }
}
