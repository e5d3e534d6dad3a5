//! Defines the result of comparing the members' keys, in the format of an agent's report.

use serde::{Deserialize, Serialize};

use crate::base::member::id::MemberId;

/// The page that says what to do about a difference, as a command.
pub(crate) const SEE_PAGE: &str = "See etcd-warden explain docs/migrate.md#members-differ";

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Comparison {
    /// The id of the controller's request. A learner compares without a request.
    #[serde(rename = "occasion", skip_serializing_if = "Option::is_none")]
    pub(crate) request_id: Option<String>,
    pub(crate) verdict: Verdict,
    /// The members of a group have the same hash. A member without a hash is in no group.
    pub(crate) groups: Vec<Vec<MemberId>>,
    /// For a person: the members and their revisions.
    pub(crate) message: String,
    /// Is set if the verdict holds for only a part of the data.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) scope: Option<Scope>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Scope {
    /// Only a hash that needed a person's consent has found the difference.
    #[serde(rename = "history")]
    History,
    /// No hash has covered the old revisions.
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
