//! The two specs of an update, and the cluster that the update applies to.

use crate::etcd::desired::{Desired, normalize};
use crate::etcd::json::own::Own as _;
use crate::etcd::{Operator, OwnedSpec, Spec};

/// What is known of the cluster before a change.
#[derive(Clone, Debug, Default)]
pub(crate) struct ClusterFacts<'a> {
    /// Whether members are registered, with their peer URLs and volumes.
    pub(crate) has_members: bool,
    /// The members that a complete join has recorded, unless all have left.
    pub(crate) sources: Vec<&'a str>,
    /// Whether the cluster has voters that don't belong to this Etcd.
    pub(crate) is_shared: bool,
    /// What etcd-druid restarts or ignores isn't known.
    pub(crate) operator: Operator,
}

/// An edit of a spec. A list, a map or a value of Kubernetes' own types that the edit doesn't touch
/// is absent on both sides.
pub(crate) struct Edit<'a> {
    name: &'a str,
    /// The old and the new spec, normalized.
    pub(super) specs: [OwnedSpec; 2],
}

impl<'a> Edit<'a> {
    /// Compares two specs of an Etcd. Returns `None` for equal specs.
    pub(crate) fn between(
        name: &'a str,
        old: &Spec<'a>,
        new: &Spec<'a>,
        operator: Operator,
    ) -> Option<Self> {
        if old == new {
            return None;
        }

        let mut edit = Self { name, specs: [old.own(Some(new))?, new.own(Some(old))?] };
        for spec in &mut edit.specs {
            normalize(spec, operator);
        }

        // The limit only matters if the policy is `LimitBased` both before and after the edit.
        if edit.both(Desired::snapshot_limit).contains(&None) {
            let [old, new] = &mut edit.specs;
            new.backup.max_backups_limit_based_gc = old.backup.max_backups_limit_based_gc;
        }
        Some(edit)
    }

    /// Returns what `read` makes of the old and the new spec.
    pub(super) fn both<'e, T>(&'e self, read: impl Fn(Desired<'e>) -> T) -> [T; 2] {
        self.specs.each_ref().map(|spec| read(Desired { name: self.name, spec }))
    }

    /// Returns what `read` makes of the old and the new spec, if the two results differ.
    pub(super) fn change<'e, T: PartialEq>(
        &'e self,
        read: impl Fn(Desired<'e>) -> T,
    ) -> Option<[T; 2]> {
        Some(self.both(read)).filter(|[old, new]| old != new)
    }

    pub(super) fn changes<'e, T: PartialEq>(&'e self, read: impl Fn(Desired<'e>) -> T) -> bool {
        self.change(read).is_some()
    }

    pub(super) const fn new_spec(&self) -> &OwnedSpec {
        &self.specs[1]
    }

    pub(super) fn replicas(&self) -> [u64; 2] {
        self.both(|desired| desired.spec.replicas.into())
    }
}
