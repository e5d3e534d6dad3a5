//! `restore`: checks that the store has a moment, and requests a new cluster that is restored from
//! that moment.

use serde_json::json;

use super::Confirmed;
use super::succession::{STOPS, request, with_member};
use crate::admin::remote::Named;
use crate::backup::prepared::Prepared;
use crate::base::util::moment::Moment;
use crate::base::util::moment::Target as Wanted;
use crate::cli::backup::{MomentArgs, describe_plan};
use crate::cli::{Failure, usage};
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

pub(super) async fn restore(args: Args) -> Result<(), Failure> {
    let (named, etcd) = args.confirmed.common.connect().await?;
    let mut moment = args.moment.moment()?;
    super::submit::admit(&etcd, &args.request(Moment { target: Wanted::Latest, ..moment }))?;

    let prepared = if args.unchecked { None } else { check_backup(&named, &etcd, moment).await? };
    let timeline = prepared.as_ref().and_then(Prepared::timeline);
    if let Wanted::Before(_) | Wanted::Revision(_) = moment.target {
        // A restored cluster has its own indices and revisions, so the number alone would soon mean
        // another moment.
        moment.cluster =
            moment.cluster.or_else(|| timeline.map(|timeline| timeline.id.directory()));
        if moment.cluster.is_none() {
            return Err(usage(
                "--before and --revision need the --cluster that status or backup log shows, since \
                 the store isn't checked",
            ));
        }
    }

    let until = timeline.and_then(|timeline| timeline.newest());
    let newest = until.map_or_default(|until| format!(" (the newest backup is of {until:.0})"));
    let unseen = "- The store wasn't checked from here. If it lacks that moment, the restore fails \
                  and changes nothing.\n";
    let warning = format!(
        "Etcd {}/{} goes back to {}{newest}.\n- What was written later is not in the new cluster.\n\
         {STOPS}{}",
        named.namespace,
        named.name,
        describe_moment(moment),
        prepared.as_ref().map_or_else(|| unseen.to_owned(), describe_plan)
    );
    request(&named, &etcd, &args.confirmed, &args.request(moment), &warning).await
}

impl Args {
    fn request(&self, moment: Moment) -> OpRequest {
        OpRequest::new(
            "restore",
            with_member(json!({"moment": moment.to_string()}), self.member.as_deref()),
        )
    }
}

/// Checks that the store of an Etcd has the backup. Returns the plan, or `None` if the store is a
/// directory on the nodes.
async fn check_backup(
    named: &Named,
    etcd: &Etcd,
    moment: Moment,
) -> Result<Option<Prepared>, Failure> {
    let Some(store) = named.store(etcd).await? else { return Ok(None) };
    let checked = async {
        let prepared = Prepared::read(&store, moment, /* of_druid */ false).await?;
        prepared.check_revision(&store).await.map(|()| prepared)
    };
    let prepared = checked.await.map_err(|error| {
        Failure::Failed(format!(
            "{error}\nNothing was changed. If only this machine can't reach the store, add \
             --unchecked"
        ))
    })?;

    let runs = etcd.spec.etcd.image.as_deref().and_then(Minor::of_image);
    match (prepared.least_minor(&store).await, runs) {
        (Some(written), Some(runs)) if runs < written => Err(Failure::Failed(format!(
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
