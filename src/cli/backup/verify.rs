//! `backup verify`: recovers everything that `backup list` offers, and compares the keys with the
//! cluster's hashes.

use std::fmt::Write as _;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use jiff::Timestamp;
use serde_json::{Value, json};

use super::monitor::{MonitorArgs, MonitorReport};
use super::recover::ToolsArgs;
use super::{
    ETCD, StoreArgs, TimelineArgs, end_progress, failed, show_progress, shown, shown_origin,
    shown_timeline, warn,
};
use crate::backup::catalog::Catalog;
use crate::backup::error::RecoveryError;
use crate::backup::note::Note;
use crate::backup::object::Full;
use crate::backup::plan::describe_losses;
use crate::backup::plan::{RecoveryPlan, plan, plan_druid};
use crate::backup::prepared::Prepared;
use crate::backup::replay::Recovery;
use crate::backup::request::V2_WARNING;
use crate::backup::scratch::Scratch;
use crate::backup::store::Store;
use crate::backup::timeline::Timeline;
use crate::backup::tools::Tools;
use crate::backup::verified::Verified;
use crate::base::text::counted;
use crate::base::util::moment::{Moment, Target};
use crate::cli::CommandError;

const NOT_COMPARED: &str = "It has no hash to be compared with, so no verification is recorded.\n";

/// The flags of `backup verify`.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  etcd-warden backup verify s3://backups/main --max-age 10m
  etcd-warden backup verify /mnt/backups --newest --scratch-dir /mnt/space

It ends with status 1 if anything that backup list offers can't be recovered, or differs, and if
it needs --cluster to know which cluster is meant.")]
pub(super) struct Args {
    #[command(flatten)]
    store: StoreArgs,
    #[command(flatten)]
    cluster: TimelineArgs,
    /// Verifies only the newest snapshot and the WAL after it
    #[arg(long, help_heading = super::STORE)]
    newest: bool,
    #[command(flatten)]
    tools: ToolsArgs,
    /// Directory with twice the space of the database
    #[arg(long, value_name = "DIRECTORY", default_value = ".", help_heading = ETCD)]
    scratch_dir: PathBuf,
    #[command(flatten)]
    monitor: MonitorArgs,
}

pub(super) async fn verify(args: Args) -> Result<(), CommandError> {
    let mut report = MonitorReport::default();
    let result = args.verify(&mut report).await;
    end_progress();
    args.monitor.print("verify", report, result)
}

impl Args {
    async fn verify(&self, report: &mut MonitorReport) -> Result<(), CommandError> {
        let tools = self.tools.find().await?;
        let store = self.store.open_existing().await?;
        let scratch = Scratch::create(&self.scratch_dir).map_err(failed)?;

        let mut catalog = Catalog::read(&store).await.map_err(failed)?;
        let mut result =
            self.verify_catalog((&store, &tools, &scratch.path), &catalog, report).await;
        if result.as_ref().is_err_and(RecoveryError::is_not_found) {
            // The object may have expired meanwhile. If the object was lost, a new listing or its
            // plan shows the loss.
            catalog = Catalog::read(&store).await.map_err(failed)?;
            *report = MonitorReport::default();
            result = self.verify_catalog((&store, &tools, &scratch.path), &catalog, report).await;
        }

        let note_name = result.map_err(failed)?;
        report.newest.map_or(Ok(()), |newest| self.monitor.check_age(newest))?;
        if let Some(name) = note_name
            && let Err(error) = store.create(&name, Bytes::new()).await
        {
            warn(&format!("the store doesn't record that its backup was verified: {error}"));
        }
        Ok(())
    }

    /// Recovers the selected timelines, and describes them in `report`. If the newest backup was
    /// compared with a hash, returns the name of the note, an empty object, that the caller creates
    /// in the store to record the verification.
    async fn verify_catalog(
        &self,
        (store, tools, scratch): (&Store, &Tools, &Path),
        catalog: &Catalog,
        report: &mut MonitorReport,
    ) -> Result<Option<String>, RecoveryError> {
        let moment = Moment { target: Target::Latest, cluster: self.cluster.id() };
        let restore_plan = plan(catalog, moment)?;
        let mut note_name = None;
        let mut timelines = Vec::new();
        let mut warnings = Vec::new();
        for timeline in catalog.select(moment.cluster) {
            warnings.extend(
                describe_losses(timeline)
                    .into_iter()
                    .map(|loss| format!("cluster {}: {loss}", timeline.id)),
            );
            let is_newest = match &restore_plan {
                RecoveryPlan::Wal { timeline: planned, .. } => planned.id == timeline.id,
                RecoveryPlan::Druid(_) => false,
            };
            // With `--newest`, verify only the full snapshot that a restore would try first.
            let fulls: &[Full] = match &restore_plan {
                RecoveryPlan::Wal { fulls, .. } if is_newest && self.newest => {
                    fulls.get(..1).unwrap_or_default()
                }
                _ if self.newest || timeline.fulls.is_empty() => continue,
                _ => &timeline.fulls,
            };

            let recovery = Recovery {
                store,
                cluster: timeline.directory(),
                tools,
                scratch,
                progress: &show_progress,
            };
            let verified = Verified::verify(&recovery, timeline, fulls).await?;
            report.text.push_str(&describe_timeline(timeline, fulls.len(), &verified));
            timelines.push(timeline_to_json(timeline, fulls.len(), &verified));

            if is_newest {
                warnings.extend(verified.lacks_v2.then(|| V2_WARNING.to_owned()));
                let Verified { until, recovered, is_newest_compared, .. } = verified;
                report.newest = Some(until);
                report.text.push_str(&describe_newest(until, recovered.revision));
                if !is_newest_compared {
                    report.text.push_str(NOT_COMPARED);
                }
                report.json.insert("compared".to_owned(), is_newest_compared.into());
                let note = Note::Verified { until, at: Timestamp::now() };
                note_name = is_newest_compared.then(|| note.name(timeline.directory()));
            }
        }

        report.json.insert("timelines".to_owned(), timelines.into());
        for warning in &warnings {
            warn(warning);
        }

        report.json.insert("warnings".to_owned(), warnings.into());
        // etcd-druid's backup is in no timeline, so the loop has missed it.
        if let RecoveryPlan::Druid(chain) = restore_plan {
            let outcome = Prepared::read_with(store, moment, plan_druid)
                .await?
                .recover(store, tools, scratch, &show_progress)
                .await?;

            // A restore would fall back to an older snapshot, but a verification must fail.
            if let Some(damage) = outcome.skipped.into_iter().next() {
                return Err(damage);
            }

            report.newest = Some(outcome.time.until);
            let _ = writeln!(
                report.text,
                "Only the newest state was recovered, from {}.",
                shown_origin(&chain)
            );
            report.text.push_str(&describe_newest(outcome.time.until, outcome.recovered.revision));
            report.text.push_str(NOT_COMPARED);
            report.json.insert("compared".to_owned(), false.into());
        }

        Ok(note_name)
    }
}

/// Describes what was verified of a timeline. Writing to a string can't fail.
fn describe_timeline(timeline: &Timeline, snapshots: usize, verified: &Verified) -> String {
    if timeline.is_imported() {
        return format!(
            "Cluster {}: restored the imported snapshot.\n",
            shown_timeline(timeline.id)
        );
    }

    let snapshots = counted(snapshots, "snapshot");
    let mut text = format!(
        "Cluster {}: restored {snapshots}, and replayed the WAL until {} UTC.\n",
        shown_timeline(timeline.id),
        shown(verified.until)
    );

    let _ = match verified.compared.as_slice() {
        [] => Ok(()),
        [revision] => writeln!(text, "  The keys had the cluster's hash at revision {revision}."),
        [first, .., last] => {
            let count = verified.compared.len();
            writeln!(
                text,
                "  The keys had the cluster's hash in {count} comparisons, from revision {first} \
                 to {last}."
            )
        }
    };

    for gap in &verified.unmarked {
        let from = shown(gap.from);
        let until = shown(gap.until);
        let _ = writeln!(
            text,
            "  From {from} to {until} it has no times: recover with --before or --revision."
        );
    }
    text
}

fn describe_newest(until: Timestamp, revision: i64) -> String {
    format!("The newest backup, of {} UTC, can be recovered: revision {revision}.\n", shown(until))
}

fn timeline_to_json(timeline: &Timeline, snapshots: usize, verified: &Verified) -> Value {
    json!({
        "cluster": timeline.id.cluster,
        "timeline": timeline.id.number,
        "snapshots": snapshots,
        "comparedRevisions": verified.compared,
        "until": format!("{:.0}", verified.until),
        "index": verified.recovered.index,
        "revision": verified.recovered.revision,
    })
}
