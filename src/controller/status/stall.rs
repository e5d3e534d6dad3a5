//! Chooses the stall that the status shows: in the condition `Stalled`, and in parts as a
//! recommendation.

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
/// The same, if the evidence only repeats what a pod shows.
pub(crate) const MEMBER_WAY_OUT: &str = "MemberWayOut";

/// A stall, with the reason of the condition `Stalled`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct StalledCondition {
    pub(crate) reason: Reason,
    pub(crate) stall: Stall,
}

impl StalledCondition {
    /// Returns `None` if nothing blocks the controller.
    pub(crate) fn find(observed: &Observed, plan: &Plan) -> Option<Self> {
        let found = |reason, stall| Some(Self { reason, stall });
        if let Some(difference) = observed.difference()
            && !observed.inputs.etcd.is_terminating
            && observed.target.pods > 0
        {
            return found(Reason::MembersDisagree, Stall::from_difference(difference));
        }

        if let Some(stall) = plan.stalls().next().or(plan.obstacle.as_ref()) {
            let is_lasting = plan.waits.stalls.has_lasted()
                || plan.overdue.is_some()
                || is_stalled_already(&observed.inputs);
            let reason = if is_lasting { Reason::NoProgress } else { Reason::Hindered };
            return found(reason, stall.clone());
        }
        if plan.waits.failures.has_lasted()
            && let Some(attempt) = plan.progress(Mechanism::Return).message()
        {
            let cause = format!("{attempt}, and its last attempts have failed");
            return found(Reason::NoProgress, Stall::from_cluster(observed, &cause));
        }

        let has_remedy = plan.is_open(Mechanism::Operation) || updates(plan).next().is_some();
        let cause = "etcd rejects writes: see the condition Writable";
        if !has_remedy && let Some(stall) = Stall::find_alarm(observed, cause) {
            return found(Reason::NotWritable, stall);
        }
        found(Reason::DeadlineExceeded, plan.overdue.clone()?)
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
    let is_corrected =
        etcd.status.observed_generation != Some(etcd.generation) && inputs.inventory.is_none();
    etcd.status.holds(ConditionType::Stalled) && !is_corrected
}

/// Returns the first stall that doesn't merely repeat the result of a comparison.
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

/// Returns the next step of a stall. An outage has one too, even before it counts as a stall.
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
