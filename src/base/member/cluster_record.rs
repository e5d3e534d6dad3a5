//! Records that a cluster was formed or joined, in the immutable ConfigMap `<name>-cluster`. The
//! controller replaces the ConfigMap only when a new cluster succeeds the recorded cluster, while
//! no member runs.

use crate::base::member::id::ClusterId;
use std::collections::BTreeMap;

/// The record of a cluster that an Etcd has formed or joined.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ClusterRecord {
    /// Id of the cluster.
    pub cluster: ClusterId,
}

impl ClusterRecord {
    /// Key of the cluster's id in the ConfigMap.
    pub(crate) const KEY: &'static str = "cluster-id";

    /// Returns the name of an Etcd's ConfigMap.
    pub fn name(etcd: &str) -> String {
        format!("{etcd}-cluster")
    }

    /// Returns the ConfigMap's data. Readers ignore further keys.
    pub fn data(self) -> BTreeMap<String, String> {
        BTreeMap::from([
            ("format".to_owned(), "1".to_owned()),
            (Self::KEY.to_owned(), self.cluster.to_string()),
        ])
    }

    /// Reads the record from a ConfigMap's data. An unreadable record is an error: such a record
    /// proves that a cluster was formed, but not which cluster.
    pub fn read(data: Option<&BTreeMap<String, String>>) -> Result<Self, String> {
        let text = data
            .and_then(|data| data.get(Self::KEY))
            .ok_or_else(|| format!("has no {}", Self::KEY))?;
        let cluster = text.parse().map_err(|error| format!("{}: {error}", Self::KEY))?;
        Ok(Self { cluster })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn read_returns_written_record_and_rejects_broken_data() {
        let formed = ClusterRecord { cluster: ClusterId(0xab) };
        assert_eq!(ClusterRecord::read(Some(&formed.data())), Ok(formed));
        assert!(ClusterRecord::read(None).is_err());
        assert!(
            ClusterRecord::read(Some(&BTreeMap::from([(
                ClusterRecord::KEY.to_owned(),
                "x".to_owned()
            )])))
            .is_err()
        );
    }
}
