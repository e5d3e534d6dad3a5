//! Times whatever keeps an Etcd from being ready and done. The mechanisms have no part in the
//! timing, so no mechanism can forget a deadline, or the way out afterwards.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};

use jiff::Timestamp;

use super::{Mechanism, Plan};
use crate::base::member::WaitReason;
use crate::controller::observe::absence::Indication;
use crate::controller::observe::attendance::absences;
use crate::controller::observe::deadline::{Wait, Waits};
use crate::controller::observe::{Derived, Membership, Pod};
use crate::controller::way_out::{Cause, Edit, Stall, WayOut};
use crate::etcd::operation::OpStage;
use crate::etcd::{ConditionStatus, ConditionType, OwnedCondition, Reason};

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

    /// Gives a wait that should have ended by itself its ways out.
    fn explain_overdue(self, observed: &Derived, cause: &str) -> Stall {
        let etcd = &observed.etcd;
        let correct = |field| WayOut::edit(etcd, Edit::Correct(field));
        let way_out = match self {
            Self::Growth => return Stall::new(cause, WayOut::repair(Cause::Storage)),
            Self::Verification => {
                let repair = correct("spec.backup.verificationSchedule")
                    .saying("Correct that, or remove spec.backup.verificationSchedule");
                return Stall::new(cause, repair);
            }
            // A fault of the cluster explains all other waits best.
            _ if let Some(stall) = Stall::find_fault(observed, cause) => return stall,
            Self::Takeover => WayOut::repair(Cause::Manual("takeover.md")),
            Self::Secrets | Self::Tls | Self::Authentication => WayOut::repair(Cause::Secret),
            Self::Objects | Self::Template | Self::Hibernation | Self::Autoscaling => {
                WayOut::repair(Cause::RejectedRequest)
            }
            Self::Bootstrap if observed.is_joining() => {
                WayOut::repair(Cause::Manual("migrate.md#if-the-migration-waits"))
            }
            Self::SnapshotFirst => WayOut::repair(Cause::BackupStore),
            Self::Image if observed.target.pods == 0 => correct("spec.replicas"),
            Self::Image => WayOut::repair(Cause::Manual("operate.md#upgrade-etcd")),
            Self::SourceStop => WayOut::repair(Cause::Source),
            Self::Comparison if !observed.held_sources().is_empty() => {
                WayOut::allow_source_removal(observed, &observed.held_sources())
            }
            Self::Upgrade => correct("spec.maintenanceWindow")
                .saying("Open spec.maintenanceWindow, or repair the Etcd whose upgrade is stalled"),
            Self::Rescue
            | Self::Bootstrap
            | Self::Rollout
            | Self::Timing
            | Self::Departure
            | Self::Comparison
            | Self::Operation
            | Self::Replacement
            | Self::Return
            | Self::Deletion => WayOut::repair(Cause::Member),
        };
        Stall::new(cause, way_out)
    }
}

/// Something that the Etcd waits for.
struct OpenWait<'a> {
    kind: Wait,
    why: &'a str,
    /// `None` for a fault that no mechanism repairs.
    mechanism: Option<Mechanism>,
}

impl Plan {
    /// Records since when the open waits have lasted, and explains the first overdue wait. With
    /// `changes_client_ca`, clients are being given time to change their certificates. `obstacle`
    /// is a stall that belongs to no mechanism.
    pub(crate) fn time_waits(
        &mut self,
        observed: &Derived,
        changes_client_ca: bool,
        obstacle: Option<Stall>,
    ) {
        let mut open = self.open_waits(observed, changes_client_ca);
        if let Some(obstacle) = &obstacle {
            open.push(OpenWait { kind: Wait::Step, why: obstacle.cause(), mechanism: None });
        }

        let kinds: Vec<Wait> = open.iter().map(|wait| wait.kind).collect();
        let mut waits = observed.waits.next(&kinds, milestone(observed), observed.now);
        if was_overdue_before_restart(observed) {
            waits.expire_shortest();
        }

        if let Some(since) = hindered_before_restart(observed) {
            waits.hindrances.note(true, since);
        }

        let is_hindered = self.stalls().next().is_some() || obstacle.is_some();
        waits.hindrances.note(is_hindered, observed.now);
        waits.failures.note(self.progress(Mechanism::Return).is_stalled(), observed.now);

        let has_request =
            absences(observed).iter().any(|absence| absence.cause == Indication::Request);
        let since = observed.waits.requested_since.unwrap_or(observed.now);
        waits.requested_since = has_request.then_some(since);

        let overdue = open.iter().find(|wait| waits.is_overdue(wait.kind, observed.now));
        self.overdue = overdue.map(|wait| {
            let cause = format!("no progress for over {:#}: {}", wait.kind.deadline(), wait.why);
            match wait.mechanism {
                Some(mechanism) => mechanism.explain_overdue(observed, &cause),
                None => explain_unready(observed, &cause),
            }
        });
        self.obstacle = obstacle;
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
            open.push(OpenWait { kind: kind.max(least), why, mechanism: Some(mechanism) });
        }

        if let Some(failing) = find_failing_condition(observed) {
            open.push(OpenWait { kind: least, why: &failing.message, mechanism: None });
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
fn find_failing_condition(observed: &Derived) -> Option<&OwnedCondition> {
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
    conditions.find(|condition| {
        condition.status != ConditionStatus::True && condition.reason != Reason::Changing
    })
}

/// Returns the ways out for a cluster that isn't ready, although no mechanism is at work.
fn explain_unready(observed: &Derived, cause: &str) -> Stall {
    let failing = find_failing_condition(observed);
    if failing.is_some_and(|failing| failing.reason == Reason::NotInSpec) {
        let steps = WayOut::repair(Cause::Manual("users.md#authentication"));
        let set = WayOut::edit(&observed.etcd, Edit::Correct("spec.security.authentication"))
            .saying("Set spec.security.authentication");
        return Stall::new(cause, set).or(steps);
    }

    let is_about_secrets = failing.is_some_and(|failing| {
        failing.kind == ConditionType::TlsReady
            || failing.kind == ConditionType::AuthenticationReady
    });
    if is_about_secrets {
        let steps = WayOut::repair(Cause::Secret).saying("Make the Secrets and the cluster agree");
        return Stall::new(cause, steps);
    }
    Stall::from_cluster(observed, cause)
}

/// Returns since when the status has shown an obstacle, if the controller has just started.
fn hindered_before_restart(observed: &Derived) -> Option<Timestamp> {
    let stalled = observed.etcd.status.find(ConditionType::Stalled)?;
    if observed.waits != Waits::default() || stalled.status != ConditionStatus::Unknown {
        return None;
    }
    stalled.last_transition_time.parse().ok()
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
