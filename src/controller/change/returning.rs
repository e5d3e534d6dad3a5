//! Waits for the members to return: a change is complete once every member has a pod, and has
//! started in that pod.

use super::operation::Remedy;
use super::size::advise_size;
use crate::base::member::{Volume, WaitReason, quorum};
use crate::controller::observe::membership::{has_lost_quorum, has_quorum};
use crate::controller::observe::node::{CHECK_REQUESTS, command_to_delete};
use crate::controller::observe::{Derived, Observed, Pod};
use crate::controller::plan::Progress;
use crate::controller::render::backup_store;
use crate::controller::safeguard::Safeguard;

pub(super) fn next(observed: &Observed) -> Progress {
    let present = observed.pods.len();
    let wanted = observed.target.pods;
    let mut ordinals: Vec<u32> = (0..wanted).collect();
    ordinals.sort_by_key(|ordinal| {
        observed.pod(*ordinal).map_or(AbsenceCause::Pod, |pod| AbsenceCause::find(observed, pod))
    });

    let absent = ordinals
        .into_iter()
        .filter_map(|ordinal| Some((ordinal, progress_of_member(observed, ordinal)?)));
    match absent.min_by_key(|(_, progress)| !progress.is_stalled()) {
        // The member's own message may advise a step that loses writes.
        Some((ordinal, Progress::Stalled(_))) if let Some(advice) = advise_size(observed) => {
            Progress::Stalled(format!(
                "{} doesn't serve. {}",
                observed.etcd.pod_name(ordinal),
                advice.sentence()
            ))
        }
        Some((ordinal, Progress::Stalled(why)))
            if let Some(remedy) = find_remedy(observed, ordinal) =>
        {
            Progress::Stalled(format!("{}. {remedy}", why.trim_end_matches('.')))
        }
        Some((_, progress)) => progress,
        None if observed.pods.iter().any(|pod| pod.ordinal >= wanted) => {
            match observed.check_nodes() {
                Ok(()) => {
                    Progress::Working(format!("there are {present} pods, of which {wanted} stay"))
                }
                Err(why) => Progress::stalled(&why),
            }
        }
        None => Progress::Done,
    }
}

/// What keeps a member away, in the order in which a person should try the remedies.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum AbsenceCause {
    Data,
    /// A corrected spec or more room may help.
    Pod,
    NodeOrDisk,
    /// The member only waits for the other members.
    Others,
}

impl AbsenceCause {
    fn find(observed: &Observed, pod: &Pod) -> Self {
        match pod.wait_reason() {
            Some(WaitReason::RolledBack | WaitReason::DataLost | WaitReason::ForeignData) => {
                Self::Data
            }
            _ if observed.is_stranded(pod) || pod.has_failing_disk() => Self::NodeOrDisk,
            _ if pod.runs_no_etcd() || pod.trouble.is_some() => Self::Pod,
            _ => Self::Others,
        }
    }
}

/// Names the command that helps if a member's volume is lost for good.
fn find_remedy(observed: &Observed, ordinal: u32) -> Option<String> {
    let etcd = &observed.etcd;
    if needs_backup(observed) {
        return Some(advise(observed, "To restore the latest backup", Remedy::Restore));
    }

    let pod = observed.pod(ordinal)?;
    if !observed.is_broken(pod) || observed.succession().is_some() || observed.record.is_none() {
        return None;
    }

    let is_lost = |pod: &&Pod| AbsenceCause::find(observed, pod) == AbsenceCause::NodeOrDisk;

    // A new volume is no larger, so a replacement only helps if the member's own data takes the
    // space.
    let frees_room = pod.has_data() && pod.usage().lacks_room;
    if !is_lost(&pod) && !frees_room {
        return None;
    }

    let members = etcd.status.members.len();
    let survivors = members.saturating_sub(observed.pods.iter().filter(is_lost).count());
    let cases = [
        (has_quorum(observed), Some(Remainder::OwnQuorum)),
        (have_others_a_lasting_quorum(observed), Some(Remainder::QuorumElsewhere)),
        // The quorum returns without this volume.
        (survivors >= quorum(members) || !is_lost(&pod), None),
        (!etcd.status.other_voters.is_empty(), Some(Remainder::SharedCluster)),
        (survivors > 0, Some(Remainder::Minority)),
        (true, Some(Remainder::Nothing)),
    ];
    let remainder = cases.into_iter().find(|(applies, _)| *applies)?.1?;
    Some(advise_on_volume(observed, pod, remainder))
}

/// What remains of a cluster without a member's volume.
#[derive(Clone, Copy)]
enum Remainder {
    /// A member of this Etcd has a quorum.
    OwnQuorum,
    /// Only members of other Etcds have a quorum, so no agent here can remove the member.
    QuorumElsewhere,
    /// There is no quorum, and some voters belong to others.
    SharedCluster,
    /// There is no quorum, and a member still has its data.
    Minority,
    Nothing,
}

fn advise_on_volume(observed: &Observed, pod: &Pod, remainder: Remainder) -> String {
    const NEW_VOLUME: &str = "If its volume stays unusable, give the member a new one";
    const RECOVER: &str = "If the lost volumes won't return, recover from a surviving member";
    const SHARED: &str = "If its volume stays unusable, see docs/lost-nodes.md#a-shared-cluster";
    const NO_COPY: &str = "No other member of this Etcd has the data. If its volume stays \
                           unusable, see docs/recover.md";

    let member = observed.etcd.member(pod.ordinal);
    let delete = command_to_delete(&observed.etcd, &pod.name, pod.placement);
    let advice = match remainder {
        Remainder::OwnQuorum => advise(observed, NEW_VOLUME, Remedy::Replace(&member)),
        Remainder::QuorumElsewhere => format!("{NEW_VOLUME}: {delete}"),
        Remainder::SharedCluster => SHARED.to_owned(),
        Remainder::Minority => advise(observed, RECOVER, Remedy::Recover),
        Remainder::Nothing => NO_COPY.to_owned(),
    };

    match remainder {
        _ if !observed.may_only_lack_room(pod) => advice,
        Remainder::OwnQuorum | Remainder::QuorumElsewhere => CHECK_REQUESTS.to_owned(),
        _ => format!("{CHECK_REQUESTS}. {advice}"),
    }
}

fn advise(observed: &Observed, purpose: &str, remedy: Remedy<'_>) -> String {
    match remedy.command(observed) {
        Ok(command) => format!("{purpose}: {command}"),
        Err(fault) => format!("No operation can repair that yet: {}", fault.message),
    }
}

/// Whether the members of other Etcds that serve from lasting volumes are a quorum of all voters.
fn have_others_a_lasting_quorum(observed: &Observed) -> bool {
    let mut lasting = 0;
    for related in &observed.related_etcds {
        lasting +=
            related.serving.iter().filter(|member| !related.endangered.contains(member)).count();
    }
    let status = &observed.etcd.status;
    lasting >= quorum(status.members.len() + status.other_voters.len().max(lasting))
}

/// Whether the Etcd has a store, and every member of its cluster reports that its volume has become
/// empty.
fn needs_backup(observed: &Observed) -> bool {
    (0..observed.target.pods).all(|ordinal| observed.pod(ordinal).is_some_and(has_emptied_volume))
        && observed.etcd.status.other_voters.is_empty()
        && observed.succession().is_none()
        && backup_store(&observed.etcd).is_ok()
}

fn has_emptied_volume(pod: &Pod) -> bool {
    pod.wait_reason() == Some(WaitReason::DataLost)
        && pod.report().is_some_and(|report| report.volume == Volume::Empty)
}

/// Says how far a member is that hasn't returned.
pub(super) fn progress_of_member(observed: &Derived, ordinal: u32) -> Option<Progress> {
    let Some(pod) = observed.pod(ordinal) else {
        let name = observed.etcd.pod_name(ordinal);
        return Some(match observed.check_successor(&name) {
            Ok(()) => Progress::Working(format!(
                "{} of {} pods exist as the spec wants them",
                observed.pods.len(),
                observed.target.pods
            )),
            Err(why) => Progress::Stalled(format!("{name} can't be created: {why}")),
        });
    };
    if pod.report_state.is_rejected() && !pod.is_terminating {
        return pod.waits_for().map(Progress::Stalled);
    }

    // A member that has served in this pod has returned, whatever happens later.
    let was_away = !observed.etcd.status.is_up_to_date()
        || pod.is_starting()
        || pod.runs_no_etcd()
        || pod.wait_reason() == Some(WaitReason::DataLost)
        || pod.trouble.is_some()
        || has_lost_quorum(observed);

    // Without a quorum the member can't leave, and only the member's own message has the remedy.
    let needs_person = pod.wait_reason() == Some(WaitReason::RolledBack) || observed.is_broken(pod);
    let is_stuck = needs_person && !has_quorum(observed);
    let leaves = observed.is_to_leave(pod) && !is_stuck;
    if pod.proves_quorum() || !was_away || leaves || !Safeguard::AwaitReturn.is_on() {
        return None;
    }

    let is_usual = matches!(
        pod.wait_reason(),
        None | Some(
            WaitReason::AwaitingBootstrap
                | WaitReason::CatchingUp
                | WaitReason::OtherLearner
                | WaitReason::Restoring
        )
    );

    let unbound = if pod.trouble.is_some() {
        pod.claim.as_ref().filter(|claim| claim.capacity.is_none())
    } else {
        None
    };
    Some(match pod.waits_for() {
        Some(why) if let Some(claim) = unbound => {
            Progress::Stalled(format!("{why}; {}", claim.hint(&observed.etcd.namespace)))
        }
        Some(why) if pod.trouble.is_some() || !is_usual => Progress::Stalled(why),
        _ => Progress::Working(format!("{} is starting", pod.name)),
    })
}
