//! Why each source member may leave, or has left. The members' ConfigMap stores this before a
//! member is stopped or removed, since nothing shows it afterwards.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::ConfigMap;
use serde::{Deserialize, Serialize};

use crate::base::member::MemberId;
use crate::base::member::format::{decode, encode};

/// Why a source voter may leave after its removal from the spec.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum ApprovalReason {
    /// A comparison has found the member equal to the voters that stay.
    #[serde(rename = "Equal")]
    Equal,
    /// A person has named the member in the annotation.
    #[serde(rename = "Named")]
    Named,
    /// The member is dead, and no difference is known.
    #[serde(rename = "Dead")]
    Dead,
}

/// The last approval of a source member's removal.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Approval {
    /// `None` if an earlier release has approved the removal.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) id: Option<MemberId>,
    pub(crate) why: ApprovalReason,
}

/// The last approval of each source member, by its name in the spec.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Approvals {
    pub(crate) members: BTreeMap<String, Approval>,
}

impl Approvals {
    /// Key in the members' ConfigMap.
    pub(super) const KEY: &str = "source-clearances";

    /// Reads the approvals from the members' ConfigMap, if it has any.
    pub(crate) fn read(config_map: &ConfigMap) -> Option<Self> {
        decode(config_map.data.as_ref()?.get(Self::KEY)?).ok()
    }

    /// Returns the entry of the ConfigMap, or `None` if no removal is approved.
    pub(super) fn text(&self) -> Option<String> {
        (!self.members.is_empty()).then(|| encode(self))
    }
}
