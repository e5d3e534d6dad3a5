//! The ways out for a member that doesn't serve, and for whatever waits for the members.

use super::action::{Cause, Command, Edit, KeptVolumes, ObjectChange};
use super::other_copy::OtherCopy;
use super::stall::{Stall, WayOut};
use crate::base::member::{Listed, Report, Volume, WaitReason, quorum};
use crate::controller::observe::membership::{has_quorum, is_own, new_members, unhealthy_others};
use crate::controller::observe::node::{Blame, Placement};
use crate::controller::observe::{CORRUPT, Inputs, NOSPACE, Observed, Pod, ReportState};
use crate::controller::render::{backup_store, claim_name};
use crate::etcd::annotations::ALLOW_SOURCE_REMOVAL;

const CHECK_REQUESTS: &str = "If its node is lost, see docs/lost-nodes.md. But its volume may be \
                              intact: first lower the memory or CPU request in \
                              spec.etcd.resources, or check spec.schedulingConstraints";
const DIFFERENT_DATA: Cause = Cause::Manual("member-down.md#members-have-different-data");

impl Stall {
    /// Quotes what a pod waits for, with the ways out.
    pub(crate) fn from_member(observed: &Observed, pod: &Pod) -> Self {
        let cause = pod.explain_unready();
        let stall = find_own_blocker(observed, pod, &cause).unwrap_or_else(|| {
            Self::from_cluster(observed, &cause).or(for_ended_migration(observed, pod))
        });
        stall.quoting(&pod.name)
    }

    /// Returns a stall with `cause`, and the ways out for the first thing that is wrong with the
    /// cluster. If nothing is known, it points to the container logs.
    pub(crate) fn from_cluster(observed: &Observed, cause: &str) -> Self {
        Self::from_cluster_state(observed, cause)
            .unwrap_or_else(|| Self::new(cause, WayOut::repair(Cause::Member)))
    }

    /// Like [`Self::from_cluster`], but returns `None` if nothing is known to be wrong.
    pub(crate) fn from_cluster_state(observed: &Observed, cause: &str) -> Option<Self> {
        let mut pods = observed
            .inputs
            .pods
            .iter()
            .filter(|pod| !observed.inputs.membership(pod).is_departed());
        pods.find_map(|pod| find_own_blocker(observed, pod, cause))
            .or_else(|| Self::find_alarm(observed, cause))
            .or_else(|| Self::find_outvoted(observed, cause))
            .or_else(|| Self::find_down_voters(observed, cause))
            .or_else(|| Self::find_unavailable_members(observed, cause))
    }

    fn find_unavailable_members(observed: &Observed, cause: &str) -> Option<Self> {
        let to_repair = find_cause_of_unavailability(observed)?;
        let recover = match to_repair {
            Cause::Voters(_) => WayOut::recover_alone(observed),
            _ => None,
        };
        Some(Self::new(cause, WayOut::repair(to_repair)).or(recover))
    }

    /// Returns the ways out for the voters of other owners that are down.
    pub(crate) fn find_down_voters(observed: &Observed, cause: &str) -> Option<Self> {
        let down = unhealthy_others(observed);
        if down.is_empty() {
            return None;
        }
        let start = WayOut::repair(Cause::Voters(down.values().cloned().collect()));

        // Advise no removal while members have different keys: the down voter's may be right.
        let can_remove = has_quorum(observed) && observed.difference().is_none();
        // Nor if its own Etcd reports it as serving. On an overloaded node, a member can miss our
        // health check and still answer its own agent.
        let serves = |name| {
            observed.inputs.related_etcds.iter().any(|related| related.serving.contains(name))
        };
        let remove =
            down.iter().find(|(_, name)| can_remove && !serves(*name)).map(|(id, name)| {
                WayOut::run(&observed.inputs.etcd, Command::RemoveMember(*id))
                    .saying(format!("If {name} is gone for good, remove it"))
            });
        Some(Self::new(cause, start).or(remove).or(WayOut::recover_alone(observed)))
    }

    /// Returns the way out for *outvoted* members, whose data differs from the majority's. They can
    /// remain after the alarm `CORRUPT` was disarmed.
    fn find_outvoted(observed: &Observed, cause: &str) -> Option<Self> {
        // A member that is being scaled in can't be replaced.
        if let Some((pod, proof)) = OtherCopy::find_outvoted(observed)
            && pod.ordinal < observed.target.members
        {
            let member = observed.inputs.etcd.member(pod.ordinal);
            let cause = format!("{cause}. {member} has other data than most voters");
            let replace = WayOut::run(&observed.inputs.etcd, Command::ReplaceMember(member, proof));
            return Some(Self::new(cause, replace.saying("Replace it")));
        }

        let cause = format!("{cause}. {}", observed.describe_outvoted()?);
        Some(Self::new(cause, WayOut::repair(DIFFERENT_DATA)))
    }

    /// Returns the way out for an alarm of etcd.
    pub(crate) fn find_alarm(observed: &Observed, cause: &str) -> Option<Self> {
        let way_out = if observed.inputs.has_alarm(CORRUPT) {
            if let Some(stall) = Self::find_outvoted(observed, cause) {
                return Some(stall);
            }
            WayOut::repair(DIFFERENT_DATA)
        } else if !observed.inputs.has_alarm(NOSPACE) {
            return None;
        } else if observed.target.others.voters > 0 {
            // The full database may be another owner's, to which `spec.etcd.quota` doesn't apply.
            WayOut::repair(Cause::Manual("database-full.md"))
        } else {
            correct(observed, "spec.etcd.quota").saying("Raise spec.etcd.quota, or delete keys")
        };
        Some(Self::new(cause, way_out))
    }
}

impl WayOut {
    /// Gives a member a new volume. The present volume is only deleted if its data exists
    /// elsewhere.
    pub(crate) fn new_volume(observed: &Observed, pod: &Pod) -> Self {
        let ordinal = pod.ordinal;
        let by_force = pod.placement == Placement::Lost;
        let change = match (OtherCopy::find(observed, pod), &pod.claim) {
            (Some(proof), _) => ObjectChange::DeleteVolume { ordinal, by_force, proof },
            (None, Some(claim)) => {
                let kept = KeptVolumes::from_claims([claim]);
                ObjectChange::SetVolumeAside { ordinal, by_force, kept }
            }
            (None, None) => {
                let kept =
                    KeptVolumes::from_claim_name(claim_name(&observed.inputs.etcd, &pod.name));
                ObjectChange::SetVolumeAside { ordinal, by_force, kept }
            }
        };
        Self::change(&observed.inputs.etcd, change)
    }

    /// Gives a member a new volume by `replace-member`, which first removes the member from the
    /// cluster. Falls back on [`Self::new_volume`] if the data may exist nowhere else.
    pub(crate) fn replace(observed: &Observed, pod: &Pod) -> Self {
        let Some(proof) = OtherCopy::find(observed, pod) else {
            return Self::new_volume(observed, pod);
        };
        let member = observed.inputs.etcd.member(pod.ordinal);
        Self::run(&observed.inputs.etcd, Command::ReplaceMember(member, proof))
    }

    /// Gives a member with an unusable volume a new one. The shared cluster has a quorum without
    /// that member, so it can join again.
    pub(crate) fn rejoin_quorum_elsewhere(observed: &Observed, pod: &Pod) -> Self {
        Self::new_volume(observed, pod)
            .saying("If its volume stays unusable, give the member a new one")
    }

    /// Points to the manual, for an unusable volume without which a shared cluster has no quorum.
    pub(crate) fn restore_shared_quorum() -> Self {
        Self::repair(Cause::Manual("lost-nodes.md#a-shared-cluster"))
            .saying("If its volume stays unusable")
    }

    /// Recovers without the voters of other owners, if the own members are too few for a quorum.
    pub(crate) fn recover_alone(observed: &Observed) -> Option<Self> {
        if observed.is_being_replaced {
            return None;
        }

        let lost = observed.voters_to_give_up()?.to_vec();
        Some(Self::replace_cluster(observed, Command::RecoverWithout(lost)))
    }

    /// Advises a command that writes a new cluster's data next to the present data, and first to
    /// enlarge the volumes that are too full for that. No error may show that they are, since an
    /// etcd without a quorum writes nothing.
    pub(crate) fn replace_cluster(observed: &Observed, command: Command) -> Self {
        let way_out = Self::run(&observed.inputs.etcd, command);
        let full = observed.inputs.pods.iter().filter(|pod| pod.usage().lacks_room);
        let full: Vec<&str> = full.map(|pod| pod.name.as_str()).collect();
        if full.is_empty() {
            return way_out;
        }

        way_out.prepared_by(&format!(
            "A new cluster needs more free space on {}: first enlarge the volumes with \
             spec.storageCapacity",
            full.join(", ")
        ))
    }

    /// Adds `members` to the annotation that lets source members leave without a comparison.
    pub(crate) fn allow_source_removal(observed: &Observed, members: &[&str]) -> Self {
        let all = observed.named_sources().into_iter().chain(members.iter().copied());
        let edit = Edit::AllowSourceRemoval(all.map(str::to_owned).collect());
        let way_out = Self::edit(&observed.inputs.etcd, edit);

        let dropped = observed.formerly_named_sources();
        if dropped.is_empty() {
            return way_out;
        }
        way_out.prepared_by(&format!(
            "The annotation {ALLOW_SOURCE_REMOVAL} was removed, or no longer names {}: put it in \
             your manifest",
            dropped.join(", ")
        ))
    }

    /// Returns the way out for a pod that may be unschedulable only because of its spec.
    pub(crate) fn check_requests(observed: &Observed) -> Self {
        correct(observed, "spec.etcd.resources").saying(CHECK_REQUESTS)
    }
}

fn correct(observed: &Observed, field: &'static str) -> WayOut {
    WayOut::edit(&observed.inputs.etcd, Edit::Correct(field))
}

/// Finds why members are unavailable although none has a blocker of its own: a pod is missing,
/// another Etcd of the cluster has absent members, or members don't reach the rest of the cluster.
fn find_cause_of_unavailability(observed: &Observed) -> Option<Cause> {
    let inputs = &observed.inputs;
    if let Some(ordinal) = observed.missing_pod() {
        return Some(Cause::Pod(inputs.etcd.pod_name(ordinal)));
    }
    if let Some(related) = inputs.related_etcds.iter().find(|other| !other.absences.is_empty()) {
        return Some(Cause::OtherEtcd(related.etcd.clone()));
    }

    let is_cut_off = |pod: &Pod| pod.wait_reason().is_some_and(WaitReason::is_about_the_cluster);
    if !inputs.pods.iter().any(is_cut_off) && inputs.broken_links().is_empty() {
        return None;
    }
    let others = &inputs.etcd.status.other_voters;
    Some(if others.is_empty() || has_quorum(observed) {
        Cause::Network
    } else {
        Cause::Voters(others.clone())
    })
}

/// Returns the way out if a new Etcd with a store can't reach its source. After a disaster, the
/// manifest may still name the source of a migration that has ended.
fn for_ended_migration(observed: &Observed, pod: &Pod) -> Option<WayOut> {
    let etcd = &observed.inputs.etcd;
    let has_never_joined = observed.inputs.is_joining()
        && observed.cluster_record.is_none()
        && etcd.status.members.is_empty();
    let is_cut_off = pod.wait_reason() == Some(WaitReason::Unreachable);
    if !has_never_joined || !is_cut_off || backup_store(etcd).is_err() {
        return None;
    }

    // Give the command that deletes the Etcd only if the store has a backup to restore.
    let way_out = if OtherCopy::find_in_backup(observed).is_some() {
        WayOut::edit(etcd, Edit::RecreateWithoutSource)
    } else {
        WayOut::repair(Cause::Manual("recover.md#create-an-etcd-from-a-backup"))
    };
    Some(way_out.saying(
        "If the migration has ended, remove bootstrapWithExistingCluster and restore, for which \
         you delete this Etcd and create it again",
    ))
}

/// Returns the ways out for what is wrong with this member itself. Returns `None` if the member
/// serves, or only waits for other members.
fn find_own_blocker(observed: &Observed, pod: &Pod, cause: &str) -> Option<Stall> {
    Some(find_repair(observed, pod, cause)?.or(for_volume_lost_in_join(observed, pod)))
}

/// Returns the way out if a joining member's node or disk stays lost. Once the cluster is recorded,
/// `change::returning` advises on the volume.
fn for_volume_lost_in_join(observed: &Observed, pod: &Pod) -> Option<WayOut> {
    let inputs = &observed.inputs;
    let is_joining = inputs.is_joining() && observed.cluster_record.is_none();
    if !is_joining || !inputs.has_lost_volume(pod) || inputs.may_only_lack_room(pod) {
        return None;
    }

    let without_vote: Vec<String> = new_members(observed).collect();
    // A probe, if the agent has made one, says whether the member's own data lists it as a voter.
    let may_vote = |pod: &&Pod| {
        !without_vote.contains(&inputs.etcd.member(pod.ordinal))
            && pod.probe().is_none_or(|probe| probe.is_voter)
    };
    let own_voters = inputs.pods.iter().filter(may_vote);
    let voters = observed.target.others.voters + own_voters.clone().count();
    let lost = own_voters.filter(|pod| inputs.has_lost_volume(pod)).count();

    // Advise a new volume only if the other voters are a quorum, which an empty member needs to
    // join. Otherwise, the present volume may be the only way to get the quorum back.
    Some(if voters - lost >= quorum(voters) {
        WayOut::rejoin_quorum_elsewhere(observed, pod)
    } else {
        WayOut::restore_shared_quorum()
    })
}

fn find_repair(observed: &Observed, pod: &Pod, cause: &str) -> Option<Stall> {
    let way_out = match &pod.report_state {
        _ if observed.inputs.lost_node(pod).is_some() => {
            WayOut::repair(Cause::Node(pod.name.clone()))
        }
        _ if pod.is_terminating => WayOut::repair(Cause::Pod(pod.name.clone())),
        _ if observed.inputs.has_revoked_token(pod) && can_be_restarted(observed, pod) => {
            WayOut::change(&observed.inputs.etcd, ObjectChange::RenewToken(pod.ordinal))
        }
        ReportState::Missing | ReportState::Stale => for_pod_without_agent(observed, pod),
        ReportState::Invalid(_) => WayOut::repair(Cause::Release),
        ReportState::Expired { .. } => WayOut::repair(Cause::ApiServer(pod.name.clone())),
        ReportState::Current(report) => return for_wait_reason(observed, pod, report, cause),
    };
    Some(Stall::new(cause, way_out))
}

/// Whether deleting a pod is harmless: its PVC isn't deleted, and either the pod isn't ready
/// anyway, or all members of the cluster are.
fn can_be_restarted(observed: &Observed, pod: &Pod) -> bool {
    let are_all_ready = observed.missing_pod().is_none()
        && observed.inputs.pods.iter().all(|pod| pod.is_ready && !pod.is_terminating)
        && observed.inputs.related_etcds.iter().all(|related| related.absences.is_empty());
    !pod.has_deleted_claim() && (are_all_ready || !pod.is_ready)
}

fn for_pod_without_agent(observed: &Observed, pod: &Pod) -> WayOut {
    let Some(trouble) = &pod.trouble else { return WayOut::repair(Cause::Pod(pod.name.clone())) };
    let unbound_claim = pod.claim.as_ref().filter(|claim| claim.capacity.is_none());
    if let Some(claim) = unbound_claim {
        let hint = claim.hint(&observed.inputs.etcd.namespace);
        let request = claim.describe_request();
        // Before there is a cluster, the controller can create the PVC again from a corrected spec,
        // unless the PVC names a volume or a snapshot.
        let or_correct = if observed.cluster_record.is_none() && !claim.has_origin {
            ". Or correct spec.storageCapacity, or spec.storageClass with spec.replaceVolumes: true"
        } else {
            ""
        };
        return WayOut::repair(Cause::Storage)
            .saying(format!("Give the PVC a volume, {request}: {hint}{or_correct}"));
    }
    if pod.placement != Placement::Unschedulable {
        return correct(observed, "spec.etcd")
            .saying("Correct the spec, or the image or Secret that it names");
    }

    match Blame::from_message(trouble) {
        Blame::Spec => correct(observed, "spec.etcd.resources")
            .saying("Add a node, or correct spec.etcd.resources or spec.schedulingConstraints"),
        Blame::Unclear => WayOut::check_requests(observed),
        Blame::Node => WayOut::repair(Cause::Node(pod.name.clone())),
    }
}

/// Returns the ways out for the reason why an agent waits, or `None` if it has none of its own.
/// `change::returning` adds operations such as `recover`, once it knows that the controller would
/// accept them.
fn for_wait_reason(observed: &Observed, pod: &Pod, report: &Report, cause: &str) -> Option<Stall> {
    let etcd = &observed.inputs.etcd;
    // The Etcd is to join a source, and no member has yet. But the volume has an earlier Etcd's
    // data that can still run, so the person may want that cluster in place of the join.
    let can_run_earlier_data = report.stamp.volume.is_foreign
        && !report.stamp.volume.has_left_elsewhere
        && observed.inputs.is_joining()
        && etcd.status.members.is_empty();
    let without_source = || WayOut::edit(etcd, Edit::RecreateWithoutSource);

    let waiting = report.waiting.as_ref()?;
    let way_out = match waiting.why {
        WaitReason::Unreachable if can_run_earlier_data => {
            return Some(Stall::new(cause, WayOut::repair(Cause::Network)).or(without_source()));
        }
        WaitReason::ForeignData if can_run_earlier_data => {
            return Some(Stall::new(cause, without_source()).or(WayOut::new_volume(observed, pod)));
        }
        // The learner has given up its copy, which would have filled the source's quota.
        WaitReason::Unhealthy if pod.is_withdrawn() => {
            WayOut::repair(Cause::Manual("migrate.md#room-in-the-quota"))
        }
        WaitReason::AwaitingBootstrap
        | WaitReason::Unreachable
        | WaitReason::Unhealthy
        | WaitReason::CatchingUp
        | WaitReason::Terminating
        | WaitReason::RolledBack => return None,
        WaitReason::ApiServer => WayOut::repair(Cause::ApiServer(pod.name.clone())),
        WaitReason::Certificate => WayOut::repair(Cause::Secret),
        WaitReason::Authentication => correct(observed, "spec.etcd.authSecretRef"),
        WaitReason::SourceMismatch if report.stamp.cluster.misnames_source => {
            WayOut::edit(etcd, Edit::ImportAgain)
        }
        WaitReason::SourceMismatch => {
            WayOut::repair(Cause::Manual("migrate.md#if-the-migration-waits"))
        }
        WaitReason::OtherLearner => {
            let mut learners = report.members.iter().filter(|member| member.learner);
            remove(observed, learners.find(|learner| !is_own(observed, learner))?)
        }
        WaitReason::Version => correct(observed, "spec.etcd.image"),
        WaitReason::Space => correct(observed, "spec.storageCapacity")
            .saying("Raise the volume's size, or the quota"),
        WaitReason::ForeignData => match find_owner_of_volume(observed, pod, report) {
            Some(owner) => WayOut::change(etcd, ObjectChange::SwapVolumes(pod.ordinal, owner)),
            None => WayOut::new_volume(observed, pod),
        },
        // A member with an empty volume joins again once the others have a quorum.
        WaitReason::DataLost if report.volume == Volume::Empty => return None,
        // Keep a damaged volume while it may have the only copy.
        WaitReason::DataLost if OtherCopy::find(observed, pod).is_none() => return None,
        WaitReason::Collision => return Some(for_collision(observed, report, cause)),
        WaitReason::Removed if observed.is_to_leave(pod) => return None,
        WaitReason::Removed if are_all_removed(&observed.inputs) => {
            return Some(for_removed_members(observed, pod, cause));
        }
        WaitReason::DataLost | WaitReason::Removed => WayOut::new_volume(observed, pod),
        // A member that leaves stops its etcd.
        WaitReason::EtcdCrashLooping if pod.is_leaving() => return None,
        // The log of a killed etcd shows no cause.
        WaitReason::EtcdCrashLooping if waiting.was_killed() => {
            correct(observed, "spec.etcd.resources").saying("If that lasts, raise the memory limit")
        }
        WaitReason::EtcdCrashLooping => WayOut::repair(Cause::Member),
        WaitReason::Configuration if pod.has_failing_disk() => WayOut::repair(Cause::Storage),
        WaitReason::Configuration => correct(observed, "spec.etcd")
            .saying("Correct the spec, or the image, Secret or storage that it names"),
        WaitReason::Restoring => WayOut::repair(Cause::Restore),
        WaitReason::RestoreFailed => WayOut::repair(Cause::Restore).saying(
            "Correct the annotation etcd-warden.dev/restore, the store, or its credentials",
        ),
        WaitReason::Other => WayOut::repair(Cause::Release),
    };
    Some(Stall::new(cause, way_out))
}

fn are_all_removed(inputs: &Inputs) -> bool {
    inputs.pods.iter().all(|pod| pod.wait_reason() == Some(WaitReason::Removed))
}

/// Returns the ways out if all members were removed from their cluster. Without a source, that
/// happens only after a migration to another Etcd, so deleting this Etcd comes first.
fn for_removed_members(observed: &Observed, pod: &Pod, cause: &str) -> Stall {
    let delete = WayOut::edit(&observed.inputs.etcd, Edit::Delete);
    let join_again = WayOut::new_volume(observed, pod);
    if observed.has_source() {
        Stall::new(cause, join_again).or(delete)
    } else {
        Stall::new(cause, delete).or(join_again)
    }
}

fn remove(observed: &Observed, member: &Listed) -> WayOut {
    WayOut::run(&observed.inputs.etcd, Command::RemoveMember(member.id))
}

/// Returns the ordinal of the other member whose data a pod's volume has, while the cluster may
/// still count on that data.
fn find_owner_of_volume(observed: &Observed, pod: &Pod, report: &Report) -> Option<u32> {
    let held = report.held_id()?;
    let is_removed =
        !report.members.is_empty() && report.members.iter().all(|member| member.id != held);
    if is_removed {
        return None;
    }

    let mut others = (0..observed.target.pods).filter(|ordinal| *ordinal != pod.ordinal);
    others.find(|ordinal| {
        let name = observed.inputs.etcd.member(*ordinal);
        let last = observed.target.starts.of(&observed.inputs.etcd.pod_name(*ordinal));
        last.is_some_and(|last| last.member == held)
            || report.members.iter().any(|member| member.id == held && member.name == name)
    })
}

/// Returns the ways out if another member has this member's name or URL. An Etcd's members can't
/// change either, so the other member must be removed, or the Etcd gets another name.
fn for_collision(observed: &Observed, report: &Report, cause: &str) -> Stall {
    let same_name = report.members.iter().find(|member| member.name == report.name);
    // etcd lists a member that was added and never started without a name. Its URL can collide.
    let unstarted = report.members.iter().find(|member| member.name.is_empty());
    if let (None, Some(unstarted)) = (same_name, unstarted) {
        return Stall::new(cause, remove(observed, unstarted));
    }

    let dead = same_name.filter(|member| member.unhealthy);
    Stall::new(cause, WayOut::edit(&observed.inputs.etcd, Edit::Rename))
        .or(dead.map(|member| remove(observed, member)))
}
