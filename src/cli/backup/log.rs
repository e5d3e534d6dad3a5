//! `backup log`: shows the requests around a time.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fmt::Write as _;
use std::os::unix::ffi::OsStrExt as _;
use std::time::Duration;

use jiff::{SignedDuration, Timestamp};

use super::{StoreArgs, TimelineArgs, failed, shown, shown_timeline, time, warn};
use crate::backup::catalog::Catalog;
use crate::backup::error::RecoveryError;
use crate::backup::index::RaftIndex;
use crate::backup::object::Part;
use crate::backup::plan::PlanBlocker;
use crate::backup::runs::Period;
use crate::backup::search::{Applied, find_requests, parts_of};
use crate::base::text::{printable, quoted};
use crate::cli::CommandError;
use crate::cli::output::print_as_is;
use crate::cli::values::duration;

const REQUESTS: &str = "Which requests";

/// The flags of `backup log`.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  etcd-warden backup log s3://backups/main --around 14:05
  etcd-warden backup log s3://backups/main --around 2h --within 10m --key /registry/secrets/shop/

It shows what was requested, also if etcd denied it or its condition failed.
To recover the state before a request, give its INDEX to `backup restore --before`.")]
pub(super) struct Args {
    #[command(flatten)]
    store: StoreArgs,
    #[command(flatten)]
    cluster: TimelineArgs,
    /// The time: 14:05 (UTC), 2h (ago) or 2026-11-29T16:00:00Z [default: now]
    #[arg(long, value_name = "TIME", value_parser = time, help_heading = REQUESTS)]
    around: Option<Timestamp>,
    /// How long before and after it
    #[arg(
        long,
        value_name = "DURATION",
        default_value = "1m",
        value_parser = duration,
        help_heading = REQUESTS
    )]
    within: Duration,
    /// Only requests that write or delete keys with this beginning, and leases that end
    #[arg(
        long,
        visible_alias = "prefix",
        value_name = "KEY",
        default_value = "",
        hide_default_value = true,
        help_heading = REQUESTS
    )]
    key: OsString,
}

pub(super) async fn log(args: Args) -> Result<(), CommandError> {
    let store = args.store.open_existing().await?;
    let catalog = Catalog::read(&store).await.map_err(failed)?;

    let within = SignedDuration::try_from(args.within).unwrap_or(SignedDuration::MAX);
    let around = args.around.unwrap_or_else(Timestamp::now);
    let from = around.saturating_sub(within).unwrap_or(Timestamp::MIN);
    let window = Period { from, until: around.saturating_add(within).unwrap_or(Timestamp::MAX) };

    let timelines = catalog.select(args.cluster.id());
    let which = args
        .cluster
        .cluster
        .map_or_else(|| " with a WAL".to_owned(), |id| format!(" of cluster {id}"));
    let no_backup = || failed(PlanBlocker::NoBackup { store: store.location().to_string(), which });
    let end = timelines.last().and_then(|newest| newest.end()).ok_or_else(no_backup)?;

    let mut sections = Vec::new();
    for timeline in &timelines {
        // A part is an uploaded piece of the WAL, with the entries from `first` to `last`.
        let parts = parts_of(timeline, window);
        let found = find_requests(
            &store,
            timeline,
            &parts,
            window,
            args.key.as_bytes(),
            warn_of_unreadable,
        )
        .await
        .map_err(failed)?;

        for (before, after) in parts
            .iter()
            .zip(parts.iter().skip(1))
            .filter(|(before, after)| after.first > before.last + 1)
        {
            warn(&format!(
                "entries {} to {} are missing in the store",
                before.last + 1,
                after.first - 1
            ));
        }

        // The end of a lease is found whatever `--key` says, since the WAL doesn't name its keys.
        let has_only_leases = !found.is_empty()
            && !found.values().any(|applied| applied.request.concerns(args.key.as_bytes()));
        if has_only_leases {
            warn("no request of that time names such a key. These leases may have had any keys");
        }

        if !found.is_empty() {
            let id = if timelines.len() > 1 {
                timeline.id.to_string()
            } else {
                shown_timeline(timeline.id)
            };
            sections.push(describe_requests(&id, found));
        }
    }

    let end_notice = format!(
        "the backup ends at {} UTC, and backup run may not have uploaded later requests yet",
        shown(end)
    );

    if sections.is_empty() {
        let from = shown(window.from);
        let until = shown(window.until);
        let key = if args.key.is_empty() {
            String::new()
        } else {
            format!(" for keys that begin with {}", quoted(&printable(args.key.as_bytes())))
        };

        let start = timelines
            .iter()
            .filter_map(|timeline| timeline.fulls.first())
            .map(|full| full.taken)
            .min();
        let why = match start.filter(|start| window.until < *start) {
            Some(start) => format!(": the backup starts at {} UTC", shown(start)),
            None if end < window.until => format!(": {end_notice}"),
            None => String::new(),
        };

        return Err(CommandError::Failed(format!(
            "the log has no request{key} from {from} to {until} (UTC){why}"
        )));
    }

    if end < around {
        warn(&end_notice);
    }
    print_as_is(sections.join("\n").as_bytes())
}

fn warn_of_unreadable(part: &Part, error: &RecoveryError) {
    warn(&format!("{error}; entries {} to {} aren't shown", part.first, part.last));
}

/// Describes the requests of a timeline. Writing to a string can't fail.
fn describe_requests(id: &str, found: BTreeMap<RaftIndex, Applied>) -> String {
    let mut text = format!("Cluster {id}\n\nINDEX      TIME (UTC)           REQUEST\n");
    // WAL entries have no times, so only a period is known for a request. Its row shows the end.
    // A long period gets a remark before its first request.
    let mut explained_until = None;
    for (index, Applied { period, request }) in found {
        let Period { from, until } = period;
        let is_long = until.duration_since(from).as_secs() > 2;
        if is_long && explained_until != Some(until) {
            explained_until = Some(until);
            let _ = writeln!(
                text,
                "(Those with the next time were applied between {} and then.)",
                shown(from)
            );
        }
        let _ = writeln!(text, "{index:<9}  {}  {}", shown(until), request.text);
    }

    text
}
