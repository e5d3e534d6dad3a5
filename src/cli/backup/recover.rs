//! `backup restore` and `backup export`: recover a moment.

use std::ffi::OsString;
use std::fmt::Write as _;
use std::path::{Path, PathBuf};
use std::{fs, io};

use jiff::Timestamp;

use super::{
    ETCD, MOMENT, MomentArgs, STORE, StoreArgs, end_progress, failed, show_progress, shown,
    shown_origin, shown_timeline, warn,
};
use crate::backup::cursor::parts_until;
use crate::backup::plan::{plan, plan_druid};
use crate::backup::prepared::{Outcome, Prepared, Source};
use crate::backup::replay::append_checksum;
use crate::backup::request::V2_WARNING;
use crate::backup::runs::Period;
use crate::backup::scratch::{Scratch, is_scratch, parent};
use crate::backup::timeline::Timeline;
use crate::backup::tools::{Member, Tools, ToolsError};
use crate::base::text::size;
use crate::base::util::moment::Target;
use crate::cli::CommandError;
use crate::cli::output::print_as_is;

/// etcd's default peer URL, which only suits a single-member cluster on this machine.
const LOCAL_PEER_URL: &str = "http://localhost:2380";

/// What to recover.
#[derive(Debug, clap::Args)]
pub(super) struct SourceArgs {
    #[command(flatten)]
    store: StoreArgs,
    #[command(flatten)]
    moment: MomentArgs,
    /// Recovers from the backups that etcd-druid has taken [default: if they have the moment]
    #[arg(long, help_heading = STORE, conflicts_with_all = ["before", "cluster"])]
    etcd_druid: bool,
    /// Prints which objects would be read, and creates nothing. It doesn't check their content
    #[arg(long, help_heading = MOMENT)]
    dry_run: bool,
    #[command(flatten)]
    tools: ToolsArgs,
}

/// Where etcd's programs are.
#[derive(Debug, clap::Args)]
pub(super) struct ToolsArgs {
    /// Directory with etcd and etcdutl, of the release that wrote the backup or a later one
    /// [default: PATH]
    #[arg(long, value_name = "DIRECTORY", help_heading = ETCD)]
    pub(super) etcd_dir: Option<PathBuf>,
}

impl ToolsArgs {
    pub(super) async fn find(&self) -> Result<Tools, CommandError> {
        let search = self.etcd_dir.clone().map(OsString::from).or_else(|| std::env::var_os("PATH"));
        match (Tools::find(&search.unwrap_or_default()).await, &self.etcd_dir) {
            (Err(ToolsError::Missing(name)), Some(directory)) => {
                Err(CommandError::Failed(format!(
                    "--etcd-dir {} has no {name}: it needs etcd and etcdutl",
                    directory.display()
                )))
            }
            (found, _) => found.map(Tools::tied_to_this_process).map_err(failed),
        }
    }
}

/// The flags of `backup restore`.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  etcd-warden backup restore s3://backups/main /var/lib/etcd-new
  etcd-warden backup restore s3://backups/main /var/lib/etcd-new --before 812345

The old members must never run again next to the new ones. For a cluster of three, recover one
member, start it, and add the others with etcdctl member add.")]
pub(super) struct RestoreArgs {
    #[command(flatten)]
    source: SourceArgs,
    /// The data directory to create. It may be an empty one, such as a mount point
    #[arg(value_name = "DIRECTORY")]
    directory: PathBuf,
    /// Name of the member
    #[arg(long, value_name = "NAME", help_heading = ETCD, default_value = "default")]
    name: String,
    /// Peer URL of the member
    #[arg(
        long,
        value_name = "URL",
        help_heading = ETCD,
        default_value = LOCAL_PEER_URL,
        value_parser = parse_peer_urls
    )]
    initial_advertise_peer_urls: String,
    /// Keeps the revisions as they were. Clients that watched the old cluster, such as those of
    /// Kubernetes, then miss changes
    #[arg(long, help_heading = ETCD)]
    keep_revisions: bool,
}

/// The flags of `backup export`.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  etcd-warden backup export s3://backups/main main.db
  etcd-warden backup export s3://backups/main main.db --at 14:05")]
pub(super) struct ExportArgs {
    #[command(flatten)]
    source: SourceArgs,
    /// The snapshot to create
    #[arg(value_name = "FILE")]
    file: PathBuf,
}

fn parse_peer_urls(text: &str) -> Result<String, &'static str> {
    let has_schemes = text.split(',').all(|url| url.contains("://"));
    has_schemes
        .then(|| text.to_owned())
        .ok_or("write a URL with its scheme and port, such as https://10.0.0.1:2380")
}

pub(super) async fn restore(args: RestoreArgs) -> Result<(), CommandError> {
    let directory = &args.directory;
    let exists = fs::symlink_metadata(directory).is_ok();
    if exists && !is_empty(directory) {
        let name = directory.display();
        return Err(CommandError::Usage(format!(
            "{name} exists: give the store first, and then a new or an empty directory; nothing is \
             overwritten"
        )));
    }

    // Recover on the file system of `directory`, so that the result appears by one rename.
    let scratch_parent = if exists { directory } else { parent(directory) };
    let Some(RecoveredMoment { outcome, description, tools, scratch }) =
        args.source.recover(scratch_parent).await?
    else {
        // A dry run, which has printed its plan.
        return Ok(());
    };

    let name = args.name;
    let urls = args.initial_advertise_peer_urls;
    let token = format!("restored-{:016x}", fastrand::u64(..));
    let cluster = urls.split(',').map(|url| format!("{name}={url}")).collect::<Vec<_>>().join(",");
    let mut member = Member::restored(&name, cluster, urls, token);
    if args.keep_revisions {
        member.revision_bump = None;
    }

    let new_data_dir = scratch.path.join("data");
    let revision = outcome.restore(&tools, &new_data_dir, &member).await.map_err(failed)?;
    let moved = if exists {
        // The directory may be a mount point, which a rename can't replace.
        fs::rename(new_data_dir.join("member"), directory.join("member"))
    } else {
        fs::rename(new_data_dir, directory)
    };
    moved
        .and_then(|()| fs::File::open(scratch_parent)?.sync_all())
        .map_err(|error| unwritten(directory, &error))?;

    let mut text = format!(
        "{}The data directory {} is ready, and starts at revision {revision}. Start etcd with \
         it:\n  etcd --name {} --data-dir {} --initial-advertise-peer-urls {} …\n",
        description,
        directory.display(),
        member.name,
        directory.display(),
        member.peer_urls,
    );

    if member.peer_urls == LOCAL_PEER_URL {
        text.push_str(
            "No other member can join it at that URL. If one is to, restore with \
             --initial-advertise-peer-urls.\n",
        );
    }
    print_as_is(text.as_bytes())
}

pub(super) async fn export(args: ExportArgs) -> Result<(), CommandError> {
    let file = &args.file;
    must_be_new(file)?;
    let Some(RecoveredMoment { outcome, description, scratch: _scratch, .. }) =
        args.source.recover(parent(file)).await?
    else {
        // A dry run, which has printed its plan.
        return Ok(());
    };

    let (_, bump) = outcome.bump().map_err(failed)?;
    let database = &outcome.recovered.database;
    append_checksum(database).map_err(|error| unwritten(file, &error))?;
    move_snapshot(database, file)?;
    print_as_is((description + &describe_bump(file, bump)).as_bytes())
}

pub(super) fn describe_bump(file: &Path, bump: u64) -> String {
    format!(
        "The snapshot is {}. If it replaces the cluster, give etcdutl snapshot restore these flags \
         on every member:\n  --bump-revision={bump} --mark-compacted\n",
        file.display()
    )
}

pub(super) fn must_be_new(file: &Path) -> Result<(), CommandError> {
    if fs::symlink_metadata(file).is_err() {
        return Ok(());
    }
    Err(CommandError::Usage(format!(
        "{} exists: give a new file, nothing is overwritten",
        file.display()
    )))
}

/// Moves a finished snapshot to `file`, which must still be new, and syncs its directory.
pub(super) fn move_snapshot(snapshot: &Path, file: &Path) -> Result<(), CommandError> {
    must_be_new(file)?;
    let moved = fs::rename(snapshot, file).and_then(|()| fs::File::open(parent(file))?.sync_all());
    moved.map_err(|error| unwritten(file, &error))
}

pub(super) fn unwritten(path: &Path, error: &io::Error) -> CommandError {
    CommandError::Failed(format!("can't write {}: {error}", path.display()))
}

/// Whether a directory has nothing but what a new file system and a killed recovery leave.
fn is_empty(directory: &Path) -> bool {
    let is_leftover = |entry: fs::DirEntry| entry.file_name() == "lost+found" || is_scratch(&entry);
    fs::read_dir(directory)
        .is_ok_and(|mut entries| entries.all(|entry| entry.is_ok_and(is_leftover)))
}

/// Names a timeline, with a remark if another one has replaced it.
fn describe_timeline(prepared: &Prepared, timeline: &Timeline) -> String {
    if prepared.is_former {
        format!("{} (not the newest in the store)", timeline.id)
    } else {
        shown_timeline(timeline.id)
    }
}

/// Says when a cluster had a state.
pub(super) fn describe_time(Period { from, until }: Period) -> String {
    let has_no_end = until == Timestamp::MAX;
    if has_no_end {
        format!("after {}", shown(from))
    } else if until.duration_since(from).as_secs() < 2 {
        // The backup records the time once a second, so this is as exact as it gets.
        shown(until).to_string()
    } else {
        format!("between {} and {}", shown(from), shown(until))
    }
}

fn describe_outcome(prepared: &Prepared, Outcome { recovered, time, .. }: &Outcome) -> String {
    let time = describe_time(*time);
    let origin = match &prepared.source {
        Source::Wal { timeline, .. } => {
            format!(
                "  cluster  {}\n  index    {}\n",
                describe_timeline(prepared, timeline),
                recovered.index
            )
        }
        Source::Druid { chain, .. } => format!("  from     {}\n", shown_origin(chain)),
    };
    format!("Recovered revision {}.\n{origin}  time     {time} UTC\n", recovered.revision)
}

/// Describes a plan. Writing to a string can't fail.
pub(crate) fn describe_plan(prepared: &Prepared) -> String {
    let Prepared { target, source, .. } = prepared;
    let mut text = "Would recover:\n".to_owned();
    let end = match source {
        Source::Wal { timeline, fulls, last } => {
            let _ = writeln!(text, "  cluster   {}", describe_timeline(prepared, timeline));
            let Some(full) = fulls.first() else { return text };
            let _ = writeln!(
                text,
                "  snapshot  {}, taken {} UTC",
                full.snapshot_name(),
                shown(full.taken)
            );
            let parts = parts_until(timeline, full, *last);
            let bytes = size(parts.iter().filter_map(|part| timeline.sizes.get(part)).sum());
            // For a revision, only the replay finds the last WAL entry.
            let bound = if last.is_some() { "" } else { "at most " };
            let _ = writeln!(text, "  WAL       {bound}{} of its parts, {bytes}", parts.len());

            if let Some(older) = fulls.get(1) {
                let _ = writeln!(text, "  fallback  {}", older.snapshot_name());
            }

            if let Some(last) = last {
                let _ = writeln!(text, "  index     {last}");
            }
            timeline.reach(full).until
        }
        Source::Druid { chain, sizes, .. } => {
            let full = &chain.full;
            let bytes = size(sizes.iter().sum());
            let _ = writeln!(text, "  from      {}", shown_origin(chain));
            let _ = writeln!(text, "  snapshot  {}, taken {} UTC", full.name, shown(full.taken));
            let _ = writeln!(text, "  deltas    {}, {bytes}", sizes.len());
            chain.newest().taken
        }
    };

    let _ = match *target {
        Target::Latest => writeln!(text, "  time      {} UTC", shown(end)),
        Target::Time(time) => writeln!(text, "  time      {} UTC", shown(time)),
        Target::Revision(revision) => writeln!(text, "  revision  {revision}"),
        Target::Before(_) => Ok(()),
    };
    text
}

/// A recovered state in its scratch directory.
struct RecoveredMoment {
    outcome: Outcome,
    description: String,
    tools: Tools,
    scratch: Scratch,
}

impl SourceArgs {
    /// Recovers the moment in a scratch directory within `place`. Returns `None` after a dry run.
    async fn recover(&self, place: &Path) -> Result<Option<RecoveredMoment>, CommandError> {
        let store = self.store.open_existing().await?;
        let planner = if self.etcd_druid { plan_druid } else { plan };
        let prepared =
            Prepared::read_with(&store, self.moment.moment()?, planner).await.map_err(failed)?;
        if self.dry_run {
            prepared.check_revision(&store).await.map_err(failed)?;
            return print_as_is(describe_plan(&prepared).as_bytes()).map(|()| None);
        }

        let tools = self.tools.find().await?;
        let scratch = Scratch::create(place).map_err(failed)?;
        let outcome = prepared.recover(&store, &tools, &scratch.path, &show_progress).await;
        end_progress();

        let outcome = outcome.map_err(failed)?;
        for damage in &outcome.skipped {
            warn(&format!("{damage}; an older snapshot was used instead"));
        }
        if outcome.lacks_v2 {
            warn(V2_WARNING);
        }

        Ok(Some(RecoveredMoment {
            description: describe_outcome(&prepared, &outcome),
            outcome,
            tools,
            scratch,
        }))
    }
}
