//! The flags of the commands that read keys from a store or from a snapshot file.

use std::path::{Path, PathBuf};

use jiff::Timestamp;

use super::recover::ToolsArgs;
use super::{ETCD, StoreArgs, StoreName, failed, warn};
use crate::backup::error::RecoveryError;
use crate::backup::moment::Moment;
use crate::backup::prepared::Prepared;
use crate::backup::scratch::Scratch;
use crate::backup::store::{Location, Provider, Store};
use crate::backup::timeline::Target;
use crate::cli::Failure;
use crate::data_dir::snapshot::{SnapshotFile, locate};
use crate::keys::state::KeysError;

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
}

/// Describes the first argument of such a command.
pub(super) fn describe_source(argument: clap::Arg) -> clap::Arg {
    if argument.get_id() != "store" {
        return argument;
    }
    argument.value_name("SOURCE").help("A snapshot file, a data directory, the name of an Etcd, or a store such as s3://bucket/path or ./backups")
}

/// What has the keys.
pub(super) enum Source {
    Store(Store),
    File(SnapshotFile),
}

impl KeysSource {
    pub(super) fn scratch(&self) -> Result<Scratch, Failure> {
        Scratch::create_in(self.scratch_dir.as_deref()).map_err(failed)
    }

    /// Returns the name of the Etcd, if the argument is one.
    pub(super) fn etcd(&self) -> Option<&str> {
        let StoreName::Of(name) = &self.store.store else { return None };
        let is_file_name = Path::new(name).extension().is_some();
        (self.store.file().is_none() && !is_file_name).then_some(name)
    }

    pub(super) async fn open(&self, scratch: &Scratch) -> Result<Source, Failure> {
        match &self.store.store {
            _ if let Some(file) = self.store.file() => {
                if self.store.may_be_etcd() {
                    warn(&format!(
                        "{0} is read as the file ./{0}: for an Etcd of that name, add --namespace",
                        file.display()
                    ));
                }
                open_file(&file, scratch).map(Source::File)
            }
            StoreName::Of(path)
            | StoreName::At(Location { provider: Provider::Directory, container: path, .. })
                if self.etcd().is_none() && !Path::new(path).is_dir() =>
            {
                Err(Failure::Failed(describe_missing(path.as_ref())))
            }
            _ => self.store.open().await.map(Source::Store),
        }
    }
}

pub(super) fn open_file(path: &Path, scratch: &Scratch) -> Result<SnapshotFile, Failure> {
    let file = locate(path).ok_or_else(|| Failure::Failed(describe_missing(path)))?;
    let opened = SnapshotFile::open(&file, &scratch.path).map_err(failed)?;
    if opened.is_behind_wal() {
        warn(&format!(
            "the WAL goes further than {}, so the last writes can be missing: to get them, start etcd on a copy, and save its snapshot",
            file.display()
        ));
    }
    Ok(opened)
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

/// Returns the failure to read a file's keys, with the name that the person knows.
pub(super) fn failed_in(file: &SnapshotFile) -> impl Fn(KeysError) -> Failure {
    |error| match error {
        KeysError::Database(error) => failed(error.of_original(&file.original)),
        other => failed(other),
    }
}

pub(super) async fn prepare(store: &Store, moment: Moment) -> Result<Prepared, Failure> {
    Prepared::read(store, moment, false).await.map_err(|error| unprepared(error, moment.target))
}

pub(super) fn unprepared(error: RecoveryError, target: Target) -> Failure {
    let is_recent =
        matches!(target, Target::Time(time) if Timestamp::now().duration_since(time).as_mins().abs() < 6);
    match error {
        RecoveryError::Refused(_) if is_recent => {
            Failure::Failed(format!("{error}. If that time isn't uploaded yet, try again in a minute"))
        }
        _ => failed(error),
    }
}
