//! What a data directory proves about its data, apart from its WAL: which directory it is, and
//! which restore has made it.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::Path;
use std::time::UNIX_EPOCH;

use aws_lc_rs::digest::{SHA256, digest};
use serde::{Deserialize, Serialize};

use super::index::RaftIndex;
use super::note::{Extent, MemberData};
use crate::base::member::format::{decode, encode};
use crate::base::member::restored_data::RestoredData;
use crate::base::member::{ClusterId, MemberId};
use crate::base::text::hash_prefix;
use crate::base::util::moment::{Moment, Target};

/// Where a data directory has its [`Origin`]. The file is below `member`, since etcd warns of
/// unknown files at the top of the data directory.
const ORIGIN: &str = "member/etcd-warden-origin.json";

impl MemberData {
    /// Identifies the data directory whose WAL is in the directory `wal`. `etcd` is the digest of
    /// the Etcd's namespace and name, or 0 outside a pod.
    pub(crate) fn read(id: MemberId, wal: &Path, etcd: u64) -> Self {
        let birth = fs::metadata(wal).and_then(|metadata| metadata.created()).unwrap_or(UNIX_EPOCH);
        let nanoseconds = birth.duration_since(UNIX_EPOCH).unwrap_or_default().as_nanos();
        let created = nanoseconds.try_into().unwrap_or_default();
        Self { id, created, etcd }
    }
}

/// Says which data a restore, recovery or revert has put into a data directory.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Origin {
    pub(crate) data: RestoredData,
    /// The last entry of the former cluster's WAL that the data contains.
    pub(crate) index: RaftIndex,
    /// `None` if the data comes from a volume or from etcd-druid's backups, and not from a
    /// timeline.
    pub(crate) plan: Option<RestorePlan>,
}

/// What a restore knew of its timeline.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RestorePlan {
    /// The name of the restored snapshot. It proves that a store has this very timeline: another
    /// store may have an unrelated timeline with the same id.
    pub(crate) snapshot: String,
    /// How far the timeline went at the restore.
    pub(crate) extent: Extent,
    /// See [`digest_of_moment`].
    pub(crate) moment: u64,
}

impl Origin {
    pub(super) fn write(&self, data: &Path) -> io::Result<()> {
        let mut file = File::create_new(data.join(ORIGIN))?;
        file.write_all(encode(self).as_bytes())?;
        file.sync_all()
    }

    /// Returns `None` unless a restore has made this cluster's data in this data directory.
    pub(crate) fn read(data: &Path, cluster: ClusterId) -> Option<Self> {
        let origin: Self = decode(&fs::read_to_string(data.join(ORIGIN)).ok()?).ok()?;
        (origin.data.cluster == cluster).then_some(origin)
    }
}

/// Returns the first eight bytes of a text's SHA-256, for an object's name.
pub(crate) fn digest_of(text: &str) -> u64 {
    hash_prefix(&digest(&SHA256, text.as_bytes()))
}

/// Returns the digest of a moment that a person has named, or 0 for the default.
pub(crate) fn digest_of_moment(moment: Moment) -> u64 {
    if moment.target == Target::Latest && moment.cluster.is_none() {
        return 0;
    }
    // The cluster is left out, since several ids can select one timeline. The digest is always
    // stored together with the restored timeline.
    digest_of(&Moment { cluster: None, ..moment }.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::backup::testing::at_second;

    #[test]
    fn origin_keeps_its_json_and_counts_for_one_cluster() {
        let text = concat!(
            r#"{"format":1,"data":{"cluster":"9","from":{"volume":{"cluster":"7"}},"revision":8,"#,
            r#""restoredAt":"1970-01-01T00:01:00Z"},"index":11,"plan":{"snapshot":"s","#,
            r#""extent":{"index":90,"time":"1970-01-01T00:00:05Z"},"moment":0}}"#
        );
        let data = tempfile::tempdir().unwrap();
        fs::create_dir(data.path().join("member")).unwrap();
        fs::write(data.path().join(ORIGIN), text).unwrap();

        let origin = Origin::read(data.path(), ClusterId(9)).unwrap();
        let expected = Extent { index: RaftIndex(90), time: at_second(5) };
        assert_eq!(origin.plan.as_ref().map(|plan| plan.extent), Some(expected));
        assert_eq!(encode(&origin), text);
        assert_eq!(Origin::read(data.path(), ClusterId(8)), None);
    }
}
