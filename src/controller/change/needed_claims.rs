//! Decides which PVCs the peer Service lists as needed.

use crate::controller::kind::Kind;
use crate::controller::observe::membership::has_quorum;
use crate::controller::observe::{Observed, Pod};
use crate::controller::render::NeededClaims;

pub(super) fn shape(observed: &mut Observed) {
    let etcd = &observed.inputs.etcd;
    let has_foreign_set = observed.inputs.stateful_set().is_none()
        && observed.inputs.object(Kind::StatefulSet, &etcd.name).is_some();
    let pods = if has_foreign_set { 0 } else { observed.target.pods };
    let mut ordinals: Vec<u32> = (0..pods.max(etcd.pods_of_known_members())).collect();

    let has_deleted = observed.on_deleted_claims().next().is_some();
    if !has_deleted && has_quorum(observed) {
        for pod in observed.inputs.pods.iter().filter(|pod| is_unready_on_unlabelled_claim(pod)) {
            ordinals.retain(|ordinal| *ordinal != pod.ordinal);
        }
    }
    observed.target.needed_claims = NeededClaims { ordinals, has_deleted };
}

/// A person may delete such a PVC to repair its member. The list has no effect on a labelled PVC,
/// which stays listed so that a restart costs no write.
fn is_unready_on_unlabelled_claim(pod: &Pod) -> bool {
    !pod.proves_quorum() && pod.claim.as_ref().is_some_and(|claim| claim.is_unlabelled)
}
