//! Counts the open watches of each member outside this Etcd, so that a person sees whether clients
//! still use a source.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use futures_util::future::join_all;
use tokio::time::timeout;

use super::contact::AtClientPort;
use super::tls::Mounted;
use crate::base::member::{ClusterId, MemberId};
use crate::base::pb::etcdserverpb::Member;

/// The time between two counts. Each count makes a member send all its metrics, and a changed
/// number may cause a write of the agent's report.
const COUNT_INTERVAL: Duration = Duration::from_secs(30);
/// The time limit for a count. It is short, since the agent's regular check waits for the count.
const COUNT_TIMEOUT: Duration = Duration::from_secs(1);

/// The last counts of watches.
#[derive(Clone, Debug)]
pub(super) struct WatchCounts {
    counted_at: Option<Instant>,
    by_member: BTreeMap<MemberId, u64>,
}

impl WatchCounts {
    pub(super) const fn new() -> Self {
        Self { counted_at: None, by_member: BTreeMap::new() }
    }

    /// Counts again if that is due. `members` are those that answer at a client URL.
    pub(super) async fn renew(
        &mut self,
        mounted: &Mounted,
        cluster: ClusterId,
        members: &[&Member],
    ) {
        if members.is_empty() {
            return self.by_member.clear();
        }
        if self.counted_at.is_some_and(|at| at.elapsed() < COUNT_INTERVAL) {
            return;
        }

        let counts = members.iter().map(|member| count(mounted, cluster, member));
        self.by_member = join_all(counts).await.into_iter().flatten().collect();
        self.counted_at = Some(Instant::now());
    }

    pub(super) fn get(&self, member: MemberId) -> Option<u64> {
        self.by_member.get(&member).copied()
    }
}

async fn count(mounted: &Mounted, cluster: ClusterId, member: &Member) -> Option<(MemberId, u64)> {
    let watches = async {
        AtClientPort::find(mounted, cluster, member, &[]).await.ok()?.endpoint.watches().await
    };
    let Ok(Some(watches)) = timeout(COUNT_TIMEOUT, watches).await else { return None };
    Some((MemberId(member.id), watches))
}
