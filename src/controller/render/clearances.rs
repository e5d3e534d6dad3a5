//! Why each source member may leave, or has left. The members' ConfigMap stores this before a
//! member is stopped or removed, since nothing shows it afterwards.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::ConfigMap;
use serde::{Deserialize, Serialize};

use crate::base::member::MemberId;
use crate::base::member::format::{decode, encode};

/// Why a source voter may leave after its removal from the spec.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Clearance {
    /// A comparison has found the member equal to the voters that stay.
    Equal,
    /// A person has named the member in the annotation.
    Named,
    /// The member is dead, and no difference is known.
    Dead,
}

/// The last clearance of a source member.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Cleared {
    /// `None` if an earlier release has cleared the member.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) id: Option<MemberId>,
    pub(crate) why: Clearance,
}

/// The last clearance of each source member, by its name in the spec.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Clearances {
    pub(crate) members: BTreeMap<String, Cleared>,
}

impl Clearances {
    /// Key in the members' ConfigMap.
    pub(super) const KEY: &str = "source-clearances";

    /// Reads the clearances from the members' ConfigMap, if it has any.
    pub(crate) fn read(config_map: &ConfigMap) -> Option<Self> {
        decode(config_map.data.as_ref()?.get(Self::KEY)?).ok()
    }

    /// Returns the entry of the ConfigMap, or `None` if no member is cleared.
    pub(super) fn text(&self) -> Option<String> {
        (!self.members.is_empty()).then(|| encode(self))
    }
}
