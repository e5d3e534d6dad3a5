//! A change is complete once every member has a pod, and has started in it.

use crate::controller::etcd::Etcd;
use crate::controller::observe::membership::has_quorum;
use crate::controller::observe::{Derived, Observed, Pod, ReportState};
use crate::controller::plan::Progress;
use crate::controller::render::backup_store;
use crate::controller::safeguard::Safeguard;
use crate::member::{Volume, WaitReason};

pub(super) fn next(observed: &Observed) -> Progress {
    let (present, wanted) = (observed.pods.len(), observed.target.pods);
    // A member that knows why there is no quorum names the remedy. The others only wait for it.
    let knows_cause = |ordinal: &u32| {
        let reason = observed.pod(*ordinal).and_then(Pod::wait_reason);
        matches!(reason, Some(WaitReason::RolledBack | WaitReason::DataLost | WaitReason::ForeignData))
    };
    let ordinals = (0..wanted).filter(knows_cause).chain(0..wanted);
    let absent: Vec<Progress> = ordinals.filter_map(|ordinal| of_member(observed, ordinal)).collect();
    match absent.into_iter().min_by_key(|progress| !progress.is_stalled()) {
        Some(Progress::Stalled(why)) if needs_backup(observed) => {
            let Etcd { name, namespace, .. } = &observed.etcd;
            Progress::Stalled(format!(
                "{why}. To restore the latest backup: etcd-warden restore {name} -n {namespace}"
            ))
        }
        Some(progress) => progress,
        None if observed.pods.iter().any(|pod| pod.ordinal >= wanted) => {
            Progress::Working(format!("there are {present} pods, of which {wanted} stay"))
        }
        None => Progress::Done,
    }
}

/// Whether the Etcd has a store, and every member of its cluster reports that its volume has become empty.
fn needs_backup(observed: &Observed) -> bool {
    let is_empty = |pod: &Pod| {
        pod.wait_reason() == Some(WaitReason::DataLost)
            && pod.report().is_some_and(|report| report.volume == Volume::Empty)
    };
    (0..observed.target.pods).all(|ordinal| observed.pod(ordinal).is_some_and(is_empty))
        && observed.etcd.status.other_voters.is_empty()
        && observed.succession().is_none()
        && backup_store(&observed.etcd).is_ok()
}

/// Says how far a member is that hasn't returned.
pub(super) fn of_member(observed: &Derived, ordinal: u32) -> Option<Progress> {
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
    if matches!(pod.report_state, ReportState::Invalid(_)) && !pod.is_terminating {
        return pod.waits_for().map(Progress::Stalled);
    }
    // A member that has served in this pod has returned, whatever happens to it later.
    let was_away = !observed.etcd.status.is_up_to_date()
        || pod.is_starting()
        || pod.runs_no_etcd()
        || pod.wait_reason() == Some(WaitReason::DataLost)
        || pod.trouble.is_some();
    // Without a quorum it can't leave, and only its message has the remedy.
    let is_stuck = pod.wait_reason() == Some(WaitReason::RolledBack) && !has_quorum(observed);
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
    let unbound = pod.claim.as_ref().filter(|claim| claim.capacity.is_none() && pod.trouble.is_some());
    Some(match pod.waits_for() {
        Some(why) if let Some(claim) = unbound => {
            Progress::Stalled(format!("{why}; {}", claim.hint(&observed.etcd.namespace)))
        }
        Some(why) if pod.trouble.is_some() || !is_usual => Progress::Stalled(why),
        _ => Progress::Working(format!("{} is starting", pod.name)),
    })
}
