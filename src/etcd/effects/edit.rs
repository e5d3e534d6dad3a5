//! The two specs of an update, and the cluster that the update applies to.

use crate::etcd::desired::{Desired, normalize};
use crate::etcd::json::own::Own as _;
use crate::etcd::{Operator, OwnedSpec, Spec};

/// What is known of the cluster before a change.
#[derive(Clone, Debug, Default)]
pub(crate) struct ClusterFacts<'a> {
    /// Whether the cluster has members already, whose peer URLs and volumes are thus fixed.
    pub(crate) has_members: bool,
    /// The names of the source members that a complete join has recorded. Empty once all have left.
    pub(crate) sources: Vec<&'a str>,
    /// Whether the cluster has voters that don't belong to this Etcd.
    pub(crate) is_shared: bool,
    /// Who runs the cluster. For etcd-druid, restarts and ineffective changes aren't predicted.
    pub(crate) operator: Operator,
}

/// An edit of a spec: the old and the new version.
///
/// To save the cost of converting them, both versions omit each list, each map and each value of a
/// Kubernetes type (such as `affinity`) that the edit leaves unchanged.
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

        // `own` converts a spec to an `OwnedSpec`, and omits the collections that both specs share.
        let mut edit = Self { name, specs: [old.own(Some(new))?, new.own(Some(old))?] };
        for spec in &mut edit.specs {
            normalize(spec, operator);
        }

        // A change of `maxBackupsLimitBasedGC` only matters if the policy is `LimitBased` both
        // before and after the edit. Otherwise hide the change, by copying the old value.
        let stays_limit_based = edit.both(Desired::snapshot_limit).iter().all(Option::is_some);
        if !stays_limit_based {
            let [old, new] = &mut edit.specs;
            new.backup.max_backups_limit_based_gc = old.backup.max_backups_limit_based_gc;
        }
        Some(edit)
    }

    /// Applies `read` to both specs, and returns `[old, new]`.
    pub(super) fn both<'e, T>(&'e self, read: impl Fn(Desired<'e>) -> T) -> [T; 2] {
        self.specs.each_ref().map(|spec| read(Desired { name: self.name, spec }))
    }

    /// Like [`Self::both`], but returns `None` if the two results are equal.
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
