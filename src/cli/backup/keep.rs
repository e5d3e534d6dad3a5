//! `backup keep`: makes one timeline the default of a restore, and retires the others.

use std::fmt::Write as _;

use bytes::Bytes;

use super::{StoreArgs, TimelineArgs, failed, shown, shown_timeline, warn};
use crate::backup::catalog::Catalog;
use crate::backup::note::Note;
use crate::backup::plan::{DEFAULT, RecoveryPlan, plan};
use crate::backup::snapshot::now_in_seconds;
use crate::base::util::moment::Moment;
use crate::cli::output::{confirm, print_as_is};
use crate::cli::{CommandError, usage};

/// The flags of `backup keep`.
#[derive(Debug, clap::Args)]
#[command(
    mut_arg("cluster", |flag| flag.required(true).help("Cluster to keep. `backup list` shows it")),
    after_help = "\
Examples:
  etcd-warden backup keep main -n shop --cluster 8e9e05c52164694d
  etcd-warden backup keep s3://backups/main --cluster 8e9e05c52164694d --timeline 2

It deletes nothing. A retired timeline expires after 30 days, and until then you can restore it
or keep it instead. If its cluster uploads again, it is no longer retired."
)]
pub(super) struct Args {
    #[command(flatten)]
    store: StoreArgs,
    #[command(flatten)]
    timeline: TimelineArgs,
    /// Doesn't ask before it keeps a timeline that another one has replaced
    #[arg(short, long, help_heading = super::STORE)]
    yes: bool,
}

pub(super) async fn keep(args: Args) -> Result<(), CommandError> {
    let store = args.store.open_existing().await?;
    let catalog = Catalog::read(&store).await.map_err(failed)?;

    // Plan a restore of the timeline, to check that it can be restored before the others expire.
    let moment = Moment { cluster: args.timeline.id(), ..DEFAULT };
    let planned = plan(&catalog, moment).map_err(failed)?;
    let kept = match planned {
        RecoveryPlan::Wal { timeline, .. } if !timeline.is_imported() => timeline,
        _ => {
            return Err(usage(
                "that is an imported snapshot: restore it, and keep the new cluster",
            ));
        }
    };

    if let Some(successor) = catalog.successors(kept).next()
        && !args.yes
    {
        warn(&format!(
            "cluster {} has already replaced that timeline. If you keep the earlier one, a restore \
             lacks all later writes",
            shown_timeline(successor.id)
        ));
        tokio::task::spawn_blocking(|| confirm("keep")).await.map_err(failed)??;
    }

    // The choice is stored as notes: empty objects whose names carry the information. Writing to a
    // string can't fail.
    let mut text = String::new();
    for note in catalog.keep(kept, now_in_seconds()) {
        store.create(&note.name(kept.directory()), Bytes::new()).await.map_err(failed)?;
        if let Note::Retires(retired) = note
            && let Some(other) = catalog.find(retired.directory)
        {
            let _ = writeln!(
                text,
                "Retired cluster {}, whose last backup is of {} UTC. It expires in 30 days, unless \
                 it is backed up here again.",
                shown_timeline(other.id),
                shown(other.end().unwrap_or_default())
            );
        }
    }

    let _ = writeln!(text, "A restore now uses cluster {}.", shown_timeline(kept.id));
    print_as_is(text.as_bytes())
}
