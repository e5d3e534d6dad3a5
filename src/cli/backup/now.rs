//! `backup now`: asks for a full snapshot, and waits for it.

use std::time::Duration;

use bytes::Bytes;
use jiff::Timestamp;
use tokio::time::{Instant, sleep};

use super::{ClusterArgs, StoreArgs, failed, shown, warn};
use crate::backup::catalog::Catalog;
use crate::backup::history::History;
use crate::backup::object::{Note, OWN, Object};
use crate::backup::plan::Refusal;
use crate::cli::Failure;
use crate::cli::output::print_as_is;
use crate::util::time::next_second;

/// Time between two looks at the store.
const LOOK: Duration = Duration::from_secs(2);
/// After this time without an answer, no program backs the cluster up.
const NO_ANSWER: Duration = Duration::from_mins(10);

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
    cluster: ClusterArgs,
}

pub(super) async fn now(args: Args) -> Result<(), Failure> {
    let store = args.store.open().await?;
    let catalog = Catalog::read(&store).await.map_err(failed)?;
    let which = args.cluster.cluster.map(|cluster| format!(" of cluster {cluster}")).unwrap_or_default();
    let no_backup = || failed(Refusal::NoBackup { store: store.location().to_string(), which });
    let history = catalog.select(args.cluster.id()).pop().ok_or_else(no_backup)?;
    let (directory, before) = (history.directory(), &history.timeline.fulls);
    // Names have whole seconds. A snapshot with a later one than the note has begun after it.
    let now = Timestamp::now();
    let fraction = Duration::from_nanos(now.subsec_nanosecond().unsigned_abs().into());
    sleep(Duration::from_secs(1).saturating_sub(fraction)).await;
    let at = next_second(now);
    let at = before.iter().map(|full| full.taken).fold(at, Timestamp::max);
    let note = Note::FullWanted(at);
    store.create(&note.name(directory), Bytes::new()).await.map_err(failed)?;
    print_as_is(b"Waits for the full snapshot, which begins within a minute.\n")?;
    if let Some(ended) = history.timeline.ended() {
        warn(&format!(
            "a backup run stopped at {} UTC, and none has uploaded since: is one running?",
            shown(ended)
        ));
    }
    let since = Instant::now();
    let new = loop {
        sleep(LOOK).await;
        // The note is deleted when it is done, if the credentials may delete.
        let notes = store.list_after(&Note::directory(directory), "").await.map_err(failed)?;
        let is_done = notes.iter().all(|listed| listed.object != Object::Note(directory, note));
        let fulls = store.list_after(&format!("{OWN}/{directory}/full"), "").await.map_err(failed)?;
        let new = fulls.into_iter().filter_map(|listed| match listed.object {
            Object::Full(_, full) if !before.contains(&full) && (is_done || full.taken > at) => Some(full),
            _ => None,
        });
        if let Some(full) = new.max_by_key(|full| full.taken) {
            break full;
        }
        if since.elapsed() > NO_ANSWER {
            return Err(Failure::Failed(no_answer(history)));
        }
    };
    let text = format!("Took a full snapshot of {} UTC, revision {}.\n", shown(new.taken), new.revision);
    print_as_is(text.as_bytes())
}

fn no_answer(history: &History) -> String {
    let newest = history.end().map(|newest| format!(" Its newest backup was of {} UTC.", shown(newest)));
    format!(
        "no full snapshot was taken in {} minutes: does a program still back cluster {} up?{} The condition BackupReady of its \
         Etcd says what is wrong",
        NO_ANSWER.as_secs() / 60,
        history.id.cluster,
        newest.unwrap_or_default()
    )
}
