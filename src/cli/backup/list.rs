//! `backup list`: lists what can be recovered.

use std::collections::HashSet;
use std::fmt::Write as _;

use jiff::SignedDuration;
use serde_json::{Value, json};

use super::monitor::{MonitorArgs, MonitorReport};
use super::{StoreArgs, StoreName, failed, shown, shown_origin, shown_timeline, warn};
use crate::backup::catalog::Catalog;
use crate::backup::cipher::CipherError;
use crate::backup::druid;
use crate::backup::plan::describe_losses;
use crate::backup::plan::{DEFAULT, RecoveryPlan, has_deltas, newest_foreign, plan, plan_druid};
use crate::backup::readiness::Undecryptable;
use crate::backup::runs::Period;
use crate::backup::timeline::Timeline;
use crate::base::text::{counted, size};
use crate::cli::CommandError;

/// Periods that are at most this far apart are printed as one line.
const SHORT_GAP_MAX: SignedDuration = SignedDuration::from_mins(1);

/// The flags of `backup list`.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  etcd-warden backup list s3://backups/main
  etcd-warden backup list /mnt/backups --max-age 10m --output json

It checks the names of the objects and the encryption key; backup verify reads their content. It
ends with status 1 if a restore would fail, or would ask which timeline to use.")]
pub(super) struct Args {
    #[command(flatten)]
    store: StoreArgs,
    #[command(flatten)]
    monitor: MonitorArgs,
}

pub(super) async fn list(args: Args) -> Result<(), CommandError> {
    let mut report = MonitorReport::default();
    let result = check_store(&args, &mut report).await;
    args.monitor.print("list", report, result)
}

/// Describes the store in `report`. Fails if a restore with these flags wouldn't return the
/// newest state, or if that is too old.
async fn check_store(args: &Args, report: &mut MonitorReport) -> Result<(), CommandError> {
    let store = args.store.open_existing().await?.impatient();
    let mut catalog = Catalog::read(&store).await.map_err(failed)?;
    let planned = plan(&catalog, DEFAULT).map(|planned| match planned {
        RecoveryPlan::Wal { timeline, .. } => (Some(timeline.id), timeline.newest()),
        RecoveryPlan::Druid(chain) => (None, Some(chain.newest().taken)),
    });

    // Check that the encryption key decrypts each timeline. A monitoring job that names the store
    // by its URL may have no key and no permission to read objects, and then only gets a warning.
    // If an Etcd is named, its own Secret is used, which must work for the head.
    let needs_key = matches!(args.store.store, StoreName::EtcdName(_));
    let head = planned.as_ref().ok().and_then(|(head, _)| *head);
    let mut head_error = None;
    for timeline in &mut catalog.timelines {
        let is_head = Some(timeline.id) == head;
        match Undecryptable::find(&store, timeline, &mut HashSet::new()).await {
            Ok(Some(found)) if found.cause == CipherError::NoKey && !needs_key => {
                warn(&format!(
                    "cluster {} is encrypted, and no key was given to check",
                    timeline.id
                ));
            }
            Ok(Some(found)) => {
                let (unusable, usable): (Vec<_>, _) =
                    timeline.fulls.iter().partition(|full| found.fulls.contains(full));
                timeline.fulls = usable;
                timeline.undecryptable = unusable;
                if is_head {
                    head_error = Some(failed(found));
                }
            }
            Ok(None) => {}
            Err(error) if is_head && (needs_key || !error.is_rejection()) => {
                head_error = Some(failed(error));
            }
            Err(error) => {
                warn(&format!("the key of cluster {} isn't checked: {error}", timeline.id));
            }
        }
    }
    *report = describe_all(&catalog);

    let (_, newest) = planned.map_err(failed)?;
    if let Some(error) = head_error {
        return Err(error);
    }
    report.newest = newest;
    newest.map_or(Ok(()), |newest| args.monitor.check_age(newest))
}

fn describe_all(catalog: &Catalog) -> MonitorReport {
    let timelines = catalog.select(None);
    let mut text = timelines
        .iter()
        .map(|timeline| describe_timeline(catalog, timeline))
        .collect::<Vec<_>>()
        .concat();
    let heads = catalog.heads(None);
    let mut json = serde_json::Map::new();
    json.insert(
        "timelines".to_owned(),
        timelines.iter().map(|timeline| timeline_to_json(catalog, timeline, &heads)).collect(),
    );

    // An interrupted upload of ours leaves a snapshot that belongs to no timeline, and so looks
    // like one of etcd-druid. Therefore list etcd-druid's backup only if the store has its deltas,
    // or if that snapshot is newer than our last timeline.
    let is_newest =
        |foreign: druid::Snapshot| timelines.last().and_then(|own| own.end()) < Some(foreign.taken);
    if (has_deltas(catalog) || newest_foreign(catalog).is_some_and(is_newest))
        && let Ok(RecoveryPlan::Druid(chain)) = plan_druid(catalog, DEFAULT)
    {
        text.push_str(&describe_druid(&chain));
        let newest = chain.newest();
        json.insert(
            "etcdDruid".to_owned(),
            json!({"until": newest.taken.to_string(), "revision": newest.revision}),
        );
    }

    MonitorReport { text, json, newest: None }
}

/// Describes the newest backup that etcd-druid has taken.
fn describe_druid(chain: &druid::Chain) -> String {
    let newest = chain.newest();
    format!(
        "From {}.\nThe newest state is of {} UTC, revision {}: a full snapshot of {}, and {} \
         deltas.\n",
        shown_origin(chain),
        shown(newest.taken),
        newest.revision,
        shown(chain.full.taken),
        chain.changes.len(),
    )
}

/// Describes the backups of a timeline. Writing to a string can't fail.
fn describe_timeline(catalog: &Catalog, timeline: &Timeline) -> String {
    let mut text = format!("Cluster {}. Times are UTC.\n\n", shown_timeline(timeline.id));
    if timeline.is_imported() {
        text.push_str("Imported from a snapshot file, so its time is an estimate.\n\n");
    }
    if let Some(parent) = timeline.parent() {
        let directory = parent.replacement.directory;
        let name = catalog
            .find(directory)
            .map_or_else(|| directory.to_string(), |it| shown_timeline(it.id));
        let _ = writeln!(text, "Restored from cluster {name}, after entry {}.\n", parent.index);
    }
    if let Some(successor) = catalog.successors(timeline).next()
        && let Some(at) = catalog.replaced_at(timeline)
    {
        let _ =
            writeln!(text, "Replaced by cluster {}: {}\n", shown_timeline(successor.id), shown(at));
    }

    let periods = timeline.periods();
    text.push_str(if periods.is_empty() {
        "Nothing can be recovered.\n"
    } else {
        "Every second can be recovered:\n"
    });

    text.push_str(&describe_periods(&periods));

    if !periods.is_empty()
        && let Some(verified) = timeline.verified()
    {
        let _ = writeln!(text, "\nProved to be recoverable: {}", shown(verified));
        text.push_str("  Damage since then shows only in `backup verify`.\n");
    }

    let wal = size(timeline.sizes.values().sum());
    let _ = write!(text, "\nFull snapshots, and {wal} of log:\n  TAKEN                REVISION\n");
    for full in &timeline.fulls {
        let _ = writeln!(text, "  {}  {}", shown(full.taken), full.revision);
    }
    for loss in describe_losses(timeline) {
        let _ = writeln!(text, "  Warning: {loss}.");
    }

    text.push('\n');
    text
}

/// Returns a line for each period, but only one for four or more that are close together. A period
/// ends where the backup couldn't ask the member which index it had applied at that time. So a
/// member that is short of CPU can cause hundreds of periods that are seconds apart.
fn describe_periods(periods: &[Period]) -> String {
    let mut text = String::new();
    let gap = |one: &Period, next: &Period| next.from.duration_since(one.until);
    for close in periods.chunk_by(|one, next| gap(one, next) <= SHORT_GAP_MAX) {
        if let [first, _, _, .., last] = close {
            let longest = close.array_windows().map(|[one, next]| gap(one, next).as_secs()).max();
            let _ = writeln!(
                text,
                "  {} to {}, except {} of up to {} s: there, use --before or --revision",
                shown(first.from),
                shown(last.until),
                counted(close.len() - 1, "gap"),
                longest.unwrap_or_default()
            );
            continue;
        }
        for period in close {
            let _ = writeln!(text, "  {} to {}", shown(period.from), shown(period.until));
        }
    }
    text
}

fn timeline_to_json(catalog: &Catalog, timeline: &Timeline, heads: &[&Timeline]) -> Value {
    let periods = timeline.periods().into_iter();
    let snapshots = timeline.fulls.iter().map(|full| {
        json!({
            "taken": full.taken.to_string(),
            "revision": full.revision,
            "name": full.snapshot_name()
        })
    });

    json!({
        "cluster": timeline.id.cluster,
        "timeline": timeline.id.number,
        "periods": periods.map(|period| json!({
            "from": period.from.to_string(),
            "until": period.until.to_string()
        })).collect::<Value>(),
        "snapshots": snapshots.collect::<Value>(),
        "warnings": describe_losses(timeline),
        "walBytes": timeline.sizes.values().sum::<u64>(),
        "verified": timeline.verified().map(|at| at.to_string()),
        "replaced": catalog.replaced_at(timeline).map(|at| at.to_string()),
        "head": heads.iter().any(|head| head.id == timeline.id),
    })
}

#[cfg(test)]
mod tests {
    use jiff::Timestamp;

    use super::*;
    use crate::backup::index::RaftIndex;
    use crate::backup::note::Note;
    use crate::backup::object::{Full, Part};
    use crate::base::member::ClusterId;

    #[test]
    fn periods_and_snapshots_are_listed() {
        let id = ClusterId(0xcdf8);
        let at = |second: i64| Timestamp::from_second(1_766_224_000 + second).unwrap();
        let full = |index, second| Full::at(RaftIndex(index), 7, at(second));
        let mut names: Vec<String> = [full(1, 0), full(90, 9000)]
            .iter()
            .flat_map(|full| [full.name(id), full.snapshot_name()])
            .collect();

        names.push(full(40, 3000).name(id));
        names.push(Part { first: RaftIndex(2), last: RaftIndex(50), until: at(3600) }.name(id));
        names.push(Note::Verified { until: at(3600), at: at(4000) }.name(id));
        let expected = "\
Cluster cdf8. Times are UTC.

Every second can be recovered:
  2025-12-20 09:46:40 to 2025-12-20 10:46:40
  2025-12-20 12:16:40 to 2025-12-20 12:16:40

Proved to be recoverable: 2025-12-20 10:53:20
  Damage since then shows only in `backup verify`.

Full snapshots, and 512 B of log:
  TAKEN                REVISION
  2025-12-20 09:46:40  7
  2025-12-20 12:16:40  7
  Warning: v2/Full-00000000-00000007-1766227000.gz is missing.

";
        assert_eq!(describe_all(&Catalog::of_names(names)).text, expected);
    }

    #[test]
    fn many_short_periods_share_a_line() {
        let at = |second: i64| Timestamp::from_second(second).unwrap();
        let starts = (0..100).map(|number| number * 10).chain([5000]);
        let periods: Vec<_> = starts.map(|it| Period { from: at(it), until: at(it + 6) }).collect();
        let expected = "  1970-01-01 00:00:00 to 1970-01-01 00:16:36, except 99 gaps of up to 4 s: \
                        there, use --before or --revision\n  1970-01-01 01:23:20 to 1970-01-01 01:23:26\n";
        assert_eq!(describe_periods(&periods), expected);
    }
}
