//! The conditions: what is proved, what isn't so, and what can't be seen.
#![allow(clippy::unnecessary_wraps, reason = "the checks are rows of one table")]

mod autoscaling;
mod backup;
mod progress;
mod reason;
mod security;

use std::collections::BTreeSet;

use super::unsupported::{unsupported_fields, unsupported_security, unsupported_sizes};
use super::{MESSAGE_MAX, time};
use crate::controller::change::bootstrap::incomplete_bootstrap;
use crate::controller::change::operation::DEFRAGMENTATION;
use crate::controller::change::takeover::TAKEN_OVER;
use crate::controller::change::verification::VERIFICATION_SCHEDULED;
use crate::controller::observe::membership::{dead, has_only_own_members, has_quorum, missing_quorum};
use crate::controller::observe::{CORRUPT, Derived, Join, Observed, Pod, clusters};
use crate::controller::plan::{Mechanism, Plan};
use crate::controller::safeguard::Safeguard;
use crate::etcd::operation::State;
use crate::etcd::{BOOTSTRAPPED, MEMBERS_AGREE, OwnedCondition, SCALE_OPERATION_COMPLETE, SOURCES_LEFT};
use crate::member::comparison::Verdict;
use crate::member::{Alarm, ClusterId, Volume, WaitReason};
use crate::text::{escaped, shortened};
use backup::{backup_ready, backup_verified, verification_scheduled};
use progress::{all_members_updated, left, reconciling, scale_operation_complete, stalled};
pub(super) use reason::Reason;
use security::{authentication_ready, tls_ready};

pub(in crate::controller) const AUTOSCALING: &str = "Autoscaling";
pub(in crate::controller) const STALLED: &str = "Stalled";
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
type Check = fn(&Observed, &Plan) -> Option<Finding>;

/// Every condition that the controller writes. Conditions of others are left as they are.
const CONDITIONS: [(&str, Check); 20] = [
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
    (MEMBERS_AGREE, members_agree),
    ("Ready", ready),
    ("Reconciling", reconciling),
    (SCALE_OPERATION_COMPLETE, scale_operation_complete),
    (SOURCES_LEFT, sources_left),
    (STALLED, |observed, plan| Some(stalled(observed, plan))),
    ("Supported", supported),
    (TLS_READY, tls_ready),
    (VERIFICATION_SCHEDULED, verification_scheduled),
    ("Writable", writable),
];

/// Lists the types of the conditions that the controller writes.
pub fn conditions_written() -> impl Iterator<Item = &'static str> {
    CONDITIONS.iter().map(|(kind, _)| *kind).chain([TAKEN_OVER])
}

/// Checks every condition, and keeps those of others.
pub(super) fn conditions(observed: &Observed, plan: &Plan) -> Vec<OwnedCondition> {
    let before = &observed.etcd.status;
    let is_foreign = |condition: &&OwnedCondition| CONDITIONS.iter().all(|(kind, _)| *kind != condition.kind);
    let mut conditions: Vec<OwnedCondition> = before.conditions.iter().filter(is_foreign).cloned().collect();
    conditions.extend(
        CONDITIONS.iter().filter_map(|(kind, check)| Some(condition(observed, kind, check(observed, plan)?))),
    );
    conditions.sort_by(|one, other| one.kind.cmp(&other.kind));
    conditions
}

/// Checks the only condition that holds during a takeover, too.
pub(super) fn check_stalled(observed: &Derived, plan: &Plan) -> OwnedCondition {
    condition(observed, STALLED, stalled(observed, plan))
}

fn condition(observed: &Derived, kind: &str, Finding { reason, message }: Finding) -> OwnedCondition {
    #[cfg(test)]
    assert!(reason.explain().conditions.contains(&kind), "{reason:?} isn't explained for {kind}");
    let before = observed.etcd.status.condition(kind);
    written(kind, (reason.status(), format!("{reason:?}")), &message, before, &time(observed.now))
}

/// Writes a condition. Its times change only if something else does.
pub(in crate::controller) fn written(
    kind: &str,
    (status, reason): (&str, String),
    message: &str,
    before: Option<&OwnedCondition>,
    now: &str,
) -> OwnedCondition {
    let message = escaped(&shortened(message, MESSAGE_MAX));
    let before = before.filter(|before| before.status == status);
    if let Some(before) = before.filter(|before| before.reason == reason && before.message == message) {
        return before.clone();
    }
    let since = before.map(|before| before.last_transition_time.clone());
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
fn ready(observed: &Observed, plan: &Plan) -> Option<Finding> {
    if let Some(succession) = observed.succession().filter(|it| it.is_between_clusters()) {
        let operation = succession.operation;
        return Some(finding(Reason::Restoring, format!("{}: {}", operation.title(), operation.message)));
    }
    if observed.target.pods == 0 {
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
        let (all, dead) = (observed.target.pods, dead_voters(observed));
        finding(Reason::Quorate, format!("{ready} of {all} members answer linearizable reads{dead}"))
    } else if !observed.has_members {
        finding(Reason::NoMembersInStatus, no_cluster_yet(plan))
    } else if observed.etcd.is_terminating {
        finding(Reason::Terminating, format!("it is being deleted; {}", waits(observed)))
    } else if observed.record.is_none() {
        // A quorum that never was can't be lost.
        let why = incomplete_bootstrap(observed).unwrap_or_else(|| waits(observed));
        finding(Reason::NotQuorateYet, format!("no member answers linearizable reads yet; {why}"))
    } else if observed.reports().next().is_none() {
        finding(Reason::NotReported, format!("no member reports; {}", waits(observed)))
    } else if observed.pods.iter().any(Pod::serves_without_report) {
        finding(Reason::NotReported, format!("the members that are ready don't report; {}", waits(observed)))
    } else {
        finding(Reason::QuorumLost, format!("no member answers linearizable reads; {}", waits(observed)))
    })
}

/// Names voters of others that don't answer: the cluster survives fewer further failures with them.
fn dead_voters(observed: &Observed) -> String {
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
fn writable(observed: &Observed, plan: &Plan) -> Option<Finding> {
    if observed.target.pods == 0 {
        return Some(stopped(observed));
    }
    let voters = || observed.pods.iter().filter(|pod| pod.is_voter());
    let alarms: BTreeSet<&Alarm> =
        voters().filter_map(Pod::report).flat_map(|report| &report.alarms).collect();
    let raised = alarms.iter().map(|alarm| format!("{} by member {}", alarm.kind, alarm.member));
    let raised = raised.collect::<Vec<_>>().join(", ");
    let (name, namespace) = (&observed.etcd.name, &observed.etcd.namespace);
    Some(if alarms.iter().any(|alarm| alarm.kind == CORRUPT) {
        let message = format!(
            "etcd rejects writes, since members hold different data: {raised}. Compare them (etcdctl endpoint hashkv \
             --cluster), and replace the one that differs, which also clears the alarm: etcd-warden replace-member {name} \
             MEMBER -n {namespace}. If it isn't this Etcd's, replace it by hand, and only then run etcdctl alarm disarm"
        );
        finding(Reason::MembersDiffer, message)
    } else if !alarms.is_empty() {
        let advice = format!(
            "Raise spec.etcd.quota; or delete keys, run etcd-warden compact {name} -n {namespace}, and then etcd-warden \
             defragment {name} -n {namespace}"
        );
        let next = match plan.status.latest_operation(DEFRAGMENTATION) {
            Some(last) if last.is_active() => {
                format!("The members defragment their databases: {}", last.message)
            }
            Some(last) if last.is(State::Succeeded) => {
                let time = last.ended_at.as_ref().unwrap_or(&last.requested_at);
                format!("The members were last defragmented at {time}. {advice}")
            }
            Some(last) => format!("Defragmentation has failed: {}. {advice}", last.message),
            None => advice,
        };
        let message =
            format!("etcd rejects writes, since its database has reached the quota: {raised}. {next}");
        finding(Reason::NoSpace, message)
    } else if has_quorum(observed) {
        finding(Reason::NoAlarm, "no alarm is raised, and a quorum answers")
    } else {
        finding(Reason::NotQuorate, "no member reports that it answers linearizable reads")
    })
}

/// Says why there are no pods.
fn stopped(observed: &Observed) -> Finding {
    match observed.succession() {
        Some(succession) => {
            finding(Reason::NotQuorate, format!("{} has stopped the members", succession.operation.title()))
        }
        None => finding(Reason::Hibernated, "hibernated: spec.replicas is 0"),
    }
}

fn no_cluster_yet(plan: &Plan) -> &str {
    plan.progress(Mechanism::Bootstrap).message().unwrap_or("no member has an id yet")
}

/// Lists who waits for what.
fn waits(observed: &Observed) -> String {
    let waits = observed.waits(|pod| {
        let reason = || pod.waits_for().unwrap_or_else(|| format!("{} is not ready", pod.name));
        (!(pod.is_ready && pod.is_voter())).then(reason)
    });
    waits.join("; ")
}

fn all_members_ready(observed: &Observed, plan: &Plan) -> Option<Finding> {
    let wanted = observed.target.pods;
    if wanted == 0 {
        return Some(stopped(observed));
    }
    if !observed.has_members && observed.pods.iter().all(|pod| !pod.is_ready) {
        return Some(finding(Reason::NoMembersInStatus, no_cluster_yet(plan)));
    }
    let waits = waits(observed);
    Some(if !waits.is_empty() {
        finding(Reason::NotAllMembersReady, waits)
    } else if let Some(partition) = observed.explain_partition() {
        finding(Reason::MembersPartitioned, partition)
    } else {
        finding(Reason::AllMembersReady, format!("all {wanted} members are ready"))
    })
}

/// A container that runs has its volume, and the agent reports what is in it.
fn data_volumes_ready(observed: &Observed, _: &Plan) -> Option<Finding> {
    let wanted = observed.target.pods;
    if wanted == 0 {
        return Some(stopped(observed));
    }
    if let Some(why) = observed.explain_deleted_claims() {
        return Some(finding(Reason::ClaimDeleted, why));
    }
    let unreadable = observed.pods.iter().find_map(|pod| match &pod.report()?.volume {
        Volume::Unreadable(why) => Some(format!("the volume of {}: {why}", pod.name)),
        Volume::Empty | Volume::Data { .. } => None,
    });
    if let Some(unreadable) = unreadable {
        return Some(finding(Reason::VolumeUnreadable, unreadable));
    }
    // Until a new cluster answers, an empty volume looks lost.
    let is_lost = |pod: &&Pod| {
        matches!(pod.wait_reason(), Some(WaitReason::DataLost | WaitReason::ForeignData))
            && observed.succession().is_none()
    };
    if let Some(lost) = observed.pods.iter().find(is_lost).filter(|_| Safeguard::PresentEvidence.is_on()) {
        return Some(finding(Reason::DataLost, lost.waits_for()?));
    }
    // Only an etcd that answers shows that the data of a member can be read.
    let is_proved =
        |pod: &Pod| pod.role().is_some() || !observed.lists(pod) || !Safeguard::PresentEvidence.is_on();
    let has_reported =
        |ordinal: &u32| observed.pod(*ordinal).is_some_and(|pod| pod.report().is_some() && is_proved(pod));
    let missing = (0..wanted).filter(|ordinal| !has_reported(ordinal));
    let missing: Vec<String> = missing.map(|ordinal| observed.etcd.pod_name(ordinal)).collect();
    Some(if missing.is_empty() {
        finding(Reason::VolumesMounted, format!("all {wanted} volumes are mounted and readable"))
    } else {
        finding(Reason::NotReported, format!("no report yet of the volumes of {}", missing.join(", ")))
    })
}

fn cluster_id_mismatch(observed: &Observed, _: &Plan) -> Option<Finding> {
    let ids: BTreeSet<ClusterId> = observed.reports().flat_map(clusters).collect();
    let all: BTreeSet<ClusterId> = ids.iter().copied().chain(observed.cluster()).collect();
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
fn bootstrapped(observed: &Observed, _: &Plan) -> Option<Finding> {
    let done =
        || finding(Reason::BootstrapSucceeded, "All members have successfully joined the existing cluster");
    if observed.is_joined() {
        return Some(done());
    }
    let progress = |message: String| finding(Reason::BootstrapInProgress, message);
    let wanted = observed.target.pods;
    Some(match (observed.join()?, observed.cluster()) {
        (Join::Complete(cluster), Some(recorded)) if recorded == cluster => done(),
        (Join::Complete(cluster), Some(recorded)) => {
            progress(format!("{wanted}/{wanted} joined cluster {cluster}, but {recorded} is recorded"))
        }
        (Join::Complete(_), None) => {
            progress(format!("{wanted}/{wanted} joined; the cluster is being recorded"))
        }
        (Join::Waits { joined, why }, _) => progress(format!("{joined}/{wanted} joined; {}", why.join("; "))),
    })
}

/// Keeps the last result of a migration, which a pod reports only for a while.
fn members_agree(observed: &Observed, _: &Plan) -> Option<Finding> {
    if let Some(difference) = observed.difference() {
        return Some(finding(Reason::DataDiffers, difference));
    }
    let reason = |is_equal| if is_equal { Reason::HashesEqual } else { Reason::NotCompared };
    if let Some(comparison) = observed.latest_comparison() {
        return Some(finding(reason(comparison.verdict == Verdict::Equal), &comparison.message));
    }
    let before = observed.etcd.status.condition(MEMBERS_AGREE)?;
    Some(finding(reason(before.status == "True"), &before.message))
}

/// Stays `True`: a member that joins the cluster later doesn't belong to the source.
fn sources_left(observed: &Observed, _: &Plan) -> Option<Finding> {
    let is_known = observed.etcd.status.is_true(SOURCES_LEFT);
    let message = "the source's members were removed: the cluster belongs to this Etcd alone";
    (is_known || observed.is_joined() && has_only_own_members(observed))
        .then(|| finding(Reason::SourceMembersRemoved, message))
}

fn supported(observed: &Observed, _: &Plan) -> Option<Finding> {
    // This comes first, since an earlier release reads the message back, and it may be shortened.
    let mut unsupported = unsupported_security(&observed.security);
    unsupported.extend(unsupported_fields(&observed.etcd, &observed.target));
    unsupported.extend(observed.installation.platform.refusals(&observed.etcd));
    unsupported.extend(unsupported_sizes(observed));
    Some(if unsupported.is_empty() {
        finding(Reason::AllFieldsSupported, "every field of the spec is supported")
    } else {
        finding(Reason::FieldsNotSupported, unsupported.join("; "))
    })
}
