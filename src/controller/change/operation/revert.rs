//! `revert`: a new cluster begins with the data of a former cluster. The former cluster doesn't run
//! again, since its revisions are lower than the revisions that clients have seen since.

use serde::Deserialize;

use super::discard::find_former_cluster;
use super::kind::OperationError;
use super::succession::{DataOrigin, Successor};
use crate::base::member::{ClusterId, quorum};
use crate::controller::etcd::Etcd;
use crate::controller::observe::Observed;

pub(crate) const NAME: &str = "revert";

#[derive(Debug, Deserialize)]
pub(super) struct Revert {
    cluster: ClusterId,
    member: Option<String>,
}

impl Successor for Revert {
    fn begins_with(&self) -> String {
        format!("the data of the former cluster {}", self.cluster)
    }

    fn member(&self) -> Option<&str> {
        self.member.as_deref()
    }

    fn check(&self, etcd: &Etcd, _: u32) -> Result<(), OperationError> {
        find_former_cluster(etcd, self.cluster).map(drop)
    }

    fn origin(&self, observed: &Observed, _: ClusterId) -> Result<DataOrigin, OperationError> {
        // Each acknowledged write is in the newest log of any quorum.
        let members =
            usize::try_from(find_former_cluster(&observed.inputs.etcd, self.cluster)?.members)
                .unwrap_or(usize::MAX);
        Ok(DataOrigin::Volumes { cluster: self.cluster, needed: quorum(members) })
    }
}
