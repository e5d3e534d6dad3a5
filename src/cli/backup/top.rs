//! `top`: shows what fills a database.

use std::cmp::Reverse;
use std::ffi::OsString;
use std::num::NonZero;
use std::os::unix::ffi::OsStrExt as _;
use std::time::Duration;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use jiff::Timestamp;
use serde_json::{Value, json};

use super::damage::{SalvageArgs, add_to_json, conclude, failed_in};
use super::keys::print::{print_line, print_table};
use super::source::{BackupSource, KeysSource, describe_source, prepare};
use super::until_signal;
use super::{TimelineArgs, end_progress, failed, save, show_progress, shown, warn};
use crate::backup::activity::visit_writes;
use crate::backup::data_dir::database::Revisions;
use crate::backup::data_dir::snapshot::{Changes, SnapshotFile};
use crate::backup::keys::state::KeysError;
use crate::backup::keys::usage::{Group, Grouping, Tally, Usage};
use crate::backup::prepared::Prepared;
use crate::backup::runs::Period;
use crate::backup::scratch::Scratch;
use crate::backup::store::Store;
use crate::base::text::{escaped, printable, size};
use crate::base::util::moment::{Moment, Target};
use crate::cli::format::Output;
use crate::cli::values::duration;
use crate::cli::{CommandError, run_until_done, usage};
use crate::controller::render::backup_store;

const ROWS: &str = "Rows";

/// The flags of `top`.
#[derive(Debug, clap::Args)]
#[command(
    mut_args(describe_source),
    after_help = "\
Examples:
  etcd-warden top main -n shop
  etcd-warden top snapshot.db --by namespace
  etcd-warden top s3://backups/main --prefix /orders/ --sort-by writes

For an Etcd, it downloads a member's snapshot. Writes are counted in the WAL of a store."
)]
pub(crate) struct Args {
    #[command(flatten)]
    source: KeysSource,
    #[command(flatten)]
    cluster: TimelineArgs,
    /// Only keys with this beginning
    #[arg(long, value_name = "KEY", help_heading = ROWS)]
    prefix: Option<OsString>,
    /// How Kubernetes objects are grouped [default: kind,namespace; with --prefix or --depth:
    /// prefix]
    #[arg(long, value_name = "WHAT", value_delimiter = ',', help_heading = ROWS)]
    by: Vec<By>,
    /// Number of segments after the prefix that a row has [default: 1]
    #[arg(long, value_name = "NUMBER", help_heading = ROWS)]
    depth: Option<NonZero<usize>>,
    /// The order of the rows
    #[arg(long, value_name = "COLUMN", default_value = "size", help_heading = ROWS)]
    sort_by: TopColumn,
    /// Number of rows in the table, or 0 for all. JSON has all
    #[arg(long, value_name = "NUMBER", default_value = "20", help_heading = ROWS)]
    limit: usize,
    /// Counts the writes of this time, before the end of the backup
    #[arg(
        long,
        value_name = "DURATION",
        default_value = "1h",
        value_parser = duration,
        help_heading = ROWS
    )]
    since: Duration,
    /// Output format
    #[arg(short, long, value_name = "FORMAT", default_value = "text", help_heading = ROWS)]
    output: Output,
    #[command(flatten)]
    damage: SalvageArgs,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
enum By {
    Kind,
    Namespace,
    ControlPlane,
    Prefix,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
enum TopColumn {
    Size,
    Keys,
    Live,
    History,
    Writes,
}

/// The usage that was read from a database.
struct DatabaseUsage {
    tally: Tally,
    revisions: Revisions,
    /// Size of the database in bytes. `None` if the database comes from a replay.
    size: Option<u64>,
    /// The period in which writes were counted.
    period: Option<Period>,
    /// The snapshot file, if the user has named one.
    file: Option<Box<SnapshotFile>>,
}

pub(crate) fn run(args: Args) -> Result<(), CommandError> {
    run_until_done(until_signal(async move {
        let found = args.read(&args.source.scratch()?).await?;
        if args.sort_by == TopColumn::Writes && found.period.is_none() {
            return Err(usage("only a store with a WAL has writes: try --sort-by history"));
        }

        let mut groups = found.tally.groups(args.grouping(&found.tally));
        if groups.is_empty() && args.prefix.is_some() {
            return Err(failed("no key has that prefix: --by prefix lists the prefixes"));
        }

        groups.sort_by_key(|(_, usage)| Reverse(args.sort_by.value(usage)));
        let loss = found.file.as_ref().map_or_default(|file| file.loss());
        match args.output.document(&add_to_json(found.to_json(&groups), &loss))? {
            Some(document) => print_line(document.trim_end())?,
            None => found.print(&groups, &args)?,
        }
        conclude(found.file.as_deref())
    }))
}

impl TopColumn {
    const fn value(self, usage: &Usage) -> u64 {
        match self {
            Self::Size => usage.live_bytes + usage.history_bytes,
            Self::Keys => usage.keys,
            Self::Live => usage.live_bytes,
            Self::History => usage.history_bytes,
            Self::Writes => usage.writes,
        }
    }
}

impl Args {
    fn grouping(&self, tally: &Tally) -> Grouping {
        let is_default = self.by.is_empty() && self.prefix.is_none() && self.depth.is_none();
        let [by_kind, by_namespace] =
            [By::Kind, By::Namespace].map(|by| is_default || self.by.contains(&by));
        // One etcd can hold several Kubernetes clusters, here called control planes. Their
        // namespaces of the same name are unrelated, so they get separate rows.
        let by_plane =
            self.by.contains(&By::ControlPlane) || (by_namespace && tally.has_several_planes());
        Grouping { by_kind, by_namespace, by_plane, depth: self.depth.map_or(1, NonZero::get) }
    }

    /// Measures a member's snapshot for an Etcd, a file itself, or the newest state of a store.
    /// Counts the writes too if there is a store with a WAL.
    async fn read(&self, scratch: &Scratch) -> Result<DatabaseUsage, CommandError> {
        let newest = Moment { target: Target::Latest, cluster: self.cluster.id() };
        let access = &self.source.store.cluster;
        if let Some(name) = self.source.etcd() {
            self.source.refuse_flags_for_files(self.damage)?;
            let (named, etcd) = self.source.store.find_etcd(name).await?;
            let (file, _) = save::fetch((access, &named, &etcd), None, scratch).await?;
            let mut found = self.tally(&file, Some(file.size)).map_err(failed)?;
            let has_backups = backup_store(&etcd).is_ok();
            if has_backups {
                let count = async {
                    let Some(store) = named.store(&etcd).await? else { return Ok(()) };
                    self.count_writes(&mut found, &store, &prepare(&store, newest).await?).await
                };
                count
                    .await
                    .unwrap_or_else(|error| warn(&format!("writes aren't counted: {error}")));
            }

            return Ok(found);
        }

        if access.namespace().is_some() {
            return Err(usage(
                "--namespace is that of an Etcd: to see namespaces, write --by namespace",
            ));
        }

        let store = match self.source.open(scratch, self.damage).await? {
            BackupSource::File(file) => {
                let found = self.tally(&*file, Some(file.size)).map_err(failed_in(&file))?;
                return Ok(DatabaseUsage { file: Some(file), ..found });
            }
            BackupSource::Store(store) => store,
        };

        let prepared = prepare(&store, newest).await?;
        let outcome = prepared
            .recover(&store, &self.source.tools.find().await?, &scratch.path, &show_progress)
            .await;
        end_progress();

        let mut found =
            self.tally(&*outcome.map_err(failed)?.recovered.database, None).map_err(failed)?;
        self.count_writes(&mut found, &store, &prepared).await?;
        Ok(found)
    }

    fn tally(
        &self,
        database: &(impl Changes + ?Sized),
        size: Option<u64>,
    ) -> Result<DatabaseUsage, KeysError> {
        let (tally, revisions) =
            Tally::read(database, self.prefix.as_deref().unwrap_or_default().as_bytes())?;
        Ok(DatabaseUsage { tally, revisions, size, period: None, file: None })
    }

    async fn count_writes(
        &self,
        found: &mut DatabaseUsage,
        store: &Store,
        prepared: &Prepared,
    ) -> Result<(), CommandError> {
        let Some(timeline) = prepared.timeline().filter(|it| !it.parts.is_empty()) else {
            // The backup has no WAL.
            return Ok(());
        };

        let until = timeline.end().unwrap_or_default();
        let since = until.checked_sub(self.since).unwrap_or(Timestamp::MIN);
        visit_writes(store, timeline, since, |key| found.tally.add_write(key))
            .await
            .map_err(failed)?;

        // The WAL may begin later than `--since` asks for.
        let wal_start = timeline
            .periods()
            .iter()
            .find(|period| period.until >= since)
            .map_or(since, |period| period.from);
        found.period = Some(Period { from: since.max(wal_start), until });
        Ok(())
    }
}

fn sum_usage(groups: &[(Group<'_>, Usage)]) -> Usage {
    let mut sum = Usage::default();
    for (_, usage) in groups {
        sum += *usage;
    }
    sum
}

impl DatabaseUsage {
    fn to_json(&self, groups: &[(Group<'_>, Usage)]) -> Value {
        let total = self.group_to_json(&Group::default(), &sum_usage(groups));
        let groups: Value =
            groups.iter().map(|(group, usage)| self.group_to_json(group, usage)).collect();
        let writes = self.period.map(|Period { from, until }| {
            json!({
                "from": format!("{from:.0}"),
                "until": format!("{until:.0}")
            })
        });

        json!({
            "revision": self.revisions.last,
            "compactedRevision": self.revisions.compacted,
            "databaseBytes": self.size,
            "writes": writes,
            "total": total,
            "groups": groups,
        })
    }

    fn group_to_json(&self, group: &Group<'_>, usage: &Usage) -> Value {
        let fields = json!({
            "prefix": group.prefix.map(printable),
            "prefixBase64": group.prefix.map(|prefix| BASE64_STANDARD.encode(prefix)),
            "controlPlane": group.plane.map(ToString::to_string),
            "kind": group.kind,
            "namespace": group.namespace,
            "writes": self.period.map(|_| usage.writes),
            "keys": usage.keys,
            "liveBytes": usage.live_bytes,
            "historyBytes": usage.history_bytes,
        });

        // A merge omits the fields that are null.
        let mut item = json!({});
        json_patch::merge(&mut item, &fields);
        item
    }

    fn print(&self, groups: &[(Group<'_>, Usage)], args: &Args) -> Result<(), CommandError> {
        let shown_rows = if args.limit == 0 { groups.len() } else { args.limit.min(groups.len()) };
        let (first, rest) = groups.split_at(shown_rows);
        let rows = first.iter().map(|(group, usage)| {
            [
                usage.keys.to_string(),
                size(usage.live_bytes),
                size(usage.history_bytes),
                self.period.map_or_default(|_| usage.writes.to_string()),
                group.kind.map_or_default(escaped),
                group
                    .namespace
                    .map_or_default(|name| escaped(if name.is_empty() { "-" } else { name })),
                group.plane.map_or_default(|plane| escaped(&plane.to_string())),
                group.prefix.map_or_default(printable),
            ]
        });

        print_table(
            ["KEYS", "LIVE", "HISTORY", "WRITES", "KIND", "NAMESPACE", "CONTROL PLANE", "PREFIX"],
            rows,
            |_| Ok(String::new()),
        )?;

        if !rest.is_empty() {
            print_line(&format!(
                "{} more rows have {}: --limit 0 shows them.",
                rest.len(),
                size(TopColumn::Size.value(&sum_usage(rest)))
            ))?;
        }

        let total = sum_usage(groups);
        print_line(&format!(
            "At revision {}: {} keys with {}, and {} of history, which a compaction removes.",
            self.revisions.last,
            total.keys,
            size(total.live_bytes),
            size(total.history_bytes)
        ))?;

        if args.prefix.is_none()
            && let Some(database_bytes) = self.size
        {
            print_line(&format!(
                "The database has {}, with its free space, which a defragmentation returns.",
                size(database_bytes)
            ))?;
        }

        self.period.map_or(Ok(()), |Period { from, until }| {
            print_line(&format!(
                "{} writes and deletions were requested from {} to {} UTC.",
                total.writes,
                shown(from),
                shown(until)
            ))
        })
    }
}
