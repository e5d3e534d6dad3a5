//! Defines the controller's record of each member's number of starts and committed index. A volume
//! that shows lower numbers was rolled back to an older state, and its member must not vote.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::base::member::format;
use crate::base::member::id::MemberId;

/// What the controller has observed of each pod's member, by pod name. The controller stores this
/// text in `<name>-config` next to the configuration. A change restarts no pod.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Starts {
    #[serde(default)]
    members: BTreeMap<String, SeenStarts>,
}

/// What was observed of one member.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct SeenStarts {
    /// Id of the member. A member that joins again has another id, whose numbers begin again.
    pub member: MemberId,
    /// How often etcd was started. 0 if the member is in the member list, but has never started.
    #[serde(default)]
    pub starts: u64,
    /// Index of a raft entry that the member is known to have committed.
    #[serde(default)]
    pub committed: u64,
}

impl Starts {
    /// Key of this text in the ConfigMap.
    pub const KEY: &'static str = "starts.json";

    /// Returns what was observed of a pod's member.
    pub(crate) fn of(&self, pod: &str) -> Option<SeenStarts> {
        self.members.get(pod).copied()
    }

    /// Returns what was observed of each pod's member.
    pub(crate) fn pods(&self) -> impl Iterator<Item = (&str, SeenStarts)> {
        self.members.iter().map(|(pod, seen)| (pod.as_str(), *seen))
    }

    /// Whether etcd was ever started for any member.
    pub(crate) fn has_any(&self) -> bool {
        self.members.values().any(|seen| seen.starts > 0)
    }

    /// Records what a pod reports. The numbers of one member never decrease.
    pub fn note(&mut self, pod: &str, mut seen: SeenStarts) {
        if let Some(before) = self.of(pod).filter(|before| before.member == seen.member) {
            seen.starts = seen.starts.max(before.starts);
            seen.committed = seen.committed.max(before.committed);
        }
        self.members.insert(pod.to_owned(), seen);
    }

    /// Reads the ConfigMap's text. The text of older releases has no format version, and is only
    /// the map of the members.
    pub fn read(text: &str) -> Result<Self, String> {
        if let Ok(members) = serde_json::from_str(text) {
            return Ok(Self { members });
        }
        format::decode(text).map_err(|error| format!("{}: {error}", Self::KEY))
    }

    /// Returns the ConfigMap's text.
    pub fn text(&self) -> String {
        format::encode(self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn note_keeps_highest_numbers_per_member() {
        let seen =
            |member, starts, committed| SeenStarts { member: MemberId(member), starts, committed };
        let mut starts = Starts::default();
        for (reported, kept) in [
            (seen(7, 3, 50), (3, 50)),
            (seen(7, 2, 60), (3, 60)),
            (seen(7, 4, 0), (4, 60)),
            (seen(8, 1, 9), (1, 9)),
        ] {
            starts.note("main-0", reported);
            assert_eq!(starts.of("main-0"), Some(seen(reported.member.0, kept.0, kept.1)));
        }

        assert_eq!(starts.of("main-1"), None);
        let text = r#"{"format":1,"members":{"main-0":{"member":"8","starts":1,"committed":9}}}"#;
        assert_eq!(starts.text(), text);
        assert_eq!(Starts::read(text), Ok(starts));
        assert!(Starts::read(r#"{"members":{"main-0":{}}}"#).unwrap_err().contains("starts.json"));
    }

    #[test]
    fn text_without_a_version_is_read() {
        let starts = Starts::read(r#"{"main-0":{"member":"8","starts":3}}"#).unwrap();
        assert_eq!(
            starts.of("main-0"),
            Some(SeenStarts { member: MemberId(8), starts: 3, committed: 0 })
        );
    }
}
