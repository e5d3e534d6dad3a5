//! The flags of the commands that read keys from a store or from a snapshot file.

use std::path::{Path, PathBuf};

use jiff::Timestamp;

use super::damage::{
    SalvageArgs, USE_ANOTHER, USE_THE_REST, WalArgs, announce, announce_findings, conclude,
    describe_lost, suspects,
};
use super::recover::ToolsArgs;
use super::{ETCD, StoreArgs, StoreName, failed, warn};
use crate::backup::data_dir::consistency::Replay;
use crate::backup::data_dir::search::{locate, locate_lost, search};
use crate::backup::data_dir::snapshot::{Changes as _, SnapshotFile};
use crate::backup::error::RecoveryError;
use crate::backup::note::TIMELINES;
use crate::backup::object::SNAPSHOTS;
use crate::backup::prepared::Prepared;
use crate::backup::scratch::Scratch;
use crate::backup::store::{Location, Provider, Store};
use crate::base::text::{escaped, in_shell};
use crate::base::util::moment::{Moment, Target};
use crate::cli::CommandError;

/// The file that `-` stands for.
pub(super) const STDIN: &str = "/dev/stdin";

/// The flags.
#[derive(Debug, clap::Args)]
pub(super) struct KeysSource {
    #[command(flatten)]
    pub(super) store: StoreArgs,
    #[command(flatten)]
    pub(super) tools: ToolsArgs,
    /// Directory with three times the space of the database [default: the working directory]
    #[arg(long, value_name = "DIRECTORY", help_heading = ETCD)]
    scratch_dir: Option<PathBuf>,
    #[command(flatten)]
    wal: WalArgs,
}

/// Sets the help of the `SOURCE` argument, for a command that reads keys.
pub(super) fn describe_source(argument: clap::Arg) -> clap::Arg {
    if argument.get_id() != "store" {
        return argument;
    }
    argument.value_name("SOURCE").help(
        "A snapshot file, a data directory, the name of an Etcd, or a store such as \
         s3://bucket/path or ./backups",
    )
}

/// The place that keys are read from.
pub(super) enum BackupSource {
    Store(Store),
    File(Box<SnapshotFile>),
}

impl BackupSource {
    pub(super) fn file(&self) -> Option<&SnapshotFile> {
        if let Self::File(file) = self { Some(file) } else { None }
    }
}

impl KeysSource {
    pub(super) fn scratch(&self) -> Result<Scratch, CommandError> {
        Scratch::create_in(self.scratch_dir.as_deref()).map_err(failed)
    }

    /// Returns the argument if it is the name of an Etcd.
    pub(super) fn etcd(&self) -> Option<&str> {
        let StoreName::EtcdName(name) = &self.store.store else { return None };
        let is_file_name = Path::new(name).extension().is_some();
        (self.store.file().is_none() && !is_file_name).then_some(name)
    }

    /// Opens what the argument names. The first arm that fits wins, so a store is the last resort.
    pub(super) async fn open(
        &self,
        scratch: &Scratch,
        damage: SalvageArgs,
    ) -> Result<BackupSource, CommandError> {
        let open = |path: &Path| {
            open_file(path, scratch, damage, &self.wal).map(|file| BackupSource::File(file.into()))
        };
        match &self.store.store {
            // A snapshot file, or a data directory with its database.
            _ if let Some(file) = self.store.file() => {
                if self.store.may_be_etcd() {
                    warn(&format!(
                        "{0} is read as the file ./{0}: for an Etcd of that name, add --namespace",
                        file.display()
                    ));
                }
                open(&file)
            }
            // A local path that is neither such a file nor a directory.
            StoreName::EtcdName(path)
            | StoreName::Location(Location {
                provider: Provider::Directory,
                container: path,
                ..
            }) if self.etcd().is_none() && !Path::new(path).is_dir() => {
                Err(CommandError::Failed(describe_missing(path.as_ref())))
            }
            // A data directory that has lost its database. The error then has advice for that.
            StoreName::Location(Location { provider: Provider::Directory, container, .. })
                if locate_lost(container.as_ref()).is_some() =>
            {
                open(container.as_ref())
            }
            // Another directory with snapshot files or databases below it.
            _ if let files @ [_, ..] = self.store.files().as_slice() => {
                open(choose_only_file(files)?)
            }
            _ => {
                self.refuse_flags_for_files(damage)?;
                self.store.open().await.map(BackupSource::Store)
            }
        }
    }

    pub(super) fn refuse_flags_for_files(&self, damage: SalvageArgs) -> Result<(), CommandError> {
        let flag = match self.wal.wal_dir {
            _ if damage.salvage => "--salvage",
            Some(_) => "--wal-dir",
            None => return Ok(()),
        };
        let fix = match self.etcd() {
            Some(name) if Path::new(name).is_dir() => format!("for the directory, write ./{name}"),
            _ => "leave it out".to_owned(),
        };
        Err(CommandError::Usage(format!(
            "{flag} is for a snapshot file or a data directory: {fix}"
        )))
    }
}

/// Returns the path of the database that an argument stands for. In a data directory, that file may
/// be missing.
pub(super) fn find_file(path: &Path) -> Result<PathBuf, CommandError> {
    let path = if path == "-" { Path::new(STDIN) } else { path };
    match locate(path).or_else(|| locate_lost(path)) {
        Some(file) => Ok(file),
        None if let files @ [_, ..] = search_files(path).as_slice() => {
            choose_only_file(files).map(Path::to_owned)
        }
        None => Err(CommandError::Failed(describe_missing(path))),
    }
}

/// Opens a database, checks the database against the member's other files, and warns of all damage.
pub(super) fn open_file(
    path: &Path,
    scratch: &Scratch,
    damage: SalvageArgs,
    wal: &WalArgs,
) -> Result<SnapshotFile, CommandError> {
    let path = find_file(path)?;
    let opened = if damage.salvage {
        SnapshotFile::salvage(&path, &scratch.path, suspects(damage.keep_suspect))
    } else {
        SnapshotFile::open(&path, &scratch.path)
    };

    let mut file = opened.map_err(|error| wal.unusable(&path, &error))?;
    let files = wal.member_files(&path);
    let check = files.examine(Some(&file)).map_err(|error| wal.unusable(&path, &error.into()))?;
    // `backup salvage` could also use a WAL that fits the database, or other databases.
    let has_other_sources = check.reach.is_some() || !files.databases.is_empty();
    let command = wal.salvage_command(&path);

    if file.is_lost() {
        let advice =
            if has_other_sources { &format!("{USE_THE_REST} {command}") } else { USE_ANOTHER };
        return Err(CommandError::Failed(format!("{}. {advice}", describe_lost(&file))));
    }

    file.add_findings(check.findings(Replay::No));
    announce_findings(&file.findings);
    announce(&file, &file.loss());
    let is_damaged = || conclude(Some(&file)).is_err();
    if has_other_sources && is_damaged() {
        warn(&format!("this command reads only the database. {USE_THE_REST} {command}"));
    }
    Ok(file)
}

/// Returns the snapshots and databases in a directory, unless the directory has a store.
pub(super) fn search_files(directory: &Path) -> Vec<PathBuf> {
    let store_directories = [TIMELINES, SNAPSHOTS];
    search(directory, &store_directories)
}

fn choose_only_file(files: &[PathBuf]) -> Result<&Path, CommandError> {
    let [file] = files else {
        return Err(CommandError::Failed(format!(
            "that directory has {}: give one of them",
            list_files(files)
        )));
    };
    crate::base::telemetry::write(format!("Reading {}.\n", list_files(files)).as_bytes());
    Ok(file)
}

/// Lists files, quoted for a shell. Of many files it lists the last, which are the newest if the
/// names have dates.
pub(super) fn list_files(files: &[PathBuf]) -> String {
    const LISTED_MAX: usize = 10;
    let (first, last) = files.split_at(files.len().saturating_sub(LISTED_MAX));
    let names: Vec<_> =
        last.iter().map(|file| escaped(&in_shell(&file.to_string_lossy()))).collect();
    let more = if first.is_empty() { String::new() } else { format!(" and {} more", first.len()) };
    names.join(", ") + &more
}

fn describe_missing(path: &Path) -> String {
    match path.metadata() {
        Ok(found) if found.is_dir() => format!(
            "{} has no readable member/snap/db: give a snapshot file or a data directory",
            path.display()
        ),
        Ok(_) => format!("{} is no regular file: save the snapshot to one first", path.display()),
        Err(error) => format!("can't read {}: {error}", path.display()),
    }
}

/// Plans the recovery of a moment from a store.
pub(super) async fn prepare(store: &Store, moment: Moment) -> Result<Prepared, CommandError> {
    Prepared::read(store, moment)
        .await
        .map_err(|error| describe_prepare_error(error, moment.target))
}

/// Says why the recovery of a moment can't be planned.
pub(super) fn describe_prepare_error(error: RecoveryError, target: Target) -> CommandError {
    // The backup of an idle cluster lags by up to five minutes.
    let is_recent = match target {
        Target::Time(time) => Timestamp::now().duration_since(time).as_mins().abs() < 6,
        _ => false,
    };
    match error {
        RecoveryError::Refused(_) if is_recent => CommandError::Failed(format!(
            "{error}. If that time isn't uploaded yet, try again in a minute"
        )),
        _ => failed(error),
    }
}
