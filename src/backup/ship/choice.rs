//! Decides which timeline a member's data belongs to, and which timelines that one replaces.
//!
//! A timeline is continued only on proof. An equal cluster id doesn't prove anything: an empty
//! start, `etcdutl snapshot restore` and `--force-new-cluster` all keep the id. The proof comes
//! from the member's WAL, or from the timeline's *notes*: empty objects that record its data
//! directories, and the timelines that it replaces.

use jiff::Timestamp;

use crate::backup::catalog::Catalog;
use crate::backup::note::{Extent, MemberData, Note, Parent, Replacement};
use crate::backup::origin::{Origin, RestorePlan};
use crate::backup::timeline::Timeline;
use crate::base::member::ClusterId;
use crate::base::member::restored_data::RestoredFrom;
use crate::base::util::moment::TimelineId;

/// What the member's WAL shows about a timeline with the id of the member's cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Connection {
    /// The WAL has the timeline's last request.
    Continues,
    /// The WAL has the last request of the newest snapshot. Later ones can't be compared.
    SharesSnapshot,
    /// The WAL begins later, or the timeline can't be read.
    Unknown,
    /// The timeline has an entry that the member will never have.
    Diverges,
}

/// The timeline that the backup process has uploaded to last.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Previous {
    pub(crate) timeline: TimelineId,
    /// Whether the process has watched the same data ever since.
    pub(crate) is_same_data: bool,
}

/// What a backup process knows about its member.
#[derive(Clone, Debug)]
pub(crate) struct Uploader {
    pub(crate) cluster: ClusterId,
    pub(crate) member: MemberData,
    /// The restore that has made the member's data directory, if any.
    pub(crate) origin: Option<Origin>,
    /// The former data directories that a restore, recovery or revert has renamed and kept on the
    /// member's volume.
    pub(crate) set_aside: Vec<MemberData>,
    pub(crate) previous: Option<Previous>,
    /// One for each timeline of the cluster's id that has backups.
    pub(crate) connections: Vec<(TimelineId, Connection)>,
}

/// Where a member's backup goes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Choice {
    /// The WAL follows the timeline's end.
    Continue(TimelineId),
    /// The timeline is the member's, but needs a snapshot before the WAL can go on.
    Resume(TimelineId),
    /// No timeline is proved to be the member's.
    Begin(TimelineId),
}

impl Choice {
    pub(crate) const fn timeline(self) -> TimelineId {
        let (Self::Continue(timeline) | Self::Resume(timeline) | Self::Begin(timeline)) = self;
        timeline
    }
}

impl Uploader {
    /// Chooses the latest timeline that is proved to be the member's, or else a new one.
    pub(crate) fn choose(&self, catalog: &Catalog) -> Choice {
        let proved = self.connections.iter().filter_map(|&(id, connection)| match connection {
            Connection::Continues => Some(Choice::Continue(id)),
            Connection::SharesSnapshot => Some(Choice::Resume(id)),
            Connection::Unknown | Connection::Diverges => None,
        });
        // If the WAL can't tell, it is enough that the timeline came from this data directory. That
        // is the weaker proof, since a clone of the volume seems to have the same directory.
        let noted = self.connections.iter().filter_map(|&(id, connection)| {
            let is_own = connection == Connection::Unknown && self.had_data_of(catalog, id);
            is_own.then_some(Choice::Resume(id))
        });

        let number = |choice: &Choice| choice.timeline().number;
        let latest = proved.max_by_key(number).or_else(|| noted.max_by_key(number));
        latest.unwrap_or_else(|| Choice::Begin(catalog.next_timeline(self.cluster)))
    }

    /// Whether the member's very data directory has had a timeline's data.
    fn had_data_of(&self, catalog: &Catalog, id: TimelineId) -> bool {
        let Some(timeline) = catalog.find(id.directory()) else { return false };
        if self.has_uploaded_same_data_to(id) || timeline.has_member(self.member) {
            return true;
        }

        // Releases up to 0.8.0 noted no members, and continued any timeline that the member didn't
        // contradict. Do the same if the directory is older than one of the timeline's snapshots. A
        // creation time of 0 is unknown, and doesn't count.
        let created = i128::from(self.member.created);
        timeline.members().next().is_none()
            && timeline.all_fulls().any(|full| (1..full.taken.as_nanosecond()).contains(&created))
    }

    fn has_uploaded_same_data_to(&self, id: TimelineId) -> bool {
        self.previous.is_some_and(|previous| previous.timeline == id && previous.is_same_data)
    }

    /// Returns the heads that own the prefix: while one of them gets uploads, this member may not
    /// begin a timeline. There are none if the store has backups of the member, or of a cluster
    /// that a restore has replaced on the member's volume.
    pub(crate) fn find_owners<'c>(&self, catalog: &'c Catalog) -> Vec<&'c Timeline> {
        if self.has_backups(catalog) || !self.find_predecessors(catalog).is_empty() {
            return Vec::new();
        }

        let mut heads = catalog.heads(None);
        // Leave out this process's previous timeline if it had no other member, and snapshot files
        // from `backup import`: nothing else uploads to those.
        let previous = self.previous.map(|previous| previous.timeline);
        heads.retain(|head| Some(head.id) != previous || head.members().count() > 1);
        heads.retain(|head| !head.is_imported());

        // A cluster that was restored from a head, and replaces it, waits only for that head. The
        // time that is passed here doesn't matter to `applies_to`.
        let parent = self.find_parent(catalog, Timestamp::UNIX_EPOCH);
        match heads.iter().find(|head| parent.is_some_and(|it| it.replacement.applies_to(head))) {
            Some(parent) => vec![parent],
            None => heads,
        }
    }

    fn has_backups(&self, catalog: &Catalog) -> bool {
        catalog.select(None).iter().any(|timeline| timeline.has_member(self.member))
    }

    /// Returns the notes that must be written to the chosen timeline `id`, and that it lacks.
    pub(crate) fn notes(&self, catalog: &Catalog, id: TimelineId, now: Timestamp) -> Vec<Note> {
        let own = catalog.find(id.directory());
        let mut notes = Vec::new();
        if id.number > 1 {
            notes.push(Note::TimelineOf(id.cluster));
        }
        notes.push(Note::Member(self.member));
        if own.and_then(Timeline::parent).is_none() {
            notes.extend(self.find_parent(catalog, now).map(Note::Parent));
        }

        let mut replaced = self.find_continued(catalog, id);
        replaced.extend(self.find_newly_replaced(catalog));
        notes.extend(replaced.iter().map(|timeline| Note::Replaces(timeline.replacement(now))));

        notes.retain(|note| own.is_none_or(|own| !own.notes.contains(note)));
        notes
    }

    /// Returns the timeline in this store from which the member's data was restored.
    fn find_parent(&self, catalog: &Catalog, now: Timestamp) -> Option<Parent> {
        let Origin { data, index, plan } = self.origin.as_ref()?;
        let (parent, extent, moment) = match data.from {
            RestoredFrom::Backup { cluster, timeline, .. } => {
                let RestorePlan { snapshot, extent, moment } = plan.as_ref()?;
                let parent = catalog.find(TimelineId { cluster, number: timeline }.directory())?;
                // The restore may have used another store, which has a timeline with the same id.
                if !parent.all_fulls().any(|full| full.snapshot_name() == *snapshot) {
                    return None;
                }
                // A copy in another Etcd must not replace its original, which may only be
                // hibernated. Every timeline exceeds the default extent, so that replaces nothing.
                let extent = if self.is_other_etcd(parent) { Extent::default() } else { *extent };
                (parent, extent, *moment)
            }
            RestoredFrom::Volume { cluster } => {
                let mut predecessors = self.find_predecessors(catalog).into_iter();
                let parent = predecessors.find(|it| it.id.cluster == cluster)?;
                // The note `Replaces` does the replacing here: see `find_newly_replaced`.
                let no_named_moment = 0;
                (parent, Extent::default(), no_named_moment)
            }
            RestoredFrom::Druid { .. } => return None,
        };

        let replacement = Replacement { extent, ..parent.replacement(now) };
        Some(Parent { replacement, index: *index, moment })
    }

    /// Whether this member and a timeline are known to belong to Etcds with different namespaces or
    /// names. The digest 0 means that the Etcd is unknown.
    fn is_other_etcd(&self, timeline: &Timeline) -> bool {
        let mut etcds = timeline.members().map(|member| member.etcd).filter(|etcd| *etcd != 0);
        let own = self.member.etcd;
        own != 0 && etcds.next().is_some_and(|first| first != own) && etcds.all(|etcd| etcd != own)
    }

    /// Returns the *predecessors*, the latest last: the timelines whose data was on this member's
    /// volume until a restore took its place. Such a timeline may have grown during the restore,
    /// but the person has given those writes up.
    fn find_predecessors<'c>(&self, catalog: &'c Catalog) -> Vec<&'c Timeline> {
        let timelines = catalog.select(None);
        // Unlike `Timeline::has_member`, this accepts an unknown creation time: the name of a
        // directory that is set aside already says which cluster it belongs to.
        let last_timeline_with = |data: &MemberData| {
            let having = timelines.iter().filter(|it| it.members().any(|noted| noted == *data));
            Some((data.created, *having.max_by_key(|timeline| timeline.id.number)?))
        };
        let mut set_aside: Vec<_> = self.set_aside.iter().filter_map(last_timeline_with).collect();
        set_aside.sort_by_key(|(created, timeline)| (*created, timeline.end()));
        let mut found: Vec<&Timeline> =
            set_aside.into_iter().map(|(_, timeline)| timeline).collect();

        // Outside a pod, a person swaps the directories while the backup runs.
        if let Some(Previous { timeline, .. }) = self.previous
            && timeline.cluster != self.cluster
            && self.origin.is_some()
        {
            found.extend(timelines.iter().filter(|previous| previous.id == timeline));
        }
        found
    }

    /// Returns the latest predecessor, if this member must still note that it replaces it. That is
    /// done only once, before the first upload. A second note would replace a predecessor that has
    /// come back and grown since, and that must stay a head.
    fn find_newly_replaced<'c>(&self, catalog: &'c Catalog) -> Option<&'c Timeline> {
        let latest = self.find_predecessors(catalog).pop()?;
        let own = catalog.timelines.iter().filter(|timeline| timeline.id.cluster == self.cluster);
        let family = catalog.with_ancestors(own.collect());

        let mut notes = family.iter().flat_map(|timeline| &timeline.notes);
        let is_noted = notes
            .any(|note| matches!(note, Note::Replaces(it) if it.directory == latest.directory()));
        // This cluster had timelines before, and their notes may have expired with them.
        let has_expired = catalog.next_timeline(self.cluster).number > 1
            && catalog.select(Some(self.cluster)).is_empty();
        let has_uploaded = self.previous.is_some_and(|it| it.timeline.cluster == self.cluster);
        if is_noted || has_expired || has_uploaded || self.has_backups(catalog) {
            return None;
        }
        Some(latest)
    }

    /// Returns the heads other than `chosen` that the member also continues. They exist if a member
    /// without proof has begun a second timeline of the same history, and `chosen` replaces them.
    fn find_continued<'c>(&self, catalog: &'c Catalog, chosen: TimelineId) -> Vec<&'c Timeline> {
        let is_continued = |&&(id, connection): &&(TimelineId, Connection)| match connection {
            Connection::Continues => true,
            Connection::SharesSnapshot | Connection::Unknown => self.has_uploaded_same_data_to(id),
            Connection::Diverges => false,
        };
        let others = self.connections.iter().filter(|(id, _)| *id != chosen).filter(is_continued);
        let others = others.filter_map(|(id, _)| catalog.find(id.directory()));
        others.filter(|other| catalog.replaced_at(other).is_none()).collect()
    }
}
