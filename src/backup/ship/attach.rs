//! Attaches a member to its timeline: compares the store with the member, carries out the
//! [`Choice`], and returns where the upload starts.
//!
//! A member continues a timeline only on *proof* that both have one history, which is mostly that
//! the member's WAL has the timeline's last request. Every member of a cluster may run a backup.
//! The one that uploaded last is *working*, and the others are its *stand-ins*.

use std::time::Duration;

use bytes::Bytes;
use jiff::Timestamp;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use super::choice::{Choice, Connection, Previous, Uploader};
use super::newcomer::{Admission, Newcomer};
use super::observer::Observation;
use super::proof::TimelineEnd;
use super::{BETWEEN_FULLS, Session, ShipContext, ShipError, UploadPlace};
use crate::backup::catalog::Catalog;
use crate::backup::data_dir::follower::FollowError;
use crate::backup::data_dir::former_name;
use crate::backup::data_dir::wal::{self, WalError};
use crate::backup::note::{MemberData, Note};
use crate::backup::origin::{Origin, digest_of};
use crate::backup::pending::idle_period;
use crate::backup::snapshot::now_in_seconds;
use crate::backup::timeline::Timeline;
use crate::base::member::{ClusterId, MemberId};
use crate::base::pb::backuppb::Header;
use crate::base::util::moment::TimelineId;

/// Longest time in which another member is expected to upload.
const OTHER_UPLOAD_WAIT_MAX: Duration = Duration::from_secs(30);
/// How often a member without proof waits for another member to upload more of the WAL.
const WAITS_FOR_PART: u32 = 2;
/// How often it waits if only snapshots are taken. That is more often, since a stand-in begins a
/// requested snapshot only after two minutes.
const WAITS_FOR_SNAPSHOT: u32 = 8;
/// How much later than planned an upload may arrive.
const UPLOAD_DELAY_MAX: Duration = Duration::from_secs(10);

/// Where the upload starts.
#[derive(Clone, Debug)]
pub(super) struct UploadStart {
    pub(super) place: UploadPlace,
    pub(super) header: Header,
    pub(super) end: TimelineEnd,
    /// Whether this member uploads first.
    pub(super) is_working: bool,
}

/// The store's listing and the member's status, with the result of comparing them.
struct Comparison {
    catalog: Catalog,
    observation: Observation,
    header: Header,
    uploader: Uploader,
    /// The ends of the timelines in `uploader.connections`.
    ends: Vec<(TimelineId, TimelineEnd)>,
}

impl Session {
    /// Finds where to continue, and takes a snapshot if needed. Returns `None` if the backup is
    /// stopped first.
    pub(super) async fn attach(
        &mut self,
        context: &ShipContext,
        stop: &CancellationToken,
    ) -> Result<Option<UploadStart>, ShipError> {
        let chosen = stop.run_until_cancelled(self.choose(context)).await.transpose()?;
        let Some((choice, comparison)) = chosen else { return Ok(None) };
        let Comparison { catalog, observation, header, uploader, ends } = comparison;
        let timeline = choice.timeline();
        let stored = ends.into_iter().find(|(id, _)| *id == timeline).map(|(_, end)| end);

        // The end that the upload continues. `None` if it must start with a full snapshot.
        let continued = match (choice, stored) {
            (Choice::Continue(_), stored) => stored,
            (Choice::Resume(_), stored) if !context.backup.uploads_wal() => stored,
            (Choice::Resume(_), stored) => {
                // A snapshot was just taken for this reason, and the WAL couldn't be continued from
                // it either. More snapshots would only load the member.
                if self.resumed_at.is_some_and(|at| at.elapsed() < BETWEEN_FULLS) {
                    let next = stored.map_or(1, |end| end.last.last.0 + 1);
                    return Err(FollowError::Gap { next, found: observation.applied().0 }.into());
                }
                tracing::warn!(
                    "the WAL in the store can't be continued, so a full snapshot is due"
                );
                None
            }
            (Choice::Begin(_), _) => {
                self.admit(context, &uploader.find_owners(&catalog), timeline.cluster)?;
                tracing::info!(cluster = %timeline, "begins a timeline");
                None
            }
        };

        // The notes come first, so that no snapshot is ever listed without its parent.
        for note in uploader.notes(&catalog, timeline, now_in_seconds()) {
            context.write_note(timeline, note).await?;
        }

        let compared = timeline.number.max(catalog.next_timeline(timeline.cluster).number - 1);
        let place = UploadPlace {
            timeline,
            history_id: observation.history_id,
            member: uploader.member,
            compared,
        };
        drop(catalog);

        let start = if let Some(end) = continued {
            let was_working = context.backup.state.borrow().is_working;
            let is_working =
                was_working || (end.member == header.member && context.may_be_only_backup().await);
            UploadStart { place, header, end, is_working }
        } else {
            let full = context.take_full(place, stop).await?;
            if matches!(choice, Choice::Resume(_)) {
                self.resumed_at = Some(Instant::now());
            }
            self.store_failed = false;
            UploadStart { place, header, end: TimelineEnd::after(&full), is_working: true }
        };

        self.place = Some(place);
        self.newcomer = None;
        Ok(Some(start))
    }

    /// Chooses the member's timeline. A member that has just joined has no proof yet, since its WAL
    /// begins after the timeline's end. So this waits a few times for another member to extend the
    /// timeline.
    async fn choose(&mut self, context: &ShipContext) -> Result<(Choice, Comparison), ShipError> {
        let period = context.backup.period;
        let uploads_wal = context.backup.uploads_wal();
        let mut waits_left = if uploads_wal { WAITS_FOR_PART } else { WAITS_FOR_SNAPSHOT };
        loop {
            let comparison = self.compare(context).await?;
            let Comparison { catalog, observation, uploader, .. } = &comparison;
            let choice = uploader.choose(catalog);
            context.report(catalog, choice.timeline()).await;

            // The timeline whose proof is worth waiting for, if any.
            let unproved = match choice {
                Choice::Continue(_) => return Ok((choice, comparison)),
                // The key no longer decrypts the timeline, so no other member will extend it
                // either.
                Choice::Resume(_) if context.backup.state.borrow().key_error.is_some() => None,
                Choice::Resume(timeline) => uploads_wal.then_some(timeline),
                Choice::Begin(_) => {
                    let mut heads = catalog.heads(None).into_iter().map(|head| head.id);
                    heads.rfind(|id| uploader.connections.contains(&(*id, Connection::Unknown)))
                }
            };
            // Without a quorum, the member may only lag behind the timeline.
            observation.confirmed()?;
            let Some(timeline) = unproved else { return Ok((choice, comparison)) };
            if waits_left == 0 {
                return Ok((choice, comparison));
            }

            if !uploads_wal && !self.has_asked_for_proof {
                context.write_note(timeline, Note::FullWanted(now_in_seconds())).await?;
                self.has_asked_for_proof = true;
            }
            drop(comparison);
            waits_left -= 1;
            sleep(period.unwrap_or(Duration::MAX).min(OTHER_UPLOAD_WAIT_MAX)).await;
        }
    }

    /// Compares the member with each timeline that has the id of its cluster.
    async fn compare(&self, context: &ShipContext) -> Result<Comparison, ShipError> {
        let header = context.check_member(&context.observer.fresh().await)?;
        let cluster = ClusterId(header.cluster);
        let member = context.read_member(MemberId(header.member));
        context.bookmark_wal().await?;

        let catalog = Catalog::read(context.store()).await?;
        // The member is asked after the listing, so that a member with a quorum has applied every
        // listed entry.
        let observation = context.observer.fresh().await;
        if context.check_member(&observation)? != header {
            return Err(FollowError::Replaced(observation.applied().0).into());
        }

        let mut connections = Vec::new();
        let mut ends = Vec::new();
        for timeline in catalog.select(None) {
            let Some(id) = TimelineId::for_directory(cluster, timeline.directory()) else {
                continue;
            };
            let gap_after = self.gap_after.filter(|(of, _)| *of == id).map(|(_, index)| index);
            let (connection, end) =
                context.compare_timeline(timeline, &observation, gap_after).await?;
            connections.push((id, connection));
            ends.push((id, end));
        }

        let origin = Origin::read(&context.backup.data, cluster);
        let set_aside = context.find_set_aside(&catalog, member.etcd);
        // The data directory may have been replaced during the comparison.
        if context.read_member(member.id) != member {
            return Err(FollowError::Replaced(observation.applied().0).into());
        }

        let previous = self.place.map(|place| Previous {
            timeline: place.timeline,
            is_same_data: place.history_id == observation.history_id && place.member == member,
        });
        let uploader = Uploader { cluster, member, origin, set_aside, previous, connections };
        Ok(Comparison { catalog, observation, header, uploader, ends })
    }

    /// Fails while another cluster may still upload to one of the heads in `owners`.
    fn admit(
        &mut self,
        context: &ShipContext,
        owners: &[&Timeline],
        cluster: ClusterId,
    ) -> Result<(), ShipError> {
        // The other cluster's period is unknown. It is mostly the original of this copy, so assume
        // the same period. If idle, it uploads after one idle period, or a stand-in after 1.5.
        let idle = idle_period(context.backup.period.unwrap_or(OTHER_UPLOAD_WAIT_MAX));
        let silence_max = idle * 3 / 2 + UPLOAD_DELAY_MAX;

        let store = context.store().location().to_string();
        let (since, newcomer) =
            self.newcomer.get_or_insert_with(|| (Instant::now(), Newcomer::default()));
        match newcomer.admit(owners, Timestamp::now(), since.elapsed(), silence_max) {
            Admission::Granted => Ok(()),
            Admission::Waits(head) => {
                Err(ShipError::Shared { store, head, silence: silence_max.as_secs() })
            }
            Admission::Refused(head) => Err(ShipError::Owned { store, cluster, head }),
        }
    }
}

impl ShipContext {
    /// Checks that endpoint and WAL belong to one member. Returns the header for that member's
    /// parts.
    fn check_member(&self, observation: &Observation) -> Result<Header, ShipError> {
        let etcd = observation.status.as_ref().map_err(Clone::clone)?.version.clone();
        let answer = observation.header();
        if self.backup.uploads_wal() {
            let ids = wal::read_in(&self.backup.wal)
                .and_then(|ids| ids.ok_or_else(|| WalError::NoFile(self.backup.wal.clone())));
            let (member, _) = ids.map_err(FollowError::from)?;
            if member.0 != answer.member_id {
                return Err(ShipError::OtherMember {
                    url: self.backup.endpoint.url().to_owned(),
                    answers: MemberId(answer.member_id).to_string(),
                    data: self.backup.wal.display().to_string(),
                    holds: member.to_string(),
                });
            }
        }

        Ok(Header {
            cluster: answer.cluster_id,
            member: answer.member_id,
            etcd,
            ..Header::default()
        })
    }

    /// Identifies the member's present data directory.
    pub(super) fn read_member(&self, id: MemberId) -> MemberData {
        let etcd = self.backup.etcd.as_ref();
        let etcd = etcd.map_or(0, |etcd| digest_of(&format!("{}/{}", etcd.namespace, etcd.name)));
        MemberData::read(id, &self.backup.wal, etcd)
    }

    /// Identifies the former data directories that the agent has renamed and kept on this volume,
    /// for the clusters that the store has. `etcd` is the digest of the Etcd's namespace and name.
    fn find_set_aside(&self, catalog: &Catalog, etcd: u64) -> Vec<MemberData> {
        let data = &self.backup.data;
        let mut clusters: Vec<_> = catalog.timelines.iter().map(|it| it.id.cluster).collect();
        clusters.sort_unstable();
        clusters.dedup();

        let read = |cluster| {
            let former = data.with_file_name(former_name(cluster)).join(data.file_name()?);
            let (id, _) = wal::read(&former).ok()??;
            Some(MemberData::read(id, &wal::directory(&former), etcd))
        };
        clusters.into_iter().filter_map(read).collect()
    }

    /// Whether this process may be the cluster's only backup: it runs outside a pod, or the cluster
    /// has one member. Otherwise another member should upload first, since its process knows when
    /// entries were applied while this process didn't run.
    async fn may_be_only_backup(&self) -> bool {
        let is_in_pod = self.backup.ends_with_member;
        !is_in_pod
            || self.backup.endpoint.list(None).await.is_ok_and(|list| list.members.len() == 1)
    }

    pub(super) async fn write_note(&self, id: TimelineId, note: Note) -> Result<(), ShipError> {
        Ok(self.store().create(&note.name(id.directory()), Bytes::new()).await?)
    }
}
