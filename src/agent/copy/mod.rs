//! Watches a *copy*: the transfer of the leader's database to a learner, as a Raft snapshot. The
//! leader's database grows meanwhile. Before it would fill the leader's quota, the learner
//! *withdraws*: it is removed from the cluster, and joins again later. `transfer` decides both.
//!
//! On a slow link, etcd may send one snapshot after another. After each snapshot, the leader
//! resends up to 1 MB of Raft entries for every linearizable read, until they first arrive. This
//! can block the link until the leader has discarded the next entries, and needs a new snapshot.

mod transfer;

use std::time::{Duration, Instant};

use tokio::sync::watch;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

use crate::agent::decide::Blocker;
use crate::agent::decide::origin::{CheckedLists, OwnCluster};
use crate::agent::etcd::observe::{Observer, Seen};
use crate::agent::volume::Volume;
use crate::base::member::stamp::QuotaBlocker;
use crate::base::member::{Identity, MemberId, WaitReason};
use crate::base::text::size;
use crate::etcd_client::Endpoint;
use transfer::{SenderState, Transfer, has_room_again};

const READING_INTERVAL: Duration = Duration::from_millis(500);
/// How long the leader's write rate is measured before a withdrawn learner may join again.
const WRITE_COUNT_DURATION: Duration = Duration::from_secs(10);

/// Watches a learner's snapshot from a separate task, since a check of an etcd that doesn't answer
/// takes seconds.
pub(crate) struct CopyWatch {
    _task: AbortOnDropHandle<()>,
    state: watch::Receiver<Option<Transfer>>,
    /// Is cancelled once the learner has to withdraw. This is not one of etcd's alarms.
    pub(crate) alarm: CancellationToken,
}

impl CopyWatch {
    /// Starts the watch. Unless `protects_quota` is set, the watch only follows the progress, and
    /// never cancels `alarm`.
    pub(crate) fn start(
        observer: Observer,
        own: OwnCluster<'static>,
        volume: Volume,
        protects_quota: bool,
    ) -> Self {
        let (publish, state) = watch::channel(None);
        let alarm = CancellationToken::new();
        let task = tokio::spawn(follow_snapshots(
            observer,
            own,
            volume,
            publish,
            protects_quota.then(|| alarm.clone()),
        ));
        Self { _task: AbortOnDropHandle::new(task), state, alarm }
    }

    /// Describes the progress of the snapshot that is being received, if there is one.
    pub(crate) fn describe(&self) -> Option<String> {
        let state = self.state.borrow();
        let transfer = state.as_ref().filter(|transfer| transfer.ended.is_none())?;
        Some(transfer.describe(Instant::now()))
    }

    /// Whether the writes since the last snapshot may still be on their way.
    pub(crate) fn awaits_backlog(&self) -> bool {
        self.state.borrow().as_ref().is_some_and(|transfer| transfer.awaits_backlog(Instant::now()))
    }

    pub(crate) fn quota_blocker(&self) -> Option<QuotaBlocker> {
        self.state.borrow().as_ref()?.quota_blocker(Instant::now())
    }
}

/// The leader, which sends the snapshots.
struct SnapshotSender {
    endpoint: Endpoint,
    quota: Option<u64>,
}

impl SnapshotSender {
    async fn find(observer: &Observer, own: OwnCluster<'_>) -> Option<Self> {
        let client = observer.find_leader(own).await?;
        Some(Self { quota: client.quota().await.map(i64::unsigned_abs), endpoint: client.endpoint })
    }

    /// Whether another lookup could find a better sender: this one doesn't answer, no longer leads,
    /// or shows no quota.
    async fn is_outdated(&self) -> bool {
        let Ok(status) = self.endpoint.status().await else { return true };
        self.quota.is_none() || status.header.is_none_or(|header| header.member_id != status.leader)
    }

    async fn read(&self) -> Option<SenderState> {
        let status = self.endpoint.status().await.ok()?;
        Some(SenderState {
            at: Instant::now(),
            bytes: status.db_size.unsigned_abs(),
            in_use: status.db_size_in_use.unsigned_abs(),
            revision: status.header?.revision.unsigned_abs(),
            quota: self.quota,
        })
    }
}

/// Publishes the progress of each snapshot that arrives. Cancels `alarm` and returns once the
/// learner has to withdraw.
async fn follow_snapshots(
    observer: Observer,
    own: OwnCluster<'static>,
    volume: Volume,
    publish: watch::Sender<Option<Transfer>>,
    alarm: Option<CancellationToken>,
) {
    // Ignore the unfinished snapshots that an earlier run of etcd has left behind.
    let leftovers = volume.partial_snapshots();

    // A snapshot can saturate the link, so the leader is looked up before the first snapshot
    // begins.
    let mut sender = SnapshotSender::find(&observer, own).await;
    let mut last_idle_at = Instant::now();
    let mut earlier_snapshots = 0;
    loop {
        let Some(path) =
            volume.partial_snapshots().into_iter().find(|path| !leftovers.contains(path))
        else {
            last_idle_at = Instant::now();
            sleep(READING_INTERVAL).await;
            continue;
        };

        let age = path
            .metadata()
            .and_then(|file| file.created())
            .ok()
            .and_then(|time| time.elapsed().ok());
        let began = age.and_then(|age| Instant::now().checked_sub(age)).unwrap_or(last_idle_at);
        let mut transfer = Transfer::new(earlier_snapshots, began);
        if let Some(known) = &sender
            && known.is_outdated().await
        {
            sender = SnapshotSender::find(&observer, own).await.or(sender);
        }

        loop {
            match &sender {
                Some(sender) if let Some(reading) = sender.read().await => transfer.note(reading),
                Some(_) => {}
                None => sender = SnapshotSender::find(&observer, own).await,
            }

            // The partial file disappears when the transfer ends.
            let Ok(file) = path.metadata() else { break };
            transfer.received = file.len();
            publish.send_replace(Some(transfer.clone()));
            if let Some(alarm) = &alarm
                && transfer.quota_blocker(Instant::now()).is_some()
            {
                return alarm.cancel();
            }

            sleep(READING_INTERVAL).await;
        }

        transfer.ended = Some(Instant::now());
        publish.send_replace(Some(transfer));
        // The leader may change before the next snapshot.
        sender = None;
        earlier_snapshots += 1;
    }
}

/// Explains why a learner was withdrawn, and when the member joins again.
pub(crate) fn explain_quota_blocker(quota_blocker: QuotaBlocker) -> Blocker {
    // Advise a defragmentation only if it gains at least a quarter of the needed room.
    let fragmented =
        quota_blocker.fragmented_bytes.filter(|bytes| *bytes >= quota_blocker.needed_bytes / 4);
    let defragment = fragmented
        .map(|bytes| format!("defragment the source's members, which gains {}, ", size(bytes)));
    let message = format!(
        "its learner is withdrawn, since the leader's database would grow by {} during the copy, \
         and fill its quota. It joins again once the quota has a quarter more room than that: \
         {}raise the source's --quota-backend-bytes, or let clients write much less. If the link \
         is faster now, delete this pod",
        size(quota_blocker.needed_bytes),
        defragment.unwrap_or_default()
    );
    Blocker::new(WaitReason::Unhealthy, message)
}

/// Measures the leader's write rate after a withdrawal. Holds the first reading while a measurement
/// is in progress.
#[derive(Default)]
pub(crate) struct WriteCount(Option<SenderState>);

impl WriteCount {
    /// Continues the measurement, and returns why the learner must not join again yet. Returns
    /// `None` once a finished measurement shows that another copy fits into the leader's quota.
    pub(crate) async fn blocker(
        &mut self,
        observer: &Observer,
        seen: &CheckedLists<Seen>,
        quota_blocker: QuotaBlocker,
    ) -> Option<Blocker> {
        let Some(leader) = seen.leader() else { return Some(explain_quota_blocker(quota_blocker)) };
        // This member isn't listed any more, so the leader's id identifies the cluster.
        let cluster = OwnCluster::Member(Identity::new(leader, seen.live.cluster));
        let Some(latest) = read_with_quota(observer, cluster).await else {
            let name = seen.live.member(leader).map_or("", |member| &member.name);
            return Some(explain_unread_leader(name, leader));
        };

        let first = *self.0.get_or_insert(latest);
        if latest.at - first.at >= WRITE_COUNT_DURATION {
            self.0 = None;
            if has_room_again(quota_blocker, &first, &latest) {
                return None;
            }
        }
        Some(explain_quota_blocker(quota_blocker))
    }
}

async fn read_with_quota(observer: &Observer, own: OwnCluster<'_>) -> Option<SenderState> {
    let reading = SnapshotSender::find(observer, own).await?.read().await?;
    reading.quota.is_some().then_some(reading)
}

fn explain_unread_leader(name: &str, id: MemberId) -> Blocker {
    let message = format!(
        "its learner is withdrawn, and the quota of the leader {name} ({id}) can't be read, so \
         nothing shows whether a copy fits now: let the pods reach that member's client port, or \
         let another member lead with etcdctl move-leader"
    );
    Blocker::new(WaitReason::Unhealthy, message)
}
