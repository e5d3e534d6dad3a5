//! Drops the history of the cluster's keys.

use std::num::NonZeroU64;
use std::time::Duration;

use super::TaskOutcome;
use crate::etcd_client::{Endpoint, Kind};

const COMPACTION_TIMEOUT: Duration = Duration::from_mins(15);
const LEASE_SECONDS: i64 = 2;

pub(super) async fn compact(own: Endpoint, revision: Option<NonZeroU64>) -> TaskOutcome {
    // After a linearizable read, the member has applied all that is committed.
    own.read().await?;
    let status = own.status().await?;
    let current = status.header.map_or(0, |header| header.revision);

    let revision =
        revision.map_or(current, |revision| i64::try_from(revision.get()).unwrap_or(i64::MAX));
    if revision > current {
        return Err(
            format!("the cluster is only at revision {current}: nothing was changed").into()
        );
    }

    let compacted = own.compact(revision, COMPACTION_TIMEOUT).await;
    // The other members count the freed pages as used until their next write, and so wouldn't
    // defragment in an idle cluster. A lease causes a write now and at its expiry, and changes no
    // key. A full database rejects the lease, and is always defragmented.
    let _ = own.grant_lease(LEASE_SECONDS).await;

    match compacted {
        Ok(()) => Ok(format!(
            "the history before revision {revision} is dropped; defragment to give the space back"
        )),
        Err(error) if error.is(Kind::Compacted) => {
            Ok(format!("the history before revision {revision} was dropped already"))
        }
        Err(error) => Err(error.into()),
    }
}
