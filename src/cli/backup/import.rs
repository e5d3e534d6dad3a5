//! `backup import`: puts a snapshot file into a store.

use std::path::PathBuf;

use super::damage::{SalvageArgs, WalArgs, conclude, unusable};
use super::source::open_file;
use super::{STORE, StoreArgs, StoreName, failed, warn};
use crate::backup;
use crate::backup::import::ImportError;
use crate::backup::scratch::Scratch;
use crate::base::text::in_shell;
use crate::cli::output::print_as_is;
use crate::cli::progress::{end_progress, show_bytes};
use crate::cli::{CommandError, usage};

const AUTHENTICATION_WARNING: &str = "the snapshot has authentication enabled, so clients need a \
    user. An Etcd that restores it needs spec.security.authentication, or isn't ready. That \
    replaces root's password, unless spec.etcd.authSecretRef names it";

/// The flags of `backup import`.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  etcd-warden backup import snapshot.db main -n shop
  etcd-warden backup import /mnt/disk/etcd s3://backups/main

It changes no cluster and no other backup, and prints the command that restores the snapshot.")]
pub(super) struct Args {
    /// A snapshot file, or a data directory
    #[arg(value_name = "FILE")]
    file: PathBuf,
    #[command(flatten)]
    store: StoreArgs,
    /// Directory in which a compressed file is unpacked [default: the working directory]
    #[arg(long, value_name = "DIRECTORY", help_heading = STORE)]
    scratch_dir: Option<PathBuf>,
    #[command(flatten)]
    wal: WalArgs,
}

pub(super) async fn import(args: Args) -> Result<(), CommandError> {
    if args.store.file().is_some() {
        return Err(usage(
            "the second argument is a file or a data directory: give the snapshot file first, and \
             then the store or the Etcd",
        ));
    }

    let scratch = Scratch::create_in(args.scratch_dir.as_deref()).map_err(failed)?;
    let file = open_file(&args.file, &scratch, SalvageArgs::default(), &args.wal)?;
    if file.buckets.has_authentication() {
        warn(AUTHENTICATION_WARNING);
    }
    let store = args.store.open().await?;

    let id = backup::import::import(&file, &store, &|done, all| {
        show_bytes("uploading the snapshot", done, all);
    })
    .await;
    end_progress();

    let id = id.map_err(|error| match error {
        ImportError::File(error) => unusable(&file.original, &error),
        other => failed(other),
    })?;

    // The output ends with the command that restores the snapshot: `restore` if the user has named
    // an Etcd, and `backup restore` if the user has named the store itself.
    let (command, arguments) = match &args.store.store {
        StoreName::EtcdName(name) => {
            let namespace =
                args.store.cluster.namespace().map(|name| vec!["-n".to_owned(), name.to_owned()]);
            (
                "restore",
                [vec![name.clone()], namespace.unwrap_or_default(), args.store.cluster.flags()]
                    .concat(),
            )
        }
        StoreName::Location(location) => (
            "backup restore",
            [vec![location.to_string(), "DIRECTORY".to_owned()], args.store.access.flags()]
                .concat(),
        ),
    };

    let text = format!(
        "{} has the snapshot of revision {}, as cluster {id}. To restore it:\n  etcd-warden \
         {command} {} --cluster {id}\n\
         Or create an Etcd with this store, and with the annotation\n  etcd-warden.dev/restore: \
         latest of {id}\n",
        store.location(),
        file.position.revision,
        arguments.iter().map(|argument| in_shell(argument)).collect::<Vec<_>>().join(" "),
    );
    print_as_is(text.as_bytes())?;
    conclude(Some(&file))
}
