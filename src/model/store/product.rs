//! Every call into the program. Names go in and out, and times are in seconds.

use std::time::Duration;

use jiff::{SignedDuration, Timestamp};

use super::cluster::{Cluster, DataDirectory};
use crate::backup::catalog::Catalog;
use crate::backup::index::RaftIndex;
use crate::backup::note::{MemberData, Note};
use crate::backup::object::{Full, Part};
use crate::backup::origin::{Origin, RestorePlan, digest_of_moment};
use crate::backup::plan::{RecoveryPlan, check_first_use, choose_fulls, plan};
use crate::backup::readiness::OtherBackups;
use crate::backup::restore::next_revision;
use crate::backup::retention::{Fulls, Retention};
pub(super) use crate::backup::ship::choice::Connection;
use crate::backup::ship::choice::{Choice, Previous, Uploader};
use crate::backup::ship::newcomer::{Admission, Newcomer};
use crate::backup::timeline::Timeline;
use crate::base::member::restored_data::{RestoredData, RestoredFrom};
use crate::base::member::{ClusterId, MemberId};
use crate::base::util::moment::{Moment, Target, TimelineId};

const RETENTION: Retention =
    Retention { fulls: Fulls::Exponential, log: SignedDuration::from_hours(7 * 24) };
/// What `Session::admit` allows for an upload every 20 s.
const SILENCE_MAX: Duration = Duration::from_secs(100);

fn at(second: i64) -> Timestamp {
    Timestamp::from_second(second).unwrap()
}

/// Returns the names of a snapshot and of its description.
pub(super) fn name_snapshot(
    directory: ClusterId,
    index: u64,
    revision: i64,
    taken: i64,
) -> [String; 2] {
    let index = RaftIndex(index);
    let full = Full { min_index: index, max_index: index, revision, taken: at(taken) };
    [full.snapshot_name(), full.name(directory)]
}

pub(super) fn name_part(directory: ClusterId, first: u64, last: u64, until: i64) -> String {
    Part { first: RaftIndex(first), last: RaftIndex(last), until: at(until) }.name(directory)
}

pub(super) fn name_end(directory: ClusterId, clock: i64) -> String {
    Note::Ended(at(clock)).name(directory)
}

/// What a person asks a restore for. The default names nothing.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Wanted {
    pub(super) timeline: Option<TimelineId>,
    pub(super) before: Option<u64>,
}

/// The objects that a restore reads.
pub(super) struct Plan {
    /// `None` for a snapshot that nothing describes.
    pub(super) directory: Option<ClusterId>,
    pub(super) snapshot: String,
    pub(super) parts: Vec<String>,
    /// Whether an Etcd's manifest may name this moment.
    pub(super) is_first_use: bool,
    from: RestoredFrom,
    known: Option<RestorePlan>,
}

/// What a restore leaves in a data directory.
pub(super) struct OriginFile(Origin);

impl Plan {
    pub(super) fn into_origin(self, cluster: ClusterId, index: u64) -> OriginFile {
        let data = RestoredData { cluster, from: self.from, revision: 0, restored_at: at(0) };
        OriginFile(Origin { data, index: RaftIndex(index), plan: self.known })
    }
}

/// The objects of a timeline that a process compares with its member.
pub(super) struct Stored {
    pub(super) timeline: TimelineId,
    pub(super) last_index: u64,
    /// That of the newest snapshot.
    pub(super) description: Option<String>,
    /// The last one comes last.
    pub(super) parts: Vec<String>,
}

pub(super) struct Listing(Catalog);

impl Listing {
    pub(super) fn from_names(names: impl Iterator<Item = String>) -> Self {
        Self(Catalog::of_names(names))
    }

    pub(super) fn plan(&self, wanted: Wanted) -> Result<Plan, String> {
        let target = wanted.before.map_or(Target::Latest, Target::Before);
        let moment = Moment { target, cluster: wanted.timeline.map(TimelineId::selector) };
        let planned = plan(&self.0, moment);

        Ok(match planned.map_err(|blocker| blocker.to_string())? {
            RecoveryPlan::Wal { timeline, fulls } => {
                let directory = timeline.directory();
                let snapshot = fulls[0].snapshot_name();
                let chain = timeline.chain(&fulls[0]);
                Plan {
                    directory: Some(directory),
                    snapshot: snapshot.clone(),
                    parts: chain.iter().map(|part| part.name(directory)).collect(),
                    is_first_use: check_first_use(&self.0, timeline, moment).is_ok(),
                    from: RestoredFrom::Backup {
                        cluster: timeline.id.cluster,
                        timeline: timeline.id.number,
                        until: at(0),
                        imported: timeline.is_imported(),
                    },
                    known: Some(RestorePlan {
                        snapshot,
                        extent: timeline.extent(),
                        moment: digest_of_moment(moment),
                    }),
                }
            }
            RecoveryPlan::Druid(chain) => Plan {
                directory: None,
                snapshot: chain.full.name,
                parts: Vec::new(),
                is_first_use: true,
                from: RestoredFrom::Druid { until: at(0) },
                known: None,
            },
        })
    }

    /// Returns the notes that `backup keep` writes, or `None` if it refuses.
    pub(super) fn keep(&self, id: TimelineId, clock: i64) -> Option<Vec<String>> {
        let directory = self.plan(Wanted { timeline: Some(id), before: None }).ok()?.directory?;
        let notes = self.0.keep(self.0.find(directory)?, at(clock));
        Some(notes.iter().map(|note| note.name(directory)).collect())
    }

    /// Returns what a process writes, and what it deletes, after a snapshot.
    pub(super) fn expire(&self, own: TimelineId, clock: i64) -> (Vec<String>, Vec<String>) {
        (Vec::new(), RETENTION.expired_names(&self.0, own.directory(), at(clock)))
    }

    /// Whether `BackupReady` is true. The check of the key imitates `Undecryptable::find`.
    pub(super) fn is_green(&self, own: TimelineId, decrypts: impl Fn(&str) -> bool) -> bool {
        let Some(timeline) = self.0.find(own.directory()) else { return false };
        OtherBackups::find(&self.0, own).is_none()
            && choose_fulls(timeline, Target::Latest).is_ok()
            && timeline.fulls.iter().all(|full| decrypts(&full.name(own.directory())))
    }

    /// Returns the time of the snapshot from which a timeline's newest state is recovered.
    pub(super) fn find_snapshot_time(&self, id: TimelineId) -> Option<i64> {
        let fulls = choose_fulls(self.0.find(id.directory())?, Target::Latest).ok()?;
        Some(fulls.first()?.taken.as_second())
    }

    /// Returns the timelines with backups that have a cluster's id.
    pub(super) fn find_timelines(&self, cluster: ClusterId) -> Vec<Stored> {
        let describe = |timeline: &Timeline| {
            let directory = timeline.directory();
            let mut parts = timeline.parts.clone();
            parts.sort_by_key(|part| (part.last, part.until));
            Some(Stored {
                timeline: TimelineId::for_directory(cluster, directory)?,
                last_index: timeline.extent().index.0,
                description: timeline.fulls.last().map(|full| full.name(directory)),
                parts: parts.iter().map(|part| part.name(directory)).collect(),
            })
        };
        self.0.select(None).into_iter().filter_map(describe).collect()
    }
}

/// Returns the first revision of a restored cluster. `highest` is the highest one so far.
pub(super) fn bump_revision(highest: i64, clock: i64) -> i64 {
    next_revision(highest, at(clock))
}

/// What a backup process keeps across interruptions.
#[derive(Default)]
pub(super) struct Session {
    place: Option<UploadPlace>,
    /// With the true time of its first listing.
    newcomer: Option<(i64, Newcomer)>,
}

#[derive(Clone, Copy)]
struct UploadPlace {
    timeline: TimelineId,
    data: (DataDirectory, u64),
    member: MemberData,
    compared: u64,
}

impl Session {
    /// Returns the notes to write, and the member's timeline unless it is turned away.
    pub(super) fn attach(
        &mut self,
        Listing(catalog): &Listing,
        cluster: &Cluster,
        connections: Vec<(TimelineId, Connection)>,
        now: i64,
    ) -> (Vec<String>, Option<TimelineId>) {
        let clock = at(now + cluster.clock_error);
        let data = (cluster.directory, cluster.era);
        let identify = |directory: &DataDirectory| MemberData {
            id: MemberId(directory.cluster.0),
            created: at(directory.created_at).as_nanosecond().try_into().unwrap(),
            etcd: cluster.etcd,
        };
        let uploader = Uploader {
            cluster: cluster.directory.cluster,
            member: identify(&cluster.directory),
            origin: cluster.origin.as_ref().map(|origin| origin.0.clone()),
            set_aside: cluster.set_aside.iter().map(identify).collect(),
            previous: self.place.map(|place| Previous {
                timeline: place.timeline,
                is_same_data: place.data == data,
            }),
            connections,
        };

        let choice = uploader.choose(catalog);
        if matches!(choice, Choice::Begin(_)) {
            let (since, newcomer) = self.newcomer.get_or_insert_with(|| (now, Newcomer::default()));
            let elapsed = Duration::from_secs(now.abs_diff(*since));
            if newcomer.admit(&uploader.find_owners(catalog), clock, elapsed, SILENCE_MAX)
                != Admission::Granted
            {
                return (Vec::new(), None);
            }
        }

        let timeline = choice.timeline();
        let compared = timeline.number.max(catalog.next_timeline(timeline.cluster).number - 1);
        self.place = Some(UploadPlace { timeline, data, member: uploader.member, compared });
        self.newcomer = None;

        let notes = uploader.notes(catalog, timeline, clock);
        (notes.iter().map(|note| note.name(timeline.directory())).collect(), Some(timeline))
    }

    /// Returns the notes to write after a periodic listing, and whether to attach again.
    pub(super) fn review(&self, listing: &Listing, _: &Cluster, _: i64) -> (Vec<String>, bool) {
        let must_detach = self.place.is_some_and(|place| {
            let own = listing.0.find(place.timeline.directory());
            !own.is_some_and(|own| own.notes.contains(&Note::Member(place.member)))
                || listing.0.next_timeline(place.timeline.cluster).number > place.compared + 1
        });
        (Vec::new(), must_detach)
    }
}
