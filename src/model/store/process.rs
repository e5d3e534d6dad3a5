//! The I/O of a backup process, as in `backup::ship`. [`Session`] makes its decisions.

use super::bucket::{Bucket, Content};
use super::cluster::{Cluster, Entry};
use super::product::{self, Connection, Session, Stored};
use super::step::DAY;
use crate::base::util::moment::TimelineId;

/// How often a process attaches in one round, at most.
const ATTEMPTS: usize = 3;

#[derive(Default)]
pub(super) struct Process {
    session: Session,
    /// Where the upload goes on. `None` unless the process is attached.
    end: Option<End>,
    /// The entry after which the member's WAL has a gap.
    gap_after: Option<(TimelineId, u64)>,
}

#[derive(Clone, Copy)]
struct End {
    timeline: TimelineId,
    index: u64,
    until: i64,
    /// `None` if a snapshot is due now.
    last_snapshot_at: Option<i64>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Proof {
    Same,
    Differs,
    Unknown,
}

impl Process {
    /// Returns the timeline that the process is attached to.
    pub(super) fn timeline(&self) -> Option<TimelineId> {
        self.end.map(|end| end.timeline)
    }

    /// Ends the upload, as any error does. The session remains.
    pub(super) fn detach(&mut self) {
        self.end = None;
    }

    /// Attaches if needed, uploads the WAL, lists the store, and takes a snapshot if one is due.
    pub(super) fn back_up(&mut self, cluster: &Cluster, bucket: &mut Bucket, now: i64) {
        let clock = now + cluster.clock_error;
        for _ in 0..ATTEMPTS {
            if self.end.is_none() {
                self.attach(cluster, bucket, now);
            }
            self.upload_wal(cluster, bucket, now);
            let Some(end) = self.end else { continue };

            let (notes, must_detach) = self.session.review(bucket.list(), cluster, clock);
            bucket.write_notes(notes);
            if must_detach {
                self.detach();
                continue;
            }

            let newest = bucket.list().find_snapshot_time(end.timeline);
            let is_due = newest.is_none_or(|taken| taken + DAY <= clock);
            if is_due || end.last_snapshot_at.is_none() {
                self.take_snapshot(cluster, bucket, now);
            }
            return;
        }
    }

    fn attach(&mut self, cluster: &Cluster, bucket: &mut Bucket, now: i64) {
        let stored = bucket.list().find_timelines(cluster.directory.cluster);
        let compared: Vec<_> = stored.iter().map(|it| self.compare(it, cluster, bucket)).collect();
        let connections = compared.iter().map(|(connection, end)| (end.timeline, *connection));

        let (notes, chosen) =
            self.session.attach(bucket.list(), cluster, connections.collect(), now);
        bucket.write_notes(notes);
        let Some(timeline) = chosen else { return };

        let own = compared.iter().find(|(_, end)| end.timeline == timeline);
        if let Some((Connection::Continues, end)) = own {
            self.end = Some(*end);
        } else {
            let until = now + cluster.clock_error;
            let index = cluster.last_index();
            self.end = Some(End { timeline, index, until, last_snapshot_at: None });
            self.take_snapshot(cluster, bucket, now);
        }
    }

    /// Imitates `Link::compare_timeline`.
    fn compare(&self, stored: &Stored, cluster: &Cluster, bucket: &Bucket) -> (Connection, End) {
        let timeline = stored.timeline;
        let read = |name: &String| Some(bucket.read(name)).filter(|it| it.key == cluster.key);
        let is_before_gap = |index| self.gap_after == Some((timeline, index));
        let look_up = |index, entry: Entry| match cluster.read_wal(index) {
            Some(own) if own == entry => Proof::Same,
            Some(_) => Proof::Differs,
            None => Proof::Unknown,
        };

        let mut is_behind = cluster.last_index() < stored.last_index;
        let mut by_snapshot = Proof::Unknown;
        let mut end = End { timeline, index: 0, until: 0, last_snapshot_at: None };
        if let Some(name) = &stored.description
            && let Content::Description { index, revision, entry } = bucket.read(name).content
        {
            is_behind |= cluster.revision < revision;
            if let Some(description) = read(name) {
                by_snapshot = entry.map_or(Proof::Unknown, |entry| look_up(index, entry));
                let last_snapshot_at = bucket.list().find_snapshot_time(timeline);
                end = End { timeline, index, until: description.named_time, last_snapshot_at };
            }
        }

        let mut by_wal = Proof::Unknown;
        let mut after_wal = None;
        for name in stored.parts.iter().rev() {
            let Content::Part { entries, last } = &bucket.read(name).content else { break };
            let is_last = after_wal.is_none();
            if !is_last && entries.is_empty() {
                continue;
            }
            if read(name).is_none() || (is_last && is_before_gap(*last)) {
                by_wal = Proof::Unknown;
                break;
            }

            after_wal.get_or_insert_with(|| End {
                index: *last,
                until: bucket.read(name).named_time,
                ..end
            });
            let Some(&(index, entry)) = entries.last() else {
                by_wal = by_snapshot;
                continue;
            };
            by_wal = look_up(index, entry);
            break;
        }

        let is_snapshot_last = end.index == stored.last_index && !is_before_gap(end.index);
        match (by_wal, by_snapshot) {
            _ if is_behind => (Connection::Diverges, end),
            (Proof::Differs, _) | (_, Proof::Differs) => (Connection::Diverges, end),
            (Proof::Same, _) => (Connection::Continues, after_wal.unwrap()),
            (_, Proof::Same) if is_snapshot_last => (Connection::Continues, end),
            (_, Proof::Same) => (Connection::SharesSnapshot, end),
            (_, Proof::Unknown) => (Connection::Unknown, end),
        }
    }

    /// Uploads the new entries, or a part without entries if the clock has passed the last part.
    pub(super) fn upload_wal(&mut self, cluster: &Cluster, bucket: &mut Bucket, now: i64) {
        let Some(end) = self.end else { return };
        let directory = end.timeline.directory();
        let first = end.index + 1;
        let last = cluster.last_index();
        let until = end.until.max(now + cluster.clock_error);
        if first > last && until == end.until {
            return;
        }

        let read = |index| Some((index, cluster.read_wal(index)?));
        let Some(entries) = (first..=last).map(read).collect() else {
            self.gap_after = Some((end.timeline, end.index));
            return self.detach();
        };

        // Each cluster has its own requests, so the process notices another cluster's part.
        let is_foreign = bucket.backups_in(directory).any(|(_, object)| {
            object.uploader != cluster.who
                && matches!(object.content, Content::Part { last, .. } if last > end.index)
        });
        if is_foreign {
            return self.detach();
        }

        let name = product::name_part(directory, first, last, until);
        bucket.upload(cluster, name, Content::Part { entries, last }, now, until);
        self.end = Some(End { index: last, until, ..end });
    }

    /// Takes a snapshot, and deletes what expires with it.
    pub(super) fn take_snapshot(&mut self, cluster: &Cluster, bucket: &mut Bucket, now: i64) {
        let Some(end) = &mut self.end else { return };
        let clock = now + cluster.clock_error;
        let index = cluster.last_index();
        let revision = cluster.revision;
        end.last_snapshot_at = Some(clock);

        let names = product::name_snapshot(end.timeline.directory(), index, revision, clock);
        let snapshot = Content::Snapshot { index, data: cluster.data.clone() };
        let description = Content::Description { index, revision, entry: cluster.read_wal(index) };
        for (name, content) in names.into_iter().zip([snapshot, description]) {
            bucket.upload(cluster, name, content, now, clock);
        }

        let (notes, expired) = bucket.list().expire(end.timeline, clock);
        bucket.write_notes(notes);
        bucket.delete(expired);
    }

    /// Uploads the rest, and says so.
    pub(super) fn exit(&mut self, cluster: &Cluster, bucket: &mut Bucket, now: i64) {
        self.upload_wal(cluster, bucket, now);
        if let Some(timeline) = self.timeline() {
            let note = product::name_end(timeline.directory(), now + cluster.clock_error);
            bucket.write_notes(vec![note]);
        }
    }
}
