//! Grants bootstrap permits. A permit is an annotation of a pod that lets its agent start etcd as a
//! member of a new cluster. A new permit is granted only while no earlier permit can have led to a
//! cluster. A member that missed the permit gets it later, unless the member may have started
//! already.
//!
//! An *attempt* is one numbered permit for certain volumes, which the status names by their PVCs'
//! UIDs before the permit is granted. The members on these volumes are the *founders*. An agent
//! records a permit on its volume before it uses the permit. So no member was ever started on an
//! empty volume of such a PVC, whatever became of pods, writes and controllers in between.

use jiff::SignedDuration;

use super::record::record_write;
use super::size::earlier_claims;
use super::{first_data, first_volumes};
use crate::base::member::{
    BootstrapPermit, Config, Report, RestoreRequest, Volume, WaitReason, quorum,
};

use crate::controller::observe::{HeldPermit, Inputs, Observed, Pod, clusters};
use crate::controller::plan::{Need, Plan, Progress, Write};
use crate::controller::way_out::{Cause, Edit, KeptVolumes, ObjectChange, Stall, WayOut};

/// How long the other members may take to start after the first member.
const FOLLOWS_WITHIN: SignedDuration = SignedDuration::from_secs(10);

/// Whether, and how, a cluster is bootstrapped.
#[derive(Clone, Debug, PartialEq)]
enum BootstrapPlan<'a> {
    /// No cluster is bootstrapped: a cluster exists or is joined, or no member is wanted.
    NotNeeded,
    /// The bootstrap can't begin yet. The messages say who waits for what.
    Waits(Vec<String>),
    /// The bootstrap needs a person.
    Stalled(Stall),
    /// The status must record an attempt and its volumes before the permit is granted.
    RecordAttempt { attempt: u32, volumes: Vec<String> },
    /// Permits of earlier attempts are to be revoked.
    Revoke(Vec<&'a Pod>),
    /// The permit is to be granted.
    Grant(BootstrapPermit, Vec<&'a Pod>),
    /// All members have the permit.
    Granted,
}

/// Grants permits, and records the cluster. The bootstrap is done once a quorum, or the complete
/// join, is proved.
pub(super) fn next(observed: &Observed, plan: &mut Plan) -> Progress {
    let inputs = &observed.inputs;
    let progress = advance_permits(observed, plan);
    if let Some(write) = record_write(observed)
        && !awaits_founder(observed)
    {
        plan.provide(inputs, Need::Configuration, [write]);
    }

    let unused: Vec<&Pod> = inputs.pods.iter().filter(|pod| is_unused(observed, pod)).collect();
    let is_formed =
        observed.has_members && (observed.cluster_record.is_some() || inputs.is_joined());
    if let Some(stall) = explain_lost_cluster(observed) {
        stall.into()
    } else if observed.target.pods == 0 || is_formed {
        Progress::Done
    } else if let Some(correction) = first_volumes::next(observed, &unused, plan) {
        correction
    } else if let Some(why) = &inputs.awaited_source {
        let wait = WayOut::repair(Cause::Source).saying("If that lasts, do what its status says");
        Stall::new(why, wait).into()
    } else if let Some(why) =
        incomplete_bootstrap(observed).or_else(|| explain_earlier_claims(observed))
    {
        Progress::Stalled(why)
    } else if observed.security.is_pending {
        Progress::Waits("no cluster is formed before its Secrets are issued".to_owned())
    } else {
        progress
    }
}

/// Records an attempt, or grants or revokes its permits. Returns how far the bootstrap is.
fn advance_permits(observed: &Observed, plan: &mut Plan) -> Progress {
    const NOT_FORMED: &str = "no cluster is formed yet";
    let not_formed = || Progress::Working(NOT_FORMED.to_owned());

    let Some(config) = observed.next_config() else { return not_formed() };
    // Permits wait until all objects are applied. Once a member has started, the ConfigMap is
    // exempt: that start changes it, which must not delay the other members' permits.
    let needs =
        Need::ALL.into_iter().filter(|need| *need != Need::Configuration || !has_begun(observed));
    if plan.unmet(&needs.collect::<Vec<_>>()).is_some() {
        return not_formed();
    }

    match decide(observed, &config) {
        BootstrapPlan::NotNeeded => return Progress::Working("no member has an id yet".to_owned()),
        BootstrapPlan::Granted => return Progress::Working(describe_start(&observed.inputs)),
        BootstrapPlan::Stalled(stall) => return stall.into(),
        BootstrapPlan::Waits(mut waits) => {
            waits.insert(0, NOT_FORMED.to_owned());
            return Progress::Working(waits.join("; "));
        }
        BootstrapPlan::RecordAttempt { attempt, volumes } => {
            plan.status.bootstrap_attempt = Some(attempt);
            plan.status.bootstrap_volumes = volumes;
        }
        BootstrapPlan::Revoke(pods) => {
            let writes = pods.into_iter().map(|pod| Write::RevokeBootstrap(pod.into()));
            plan.provide(&observed.inputs, Need::Requests, writes);
        }
        BootstrapPlan::Grant(permit, pods) => {
            let writes =
                pods.into_iter().map(|pod| Write::GrantBootstrap(pod.into(), permit.clone()));
            plan.provide(&observed.inputs, Need::Requests, writes);
        }
    }

    not_formed()
}

fn describe_start(inputs: &Inputs) -> String {
    let restores = |pod: &&Pod| {
        matches!(pod.wait_reason(), Some(WaitReason::Restoring | WaitReason::RestoreFailed))
    };
    let restoring = inputs.pods.iter().find(restores).and_then(Pod::waits_for);
    restoring
        .unwrap_or_else(|| "the bootstrap has started, and the members are starting".to_owned())
}

/// Whether recording the cluster has to wait for a founder that hasn't started yet. Once the
/// cluster is recorded, that member would have to be replaced instead. The wait ends when the
/// status has shown any member for [`FOLLOWS_WITHIN`].
fn awaits_founder(observed: &Observed) -> bool {
    let inputs = &observed.inputs;
    let mut members = inputs.etcd.status.members.iter();
    may_bootstrap(observed)
        && inputs.succession().is_none()
        && inputs.pods.iter().any(|pod| is_idle_founder(observed, pod))
        && !members.any(|member| inputs.is_older(&member.last_transition_time, FOLLOWS_WITHIN))
}

/// Decides the next step of the bootstrap.
fn decide<'a>(observed: &'a Observed, config: &Config) -> BootstrapPlan<'a> {
    let etcd = &observed.inputs.etcd;
    if !may_bootstrap(observed) {
        return BootstrapPlan::NotNeeded;
    }
    if has_begun(observed) {
        return grant_to_late_members(observed, config);
    }

    let mut waits = explain_unready_members(observed);
    waits.extend(explain_earlier_claims(observed).map(String::from));
    if !waits.is_empty() {
        return BootstrapPlan::Waits(waits);
    }

    let restore = match first_data::choose(observed) {
        Ok(restore) => restore,
        Err(wait) => return withhold_permits(&observed.inputs, wait),
    };

    let mut pods: Vec<&Pod> =
        observed.inputs.pods.iter().filter(|pod| pod.ordinal < observed.target.pods).collect();
    let members = initial_members(config, restore.as_ref());
    pods.truncate(usize::try_from(members).unwrap_or(usize::MAX));

    if restore.is_some()
        && let Some(pod) = pods.iter().find(|pod| needs_new_pod_to_restore(observed, pod))
    {
        let wait = format!("{} is replaced first, for access to the backup", pod.name);
        return withhold_permits(&observed.inputs, Progress::Waits(wait));
    }

    let volumes: Vec<String> = pods.iter().filter_map(|pod| pod.claim_uid().cloned()).collect();
    let uid = &etcd.uid;
    let recorded = etcd.status.bootstrap_attempt.unwrap_or_default();
    let permit = BootstrapPermit {
        token: BootstrapPermit::token(uid, recorded),
        initial_cluster: config.initial_cluster_of(members),
        restore,
    };

    let is_first_attempt = recorded == 0;
    let have_volumes_changed = etcd.status.bootstrap_volumes != volumes;
    if is_first_attempt || have_volumes_changed || pods.iter().any(|pod| is_spent(pod, &permit)) {
        // A member that used an earlier permit now would be alone: no other member could follow.
        let held: Vec<&'a Pod> = pods.iter().copied().filter(|pod| pod.permit.is_some()).collect();
        if !held.is_empty() {
            return BootstrapPlan::Revoke(held);
        }

        let seen = pods.iter().filter_map(|pod| last_attempt(pod, uid)).max().unwrap_or_default();
        let attempt = recorded.max(seen).saturating_add(1);
        return BootstrapPlan::RecordAttempt { attempt, volumes };
    }

    let present = HeldPermit::Valid(permit.clone());
    let holds_another = |pod: &&Pod| pod.permit.as_ref().is_some_and(|held| *held != present);
    let with_other_permit: Vec<&'a Pod> = pods.iter().copied().filter(holds_another).collect();
    let without_permit: Vec<&'a Pod> =
        pods.iter().copied().filter(|pod| pod.permit.is_none()).collect();

    if !with_other_permit.is_empty() {
        BootstrapPlan::Revoke(with_other_permit)
    } else if !without_permit.is_empty() {
        BootstrapPlan::Grant(permit, without_permit)
    } else {
        BootstrapPlan::Granted
    }
}

/// Whether a pod may lack the store's present credentials, which only the template mounts. No
/// rollout replaces a pod with a permit, so such a pod gets none, and loses it if its restore fails.
fn needs_new_pod_to_restore(observed: &Observed, pod: &Pod) -> bool {
    let is_restoring = pod.permit.is_some() && pod.wait_reason() != Some(WaitReason::RestoreFailed);
    !observed.inputs.is_current(pod) && !is_restoring
}

/// Waits, and first revokes all permits: they were granted before the spec or the content of the
/// backup store changed.
fn withhold_permits(inputs: &Inputs, wait: Progress) -> BootstrapPlan<'_> {
    let held: Vec<&Pod> = inputs.pods.iter().filter(|pod| pod.permit.is_some()).collect();
    match wait {
        _ if !held.is_empty() => BootstrapPlan::Revoke(held),
        Progress::Stalled(stall) => BootstrapPlan::Stalled(stall),
        wait => BootstrapPlan::Waits(wait.message().map(str::to_owned).into_iter().collect()),
    }
}

/// Returns how many members begin the cluster. The first member restores a backup alone, and the
/// others join later.
const fn initial_members(config: &Config, restore: Option<&RestoreRequest>) -> u32 {
    if restore.is_some() { 1 } else { config.replicas }
}

/// Whether this Etcd may have an own cluster that isn't recorded yet. Once a cluster is recorded,
/// further members join instead.
fn may_bootstrap(observed: &Observed) -> bool {
    let etcd = &observed.inputs.etcd;
    let has_own_cluster = etcd.spec.source().is_none() && !observed.inputs.is_joined();
    has_own_cluster
        && observed.cluster_record.is_none()
        && observed.target.pods > 0
        && !etcd.is_terminating
}

/// Whether a member has started, according to a report, the status, or the start counts in the
/// ConfigMap.
fn has_begun(observed: &Observed) -> bool {
    let is_reported = observed.inputs.reports().any(|report| clusters(report).next().is_some());
    is_reported
        || !observed.inputs.etcd.status.members.is_empty()
        || observed.target.starts.has_any()
}

/// Whether no member of this Etcd has ever started, and this pod's agent can't start one on its
/// empty volume before the controller grants a permit. A member that joins a source needs none.
fn is_unused(observed: &Observed, pod: &Pod) -> bool {
    let has_permit = |pod: &Pod| {
        pod.permit.is_some() || pod.report().is_some_and(|report| report.used_permit.is_some())
    };
    let has_attempt = observed.inputs.etcd.status.bootstrap_attempt.is_some()
        || observed.inputs.pods.iter().any(has_permit);
    may_bootstrap(observed) && !has_attempt && !has_begun(observed) && awaits_permit(pod)
}

/// Grants the permit of the running attempt to the members that have missed it.
fn grant_to_late_members<'a>(observed: &'a Observed, config: &Config) -> BootstrapPlan<'a> {
    let missed: Vec<&'a Pod> =
        observed.inputs.pods.iter().filter(|pod| has_missed(observed, pod)).collect();
    match permit_in_use(observed, config) {
        Some(permit) if !missed.is_empty() => BootstrapPlan::Grant(permit, missed),
        _ => BootstrapPlan::NotNeeded,
    }
}

/// Returns the permit by which members have started: the permit that a pod still holds, or the
/// permit that yields the reported cluster id. If all members that started are lost, the other
/// members start by the same permit.
fn permit_in_use(observed: &Observed, config: &Config) -> Option<BootstrapPermit> {
    let etcd = &observed.inputs.etcd;
    let token = BootstrapPermit::token(&etcd.uid, etcd.status.bootstrap_attempt?);
    let held =
        observed.inputs.pods.iter().filter_map(valid_permit).find(|permit| permit.token == token);
    let permit = if let Some(permit) = held {
        permit.clone()
    } else {
        // Only an empty cluster begins with several members. While one of them still reports that
        // cluster, the others start empty too, even if the cluster has uploaded backups since.
        let continues_empty_cluster = etcd.status.bootstrap_volumes.len() > 1
            && observed.inputs.reports().flat_map(clusters).next().is_some();
        let restore =
            if continues_empty_cluster { None } else { first_data::choose(observed).ok()? };
        let initial_cluster = config.initial_cluster_of(initial_members(config, restore.as_ref()));
        BootstrapPermit { token, initial_cluster, restore }
    };
    let mut reported = observed.inputs.reports().flat_map(clusters);
    let yields_reported_id = reported.all(|cluster| Some(cluster) == permit.cluster());
    yields_reported_id.then_some(permit)
}

/// Whether a member has no permit, and was never started on one of the volumes that the attempt is
/// for.
fn has_missed(observed: &Observed, pod: &Pod) -> bool {
    pod.permit.is_none() && is_idle_founder(observed, pod)
}

/// Whether an agent waits on one of the empty volumes that the attempt is for.
fn is_idle_founder(observed: &Observed, pod: &Pod) -> bool {
    !pod.is_terminating && has_attempt_volume(observed, pod) && pod.report().is_some_and(is_idle)
}

fn has_attempt_volume(observed: &Observed, pod: &Pod) -> bool {
    pod.claim.is_some() && pod.claim_uid() == attempt_volume(observed, pod)
}

/// Returns the UID of the PVC that the attempt expects in this pod. Another pod's PVC proves
/// nothing: this member may have started on its own volume before the volumes were swapped.
fn attempt_volume<'f>(observed: &'f Observed, pod: &Pod) -> Option<&'f String> {
    observed.inputs.etcd.status.bootstrap_volumes.get(usize::try_from(pod.ordinal).ok()?)
}

/// Whether an agent has an empty volume, and waits.
fn is_idle(report: &Report) -> bool {
    let has_no_id = report.role.is_none() && report.id.is_none();
    report.volume == Volume::Empty && has_no_id && !report.left && report.waiting.is_some()
}

/// Says which members aren't ready for a bootstrap. A member is ready if its volume is empty and
/// its agent waits for the permit: such an agent runs no etcd.
fn explain_unready_members(observed: &Observed) -> Vec<String> {
    observed.waits(|pod| {
        if !awaits_permit(pod) {
            Some(why_not_ready(pod))
        } else if pod.claim.is_none() {
            Some(format!("the PVC of {} is not seen yet", pod.name))
        } else if is_unused(observed, pod)
            && first_volumes::bound_claim_to_replace(observed, pod).is_some()
        {
            Some(format!("{} gets another volume", pod.name))
        } else {
            None
        }
    })
}

/// Explains why the members of a joined Etcd wait for a permit that it never grants: both their data
/// and the record of their cluster are gone. Without the record, no operation can restore a backup.
fn explain_lost_cluster(observed: &Observed) -> Option<Stall> {
    let etcd = &observed.inputs.etcd;
    let is_lost = observed.inputs.is_joined()
        && observed.cluster_record.is_none()
        && record_write(observed).is_none()
        && observed.target.pods > 0
        && etcd.status.other_voters.is_empty()
        && explain_unready_members(observed).is_empty();
    if !is_lost {
        return None;
    }

    let cause = "all members have empty volumes, and the record of their cluster is deleted";
    let edit =
        if etcd.spec.source().is_some() { Edit::RecreateWithoutSource } else { Edit::Recreate };
    let recreate = WayOut::edit(etcd, edit).saying(
        "Unless a retained PV has the data, delete the Etcd, and create it again without \
         spec.etcd.bootstrapWithExistingCluster. It then offers to restore its backup, if it has one",
    );
    Some(Stall::new(cause, recreate))
}

/// Explains why members with empty volumes form no cluster: PVCs with higher ordinals than the pods
/// exist, and may have the data of an earlier cluster.
fn explain_earlier_claims(observed: &Observed) -> Option<Stall> {
    let (last_ordinal, _) = earlier_claims(observed).last()?;
    let is_ready_to_bootstrap = may_bootstrap(observed)
        && !has_begun(observed)
        && explain_unready_members(observed).is_empty();
    if !is_ready_to_bootstrap {
        return None;
    }

    let etcd = &observed.inputs.etcd;
    let kept = KeptVolumes::from_claims(earlier_claims(observed).map(|(_, claim)| claim));
    let keep = WayOut::edit(etcd, Edit::Scale(last_ordinal + 1)).saying("To keep that data");
    let start_empty = WayOut::change(etcd, ObjectChange::SetClaimsAside(kept))
        .saying("To start empty instead, retain their volumes, and delete the PVCs");

    let cause = "further members' PVCs exist, and may have the data of an earlier Etcd";
    Some(Stall::new(cause, keep).or(start_empty))
}

/// Explains why a bootstrap can't reach a quorum any more: which PVCs were replaced meanwhile, and
/// what to do. A permit is valid for one volume only, since a member's votes are lost with the
/// volume.
pub(crate) fn incomplete_bootstrap(observed: &Observed) -> Option<Stall> {
    let etcd = &observed.inputs.etcd;
    let volumes = etcd.status.bootstrap_volumes.len();

    // Members beyond the recorded volumes join the cluster later.
    let founders = if volumes == 0 {
        usize::try_from(observed.target.pods).unwrap_or(usize::MAX)
    } else {
        volumes
    };

    let replaced =
        observed.inputs.pods.iter().filter(|pod| has_replaced_volume(observed, pod, founders));
    let missing: Vec<&str> = replaced.map(|pod| pod.name.as_str()).collect();
    let lacks_quorum = founders.saturating_sub(missing.len()) < quorum(founders);
    let is_under_way = may_bootstrap(observed) && has_begun(observed);
    if !is_under_way || !lacks_quorum || has_earlier_data(&observed.inputs) {
        return None;
    }

    let cause = format!(
        "the PVCs of {} were replaced while the cluster started, and it has no quorum without them",
        missing.join(", ")
    );
    let kept =
        KeptVolumes::from_claims(observed.inputs.pods.iter().filter_map(|pod| pod.claim.as_ref()));
    Some(Stall::new(cause, WayOut::edit(etcd, Edit::StartEmpty(kept))))
}

/// Whether one of the initial members waits on an empty volume that the attempt isn't for.
fn has_replaced_volume(observed: &Observed, pod: &Pod, initial_members: usize) -> bool {
    let is_initial = usize::try_from(pod.ordinal).is_ok_and(|ordinal| ordinal < initial_members);
    let has_other_volume = pod.claim.is_some() && pod.claim_uid() != attempt_volume(observed, pod);
    is_initial && has_other_volume && pod.report().is_some_and(is_idle)
}

/// Whether a volume may have data that no attempt of this Etcd has created. Such a cluster may have
/// served for years.
fn has_earlier_data(inputs: &Inputs) -> bool {
    let status = &inputs.etcd.status;
    let may_have_data =
        |pod: &&Pod| pod.report().is_none_or(|report| report.volume != Volume::Empty);
    let is_of_attempt =
        |pod: &Pod| pod.claim_uid().is_some_and(|uid| status.bootstrap_volumes.contains(uid));
    status.bootstrap_attempt.is_none()
        || !inputs.pods.iter().filter(may_have_data).all(is_of_attempt)
}

fn awaits_permit(pod: &Pod) -> bool {
    if pod.is_terminating {
        return false;
    }
    let Some(report) = pod.report() else { return false };

    let runs_nothing = report.role.is_none() && report.id.is_none() && report.cluster.is_none();
    let waits = matches!(
        pod.wait_reason(),
        // A backup is recovered before the permit is used.
        Some(WaitReason::AwaitingBootstrap | WaitReason::Restoring | WaitReason::RestoreFailed)
    );

    // The report that shows a permit as used also ends the wait, so an agent that waits for a
    // permit runs no etcd.
    report.volume == Volume::Empty && runs_nothing && waits && !report.left
}

fn why_not_ready(pod: &Pod) -> String {
    let has = match pod.report().map(|report| &report.volume) {
        Some(Volume::Data { .. }) => "has data already",
        Some(Volume::Unreadable(_)) => "has a volume that can't be read",
        _ => "is about to start",
    };
    pod.waits_for().unwrap_or_else(|| format!("{} {has}", pod.name))
}

fn valid_permit(pod: &Pod) -> Option<&BootstrapPermit> {
    match pod.permit.as_ref()? {
        HeldPermit::Valid(permit) => Some(permit),
        HeldPermit::Invalid => None,
    }
}

/// Whether a permit is spent: the pod has used the permit's token, or holds the token for another
/// cluster.
fn is_spent(pod: &Pod, permit: &BootstrapPermit) -> bool {
    let is_used =
        pod.report().is_some_and(|report| report.used_permit.as_ref() == Some(&permit.token));
    let differs =
        valid_permit(pod).is_some_and(|held| held.token == permit.token && held != permit);
    is_used || differs
}

/// Returns the latest attempt that a pod knows of.
fn last_attempt(pod: &Pod, uid: &str) -> Option<u32> {
    let held = valid_permit(pod).map(|permit| &permit.token);
    let used = pod.report().and_then(|report| report.used_permit.as_ref());
    let number = |token: &String| token.strip_prefix(uid)?.strip_prefix('/')?.parse().ok();
    held.into_iter().chain(used).filter_map(number).max()
}
