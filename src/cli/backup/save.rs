//! `backup save`: saves a member's snapshot to a file.

use std::fs::File;
use std::io::Write as _;
use std::path::{Path, PathBuf};

use futures_util::future::join_all;

use super::recover::{move_snapshot, must_be_new, unwritten};
use super::{failed, warn};
use crate::admin::remote::RemoteEtcd;
use crate::admin::remote::tunnel::{Tunnel, as_root};
use crate::backup::data_dir::snapshot::SnapshotFile;
use crate::backup::scratch::{Scratch, parent};
use crate::base::text::{escaped, size};
use crate::cli::output::print_as_is;
use crate::cli::progress::{end_progress, show_bytes};
use crate::cli::which::{ClusterAccess, etcd_name};
use crate::cli::{CommandError, etcdctl};
use crate::controller::Etcd;
use crate::etcd_client::Endpoint;

/// The flags of `backup save`.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  etcd-warden backup save main main.db -n shop

It needs kubectl, and the permissions to forward ports of the members' pods and to read their
Secrets. The file is what etcdctl snapshot save writes.")]
pub(super) struct Args {
    /// Name of the Etcd
    #[arg(value_parser = etcd_name)]
    name: String,
    /// The snapshot to create
    #[arg(value_name = "FILE")]
    file: PathBuf,
    /// Member to ask, such as main-1 [default: the one with the newest data]
    #[arg(long, value_name = "MEMBER")]
    member: Option<String>,
    #[command(flatten)]
    cluster: ClusterAccess,
}

pub(super) async fn save(Args { name, file, member, cluster }: Args) -> Result<(), CommandError> {
    must_be_new(&file)?;
    let scratch = Scratch::create(parent(&file)).map_err(failed)?;

    let remote = cluster.connect(&name).await?;
    let (snapshot, member) =
        fetch((&cluster, &remote, &remote.etcd().await?), member.as_deref(), &scratch).await?;
    // This fails if the download is incomplete or damaged.
    snapshot.checksum().map_err(failed)?;
    move_snapshot(&snapshot.database, &file)?;

    let text = format!(
        "Saved revision {} of {member} in {}, {}.\n",
        snapshot.position.revision,
        file.display(),
        size(snapshot.size)
    );
    print_as_is(text.as_bytes())
}

/// Downloads the snapshot of a member, by default of the member with the highest applied index.
/// Also returns the member's name.
pub(super) async fn fetch(
    (cluster, remote, etcd): (&ClusterAccess, &RemoteEtcd, &Etcd),
    member: Option<&str>,
    scratch: &Scratch,
) -> Result<(SnapshotFile, String), CommandError> {
    // Without `member`, this only fails for a hibernated Etcd, and all members are asked.
    let requested = etcdctl::ordinal(etcd, member)?;
    let clients = as_root(remote, etcd).await?;

    let ordinals = (0..etcdctl::count_members(etcd))
        .filter(|ordinal| member.is_none() || *ordinal == requested);
    let answers = join_all(ordinals.map(async |ordinal| {
        let tunnel = Tunnel::open(cluster.kubectl(), remote, etcd, ordinal, &clients)
            .await
            .map_err(|error| error.to_string())?;
        let name = etcd.member(ordinal);

        match tunnel.endpoint.status().await {
            Ok(status) if status.is_learner => Err(format!("{name} is still joining")),
            Ok(status) => Ok((status, tunnel, name)),
            Err(error) => Err(escaped(&format!("{name} doesn't answer: {error}"))),
        }
    }));

    let answers = answers.await;
    let errors = answers
        .iter()
        .filter_map(|answer| answer.as_ref().err().cloned())
        .collect::<Vec<_>>()
        .join("; ");
    let Some((status, tunnel, name)) =
        answers.into_iter().flatten().max_by_key(|(status, ..)| status.raft_applied_index)
    else {
        return Err(CommandError::Failed(format!(
            "{errors}. For the next step, see etcd-warden status {} -n {}",
            remote.name, remote.namespace
        )));
    };

    if !errors.is_empty() {
        warn(&format!("some members weren't compared with {name}: {errors}"));
    }
    let has_leader = status.leader != 0;
    if !has_leader {
        warn(&format!("{name} has no quorum, so its snapshot can lack the last writes"));
    }

    let path = scratch.path.join("snapshot.db");
    let downloaded = download(&tunnel.endpoint, &path, status.db_size.unsigned_abs()).await;
    end_progress();
    downloaded?;
    Ok((SnapshotFile::open(&path, &scratch.path).map_err(failed)?, name))
}

async fn download(endpoint: &Endpoint, path: &Path, size: u64) -> Result<(), CommandError> {
    let unwritten = |error| unwritten(path, &error);
    let mut file = File::create_new(path).map_err(unwritten)?;
    let mut snapshot = endpoint.snapshot().await.map_err(failed)?;
    let mut done = 0;
    while let Some(piece) = snapshot.next().await.map_err(failed)? {
        file.write_all(&piece).map_err(unwritten)?;
        done += piece.len() as u64;
        show_bytes("reading the snapshot", done.min(size), size);
    }

    file.sync_all().map_err(unwritten)
}
