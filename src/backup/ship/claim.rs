//! Collects the facts about a prefix's owner, and records what later decisions need: when this
//! cluster began, and that it has asked the owner for a sign of life.

use std::path::Path;
use std::time::Duration;

use jiff::Timestamp;
use tokio::task::spawn_blocking;
use tokio::time::sleep;

use super::{Link, ShipError};
use crate::backup::catalog::Catalog;
use crate::backup::data_dir::follower::{FollowError, Follower};
use crate::backup::data_dir::former_name;
use crate::backup::history::{History, TimelineId};
use crate::backup::label::Label;
use crate::backup::ownership::{Claim, Claimant, WalStart};
use crate::backup::request::proposer_start;
use crate::base::member::ClusterId;
use crate::base::util::time::next_second;

/// How much of the beginning of a WAL is searched for a request, in bytes.
const SEARCHED_BYTES: usize = 64 * 1024;
/// A cluster's first request has at most this index. Only its members and elections come before.
const FIRST_REQUEST_MAX: u64 = 32;
/// An owner looks for questions at least every 30 s.
const ANSWER_WAIT: Duration = Duration::from_secs(45);

impl Link {
    /// Fails unless a timeline may be backed up to the prefix.
    pub(super) async fn claim_prefix(
        &self,
        catalog: &Catalog,
        timeline: TimelineId,
        applied: u64,
    ) -> Result<(), ShipError> {
        let predecessors = self.find_predecessors(catalog);
        let claimant = Claimant { timeline, predecessors: &predecessors };
        let began = self.record_beginning(catalog, claimant, applied).await?;

        // An idle owner uploads rarely, and could be lost before its next upload.
        let mut awaited = None;
        if catalog.select(Some(timeline.cluster)).is_empty() {
            let question = Label::Asked(began);
            for other in claimant.others(catalog) {
                let may_be_alive = other.replaced().is_none() && other.last_alive() <= Some(began);
                if may_be_alive && !other.labels.contains(&question) {
                    self.label(other.id, question).await?;
                    // Without a WAL, even a long silence is normal.
                    if other.timeline.parts.is_empty() && other.timeline.ended().is_none() {
                        awaited = Some(other.id.cluster);
                    }
                }
            }
        }

        let store = self.store().location().to_string();
        let cluster = timeline.cluster;
        match claimant.claim(catalog, began, Timestamp::now()) {
            Claim::Granted if let Some(rival) = awaited => {
                tracing::info!(cluster = %rival, "waits for a sign of life of the prefix's owner");
                sleep(ANSWER_WAIT).await;
                Err(ShipError::Shared { store, cluster, rival })
            }
            Claim::Granted => Ok(()),
            Claim::Undecided(rival) => Err(ShipError::Shared { store, cluster, rival }),
            Claim::Refused(owner) => Err(ShipError::Owned { store, cluster, owner }),
        }
    }

    /// Whether the prefix's owner has turned out to be alive since this timeline began.
    pub(super) fn has_lost_prefix(&self, catalog: &Catalog, timeline: TimelineId) -> bool {
        let Some(began) = catalog.find(timeline.directory()).and_then(History::since) else {
            return false;
        };
        let claimant = Claimant { timeline, predecessors: &self.find_predecessors(catalog) };
        matches!(claimant.claim(catalog, began, Timestamp::now()), Claim::Refused(_))
    }

    /// Returns since when a timeline's cluster runs. The store keeps that time, since etcd deletes
    /// the beginning of its WAL.
    async fn record_beginning(
        &self,
        catalog: &Catalog,
        claimant: Claimant<'_>,
        applied: u64,
    ) -> Result<Timestamp, ShipError> {
        let own = catalog.find(claimant.timeline.directory());
        let known = own.and_then(History::since);
        if let (Some(since), Some(_)) = (known, own.and_then(History::began)) {
            return Ok(since);
        }

        let wal = self.backup.wal.clone();
        let now = Timestamp::now();
        let start = spawn_blocking(move || read_start(&wal, applied, now)).await?;
        let start = start.unwrap_or_else(|| WalStart { time: next_second(now), is_first: false });
        let Some(began) = claimant.find_beginning(catalog, start) else {
            return Ok(known.unwrap_or(start.time));
        };

        self.label(claimant.timeline, Label::Began(began)).await?;
        Ok(began)
    }

    /// Returns the clusters that this member's cluster has replaced in place. A copied volume also
    /// has the data that its original has set aside, although the original still runs.
    fn find_predecessors(&self, catalog: &Catalog) -> Vec<ClusterId> {
        let is_replaced = |cluster: &ClusterId| {
            let former = self.backup.data.with_file_name(former_name(*cluster));
            match &self.backup.pod {
                Some(pod) => pod.has_written(&former),
                None => former.exists(),
            }
        };
        catalog.histories.iter().map(|history| history.id.cluster).filter(is_replaced).collect()
    }
}

/// Reads from the oldest request in a WAL since when the cluster runs.
fn read_start(wal: &Path, applied: u64, now: Timestamp) -> Option<WalStart> {
    let read = |first| Follower::in_directory(wal, first).entries(applied, SEARCHED_BYTES);
    let entries = match read(1) {
        Err(FollowError::Gap { found, .. }) => read(found),
        entries => entries,
    };

    entries.ok()?.iter().find_map(|entry| {
        let time = next_second(proposer_start(entry, now)?);
        Some(WalStart { time, is_first: entry.index <= FIRST_REQUEST_MAX })
    })
}
