//! `replaceVolumes`: the members move to volumes of the spec's class and size, one at a time. A spare member joins first, so the
//! cluster never has fewer voters than before, and a class that provides no volume harms nobody. `observe::replacement` has
//! the stages.

use jiff::SignedDuration;
use serde::Deserialize;

use super::kind::{Fault, Kind, NOT_READY, Next, Stage, why_no_voter};
use super::replace_member::{ReplaceMember, is_removed};
use crate::controller::etcd::Etcd;
use crate::controller::observe::replacement::{JOIN, REMOVE, RENEW, REPLACE_VOLUMES, RETIRE, SPARE};
use crate::controller::observe::{CORRUPT, NOSPACE, Observed, Pod};
use crate::controller::plan::objects::renewed_set;
use crate::controller::plan::step::VolumeWrite;
use crate::etcd::Operation;
use crate::etcd::checks::Quantity;
use crate::member::{MemberId, Role};

pub(super) const NAME: &str = REPLACE_VOLUMES;

/// How long a storage class may take to provide the spare member's volume.
const PROVIDED_WITHIN: SignedDuration = SignedDuration::from_mins(10);
/// Seconds in which a member that was removed has to be back. The spare one stays meanwhile.
const BACK_WITHIN: u64 = 24 * 3600;

#[derive(Debug, Deserialize)]
pub(super) struct ReplaceVolumes {}

impl Kind for ReplaceVolumes {
    fn describe(&self) -> String {
        "a spare member joins, each member moves to a new volume and its former claim is deleted, and the spare one leaves".to_owned()
    }

    fn admit(&self, etcd: &Etcd) -> Result<(), Fault> {
        let message = "spec.replaceVolumes isn't set, which allows the deletion of claims";
        etcd.spec.replace_volumes.then_some(()).ok_or_else(|| Fault::new(NOT_READY, message.to_owned()))
    }

    fn committed(&self, operation: &Operation) -> Option<String> {
        let is_moving = matches!(operation.stage.as_deref(), Some(REMOVE | JOIN));
        is_moving.then(|| "a member is being moved, and has to join again".to_owned())
    }

    fn next<'a>(&self, observed: &Observed<'a>, operation: &Operation, earlier: &[Operation]) -> Next<'a> {
        if let Some(first) = earlier.iter().find(|other| other.is_active() && other.kind == NAME) {
            return Next::Waits(format!("{} is carried out first", first.title()));
        }
        let name =
            [SPARE, REMOVE, JOIN, RETIRE].into_iter().find(|name| operation.stage.as_deref() == Some(name));
        let stay = |message| Stage::new(name.unwrap_or(RENEW), operation.member.clone(), message);
        match name {
            Some(RETIRE) => retire(observed, operation),
            None if let Some(wait) = why_not_yet(observed) => Next::Waits(wait),
            _ if let Some(next) = renew(observed, stay).or_else(|| delete_unused(observed, stay)) => next,
            None if !observed.wants_other_volumes() => {
                Next::Succeeded("all volumes are as the spec wants them".to_owned())
            }
            Some(SPARE) => choose(observed),
            Some(stage) if let Some(next) = move_member(observed, operation, stage) => next,
            _ => Next::Enter(Stage::new(SPARE, None, "the next member is chosen".to_owned()), None),
        }
    }
}

fn why_not_yet(observed: &Observed<'_>) -> Option<String> {
    if observed.record.is_none()
        || observed.succession.is_some()
        || observed.join.is_some() && !observed.is_joined()
    {
        return Some("the cluster isn't complete yet".to_owned());
    }
    observed.retained_image.as_ref().map(|retained| retained.why.clone())
}

/// Gives the StatefulSet the template for the new claims, which Kubernetes doesn't let change.
fn renew<'a>(observed: &Observed<'a>, stay: impl Fn(String) -> Stage) -> Option<Next<'a>> {
    let Some(set) = observed.stateful_set().filter(|set| !set.is_terminating) else {
        return Some(Next::Waits("the StatefulSet is being renewed".to_owned()));
    };
    observed.creates_misfits(&set.object, Quantity::ne).then(|| match renewed_set(observed) {
        Ok(object) => {
            let write = VolumeWrite::RenewStatefulSet { uid: set.uid.clone(), object };
            Next::Write(stay("the StatefulSet is renewed, without a restart".to_owned()), write)
        }
        Err(problem) => Next::Waits(problem.message),
    })
}

/// Deletes a claim that has never got a volume, and doesn't fit any more.
fn delete_unused<'a>(observed: &Observed<'a>, stay: impl Fn(String) -> Stage) -> Option<Next<'a>> {
    observed.pods.iter().filter(|pod| !pod.is_running).find_map(|pod| {
        let claim = &observed.misfit(&pod.name).filter(|misfit| misfit.claim.capacity.is_none())?.claim;
        let write = VolumeWrite::DeleteClaim { claim: claim.into(), pod: Some(pod.into()) };
        Some(Next::Write(
            stay(format!("the claim {} has no volume, and is created again", claim.name)),
            write,
        ))
    })
}

/// Waits for the spare member, and then proposes to remove the next one: the spare one first, the leader last.
fn choose<'a>(observed: &Observed<'a>) -> Next<'a> {
    let last = observed.wanted.saturating_sub(1);
    let (spare, pod) = (observed.etcd.member(last), observed.pod(last));
    let Some(ready) = pod.filter(|pod| pod.proves_quorum()) else {
        let why = why_no_voter(observed, &spare);
        let unbound = pod.and_then(|pod| {
            Some((pod.claim.as_ref().filter(|claim| claim.capacity.is_none())?, pod.created?))
        });
        let Some((claim, since)) = unbound else {
            return Next::Enter(
                Stage::new(SPARE, Some(spare), format!("the spare member joins: {why}")),
                None,
            );
        };
        let why = format!(
            "the spare member has no volume, and no other is moved: {why}; see kubectl describe pvc {} -n {}",
            claim.name, observed.etcd.namespace
        );
        if observed.now.duration_since(since) >= PROVIDED_WITHIN {
            return Next::Failed(Fault::new("ERR_NO_VOLUME", why));
        }
        return Next::Enter(Stage::new(SPARE, Some(spare), why), None);
    };
    let misfits =
        observed.pods.iter().filter(|pod| !observed.is_to_leave(pod) && observed.misfit(&pod.name).is_some());
    let Some(pod) =
        misfits.max_by_key(|pod| (pod.ordinal == last, pod.role() != Some(Role::Leader), pod.ordinal))
    else {
        if let Some(ordinal) =
            (0..last).find(|ordinal| observed.pod(*ordinal).is_none_or(|pod| pod.claim.is_none()))
        {
            return Next::Waits(why_no_voter(observed, &observed.etcd.member(ordinal)));
        }
        let stage = Stage::new(RETIRE, Some(spare), "the spare member leaves".to_owned());
        return Next::Enter(Stage { deletes: ready.claim_uid().cloned(), ..stage }, None);
    };
    if let Some(alarm) = [CORRUPT, NOSPACE].into_iter().find(|alarm| observed.has_alarm(alarm)) {
        return Next::Waits(format!(
            "no member could join again while {alarm} is raised: see the condition Writable"
        ));
    }
    match observed.member_id(pod.ordinal) {
        Some(id) => remove(observed, pod.ordinal, id, pod.claim_uid().cloned()),
        None => Next::Waits(why_no_voter(observed, &observed.etcd.member(pod.ordinal))),
    }
}

fn remove<'a>(observed: &Observed<'a>, ordinal: u32, id: MemberId, deletes: Option<String>) -> Next<'a> {
    match ReplaceMember::with_new_volume(observed.etcd.member(ordinal)).remove(observed, ordinal, id) {
        Next::Propose(stage, proposal) => Next::Propose(Stage { name: REMOVE, deletes, ..stage }, proposal),
        next => next,
    }
}

/// Goes on with the member that is being moved. Returns `None` once it is back, or isn't wanted any more.
fn move_member<'a>(observed: &Observed<'a>, operation: &Operation, stage: &str) -> Option<Next<'a>> {
    let (member, former) = (operation.member.as_ref()?, operation.member_id.as_ref()?.parse().ok()?);
    let ordinal = observed.etcd.ordinal(member).filter(|ordinal| *ordinal < observed.wanted)?;
    let joins = |message| Stage::new(JOIN, Some(member.clone()), message).within(BACK_WITHIN);
    if stage == REMOVE {
        return Some(if is_removed(observed, ordinal, former) {
            Next::Enter(joins(format!("{member} is out of the cluster")), None)
        } else {
            remove(observed, ordinal, former, None)
        });
    }
    let pod = observed.pod(ordinal);
    let is_another = |pod: &Pod| pod.report().and_then(|report| report.id).is_some_and(|id| id != former);
    // Only this claim is known to hold nothing that the cluster needs.
    let is_former = |pod: &&Pod| pod.claim_uid() == operation.claim_uid.as_ref() && !is_another(pod);
    if let Some((pod, claim)) = pod.filter(is_former).and_then(|pod| Some((pod, pod.claim.as_ref()?))) {
        let write = VolumeWrite::DeleteClaim { claim: claim.into(), pod: Some(pod.into()) };
        return Some(Next::Write(
            joins(format!("{member} is out of the cluster, and its claim is deleted")),
            write,
        ));
    }
    let is_back = pod.is_some_and(|pod| is_another(pod) && pod.proves_quorum());
    (!is_back).then(|| {
        Next::Enter(joins(format!("{member} joins again: {}", why_no_voter(observed, member))), None)
    })
}

fn retire<'a>(observed: &Observed<'a>, operation: &Operation) -> Next<'a> {
    let done = || Next::Succeeded("all members have moved to new volumes".to_owned());
    let ordinal = operation.member.as_ref().and_then(|member| observed.etcd.ordinal(member));
    let Some(ordinal) = ordinal.filter(|ordinal| *ordinal >= observed.wanted) else { return done() };
    if ordinal < observed.etcd.spec.replicas || observed.pod(ordinal).is_some() {
        return Next::Waits("the spare member leaves: see the condition ScaleOperationComplete".to_owned());
    }
    let left = observed.more.claims.get(&format!("{}-{ordinal}", observed.etcd.name)).map(|left| &left.claim);
    left.filter(|claim| Some(&claim.uid) == operation.claim_uid.as_ref()).map_or_else(done, |claim| {
        let stage =
            Stage::new(RETIRE, operation.member.clone(), "the spare member's claim is deleted".to_owned());
        Next::Write(stage, VolumeWrite::DeleteClaim { claim: claim.into(), pod: None })
    })
}
