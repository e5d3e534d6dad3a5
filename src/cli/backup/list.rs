//! `backup list`: lists what can be recovered.

use std::fmt::Write as _;

use serde_json::{Value, json};

use super::monitor::{MonitorArgs, MonitorFindings};
use super::{StoreArgs, failed, shown, shown_origin, shown_timeline};
use crate::backup::catalog::Catalog;
use crate::backup::druid;
use crate::backup::history::History;
use crate::backup::plan::describe_losses;
use crate::backup::plan::{RecoveryPlan, Refusal, has_deltas, newest_foreign, plan};
use crate::backup::timeline::Target;
use crate::base::text::size;
use crate::base::util::moment::Moment;
use crate::cli::Failure;

const LATEST: Moment = Moment { target: Target::Latest, cluster: None };

/// The flags of `backup list`.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  etcd-warden backup list s3://backups/main
  etcd-warden backup list /mnt/backups --max-age 10m --output json

It reads only the names of the objects; backup verify reads their content. It ends with status 1
if the newest state can't be recovered.")]
pub(super) struct Args {
    #[command(flatten)]
    store: StoreArgs,
    #[command(flatten)]
    monitor: MonitorArgs,
}

pub(super) async fn list(args: Args) -> Result<(), Failure> {
    let mut findings = MonitorFindings::default();
    let result = check_store(&args, &mut findings).await;
    args.monitor.print("list", findings, result)
}

/// Describes the store in `findings`. Fails if the newest state can't be recovered, or is too old.
async fn check_store(args: &Args, findings: &mut MonitorFindings) -> Result<(), Failure> {
    let store = args.store.open_existing().await?.impatient();
    let catalog = Catalog::read(&store).await.map_err(failed)?;
    *findings = describe_all(&catalog);

    let planned = plan(&catalog, LATEST, /* of_druid */ false).or_else(|refusal| {
        // The age is that of the cluster whose backup goes on.
        let present = match &refusal {
            Refusal::Overshadowed { newest, .. } => *newest,
            Refusal::Rivals { choices } if let Some((owner, _)) = choices.first() => *owner,
            _ => return Err(refusal),
        };
        findings.text = format!("{}Warning: {refusal}\n", findings.text);
        let moment = Moment { cluster: Some(present.selector()), ..LATEST };
        plan(&catalog, moment, /* of_druid */ false)
    });

    let newest = match planned.map_err(failed)? {
        RecoveryPlan::Wal { history, fulls } => {
            fulls.iter().map(|full| history.reach(full).until).max()
        }
        RecoveryPlan::Druid(chain) => Some(chain.newest().taken),
    };
    findings.newest = newest;
    newest.map_or(Ok(()), |newest| args.monitor.check_age(newest))
}

fn describe_all(catalog: &Catalog) -> MonitorFindings {
    let histories = catalog.select(None);
    let mut text =
        histories.iter().map(|history| describe_timeline(history)).collect::<Vec<_>>().concat();
    let mut json = serde_json::Map::new();
    json.insert(
        "timelines".to_owned(),
        histories.iter().map(|history| timeline_to_json(history)).collect(),
    );

    // A snapshot without a description, as an interrupted upload leaves it, looks like a snapshot
    // of etcd-druid.
    let is_newest =
        |foreign: druid::Snapshot| histories.last().and_then(|own| own.end()) < Some(foreign.taken);
    if (has_deltas(catalog) || newest_foreign(catalog).is_some_and(is_newest))
        && let Ok(RecoveryPlan::Druid(chain)) = plan(catalog, LATEST, /* of_druid */ true)
    {
        text.push_str(&describe_druid(&chain));
        let newest = chain.newest();
        json.insert(
            "etcdDruid".to_owned(),
            json!({"until": newest.taken.to_string(), "revision": newest.revision}),
        );
    }

    MonitorFindings { text, json, newest: None }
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
fn describe_timeline(history: &History) -> String {
    let mut text = format!("Cluster {}. Times are UTC.\n\n", shown_timeline(history.id));
    if history.is_imported() {
        text.push_str("Imported from a snapshot file, so its time is an estimate.\n\n");
    }
    if let Some(replaced) = history.replaced() {
        let _ = writeln!(text, "Replaced by a later cluster or timeline: {}\n", shown(replaced));
    }

    let periods = history.periods();
    text.push_str(if periods.is_empty() {
        "Nothing can be recovered.\n"
    } else {
        "Every second can be recovered:\n"
    });

    for period in &periods {
        let _ = writeln!(text, "  {} to {}", shown(period.from), shown(period.until));
    }

    if !periods.is_empty()
        && let Some(verified) = history.timeline.verified()
    {
        let _ = writeln!(text, "\nProved to be recoverable: {}", shown(verified));
        text.push_str("  Damage since then shows only in `backup verify`.\n");
    }

    let wal = size(history.sizes.values().sum());
    let _ = write!(text, "\nFull snapshots, and {wal} of log:\n  TAKEN                REVISION\n");
    for full in &history.timeline.fulls {
        let _ = writeln!(text, "  {}  {}", shown(full.taken), full.revision);
    }
    for loss in describe_losses(history) {
        let _ = writeln!(text, "  Warning: {loss}.");
    }

    text.push('\n');
    text
}

fn timeline_to_json(history: &History) -> Value {
    let periods = history.periods().into_iter();
    let snapshots = history.timeline.fulls.iter().map(|full| {
        json!({
            "taken": full.taken.to_string(),
            "revision": full.revision,
            "name": full.snapshot_name()
        })
    });

    json!({
        "cluster": history.id.cluster,
        "timeline": history.id.number,
        "periods": periods.map(|period| json!({
            "from": period.from.to_string(),
            "until": period.until.to_string()
        })).collect::<Value>(),
        "snapshots": snapshots.collect::<Value>(),
        "warnings": describe_losses(history),
        "walBytes": history.sizes.values().sum::<u64>(),
        "verified": history.timeline.verified().map(|at| at.to_string()),
        "replaced": history.replaced().map(|at| at.to_string()),
    })
}

#[cfg(test)]
mod tests {
    use jiff::Timestamp;

    use super::*;
    use crate::backup::object::{Full, Note, Part};
    use crate::base::member::ClusterId;

    #[test]
    fn periods_and_snapshots_are_listed() {
        let id = ClusterId(0xcdf8);
        let at = |second: i64| Timestamp::from_second(1_766_224_000 + second).unwrap();
        let full = |index, second| Full {
            at_least: index,
            at_most: index,
            revision: 7,
            taken: at(second),
        };
        let mut names: Vec<String> = [full(1, 0), full(90, 9000)]
            .iter()
            .flat_map(|full| [full.name(id), full.snapshot_name()])
            .collect();

        names.push(full(40, 3000).name(id));
        names.push(Part { first: 2, last: 50, until: at(3600) }.name(id));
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
}
