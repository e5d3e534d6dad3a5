//! Which claims don't fit the class and the size that the spec wants.

use k8s_openapi::api::apps::v1::StatefulSet;

use super::claim::Claim;
use super::inputs::Inputs;
use super::observed::Observed;
use crate::controller::render::{storage, storage_class};
use crate::etcd::checks::Quantity;
use crate::etcd::{DEFAULT_CAPACITY, IntOrText, Text};

impl Inputs {
    /// Returns `spec.storageCapacity`. If that is unset, returns the request of the smallest bound
    /// PVC, or else the size in the StatefulSet's claim template, or else the default.
    pub(crate) fn written_capacity(&self) -> IntOrText<'static> {
        let kept = || {
            let bound = self.claims.values().filter(|claim| claim.capacity.is_some());
            let smallest = bound.min_by_key(|claim| claim.requested());

            // The claim template is needed without pods, since no PVC is observed then. It counts
            // only once there is a cluster: before, it may have a size that a person has just
            // removed from the spec.
            let set = self.typed_set().filter(|_| self.cluster_record().is_some());
            smallest.map(|claim| claim.requested.clone()).or_else(|| storage(set?))
        };
        self.etcd.spec.storage_capacity.clone().unwrap_or_else(|| {
            IntOrText::Text(Text(kept().map_or_else(|| DEFAULT_CAPACITY.into(), Into::into)))
        })
    }
}

impl Observed {
    pub(crate) fn wanted_class(&self) -> Option<&str> {
        self.inputs.etcd.desired().storage_class()
    }

    /// Returns the size that a new volume gets.
    pub(crate) fn wanted_size(&self) -> Option<Quantity> {
        Quantity::read(&self.target.storage_capacity.as_text())
    }

    /// Returns the size to which existing volumes are brought. Without a size from the spec or from
    /// autoscaling, each keeps its own.
    pub(crate) fn demanded_size(&self) -> Option<Quantity> {
        let scaled = self.inputs.etcd.status.autoscaling.as_ref();
        let is_scaled = scaled.is_some_and(|scaled| scaled.storage_capacity.is_some());
        self.wanted_size().filter(|_| is_scaled || self.inputs.etcd.spec.storage_capacity.is_some())
    }

    /// Returns the PVC of a pod if the PVC is to be replaced. Without a class in the spec, every
    /// class fits.
    pub(crate) fn claim_to_replace(&self, pod: &str) -> Option<&Claim> {
        if !self.inputs.etcd.spec.replace_volumes {
            return None;
        }

        let claim = self.inputs.claims.get(pod)?;
        let is_larger = self.demanded_size().is_some_and(|wanted| claim.requested() > Some(wanted));
        let has_other_class =
            self.wanted_class().is_some_and(|wanted| Some(wanted) != claim.class.as_deref());
        (is_larger || has_other_class).then_some(claim)
    }

    /// Whether a StatefulSet would create claims of another class than the wanted one, or of a size
    /// for which `differs(size, wanted size)` holds.
    pub(crate) fn creates_other_claims(
        &self,
        set: &StatefulSet,
        differs: fn(&Quantity, &Quantity) -> bool,
    ) -> bool {
        if storage_class(set) != self.wanted_class() {
            return true;
        }
        let Some(size) = storage(set).and_then(|size| Quantity::read(&size)) else { return false };
        self.wanted_size().is_some_and(|wanted| differs(&size, &wanted))
    }

    /// Whether the spec asks for other volumes than the members have, or would get.
    pub(crate) fn wants_other_volumes(&self) -> bool {
        if !self.inputs.etcd.spec.replace_volumes || self.target.members == 0 {
            return false;
        }

        // Only a size that is too large needs a new volume, since a volume can grow. Without a
        // demanded size, any size fits.
        let is_larger =
            if self.demanded_size().is_some() { Quantity::gt } else { |_: &_, _: &_| false };
        let mut staying = self.inputs.pods.iter().filter(|pod| !self.is_to_leave(pod));
        staying.any(|pod| self.claim_to_replace(&pod.name).is_some())
            || self.inputs.typed_set().is_some_and(|set| self.creates_other_claims(set, is_larger))
    }
}
