//! Defines the result of comparing the members' keys, in the format of an agent's report.

use serde::{Deserialize, Serialize};

use crate::base::member::id::MemberId;

/// The end of a message about a difference: the command that shows what to do.
pub(crate) const SEE_PAGE: &str = "See etcd-warden explain docs/migrate.md#members-differ";

/// The result of one comparison.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Comparison {
    /// The id of the controller's request. `None` if a learner compares before its promotion.
    #[serde(rename = "occasion", skip_serializing_if = "Option::is_none")]
    pub(crate) request_id: Option<String>,
    pub(crate) verdict: Verdict,
    /// The members, grouped by equal hash. A member without a hash is in no group.
    pub(crate) groups: Vec<Vec<MemberId>>,
    /// For a person: the members and their revisions.
    pub(crate) message: String,
    /// The part of the data that the verdict is about. `None` if it is about all data.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) scope: Option<Scope>,
}

/// A part of the data. The present keys are compared by reading them. Old revisions are covered
/// only by etcd's hash, which pauses a member with a large database, and then needs a person's
/// consent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Scope {
    /// Only etcd's hash of a large database has found the difference, so it may be in old revisions
    /// alone.
    #[serde(rename = "history")]
    History,
    /// Only the present keys were compared.
    #[serde(rename = "presentKeys", other)]
    PresentKeys,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Verdict {
    #[serde(rename = "equal")]
    Equal,
    #[serde(rename = "different")]
    Different,
    /// A member's keys can't be read or hashed without harm, and no difference was found among the
    /// others.
    #[serde(rename = "noHash")]
    NoHash,
    /// A member lagged or didn't answer, or a compaction came in between. The next attempt may
    /// decide.
    #[default]
    #[serde(rename = "undecided", other)]
    Undecided,
}

impl Comparison {
    pub(crate) fn undecided(message: String) -> Self {
        Self { message, ..Self::default() }
    }

    /// Returns the group that has all these members.
    pub(crate) fn group_of(&self, members: &[MemberId]) -> Option<&Vec<MemberId>> {
        self.groups.iter().find(|group| members.iter().all(|member| group.contains(member)))
    }
}
