//! Checks whether a WAL still has requests of the v2 API. etcd 3.5 wrote such a request whenever a
//! member started. 3.6 reads these requests, and 3.7 exits at the first (tried with 3.7.3). etcd
//! skips the requests that are older than the newest snapshot in the WAL, so a request no longer
//! matters some `snapshotCount` writes later.

use std::io::BufReader;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use prost::Message;

use crate::agent::volume::Volume;
use crate::backup::data_dir::wal;
use crate::backup::data_dir::wal::{ENTRY, ENTRY_MAX, SNAPSHOT, WalError};
use crate::base::pb::walpb::{Entry, Snapshot, V2Request};
use crate::etcd::{Minor, Release};

/// Time after which a WAL with v2 requests is read again. A new snapshot file also causes a read,
/// but that read may come too early: etcd notes the snapshot in the WAL only a moment later.
const INTERVAL_WITH_V2: Duration = Duration::from_mins(5);
/// Time after which a WAL without v2 requests is read again, since another member may still run
/// 3.5.
const INTERVAL_WITHOUT_V2: Duration = Duration::from_hours(1);

/// Whether the WAL in a data directory has a request of the v2 API after the newest snapshot.
pub(crate) fn holds_v2(data: &Path) -> Result<bool, WalError> {
    // The highest indices of a snapshot and of a v2 request.
    let mut last_snapshot = 0;
    let mut last_request = 0;
    for file in wal::files(data)?.unwrap_or_default() {
        let mut reader = BufReader::new(wal::open(&file)?);
        // A file ends in zeros, or in a record that is being written.
        while let Ok(record) = wal::record(&mut reader, ENTRY_MAX) {
            let data = record.data.as_slice();
            if record.r#type == SNAPSHOT
                && let Ok(snapshot) = Snapshot::decode(data)
            {
                last_snapshot = snapshot.index.max(last_snapshot);
            }

            if record.r#type == ENTRY
                && let Ok(entry) = Entry::decode(data)
                && is_v2(&entry)
            {
                last_request = entry.index.max(last_request);
            }
        }
    }

    Ok(last_request > last_snapshot)
}

fn is_v2(entry: &Entry) -> bool {
    const NORMAL: i64 = 0;
    const METHODS: [&str; 5] = ["DELETE", "POST", "PUT", "QGET", "SYNC"];
    let request = V2Request::decode(entry.data.as_slice());
    entry.r#type == NORMAL
        && request.is_ok_and(|request| METHODS.contains(&request.method.as_str()))
}

/// Remembers whether the WAL of a running etcd has v2 requests. The WAL has hundreds of megabytes,
/// and so is read rarely.
#[derive(Debug, Default)]
pub(crate) struct V2RequestCache {
    last: Option<WalScan>,
}

#[derive(Debug)]
struct WalScan {
    at: Instant,
    snapshot: Option<PathBuf>,
    holds: bool,
}

impl V2RequestCache {
    /// Returns whether the WAL has v2 requests, or `None` before the first read.
    pub(crate) fn holds(&self) -> Option<bool> {
        self.last.as_ref().map(|seen| seen.holds)
    }

    /// Reads the WAL if the answer may have changed. Does so only while etcd 3.6 runs, the one
    /// minor from which an upgrade leads to 3.7.
    pub(crate) async fn observe(&mut self, etcd: Release, volume: &Volume) {
        if etcd.minor.next() != Minor::WITHOUT_V2 {
            return;
        }

        let now = Instant::now();
        let data = volume.data();
        let snapshot = volume.newest_snapshot();
        if !self.is_due(now, snapshot.as_deref()) {
            return;
        }

        let read = tokio::task::spawn_blocking(move || holds_v2(&data)).await;
        match read {
            Ok(Ok(holds)) => self.last = Some(WalScan { at: now, snapshot, holds }),
            Ok(Err(error)) => {
                tracing::warn!(%error, "can't tell whether etcd 3.7 could read the log");
            }
            Err(error) => tracing::warn!(%error, "can't tell whether etcd 3.7 could read the log"),
        }
    }

    fn is_due(&self, now: Instant, snapshot: Option<&Path>) -> bool {
        self.last.as_ref().is_none_or(|seen| {
            let interval = if seen.holds { INTERVAL_WITH_V2 } else { INTERVAL_WITHOUT_V2 };
            let has_new_snapshot = seen.snapshot.as_deref() != snapshot;
            (seen.holds && has_new_snapshot) || now.duration_since(seen.at) >= interval
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::backup::data_dir::wal::framed;
    use crate::base::pb::walpb::Record;

    fn entry(index: u64, data: Vec<u8>) -> Record {
        let entry = Entry { r#type: 0, term: 2, index, data };
        Record { r#type: ENTRY, crc: 0, data: entry.encode_to_vec() }
    }

    fn published(index: u64) -> Record {
        let path = "/0/members/8e9e05c52164694d/attributes".to_owned();
        entry(index, V2Request { method: "PUT".to_owned(), path }.encode_to_vec())
    }

    /// Creates a put of the v3 API: field 4 has the request, and field 100 the header.
    fn put(index: u64) -> Record {
        entry(
            index,
            vec![0x22, 0x06, 0x0a, 0x01, b'k', 0x12, 0x01, b'v', 0xa2, 0x06, 0x02, 0x08, 0x07],
        )
    }

    fn snapshot(index: u64) -> Record {
        Record { r#type: SNAPSHOT, crc: 0, data: Snapshot { index, term: 2 }.encode_to_vec() }
    }

    fn holds(files: &[&[Record]]) -> bool {
        let directory = tempfile::tempdir().unwrap();
        let log = directory.path().join("member/wal");
        std::fs::create_dir_all(&log).unwrap();
        for (sequence, records) in files.iter().enumerate() {
            let mut bytes: Vec<u8> = records.iter().flat_map(framed).collect();
            bytes.extend([0; 64]);
            std::fs::write(log.join(format!("{sequence:016x}-{:016x}.wal", sequence * 9)), bytes)
                .unwrap();
        }

        holds_v2(directory.path()).unwrap()
    }

    #[test]
    fn only_requests_after_the_newest_snapshot_count() {
        let first = [snapshot(0), published(4), put(5)];
        assert!(holds(&[&first]));
        assert!(holds(&[&first, &[put(6)]]));
        assert!(holds(&[&first, &[snapshot(3)]]));
        assert!(!holds(&[&first, &[put(6), snapshot(4)]]));
        assert!(!holds(&[&first, &[snapshot(5), put(6)]]));
        assert!(holds(&[&first, &[snapshot(5), put(6), published(7)]]));
    }

    #[test]
    fn entries_of_3_6_are_no_v2_requests() {
        let change =
            Entry { r#type: 1, term: 2, index: 3, data: V2Request::default().encode_to_vec() };
        let change = Record { r#type: ENTRY, crc: 0, data: change.encode_to_vec() };
        assert!(!holds(&[&[snapshot(0), put(1), entry(2, Vec::new()), change]]));
        assert!(!holds(&[]));
    }

    #[test]
    fn log_with_v2_requests_is_read_more_often() {
        let (now, old) = (Instant::now(), Path::new("1.snap"));
        let seen = |holds| V2RequestCache {
            last: Some(WalScan { at: now, snapshot: Some(old.to_owned()), holds }),
        };
        assert!(V2RequestCache::default().is_due(now, None));
        assert!(!seen(true).is_due(now, Some(old)));
        assert!(seen(true).is_due(now, Some(Path::new("2.snap"))));
        assert!(seen(true).is_due(now + INTERVAL_WITH_V2, Some(old)));
        assert!(!seen(false).is_due(now + INTERVAL_WITH_V2, Some(Path::new("2.snap"))));
        assert!(seen(false).is_due(now + INTERVAL_WITHOUT_V2, Some(old)));
    }
}
