//! Decides how many pods an Etcd needs for now. During a scale-in, the unwanted members keep their
//! pods until they have left the cluster.

use std::collections::BTreeMap;

use crate::base::member::{MemberId, Volume, WaitReason, quorum};
use crate::controller::observe::membership::{
    has_lost_quorum, has_vote, member_lists_with_quorum, others,
};
use crate::controller::observe::{Claim, Inputs, LiveObject, Observed, Pod, ReportState};
use crate::controller::typed::MetadataExt as _;
use crate::controller::way_out::{Edit, WayOut};
use crate::etcd::MemberNames;

pub(super) fn shape(observed: &mut Observed) {
    if observed.target.members > 0 && observed.inputs.succession_pod_count().is_none() {
        observed.target.pods = needed_pods(observed);
    }
    // Until the cluster is recorded, the quorum may need every initial member.
    if observed.cluster_record.is_none() {
        observed.target.members = observed.target.pods;
    }

    observed.target.others = others(observed);
    // A pod with the last copy of the data must not be evicted either, even if the pod reports no
    // vote.
    observed.target.has_voter = observed.inputs.etcd.status.members.iter().any(has_vote)
        || !observed.irreplaceable_pods().is_empty();
    observed.target.departed = departed(observed);
}

/// Returns how many pods there must be: the wanted pods, and every pod up to the last pod whose
/// member hasn't left.
fn needed_pods(observed: &Observed) -> u32 {
    let inputs = &observed.inputs;
    let wanted = observed.target.members;
    if !has_begun(inputs) || are_further_pods_unused(inputs, wanted) {
        return wanted;
    }

    let existing = inputs.stateful_set().and_then(LiveObject::replicas).unwrap_or_default();
    let known = inputs.etcd.pods_of_known_members();
    let is_size_announced = is_size_announced(observed, wanted);
    let last = (wanted..existing.max(known))
        .rev()
        .find(|ordinal| !is_gone_for_good(observed, *ordinal, is_size_announced));
    last.map_or(wanted, |last| last.saturating_add(1))
}

/// Whether the pods beyond `wanted` can go at once, without leaving a cluster. That holds if the
/// Etcd was created with too many replicas on the volumes of a cluster with `wanted` members, and
/// no member has started since.
fn are_further_pods_unused(inputs: &Inputs, wanted: u32) -> bool {
    let existing = inputs.stateful_set().and_then(LiveObject::replicas).unwrap_or_default();
    let has_data_of_that_size = |pod: &Pod| pod.stamp().volume.stored_replicas == Some(wanted);
    let with_data = inputs.pods.iter().filter(|pod| has_data_of_that_size(pod)).count();
    let is_unused = |ordinal| inputs.pod(ordinal).is_some_and(|pod| is_unused(pod, wanted));

    inputs.cluster_record().is_none()
        && inputs.etcd.status.bootstrap_attempt.is_none()
        && !inputs.is_joining()
        && with_data >= quorum(usize::try_from(wanted).unwrap_or(usize::MAX))
        && (0..existing.max(inputs.etcd.pods_of_known_members())).all(is_unused)
}

/// Whether a pod runs no member, and has no data other than that of a cluster with `wanted`
/// members.
fn is_unused(pod: &Pod, wanted: u32) -> bool {
    let Some(report) = pod.report() else { return false };
    let is_empty = report.volume == Volume::Empty;
    if pod.ordinal >= wanted {
        return is_empty;
    }
    report.role.is_none() && (is_empty || pod.stamp().volume.stored_replicas == Some(wanted))
}

/// Returns the replica count that the member lists on the waiting members' volumes imply. An agent
/// reports it only if it differs from the Etcd's.
fn stored_replicas(inputs: &Inputs) -> Option<u32> {
    let waits = |pod: &&Pod| pod.wait_reason().is_some_and(|why| why != WaitReason::ForeignData);
    inputs.pods.iter().filter(waits).filter_map(|pod| pod.stamp().volume.stored_replicas).max()
}

/// Returns how many pods the PVCs of a former Etcd need, if no present pod can read the former
/// member list.
fn find_pods_of_former_etcd(observed: &Observed) -> Option<u32> {
    if observed.inputs.cluster_record().is_some() || observed.inputs.pods.iter().any(Pod::has_data)
    {
        return None;
    }
    earlier_claims(observed).last().map(|(ordinal, _)| ordinal + 1)
}

/// Lists the PVCs of members beyond the present pods, with their ordinals. A PVC that this very
/// StatefulSet has created before it was scaled in has no data of an earlier Etcd.
pub(super) fn earlier_claims(observed: &Observed) -> impl Iterator<Item = (u32, &Claim)> {
    // Only a StatefulSet that has been changed can have been scaled in.
    let changed = observed.inputs.typed_set().filter(|set| set.metadata.generation > Some(1));
    let set_created = changed.and_then(|set| set.metadata.created());
    let is_of_set = move |claim: &Claim| {
        !claim.is_unlabelled && set_created.is_some() && claim.created >= set_created
    };

    let further = observed.inputs.bound_claims.range(observed.target.pods..);
    further.map(|(ordinal, claim)| (*ordinal, claim)).filter(move |(_, claim)| !is_of_set(claim))
}

/// Another `spec.replicas`, without which the cluster can't return with all its data.
pub(crate) struct SizeAdvice {
    pub(crate) evidence: &'static str,
    pub(crate) scale: WayOut,
}

impl SizeAdvice {
    /// Returns the way out, with the evidence in its instruction.
    pub(crate) fn way_out(self) -> WayOut {
        self.scale.with_preface(&format!("Since {}, ", self.evidence))
    }
}

/// Advises another `spec.replicas` if no wanted member serves, and that number may bring the quorum
/// back.
pub(crate) fn advise_size(observed: &Observed) -> Option<SizeAdvice> {
    let inputs = &observed.inputs;
    let etcd = &inputs.etcd;
    let remaining = || inputs.pods.iter().filter(|pod| pod.ordinal < etcd.spec.replicas);
    if etcd.spec.replicas == 0
        || inputs.succession().is_some()
        || remaining().any(Pod::proves_quorum)
    {
        return None;
    }

    // A join freezes `spec.replicas`, and without any data only a backup helps.
    let is_empty = |pod: &Pod| pod.report().is_some_and(|report| report.volume == Volume::Empty);
    if inputs.is_joining() || inputs.pods.iter().all(is_empty) {
        return None;
    }

    let is_stuck = has_lost_quorum(observed)
        || remaining()
            .any(|pod| inputs.is_broken(pod) || pod.wait_reason() == Some(WaitReason::RolledBack));

    // A stored count is advised if it adds pods, or only drops pods that were never used.
    let stored = stored_replicas(inputs).filter(|stored| {
        *stored > observed.target.pods || are_further_pods_unused(inputs, *stored)
    });
    let (replicas, evidence) = match stored {
        Some(stored) if stored != etcd.spec.replicas => {
            (stored, "the stored data lists another number of voters")
        }
        None if is_stuck && observed.target.members < observed.target.pods => {
            (observed.target.pods, "no member that would remain has a quorum")
        }
        None if is_stuck && let Some(pods) = find_pods_of_former_etcd(observed) => {
            (pods, "further members' PVCs exist, and may have the data")
        }
        _ => return None,
    };
    let scale = WayOut::edit(etcd, Edit::Scale(replicas))
        .saying(format!("first set spec.replicas to {replicas}, which keeps all data"));
    Some(SizeAdvice { evidence, scale })
}

/// Whether a cluster was formed or joined, or may be at any moment.
fn has_begun(inputs: &Inputs) -> bool {
    let status = &inputs.etcd.status;
    inputs.cluster_record().is_some()
        || status.bootstrap_attempt.is_some()
        || !status.members.is_empty()
        || inputs.etcd.spec.source().is_some()
}

/// Whether the members' configuration already has the wanted size, so that no further member joins.
fn is_size_announced(observed: &Observed, wanted: u32) -> bool {
    let first_unwanted_ordinal = wanted;
    observed.inputs.config().is_some_and(|config| !config.wants(first_unwanted_ordinal))
}

/// Whether the member with this ordinal is out of the cluster for good, and the other members have
/// seen the departure.
fn is_gone_for_good(observed: &Observed, ordinal: u32, is_size_announced: bool) -> bool {
    let inputs = &observed.inputs;
    let pod = inputs.pod(ordinal);
    let name = inputs.etcd.member(ordinal);
    let id = inputs.member_id(ordinal);

    // Without an agent, nothing can add a member. An agent that starts now reads the configuration
    // first.
    let never_ran = || {
        pod.is_none_or(|pod| !pod.is_running && matches!(pod.report_state, ReportState::Missing))
    };
    let has_left = pod.is_some_and(|pod| inputs.membership(pod).is_departed())
        || id.is_some_and(|id| inputs.is_evicted(id));
    let has_no_member = is_size_announced && id.is_none() && never_ran();
    let may_join = pod.is_some_and(|pod| pod.is_running && pod.may_join());
    (has_left || has_no_member) && !may_join && !is_listed(observed, &name, id)
}

/// Whether an answering member lists this member, or lists an unstarted member that may be this
/// member. If there is a cluster and no member answers, the member counts as listed.
fn is_listed(observed: &Observed, name: &str, id: Option<MemberId>) -> bool {
    let has_cluster = observed.inputs.cluster_record().is_some()
        || !observed.inputs.etcd.status.members.is_empty();
    if has_cluster && member_lists_with_quorum(observed).next().is_none() {
        return true;
    }

    let mut listed = member_lists_with_quorum(observed).flatten();
    listed.any(|member| match id {
        Some(id) => member.id == id,
        None => member.name == name || member.name.is_empty(),
    })
}

/// Returns the last id of each member that leaves or has left in a scale-in, by pod, for the
/// ConfigMap. A member is added before it is asked to leave: the request is deleted with the pod,
/// perhaps before the agent has recorded the result.
fn departed(observed: &Observed) -> BTreeMap<String, MemberId> {
    let target = &observed.target;
    // Begin with what the present ConfigMap has.
    let mut departed =
        target.frozen.as_ref().map_or_default(|frozen| frozen.config.departed.clone());
    departed.retain(|_, member| !has_stayed(observed, *member));

    let remaining = target.members.min(target.pods);
    // In a hibernation, all members stay in the cluster.
    if remaining > 0 {
        let names = MemberNames { prefix: None, name: &observed.inputs.etcd.name };
        for (pod, seen) in target.starts.pods() {
            if names.ordinal(pod).is_some_and(|ordinal| ordinal >= u64::from(remaining)) {
                departed.insert(pod.to_owned(), seen.member);
            }
        }
    }

    departed
}

/// Whether a member is wanted again and still serves, and no agent is asked to remove the member.
fn has_stayed(observed: &Observed, member: MemberId) -> bool {
    let is_asked =
        |pod: &Pod| [pod.removal_requested, pod.eviction_requested].contains(&Some(member));
    let mut serving = observed
        .inputs
        .pods
        .iter()
        .filter(|pod| pod.ordinal < observed.target.members && pod.proves_quorum());
    let serves = serving.any(|pod| pod.member_id() == Some(member));
    serves && !observed.inputs.pods.iter().any(is_asked)
}
