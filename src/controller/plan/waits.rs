//! Times whatever keeps an Etcd from being ready and done. The mechanisms have no part in the
//! timing, so no mechanism can forget a deadline.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};

use super::{Mechanism, Plan};
use crate::base::member::WaitReason;
use crate::controller::observe::absence::Indication;
use crate::controller::observe::attendance::absences;
use crate::controller::observe::deadline::{Wait, Waits};
use crate::controller::observe::{Derived, Membership, Pod};
use crate::etcd::operation::OpStage;
use crate::etcd::{ConditionStatus, ConditionType, Reason};

impl Mechanism {
    const fn wait(self) -> Wait {
        match self {
            Self::Takeover
            | Self::Secrets
            | Self::Rescue
            | Self::Objects
            | Self::Template
            | Self::Bootstrap
            | Self::Rollout
            | Self::SnapshotFirst
            | Self::Hibernation
            | Self::Image
            | Self::Timing
            | Self::Tls
            | Self::SourceStop
            | Self::Departure
            | Self::Comparison
            | Self::Operation
            | Self::Replacement
            | Self::Authentication
            | Self::Return
            | Self::Autoscaling
            | Self::Deletion => Wait::Step,
            Self::Growth => Wait::Data,
            Self::Upgrade | Self::Verification => Wait::Schedule,
        }
    }
}

/// Something that the Etcd waits for.
struct OpenWait<'a> {
    kind: Wait,
    why: &'a str,
}

impl Plan {
    /// Records since when the open waits have lasted, and explains the first overdue wait. With
    /// `changes_client_ca`, clients are being given time to change their certificates.
    pub(crate) fn time_waits(&mut self, observed: &Derived, changes_client_ca: bool) {
        let open = self.open_waits(observed, changes_client_ca);
        let kinds: Vec<Wait> = open.iter().map(|wait| wait.kind).collect();
        let mut waits = observed.waits.next(&kinds, milestone(observed), observed.now);
        if was_overdue_before_restart(observed) {
            waits.expire_shortest();
        }

        waits.note_attempt(self.progress(Mechanism::Return).is_stalled(), observed.now);
        let has_request =
            absences(observed).iter().any(|absence| absence.cause == Indication::Request);
        let since = observed.waits.requested_since.unwrap_or(observed.now);
        waits.requested_since = has_request.then_some(since);

        let overdue = open.iter().find(|wait| waits.is_overdue(wait.kind, observed.now));
        self.overdue = overdue
            .map(|wait| format!("no progress for over {:#}: {}", wait.kind.deadline(), wait.why));
        self.waits = waits;
    }

    fn open_waits<'a>(
        &'a self,
        observed: &'a Derived,
        changes_client_ca: bool,
    ) -> Vec<OpenWait<'a>> {
        let rotates_cas =
            self.status.active_operations().any(|operation| operation.is_at(&[OpStage::Overlap]));
        // Everything else may have to wait for a member that works on its data.
        let least = if observed.pods.iter().any(works_on_data) { Wait::Data } else { Wait::Step };
        let mut open = Vec::new();
        for (mechanism, progress) in self.open() {
            let Some(why) = progress.message() else { continue };
            let kind = match mechanism {
                Mechanism::Tls | Mechanism::Operation if changes_client_ca || rotates_cas => {
                    Wait::Schedule
                }
                _ => mechanism.wait(),
            };
            open.push(OpenWait { kind: kind.max(least), why });
        }

        if let Some(why) = why_unready(observed) {
            open.push(OpenWait { kind: least, why });
        }
        open
    }
}

fn works_on_data(pod: &Pod) -> bool {
    let Some(report) = pod.report() else { return false };
    match pod.wait_reason() {
        Some(WaitReason::Restoring) => true,
        Some(WaitReason::CatchingUp) => report.members.iter().any(|member| member.learner),
        _ => {
            pod.open_task().is_some()
                || pod.snapshot_requested.is_some()
                || pod.stamp().keys.comparing > Some(0)
        }
    }
}

/// Says what is wrong with a cluster, whether or not a mechanism can repair the fault.
fn why_unready(observed: &Derived) -> Option<&str> {
    let status = &observed.etcd.status;
    if observed.target.pods == 0 || status.ready != Some(false) {
        return None;
    }

    let kinds = [
        ConditionType::Ready,
        ConditionType::AllMembersReady,
        ConditionType::Writable,
        ConditionType::DataVolumesReady,
        ConditionType::TlsReady,
        ConditionType::AuthenticationReady,
    ];
    let mut conditions = kinds.into_iter().filter_map(|kind| status.find(kind));

    // The mechanism behind a change has its own deadline.
    let failing = conditions.find(|condition| {
        condition.status != ConditionStatus::True && condition.reason != Reason::Changing
    })?;
    Some(&failing.message)
}

/// The times are lost when the controller restarts. A restart alone must not end a stall.
fn was_overdue_before_restart(observed: &Derived) -> bool {
    let etcd = &observed.etcd;
    observed.waits == Waits::default()
        && etcd.status.observed_generation == Some(etcd.generation)
        && etcd.status.has_reason(ConditionType::Stalled, Reason::DeadlineExceeded)
}

/// Returns a number that changes with each step of any change.
fn milestone(observed: &Derived) -> u64 {
    let etcd = &observed.etcd;
    let mut hasher = DefaultHasher::new();
    (&etcd.uid, etcd.generation, observed.revision(), &etcd.status.other_voters).hash(&mut hasher);
    for pod in &observed.pods {
        let capacity = pod.claim.as_ref().map(|claim| &claim.capacity);
        (&pod.revision, pod.proves_quorum(), pod.membership() == Membership::Left, capacity)
            .hash(&mut hasher);
    }

    for operation in etcd.status.active_operations() {
        (&operation.task, &operation.stage, &operation.member, operation.results.len())
            .hash(&mut hasher);
    }
    hasher.finish()
}
