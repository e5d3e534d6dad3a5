//! The conditions about the health of a cluster: quorum, alarms, members and volumes.
#![allow(clippy::unnecessary_wraps, reason = "the checks are rows of one table")]

use std::collections::BTreeSet;

use super::{Assessment, assessment, stopped};
use crate::base::member::{Alarm, ClusterId, Listed, MemberId, Volume, WaitReason, quorum};
use crate::base::text::size;
use crate::controller::change::bootstrap::incomplete_bootstrap;
use crate::controller::change::operation::DEFRAGMENTATION;
use crate::controller::observe::membership::{
    cluster_members, has_departed, has_quorum, is_own, missing_quorum, unhealthy_others,
};
use crate::controller::observe::{CORRUPT, Observed, Pod, clusters};
use crate::controller::plan::{Mechanism, Plan};
use crate::controller::safeguard::Safeguard;
use crate::etcd::Reason;
use crate::etcd::operation::OpState;

/// Checks whether the cluster has a quorum. A pod is ready only if its member is a voter that
/// answers a linearizable read, so one ready pod proves a quorum. It doesn't count if its agent
/// already reports that the quorum is lost.
pub(super) fn ready(observed: &Observed, plan: &Plan) -> Option<Assessment> {
    let inputs = &observed.inputs;
    if let Some(succession) =
        inputs.succession().filter(|succession| succession.is_between_clusters())
    {
        let operation = succession.operation;
        return Some(assessment(
            Reason::Restoring,
            format!("{}: {}", operation.title(), operation.message),
        ));
    }
    if observed.target.pods == 0 {
        return Some(stopped(&observed.inputs));
    }

    let serving = inputs.pods.iter().filter(|pod| pod.proves_quorum()).count();
    // Readiness lags behind: a pod can still be ready when too few voters are left.
    if serving > 0
        && !inputs.etcd.is_terminating
        && let Some(voters) = missing_quorum(observed)
    {
        let needed = quorum(voters.all);
        let available = voters.available;
        let waits = describe_waits(observed);
        let separator = if waits.is_empty() { "" } else { "; " };
        let message = format!(
            "quorum needs {needed} voters, and only {available} are available{separator}{waits}"
        );
        return Some(assessment(Reason::QuorumLost, message));
    }

    Some(if serving > 0 {
        let all = observed.target.pods;
        let unhealthy = describe_unhealthy_others(observed);
        assessment(
            Reason::Quorate,
            format!("{serving} of {all} members answer linearizable reads{unhealthy}"),
        )
    } else if !observed.has_members {
        assessment(Reason::NoMembersInStatus, no_cluster_yet(plan))
    } else if inputs.etcd.is_terminating {
        assessment(
            Reason::Terminating,
            format!("it is being deleted; {}", describe_waits(observed)),
        )
    } else if observed.cluster_record.is_none() {
        // No cluster is recorded yet, so it has had no quorum that it could lose.
        let why =
            incomplete_bootstrap(observed).map_or_else(|| describe_waits(observed), String::from);
        assessment(
            Reason::NotQuorateYet,
            format!("no member answers linearizable reads yet; {why}"),
        )
    } else if inputs.reports().next().is_none() {
        assessment(Reason::NotReported, format!("no member reports; {}", describe_waits(observed)))
    } else if inputs.pods.iter().any(Pod::serves_without_report) {
        assessment(
            Reason::NotReported,
            format!("the members that are ready don't report; {}", describe_waits(observed)),
        )
    } else {
        assessment(
            Reason::QuorumLost,
            format!("no member answers linearizable reads; {}", describe_waits(observed)),
        )
    })
}

/// Names the unhealthy voters of other owners. Each such voter reduces the number of failures that
/// the cluster survives.
fn describe_unhealthy_others(observed: &Observed) -> String {
    let unhealthy: Vec<String> =
        unhealthy_others(observed).iter().map(|(id, name)| format!("{name} ({id})")).collect();
    if unhealthy.is_empty() {
        return String::new();
    }

    format!(
        "; voters of others that don't answer: {}. Each counts against the quorum: if its data is \
         gone for good, remove it: etcdctl member remove ID",
        unhealthy.join(", ")
    )
}

/// Checks whether etcd accepts writes. While the alarm `CORRUPT` or `NOSPACE` is raised, it rejects
/// them, and still answers reads.
pub(super) fn writable(observed: &Observed, plan: &Plan) -> Option<Assessment> {
    if observed.target.pods == 0 {
        return Some(stopped(&observed.inputs));
    }

    let voters = observed.inputs.pods.iter().filter(|pod| pod.is_voter());
    let alarms: BTreeSet<&Alarm> =
        voters.filter_map(Pod::report).flat_map(|report| &report.alarms).collect();
    let raised = alarms.iter().map(|alarm| describe_alarm(observed, alarm));
    let raised = raised.collect::<Vec<_>>().join(", ");
    let name = &observed.inputs.etcd.name;
    let namespace = &observed.inputs.etcd.namespace;

    let corrupt: Vec<&&Alarm> = alarms.iter().filter(|alarm| alarm.kind == CORRUPT).collect();
    let blames_only_departed = corrupt.iter().all(|alarm| has_departed(observed, alarm.member));
    Some(if !corrupt.is_empty() && blames_only_departed {
        // The member that has left may have been the one with the right data.
        let message = format!(
            "etcd rejects writes, since a member held different data: {raised}. If the remaining \
             members are equal (etcdctl endpoint hashkv --cluster) and their data is right, run \
             etcdctl alarm disarm"
        );
        assessment(Reason::MembersDiffer, message)
    } else if !corrupt.is_empty()
        && let Some(outvoted) = observed.describe_outvoted()
    {
        let advice = match observed.outvoted().as_slice() {
            [member] if is_own(observed, member) => format!(
                "Replace it, which also clears the alarm: etcd-warden replace-member {name} {} -n \
                 {namespace}",
                member.name
            ),
            _ => "See etcd-warden explain docs/member-down.md#members-have-different-data".into(),
        };
        let message = format!("etcd rejects writes with the alarm {CORRUPT}: {outvoted}. {advice}");
        assessment(Reason::MembersDiffer, message)
    } else if !corrupt.is_empty() {
        let message = format!(
            "etcd rejects writes, since members hold different data: {raised}. Compare them \
             (etcdctl endpoint hashkv --cluster), and replace the one that differs, which also \
             clears the alarm: etcd-warden replace-member {name} MEMBER -n {namespace}. If it \
             isn't this Etcd's, replace it by hand, and only then run etcdctl alarm disarm"
        );
        assessment(Reason::MembersDiffer, message)
    } else if !alarms.is_empty() {
        // The only other alarm is `NOSPACE`.
        let is_foreign_member_full =
            alarms.iter().any(|alarm| find_foreign_member(observed, alarm.member).is_some());
        let raise = if is_foreign_member_full {
            "spec.etcd.quota doesn't apply to another owner's member: raise that member's \
             --quota-backend-bytes, or let it leave"
        } else {
            "Raise spec.etcd.quota"
        };
        let advice = format!(
            "{raise}; or delete keys, run etcd-warden compact {name} -n {namespace}, \
             and then etcd-warden defragment {name} -n {namespace}"
        );
        let next = match plan.status.latest_operation(DEFRAGMENTATION) {
            Some(last) if last.is_active() => {
                format!("The members defragment their databases: {}", last.message)
            }
            Some(last) if last.is(OpState::Succeeded) => {
                let time = last.ended_at.as_ref().unwrap_or(&last.requested_at);
                format!("The members were last defragmented at {time}. {advice}")
            }
            Some(last) => format!("Defragmentation has failed: {}. {advice}", last.message),
            None => advice,
        };

        let message = format!(
            "etcd rejects writes, since its database has reached the quota: {raised}. {next}"
        );
        assessment(Reason::NoSpace, message)
    } else if has_quorum(observed) {
        assessment(Reason::NoAlarm, "no alarm is raised, and a quorum answers")
    } else {
        assessment(Reason::NotQuorate, "no member reports that it answers linearizable reads")
    })
}

/// Finds a listed member that doesn't belong to this Etcd.
fn find_foreign_member(observed: &Observed, id: MemberId) -> Option<&Listed> {
    cluster_members(observed)?.iter().find(|member| member.id == id && !is_own(observed, member))
}

fn describe_alarm(observed: &Observed, Alarm { kind, member }: &Alarm) -> String {
    // etcd raises an alarm for the id 0 if it can't tell the member.
    if *member == MemberId(0) {
        return kind.clone();
    }
    if let Some(pod) = observed.inputs.pods.iter().find(|pod| pod.member_id() == Some(*member))
        && !has_departed(observed, *member)
    {
        return format!("{kind} by {}", observed.inputs.etcd.member(pod.ordinal));
    }

    let quota = observed.inputs.pods.iter().find_map(|pod| pod.stamp().cluster.quotas.get(member));
    let detail = match (find_foreign_member(observed, *member), quota) {
        (Some(other), Some(quota)) => {
            format!(" ({}, whose own quota is {})", other.name, size(*quota))
        }
        (Some(other), None) => format!(" ({}, which isn't this Etcd's)", other.name),
        (None, _) if has_departed(observed, *member) => " (which has left)".to_owned(),
        (None, _) => String::new(),
    };
    format!("{kind} by member {member}{detail}")
}

fn no_cluster_yet(plan: &Plan) -> &str {
    plan.progress(Mechanism::Bootstrap).message().unwrap_or("no member has an id yet")
}

/// Says what each member that isn't a ready voter waits for. Empty if all are ready voters.
fn describe_waits(observed: &Observed) -> String {
    let waits = observed.waits(|pod| {
        if pod.is_ready && pod.is_voter() {
            return None;
        }
        Some(pod.explain_unready())
    });
    waits.join("; ")
}

pub(super) fn all_members_ready(observed: &Observed, plan: &Plan) -> Option<Assessment> {
    let wanted = observed.target.pods;
    if wanted == 0 {
        return Some(stopped(&observed.inputs));
    }
    if !observed.has_members && observed.inputs.pods.iter().all(|pod| !pod.is_ready) {
        return Some(assessment(Reason::NoMembersInStatus, no_cluster_yet(plan)));
    }

    let waits = describe_waits(observed);
    Some(if !waits.is_empty() {
        assessment(Reason::NotAllMembersReady, waits)
    } else if let Some(partition) = observed.explain_partition() {
        assessment(Reason::MembersPartitioned, partition)
    } else {
        assessment(Reason::AllMembersReady, format!("all {wanted} members are ready"))
    })
}

/// Checks each member's volume by its agent's report. An agent that reports runs in a container, so
/// the volume is mounted.
pub(super) fn data_volumes_ready(observed: &Observed, _: &Plan) -> Option<Assessment> {
    let inputs = &observed.inputs;
    let wanted = observed.target.pods;
    if wanted == 0 {
        return Some(stopped(&observed.inputs));
    }
    if let Some(why) = observed.explain_deleted_claims() {
        return Some(assessment(Reason::ClaimDeleted, why));
    }

    // A withdrawn learner has given up its unfinished copy, so its data needn't be readable.
    let mut checked_pods = inputs.pods.iter().filter(|pod| !pod.is_withdrawn());
    let unreadable = checked_pods.find_map(|pod| match &pod.report()?.volume {
        Volume::Unreadable(why) => Some(format!("the volume of {}: {why}", pod.name)),
        Volume::Empty | Volume::Data { .. } => None,
    });

    if let Some(unreadable) = unreadable {
        return Some(assessment(Reason::VolumeUnreadable, unreadable));
    }

    // Skip this check during a succession: until the new cluster answers, the agent of an empty
    // volume reports its data as lost.
    let find_in_pod = |pod| Some((find_volume_reason(observed, pod)?, pod));
    if Safeguard::PresentEvidence.is_on()
        && inputs.succession().is_none()
        && let Some((reason, pod)) = inputs.pods.iter().find_map(find_in_pod)
    {
        return Some(assessment(reason, pod.waits_for()?));
    }

    // For a member in `status.members`, only an etcd that answers shows that the data can be read.
    let is_proved = |pod: &Pod| {
        let etcd_answers = pod.role().is_some();
        let is_member = inputs.is_listed_in_status(pod);
        etcd_answers || !is_member || !Safeguard::PresentEvidence.is_on()
    };
    let has_reported = |ordinal: &u32| {
        inputs.pod(*ordinal).is_some_and(|pod| pod.report().is_some() && is_proved(pod))
    };
    let missing = (0..wanted).filter(|ordinal| !has_reported(ordinal));
    let missing: Vec<String> = missing.map(|ordinal| inputs.etcd.pod_name(ordinal)).collect();

    Some(if missing.is_empty() {
        assessment(Reason::VolumesMounted, format!("all {wanted} volumes are mounted and readable"))
    } else {
        assessment(
            Reason::NotReported,
            format!("no report yet of the volumes of {}", missing.join(", ")),
        )
    })
}

/// Returns why a member doesn't start on what its volume has.
fn find_volume_reason(observed: &Observed, pod: &Pod) -> Option<Reason> {
    match pod.wait_reason()? {
        WaitReason::ForeignData => Some(Reason::ForeignData),
        // An agent also reports `DataLost` for an earlier Etcd's data, which may be intact.
        WaitReason::DataLost if observed.has_earlier_data(pod) => Some(Reason::ForeignData),
        WaitReason::DataLost => Some(Reason::DataLost),
        _ => None,
    }
}

pub(super) fn cluster_id_mismatch(observed: &Observed, _: &Plan) -> Option<Assessment> {
    let reported: BTreeSet<ClusterId> = observed.inputs.reports().flat_map(clusters).collect();
    let all: BTreeSet<ClusterId> = reported.iter().copied().chain(observed.cluster()).collect();
    let named = all.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ");
    Some(if reported.is_empty() {
        assessment(Reason::NoClusterIDDetected, "no member reports a cluster")
    } else if all.len() == 1 {
        assessment(
            Reason::NoClusterIDMismatchDetected,
            format!("all members that report are in cluster {named}"),
        )
    } else {
        assessment(
            Reason::MultipleClusterIDsDetected,
            format!("clusters {named} are reported or recorded: check the members' volumes"),
        )
    })
}
