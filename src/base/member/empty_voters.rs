//! The voters of another Etcd that have no data after a shared cluster was restored. An agent can't
//! see the pods of that Etcd, so the controller writes them into the members' ConfigMap.

use serde::{Deserialize, Serialize};

/// The voters in whose place further restored volumes of this Etcd start.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct EmptyVoters {
    /// The names of the other Etcd's members whose volumes are empty.
    pub(crate) names: Vec<String>,
    /// The UIDs of the waiting members' PVCs. A ConfigMap from a backup names none of a later
    /// restore.
    pub(crate) claims: Vec<String>,
}

impl EmptyVoters {
    /// Key in the members' ConfigMap, which exists only while a restored volume waits.
    pub(crate) const KEY: &str = "empty-voters";

    /// Counts the empty ones among the voters in the data on a PVC.
    pub(crate) fn count<'v>(&self, claim: &str, voters: impl Iterator<Item = &'v str>) -> usize {
        if !self.claims.iter().any(|own| own == claim) {
            return 0;
        }
        voters.filter(|voter| self.names.iter().any(|name| name == voter)).count()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entry_of_an_earlier_restore_counts_no_voter() {
        let entry =
            EmptyVoters { names: vec!["b-1".into(), "b-2".into()], claims: vec!["1".into()] };
        let count = |claim| entry.count(claim, ["a-0", "b-0", "b-1"].into_iter());
        assert_eq!([count("1"), count("2")], [1, 0]);
    }
}
