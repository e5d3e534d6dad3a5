//! Corrects the volumes of an Etcd that has no cluster yet. A wrong class or size provides no
//! volume, and Kubernetes lets neither the PVC template nor an unbound PVC change. So the
//! StatefulSet is created again, and then each PVC that was never bound.
//!
//! Bound PVCs may take the room that another member's PVC needs, as in a `ResourceQuota`. So while
//! a member lacks a volume, bound PVCs that are too large or of another class are created again
//! too, if they provably never had data. Other bound PVCs stay. Once the cluster is complete, they
//! grow, or `replaceVolumes` replaces them.
//!
//! An unbound PVC that a person has created isn't deleted: the status shows the command for that.
//! The same holds for a PVC of an earlier Etcd, unless `replaceVolumes` is set.

use super::objects::renewed_set;
use crate::controller::observe::{Claim, Inputs, LiveObject, Observed, Pod};
use crate::controller::plan::{Plan, Progress, Write};
use crate::controller::typed::MetadataExt as _;
use crate::controller::way_out::{ObjectChange, Stall, WayOut};

/// A pod with a PVC which the spec wouldn't create.
struct Misfit<'a> {
    pod: &'a Pod,
    claim: &'a Claim,
}

/// Returns `None` if nothing is to be corrected. No etcd has run in the `unused` pods, or can
/// start there meanwhile.
pub(super) fn next(observed: &Observed, unused: &[&Pod], plan: &mut Plan) -> Option<Progress> {
    let inputs = &observed.inputs;
    if observed.cluster_record.is_some() || inputs.is_joined() || inputs.succession().is_some() {
        return None;
    }
    let set = inputs.stateful_set().filter(|set| !set.is_terminating)?;

    let has_outdated_claim_template = set
        .as_set()
        .is_some_and(|set| observed.creates_other_claims(set, |size, wanted| size != wanted));
    if has_outdated_claim_template {
        return lacks_volume(observed).then(|| renew_stateful_set(observed, set, plan));
    }

    let misfits = inputs.pods.iter().filter_map(|pod| {
        let claim = unbound_claim(pod).filter(|claim| !fits(observed, set, claim))?;
        Some(Misfit { pod, claim })
    });
    let (mut to_delete, protected): (Vec<_>, Vec<_>) =
        misfits.partition(|misfit| may_delete(observed, misfit.claim));
    to_delete.extend(unused.iter().filter_map(|pod| {
        let claim = bound_claim_to_replace(observed, pod)?;
        Some(Misfit { pod, claim })
    }));
    if to_delete.is_empty() {
        return explain_misfits(inputs, &protected).map(Progress::Stalled);
    }

    // The deletion fails if the PVC has been bound since it was read.
    plan.write(to_delete.iter().map(|misfit| Write::DeleteClaim {
        claim: misfit.claim.into(),
        pod: Some(misfit.pod.into()),
        by_force: false,
    }));
    Some(Progress::Working("the PVCs without data are created again".to_owned()))
}

/// Whether a member waits for a volume. If a PVC is rejected, as by a quota, its pod is missing.
fn lacks_volume(observed: &Observed) -> bool {
    (0..observed.target.pods).any(|ordinal| match observed.inputs.pod(ordinal) {
        Some(pod) => unbound_claim(pod).is_some(),
        None => !observed.inputs.bound_claims.contains_key(&ordinal),
    })
}

fn renew_stateful_set(observed: &Observed, set: &LiveObject, plan: &mut Plan) -> Progress {
    match renewed_set(observed) {
        Ok(successor) => {
            plan.write([Write::OrphanPods { uid: set.uid.clone(), successor }]);
            Progress::Working("the StatefulSet gets the spec's storage class and size".to_owned())
        }
        Err(wait) => wait,
    }
}

/// Returns a pod's PVC if it has never had a volume, and names no source of data.
fn unbound_claim(pod: &Pod) -> Option<&Claim> {
    let claim = pod.claim.as_ref()?;
    (!pod.is_running && !claim.is_deleted && !claim.may_have_data()).then_some(claim)
}

/// Returns an unused pod's bound PVC if it is to be created again. A PVC that is terminating
/// already is returned even if all members have volumes by now, since its pod has yet to be
/// deleted.
pub(super) fn bound_claim_to_replace<'p>(observed: &Observed, pod: &'p Pod) -> Option<&'p Claim> {
    let claim = pod.claim.as_ref()?;
    let is_larger = observed.demanded_size().is_some_and(|size| claim.requested() > Some(size));
    let has_other_class =
        observed.wanted_class().is_some_and(|class| claim.class.as_deref() != Some(class));
    let is_due = (is_larger || has_other_class) && (claim.is_deleted || lacks_volume(observed));

    (is_due && claim.began_empty && is_own(observed, claim)).then_some(claim)
}

/// Whether a PVC is like those of a StatefulSet that has the spec's class and size.
fn fits(observed: &Observed, set: &LiveObject, claim: &Claim) -> bool {
    let has_class = match observed.wanted_class() {
        Some(wanted) => claim.class.as_deref() == Some(wanted),
        // The spec wants the default class, which only the API server knows. A PVC that is no older
        // than the StatefulSet came from its template, and so has that class.
        None => claim.class.is_none() || claim.created >= set.metadata().created(),
    };
    has_class && claim.requested() == observed.wanted_size()
}

/// Whether a PVC is of this Etcd's own making, or the spec allows its deletion. A person or a
/// backup tool may have prepared any other PVC on purpose.
fn may_delete(observed: &Observed, claim: &Claim) -> bool {
    is_own(observed, claim) || (!claim.is_unlabelled && observed.inputs.etcd.spec.replace_volumes)
}

/// Whether this Etcd's StatefulSet has created a PVC: it has the controller's label, and is no
/// older than the Etcd.
fn is_own(observed: &Observed, claim: &Claim) -> bool {
    let created = observed.inputs.etcd.created;
    !claim.is_unlabelled && created.is_some() && claim.created >= created
}

/// Gives the command for the PVCs that the controller leaves alone, once their pods can't start.
fn explain_misfits(inputs: &Inputs, misfits: &[Misfit<'_>]) -> Option<Stall> {
    let stuck: Vec<&Misfit<'_>> =
        misfits.iter().filter(|misfit| misfit.pod.trouble.is_some()).collect();
    let claim = stuck.first()?.claim;

    let cause = format!(
        "the PVC {} has no volume, and wasn't created from this spec: it requests {}",
        claim.name,
        claim.describe_request()
    );
    let ordinals = stuck.iter().map(|misfit| misfit.pod.ordinal).collect();
    let delete = WayOut::change(&inputs.etcd, ObjectChange::DeleteUnboundClaims(ordinals));
    Some(Stall::new(cause, delete))
}
