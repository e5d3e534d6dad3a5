//! `restore`: checks that the store has a moment, and requests a new cluster that is restored from
//! that moment.

use serde_json::json;

use super::Confirmed;
use super::submit::{admit, check_rivals};
use super::succession::{STOPS, request, with_member};
use crate::admin::remote::RemoteEtcd;
use crate::backup::plan::choose_fulls;
use crate::backup::prepared::{Prepared, Source};
use crate::backup::timeline::Timeline;
use crate::base::util::moment::{Moment, Target as Wanted};
use crate::cli::backup::{MomentArgs, describe_plan};
use crate::cli::{CommandError, usage};
use crate::controller::Etcd;
use crate::controller::operation::OpRequest;
use crate::etcd::Minor;

/// The flags of `restore`.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    #[command(flatten)]
    confirmed: Confirmed,
    #[command(flatten)]
    moment: MomentArgs,
    /// Doesn't look for the backup from here first. For a store that this machine can't reach
    #[arg(long, help_heading = super::REQUEST)]
    unchecked: bool,
    /// Member that recovers the backup [default: the one that the cluster needs least]
    #[arg(long, help_heading = super::REQUEST)]
    member: Option<String>,
}

pub(super) async fn restore(args: Args) -> Result<(), CommandError> {
    let (remote, etcd) = args.confirmed.common.connect().await?;
    let moment = args.moment.moment()?;
    // Fail before the store is read if this Etcd can't be restored at all. `Latest` is a
    // placeholder, since an index or a revision is valid only with its cluster, which may not be
    // known yet.
    let placeholder = Moment { target: Wanted::Latest, ..moment };
    admit(&etcd, &args.request(&placeholder.to_string()))?;

    let prepared = if args.unchecked { None } else { check_backup(&remote, &etcd, moment).await? };
    let timeline = prepared.as_ref().and_then(Prepared::timeline);
    // A restored cluster has its own indices and revisions, so the number alone would soon mean
    // another moment.
    let is_index_or_revision = matches!(moment.target, Wanted::Before(_) | Wanted::Revision(_));
    if is_index_or_revision && moment.cluster.is_none() && timeline.is_none() {
        return Err(usage(
            "--before and --revision need the --cluster that status or backup log shows, since \
             the store isn't checked",
        ));
    }

    let pinned = prepared.as_ref().and_then(|prepared| pin(moment.target, &prepared.source));
    let restore = args.request(&pinned.unwrap_or_else(|| moment.to_string()));
    check_rivals(&remote, &restore).await?;

    let until = timeline.and_then(Timeline::newest);
    let newest = until.map_or_default(|until| format!(" (that timeline reaches {until:.0})"));
    let caveat = "- The store wasn't checked from here. If it lacks that moment, the restore fails \
                  and changes nothing.\n";
    let warning = format!(
        "Etcd {}/{} goes back to {}{newest}.\n- What was written later is not in the new cluster.\n\
         {STOPS}{}",
        remote.namespace,
        remote.name,
        describe_moment(moment),
        prepared.as_ref().map_or_else(|| caveat.to_owned(), describe_plan)
    );
    request(&remote, &etcd, &args.confirmed, &restore, &warning).await
}

impl Args {
    fn request(&self, moment: &str) -> OpRequest {
        OpRequest::new("restore", with_member(json!({"moment": moment}), self.member.as_deref()))
    }
}

/// Names the planned moment by its timeline and, if possible, by its index, so that later uploads
/// can't change what is restored. Returns `None` for etcd-druid's backups, which have neither
/// timelines nor indices.
fn pin(target: Wanted, source: &Source) -> Option<String> {
    let Source::Wal { timeline, last, .. } = source else { return None };

    // Keep `target` if the index can't be restored, as for a snapshot that is ahead of the WAL.
    let is_restorable = |wanted: &Wanted| choose_fulls(timeline, *wanted).is_ok();
    let by_index = last.map(|last| Wanted::Before((last + 1).0));
    let target = by_index.filter(is_restorable).unwrap_or(target);
    Some(format!("{} of {}", Moment { target, cluster: None }, timeline.id))
}

/// Checks that the store of an Etcd has the backup. Returns the plan, or `None` if the store is a
/// directory on the nodes.
async fn check_backup(
    remote: &RemoteEtcd,
    etcd: &Etcd,
    moment: Moment,
) -> Result<Option<Prepared>, CommandError> {
    let Some(store) = remote.store(etcd).await? else { return Ok(None) };
    let checked = async {
        let prepared = Prepared::read(&store, moment).await?;
        prepared.check_revision(&store).await.map(|()| prepared)
    };
    let prepared = checked.await.map_err(|error| {
        CommandError::Failed(format!(
            "{error}\nNothing was changed. If only this machine can't reach the store, add \
             --unchecked"
        ))
    })?;

    let image_minor = etcd.spec.etcd.image.as_deref().and_then(Minor::of_image);
    let backup_minor = prepared.least_minor(&store).await;
    match (backup_minor, image_minor) {
        (Some(written), Some(runs)) if runs < written => Err(CommandError::Failed(format!(
            "that backup is of etcd {written}, and etcd {runs} can't replay it. Nothing was \
             changed.\nName an image of etcd {written} in spec.etcd.image, restore, and then \
             downgrade again"
        ))),
        _ => Ok(Some(prepared)),
    }
}

fn describe_moment(moment: Moment) -> String {
    match moment.target {
        Wanted::Latest => "the newest backup".to_owned(),
        Wanted::Time(time) => format!("{time:.0}"),
        Wanted::Before(index) => format!("the moment before request {index}"),
        Wanted::Revision(revision) => format!("revision {revision}"),
    }
}

#[cfg(test)]
mod tests {
    use jiff::Timestamp;

    use super::*;
    use crate::backup::catalog::Catalog;
    use crate::backup::index::RaftIndex;
    use crate::backup::object::{Full, Part};
    use crate::backup::plan::{RecoveryPlan, plan};
    use crate::base::member::ClusterId;

    const CLUSTER: ClusterId = ClusterId(0x7_0000_0000);

    /// Returns the names of a snapshot at one of the entries 5 to 7, and of these parts of the WAL.
    fn backups(cluster: ClusterId, parts: &[(u64, u64)]) -> Vec<String> {
        let taken = Timestamp::from_second(100).unwrap();
        let full = Full { min_index: RaftIndex(5), max_index: RaftIndex(7), revision: 3, taken };
        let until = Timestamp::from_second(200).unwrap();
        let parts = parts.iter().map(|&(first, last)| {
            Part { first: RaftIndex(first), last: RaftIndex(last), until }.name(cluster)
        });
        [full.name(cluster), full.snapshot_name()].into_iter().chain(parts).collect()
    }

    fn pin_in(names: Vec<String>, target: Wanted, last: Option<u64>) -> String {
        let timeline = Box::new(Catalog::of_names(names).timelines.remove(0));
        let last = last.map(RaftIndex);
        pin(target, &Source::Wal { timeline, fulls: Vec::new(), last }).unwrap()
    }

    #[test]
    fn task_keeps_the_timeline_and_the_index_of_the_plan() {
        let pinned = pin_in(backups(CLUSTER, &[(6, 71)]), Wanted::Latest, Some(71));
        assert_eq!(pinned, "before 72 of 700000000, timeline 1");

        // Meanwhile the cluster has written more, and has got a second timeline.
        let second = backups(ClusterId(CLUSTER.0 + 2), &[(6, 80)]);
        let later = Catalog::of_names([backups(CLUSTER, &[(6, 71), (72, 90)]), second].concat());
        let Ok(RecoveryPlan::Wal { timeline, .. }) = plan(&later, pinned.parse().unwrap()) else {
            panic!("{pinned} isn't found")
        };
        assert_eq!(timeline.directory(), CLUSTER);
    }

    #[test]
    fn moment_without_an_index_keeps_its_timeline() {
        let revision = pin_in(backups(CLUSTER, &[(6, 71)]), Wanted::Revision(9), None);
        assert_eq!(revision, "revision 9 of 700000000, timeline 1");

        let lone_snapshot = pin_in(backups(CLUSTER, &[]), Wanted::Latest, Some(5));
        assert_eq!(lone_snapshot, "latest of 700000000, timeline 1");
    }
}
