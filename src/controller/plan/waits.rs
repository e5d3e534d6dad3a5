//! Times whatever keeps an Etcd from being ready and done. The mechanisms have no part in the
//! timing, so no mechanism can forget a deadline, or the way out afterwards.
//!
//! A wait that passes its deadline without progress becomes a stall. A stall that a mechanism
//! reports itself is timed too: the condition `Stalled` is `Unknown` at first, and turns `True` if
//! the stall lasts. All times are kept in memory, and restart at each new [`milestone`].

use std::hash::{DefaultHasher, Hash as _, Hasher as _};

use jiff::Timestamp;

use super::{Mechanism, Plan};
use crate::base::member::WaitReason;
use crate::controller::observe::absence::Indication;
use crate::controller::observe::attendance::absences;
use crate::controller::observe::deadline::{Wait, Waits};
use crate::controller::observe::{Inputs, Membership, Observed, Pod};
use crate::controller::way_out::{Cause, Edit, Stall, WayOut};
use crate::etcd::operation::OpStage;
use crate::etcd::{ConditionStatus, ConditionType, OwnedCondition, Reason};

impl Mechanism {
    /// Returns the kind of this mechanism's waits, which decides their deadline.
    const fn wait_kind(self) -> Wait {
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
            | Self::MemberStart
            | Self::Autoscaling
            | Self::Deletion => Wait::Step,
            Self::Growth => Wait::Data,
            Self::Upgrade | Self::Verification => Wait::Schedule,
        }
    }

    /// Gives a wait that should have ended by itself its ways out.
    fn explain_overdue(self, observed: &Observed, cause: &str) -> Stall {
        let etcd = &observed.inputs.etcd;
        let correct = |field| WayOut::edit(etcd, Edit::Correct(field));
        let way_out = match self {
            Self::Growth => return Stall::new(cause, WayOut::repair(Cause::Storage)),
            Self::Verification => {
                let repair = correct("spec.backup.verificationSchedule")
                    .saying("Correct that, or remove spec.backup.verificationSchedule");
                return Stall::new(cause, repair);
            }
            // For each mechanism below, an unhealthy cluster is the most likely cause.
            _ if let Some(stall) = Stall::from_cluster_state(observed, cause) => return stall,
            Self::Takeover => WayOut::repair(Cause::Manual("takeover.md")),
            Self::Secrets | Self::Tls | Self::Authentication => WayOut::repair(Cause::Secret),
            Self::Objects | Self::Template | Self::Hibernation | Self::Autoscaling => {
                WayOut::repair(Cause::RejectedRequest)
            }
            Self::Bootstrap if observed.inputs.is_joining() => {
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
            | Self::MemberStart
            | Self::Deletion => WayOut::repair(Cause::Member),
        };
        Stall::new(cause, way_out)
    }
}

/// Something that the Etcd waits for.
struct OpenWait<'a> {
    kind: Wait,
    why: &'a str,
    /// `None` for an unhealthy state that no mechanism repairs.
    mechanism: Option<Mechanism>,
}

impl Plan {
    /// Records since when the open waits have lasted, and explains the first overdue wait.
    /// `obstacle` is a stall that belongs to no mechanism.
    pub(crate) fn time_waits(&mut self, observed: &Observed, obstacle: Option<Stall>) {
        let inputs = &observed.inputs;
        let mut open = self.open_waits(observed);
        if let Some(obstacle) = &obstacle {
            open.push(OpenWait { kind: Wait::Step, why: obstacle.cause(), mechanism: None });
        }

        let kinds: Vec<Wait> = open.iter().map(|wait| wait.kind).collect();
        let mut waits = inputs.waits.next(&kinds, milestone(inputs), inputs.now);

        // A restart of the controller loses the times, and must not end or postpone a stall. So
        // take what the status still shows.
        if was_overdue_before_restart(inputs) {
            waits.expire_shortest();
        }
        if let Some(since) = stall_start_before_restart(inputs) {
            waits.stalls.begin_at(since);
        }

        let has_stall = self.stalls().next().is_some() || obstacle.is_some();
        waits.stalls.update(has_stall, inputs.now);

        let has_failed_start = self.progress(Mechanism::MemberStart).is_stalled();
        waits.failed_starts.update(has_failed_start, inputs.now);

        let has_request =
            absences(observed).iter().any(|absence| absence.cause == Indication::Request);
        let since = inputs.waits.requested_since.unwrap_or(inputs.now);
        waits.requested_since = has_request.then_some(since);

        let overdue = open.iter().find(|wait| waits.is_overdue(wait.kind, inputs.now));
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

    /// Lists a wait for each mechanism that isn't done, and for a failing condition.
    fn open_waits<'a>(&'a self, observed: &'a Observed) -> Vec<OpenWait<'a>> {
        // While a CA changes, clients get a time that the administrator chooses to load the new CA.
        let changes_client_ca = observed.security.changeover.is_some();
        let rotates_cas =
            self.status.active_operations().any(|operation| operation.is_at(&[OpStage::Overlap]));

        // Any wait may be due to a member that works on its data, so none gets a shorter deadline
        // than that work. The kinds are ordered by their deadlines.
        let shortest_kind =
            if observed.inputs.pods.iter().any(works_on_data) { Wait::Data } else { Wait::Step };
        let mut open = Vec::new();
        for (mechanism, progress) in self.open() {
            let Some(why) = progress.message() else { continue };
            let kind = match mechanism {
                Mechanism::Tls | Mechanism::Operation if changes_client_ca || rotates_cas => {
                    Wait::Schedule
                }
                _ => mechanism.wait_kind(),
            };
            open.push(OpenWait { kind: kind.max(shortest_kind), why, mechanism: Some(mechanism) });
        }

        if let Some(failing) = find_failing_condition(observed) {
            open.push(OpenWait { kind: shortest_kind, why: &failing.message, mechanism: None });
        }
        open
    }
}

/// Whether a member does work that takes longer with more data: a restore, a learner's copy, a
/// task, a snapshot, or a comparison that has read some keys.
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

/// Says what is wrong with a cluster, whether or not a mechanism can repair it.
fn find_failing_condition(observed: &Observed) -> Option<&OwnedCondition> {
    let status = &observed.inputs.etcd.status;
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

    // Skip the reason `Changing`: the mechanism behind the change has its own deadline.
    conditions.find(|condition| {
        condition.status != ConditionStatus::True && condition.reason != Reason::Changing
    })
}

/// Returns the ways out for a cluster that isn't ready, although no mechanism is at work.
fn explain_unready(observed: &Observed, cause: &str) -> Stall {
    let failing = find_failing_condition(observed);
    // etcd has authentication enabled, although the spec doesn't ask for it.
    if failing.is_some_and(|failing| failing.reason == Reason::NotInSpec) {
        let steps = WayOut::repair(Cause::Manual("users.md#authentication"));
        let set =
            WayOut::edit(&observed.inputs.etcd, Edit::Correct("spec.security.authentication"))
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

/// Whether the controller has timed this Etcd since it started.
fn remembers_times(inputs: &Inputs) -> bool {
    inputs.waits != Waits::default()
}

/// Returns when a stall began that was still too young for `Stalled` to be `True` when the
/// controller restarted. The condition is `Unknown` during such a stall.
fn stall_start_before_restart(inputs: &Inputs) -> Option<Timestamp> {
    let stalled = inputs.etcd.status.find(ConditionType::Stalled)?;
    if remembers_times(inputs) || stalled.status != ConditionStatus::Unknown {
        return None;
    }
    stalled.last_transition_time.parse().ok()
}

/// Whether a wait had passed its deadline when the controller restarted, and the spec is unchanged.
fn was_overdue_before_restart(inputs: &Inputs) -> bool {
    let etcd = &inputs.etcd;
    !remembers_times(inputs)
        && etcd.status.observed_generation == Some(etcd.generation)
        && etcd.status.has_reason(ConditionType::Stalled, Reason::DeadlineExceeded)
}

/// Returns a hash of how far the spec, the pods and the operations are. A value that wasn't seen
/// before counts as progress.
fn milestone(inputs: &Inputs) -> u64 {
    let etcd = &inputs.etcd;
    let mut hasher = DefaultHasher::new();
    (&etcd.uid, etcd.generation, inputs.revision(), &etcd.status.other_voters).hash(&mut hasher);
    for pod in &inputs.pods {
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
