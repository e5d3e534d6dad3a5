//! Provides the data of the web page about backups: the periods that a store can restore, and a
//! chart of the writes and deletions in the backed-up WAL. Each column of the chart covers one
//! *step* of time.

use jiff::Timestamp;
use serde_json::{Value, json};
use tokio::sync::Mutex;

use super::PageError;
use crate::backup::activity::{Counter, Steps};
use crate::backup::catalog::Catalog;
use crate::backup::index::RaftIndex;
use crate::backup::plan::describe_losses;
use crate::backup::store::Store;
use crate::base::text::in_shell;

/// Number of columns of the chart. Each column spans at least a second, since the WAL has no finer
/// times.
const COLUMNS: u64 = 120;

/// The time that the chart shows.
#[derive(Clone, Copy, Debug)]
pub(super) struct Window {
    /// In seconds since 1970. `None` is the end of the backup.
    until: Option<i64>,
    /// In seconds. `None` is all of the backup.
    length: Option<i64>,
}

impl Window {
    /// Parses two numbers, of which 0 means `None`.
    pub(super) fn parse(until: &str, length: &str) -> Option<Self> {
        let until = i64::from(until.parse::<u32>().ok()?);
        let length = i64::from(length.parse::<u32>().ok()?);
        Some(Self { until: (until != 0).then_some(until), length: (length != 0).then_some(length) })
    }

    /// Divides the window into steps, for a backup from `start` to `end`. Steps begin at multiples
    /// of their length, so that they stay the same while the backup grows.
    fn steps(self, start: Timestamp, end: Timestamp) -> Steps {
        let until = self.until.unwrap_or(i64::MAX).min(end.as_second()).max(start.as_second());
        let shown_seconds = (until - start.as_second()).min(self.length.unwrap_or(i64::MAX));
        let step_seconds = shown_seconds.unsigned_abs().div_ceil(COLUMNS).max(1).cast_signed();

        let first_step = (until - shown_seconds) / step_seconds;
        let last_step = until / step_seconds;
        let step_millis = step_seconds * 1000;
        let count = last_step - first_step + 1;
        Steps { from: first_step * step_millis, length: step_millis, count }
    }
}

/// Writes the `etcd-warden` commands that the page offers for a column.
#[derive(Clone, Copy)]
pub(super) struct Commands<'a> {
    /// The arguments that name the store.
    pub(super) store: &'a [String],
    /// Whether these arguments name an Etcd, whose spec has the store.
    pub(super) is_etcd: bool,
}

impl Commands<'_> {
    /// Returns the commands for the state before the request with this index. `flags` select the
    /// timeline.
    fn before(self, index: RaftIndex, flags: &str) -> Value {
        let store = self.store.iter().map(|word| in_shell(word)).collect::<Vec<_>>().join(" ");
        let restore = if self.is_etcd {
            format!("restore {store}")
        } else {
            format!("backup restore {store} ./restored")
        };

        json!({
            "diff": format!("etcd-warden backup diff {store} --from before:{index} {flags}"),
            "undo": format!("etcd-warden backup undo {store} --from before:{index} {flags}"),
            "restore": format!("etcd-warden {restore} --before {index} {flags}"),
        })
    }
}

#[derive(Default)]
pub(crate) struct Backups(Mutex<Counter>);

impl Backups {
    /// Describes the backups in a store for the page. Times are milliseconds since 1970.
    pub(super) async fn describe(
        &self,
        store: &Store,
        window: Window,
        commands: Commands<'_>,
    ) -> Result<Value, PageError> {
        let catalog = Catalog::read(store).await?;
        let timelines = catalog.select(None);
        let periods: Vec<_> = timelines.iter().flat_map(|timeline| timeline.periods()).collect();
        let start = periods.iter().map(|period| period.from).min();
        let end = periods.iter().map(|period| period.until).max();
        let (Some(start), Some(end)) = (start, end) else {
            return Ok(json!({
                "none": format!(
                    "{} has no backup with a WAL. etcd-warden backup list says more.",
                    store.location()
                )
            }));
        };

        let steps = window.steps(start, end);
        let activity = self.0.lock().await.count(store, &timelines, steps).await?;
        let columns = activity.steps.iter().map(|(step, (count, timeline))| {
            let is_only_timeline =
                timelines.iter().filter(|other| other.id.cluster == timeline.cluster).count() == 1;
            let flags = if is_only_timeline {
                format!("--cluster {}", timeline.cluster)
            } else {
                timeline.flags()
            };
            json!({
                "step": step,
                "writes": count.writes,
                "deletions": count.deletions,
                "ranges": count.ranges,
                "commands": count.first.map(|index| commands.before(index, &flags)),
            })
        });

        let snapshots = timelines
            .iter()
            .flat_map(|timeline| &timeline.fulls)
            .map(|snapshot| snapshot.taken.as_millisecond());
        let verified_at = timelines.last().and_then(|timeline| timeline.verified());
        let losses = timelines.iter().flat_map(|timeline| describe_losses(timeline));
        Ok(json!({
            "store": store.location().to_string(),
            "isEtcd": commands.is_etcd,
            "now": Timestamp::now().as_millisecond(),
            "start": start.as_millisecond(),
            "end": end.as_millisecond(),
            "periods": periods.iter().map(|period| [
                period.from.as_millisecond(), period.until.as_millisecond()
            ]).collect::<Vec<_>>(),
            "snapshots": snapshots.collect::<Vec<_>>(),
            "verified": verified_at.map(Timestamp::as_millisecond),
            "warnings": losses.chain(activity.damaged.clone()).collect::<Vec<_>>(),
            "steps": {"from": steps.from, "length": steps.length, "count": steps.count},
            "columns": columns.collect::<Vec<_>>(),
            "uncounted": activity.uncounted,
        }))
    }
}
