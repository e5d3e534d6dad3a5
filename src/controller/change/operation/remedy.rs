//! The operations that the status advises in an outage.

use serde_json::json;

use super::kind::OperationError;
use super::records::preflight;
use super::succession::rival::REPLACEMENT_UNDER_WAY;
use super::{OpRequest, recover, replace_member, restore};
use crate::controller::observe::{Observed, Pod};
use crate::controller::way_out::{Command, WayOut};

#[derive(Clone, Copy)]
pub(crate) enum Remedy<'a> {
    Restore,
    Recover,
    /// This pod's member gets a new volume.
    Replace(&'a Pod),
}

impl Remedy<'_> {
    /// Returns the way out, or why the controller would reject the operation now.
    pub(crate) fn way_out(self, observed: &Observed) -> Result<WayOut, OperationError> {
        let etcd = &observed.inputs.etcd;
        let (request, way_out) = match self {
            Self::Restore => (
                OpRequest::new(restore::NAME, json!({"moment": "latest"})),
                WayOut::replace_cluster(observed, Command::Restore),
            ),
            Self::Recover => (
                OpRequest::new(recover::NAME, json!({})),
                WayOut::replace_cluster(observed, Command::Recover),
            ),
            Self::Replace(pod) => {
                let parameters = json!({"member": etcd.member(pod.ordinal), "deleteVolume": true});
                (OpRequest::new(replace_member::NAME, parameters), WayOut::replace(observed, pod))
            }
        };

        preflight(observed, &request)?;
        if request.is_succession() && observed.is_being_replaced {
            let message = "a restore, recovery or revert has just been requested";
            return Err(OperationError::new(REPLACEMENT_UNDER_WAY, message));
        }
        Ok(way_out)
    }
}
