//! `backup now`: requests a full snapshot, and waits until the snapshot is in the store.

use super::{StoreArgs, TimelineArgs, failed, shown, warn};
use crate::backup::catalog::Catalog;
use crate::backup::on_demand::{NO_ANSWER, SnapshotRequest};
use crate::backup::plan::PlanBlocker;
use crate::backup::timeline::Timeline;
use crate::cli::CommandError;
use crate::cli::output::print_as_is;

/// The flags of `backup now`.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  etcd-warden backup now main -n shop
  etcd-warden backup now s3://backups/main

The program that backs the cluster up notices the request within a minute. You don't need it to
keep the newest writes: those are uploaded all the time.")]
pub(super) struct Args {
    #[command(flatten)]
    store: StoreArgs,
    #[command(flatten)]
    cluster: TimelineArgs,
}

pub(super) async fn now(args: Args) -> Result<(), CommandError> {
    let store = args.store.open().await?;
    let catalog = Catalog::read(&store).await.map_err(failed)?;

    let which = args.cluster.cluster.map_or_default(|cluster| format!(" of cluster {cluster}"));
    let no_backup = || failed(PlanBlocker::NoBackup { store: store.location().to_string(), which });
    let timeline = catalog.heads(args.cluster.id()).pop().ok_or_else(no_backup)?;

    let request = SnapshotRequest::send(&store, timeline).await.map_err(failed)?;
    print_as_is(b"Waits for the full snapshot, which begins within a minute.\n")?;

    if let Some(ended) = timeline.ended() {
        warn(&format!(
            "a backup run stopped at {} UTC, and none has uploaded since: is one running?",
            shown(ended)
        ));
    }

    let Some(new) = request.wait().await.map_err(failed)? else {
        return Err(CommandError::Failed(describe_no_answer(timeline)));
    };

    let text =
        format!("Took a full snapshot of {} UTC, revision {}.\n", shown(new.taken), new.revision);
    print_as_is(text.as_bytes())
}

fn describe_no_answer(timeline: &Timeline) -> String {
    let newest =
        timeline.end().map(|newest| format!(" Its newest backup was of {} UTC.", shown(newest)));
    format!(
        "no full snapshot was taken in {} minutes: does a program still back cluster {} up?{} The \
         condition BackupReady of its Etcd says what is wrong",
        NO_ANSWER.as_secs() / 60,
        timeline.id.cluster,
        newest.unwrap_or_default()
    )
}
