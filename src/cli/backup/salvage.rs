//! `backup salvage`: writes what is left of a damaged database or data directory to a new snapshot.
//!
//! etcd replays the member's WAL on a *base*: the source's database, another database among the
//! member's files, or an empty one. The rescue chooses the best base.

use std::fmt::Write as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use jiff::Timestamp;

use super::damage::{
    DAMAGED, USE_ANOTHER, WalArgs, announce, announce_findings, conclude_with, describe,
    describe_lost, describe_pages, name, suspects,
};
use super::recover::{ToolsArgs, describe_bump, move_snapshot, must_be_new, unwritten};
use super::source::find_file;
use super::{end_progress, failed, show_progress, warn};
use crate::backup::data_dir::database;
use crate::backup::data_dir::finding::DataFinding;
use crate::backup::data_dir::salvage::{LEASE_SECONDS, Repairs};
use crate::backup::data_dir::snapshot::{FileError, SnapshotFile};
use crate::backup::error::RecoveryError;
use crate::backup::replay::append_checksum;
use crate::backup::rescue::{
    Base, Rescue, Rescued, find_bases, findings_without_database, needed_minor,
};
use crate::backup::restore::next_revision;
use crate::backup::scratch::{Scratch, parent};
use crate::backup::tools::Tools;
use crate::base::text::{counted, escaped};
use crate::cli::CommandError;
use crate::cli::output::print_as_is;

/// The flags of `backup salvage`.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  etcd-warden backup salvage /var/lib/etcd salvaged.db
  etcd-warden backup salvage snapshot.db.gz salvaged.db
  etcd-warden backup salvage /var/lib/etcd salvaged.db --wal-dir /mnt/wal

It has etcd replay the member's WAL on the best database that it finds, and never changes the
source. If something may be missing, it says what, writes the rest, and exits with status 1.")]
pub(super) struct Args {
    /// A snapshot file, or a data directory
    #[arg(value_name = "SOURCE")]
    source: PathBuf,
    /// The snapshot to create
    #[arg(value_name = "FILE")]
    file: PathBuf,
    /// Keeps the values that look overwritten, and lists them
    #[arg(long, help_heading = DAMAGED)]
    keep_suspect: bool,
    #[command(flatten)]
    wal: WalArgs,
    #[command(flatten)]
    tools: ToolsArgs,
}

pub(super) async fn salvage(args: Args) -> Result<(), CommandError> {
    let source = find_file(&args.source)?;
    must_be_new(&args.file)?;

    let files = args.wal.member_files(&source);
    if files.has_directory(parent(&args.file)) {
        return Err(CommandError::Usage(format!(
            "{} is among the member's own files: give a file elsewhere",
            args.file.display()
        )));
    }

    let scratch = Scratch::create(parent(&args.file)).map_err(failed)?;
    let suspects = suspects(args.keep_suspect);
    // A database that can't be opened isn't the end if there is a WAL to replay on another base.
    let source_file = match SnapshotFile::salvage(&source, &scratch.path, suspects) {
        Err(error) if files.wal.is_none() || matches!(error, FileError::InUse(_)) => {
            return Err(failed(escaped(&error.to_string())));
        }
        opened => opened.map(Arc::new).map_err(|error| escaped(&error.to_string())),
    };

    let bases =
        find_bases(source_file.clone().ok(), &files, &scratch.path, suspects).map_err(failed)?;

    // etcd and etcdutl are needed only for a replay. If they are missing, the salvage goes on
    // without the WAL, unless the user has named them with `--etcd-dir`.
    let mut tools = None;
    let mut tools_error = None;
    if bases.iter().any(|base| base.wal().is_some()) {
        match args.find_tools(&bases).await {
            Ok(found) => tools = Some(found),
            Err(error) if args.tools.etcd_dir.is_some() => return Err(error),
            Err(error) => tools_error = Some(error),
        }
    }

    let rescue = Rescue {
        bases: &bases,
        tools: tools.as_ref(),
        scratch: &scratch.path,
        progress: &show_progress,
        failed: &warn_of_failed_replay,
    };
    let rescued = rescue.run().await;
    end_progress();

    let Some(rescued) = rescued.map_err(failed)? else {
        announce_findings(&findings_without_database(&bases));
        let why = source_file.map_or_else(|why| why, |file| describe_lost(&file));
        let advice = tools_error.map_or_else(
            || USE_ANOTHER.to_owned(),
            |why| format!("The WAL can be replayed, but {why}"),
        );
        return Err(CommandError::Failed(format!("{why}. {advice}")));
    };

    let bump = save(&rescued, &args.file).await?;
    // If the source could be opened, it is the first base.
    match (source_file, bases.first()) {
        (Err(why), _) => warn(&why),
        (Ok(_), Some(source_base)) if !std::ptr::eq(source_base, rescued.base) => {
            warn_of_unused(source_base);
        }
        (Ok(file), _)
            if files.wal.is_none() && !file.has_checksum && file.length_error.is_none() =>
        {
            warn(&format!(
                "{} has no checksum, so wrong bytes in it don't show. If its member's WAL is left, \
                 add --wal-dir",
                name(&file)
            ));
        }
        _ => {}
    }

    warn_of_losses(&rescued, &bases);
    // An error if anything may be missing or wrong, although the snapshot is saved.
    let exit_result =
        conclude_with(&escaped(&source.to_string_lossy()), &rescued.loss, &rescued.findings);
    if let Some(why) = tools_error
        && exit_result.is_err()
    {
        warn(&format!("the WAL wasn't replayed, because {why}"));
    }

    print_as_is(
        (describe_result(&rescued, &source) + &describe_bump(&args.file, bump)).as_bytes(),
    )?;
    exit_result
}

impl Args {
    /// Finds etcd and etcdutl. Fails if they are older than the member's etcd.
    async fn find_tools(&self, bases: &[Base]) -> Result<Tools, CommandError> {
        let tools = self.tools.find().await?;
        match needed_minor(bases) {
            Some(needed) if tools.release.minor < needed => Err(CommandError::Failed(format!(
                "etcd {} is older than the member's: give the directory of etcd {needed} or later \
                 with --etcd-dir",
                tools.release
            ))),
            _ => Ok(tools),
        }
    }
}

/// Turns the database into the snapshot `file`. Returns the value for etcdutl's `--bump-revision`.
async fn save(rescued: &Rescued<'_>, file: &Path) -> Result<u64, CommandError> {
    let last_change = database::last_change(&rescued.database).map_err(failed)?;
    let path = rescued.database.clone();
    let appended =
        tokio::task::spawn_blocking(move || append_checksum(&path)).await.map_err(failed)?;
    appended.map_err(|error| unwritten(file, &error))?;
    move_snapshot(&rescued.database, file)?;

    // Clients may have seen lost revisions beyond the last one that was read. `next_revision`
    // follows the clock, and so stays ahead of those too.
    Ok(next_revision(rescued.revision, Timestamp::now()).abs_diff(last_change))
}

fn describe_base(base: &Base) -> String {
    match &base.file {
        Some(file) => format!("revision {} of {}", base.revision(), name(file)),
        None => "an empty database".to_owned(),
    }
}

/// Describes the saved snapshot. Writing to a string can't fail.
fn describe_result(rescued: &Rescued<'_>, source: &Path) -> String {
    let mut text = format!("Saved revision {}.\n", rescued.revision);
    let base = describe_base(rescued.base);
    if rescued.replayed > 0 {
        let _ = writeln!(
            text,
            "etcd has replayed {} of the WAL on {base}.",
            counted(rescued.replayed, "request")
        );
    } else if rescued.base.file.as_ref().is_some_and(|file| file.original != source) {
        let _ = writeln!(text, "It is {base}.");
    }

    if rescued.uncommitted > 0 {
        let _ = writeln!(
            text,
            "That includes {} at the end that this member didn't know to be committed, but that \
             clients may have seen succeed.",
            counted(rescued.uncommitted, "request")
        );
    }

    if let Some(revision) = rescued.loss.exact_until() {
        let _ = writeln!(text, "The keys are exact up to revision {revision}.");
    }
    text
}

fn warn_of_failed_replay(base: &Base, error: &RecoveryError) {
    end_progress();
    warn(&format!(
        "the replay on {} has failed: {}",
        describe_base(base),
        escaped(&error.to_string())
    ));
}

/// Names the damage of a database that the result doesn't come from.
fn warn_of_unused(unused: &Base) {
    let Some(file) = &unused.file else { return };
    if unused.is_exact() {
        return;
    }

    let (loss, findings) = unused.damage();
    let lost_write =
        findings.iter().find(|finding| !finding.is_about_values()).map(DataFinding::to_string);
    let why = describe_pages(&loss)
        .or(lost_write)
        .unwrap_or_else(|| "it may be incomplete or wrong".to_owned());
    warn(&format!("{}: {why}. The result doesn't rely on that part", name(file)));
}

fn warn_of_losses(rescued: &Rescued<'_>, bases: &[Base]) {
    announce_findings(&rescued.findings);
    match &rescued.base.file {
        Some(file) => announce(file, &rescued.loss),
        None => describe(&rescued.loss).iter().for_each(|line| warn(line)),
    }

    if rescued.may_diverge() {
        warn(
            "the WAL was replayed on data that may be damaged, so a request with a condition can \
             have had another result than its client got",
        );
    }

    // The result comes from a damaged base. Mention an intact one that doesn't reach as far.
    if let Some(used) = &rescued.base.file
        && !rescued.base.is_exact()
    {
        let others = bases.iter().filter(|base| match &base.file {
            Some(file) => file.original != used.original,
            None => base.wal().is_some(),
        });
        let exact = others.filter(|base| base.is_exact()).max_by_key(|base| base.end());
        if let Some(exact) = exact.filter(|exact| exact.end() < rescued.base.end()) {
            warn(&format!(
                "starting from {} gives exact data, but only up to entry {} of {}: for that, \
                 salvage a copy of the directory without {}",
                describe_base(exact),
                exact.end(),
                rescued.base.end(),
                name(used)
            ));
        }
    }

    let Repairs { leased_keys, disables_authentication } = rescued.repairs;
    if leased_keys > 0 {
        warn(&format!(
            "the leases of {} are lost: the snapshot has new ones with the same ids, for {} \
             minutes",
            counted(leased_keys, "key"),
            LEASE_SECONDS / 60
        ));
    }

    if disables_authentication {
        warn(
            "the snapshot has authentication disabled: if the cluster had it, check its users and \
             roles, and run etcdctl auth enable before clients can reach it",
        );
    }
}
