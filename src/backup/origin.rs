//! What a data directory proves about its data, besides its WAL: which directory it is, and which
//! restore has made it.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::Path;
use std::time::UNIX_EPOCH;

use aws_lc_rs::digest::{SHA256, digest};
use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::data_dir::wal;
use super::index::RaftIndex;
use super::lineage::Extent;
use super::prepared::Outcome;
use crate::base::member::format::{decode, encode};
use crate::base::member::restored_data::{RestoredData, RestoredFrom};
use crate::base::member::{ClusterId, MemberId};
use crate::base::util::moment::{Moment, Target, TimelineId};

/// Where a data directory has its [`Origin`]. etcd warns of unknown files only one level higher.
const ORIGIN: &str = "member/etcd-warden-origin.json";

/// Identifies a member's data directory. Equal flags give a new cluster the ids of a former one,
/// but an empty start and `etcdutl snapshot restore` both create the WAL's directory anew.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MemberData {
    pub(crate) id: MemberId,
    /// When the WAL's directory was created, in nanoseconds. 0 if that is unknown, and then the
    /// rest proves nothing.
    pub(crate) created: u64,
    /// The digest of the Etcd's namespace and name, or 0 outside a pod. A copy of a volume differs
    /// in nothing else.
    pub(crate) etcd: u64,
}

impl MemberData {
    /// Identifies the member whose WAL is in the directory `wal`.
    pub(crate) fn read(id: MemberId, wal: &Path, etcd: u64) -> Self {
        let birth = fs::metadata(wal).and_then(|metadata| metadata.created()).unwrap_or(UNIX_EPOCH);
        let nanoseconds = birth.duration_since(UNIX_EPOCH).unwrap_or_default().as_nanos();
        let created = nanoseconds.try_into().unwrap_or_default();
        Self { id, created, etcd }
    }
}

/// Says which data a restore, recovery or revert has put into a data directory.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Origin {
    /// The new cluster.
    pub(crate) cluster: ClusterId,
    pub(crate) source: DataSource,
    /// The source's last entry that the data has.
    pub(crate) index: RaftIndex,
    /// The source, as the status names it.
    from: RestoredFrom,
    /// The source's revision at that entry.
    revision: i64,
    restored_at: Timestamp,
}

/// Where restored data comes from.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum DataSource {
    /// A timeline in a store.
    Timeline {
        directory: ClusterId,
        /// The name of the restored snapshot. Another store may have another history in a directory
        /// of that name, but not this snapshot.
        snapshot: String,
        /// How far the timeline went when the restore was planned.
        extent: Extent,
        /// See [`digest_of_moment`].
        moment: u64,
    },
    /// The data directory of a member of this cluster.
    Volume(ClusterId),
    /// Backups of etcd-druid.
    Druid,
}

impl Origin {
    /// Records where the data in a new data directory comes from. `timeline` is the backup's.
    pub(super) fn write(
        data: &Path,
        outcome: &Outcome,
        timeline: Option<TimelineId>,
    ) -> io::Result<()> {
        let ids = wal::read(data).map_err(io::Error::other)?;
        let (_, cluster) = ids.ok_or(io::ErrorKind::NotFound)?;

        let mut file = File::create_new(data.join(ORIGIN))?;
        let origin = Self::new(cluster, outcome, timeline, Timestamp::now());
        file.write_all(encode(&origin).as_bytes())?;
        file.sync_all()
    }

    fn new(
        cluster: ClusterId,
        outcome: &Outcome,
        timeline: Option<TimelineId>,
        restored_at: Timestamp,
    ) -> Self {
        // The cluster had the state at some time in a period. Only its beginning is certain.
        let until = outcome.time.from;
        let from = match (&outcome.source, timeline) {
            (DataSource::Volume(cluster), _) => RestoredFrom::Volume { cluster: *cluster },
            (_, Some(TimelineId { cluster, number })) => {
                RestoredFrom::Backup { cluster, timeline: number, until }
            }
            (_, None) => RestoredFrom::Druid { until },
        };

        Self {
            cluster,
            source: outcome.source.clone(),
            index: outcome.recovered.index,
            from,
            revision: outcome.recovered.revision,
            restored_at,
        }
    }

    /// Returns what a member reports of it.
    pub(crate) const fn to_report(&self) -> RestoredData {
        let Self { cluster, from, revision, restored_at, .. } = *self;
        RestoredData { cluster, from, revision, restored_at }
    }

    /// Returns `None` unless a restore has made this cluster's data in this data directory.
    pub(crate) fn read(data: &Path, cluster: ClusterId) -> Option<Self> {
        let origin: Self = decode(&fs::read_to_string(data.join(ORIGIN)).ok()?).ok()?;
        (origin.cluster == cluster).then_some(origin)
    }
}

/// Returns the first eight bytes of a text's SHA-256, for an object's name.
pub(crate) fn digest_of(text: &str) -> u64 {
    digest(&SHA256, text.as_bytes()).as_ref().first_chunk().copied().map_or(0, u64::from_be_bytes)
}

/// Returns the digest of a moment that a person has named, or 0 for the default.
pub(crate) fn digest_of_moment(moment: Moment) -> u64 {
    if moment.target == Target::Latest && moment.cluster.is_none() {
        return 0;
    }
    // The parent says which cluster was meant, however it was written.
    digest_of(&Moment { cluster: None, ..moment }.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::backup::replay::Recovered;
    use crate::backup::runs::Period;
    use crate::backup::testing::at_second;

    #[test]
    fn origin_keeps_its_json_and_counts_for_one_cluster() {
        let text = concat!(
            r#"{"format":1,"cluster":"9","source":{"timeline":{"directory":"7","snapshot":"s","#,
            r#""extent":{"index":90,"time":"1970-01-01T00:00:05Z"},"moment":0}},"index":11,"#,
            r#""from":{"backup":{"cluster":"7","timeline":1,"until":"1970-01-01T00:00:04Z"}},"#,
            r#""revision":8,"restoredAt":"1970-01-01T00:01:00Z"}"#
        );
        let data = tempfile::tempdir().unwrap();
        fs::create_dir(data.path().join("member")).unwrap();
        fs::write(data.path().join(ORIGIN), text).unwrap();

        let origin = Origin::read(data.path(), ClusterId(9)).unwrap();
        let expected = Extent { index: RaftIndex(90), time: at_second(5) };
        assert!(matches!(origin.source, DataSource::Timeline { extent, .. } if extent == expected));
        assert_eq!(encode(&origin), text);
        assert_eq!(Origin::read(data.path(), ClusterId(8)), None);
    }

    #[test]
    fn report_names_the_timeline_and_the_certain_time() {
        let timeline = TimelineId { cluster: ClusterId(7), number: 2 };
        let in_store = DataSource::Timeline {
            directory: timeline.directory(),
            snapshot: String::new(),
            extent: Extent { index: RaftIndex(90), time: at_second(50) },
            moment: 0,
        };

        let cluster = timeline.cluster;
        let until = at_second(4);
        for (source, timeline, from) in [
            (in_store, Some(timeline), RestoredFrom::Backup { cluster, timeline: 2, until }),
            (DataSource::Druid, None, RestoredFrom::Druid { until }),
            (DataSource::Volume(cluster), None, RestoredFrom::Volume { cluster }),
        ] {
            let outcome = Outcome {
                recovered: Recovered { database: "db".into(), index: RaftIndex(11), revision: 8 },
                time: Period { from: until, until: Timestamp::MAX },
                skipped: Vec::new(),
                highest_revision: 70,
                lacks_v2: false,
                source,
            };
            let report = Origin::new(ClusterId(9), &outcome, timeline, at_second(60)).to_report();
            assert_eq!((report.from, report.revision), (from, 8));
        }
    }
}
