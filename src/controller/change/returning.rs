//! Waits for the members to return: a change is complete once every member has a pod, and has
//! started in that pod.

use super::operation::Remedy;
use super::size::advise_size;
use crate::base::member::{Volume, WaitReason, quorum};
use crate::controller::observe::membership::{has_lost_quorum, has_quorum};

use crate::controller::observe::{Membership, Observed, Pod};
use crate::controller::plan::Progress;
use crate::controller::render::backup_store;
use crate::controller::safeguard::Safeguard;
use crate::controller::way_out::{Cause, Edit, KeptVolumes, OtherCopy, Stall, WayOut};

pub(super) fn next(observed: &Observed) -> Progress {
    let inputs = &observed.inputs;
    let present = inputs.pods.len();
    let wanted = observed.target.pods;
    let mut ordinals: Vec<u32> = (0..wanted).collect();
    // Report the first stalled member in the order of `AbsenceCause`, or else the first absent one.
    ordinals.sort_by_key(|ordinal| {
        inputs.pod(*ordinal).map_or(AbsenceCause::Pod, |pod| AbsenceCause::find(observed, pod))
    });

    let absent = ordinals
        .into_iter()
        .filter_map(|ordinal| Some((ordinal, progress_of_member(observed, ordinal)?)));
    match absent.min_by_key(|(_, progress)| !progress.is_stalled()) {
        // If another `spec.replicas` brings the data back, advise only that: a remedy such as
        // `recover` may lose writes.
        Some((ordinal, Progress::Stalled(_))) if let Some(advice) = advise_size(observed) => {
            let cause = format!("{} doesn't serve", inputs.etcd.pod_name(ordinal));
            Stall::new(cause, advice.way_out()).into()
        }
        Some((ordinal, Progress::Stalled(stall))) => add_remedy(observed, ordinal, stall).into(),
        Some((_, progress)) => progress,
        None if inputs.pods.iter().any(|pod| pod.ordinal >= wanted) => match inputs.check_nodes() {
            Ok(()) => {
                Progress::Working(format!("there are {present} pods, of which {wanted} stay"))
            }
            Err(lost) => Stall::from_lost_nodes(observed, &lost).into(),
        },
        None => Progress::Done,
    }
}

/// What keeps a member away, in the order in which a person should try the remedies.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum AbsenceCause {
    /// The volume belongs to another member or cluster, and may have the data that another member
    /// lacks.
    ForeignData,
    /// The volume has lost its data, or has an older copy.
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
            Some(WaitReason::ForeignData) => Self::ForeignData,
            Some(WaitReason::RolledBack | WaitReason::DataLost) => Self::Data,
            _ if observed.inputs.has_lost_volume(pod) => Self::NodeOrDisk,
            _ if pod.runs_no_etcd() || pod.trouble.is_some() => Self::Pod,
            _ => Self::Others,
        }
    }
}

/// Adds the operation that helps if a member's volume or its data is lost for good.
fn add_remedy(observed: &Observed, ordinal: u32, stall: Stall) -> Stall {
    if let Some(left_behind) = explain_left_behind(observed) {
        return left_behind;
    }
    if needs_backup(observed) {
        return stall.instead(advise(observed, Remedy::Restore));
    }
    let Some(pod) = observed.inputs.pod(ordinal) else { return stall };
    match remedy_for_data(observed, pod) {
        // Agents also report `DataLost` for intact data that lacks a quorum, so offer `recover`
        // first.
        Some(remedy) if let Some(recover) = recover_inherited(observed) => {
            stall.instead(recover).or(remedy)
        }
        Some(remedy) => stall.instead(remedy),
        None => stall.or(remedy_for_volume(observed, pod)),
    }
}

/// Returns `recover` as a way out if a deleted Etcd has left its data on too few volumes for a
/// quorum.
fn recover_inherited(observed: &Observed) -> Option<WayOut> {
    observed.inherited_cluster()?;
    Remedy::Recover.way_out(observed).ok()
}

/// Returns the stall of members whose cluster another Etcd has replaced without them.
fn explain_left_behind(observed: &Observed) -> Option<Stall> {
    let etcd = &observed.inputs.etcd;
    if has_quorum(observed)
        || observed.cluster().is_none()
        || observed.inputs.succession().is_some()
    {
        return None;
    }

    let other = &observed.find_departed_etcd()?.etcd;
    let cause = format!("the Etcd {other} now runs another cluster, without these members");
    let way_out = if etcd.source_member_count() > 0 {
        let claims = observed.inputs.pods.iter().filter_map(|pod| pod.claim.as_ref());
        WayOut::edit(etcd, Edit::JoinAgain(KeptVolumes::from_claims(claims)))
    } else {
        WayOut::repair(Cause::Manual("lost-nodes.md#a-shared-cluster"))
    };
    Some(Stall::new(cause, way_out))
}

/// Returns what helps if no quorum can form, because of what this member's volume has.
fn remedy_for_data(observed: &Observed, pod: &Pod) -> Option<WayOut> {
    let etcd = &observed.inputs.etcd;
    let cause = AbsenceCause::find(observed, pod);
    let is_about_data = matches!(cause, AbsenceCause::ForeignData | AbsenceCause::Data);
    if !is_about_data || has_quorum(observed) || observed.inputs.succession().is_some() {
        return None;
    }

    let recover = Remedy::Recover.way_out(observed).ok();
    let observations = &pod.stamp().volume;
    if observations.copied_from.is_some() {
        return Some(recover?.saying("To make it a cluster of its own"));
    }
    if cause == AbsenceCause::ForeignData {
        return None;
    }

    // The volume itself was restored by another tool, and etcd hasn't started on it since.
    let is_restored = observations.restored.is_some();
    let status = &etcd.status;
    if !is_restored && status.other_voters.is_empty() && are_all_rolled_back(observed) {
        return Some(WayOut::edit(etcd, Edit::Recreate).saying(
            "To go on without the later writes, delete the Etcd, and create it again on its PVCs",
        ));
    }

    let voters = status.members.len() + status.other_voters.len();
    let is_lost = |pod: &&Pod| {
        matches!(AbsenceCause::find(observed, pod), AbsenceCause::Data | AbsenceCause::NodeOrDisk)
    };
    let survivors = voters.saturating_sub(observed.inputs.pods.iter().filter(is_lost).count());
    let keeps_quorum =
        survivors >= quorum(voters) || OtherCopy::have_others_a_lasting_quorum(observed);
    if !is_restored && keeps_quorum {
        return None;
    }

    if !status.other_voters.is_empty() {
        if let Some(recover) = recover_from_silence(observed) {
            return Some(recover);
        }
        let steps = WayOut::repair(Cause::Manual("recover.md#a-shared-cluster"));
        return Some(steps.saying("If the other voters won't get a quorum, delete nothing"));
    }
    let has_usable_data =
        |pod: &Pod| pod.has_data() && pod.wait_reason() != Some(WaitReason::DataLost);
    if observed.inputs.pods.iter().any(has_usable_data) {
        return recover;
    }
    let restore = backup_store(etcd).ok().map(|_| Remedy::Restore.way_out(observed));
    Some(match restore {
        Some(Ok(restore)) => restore.saying("If the lost data won't return, restore a backup"),
        _ => WayOut::repair(Cause::Manual("recover.md")),
    })
}

/// Returns the recovery without the voters of other owners, if a probe has found them silent.
fn recover_from_silence(observed: &Observed) -> Option<WayOut> {
    let is_silent = observed.inputs.pods.iter().any(|pod| observed.proves_silence(pod));
    if is_silent { WayOut::recover_alone(observed) } else { None }
}

/// Whether each volume is empty or was rolled back, and not all are empty.
fn are_all_rolled_back(observed: &Observed) -> bool {
    let is_rolled_back = |pod: &Pod| pod.wait_reason() == Some(WaitReason::RolledBack);
    let is_empty = |pod: &Pod| pod.report().is_some_and(|report| report.volume == Volume::Empty);
    observed.missing_pod().is_none()
        && observed.inputs.pods.iter().any(is_rolled_back)
        && observed.inputs.pods.iter().all(|pod| is_rolled_back(pod) || is_empty(pod))
}

/// Returns what helps if a member's node or disk is lost for good.
fn remedy_for_volume(observed: &Observed, pod: &Pod) -> Option<WayOut> {
    let etcd = &observed.inputs.etcd;
    if !observed.inputs.is_broken(pod)
        || observed.inputs.succession().is_some()
        || observed.cluster_record.is_none()
    {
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
    let survivors = members.saturating_sub(observed.inputs.pods.iter().filter(is_lost).count());
    let remainder = if has_quorum(observed) {
        Remainder::OwnQuorum
    } else if OtherCopy::have_others_a_lasting_quorum(observed) {
        Remainder::QuorumElsewhere
    } else if survivors >= quorum(members) || !is_lost(&pod) {
        // The quorum can return without an operation, so advise none yet.
        return None;
    } else if !etcd.status.other_voters.is_empty() {
        Remainder::SharedCluster
    } else if survivors > 0 {
        Remainder::Minority
    } else {
        Remainder::Nothing
    };
    advise_on_volume(observed, pod, remainder)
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

fn advise_on_volume(observed: &Observed, pod: &Pod, remainder: Remainder) -> Option<WayOut> {
    Some(match remainder {
        Remainder::OwnQuorum | Remainder::QuorumElsewhere
            if observed.inputs.may_only_lack_room(pod) =>
        {
            // The pod may only request too much CPU or memory, and its volume be intact.
            return None;
        }
        Remainder::OwnQuorum => advise(observed, Remedy::Replace(pod)),
        Remainder::QuorumElsewhere => WayOut::rejoin_quorum_elsewhere(observed, pod),
        Remainder::SharedCluster => {
            recover_from_silence(observed).unwrap_or_else(WayOut::restore_shared_quorum)
        }
        Remainder::Minority => advise(observed, Remedy::Recover),
        Remainder::Nothing => WayOut::repair(Cause::Manual("recover.md"))
            .saying("No other member of this Etcd has the data. If its volume stays unusable"),
    })
}

fn advise(observed: &Observed, remedy: Remedy<'_>) -> WayOut {
    remedy.way_out(observed).unwrap_or_else(|error| {
        let instruction = format!("No operation can repair that yet: {}. All steps", error.message);
        WayOut::repair(Cause::Manual("recover.md")).saying(instruction)
    })
}

/// Whether the Etcd has a store, and every member of its cluster reports that its volume has become
/// empty.
fn needs_backup(observed: &Observed) -> bool {
    let inputs = &observed.inputs;
    // A running succession rejects a restore, unless its own new cluster has failed.
    let accepts_restore = inputs.succession().is_none() || !observed.is_being_replaced;
    (0..observed.target.pods).all(|ordinal| inputs.pod(ordinal).is_some_and(has_emptied_volume))
        && inputs.etcd.status.other_voters.is_empty()
        && accepts_restore
        && backup_store(&inputs.etcd).is_ok()
}

fn has_emptied_volume(pod: &Pod) -> bool {
    pod.wait_reason() == Some(WaitReason::DataLost)
        && pod.report().is_some_and(|report| report.volume == Volume::Empty)
}

/// Says how far a member is that hasn't returned. Returns `None` if the member isn't waited for.
pub(super) fn progress_of_member(observed: &Observed, ordinal: u32) -> Option<Progress> {
    let inputs = &observed.inputs;
    let etcd = &inputs.etcd;
    let Some(pod) = inputs.pod(ordinal) else {
        let name = etcd.pod_name(ordinal);
        return Some(match inputs.check_successor(&name) {
            Ok(()) => Progress::Working(format!(
                "{} of {} pods exist as the spec wants them",
                inputs.pods.len(),
                observed.target.pods
            )),
            Err(why) => Stall::from_pod_blocker(observed, &why)
                .with_preface(&format!("{name} can't be created: "))
                .into(),
        });
    };
    if pod.report_state.is_rejected() && !pod.is_terminating {
        return Some(Stall::from_member(observed, pod).into());
    }

    let is_removed_by_hand = inputs.membership(pod) == Membership::Removed
        && etcd.status.active_operations().next().is_none();

    // A member is waited for only during a change, or with a sign that it hasn't started or needs
    // help. A member that has served in this pod and is briefly unready has returned.
    let was_away = !etcd.status.is_up_to_date()
        || pod.is_starting()
        || pod.runs_no_etcd()
        || matches!(pod.wait_reason(), Some(WaitReason::DataLost | WaitReason::ForeignData))
        || is_removed_by_hand
        || pod.trouble.is_some()
        || has_lost_quorum(observed);

    // A member that is to leave isn't waited for, unless it needs a remedy first: without a quorum
    // it can't leave.
    let needs_person = pod.wait_reason() == Some(WaitReason::RolledBack) || inputs.is_broken(pod);
    let is_stuck = needs_person && !has_quorum(observed);
    let leaves = observed.is_to_leave(pod) && !is_stuck;
    let has_started = pod.proves_quorum() || pod.is_outvoted();
    if has_started || !was_away || leaves || !Safeguard::AwaitReturn.is_on() {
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

    let is_stalled = pod.waits_for().is_some() && (pod.trouble.is_some() || !is_usual);
    Some(if is_stalled {
        Stall::from_member(observed, pod).into()
    } else {
        Progress::Working(format!("{} is starting", pod.name))
    })
}
