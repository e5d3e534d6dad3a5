//! `backup salvage`: writes what is left of a damaged database to a new snapshot.

use std::fs::{self, File};
use std::path::PathBuf;

use jiff::Timestamp;

use super::damage::{SalvageArgs, conclude};
use super::recover::{describe_bump, must_be_new, unwritten};
use super::source::open_file;
use super::{failed, warn};
use crate::backup::replay::append_checksum;
use crate::backup::restore::next_revision;
use crate::backup::scratch::{Scratch, parent};
use crate::cli::Failure;
use crate::cli::output::print_as_is;
use crate::data_dir::database;
use crate::data_dir::salvage::{LEASE_SECONDS, Repairs};
use crate::text::counted;

/// The flags of `backup salvage`.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  etcd-warden backup salvage /var/lib/etcd salvaged.db
  etcd-warden backup salvage snapshot.db.gz salvaged.db

It never changes the source. If something is missing, it says what, writes the rest, and exits
with status 1.")]
pub(super) struct Args {
    /// A snapshot file, or a data directory
    #[arg(value_name = "SOURCE")]
    source: PathBuf,
    /// The snapshot to create
    #[arg(value_name = "FILE")]
    file: PathBuf,
}

pub(super) async fn salvage(Args { source, file }: Args) -> Result<(), Failure> {
    must_be_new(&file)?;
    let scratch = Scratch::create(parent(&file)).map_err(failed)?;
    let damaged = open_file(&source, &scratch, SalvageArgs { salvage: true })?;
    let path = scratch.path.join("snapshot.db");
    // In a thread of its own, so that a signal ends the command and removes the scratch directory.
    let writing = tokio::task::spawn_blocking(move || {
        let write = || {
            let repairs = damaged.salvage.as_ref().map(|salvage| salvage.write(&File::create_new(&path)?));
            let repairs = repairs.transpose()?.unwrap_or_default();
            append_checksum(&path).map(|()| repairs)
        };
        (write(), damaged, path)
    });
    let (repairs, damaged, path) = writing.await.map_err(failed)?;
    let Repairs { leased_keys, disables_authentication } =
        repairs.map_err(|error| unwritten(&file, &error))?;
    // The lost revisions can be later than all that were read.
    let revision = damaged.position.revision;
    let bump =
        next_revision(revision, Timestamp::now()).abs_diff(database::last_change(&path).map_err(failed)?);
    must_be_new(&file)?;
    let moved = fs::rename(&path, &file).and_then(|()| File::open(parent(&file))?.sync_all());
    moved.map_err(|error| unwritten(&file, &error))?;
    if leased_keys > 0 {
        warn(&format!(
            "the leases of {} are lost: the snapshot has new ones with the same ids, for {} minutes",
            counted(leased_keys, "key"),
            LEASE_SECONDS / 60
        ));
    }
    if disables_authentication {
        warn(
            "the snapshot has authentication disabled: if the cluster had it, check its users and roles, and run etcdctl \
             auth enable before clients can reach it",
        );
    }
    print_as_is(format!("Saved revision {revision}.\n{}", describe_bump(&file, bump)).as_bytes())?;
    conclude(Some(&damaged))
}
