//! `backup diff`: lists what was deleted, changed and created between two moments.

use std::fmt::Write as _;
use std::path::PathBuf;

use serde_json::{Value, json};

use super::print::{keyed, kind, print_document, print_line, print_table, version_json};
use super::read::{Follow, MomentKeys, Read, revisions};
use super::{KeyArgs, OUTPUT, OpenedSource, RunningArgs};
use crate::backup::data_dir::snapshot::SnapshotFile;
use crate::backup::keys::continuity;
use crate::backup::keys::filter::{ChangedKey, Filter};
use crate::backup::keys::state::{Reader, Values};
use crate::backup::keys::trail::Moments;
use crate::base::text::printable;
use crate::base::util::moment::{Moment, Target};
use crate::cli::backup::damage::{SalvageArgs, WalArgs, conclude, describe_suspect, verify};
use crate::cli::backup::moment::IntervalArgs;
use crate::cli::backup::source::{BackupSource, describe_source, open_file, prepare};
use crate::cli::backup::{failed, warn};
use crate::cli::format::Output;
use crate::cli::{CommandError, usage};

/// The flags of `backup diff`.
#[derive(Debug, clap::Args)]
#[command(
    mut_args(describe_source),
    after_help = "\
Examples:
  etcd-warden backup diff monday.db tuesday.db
  etcd-warden backup diff snapshot.db --endpoints 10.0.0.1:2379
  etcd-warden backup diff main -n shop --from 10m
  etcd-warden backup diff s3://backups/main --from before:812345 --to 14:06 --in-namespace shop"
)]
pub(crate) struct Args {
    #[command(flatten)]
    common: KeyArgs,
    /// A later snapshot file [default for a file: the running cluster]
    #[arg(value_name = "FILE")]
    other: Option<PathBuf>,
    #[command(flatten)]
    interval: IntervalArgs,
    /// Prints the values too
    #[arg(long, help_heading = OUTPUT)]
    values: bool,
    #[command(flatten)]
    running: RunningArgs,
}

pub(crate) async fn diff(args: Args) -> Result<(), CommandError> {
    let opened = args.common.open(Some(&args.running), SalvageArgs::default()).await?;
    let later_file = match (&opened.source, &args.other) {
        (BackupSource::File(_), Some(path)) => {
            Some(open_file(path, &opened.scratch, SalvageArgs::default(), &WalArgs::default())?)
        }
        _ => None,
    };

    print_changes(&args, &opened, later_file.as_ref()).await?;
    conclude(opened.source.file())?;
    conclude(later_file.as_ref())
}

async fn print_changes(
    args: &Args,
    opened: &OpenedSource,
    later_file: Option<&SnapshotFile>,
) -> Result<(), CommandError> {
    let filter = args.common.filter();
    let values = &opened.values;
    let mut read = args.read(opened, later_file, &filter).await?;
    let filter = read.resolve(&filter, None)?;

    let earlier = &read.earlier;
    let later = read.later.as_ref().unwrap_or(earlier);
    let Moments { from, to, .. } = &read.moments;
    let changes = filter.compare(&from.keys, &to.as_ref().unwrap_or(from).keys);

    let earlier_writes =
        changes.iter().filter_map(|change| Some((change.key, change.before?.mod_revision)));
    if let Some(suspect) = describe_suspect(opened.source.file(), earlier_writes) {
        warn(&suspect);
    }

    if args.common.output != Output::Text {
        let shown_values = args.values.then_some(values);
        let items = changes.iter().map(|change| change_to_json(change, shown_values));
        return print_document(
            args.common.output,
            &json!({"from": earlier.to_json(), "to": later.to_json()}),
            items,
        );
    }

    let rows = changes.iter().map(|change| {
        [change.word().to_owned(), kind(change.before.or(change.after)), printable(change.key)]
    });
    print_table(["CHANGE", "KIND", "KEY"], rows, |at| {
        let mut text = String::new();
        if !args.values {
            return Ok(text);
        }

        let Some(change) = changes.get(at) else { return Ok(text) };
        for (sign, version) in [('-', change.before), ('+', change.after)] {
            let Some(version) = version else { continue };
            let _ = writeln!(text, "  {sign} {}", printable(&values.get(version).map_err(failed)?));
        }
        Ok(text)
    })?;

    let deleted = changes.iter().filter(|change| change.after.is_none()).count();
    let created = changes.iter().filter(|change| change.before.is_none()).count();
    let modified = changes.len() - deleted - created;
    print_line(&format!(
        "{deleted} deleted, {modified} changed and {created} created, from {earlier} to {later}."
    ))
}

fn change_to_json(change: &ChangedKey<'_>, values: Option<&Values>) -> Result<Value, CommandError> {
    let before = change.before.map(|version| version_json(version, values)).transpose()?;
    let after = change.after.map(|version| version_json(version, values)).transpose()?;
    Ok(keyed(change.key, json!({"change": change.word(), "before": before, "after": after})))
}

impl Args {
    /// Reads both moments. A store has both. For a file, the later moment is in `later_file` if one
    /// is given, or else in the same file if `--to` names one, or else in the running cluster.
    async fn read(
        &self,
        opened: &OpenedSource,
        later_file: Option<&SnapshotFile>,
        filter: &Filter,
    ) -> Result<Read, CommandError> {
        let OpenedSource { source, values, scratch } = opened;
        let reader = Reader {
            values,
            reads: &|key| filter.needs(key),
            keeps: &|key, _| self.values && key.starts_with(&filter.prefix),
        };

        let from = opened.earlier(self.interval.earlier())?;
        let to = self.interval.later();
        let file = match source {
            BackupSource::File(file) => file,
            BackupSource::Store(_) if self.other.is_some() || self.running.etcd.is_some() => {
                let why = "a store is compared with itself: choose --from and --to, or save a \
                           moment with backup export";
                return Err(usage(why));
            }
            BackupSource::Store(store) => {
                let cluster = self.interval.cluster()?;
                let moment = |target| prepare(store, Moment { target, cluster });
                let from = moment(from).await?;
                let to = moment(to.unwrap_or(Target::Latest)).await?;
                let read = Read::from_store(
                    &self.common,
                    store,
                    scratch,
                    &from,
                    Some(&to),
                    reader,
                    Follow::No,
                )
                .await?;

                if to.target == Target::Latest
                    && let Some(later) = &read.later
                {
                    warn(&format!(
                        "the backup ends at {later}. Later writes may not be uploaded yet; backup \
                         undo --dry-run sees them"
                    ));
                }

                return Ok(read);
            }
        };

        [&**file].into_iter().chain(later_file).try_for_each(verify)?;
        let to_in_same_file = if later_file.is_some() { None } else { to };
        let mut read = Read::from_file(file, from, to_in_same_file, reader, Follow::No)?;
        let later = match (later_file, to) {
            (None, Some(_)) => return Ok(read),
            (Some(other), _) => {
                let later = MomentKeys::in_file(other, to.unwrap_or(Target::Latest), reader)?;
                if let Some(suspect) = describe_suspect(Some(other), revisions(&later.state)) {
                    warn(&suspect);
                }
                later
            }
            (None, None) => {
                let (running, _tunnel) = self.running.connect(&self.common.source).await?;
                MomentKeys::in_cluster(&running, &filter.prefix, reader).await?
            }
        };

        if continuity::compare(&read.moments.from, &later.state.keys, later.state.revision).is_err()
        {
            warn(&format!(
                "{} doesn't follow from {}: it is older or of another cluster, or a file is \
                 damaged",
                later.name, read.earlier
            ));
        }

        read.moments.to = Some(later.state);
        read.later = Some(later.name);
        Ok(read)
    }
}
