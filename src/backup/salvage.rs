//! Recovers everything that the data directory of a stopped member has, without changing the
//! directory.
//!
//! Entries count even if the member doesn't know them to be committed, since the leader may have
//! acknowledged these entries. etcd's own `--force-new-cluster` drops such entries.

use std::fs;
use std::path::{Path, PathBuf};

use jiff::Timestamp;
use prost::Message as _;

use super::base::check_space;
use super::cursor::ScratchDatabase;
use super::error::RecoveryError;
use super::index::RaftIndex;
use super::prepared::Outcome;
use super::replay::Recovered;
use super::request::is_replayed;
use super::runs::Period;
use super::tools::Tools;
use crate::backup::data_dir::consistency::LogReach;
use crate::backup::data_dir::{database, wal};
use crate::base::member::ClusterId;
use crate::base::member::restored_data::RestoredFrom;
use crate::base::pb::etcdserverpb::{AlarmMember, AlarmType};

/// Why a data directory can't be recovered.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SalvageError {
    #[error(transparent)]
    Replay(#[from] RecoveryError),
    #[error("its log is damaged after entry {read}, and goes on to entry {last}")]
    Damaged { read: u64, last: u64 },
    #[error("the alarm CORRUPT was raised about its data")]
    Corrupt,
}

/// Recovers the data directory `data` in `scratch`, an empty directory.
pub(crate) async fn salvage(
    data: &Path,
    tools: &Tools,
    scratch: &Path,
) -> Result<Outcome, SalvageError> {
    let file = copy_to_scratch(data.join("member/snap/db"), scratch).await?;
    let ids = wal::read(data).map_err(RecoveryError::from)?;
    let own = ids.map(|(member, _)| member.0);
    let alarms = database::alarms(&file).map_err(RecoveryError::from)?;
    let mut alarms = alarms.iter().filter_map(|alarm| AlarmMember::decode(alarm.as_slice()).ok());

    // The alarm counts if it names this member, or member 0: etcd then can't tell which member
    // differs.
    if alarms.any(|alarm| {
        alarm.alarm() == AlarmType::Corrupt && [own, Some(0)].contains(&Some(alarm.member_id))
    }) {
        return Err(SalvageError::Corrupt);
    }

    let applied = database::position(&file).map_err(RecoveryError::from)?.index;
    let reach = LogReach::read(&wal::directory(data), applied).map_err(RecoveryError::from)?;
    let last_readable = reach.end();

    // The WAL is damaged if it has entries beyond those that can be replayed. A torn last record
    // doesn't count, since that record was never acknowledged.
    if last_readable < reach.highest {
        return Err(SalvageError::Damaged { read: last_readable, last: reach.highest });
    }

    let (database, revision) =
        replay(ScratchDatabase::new(tools, scratch, file), &reach, &mut |_| ()).await?;
    let recovered = Recovered { database, index: RaftIndex(last_readable), revision };
    let now = Timestamp::now();
    Ok(Outcome {
        recovered,
        time: Period { from: now, until: now },
        skipped: Vec::new(),
        highest_revision: revision,
        lacks_v2: false,
        from: RestoredFrom::Volume { cluster: ids.map_or(ClusterId(0), |(_, cluster)| cluster) },
        plan: None,
    })
}

/// Has etcd apply the entries that a database lacks, and calls `applied` with each index. Returns
/// the file and its revision.
pub(super) async fn replay(
    mut database: ScratchDatabase<'_>,
    reach: &LogReach,
    applied: &mut (dyn FnMut(u64) + Send),
) -> Result<(PathBuf, i64), RecoveryError> {
    for entry in reach.later_entries() {
        let entry = entry?;
        if is_replayed(&entry) {
            applied(entry.index);
            database.apply(entry.data).await?;
        }
    }
    database.finish().await
}

async fn copy_to_scratch(database: PathBuf, scratch: &Path) -> Result<PathBuf, RecoveryError> {
    check_space(scratch, fs::metadata(&database).map_or(0, |file| file.len()))?;
    let path = scratch.join("db");
    tokio::task::spawn_blocking(move || match fs::copy(database, &path) {
        Ok(_) => Ok(path),
        Err(cause) => Err(RecoveryError::Write { path, cause }),
    })
    .await?
}
