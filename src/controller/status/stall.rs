//! Chooses the stall that the status shows. The condition `Stalled` has its whole message, and a
//! recommendation has its cause, next step and command as separate fields.

use super::MESSAGE_MAX;
use super::phase::{departure, updates};
use super::unnamed::UnnamedVoters;
use crate::base::member::WaitReason;
use crate::base::member::comparison::Verdict;
use crate::base::text::{escaped, shortened};
use crate::controller::observe::{Inputs, Observed, Pod};
use crate::controller::plan::{Mechanism, Plan};
use crate::controller::way_out::Stall;
use crate::etcd::{ConditionType, OwnedStatus, Reason, Recommendation};

/// The type of the recommendation that ends a stall or an outage.
pub(crate) const WAY_OUT: &str = "WayOut";
/// Replaces [`WAY_OUT`] if the cause only repeats what members report: a wait, an alarm or an
/// outage.
pub(crate) const MEMBER_WAY_OUT: &str = "MemberWayOut";

/// A stall, with the reason of the condition `Stalled`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct StalledCondition {
    pub(crate) reason: Reason,
    pub(crate) stall: Stall,
}

impl StalledCondition {
    /// Returns the first stall that applies, or `None` if nothing blocks the controller.
    pub(crate) fn find(observed: &Observed, plan: &Plan) -> Option<Self> {
        let found = |reason, stall| Some(Self { reason, stall });
        if let Some(difference) = observed.difference()
            && !observed.inputs.etcd.is_terminating
            && observed.target.pods > 0
        {
            return found(Reason::MembersDisagree, Stall::from_difference(difference));
        }

        // A stall is only `Hindered`, with the status `Unknown`, until it has lasted for a while.
        if let Some(stall) = plan.stalls().next().or(plan.obstacle.as_ref()) {
            let is_lasting = plan.waits.stalls.has_lasted()
                || plan.overdue.is_some()
                || is_stalled_already(&observed.inputs);
            let reason = if is_lasting { Reason::NoProgress } else { Reason::Hindered };
            return found(reason, stall.clone());
        }

        // A member keeps failing to start or to join.
        if plan.waits.failed_starts.has_lasted()
            && let Some(attempt) = plan.progress(Mechanism::MemberStart).message()
        {
            let cause = format!("{attempt}, and its last attempts have failed");
            return found(Reason::NoProgress, Stall::from_cluster(observed, &cause));
        }

        // An alarm is no stall while an operation or an update may still clear it, such as a
        // defragmentation or a higher quota.
        let has_remedy = plan.is_unfinished(Mechanism::Operation) || updates(plan).next().is_some();
        let cause = "etcd rejects writes: see the condition Writable";
        if !has_remedy && let Some(stall) = Stall::find_alarm(observed, cause) {
            return found(Reason::NotWritable, stall);
        }

        let overdue_wait = plan.overdue.clone()?;
        found(Reason::DeadlineExceeded, overdue_wait)
    }
}

/// Returns what hinders a cluster although no mechanism waits for it.
pub(crate) fn find_obstacle(observed: &Observed, plan: &Plan) -> Option<Stall> {
    let is_leaving = departure(observed, plan).is_some();
    observed.explain_partition().or_else(|| UnnamedVoters::explain_stall(observed, is_leaving))
}

/// Whether `Stalled` is `True`, and the spec hasn't been corrected since.
fn is_stalled_already(inputs: &Inputs) -> bool {
    let etcd = &inputs.etcd;
    // For an Etcd that is or was etcd-druid's, `observedGeneration` can lag without a new spec.
    let is_from_druid = inputs.inventory.is_some();
    let is_corrected = etcd.status.observed_generation != Some(etcd.generation) && !is_from_druid;
    etcd.status.holds(ConditionType::Stalled) && !is_corrected
}

/// Returns the first stall that doesn't merely repeat the result of comparing the members' keys,
/// either directly or as the reason why a learner waits.
pub(super) fn find_unrelated_stall<'p>(inputs: &Inputs, plan: &'p Plan) -> Option<&'p Stall> {
    for (mechanism, progress) in plan.open() {
        let Some(stall) = progress.stall() else { continue };
        let is_verdict = mechanism == Mechanism::Comparison && plan.stalling_verdict.is_some();
        let mut quoted = inputs.pods.iter().filter(|pod| stall.quoted_pod() == Some(&pod.name));
        if !is_verdict && !quoted.any(waits_for_difference) {
            return Some(stall);
        }
    }
    None
}

/// Whether a learner waits because its comparison has found a difference.
fn waits_for_difference(pod: &Pod) -> bool {
    let verdict = pod.stamp().keys.comparison.as_ref().map(|comparison| comparison.verdict);
    verdict == Some(Verdict::Different) && pod.wait_reason() == Some(WaitReason::SourceMismatch)
}

/// Recommends the next step of the stall, or of an outage that doesn't count as a stall yet.
pub(super) fn recommend_way_out(
    observed: &Observed,
    plan: &Plan,
    status: &OwnedStatus,
) -> Option<Recommendation> {
    let (kind, stall) = match StalledCondition::find(observed, plan) {
        Some(StalledCondition { reason, stall }) => {
            let only_repeats = stall.quoted_pod().is_some() || reason == Reason::NotWritable;
            (if only_repeats { MEMBER_WAY_OUT } else { WAY_OUT }, stall)
        }
        None => (MEMBER_WAY_OUT, explain_outage(observed, status)?),
    };

    let step = stall.next_step();
    let fit = |text: &str| escaped(&shortened(text, MESSAGE_MAX));
    Some(Recommendation {
        kind: kind.to_owned(),
        action: fit(&step.instruction()),
        evidence: fit(stall.cause()),
        command: fit(&step.command(&observed.inputs.etcd)),
    })
}

fn explain_outage(observed: &Observed, status: &OwnedStatus) -> Option<Stall> {
    let is_down = [Reason::QuorumLost, Reason::NotReported]
        .into_iter()
        .any(|reason| status.has_reason(ConditionType::Ready, reason));
    if is_down {
        return Some(Stall::from_cluster(observed, "no member is known to serve"));
    }
    Stall::find_alarm(observed, "etcd rejects writes")
}
