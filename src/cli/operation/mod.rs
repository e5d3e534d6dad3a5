//! The commands that request an operation, and `cancel`. The controller carries an operation out,
//! so a command can exit at any time.

mod cancel;
mod print;
mod restore;
mod submit;
mod succession;
mod takeover;
mod watch;

use std::num::NonZeroU64;
use std::time::Duration;

use serde_json::json;

use super::format::Output;
use super::values::{duration, image};
use super::which::EtcdArgs;
use super::{CommandError, run_until_done};
use crate::admin::remote::RemoteEtcd;
use crate::admin::remote::operations::WriteMode;
use crate::base::member::ClusterId;
use crate::controller::Etcd;
use crate::controller::operation::OpRequest;
use crate::controller::render::claim_name;
use crate::etcd::{ConditionType, MemberReadiness};

const REQUEST: &str = "Request";
const WAITING: &str = "Waiting";

/// The commands.
#[derive(Debug, clap::Subcommand)]
pub(super) enum Command {
    /// Replace the data of an Etcd by a moment of its backup
    #[command(after_help = "\
Examples:
  etcd-warden restore main -n shop --at 14:05
  etcd-warden restore main -n shop --before 812345

`backup log` finds the request before which to restore.
`etcd-warden explain docs/recover.md` prints the whole procedure.")]
    Restore(restore::Args),
    /// Rebuild an Etcd without quorum from a surviving member
    #[command(after_help = "\
Examples:
  etcd-warden recover main -n shop --dry-run
  etcd-warden recover main -n shop
  etcd-warden recover main -n shop --lost old-0,old-1

It shows what each member and the backup have, and asks.
`etcd-warden explain docs/recover.md` helps to decide.")]
    Recover {
        #[command(flatten)]
        confirmed: Confirmed,
        /// Member whose data is used [default: the one with the newest log]
        #[arg(long, visible_alias = "member", value_name = "MEMBER", help_heading = REQUEST)]
        from: Option<String>,
        /// All voters of other owners, such as a source's, if they are lost for good
        #[arg(long, value_name = "VOTERS", value_delimiter = ',', help_heading = REQUEST)]
        lost: Vec<String>,
    },
    /// Return to the data from before a restore or a recovery
    #[command(after_help = "\
Examples:
  etcd-warden revert main -n shop")]
    Revert {
        #[command(flatten)]
        confirmed: Confirmed,
        /// Id of the former cluster [default: the only one]
        cluster: Option<ClusterId>,
        /// Member whose copy is used [default: the one with the newest log]
        #[arg(long, visible_alias = "member", value_name = "MEMBER", help_heading = REQUEST)]
        from: Option<String>,
    },
    /// Delete data that a restore or a repair has set aside
    #[command(after_help = "\
Examples:
  etcd-warden discard main -n shop")]
    Discard {
        #[command(flatten)]
        confirmed: Confirmed,
        /// Id of the former cluster [default: the only one]
        cluster: Option<ClusterId>,
    },
    /// Restart the members of a cluster, one after the other
    #[command(after_help = "\
Examples:
  etcd-warden restart main -n shop

The members restart one after the other, the leader last, and each only while
all others are healthy.")]
    Restart(Common),
    /// Give back the disk space that deleted keys have left
    #[command(after_help = "\
Examples:
  etcd-warden defragment main -n shop

A database keeps its size on the disk when its keys are deleted. One member after
the other rewrites it, the leader last. A member that would gain little leaves it
as it is. spec.etcd.defragmentationSchedule does the same regularly.")]
    #[command(visible_alias = "defrag")]
    Defragment(Common),
    /// Drop the history of a cluster's keys
    #[command(after_help = "\
Examples:
  etcd-warden compact main -n shop
  etcd-warden compact main -n shop --revision 4200

Current values stay. Clients can't read or watch from an earlier revision any
more. The database keeps its size until it is defragmented.")]
    #[command(visible_alias = "compaction")]
    Compact {
        #[command(flatten)]
        common: Common,
        /// Oldest revision that stays [default: the current one]
        #[arg(long, help_heading = REQUEST)]
        revision: Option<NonZeroU64>,
    },
    /// Let a certain member lead the cluster
    #[command(after_help = "\
Examples:
  etcd-warden lead main main-1 -n shop")]
    #[command(visible_alias = "move-leader")]
    Lead {
        #[command(flatten)]
        common: Common,
        /// Member that is to lead the cluster, such as main-1
        member: String,
    },
    /// Replace a member by one with a fresh copy of the data
    #[command(after_help = "\
Examples:
  etcd-warden replace-member main main-1 -n shop                   after the alarm CORRUPT
  etcd-warden replace-member main main-1 -n shop --delete-volume   for a lost node")]
    ReplaceMember {
        #[command(flatten)]
        confirmed: Confirmed,
        /// Member to replace, such as main-1
        member: String,
        /// Removes the member, and then waits until you delete its PVC and its pod
        #[arg(long, help_heading = REQUEST)]
        new_volume: bool,
        /// Removes the member, and deletes its PVC and its pod. Asks first
        #[arg(long, help_heading = REQUEST)]
        delete_volume: bool,
    },
    /// Move the data of deleted PVCs to new volumes
    #[command(after_help = "\
Examples:
  etcd-warden rescue-volumes main -n shop
Kubernetes keeps a deleted PVC until its pod ends. One member after the other leaves
the cluster, and joins again on a new volume. Delete no pod meanwhile.")]
    RescueVolumes(Common),
    /// Replace the CAs of a cluster, and all certificates
    #[command(after_help = "\
Examples:
  etcd-warden rotate-ca main -n shop
  etcd-warden rotate-ca main -n shop --overlap 24h --no-wait

The members restart twice, one after the other. Afterwards they reject all former certificates.")]
    RotateCa {
        #[command(flatten)]
        common: Common,
        /// How long clients have to take their new certificate
        #[arg(
            long,
            value_name = "DURATION",
            value_parser = duration,
            default_value = "10m",
            help_heading = REQUEST
        )]
        overlap: Duration,
    },
    /// Take a running cluster over from etcd-druid, in place
    #[command(after_help = "\
Examples:
  etcd-warden takeover main -n shop --dry-run
  etcd-warden takeover main -n shop

It needs kubectl, to ask the members.
`etcd-warden explain docs/takeover.md` prints the whole procedure.")]
    Takeover {
        #[command(flatten)]
        common: Common,
        /// Image of plain etcd, of the running minor [default: etcd's own]
        #[arg(long, value_name = "IMAGE", value_parser = image, help_heading = REQUEST)]
        image: Option<String>,
    },
    /// Leave a cluster to etcd-druid again
    #[command(after_help = "\
Examples:
  etcd-warden hand-back main -n shop")]
    HandBack {
        #[command(flatten)]
        common: Common,
        /// Image for etcd-druid [default: the one from before the takeover]
        #[arg(long, value_name = "IMAGE", value_parser = image, help_heading = REQUEST)]
        image: Option<String>,
    },
    /// Cancel an operation that is queued or running
    #[command(after_help = "\
Examples:
  etcd-warden cancel main -n shop
  etcd-warden cancel main defragment -n shop

A member that is at work finishes first. etcd-warden status lists the operations.")]
    Cancel {
        #[command(flatten)]
        etcd: EtcdArgs,
        /// Its EtcdOpsTask, or its type [default: the only one]
        #[allow(clippy::doc_markdown, reason = "the help shows this text unchanged")]
        operation: Option<String>,
        #[command(flatten)]
        wait: WaitArgs,
    },
}

/// The flags of every command that requests an operation.
#[derive(Debug, clap::Args)]
pub(super) struct Common {
    #[command(flatten)]
    etcd: EtcdArgs,
    /// Checks the request and prints what would happen, but changes nothing
    #[arg(long, help_heading = REQUEST)]
    dry_run: bool,
    #[command(flatten)]
    wait: WaitArgs,
}

impl Common {
    async fn connect(&self) -> Result<(RemoteEtcd, Etcd), CommandError> {
        let remote = self.etcd.connect().await?;
        let etcd = remote.etcd().await?;
        Ok((remote, etcd))
    }

    const fn write_mode(&self) -> WriteMode {
        if self.dry_run { WriteMode::DryRun } else { WriteMode::Store }
    }
}

/// The flags of a command that asks before it gives up data.
#[derive(Debug, clap::Args)]
pub(super) struct Confirmed {
    #[command(flatten)]
    common: Common,
    /// Doesn't ask first
    #[arg(short, long, help_heading = REQUEST)]
    yes: bool,
}

/// The flags for how long a command waits, and what it prints.
#[derive(Debug, clap::Args)]
pub(super) struct WaitArgs {
    /// Fails after this time. The operation goes on [default: until the operation ends]
    #[arg(long, value_name = "DURATION", value_parser = duration, help_heading = WAITING)]
    timeout: Option<Duration>,
    /// Returns once the request is stored
    #[arg(long, conflicts_with = "timeout", help_heading = WAITING)]
    no_wait: bool,
    /// Format of the result. With json or yaml, the progress goes to standard error
    #[arg(short, long, value_name = "FORMAT", default_value = "text", help_heading = WAITING)]
    output: Output,
}

pub(super) fn run(command: Command) -> Result<(), CommandError> {
    let (common, kind, parameters) = match command {
        Command::Restart(common) => (common, "restart", json!({})),
        Command::RescueVolumes(common) => (common, "rescueVolumes", json!({})),
        Command::Defragment(common) => (common, "defragment", json!({})),
        Command::Compact { common, revision } => (
            common,
            "compact",
            revision.map_or_else(|| json!({}), |revision| json!({"revision": revision})),
        ),
        Command::Lead { common, member } => (common, "lead", json!({"member": member})),
        Command::ReplaceMember { confirmed, member, delete_volume: true, .. } => {
            return run_until_done(replace_member_and_volume(&confirmed, &member));
        }
        Command::ReplaceMember { confirmed, member, new_volume, .. } => {
            (confirmed.common, "replaceMember", json!({"member": member, "newVolume": new_volume}))
        }
        Command::RotateCa { common, overlap } => {
            (common, "rotateCA", json!({"overlapSeconds": overlap.as_secs()}))
        }
        Command::Restore(args) => return run_until_done(restore::restore(args)),
        Command::Recover { confirmed, from, lost } => {
            return run_until_done(succession::recover(&confirmed, from.as_deref(), &lost));
        }
        Command::Revert { confirmed, cluster, from } => {
            return run_until_done(succession::revert(&confirmed, cluster, from.as_deref()));
        }
        Command::Discard { confirmed, cluster } => {
            return run_until_done(succession::discard(&confirmed, cluster));
        }
        Command::Takeover { common, image } => {
            return run_until_done(takeover::take_over(&common, image));
        }
        Command::HandBack { common, image } => {
            return run_until_done(takeover::hand_back(&common, image));
        }
        Command::Cancel { etcd, operation, wait } => {
            return run_until_done(cancel::cancel(&etcd, operation.as_deref(), &wait));
        }
    };

    run_until_done(async {
        let (remote, etcd) = common.connect().await?;
        submit::submit(&remote, &etcd, &common, &OpRequest::new(kind, parameters)).await
    })
}

/// Runs `replace-member --delete-volume`, which asks before the member's PVC is deleted.
async fn replace_member_and_volume(flags: &Confirmed, member: &str) -> Result<(), CommandError> {
    let (remote, etcd) = flags.common.connect().await?;
    // Set `newVolume` too: an earlier CRD drops `deleteVolume`, and the operation then waits for a
    // person to delete the PVC.
    let request = OpRequest::new(
        "replaceMember",
        json!({"member": member, "newVolume": true, "deleteVolume": true}),
    );
    submit::admit(&etcd, &request)?;

    if !etcd.status.holds(ConditionType::Ready) {
        return Err(CommandError::Failed(format!(
            "{0} has no quorum, so the volume of {member} may have data that no other member has: \
             see etcd-warden status {0} -n {1}",
            etcd.name, etcd.namespace
        )));
    }

    let claim = claim_name(&etcd, &etcd.pod_name(etcd.ordinal(member).unwrap_or_default()));
    let down: Vec<&str> = etcd
        .status
        .members
        .iter()
        .filter(|other| other.status != MemberReadiness::Ready)
        .map(|other| other.name.as_str())
        .collect();
    // If only other members are down, the person has probably named the wrong member.
    let wrong_member_hint = match down.first() {
        Some(other) if !down.contains(&member) => Some(format!(
            "Check the name: {member} is ready, and {} isn't.\n",
            crate::base::text::escaped(other)
        )),
        _ => None,
    };

    let warning = format!(
        "{}The PVC {}/{claim} is deleted with all that it contains, once {member} has left the \
         cluster.\n",
        wrong_member_hint.unwrap_or_default(),
        etcd.namespace
    );
    submit::submit_confirmed(&remote, &etcd, flags, &request, &warning).await
}
