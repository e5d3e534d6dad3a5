//! The voters of another Etcd that have no data after a shared cluster was restored. An agent can't
//! see the pods of that Etcd, so the controller writes them into the members' ConfigMap.

use serde::{Deserialize, Serialize};

/// The voters in whose place further restored volumes of this Etcd start.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct EmptyVoters {
    /// The names of the other Etcd's members whose volumes have no data that may vote.
    pub(crate) names: Vec<String>,
    /// The names of all its other members.
    pub(crate) with_data: Vec<String>,
    /// The UIDs of the waiting members' PVCs. A ConfigMap from a backup names none of a later
    /// restore.
    pub(crate) claims: Vec<String>,
}

impl EmptyVoters {
    /// Key in the members' ConfigMap, which exists only while a restored volume waits.
    pub(crate) const KEY: &str = "empty-voters";

    /// Counts the empty ones among the voters in the data on a PVC. None counts if that data is
    /// from before a member joined: the voters in it could form a quorum without the newest volume.
    pub(crate) fn count(&self, claim: &str, voters: &[&str]) -> usize {
        let mut all = self.names.iter().chain(&self.with_data);
        let is_proved = self.claims.iter().any(|own| own == claim)
            && all.all(|name| voters.contains(&name.as_str()));
        if is_proved { self.names.len() } else { 0 }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn voter_counts_only_for_this_restore_and_a_complete_list() {
        let [names, with_data, claims] = ["b-1", "b-0", "1"].map(|text| vec![text.to_owned()]);
        let entry = EmptyVoters { names, with_data, claims };
        assert_eq!(entry.count("1", &["a-0", "b-0", "b-1"]), 1);
        assert_eq!(entry.count("2", &["a-0", "b-0", "b-1"]), 0);
        assert_eq!(entry.count("1", &["a-0", "b-1"]), 0);
    }
}
