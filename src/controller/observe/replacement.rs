//! Volumes that are replaced: which claims don't fit the spec, and the spare member that keeps the number of voters meanwhile.

use serde_json::Value;

use super::Observed;
use super::claim::ClaimFacts;
use crate::controller::etcd::Etcd;
use crate::controller::render::{storage, storage_class};
use crate::etcd::Operation;
use crate::etcd::checks::Quantity;

/// The kind of operation.
pub(in crate::controller) const REPLACE_VOLUMES: &str = "replaceVolumes";
/// The StatefulSet gets the template for the new claims.
pub(in crate::controller) const RENEW: &str = "Renew";
/// A further member joins, or the next one to move is chosen.
pub(in crate::controller) const SPARE: &str = "Spare";
/// A member is removed from the cluster.
pub(in crate::controller) const REMOVE: &str = "Remove";
/// Its claim is deleted, and it joins on a new one.
pub(in crate::controller) const JOIN: &str = "Join";
/// The further member leaves, and its claim is deleted.
pub(in crate::controller) const RETIRE: &str = "Retire";

/// Returns the first such operation that hasn't ended.
pub(in crate::controller) fn of(etcd: &Etcd) -> Option<&Operation> {
    etcd.status.operations.iter().find(|operation| operation.kind == REPLACE_VOLUMES && operation.is_active())
}

/// Whether the cluster is to have one member more than the spec wants.
pub(super) fn has_spare(etcd: &Etcd) -> bool {
    let stage = of(etcd).and_then(|operation| operation.stage.as_deref());
    matches!(stage, Some(SPARE | REMOVE | JOIN)) && etcd.spec.replicas > 0 && !etcd.is_terminating
}

/// Returns the ordinal of the further member while it leaves.
pub(in crate::controller) fn spare_member(etcd: &Etcd) -> Option<u32> {
    etcd.ordinal(of(etcd).filter(|operation| operation.stage.as_deref() == Some(RETIRE))?.member.as_ref()?)
}

impl Observed<'_> {
    fn wanted_class(&self) -> Option<&str> {
        self.etcd.spec.storage_class.as_deref().filter(|class| !class.is_empty())
    }

    fn wanted_size(&self) -> Option<Quantity> {
        Quantity::read(&self.etcd.spec.storage_capacity.as_text())
    }

    /// Returns the claim of a pod if it is to be replaced. Without a class in the spec, every class fits.
    pub(in crate::controller) fn misfit(&self, pod: &str) -> Option<&ClaimFacts> {
        self.more.claims.get(pod).filter(|ClaimFacts { claim, class }| {
            let is_larger =
                claim.requested().zip(self.wanted_size()).is_some_and(|(size, wanted)| size > wanted);
            let is_elsewhere = self.wanted_class().is_some_and(|wanted| Some(wanted) != class.as_deref());
            self.etcd.spec.replace_volumes && (is_larger || is_elsewhere)
        })
    }

    /// Whether a StatefulSet would create claims of another class, or of a size for which `differs` holds.
    pub(in crate::controller) fn creates_misfits(
        &self,
        set: &Value,
        differs: fn(&Quantity, &Quantity) -> bool,
    ) -> bool {
        let sizes = storage(set).and_then(|size| Quantity::read(&size)).zip(self.wanted_size());
        storage_class(set) != self.wanted_class()
            || sizes.is_some_and(|(size, wanted)| differs(&size, &wanted))
    }

    /// Whether the spec asks for other volumes than the members have, or would get.
    pub(in crate::controller) fn wants_other_volumes(&self) -> bool {
        let mut staying = self.pods.iter().filter(|pod| !self.is_to_leave(pod));
        self.etcd.spec.replace_volumes
            && self.wanted > 0
            && (staying.any(|pod| self.misfit(&pod.name).is_some())
                || self.stateful_set().is_some_and(|set| self.creates_misfits(&set.object, Quantity::gt)))
    }
}
