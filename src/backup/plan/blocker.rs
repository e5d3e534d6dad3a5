//! Why a moment can't be recovered from what a store contains, and what to do instead.

use std::ops::RangeInclusive;

use jiff::Timestamp;

use crate::backup::index::RaftIndex;
use crate::backup::marks::Unmarked;
use crate::backup::runs::Period;
use crate::base::member::ClusterId;
use crate::base::util::moment::TimelineId;

/// Why there is no plan.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum PlanBlocker {
    /// The store has nothing that could contain the moment. `which` begins with a space.
    #[error("{store} has no backup{which}")]
    NoBackup { store: String, which: String },
    #[error("the store has no full snapshot of cluster {0}")]
    Empty(ClusterId),
    #[error("{wanted} can't be recovered. What can be: {}", show_periods(.periods))]
    Outside { wanted: String, periods: Vec<Period> },
    #[error("cluster {0}, has no full snapshot left: backup list shows what other timelines have")]
    NoSnapshot(TimelineId),
    /// Several timelines have writes that no other one replaces.
    #[error(
        "the store has competing timelines. Add the flags of one, or give them to backup keep to \
         make it the default. In an Etcd's annotation, write \"latest of ID, timeline NUMBER\":{}",
        show_choices(.choices)
    )]
    Heads { choices: Vec<(TimelineId, Option<Period>)> },
    /// A snapshot that belongs to no timeline may be newer than the head.
    #[error(
        "{snapshot} belongs to no timeline, and may be newer than cluster {head}. For that \
         cluster, give {flags}: backup keep makes it the default. If the object is etcd-druid's \
         and the newest, give --etcd-druid",
        flags = .head.flags()
    )]
    Undescribed { snapshot: String, head: TimelineId },
    /// A manifest names a moment from which a cluster has already been restored.
    #[error(
        "cluster {child}, has already been restored from there, and may have later writes. \
         Write latest in the annotation etcd-warden.dev/restore, also in your \
         manifest. To give those writes up, then go back with etcd-warden restore"
    )]
    Used { child: TimelineId },
    /// Later objects show that the chain to the newest state is broken.
    #[error(
        "entry {missing} is missing in the store, so nothing after {until:.0} can be recovered: to \
         accept the loss of all later writes, recover with --before {missing}"
    )]
    Gap { missing: RaftIndex, until: Timestamp },
    /// The newest snapshot is behind the WAL.
    #[error(
        "{snapshot} is the newest snapshot, but has fewer entries than an earlier one: the cluster \
         was rewound, or its member had no quorum. Restore that file with etcdutl, or recover the \
         state of {until:.0} with --before {before}"
    )]
    Behind { snapshot: String, until: Timestamp, before: RaftIndex },
    /// Nothing says which entries were applied at the time.
    #[error(
        "{time:.0} can't be recovered: the backup has no times from {from:.0} to {until:.0}, when \
         it didn't run or its member had no quorum. For the state at the start, recover with \
         --before {before}; at the end, with --before {after}. Add {flags}. backup log shows the \
         requests in between",
        from = .gap.from, until = .gap.until, before = .gap.before + 1, after = .gap.after + 1, flags = .id.flags()
    )]
    Unmarked { id: TimelineId, time: Timestamp, gap: Unmarked },
    /// No chain has the entry. `ranges` are the values that `--before` can have.
    #[error("the state before entry {index} can't be recovered. What can be: --before {}", show_ranges(.ranges))]
    Index { index: RaftIndex, ranges: Vec<RangeInclusive<RaftIndex>> },
    #[error("revision {wanted} can't be recovered: the backup starts with revision {first}")]
    EarlyRevision { wanted: i64, first: i64 },
    #[error("revision {wanted} can't be recovered: the backup ends with revision {last}")]
    LateRevision { wanted: i64, last: i64 },
    /// The revision may be older than the only snapshot that comes into question.
    #[error(
        "revision {wanted} may be older than the first full snapshot, which was taken under load: \
         choose {certain} or a later one, or test it with backup export"
    )]
    UncertainRevision { wanted: i64, certain: i64 },
    #[error("{wanted} can be in several timelines. Choose one:{}", show_choices(.choices))]
    Ambiguous { wanted: String, choices: Vec<(TimelineId, Option<Period>)> },
    #[error(
        "etcd-druid's backups contain no requests: choose a time or a revision. If etcd-warden has \
         taken these snapshots, their description is missing in the store"
    )]
    NoRequests,
}

fn show_periods(periods: &[Period]) -> String {
    if periods.is_empty() {
        return "nothing, since there is no full snapshot".to_owned();
    }
    let texts = periods.iter().map(|Period { from, until }| format!("{from:.0} to {until:.0}"));
    texts.collect::<Vec<_>>().join(", ")
}

fn show_ranges(ranges: &[RangeInclusive<RaftIndex>]) -> String {
    let bounds = ranges.iter().map(|range| (range.start(), range.end()));
    let texts =
        bounds.map(|(from, to)| if from < to { format!("{from} to {to}") } else { to.to_string() });
    texts.collect::<Vec<_>>().join(", ")
}

fn show_choices(choices: &[(TimelineId, Option<Period>)]) -> String {
    let lines = choices.iter().map(|(id, period)| match period {
        Some(Period { from, until }) => format!("\n  {}   ({from:.0} to {until:.0})", id.flags()),
        None => format!("\n  {}", id.flags()),
    });
    lines.collect::<Vec<_>>().concat()
}
