//! `backup`: backs etcd up to an object store, and restores backups. Needs no Kubernetes.

mod damage;
mod import;
mod keep;
mod keys;
mod list;
mod log;
mod moment;
mod monitor;
mod now;
mod process;
mod recover;
mod run;
mod salvage;
mod save;
mod source;
pub(super) mod top;
mod verify;

use std::path::PathBuf;
use std::str::FromStr;

use clap::Subcommand;

pub(super) use self::moment::MomentArgs;
use self::moment::{MOMENT, TimelineArgs};
pub(super) use self::process::intercept;
use self::process::{until_signal, until_signal_with};
pub(super) use self::recover::describe_plan;
use super::progress::{end_progress, show_progress};
use super::values::time;
use super::which::ClusterAccess;
use super::{CommandError, failed, run_until_done};
use crate::admin::remote::RemoteEtcd;
use crate::backup::cipher::Keys;
use crate::backup::data_dir::search::locate;
use crate::backup::data_dir::snapshot::is_recognized;
use crate::backup::druid;
use crate::backup::store::{Credentials, Location, LocationError, Provider, Store, StoreError};
use crate::base::telemetry::warn;
use crate::base::util::moment::TimelineId;
use crate::base::util::time::shown;
use crate::controller::Etcd;
use crate::etcd::is_rfc1123_label;

/// Help heading of the flags about the store.
const STORE: &str = "Store";
/// Help heading of the flags about etcd's programs.
const ETCD: &str = "etcd";

/// The flags of `backup`.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  etcd-warden backup run s3://backups/main --data-dir /var/lib/etcd
  etcd-warden backup list main -n shop
  etcd-warden backup log main -n shop --around 14:05 --key /registry/secrets/
  etcd-warden backup undo main -n shop --from 14:05 --prefix /orders/
  etcd-warden backup undo snapshot.db --in-namespace shop
  etcd-warden backup restore s3://backups/main /var/lib/etcd-new --at 14:05

`etcd-warden explain docs/recover.md` prints the whole procedure.")]
pub(super) struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Back up the etcd of this machine, until a signal ends it
    Run(Box<run::Args>),
    /// Take a full snapshot now, and wait for it
    Now(now::Args),
    /// Save a member's snapshot to a file, also without a quorum
    Save(save::Args),
    /// Put a snapshot file into a store, so that an Etcd can be restored from it
    Import(import::Args),
    /// Write what is left of a damaged snapshot or data directory to a new snapshot file
    Salvage(salvage::Args),
    /// List what can be restored
    List(list::Args),
    /// Make one timeline the default of a restore, and retire the others
    Keep(keep::Args),
    /// Show the requests around a time, to find the one before which to restore
    Log(log::Args),
    /// List the keys of a moment, or of a snapshot file
    Get(keys::get::Args),
    /// List what was deleted, changed and created between two moments
    Diff(Box<keys::diff::Args>),
    /// Bring deleted keys back into the running cluster, and keep all later writes
    Undo(Box<keys::undo::Args>),
    /// Restore a moment into a new data directory
    Restore(recover::RestoreArgs),
    /// Write a moment to a snapshot file that etcdutl and etcd-backup-restore can read
    Export(recover::ExportArgs),
    /// Replay all backups, and compare them with what the cluster contained
    Verify(verify::Args),
}

/// Runs the subcommand.
pub(super) fn run(args: Args) -> Result<(), CommandError> {
    // A store in a directory receives every Secret of the cluster, so only the owner may read new
    // files.
    rustix::process::umask(rustix::fs::Mode::RWXG | rustix::fs::Mode::RWXO);
    match args.command {
        Command::Run(args) => run::run(*args),
        Command::Now(args) => run_until_done(now::now(args)),
        Command::Save(args) => run_until_done(until_signal(save::save(args))),
        Command::Import(args) => run_until_done(until_signal(import::import(args))),
        Command::Salvage(args) => run_until_done(until_signal(salvage::salvage(args))),
        Command::List(args) => run_until_done(list::list(args)),
        Command::Keep(args) => run_until_done(keep::keep(args)),
        Command::Log(args) => run_until_done(log::log(args)),
        Command::Get(args) => run_until_done(until_signal(keys::get::get(args))),
        Command::Diff(args) => run_until_done(until_signal(keys::diff::diff(*args))),
        Command::Undo(args) => run_until_done(until_signal_with(
            "run the same command again to continue",
            keys::undo::undo(*args),
        )),
        Command::Restore(args) => run_until_done(until_signal(recover::restore(args))),
        Command::Export(args) => run_until_done(until_signal(recover::export(args))),
        Command::Verify(args) => run_until_done(until_signal(verify::verify(args))),
    }
}

/// The flags that name a store.
#[derive(Debug, clap::Args)]
struct StoreArgs {
    #[arg(
        value_name = "STORE",
        help = "Name of an Etcd, or where the backups are: s3://bucket/path, \
                azure://container/path, gs://bucket/path or a path with a slash"
    )]
    store: StoreName,
    #[command(flatten)]
    access: StoreAccess,
    #[command(flatten)]
    cluster: ClusterAccess,
}

/// The argument that names a store.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum StoreName {
    /// The name of the Etcd whose backups are in the store.
    EtcdName(String),
    /// The store's URL or path.
    Location(Location),
}

impl FromStr for StoreName {
    type Err = LocationError;

    fn from_str(text: &str) -> Result<Self, LocationError> {
        if text == "-" {
            source::STDIN.parse().map(Self::Location)
        } else if text.contains('/') || text.starts_with('.') || text.is_empty() {
            text.parse().map(Self::Location)
        } else {
            Ok(Self::EtcdName(text.to_owned()))
        }
    }
}

/// The flags for access to a store.
#[derive(Debug, clap::Args)]
pub(super) struct StoreAccess {
    /// Directory with the files of a Secret for etcd-druid [default: the usual variables, such as
    /// `AWS_ACCESS_KEY_ID`]
    #[arg(long, value_name = "DIRECTORY", help_heading = STORE)]
    credentials: Option<PathBuf>,
    /// URL of the server, if it isn't the provider's own
    #[arg(long, value_name = "URL", help_heading = STORE)]
    endpoint_url: Option<String>,
    /// File with the key that encrypts the backup, and older ones below [default: encryptionKey of
    /// the credentials]
    #[arg(long, value_name = "FILE", help_heading = STORE)]
    encryption_key: Option<PathBuf>,
}

impl StoreArgs {
    fn may_be_etcd(&self) -> bool {
        matches!(&self.store, StoreName::EtcdName(name) if is_rfc1123_label(name))
    }

    /// Returns the snapshot file or the database, if the argument names one.
    fn file(&self) -> Option<PathBuf> {
        match &self.store {
            StoreName::Location(Location { provider: Provider::Directory, container, .. }) => {
                locate(container.as_ref())
            }
            StoreName::Location(_) => None,
            // The working directory may have any file with the name of an Etcd.
            StoreName::EtcdName(name) => {
                let file = locate(name.as_ref())?;
                let is_meant = !self.may_be_etcd()
                    || (self.cluster.namespace().is_none() && is_recognized(name.as_ref()));
                is_meant.then_some(file)
            }
        }
    }

    /// Returns the snapshots and databases in the directory that the argument names, unless the
    /// directory is a store.
    fn files(&self) -> Vec<PathBuf> {
        match &self.store {
            StoreName::Location(Location { provider: Provider::Directory, container, .. }) => {
                source::search_files(container.as_ref())
            }
            _ => Vec::new(),
        }
    }

    /// Opens a store to read its backups.
    async fn open_existing(&self) -> Result<Store, CommandError> {
        match self.files().as_slice() {
            files @ [_, ..] if self.file().is_none() => Err(CommandError::Failed(format!(
                "that directory is no store, but has {}: backup get and undo read such a file, and \
                 backup import puts it into a store",
                source::list_files(files)
            ))),
            _ => self.open().await,
        }
    }

    /// Reads the Etcd that the argument names. A failure mentions a file of that name.
    async fn find_etcd(&self, name: &str) -> Result<(RemoteEtcd, Etcd), CommandError> {
        let remote =
            self.cluster.connect(name).await.map_err(|error| add_path_hint(error, name))?;
        let etcd = remote.etcd().await.map_err(|error| add_path_hint(error.into(), name))?;
        Ok((remote, etcd))
    }

    async fn open(&self) -> Result<Store, CommandError> {
        if let Some(file) = self.file()
            && !self.may_be_etcd()
        {
            return Err(CommandError::Usage(format!(
                "{} is a file, and this command needs a store: backup import puts a snapshot into \
                 one",
                file.display()
            )));
        }

        let name = match &self.store {
            StoreName::Location(location) => return self.access.open(location).map_err(failed),
            StoreName::EtcdName(name) => name,
        };
        if self.access.endpoint_url.is_some() {
            return Err(CommandError::Usage(format!(
                "--endpoint-url needs a store's URL, such as s3://BUCKET/PREFIX: the Etcd {name} \
                 names its own endpoint"
            )));
        }
        // The Etcd's author chooses the endpoint, and must not get another person's credentials.
        if self.access.credentials.is_some() {
            return Err(CommandError::Usage(format!(
                "--credentials needs a store's URL, such as s3://BUCKET/PREFIX: the Etcd {name} \
                 names its own Secret"
            )));
        }

        let keys = self.access.read_keys().map_err(failed)?;
        let (remote, etcd) = self.find_etcd(name).await?;
        remote.store_with_keys(&etcd, keys).await?.ok_or_else(|| {
            let message = format!(
                "{name} is backed up to a directory of its nodes, which this machine can't see: \
                 run the command on a node, with that directory as the store"
            );
            CommandError::Failed(message)
        })
    }
}

/// Adds advice to the failure to find an Etcd, if a file or a directory has the Etcd's name.
fn add_path_hint(error: CommandError, name: &str) -> CommandError {
    match error {
        CommandError::Failed(why) if std::path::Path::new(name).exists() => {
            CommandError::Failed(format!("{why}. For the file or the directory, write ./{name}"))
        }
        other => other,
    }
}

impl StoreAccess {
    /// Returns the flags for the same access in another command.
    pub(super) fn flags(&self) -> Vec<String> {
        let text = |path: &Option<PathBuf>| path.as_ref().map(|path| path.display().to_string());
        let flags = [
            ("--credentials", text(&self.credentials)),
            ("--endpoint-url", self.endpoint_url.clone()),
            ("--encryption-key", text(&self.encryption_key)),
        ];
        flags
            .into_iter()
            .filter_map(|(flag, value)| Some([flag.to_owned(), value?]))
            .flatten()
            .collect()
    }

    pub(super) fn open(&self, location: &Location) -> Result<Store, StoreError> {
        let credentials = self.credentials.as_deref().map(Credentials::read).transpose()?;
        let location = Location { endpoint: self.endpoint_url.clone(), ..location.clone() };
        let mut credentials = credentials.unwrap_or_default();

        if let Some(keys) = self.read_keys()? {
            credentials.encryption_keys = Some(keys);
        }

        Store::open(location, &credentials)
    }

    /// Reads the file of `--encryption-key`.
    fn read_keys(&self) -> Result<Option<Keys>, StoreError> {
        let Some(path) = &self.encryption_key else { return Ok(None) };
        let keys = Keys::read(path)
            .map_err(|error| StoreError::Credentials(format!("{}: {error}", path.display())))?;
        Ok(Some(keys))
    }
}

/// Formats the id of a timeline. Omits the number of the first timeline, since most clusters have
/// no other.
fn shown_timeline(id: TimelineId) -> String {
    if id.number == 1 { id.cluster.to_string() } else { id.to_string() }
}

/// Says which program has written a chain. Without deltas, the object names don't show the program.
fn shown_origin(chain: &druid::Chain) -> &'static str {
    if chain.changes.is_empty() {
        "a snapshot without a WAL: etcd-druid's, or one whose objects in warden/ are lost"
    } else {
        "backups of etcd-druid"
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn name_without_a_slash_is_an_etcd() {
        assert_eq!("main".parse(), Ok(StoreName::EtcdName("main".to_owned())));
        for text in ["./main", "/mnt/backups", "s3://backups/main", "."] {
            assert_eq!(text.parse(), Ok(StoreName::Location(text.parse().unwrap())), "{text}");
        }
        assert_eq!("".parse::<StoreName>(), Err(LocationError));
    }

    #[test]
    fn printed_time_is_parsed_as_itself() {
        let printed: jiff::Timestamp = "2020-11-29T16:00:07Z".parse().unwrap();
        assert_eq!(time(&shown(printed).to_string()), Ok(printed));
    }
}
