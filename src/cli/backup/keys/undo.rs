//! `backup undo`: writes keys from a backup back into the running cluster. Shows the plan, asks,
//! and reports the result.

use std::fs::File;
use std::path::PathBuf;

use jiff::Timestamp;
use tokio::task::spawn_blocking;

use super::plan::{print_plan, print_plan_json, print_result};
use super::print::{count_keys, print_line};
use super::read::{Follow, MomentName, Read, revisions, show_stage};
use super::{KeyArgs, OpenedSource, RunningArgs};
use crate::backup::error::RecoveryError;
use crate::backup::keys::filter::Filter;
use crate::backup::keys::live::Running;
use crate::backup::keys::plan::{KeyVerdict, Options, RestoredValues, UndoFinding, UndoPlan};
use crate::backup::keys::state::{Keys, KeysError, Reader, State};
use crate::backup::keys::trail::Moments;
use crate::backup::keys::undo::Undo;
use crate::backup::keys::write::Writer;
use crate::backup::plan::PlanBlocker;
use crate::backup::prepared::Prepared;
use crate::backup::replay::create_private;
use crate::backup::store::Store;
use crate::base::text::{escaped, in_shell, printable};
use crate::base::util::moment::{Moment, Target};
use crate::cli::backup::damage::{SalvageArgs, conclude, describe_suspect, refuse_corrupt, verify};
use crate::cli::backup::moment::IntervalArgs;
use crate::cli::backup::source::{BackupSource, describe_prepare_error, describe_source, prepare};
use crate::cli::backup::{failed, warn};
use crate::cli::format::Output;
use crate::cli::output::confirm;
use crate::cli::progress::end_progress;
use crate::cli::{CommandError, usage};
use crate::etcd_client::Kind;

const WHAT: &str = "What to undo (default: deletions)";
const WRITING: &str = "Writing";
/// How advice spells the flag for a revision of a file. The number follows: `--from revision:17`.
const FROM_REVISION_FLAG: &str = "--from revision:";

/// The flags of `backup undo`.
#[derive(Debug, clap::Args)]
#[command(
    mut_args(describe_source),
    mut_arg("to", |flag| flag.help("A moment after the mistake, latest for the end of the backup, \
                                    or now for the running cluster [default: now]")),
    after_help = "\
Examples:
  etcd-warden backup undo main -n shop --from 14:05 --prefix /orders/
  etcd-warden backup undo snapshot.db --in-namespace shop \\
    --endpoints https://10.0.0.1:2379 --cacert ca.crt --cert client.crt --key client.key

A deleted key gets its last value. If one is unknown, nothing is written. It never
overwrites a write made after --to, and can run again. It exits with status 1 if a key
is in conflict or refused, or may have been missed. With --to now, --changed and --created
revert every selected write since --from."
)]
#[allow(clippy::struct_excessive_bools, reason = "they are flags")]
pub(crate) struct Args {
    #[command(flatten)]
    common: KeyArgs,
    #[command(flatten)]
    interval: IntervalArgs,
    /// Gives each deleted key its last value, and also restores keys that were created after --from.
    /// This is the default, except with --changed and --created
    #[arg(long, conflicts_with_all = ["earlier_values", "created"], help_heading = WHAT)]
    last_values: bool,
    /// Gives deleted keys the values of --from or of the snapshot, instead of their last values.
    /// Keys that were created later stay deleted
    #[arg(long, help_heading = WHAT)]
    earlier_values: bool,
    /// Does so only for the keys whose last value is unknown, instead of stopping
    #[arg(long, conflicts_with_all = ["earlier_values", "created"], help_heading = WHAT)]
    earlier_if_unknown: bool,
    /// Also gives changed keys their earlier values. Implies --earlier-values, unless you give
    /// --last-values
    #[arg(long, requires = "to", help_heading = WHAT)]
    changed: bool,
    /// Also deletes created keys, except Kubernetes objects. Implies --earlier-values
    #[arg(long, requires = "to", help_heading = WHAT)]
    created: bool,
    /// Also Events, Leases, Pods and Jobs that a controller replaces, and keys that had a lease.
    /// Those get no lease, and never expire
    #[arg(long, help_heading = WHAT)]
    transient: bool,
    /// Name of an encryption key that the Kubernetes API server still has, although no object uses
    /// it
    #[arg(long, value_name = "NAME", help_heading = WHAT)]
    api_server_key: Vec<String>,
    /// An alpha or beta API version that the Kubernetes API server still has, although no object of
    /// a kind is stored in it
    #[arg(long, value_name = "GROUP/VERSION", help_heading = WHAT)]
    api_server_version: Vec<String>,
    /// States that kube-controller-manager has restarted since the deletion, or is stopped
    #[arg(long, help_heading = WHAT)]
    controllers_restarted: bool,
    /// Writes to a cluster that has nothing left to be compared with the backup
    #[arg(long, help_heading = WRITING)]
    unchecked: bool,
    /// Prints the plan, and writes nothing
    #[arg(long, help_heading = WRITING)]
    dry_run: bool,
    /// Doesn't ask
    #[arg(short, long, help_heading = WRITING)]
    yes: bool,
    /// New file for the values that are replaced [default: undo-TIME.jsonl]
    #[arg(long, value_name = "FILE", help_heading = WRITING)]
    save: Option<PathBuf>,
    #[command(flatten)]
    damage: SalvageArgs,
    #[command(flatten)]
    running: RunningArgs,
}

pub(crate) async fn undo(args: Args) -> Result<(), CommandError> {
    if !args.prints_text() && !args.yes && !args.dry_run {
        return Err(usage("--output json and yaml can't ask: add --dry-run or --yes"));
    }

    let input = args.common.open(Some(&args.running), args.damage).await?;
    let from = input.earlier(args.interval.earlier())?;
    let (running, _tunnel) = args.running.connect(&args.common.source).await?;

    let filter = args.common.filter();
    let options = args.options();
    let reader = Reader {
        values: &input.values,
        reads: &|_| true,
        keeps: &|key, version| options.may_write(&filter, key, version),
    };
    let scratch = &input.scratch.path;
    let undo =
        Undo { running: &running, options: &options, reader, scratch, progress: &show_stage };

    UndoCommand { args: &args, input: &input, from, filter: &filter, undo }.run().await
}

/// An undo whose backup is open, and whose cluster is connected.
struct UndoCommand<'a> {
    args: &'a Args,
    /// The store or the file with the backup.
    input: &'a OpenedSource,
    /// The moment before the mistake.
    from: Target,
    /// The selection, as the flags give it.
    filter: &'a Filter,
    undo: Undo<'a>,
}

impl UndoCommand<'_> {
    /// Reads the backup and the cluster, shows the plan, writes, and reports the result.
    async fn run(&self) -> Result<(), CommandError> {
        let Self { args, input, from, ref undo, .. } = *self;
        let mut backup = args.read_backup(input, from, undo.running, undo.reader).await?;
        let mut live = self.read_cluster(&mut backup.moments).await?;

        // One etcd can hold the objects of several Kubernetes control planes. Unless the user names
        // them, the undo is confined to one.
        let in_all_planes = backup.resolve(self.filter, Some(&mut live.keys)).map_err(|error| {
            input.advise_earlier_revision(error, from, self.filter, FROM_REVISION_FLAG)
        })?;
        let mut selection = in_all_planes.clone();
        if args.common.control_plane.is_empty() {
            selection = backup.confine(selection)?;
        }

        let mut plan = undo.plan(&mut backup.moments, &live.keys, &selection).map_err(failed)?;
        // The writes replace the verdicts in the plan, and the output shows both.
        let planned: Vec<KeyVerdict> = plan.steps.iter().map(|step| step.verdict.clone()).collect();
        let finding = plan.finding(undo.options);
        check_values(&plan, input)?;

        let interval = (&backup.earlier, backup.later.as_ref());
        if args.prints_text() {
            print_plan(&plan, interval, undo.running.cluster)?;
        }
        if plan.steps.is_empty() {
            self.explain_empty_plan(&in_all_planes)?;
        }

        let lacks_values = matches!(finding, Some(UndoFinding::Values(_)));
        let will_write = !args.dry_run && !lacks_values && planned.contains(&KeyVerdict::Write);
        let mut write_error = None;
        if will_write {
            let writer = self.confirm_writes(&plan, &live.keys).await?;
            write_error = writer.write(&mut plan, &show_stage).await.err();
            end_progress();
        }

        // Also after an error, the output says which keys were written.
        if !args.prints_text() {
            print_plan_json(args.common.output, &plan, &planned, interval)?;
        } else if will_write {
            print_result(&plan, &planned)?;
        }

        if let Some(error) = write_error {
            // What happened after a file was saved is known only from the cluster's own history.
            let uses_history = input.source.file().is_some() && backup.later.is_none();
            let history_start = uses_history.then_some(plan.trail.complete_since);
            return Err(args.describe_write_error(&error, live.revision, history_start));
        }
        conclude_undo(&plan, finding, input, &backup.earlier)
    }

    /// Returns the running cluster's keys. Fails unless its history continues that of the backup.
    async fn read_cluster(&self, backup: &mut Moments) -> Result<State, CommandError> {
        let live = self.undo.read_cluster(backup, self.filter).await;
        end_progress();
        let live = live.map_err(|error| self.describe_read_error(&error, &backup.from))?;

        if self.args.changed {
            warn_of_lost_values(&backup.from);
        }
        Ok(live)
    }

    /// Says why the running cluster can't be used. If it doesn't seem to be the cluster that was
    /// backed up, the backup may be to blame: the `earlier` moment has no key to compare, or the
    /// file has a damaged value. The message then says so.
    fn describe_read_error(&self, error: &KeysError, earlier: &State) -> CommandError {
        let file = self.input.source.file();
        match error {
            KeysError::Unproven if earlier.keys.is_empty() => self.input.advise_earlier_revision(
                failed(error),
                self.from,
                self.filter,
                FROM_REVISION_FLAG,
            ),
            KeysError::OtherHistory(_)
                if let Some(suspect) = describe_suspect(file, revisions(earlier)) =>
            {
                failed(format!("{error}. Also, {suspect}"))
            }
            _ => failed(error),
        }
    }

    /// Says where deleted keys may be found. `selection` must cover all control planes, since the
    /// keys can be in one that has no selected key left.
    fn explain_empty_plan(&self, selection: &Filter) -> Result<(), CommandError> {
        let deletions = self.input.describe_deletions(self.from, selection, FROM_REVISION_FLAG);
        if self.args.prints_text() {
            let advice = "If keys are missing, choose an earlier moment or snapshot";
            print_line(&format!("{}.", deletions.as_deref().unwrap_or(advice)))?;
        } else if let Some(deletions) = deletions {
            warn(&deletions);
        }
        Ok(())
    }

    /// Asks the user, unless `--yes` is given. Returns a writer that saves the replaced values.
    async fn confirm_writes<'w>(
        &'w self,
        plan: &UndoPlan<'_>,
        live: &'w Keys,
    ) -> Result<Writer<'w>, CommandError> {
        if !self.args.yes {
            let confirmed = spawn_blocking(|| confirm("undo")).await.map_err(failed)?;
            confirmed?;
        }

        let replaces_values = plan.writes().any(|step| live.contains_key(step.change.key));
        let saved = if replaces_values { Some(self.args.create_save_file()?) } else { None };
        Ok(Writer { running: self.undo.running, live, values: &self.input.values, saved })
    }
}

/// Fails with all reasons why a selected key may not be as it should be.
fn conclude_undo(
    plan: &UndoPlan<'_>,
    finding: Option<UndoFinding<'_>>,
    input: &OpenedSource,
    earlier: &MomentName,
) -> Result<(), CommandError> {
    let mut reasons = Vec::new();
    let failures = plan.steps.iter().filter(|step| step.has_failed()).count();
    if failures > 0 {
        let count = count_keys(failures);
        reasons.push(format!("{count} can't be undone. backup get --raw prints an earlier value"));
    }
    reasons.extend(finding.map(|finding| describe_finding(&finding, plan, earlier)));
    reasons.extend(conclude(input.source.file()).err().map(|damage| damage.to_string()));

    if reasons.is_empty() { Ok(()) } else { Err(CommandError::Failed(reasons.join(". Also, "))) }
}

/// Says what the undo can't restore, and what to do.
fn describe_finding(
    finding: &UndoFinding<'_>,
    plan: &UndoPlan<'_>,
    earlier: &MomentName,
) -> String {
    let name = |keys: &[&[u8]]| {
        let first = printable(keys.first().copied().unwrap_or_default());
        format!("{}, such as {first}", count_keys(keys.len()))
    };

    match finding {
        UndoFinding::Values(keys) => format!(
            "the last value is compacted, lost or encrypted for {}. Nothing was written. Use a \
             later backup, or add --earlier-if-unknown: a key whose last value is unknown then \
             gets an earlier one, such as that of {earlier}",
            name(keys)
        ),
        UndoFinding::Omitted => format!(
            "neither a last value nor an earlier one is known for {}: use a later backup, or \
             create such keys again",
            name(&plan.omitted)
        ),
        UndoFinding::Gap => format!(
            "revisions between {} and {} are compacted or out of reach, so undo may have missed \
             keys that were created and deleted in them. Check that the plan has all your keys. \
             If it lacks one, run undo again with a backup store, or with a snapshot that has the \
             key",
            plan.trail.start, plan.trail.complete_since
        ),
    }
}

/// Warns of the changed keys whose earlier values a damaged file has lost.
fn warn_of_lost_values(earlier: &State) {
    // `Undo::read_cluster` has filled each lost key with its present version, so a changed one is
    // newer than the moment itself.
    let lost: Vec<_> =
        revisions(earlier).filter(|(_, written)| *written > earlier.revision).collect();
    if let Some((key, _)) = lost.first() {
        warn(&format!(
            "the earlier values of {} are lost, such as {}: they stay as they are",
            count_keys(lost.len()),
            printable(key)
        ));
    }
}

/// Fails if the plan would write a value that seems damaged in the file. One corrupt Kubernetes
/// object can fail every list request for its kind.
fn check_values(plan: &UndoPlan<'_>, input: &OpenedSource) -> Result<(), CommandError> {
    let written =
        plan.writes().filter_map(|step| Some((step.change.key, step.change.before?.mod_revision)));
    describe_suspect(input.source.file(), written).map_or(Ok(()), |suspect| {
        Err(CommandError::Failed(format!(
            "{suspect}. backup get --raw prints them. Nothing was written"
        )))
    })
}

impl Args {
    fn prints_text(&self) -> bool {
        self.common.output == Output::Text
    }

    /// Says how to go on after a failed write. The cluster has reached `revision`. If the last
    /// values come from the cluster's history, that begins at `history_start`.
    fn describe_write_error(
        &self,
        error: &KeysError,
        revision: i64,
        history_start: Option<i64>,
    ) -> CommandError {
        if !matches!(error, KeysError::Etcd(cause) if cause.is(Kind::NoSpace)) {
            return CommandError::Failed(escaped(&format!(
                "{error}; run the same command again to continue"
            )));
        }

        let remedy = match self.running.name(&self.common.source) {
            Some(name) => {
                let namespace = self
                    .common
                    .source
                    .store
                    .cluster
                    .namespace()
                    .map(|namespace| format!(" -n {}", in_shell(namespace)));
                let etcd = in_shell(name) + &namespace.unwrap_or_default();
                format!(
                    "etcd-warden backup save {etcd} full.db, etcd-warden compact {etcd} and \
                     etcd-warden defragment {etcd}"
                )
            }
            None => format!(
                "etcdctl snapshot save full.db, etcdctl compact {revision}, \
                 etcdctl defrag --cluster and etcdctl alarm disarm"
            ),
        };

        // The remedy compacts the cluster's history. If the last values come from there, the next
        // run must take them from the snapshot full.db, which the remedy saves first.
        let again = match (history_start, self.values()) {
            (None, _) | (_, RestoredValues::Earlier) => "the same command again".to_owned(),
            (Some(since), values) => format!(
                "the command again with full.db {FROM_REVISION_FLAG}{since} as its source, which \
                 keeps the last values that the compaction removes{}",
                if values == RestoredValues::Last { "" } else { ", and then as it was" }
            ),
        };

        CommandError::Failed(escaped(&format!(
            "{error}. First make room: run {remedy}. If that frees too little, raise the quota. \
             Then run {again}"
        )))
    }

    const fn values(&self) -> RestoredValues {
        if self.earlier_if_unknown {
            RestoredValues::LastOrEarlier
        } else if self.earlier_values || self.created || (self.changed && !self.last_values) {
            // `--created` and `--changed` undo writes, so a deleted key's last value may itself be
            // one of the mistaken writes.
            RestoredValues::Earlier
        } else {
            RestoredValues::Last
        }
    }

    fn options(&self) -> Options {
        let Self { changed, created, transient, controllers_restarted, unchecked, .. } = *self;
        Options {
            changed,
            created,
            transient,
            values: self.values(),
            controllers_restarted,
            unchecked,
            encryption_keys: self.api_server_key.clone(),
            api_versions: self.api_server_version.clone(),
        }
    }

    async fn read_backup(
        &self,
        input: &OpenedSource,
        from: Target,
        running: &Running,
        reader: Reader<'_>,
    ) -> Result<Read, CommandError> {
        let to = self.interval.later();
        let store = match &input.source {
            BackupSource::Store(store) => store,
            BackupSource::File(_) if to == Some(from) => {
                return Err(usage("--to is the snapshot itself: leave it out, or write --to now"));
            }
            BackupSource::File(file) => {
                verify(file)?;
                refuse_corrupt(file)?;
                return Read::from_file(file, from, to, reader, Follow::Yes);
            }
        };

        let from = self.prepare(store, from, running).await?;
        let to = match to {
            Some(target) => Some(self.prepare(store, target, running).await?),
            None => None,
        };
        Read::from_store(
            &self.common,
            store,
            &input.scratch,
            &from,
            to.as_ref(),
            reader,
            Follow::Yes,
        )
        .await
    }

    /// Plans the recovery of a moment. If several clusters have the moment, chooses the running
    /// cluster.
    async fn prepare(
        &self,
        store: &Store,
        target: Target,
        running: &Running,
    ) -> Result<Prepared, CommandError> {
        let moment = Moment { target, cluster: self.interval.cluster()? };
        let prepared = match Prepared::read(store, moment).await {
            Ok(prepared) => prepared,
            Err(RecoveryError::Refused(
                PlanBlocker::Ambiguous { .. } | PlanBlocker::Heads { .. },
            )) if moment.cluster.is_none() => {
                prepare(store, Moment { target, cluster: Some(running.cluster) }).await?
            }
            Err(error) => return Err(describe_prepare_error(error, target)),
        };

        // An imported snapshot doesn't have the id of the cluster that it came from.
        if let Some(timeline) = prepared.timeline().filter(|timeline| !timeline.is_imported()) {
            running.check_id(timeline.id.cluster).map_err(failed)?;
        }
        Ok(prepared)
    }

    fn create_save_file(&self) -> Result<File, CommandError> {
        let path = self.save.clone().unwrap_or_else(|| {
            format!("undo-{}.jsonl", Timestamp::now().strftime("%Y%m%d-%H%M%S%.3f")).into()
        });
        let file = create_private(&path).map_err(|error| {
            CommandError::Failed(format!(
                "can't create {}: {error}; give a new file with --save. Nothing was written",
                path.display()
            ))
        })?;

        crate::base::telemetry::write(
            format!("Replaced values are saved in {}.\n", path.display()).as_bytes(),
        );
        Ok(file)
    }
}
