//! The conditions: what is proved, what isn't so, and what can't be seen.

mod autoscaling;
mod backup;
mod security;

use std::collections::BTreeSet;

use super::phase::in_progress;
use super::unsupported::{unsupported_fields, unsupported_security, unsupported_sizes};
use super::{MESSAGE_MAX, time, up_to_date};
use crate::controller::kind::Kind;
use crate::controller::observe::membership::{dead, has_only_own_members, missing_quorum, new_members};
use crate::controller::observe::replacement::REPLACE_VOLUMES;
use crate::controller::observe::upgrade::is_waiting;
use crate::controller::observe::{Join, Observed, Pod, clusters};
use crate::controller::plan::{
    BootstrapPlan, DeletionPlan, DeparturePlan, Plan, RolloutPlan, VERIFICATION_SCHEDULED,
    incomplete_bootstrap,
};
use crate::controller::problem::ProblemCode;
use crate::controller::render::current_revision;
use crate::etcd::operation::State;
use crate::etcd::{BOOTSTRAPPED, OwnedCondition, SCALE_OPERATION_COMPLETE, SOURCES_LEFT};
use crate::member::{Alarm, ClusterId, Volume, WaitReason};
use crate::text::{escaped, shortened};
use backup::{backup_ready, backup_verified, verification_scheduled};
use security::{authentication_ready, tls_ready};

pub(in crate::controller) const AUTOSCALING: &str = "Autoscaling";
pub(in crate::controller) const TLS_READY: &str = "TLSReady";
pub(in crate::controller) const AUTHENTICATION_READY: &str = "AuthenticationReady";

/// A condition's reason, which decides its status, and its message.
struct Finding {
    reason: Reason,
    message: String,
}

fn finding(reason: Reason, message: impl Into<String>) -> Finding {
    Finding { reason, message: message.into() }
}

/// One condition: its type, and the function that checks it. The condition doesn't apply where that returns nothing.
type Check = fn(&Observed<'_>, &Plan<'_>) -> Option<Finding>;

/// Every condition that the controller writes. Conditions of others are left as they are.
const CONDITIONS: [(&str, Check); 18] = [
    ("AllMembersReady", all_members_ready),
    ("AllMembersUpdated", all_members_updated),
    (AUTHENTICATION_READY, authentication_ready),
    (AUTOSCALING, autoscaling::autoscaling),
    ("BackupReady", backup_ready),
    ("BackupVerified", backup_verified),
    (BOOTSTRAPPED, bootstrapped),
    ("ClusterIDMismatch", cluster_id_mismatch),
    ("DataVolumesReady", data_volumes_ready),
    ("Left", left),
    ("Ready", ready),
    ("Reconciling", reconciling),
    (SCALE_OPERATION_COMPLETE, scale_operation_complete),
    (SOURCES_LEFT, sources_left),
    ("Supported", supported),
    (TLS_READY, tls_ready),
    (VERIFICATION_SCHEDULED, verification_scheduled),
    ("Writable", writable),
];

/// Lists the types of the conditions that the controller writes.
pub fn conditions_written() -> impl Iterator<Item = &'static str> {
    CONDITIONS.iter().map(|(kind, _)| *kind).chain([crate::controller::takeover::TAKEN_OVER])
}

/// Why a condition has its status. Each reason belongs to one status.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Reason {
    AllFieldsSupported,
    AllMembersReady,
    AllMembersUpdated,
    AllObjectsDeleted,
    AsWanted,
    AtUpperBound,
    BackupFailed,
    BackupSucceeded,
    BackupVerified,
    BackupVerifiedLongAgo,
    BootstrapInProgress,
    BootstrapMembersRemoval,
    BootstrapSucceeded,
    Changing,
    EnabledByHand,
    FieldsNotSupported,
    GivingUp,
    Hibernated,
    InProgress,
    InvalidSecret,
    LeaveInProgress,
    MembersDiffer,
    MultipleClusterIDsDetected,
    NoAlarm,
    NoClusterIDDetected,
    NoClusterIDMismatchDetected,
    NoMembersInStatus,
    NothingInProgress,
    NoScaleOperation,
    NoSpace,
    NotAllMembersReady,
    NotAllMembersUpdated,
    NotQuorate,
    NotQuorateYet,
    NotReported,
    NotScheduled,
    NotSupported,
    ObjectsBeingDeleted,
    OtherAutoscaler,
    OtherBackupsFound,
    Quorate,
    QuorumLost,
    Restoring,
    ScalingIn,
    ScalingOut,
    Scheduled,
    SharedCluster,
    SourceMembersRemoved,
    StatefulSetNotFound,
    Terminating,
    UpgradePending,
    VerificationFailed,
    VolumeNotGrown,
    VolumeUnreadable,
    VolumesMounted,
    WithinBounds,
}

impl Reason {
    const fn status(self) -> &'static str {
        match self {
            Self::AllFieldsSupported
            | Self::AllMembersReady
            | Self::AllMembersUpdated
            | Self::AllObjectsDeleted
            | Self::AsWanted
            | Self::BackupSucceeded
            | Self::BackupVerified
            | Self::BootstrapSucceeded
            | Self::InProgress
            | Self::MultipleClusterIDsDetected
            | Self::NoAlarm
            | Self::NoScaleOperation
            | Self::ObjectsBeingDeleted
            | Self::Quorate
            | Self::Scheduled
            | Self::SourceMembersRemoved
            | Self::VolumesMounted
            | Self::WithinBounds => "True",
            Self::AtUpperBound
            | Self::BackupFailed
            | Self::BackupVerifiedLongAgo
            | Self::BootstrapInProgress
            | Self::BootstrapMembersRemoval
            | Self::Changing
            | Self::EnabledByHand
            | Self::FieldsNotSupported
            | Self::GivingUp
            | Self::InvalidSecret
            | Self::LeaveInProgress
            | Self::MembersDiffer
            | Self::NoClusterIDMismatchDetected
            | Self::NoSpace
            | Self::NothingInProgress
            | Self::NotAllMembersReady
            | Self::NotAllMembersUpdated
            | Self::NotScheduled
            | Self::NotSupported
            | Self::OtherAutoscaler
            | Self::OtherBackupsFound
            | Self::QuorumLost
            | Self::Restoring
            | Self::ScalingIn
            | Self::ScalingOut
            | Self::SharedCluster
            | Self::UpgradePending
            | Self::VerificationFailed
            | Self::VolumeNotGrown
            | Self::VolumeUnreadable => "False",
            Self::Hibernated
            | Self::NoClusterIDDetected
            | Self::NoMembersInStatus
            | Self::NotQuorate
            | Self::NotQuorateYet
            | Self::NotReported
            | Self::StatefulSetNotFound
            | Self::Terminating => "Unknown",
        }
    }
}

/// Checks every condition, and keeps those of others.
pub(super) fn conditions(observed: &Observed<'_>, plan: &Plan<'_>) -> Vec<OwnedCondition> {
    let before = &observed.etcd.status;
    let is_foreign = |condition: &&OwnedCondition| CONDITIONS.iter().all(|(kind, _)| *kind != condition.kind);
    let mut conditions: Vec<OwnedCondition> = before.conditions.iter().filter(is_foreign).cloned().collect();
    for (kind, check) in CONDITIONS {
        let found = check(observed, plan);
        conditions
            .extend(found.map(|found| condition(kind, &found, before.condition(kind), &time(observed.now))));
    }
    conditions.sort_by(|one, other| one.kind.cmp(&other.kind));
    conditions
}

/// Writes a condition. Its times change only if something else does.
fn condition(kind: &str, found: &Finding, before: Option<&OwnedCondition>, now: &str) -> OwnedCondition {
    written(kind, (found.reason.status(), format!("{:?}", found.reason)), &found.message, before, now)
}

/// Does the same for any status and reason.
pub(in crate::controller) fn written(
    kind: &str,
    (status, reason): (&str, String),
    message: &str,
    before: Option<&OwnedCondition>,
    now: &str,
) -> OwnedCondition {
    let message = escaped(&shortened(message, MESSAGE_MAX));
    if let Some(before) = before
        .filter(|before| before.status == status && before.reason == reason && before.message == message)
    {
        return before.clone();
    }
    let since =
        before.filter(|before| before.status == status).map(|before| before.last_transition_time.clone());
    OwnedCondition {
        kind: kind.to_owned(),
        status: status.to_owned(),
        reason,
        message,
        last_transition_time: since.unwrap_or_else(|| now.to_owned()),
        last_update_time: now.to_owned(),
    }
}

/// A member is ready only as a voter that answers a linearizable read, so that one ready member proves quorum. A member that
/// reports otherwise itself proves nothing, even if its node hasn't noticed yet.
#[allow(clippy::unnecessary_wraps, reason = "one of a table")]
fn ready(observed: &Observed<'_>, plan: &Plan<'_>) -> Option<Finding> {
    if let Some(operation) = observed.succession.filter(|it| it.is_between_clusters()).map(|it| it.operation)
    {
        return Some(finding(Reason::Restoring, format!("{}: {}", operation.title(), operation.message)));
    }
    if observed.etcd.spec.replicas == 0 {
        return Some(stopped(observed));
    }
    let ready = observed.pods.iter().filter(|pod| pod.proves_quorum()).count();
    let lacks_voters = missing_quorum(observed).filter(|_| ready > 0 && !observed.etcd.is_terminating);
    if let Some((there, needed)) = lacks_voters {
        let message =
            format!("quorum needs {needed} voters, and only {there} are available; {}", waits(observed));
        return Some(finding(Reason::QuorumLost, message));
    }
    Some(if ready > 0 {
        let (all, dead) = (observed.etcd.spec.replicas, dead_voters(observed));
        finding(Reason::Quorate, format!("{ready} of {all} members answer linearizable reads{dead}"))
    } else if !observed.has_members {
        finding(Reason::NoMembersInStatus, no_cluster_yet(observed, plan))
    } else if observed.etcd.is_terminating {
        finding(Reason::Terminating, format!("it is being deleted; {}", waits(observed)))
    } else if observed.record.is_none() {
        // A quorum that never was can't be lost.
        let why = incomplete_bootstrap(observed).unwrap_or_else(|| waits(observed));
        finding(Reason::NotQuorateYet, format!("no member answers linearizable reads yet; {why}"))
    } else if observed.pods.iter().any(|pod| pod.report().is_some()) {
        finding(Reason::QuorumLost, format!("no member answers linearizable reads; {}", waits(observed)))
    } else {
        finding(Reason::NotReported, format!("no member reports; {}", waits(observed)))
    })
}

/// Names voters of others that don't answer: the cluster survives fewer further failures with them.
fn dead_voters(observed: &Observed<'_>) -> String {
    let dead: Vec<String> = dead(observed).iter().map(|(id, name)| format!("{name} ({id})")).collect();
    if dead.is_empty() {
        return String::new();
    }
    format!(
        "; voters of others that don't answer: {}. Each counts against the quorum: if its data is gone for good, remove it: \
         etcdctl member remove ID",
        dead.join(", ")
    )
}

/// etcd rejects writes while an alarm is raised, and still answers reads.
#[allow(clippy::unnecessary_wraps, reason = "one of a table")]
fn writable(observed: &Observed<'_>, plan: &Plan<'_>) -> Option<Finding> {
    if observed.etcd.spec.replicas == 0 {
        return Some(stopped(observed));
    }
    let voters = || observed.pods.iter().filter(|pod| pod.is_voter());
    let alarms: BTreeSet<&Alarm> =
        voters().filter_map(Pod::report).flat_map(|report| &report.alarms).collect();
    let raised: Vec<String> =
        alarms.iter().map(|alarm| format!("{} by member {}", alarm.kind, alarm.member)).collect();
    let (name, namespace) = (&observed.etcd.name, &observed.etcd.namespace);
    Some(if alarms.iter().any(|alarm| alarm.kind == "CORRUPT") {
        let message = format!(
            "etcd rejects writes, since members hold different data: {}. Compare them (etcdctl endpoint hashkv --cluster), and \
             replace the one that differs, which also clears the alarm: etcd-warden replace-member {name} MEMBER -n {namespace}. \
             If it isn't this Etcd's, replace it by hand, and only then run etcdctl alarm disarm",
            raised.join(", ")
        );
        finding(Reason::MembersDiffer, message)
    } else if !alarms.is_empty() {
        let advice = format!(
            "Raise spec.etcd.quota; or delete keys, run etcd-warden compact {name} -n {namespace}, and then etcd-warden \
             defragment {name} -n {namespace}"
        );
        let next = match plan.operations.defragmentation() {
            Some(last) if last.is_active() => {
                format!("The members defragment their databases: {}", last.message)
            }
            Some(last) if last.is(State::Succeeded) => {
                format!("Defragmentation has freed too little. {advice}")
            }
            Some(last) => format!("Defragmentation has failed: {}. {advice}", last.message),
            None => advice,
        };
        let message = format!(
            "etcd rejects writes, since its database has reached the quota: {}. {next}",
            raised.join(", ")
        );
        finding(Reason::NoSpace, message)
    } else if voters().any(Pod::proves_quorum) {
        finding(Reason::NoAlarm, "no alarm is raised, and a quorum answers")
    } else {
        finding(Reason::NotQuorate, "no member answers linearizable reads")
    })
}

/// Says why there are no pods.
fn stopped(observed: &Observed<'_>) -> Finding {
    match observed.succession {
        Some(succession) => {
            finding(Reason::NotQuorate, format!("{} has stopped the members", succession.operation.title()))
        }
        None => finding(Reason::Hibernated, "hibernated: spec.replicas is 0"),
    }
}

fn no_cluster_yet(observed: &Observed<'_>, plan: &Plan<'_>) -> String {
    let restores =
        |pod: &&Pod| matches!(pod.wait_reason(), Some(WaitReason::Restoring | WaitReason::RestoreFailed));
    let restoring = observed.pods.iter().find(restores);
    let restoring = restoring.and_then(Pod::waits_for);
    match &plan.bootstrap {
        _ if observed.security.is_pending => "no cluster is formed before its Secrets are issued".to_owned(),
        BootstrapPlan::Granted if restoring.is_some() => restoring.unwrap_or_default(),
        BootstrapPlan::Waits(waits) if !waits.is_empty() => {
            format!("no cluster is formed yet; {}", waits.join("; "))
        }
        BootstrapPlan::Granted => "the bootstrap has started, and the members are starting".to_owned(),
        BootstrapPlan::NotNeeded => "no member has an id yet".to_owned(),
        _ => "no cluster is formed yet".to_owned(),
    }
}

/// Lists who waits for what.
fn waits(observed: &Observed<'_>) -> String {
    let waits = observed.waits(|pod| {
        let reason = || pod.waits_for().unwrap_or_else(|| format!("{} is not ready", pod.name));
        (!(pod.is_ready && pod.is_voter())).then(reason)
    });
    waits.join("; ")
}

#[allow(clippy::unnecessary_wraps, reason = "one of a table")]
fn all_members_ready(observed: &Observed<'_>, plan: &Plan<'_>) -> Option<Finding> {
    let wanted = observed.etcd.spec.replicas;
    if wanted == 0 {
        return Some(stopped(observed));
    }
    if !observed.has_members && observed.pods.iter().all(|pod| !pod.is_ready) {
        return Some(finding(Reason::NoMembersInStatus, no_cluster_yet(observed, plan)));
    }
    let waits = waits(observed);
    Some(if waits.is_empty() {
        finding(Reason::AllMembersReady, format!("all {wanted} members are ready"))
    } else {
        finding(Reason::NotAllMembersReady, waits)
    })
}

#[allow(clippy::unnecessary_wraps, reason = "one of a table")]
fn all_members_updated(observed: &Observed<'_>, plan: &Plan<'_>) -> Option<Finding> {
    let Some(set) = observed.stateful_set() else {
        let message = format!("there is no StatefulSet {}", observed.etcd.name);
        return Some(finding(Reason::StatefulSetNotFound, message));
    };
    let upgrade = observed.upgrade.as_ref().filter(|upgrade| is_waiting(Some(upgrade)));
    let current = if upgrade.is_some() { super::count(observed.pods.len()) } else { up_to_date(observed) };
    let (current, wanted) = (i64::from(current), i64::from(observed.etcd.spec.replicas));
    let moving = plan
        .operations
        .latest(REPLACE_VOLUMES)
        .filter(|last| last.is_active() || observed.wants_other_volumes());
    let is_known = current_revision(&set.object).is_some();
    let message = match &plan.rollout {
        RolloutPlan::Waits(why) => format!("waits: {why}"),
        RolloutPlan::Replace(pod, because) => format!("{} is being replaced: {because}", pod.name),
        RolloutPlan::Resize(pod, _) | RolloutPlan::Mark(pod, _) => {
            format!("{} gets its new CPU and memory", pod.name)
        }
        RolloutPlan::Done if let Some(restart) = plan.operations.restart() => {
            format!("a restart was requested: {}", restart.message)
        }
        RolloutPlan::Done if let Some(moving) = moving => {
            format!("the volumes are replaced ({}): {}", moving.state, moving.message)
        }
        RolloutPlan::Done if !plan.is_set_current || !is_known => {
            let code = ProblemCode::Sync(Kind::StatefulSet);
            let failure = observed
                .failures
                .iter()
                .chain(&plan.problems)
                .find(|problem| problem.code == code || problem.code == ProblemCode::Render);
            failure.map_or_else(
                || "the last change is being carried out".to_owned(),
                |failure| format!("the last change can't be carried out: {}", failure.message),
            )
        }
        RolloutPlan::Done if current > wanted => format!("there are {current} pods, of which {wanted} stay"),
        // A pod that is missing, for whatever reason, is as bad as one that is outdated.
        RolloutPlan::Done if current != wanted => {
            format!("{current} of {wanted} pods exist as the spec wants them")
        }
        RolloutPlan::Done => {
            let starting = observed.pods.iter().find(|pod| pod.is_starting());
            match (starting, &plan.growth.waits, plan.growth.next) {
                (Some(pod), ..) => format!("{} is starting", pod.name),
                (None, Some(why), _) => why.clone(),
                (None, None, Some((pod, _))) => format!("the volume of {} is about to grow", pod.name),
                (None, None, None) if let Some(upgrade) = upgrade => {
                    let message = format!(
                        "the members have yet to restart for this release of etcd-warden: {}",
                        upgrade.message
                    );
                    return Some(finding(Reason::UpgradePending, message));
                }
                (None, None, None) => {
                    return Some(finding(Reason::AllMembersUpdated, "every pod is as the spec wants it"));
                }
            }
        }
    };
    Some(finding(Reason::NotAllMembersUpdated, message))
}

/// A container that runs has its volume, and the agent reports what is in it.
#[allow(clippy::unnecessary_wraps, reason = "one of a table")]
fn data_volumes_ready(observed: &Observed<'_>, _: &Plan<'_>) -> Option<Finding> {
    let wanted = observed.etcd.spec.replicas;
    if wanted == 0 {
        return Some(stopped(observed));
    }
    let unreadable = observed.pods.iter().find_map(|pod| match &pod.report()?.volume {
        Volume::Unreadable(why) => Some(format!("the volume of {}: {why}", pod.name)),
        Volume::Empty | Volume::Data { .. } => None,
    });
    if let Some(unreadable) = unreadable {
        return Some(finding(Reason::VolumeUnreadable, unreadable));
    }
    let has_reported = |ordinal: &u32| observed.pod(*ordinal).is_some_and(|pod| pod.report().is_some());
    let missing = (0..wanted).filter(|ordinal| !has_reported(ordinal));
    let missing: Vec<String> = missing.map(|ordinal| format!("{}-{ordinal}", observed.etcd.name)).collect();
    Some(if missing.is_empty() {
        finding(Reason::VolumesMounted, format!("all {wanted} volumes are mounted and readable"))
    } else {
        finding(Reason::NotReported, format!("no report yet of the volumes of {}", missing.join(", ")))
    })
}

#[allow(clippy::unnecessary_wraps, reason = "one of a table")]
fn cluster_id_mismatch(observed: &Observed<'_>, _: &Plan<'_>) -> Option<Finding> {
    let reported = observed.pods.iter().filter_map(Pod::report).flat_map(clusters);
    let recorded = observed.record.iter().flatten().map(|record| record.cluster);
    let ids: BTreeSet<ClusterId> = reported.collect();
    let all: BTreeSet<ClusterId> = ids.iter().copied().chain(recorded).collect();
    let named = all.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ");
    Some(match (ids.len(), all.len()) {
        (0, _) => finding(Reason::NoClusterIDDetected, "no member reports a cluster"),
        (_, 1) => finding(
            Reason::NoClusterIDMismatchDetected,
            format!("all members that report are in cluster {named}"),
        ),
        _ => finding(
            Reason::MultipleClusterIDsDetected,
            format!("clusters {named} are reported or recorded: check the members' volumes"),
        ),
    })
}

/// `True` only on proof, and after the cluster is recorded. It stays so once the record of the join exists.
fn bootstrapped(observed: &Observed<'_>, _: &Plan<'_>) -> Option<Finding> {
    let done =
        || finding(Reason::BootstrapSucceeded, "All members have successfully joined the existing cluster");
    if observed.is_joined() {
        return Some(done());
    }
    let progress = |message: String| finding(Reason::BootstrapInProgress, message);
    let wanted = observed.etcd.spec.replicas;
    Some(match (observed.join.as_ref()?, &observed.record) {
        (Join::Complete(cluster), Some(Ok(record))) if record.cluster == *cluster => done(),
        (Join::Complete(cluster), Some(Ok(record))) => progress(format!(
            "{wanted}/{wanted} joined cluster {cluster}, but {} is recorded",
            record.cluster
        )),
        (Join::Complete(_), _) => {
            progress(format!("{wanted}/{wanted} joined; the cluster is being recorded"))
        }
        (Join::Waits { joined, why }, _) => progress(format!("{joined}/{wanted} joined; {}", why.join("; "))),
    })
}

/// Stays `True`: a member that joins the cluster later doesn't belong to the source.
fn sources_left(observed: &Observed<'_>, _: &Plan<'_>) -> Option<Finding> {
    let is_known = observed.etcd.status.is_true(SOURCES_LEFT);
    (is_known || observed.is_joined() && has_only_own_members(observed)).then(|| {
        finding(
            Reason::SourceMembersRemoved,
            "the source's members were removed: the cluster belongs to this Etcd alone",
        )
    })
}

/// For tools that wait until a change is carried out, such as `kubectl wait`, Flux and Argo CD: `Ready` stays `True` meanwhile.
#[allow(clippy::unnecessary_wraps, reason = "one of a table")]
fn reconciling(observed: &Observed<'_>, plan: &Plan<'_>) -> Option<Finding> {
    Some(match in_progress(observed, plan) {
        Some(phase) => finding(Reason::InProgress, format!("the phase is {phase}")),
        None => finding(Reason::NothingInProgress, "the spec is carried out"),
    })
}

/// Reasons and type are etcd-druid's, for programs that wait for it. It is there before any member leaves, since admission then
/// knows that a controller takes members out.
fn scale_operation_complete(observed: &Observed<'_>, plan: &Plan<'_>) -> Option<Finding> {
    if observed.etcd.is_terminating {
        return None;
    }
    if observed.etcd.spec.replicas == 0 {
        return Some(stopped(observed));
    }
    let (wanted, present) = (observed.wanted, observed.etcd.spec.replicas);
    let next = match &plan.departure {
        DeparturePlan::Done => None,
        DeparturePlan::Waits(why) => Some(why.clone()),
        DeparturePlan::Stop(member, _) => Some(format!("{member} is being stopped")),
        DeparturePlan::RequestRemoval(pod, request) => {
            Some(format!("{} ({}) is asked to leave the cluster", pod.name, request.member))
        }
        DeparturePlan::RequestEviction(pod, request) => {
            Some(format!("{} is asked to remove {} ({})", pod.name, request.name, request.member))
        }
    };
    let new: Vec<String> = new_members(observed).collect();
    let is_joining = observed.join.is_some() && !observed.is_joined();
    Some(match next {
        Some(next) if wanted < present => {
            finding(Reason::ScalingIn, format!("{present} members become {wanted}: {next}"))
        }
        Some(next) => {
            finding(Reason::BootstrapMembersRemoval, format!("members of the source cluster leave: {next}"))
        }
        None if is_joining || observed.record.is_some() && !new.is_empty() => {
            let joining = if new.is_empty() {
                "the join is being completed".to_owned()
            } else {
                format!("{} will join the cluster", new.join(", "))
            };
            finding(Reason::ScalingOut, joining)
        }
        None => finding(Reason::NoScaleOperation, "no member joins or leaves"),
    })
}

/// How far the members of an Etcd that is being deleted are with leaving.
fn left(observed: &Observed<'_>, plan: &Plan<'_>) -> Option<Finding> {
    let progress = |message: String| finding(Reason::LeaveInProgress, message);
    let failed = if observed.failures.is_empty() { "" } else { ", which fails: see status.lastErrors" };
    Some(match plan.deletion.as_ref()? {
        DeletionPlan::StopJoins(_) => {
            progress(format!("the members' configuration is changed, so that none joins any more{failed}"))
        }
        DeletionPlan::Waits(why) => progress(why.clone()),
        DeletionPlan::GivesUp(why, _) => finding(Reason::GivingUp, why.clone()),
        DeletionPlan::RepairPods(_) => {
            progress(format!("pods are created that can take their members out{failed}"))
        }
        DeletionPlan::RequestRemoval(pod, member, _) => {
            progress(format!("{} ({member}) is asked to leave the cluster", pod.name))
        }
        DeletionPlan::Terminating(what) => finding(Reason::ObjectsBeingDeleted, what.clone()),
        DeletionPlan::DeleteObjects(_) => {
            finding(Reason::ObjectsBeingDeleted, "no member has to leave a cluster any more")
        }
        DeletionPlan::RemoveFinalizer => finding(Reason::AllObjectsDeleted, "nothing is left"),
    })
}

#[allow(clippy::unnecessary_wraps, reason = "one of a table")]
fn supported(observed: &Observed<'_>, plan: &Plan<'_>) -> Option<Finding> {
    // This comes first, since the message is read back, and may be shortened.
    let mut unsupported = unsupported_security(&observed.security);
    unsupported.extend(unsupported_fields(observed.etcd, &observed.render_inputs));
    unsupported.extend(observed.installation.platform.refusals(observed.etcd));
    unsupported.extend(unsupported_sizes(observed, &plan.growth));
    Some(if unsupported.is_empty() {
        finding(Reason::AllFieldsSupported, "every field of the spec is supported")
    } else {
        finding(Reason::FieldsNotSupported, unsupported.join("; "))
    })
}
