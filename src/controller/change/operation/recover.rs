//! `recover`: after the quorum is lost for good, a new cluster begins with the data of a surviving
//! member.

use serde::Deserialize;

use super::kind::{NOT_READY, OpFault};
use super::succession::{DataOrigin, Successor};
use crate::base::member::ClusterId;
use crate::controller::etcd::Etcd;
use crate::controller::observe::Observed;
use crate::controller::observe::membership::has_quorum;
use crate::etcd::ConditionType;

pub(super) const NAME: &str = "recover";

#[derive(Debug, Deserialize)]
pub(super) struct Recover {
    member: Option<String>,
}

fn quorate_fault(etcd: &Etcd) -> OpFault {
    let message =
        format!("{} has a quorum, so that lost members join again by themselves", etcd.name);
    OpFault::new("ERR_QUORATE", message)
}

impl Successor for Recover {
    fn begins_with(&self) -> String {
        format!(
            "the data of {}",
            self.member.as_deref().unwrap_or("the member with the newest log")
        )
    }

    fn member(&self) -> Option<&str> {
        self.member.as_deref()
    }

    fn check(&self, etcd: &Etcd, pods: u32) -> Result<(), OpFault> {
        if pods == 0 {
            let message = format!(
                "{} is hibernated: set its spec.replicas, and see whether it has a quorum",
                etcd.name
            );
            return Err(OpFault::new(NOT_READY, message));
        }
        if etcd.status.holds(ConditionType::Ready) { Err(quorate_fault(etcd)) } else { Ok(()) }
    }

    fn origin(&self, observed: &Observed, present: ClusterId) -> Result<DataOrigin, OpFault> {
        if has_quorum(observed) {
            return Err(quorate_fault(&observed.etcd));
        }
        Ok(DataOrigin::Volumes { cluster: present, needed: 1 })
    }
}
