//! `backup restore` and `backup export`: recover a moment.

use std::ffi::OsString;
use std::fs;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};

use super::{ETCD, MomentArgs, STORE, StoreArgs, end_progress, failed, show_progress};
use crate::backup::recover::recover;
use crate::backup::replay::Recovered;
use crate::backup::tools::{Member, Tools};
use crate::cli::Failure;
use crate::cli::output::print_as_is;

/// What to recover.
#[derive(Debug, clap::Args)]
pub(super) struct SourceArgs {
    #[command(flatten)]
    store: StoreArgs,
    #[command(flatten)]
    moment: MomentArgs,
    /// Recovers from the backups that etcd-druid has taken [default: if there are no others]
    #[arg(long, help_heading = STORE, conflicts_with_all = ["before", "cluster"])]
    etcd_druid: bool,
    #[command(flatten)]
    tools: ToolsArgs,
}

/// Where etcd's programs are.
#[derive(Debug, clap::Args)]
pub(super) struct ToolsArgs {
    /// Directory with etcd and etcdutl, of the release that wrote the backup or a later one [default: PATH]
    #[arg(long, value_name = "DIRECTORY", help_heading = ETCD)]
    etcd_dir: Option<PathBuf>,
}

impl ToolsArgs {
    pub(super) async fn find(&self) -> Result<Tools, Failure> {
        let search = self.etcd_dir.clone().map(OsString::from).or_else(|| std::env::var_os("PATH"));
        Tools::find(&search.unwrap_or_default()).await.map_err(failed)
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
    /// The data directory to create
    #[arg(value_name = "DIRECTORY")]
    directory: PathBuf,
    /// Name of the member
    #[arg(long, value_name = "NAME", help_heading = ETCD, default_value = "default")]
    name: String,
    /// Peer URL of the member
    #[arg(long, value_name = "URL", help_heading = ETCD, default_value = "http://localhost:2380")]
    initial_advertise_peer_urls: String,
    /// Keeps the revisions as they were. Clients that watched the old cluster, such as those of Kubernetes, then miss changes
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

pub(super) async fn restore(args: RestoreArgs) -> Result<(), Failure> {
    let directory = &args.directory;
    if directory.exists() {
        let message = format!("{} exists: give a new directory, nothing is overwritten", directory.display());
        return Err(Failure::Usage(message));
    }
    let scratch = Scratch::next_to(directory)?;
    let (recovered, tools) = args.source.recover(&scratch.0).await?;
    let (name, urls) = (args.name, args.initial_advertise_peer_urls);
    let token = format!("restored-{:016x}", fastrand::u64(..));
    let mut member = Member::restored(&name, format!("{name}={urls}"), urls, token);
    if args.keep_revisions {
        member.revision_bump = None;
    }
    tools.restore(&recovered.database, directory, &member).await.map_err(failed)?;
    let text = format!(
        "{}\nThe data directory {} is ready. Start etcd with it:\n  etcd --name {} --data-dir {} \
         --initial-advertise-peer-urls {} …\n",
        describe(&recovered),
        directory.display(),
        member.name,
        directory.display(),
        member.peer_urls,
    );
    print_as_is(text.as_bytes())
}

pub(super) async fn export(args: ExportArgs) -> Result<(), Failure> {
    let file = &args.file;
    if file.exists() {
        let message = format!("{} exists: give a new file, nothing is overwritten", file.display());
        return Err(Failure::Usage(message));
    }
    let scratch = Scratch::next_to(file)?;
    let (recovered, _) = args.source.recover(&scratch.0).await?;
    let written = recovered.export(file);
    written.map_err(|error| Failure::Failed(format!("can't write {}: {error}", file.display())))?;
    print_as_is(format!("{}\nThe snapshot is {}.\n", describe(&recovered), file.display()).as_bytes())
}

fn describe(recovered: &Recovered) -> String {
    format!("Recovered revision {}.", recovered.revision)
}

impl SourceArgs {
    async fn recover(&self, scratch: &Path) -> Result<(Recovered, Tools), Failure> {
        let (tools, store) = (self.tools.find().await?, self.store.open().await?);
        let recovered =
            recover(&store, self.moment.moment(), self.etcd_druid, &tools, scratch, &show_progress).await;
        end_progress();
        Ok((recovered.map_err(failed)?, tools))
    }
}

/// A directory for the files of a recovery. It is deleted at the end.
pub(super) struct Scratch(pub(super) PathBuf);

impl Scratch {
    /// Creates one next to what will be written, since there must be enough space.
    pub(super) fn next_to(path: &Path) -> Result<Self, Failure> {
        let parent =
            path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or_else(|| Path::new("."));
        let scratch = parent.join(format!(".etcd-warden-{:08x}", fastrand::u32(..)));
        match fs::DirBuilder::new().mode(0o700).create(&scratch) {
            Ok(()) => Ok(Self(scratch)),
            Err(error) => Err(Failure::Failed(format!("can't write to {}: {error}", parent.display()))),
        }
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        if let Err(error) = fs::remove_dir_all(&self.0) {
            tracing::warn!(%error, directory = %self.0.display(), "can't be deleted, and isn't needed any more");
        }
    }
}
