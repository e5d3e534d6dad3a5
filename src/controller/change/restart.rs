//! Decides which pod restarts next, and what the restart costs the cluster. Rollouts, requested
//! restarts and deletions use this.

use super::image::explain_invalid;
use super::minor::write_image_of;
use super::snapshot_first::awaited_snapshot;
use super::tls::failed_handshake;
use crate::base::member::{Listed, Role};
use crate::controller::observe::membership::has_lost_quorum;
use crate::controller::observe::version::cluster_version;
use crate::controller::observe::{Inputs, Observed, Pod};
use crate::controller::plan::{Cost, Priority, Progress, Proposal, Write};
use crate::controller::safeguard::Safeguard;
use crate::controller::way_out::Stall;
use crate::etcd::Minor;
use crate::etcd::image::check_image;

/// Why an outdated pod restarts. The cause is a change of the spec, or of the controller.
pub(super) const NEW_TEMPLATE: &str = "its pod template has changed";

/// Checks that a pod which is deleted now would be created again, and that no other pod is being
/// replaced.
pub(super) fn check_replaceable(observed: &Observed) -> Result<(), Progress> {
    let inputs = &observed.inputs;
    if inputs.is_namespace_terminating {
        return Err(Progress::Waits(
            "the namespace is being deleted, and no pod can be created in it any more".to_owned(),
        ));
    }
    if let Some(ordinal) = observed.missing_pod() {
        return Err(Progress::Waits(format!(
            "{} is being replaced",
            inputs.etcd.pod_name(ordinal)
        )));
    }

    // Don't wait for a pod on a lost node, which never terminates. The gate counts the pod's member
    // as absent.
    let is_skipped = |pod: &Pod| inputs.lost_node(pod).is_some() && Safeguard::SkipLostPods.is_on();
    if let Some(pod) = inputs.pods.iter().find(|pod| !is_skipped(pod) && pod.is_terminating) {
        return Err(Progress::Waits(format!("{} is being replaced", pod.name)));
    }
    Ok(())
}

/// Chooses the pod that restarts next. A pod that is down comes first, since a restart may repair
/// it. The leader comes last.
pub(super) fn next_pod<'a>(observed: &Observed, pods: &[&'a Pod]) -> Result<&'a Pod, Progress> {
    // An earlier release may have written an image that the kubelet can't parse into the template.
    if let Some(Err(error)) = observed.inputs.present_image().map(check_image) {
        return Err(explain_invalid(observed, error, "no pod is replaced").into());
    }

    // A pod on a lost node would never end.
    let pods = || pods.iter().copied().filter(|pod| observed.inputs.lost_node(pod).is_none());
    if let Some(pod) =
        pods().find(|pod| has_no_member(observed, pod) || can_restart_at_no_cost(observed, pod))
    {
        return Ok(pod);
    }
    if let Some(pod) = pods().rfind(|pod| needs_repair(observed, pod)) {
        return Ok(pod);
    }

    // The checks below only protect members that work.
    if let Some(why) = awaited_snapshot(observed) {
        return Err(Progress::Waits(why));
    }
    if let Some(stall) = explain_unsupported_version(observed) {
        return Err(stall.into());
    }
    if let Some(hazard) = &observed.security.hazard {
        let stall = Stall::from_hazard(observed, hazard);
        return Err(stall.with_preface("a member that restarts wouldn't return: ").into());
    }
    if let Some(why) = failed_handshake(observed) {
        return Err(Stall::from_secret(why).into());
    }

    let next = pods().max_by_key(|pod| {
        let is_impaired = pod.failed_handshake().is_some() || is_cut_off(&observed.inputs, pod);
        (is_impaired, pod.role() != Some(Role::Leader), pod.ordinal)
    });
    next.ok_or_else(|| {
        Progress::Waits("the remaining pods are on nodes that don't answer".to_owned())
    })
}

/// Proposes to restart or resize a pod. `priority` applies if the pod's member is healthy. If the
/// member is down or cut off, it is `excused`: the gate only demands that the others are healthy.
pub(super) fn propose(
    observed: &Observed,
    pod: &Pod,
    write: Write,
    priority: Priority,
) -> Proposal {
    if has_no_member(observed, pod) || can_restart_at_no_cost(observed, pod) {
        return Proposal::new(write, Cost::Nothing, Priority::Repair);
    }
    if needs_repair(observed, pod) {
        let excused = vec![observed.inputs.etcd.member(pod.ordinal)];
        return Proposal { excused, ..Proposal::new(write, Cost::Voter, Priority::Repair) };
    }

    let mut proposal = Proposal::new(write, Cost::Voter, priority);
    if is_cut_off(&observed.inputs, pod) {
        proposal.excused.push(observed.inputs.etcd.member(pod.ordinal));
    }
    proposal
}

/// Whether only this member's connections to its peers are broken. A new pod may repair them, and
/// the other members are a quorum meanwhile.
fn is_cut_off(inputs: &Inputs, pod: &Pod) -> bool {
    let Some(report) = pod.report() else { return false };
    let links = inputs.broken_links();
    let mut unhealthy = report.members.iter().filter(|member| member.unhealthy);
    // A member that is unhealthy without a broken link to it is down for another reason.
    let sees_member_down = unhealthy.any(|member| links.iter().all(|link| link.to != member.name));
    let others_are_quorum = report.members.len() > 2;
    let is_isolated =
        others_are_quorum && !sees_member_down && inputs.is_in_every_broken_link(&report.name);
    is_isolated || reaches_no_other(inputs, pod)
}

/// Whether a member serves, but reaches none of several other members that another agent finds
/// healthy. The cause is then in the member's own pod, so the member's report must not keep the pod
/// from being replaced.
fn reaches_no_other(inputs: &Inputs, pod: &Pod) -> bool {
    let Some(report) = pod.report() else { return false };
    let others: Vec<&Listed> =
        report.members.iter().filter(|member| Some(member.id) != report.id).collect();

    pod.proves_quorum()
        && others.len() > 1
        && others.iter().all(|member| member.unhealthy)
        && inputs.pods.iter().any(|observer| finds_all_healthy(observer, &others))
}

fn finds_all_healthy(observer: &Pod, members: &[&Listed]) -> bool {
    let Some(report) = observer.report() else { return false };
    let is_healthy = |id| report.members.iter().any(|listed| listed.id == id && !listed.unhealthy);
    observer.proves_quorum() && members.iter().all(|member| is_healthy(member.id))
}

/// Whether a restart costs no vote: the pod doesn't run, or runs no etcd for a local reason, or
/// the cluster has no quorum to lose.
pub(super) fn can_restart_at_no_cost(observed: &Observed, pod: &Pod) -> bool {
    if !pod.is_running {
        return true;
    }

    // A pod without etcd loses no vote by a restart. But it is kept if the new pod might fail too,
    // because of a mistake in the spec or an unsupported version.
    let is_down_by_itself = pod.runs_no_etcd()
        && !may_spec_be_wrong(&observed.inputs)
        && explain_unsupported_version(observed).is_none();
    is_down_by_itself || may_restore_quorum(observed, pod)
}

/// Whether a pod of the present template isn't ready, and neither its node nor its volume explains
/// that.
fn may_spec_be_wrong(inputs: &Inputs) -> bool {
    let mut unready = inputs.pods.iter().filter(|pod| inputs.is_current(pod) && !pod.is_ready);
    unready.any(|pod| inputs.lost_node(pod).is_none() && !pod.has_unusable_volume())
}

/// Whether replacing an outdated pod may bring a lost quorum back, because the present template may
/// correct a mistake. That requires that etcd runs in the pods that have the template already. A
/// pod whose etcd still runs doesn't get another minor version this way.
fn may_restore_quorum(observed: &Observed, pod: &Pod) -> bool {
    let is_waiting = |pod: &Pod| !pod.is_ready && pod.wait_reason().is_some();
    let is_candidate = pod.outdated_object.is_some() && is_waiting(pod) && pod.has_data();
    if !is_candidate || !has_lost_quorum(observed) {
        return false;
    }

    // The template looks right if etcd runs in each pod that has it, and the agent only waits. A
    // pod with a broken node or volume says nothing about the template.
    let inputs = &observed.inputs;
    let runs_etcd_and_waits = |other: &Pod| is_waiting(other) && !other.runs_no_etcd();
    let updated = inputs.pods.iter().filter(|other| other.outdated_object.is_none());
    let template_works = updated.filter(|other| !inputs.is_broken(other)).all(runs_etcd_and_waits);
    if !template_works {
        return false;
    }

    let minor = observed.inputs.present_image().and_then(Minor::of_image);
    let keeps_minor = minor.is_none() || minor == pod.minor();
    let image_fits =
        keeps_minor || (pod.runs_no_etcd() && explain_unsupported_version(observed).is_none());
    image_fits && Safeguard::RepairWithoutQuorum.is_on()
}

/// Whether a pod isn't ready, and may restart if all other members are healthy.
pub(super) fn needs_repair(observed: &Observed, pod: &Pod) -> bool {
    !pod.is_ready
        && pod.role() != Some(Role::Learner)
        && explain_unsupported_version(observed).is_none()
}

/// Whether a pod has no member. A pod that holds a bootstrap permit is about to have a member.
fn has_no_member(observed: &Observed, pod: &Pod) -> bool {
    if observed.cluster_record.is_none() && pod.permit.is_some() {
        return false;
    }
    pod.report().is_some_and(|report| report.id.is_none())
        && !observed.inputs.is_listed_in_status(pod)
}

/// Names a member that can't go to the image of the next pods: the image skips a minor version, or
/// is a downgrade that the spec doesn't allow or etcd doesn't support.
fn explain_unsupported_version(observed: &Observed) -> Option<Stall> {
    let image = observed.target.image.as_deref().or_else(|| observed.wanted_image())?;
    let wanted = Minor::of_image(image)?;
    let cluster = cluster_version(observed);
    if let Some(cluster) = cluster
        && wanted > cluster.next()
    {
        let why = format!("a voter runs etcd {cluster}, and {image} is more than one minor away");
        return Some(Stall::new(why, write_image_of(observed, cluster.next())));
    }

    let may_go_back = observed.inputs.etcd.spec.etcd.allow_downgrade
        || cluster.is_some_and(|cluster| cluster <= wanted);
    observed.inputs.pods.iter().find_map(|pod| {
        let version = pod.report()?.etcd_version.as_deref()?;
        let runs = Minor::of_version(version)?;
        let goes_back = may_go_back && runs.can_go_back_to(wanted);
        if runs.may_become(wanted) || goes_back {
            return None;
        }

        let (step, fitting) = if wanted < runs {
            ("can't read its data", runs)
        } else {
            ("is more than one minor away", runs.next())
        };
        let why = format!("{} runs etcd {version}, and {image} {step}", pod.name);
        Some(Stall::new(why, write_image_of(observed, fitting)))
    })
}
