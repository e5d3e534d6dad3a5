//! The voters whose data the agents have found to differ from that of a majority.

use std::collections::BTreeSet;

use super::membership::cluster_members;
use super::observed::Observed;
use super::pod::{HAS_OTHER_DATA, Pod};
use crate::base::member::{Listed, MemberId};
use crate::controller::safeguard::Safeguard;

impl Pod {
    /// Whether the agent keeps clients away from its member, because it has wrong data.
    pub(crate) fn is_outvoted(&self) -> bool {
        self.member_id().is_some_and(|id| self.found_outvoted().contains(&id))
    }

    /// An agent whose etcd doesn't run no longer compares.
    fn found_outvoted(&self) -> &[MemberId] {
        if self.is_voter() && Safeguard::NameOutvoted.is_on() {
            &self.stamp().keys.outvoted
        } else {
            &[]
        }
    }
}

impl Observed {
    /// Lists the outvoted members that are still in the cluster, also those of other owners.
    pub(crate) fn outvoted(&self) -> Vec<&Listed> {
        let found: BTreeSet<&MemberId> =
            self.inputs.pods.iter().flat_map(Pod::found_outvoted).collect();
        let members = cluster_members(self).unwrap_or_default().iter();
        members.filter(|member| found.contains(&member.id)).collect()
    }

    /// Names the outvoted members in a sentence.
    pub(crate) fn describe_outvoted(&self) -> Option<String> {
        let names: Vec<&str> = self.outvoted().iter().map(|member| member.name.as_str()).collect();
        match names.as_slice() {
            [] => None,
            [name] => Some(format!("{name} {HAS_OTHER_DATA}")),
            _ => Some(format!("each of {} {HAS_OTHER_DATA}", names.join(", "))),
        }
    }
}
