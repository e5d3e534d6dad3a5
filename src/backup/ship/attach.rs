//! Decides where a backup continues. The WAL in the store is continued only with proof that this
//! WAL is the member's own.
//!
//! The last uploaded request is looked up in the member's WAL. If it is there, the timeline
//! continues. If the WAL has another request at that index, or ends earlier, a new timeline starts.
//! Without a comparison, the backup takes a snapshot. That snapshot starts a new timeline, unless
//! entries are missing before it: such a gap already keeps a restore from mixing two histories.

use std::time::Duration;

use bytes::Bytes;
use jiff::Timestamp;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use super::observer::Look;
use super::proof::{Proof, if_readable};
use super::{BETWEEN_FULLS, Link, Session, ShipError, UploadPlace};
use crate::backup::base::read_description;
use crate::backup::catalog::Catalog;
use crate::backup::data_dir::follower::FollowError;
use crate::backup::data_dir::wal::{self, WalError};
use crate::backup::history::{History, TimelineId};
use crate::backup::label::Label;
use crate::backup::object::{Full, Note, Part};
use crate::backup::plan::choose_fulls;
use crate::backup::prepared::mark_of;
use crate::backup::snapshot::now_in_seconds;
use crate::backup::timeline::Target;
use crate::base::member::{ClusterId, MemberId};
use crate::base::pb::backuppb::{Header, Mark};

/// Longest time in which another member is expected to upload.
const OTHER_UPLOAD_WAIT_MAX: Duration = Duration::from_secs(30);

/// Where the upload starts.
#[derive(Clone, Debug)]
pub(super) struct UploadStart {
    pub(super) place: UploadPlace,
    pub(super) header: Header,
    /// The last part in the store, or a part without entries that stands for a snapshot.
    pub(super) last: Part,
    /// The last mark before what is uploaded.
    pub(super) mark: Mark,
    /// When the newest snapshot was taken that the WAL follows. `None` if a snapshot is due now.
    pub(super) taken: Option<Timestamp>,
    /// Whether this member uploads first.
    pub(super) is_working: bool,
}

/// What is known about the store and the member.
#[derive(Clone, Copy, Debug)]
struct AttachFacts {
    /// The last entry that the timeline has.
    stored: u64,
    /// Whether the timeline's WAL is the member's, and whether that proof rests on more than equal
    /// indices.
    by_wal: (Proof, bool),
    /// Whether the timeline's newest snapshot is the member's, and whether no WAL follows that
    /// snapshot.
    by_snapshot: (Proof, bool),
    /// The last entry of the cluster, if the member has a quorum.
    confirmed: Option<u64>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum AttachStep {
    ContinueWal,
    ContinueSnapshot,
    /// The cluster was rewound.
    NewTimeline,
    /// Nothing links the member to the store. A snapshot after a gap can't be mixed with the stored
    /// backups. Without a gap, the snapshot needs another timeline.
    StartOver {
        needs_timeline: bool,
    },
}

fn decide(AttachFacts { stored, by_wal, by_snapshot, confirmed }: AttachFacts) -> AttachStep {
    match (by_wal, by_snapshot) {
        ((Proof::Differs, _), _) | (_, (Proof::Differs, _)) => AttachStep::NewTimeline,
        _ if confirmed.is_some_and(|index| index < stored) => AttachStep::NewTimeline,
        ((Proof::Same, true), _) | ((Proof::Same, _), (Proof::Same, _)) => AttachStep::ContinueWal,
        (_, (Proof::Same, true)) => AttachStep::ContinueSnapshot,
        _ => AttachStep::StartOver { needs_timeline: confirmed == Some(stored) },
    }
}

impl Session {
    /// Finds where to continue, and takes a snapshot if needed. Returns `None` if the backup is
    /// stopped first.
    pub(super) async fn attach(
        &mut self,
        link: &Link,
        stop: &CancellationToken,
    ) -> Result<Option<UploadStart>, ShipError> {
        let mut waits = 2;
        loop {
            let found = stop.run_until_cancelled(self.examine(link)).await.transpose()?;
            let Some((decided, start, look)) = found else { return Ok(None) };
            let current = start.place.timeline;
            let next = TimelineId { number: current.number + 1, ..current };
            let timeline = match decided {
                None => current,
                Some(AttachStep::ContinueWal | AttachStep::ContinueSnapshot) => {
                    self.timeline = Some(current);
                    return Ok(Some(start));
                }
                Some(AttachStep::NewTimeline) => {
                    look.confirmed()?;
                    tracing::warn!(cluster = %next, "the cluster was rewound, so its backup starts a new timeline");
                    next
                }
                Some(AttachStep::StartOver { needs_timeline }) => {
                    let found = look.confirmed()?;
                    // A member that has just joined can continue once another member has uploaded a
                    // little more.
                    if waits > 0 {
                        waits -= 1;
                        let period = link.backup.period.unwrap_or_default();
                        stop.run_until_cancelled(sleep(period.min(OTHER_UPLOAD_WAIT_MAX))).await;
                        continue;
                    }

                    // Another snapshot would end in the same way, and load the member again and
                    // again.
                    if self.started_over.is_some_and(|at| at.elapsed() < BETWEEN_FULLS) {
                        return Err(FollowError::Gap { next: start.last.last + 1, found }.into());
                    }

                    tracing::warn!(
                        "the WAL in the store can't be continued, so a full snapshot is due"
                    );
                    if needs_timeline { next } else { current }
                }
            };

            if timeline != current {
                link.label(timeline, Label::Began(now_in_seconds())).await?;
            }

            let place = UploadPlace { timeline, ..start.place };
            let full = link.take_full(place, stop).await?;
            if matches!(decided, Some(AttachStep::StartOver { .. })) {
                self.started_over = Some(Instant::now());
            }

            self.timeline = Some(timeline);
            self.store_failed = false;
            return Ok(Some(UploadStart { place, is_working: true, ..start.after(&full) }));
        }
    }

    /// Compares the store with the member. There is no step if the timeline has no backup yet.
    async fn examine(
        &mut self,
        link: &Link,
    ) -> Result<(Option<AttachStep>, UploadStart, Look), ShipError> {
        let header = link.check_member(&link.observer.fresh().await)?;
        link.mark_wal().await?;
        let cluster = ClusterId(header.cluster);
        if let Some(former) = self.timeline.filter(|former| former.cluster != cluster) {
            // Another cluster answers at the endpoint. The note spares the new cluster from waiting
            // until the former cluster has been silent for long.
            link.note_end(former).await?;
            self.timeline = None;
        }

        let catalog = Catalog::read(link.store()).await?;
        // The member is asked after the listing, so that a member with a quorum has applied every
        // listed entry.
        let look = link.observer.fresh().await;
        if link.check_member(&look)? != header {
            return Err(FollowError::Replaced(look.applied()).into());
        }

        let timeline = catalog.current(cluster);
        let history = catalog.find(timeline.directory());
        link.report(&catalog, timeline.directory());
        link.claim_prefix(&catalog, timeline, look.applied()).await?;

        let is_working = link.backup.state.borrow().is_working;
        let place = UploadPlace { timeline, era: look.era };
        let last = Part { first: 1, last: 0, until: Timestamp::UNIX_EPOCH };
        let mut start =
            UploadStart { place, header, last, mark: Mark::default(), taken: None, is_working };

        let Some((history, (_, stored))) =
            history.and_then(|history| Some((history, history.indices()?)))
        else {
            return Ok((None, start, look));
        };

        if history.id != timeline {
            link.label(timeline, Label::TimelineOf(cluster)).await?;
        }

        let step = self.prove(link, history, (stored, &look), &mut start).await?;
        Ok((Some(step), start, look))
    }

    /// Decides how a timeline with backups continues, and moves `start` to the timeline's end.
    async fn prove(
        &self,
        link: &Link,
        history: &History,
        (stored, look): (u64, &Look),
        start: &mut UploadStart,
    ) -> Result<AttachStep, ShipError> {
        let directory = history.directory();
        let confirmed = look.confirmed().ok();
        let newest = history.timeline.fulls.last();
        let described = match newest {
            Some(full) => if_readable(read_description(link.store(), directory, full).await)?,
            None => None,
        };

        let is_whole = described.is_some() && choose_fulls(history, Target::Latest).is_ok();
        let taken = if is_whole { newest.map(|full| full.taken) } else { None };
        if link.backup.period.is_none() {
            start.taken = taken;
            let is_behind = newest.is_some_and(|full| look.header().revision < full.revision);
            let is_rewound = confirmed.is_some_and(|index| index < stored || is_behind);
            return Ok(if is_rewound {
                AttachStep::NewTimeline
            } else {
                AttachStep::ContinueSnapshot
            });
        }

        let mut parts = history.timeline.parts.clone();
        parts.sort_by_key(|part| (part.last, part.until));
        let continues = |index| self.gap_after != Some((start.place.timeline, index));
        let last = parts.last().copied().filter(|last| continues(last.last));
        let tail = match last {
            Some(_) => link.read_tail(directory, &parts).await?,
            None => None,
        };

        let by_wal = match &tail {
            Some(tail) => (link.compare(&tail.entries, look.applied()).await?, tail.has_request),
            None => (Proof::Unknown, false),
        };
        let is_last = newest.is_some_and(|full| full.at_least == stored && continues(stored));
        let by_snapshot = match described.and_then(|described| described.entry) {
            Some(entry) => (link.compare(&[entry], look.applied()).await?, is_last),
            None => (Proof::Unknown, is_last),
        };

        let step = decide(AttachFacts { stored, by_wal, by_snapshot, confirmed });
        match (step, last, tail, newest) {
            (AttachStep::ContinueWal, Some(last), Some(tail), _) => {
                let unknown = Mark {
                    time: last.until.as_millisecond(),
                    index: last.first.saturating_sub(1),
                    revision: 0,
                };
                start.last = last;
                start.mark = tail.mark.unwrap_or(unknown);
                start.is_working |= tail.member == start.header.member && link.may_be_alone().await;
            }
            (AttachStep::ContinueSnapshot, _, _, Some(full)) => *start = start.clone().after(full),
            _ => start.last.last = stored,
        }

        start.taken = taken;
        Ok(step)
    }
}

impl UploadStart {
    /// Starts with the entry after a snapshot.
    fn after(self, full: &Full) -> Self {
        let last = Part { first: full.at_least, last: full.at_least, until: full.taken };
        Self { last, mark: mark_of(full), taken: Some(full.taken), ..self }
    }
}

impl Link {
    /// Checks that endpoint and WAL belong to one member. Returns the header for that member's
    /// parts.
    fn check_member(&self, look: &Look) -> Result<Header, ShipError> {
        let etcd = look.status.as_ref().map_err(Clone::clone)?.version.clone();
        let answer = look.header();
        if self.backup.period.is_some() {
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

    /// Whether no other member can have been backed up meanwhile. Another member's backup has marks
    /// that this process lacks.
    async fn may_be_alone(&self) -> bool {
        let is_in_pod = self.backup.ends_with_member;
        !is_in_pod
            || self.backup.endpoint.list(None).await.is_ok_and(|list| list.members.len() == 1)
    }

    /// Notes that this process no longer backs up a timeline.
    pub(super) async fn note_end(&self, timeline: TimelineId) -> Result<(), ShipError> {
        let note = Note::Ended(now_in_seconds());
        Ok(self.store().create(&note.name(timeline.directory()), Bytes::new()).await?)
    }

    pub(super) async fn label(&self, timeline: TimelineId, label: Label) -> Result<(), ShipError> {
        Ok(self.store().create(&label.name(timeline.directory()), Bytes::new()).await?)
    }
}

#[cfg(test)]
mod tests {
    use super::Proof::{Differs, Same, Unknown};
    use super::*;

    #[test]
    fn store_is_continued_only_with_proof() {
        let start_over = |needs_timeline| AttachStep::StartOver { needs_timeline };
        for (by_wal, by_snapshot, confirmed, expected) in [
            ((Same, true), (Unknown, false), Some(120), AttachStep::ContinueWal),
            ((Same, true), (Unknown, false), None, AttachStep::ContinueWal),
            ((Same, false), (Same, false), Some(100), AttachStep::ContinueWal),
            ((Unknown, false), (Same, true), Some(100), AttachStep::ContinueSnapshot),
            ((Differs, true), (Same, false), Some(120), AttachStep::NewTimeline),
            ((Same, true), (Differs, true), Some(120), AttachStep::NewTimeline),
            ((Unknown, true), (Same, false), Some(99), AttachStep::NewTimeline),
            ((Same, false), (Unknown, false), Some(120), start_over(false)),
            ((Unknown, true), (Same, false), Some(120), start_over(false)),
            ((Unknown, false), (Unknown, true), Some(100), start_over(true)),
        ] {
            let facts = AttachFacts { stored: 100, by_wal, by_snapshot, confirmed };
            assert_eq!(decide(facts), expected, "{facts:?}");
        }
    }
}
