//! What a change does to the members' volumes.

use super::edit::Edit;
use super::result::Effects;
use crate::base::text::phrase::phrase;
use crate::etcd::checks::Quantity;
use crate::etcd::desired::Desired;
use crate::etcd::json::declaration::Effect;
use crate::etcd::{DEFAULT_CAPACITY, druid};

const CLASS_FIELD: &str = "spec.storageClass";
const CAPACITY_FIELD: &str = "spec.storageCapacity";
const REPLACE_FIELD: &str = "spec.replaceVolumes";
const AUTOSCALING_FIELD: &str = "spec.autoscaling.storage";

/// Finds the edits that move members to new volumes and delete their PVCs, which needs
/// `spec.replaceVolumes`, and the edits of size or class that have no effect.
pub(super) fn find(edit: &Edit<'_>, effects: &mut Effects) {
    let may_replace = edit.new_spec().replace_volumes;
    let [written_old_size, new_size] = edit.both(Desired::capacity);

    // If the old spec has no size, the volumes have our default or etcd-druid's smaller one. Assume
    // ours if they may be replaced, so that no deletion goes unannounced. Otherwise assume
    // etcd-druid's, so that only a certain shrink is called ineffective.
    let assumed = if may_replace { DEFAULT_CAPACITY } else { druid::defaults::STORAGE_CAPACITY };
    let old_size = written_old_size.or_else(|| Quantity::read(assumed));
    let shrinks = old_size.zip(new_size).is_some_and(|(old, new)| new < old);
    if !may_replace {
        if shrinks {
            effects.add_ineffective(
                CAPACITY_FIELD,
                "volumes can't shrink without spec.replaceVolumes",
            );
        }
        return;
    }

    let [was_autoscaled, is_autoscaled] =
        edit.both(|desired| desired.spec.autoscaling.storage.is_some());
    // Without a size from the spec or from autoscaling, each volume keeps the size that it has.
    let has_size = new_size.is_some() || is_autoscaled;
    let [_, has_class] = edit.both(|desired| desired.storage_class().is_some());
    let enables_replacing = edit.changes(|desired| desired.spec.replace_volumes);

    // The first cause that applies is announced. Admission doesn't see the PVCs, which earlier
    // specs and autoscaling have shaped, so `who` can only describe the affected members.
    let (field, who) = match edit.change(Desired::storage_class) {
        Some([_, Some(_)]) => (CLASS_FIELD, "every member on another storage class"),
        _ if shrinks => (CAPACITY_FIELD, "every member"),
        _ if (has_size || has_class) && enables_replacing => {
            (REPLACE_FIELD, "every member with a larger PVC, or one of another class,")
        }
        _ if was_autoscaled && !is_autoscaled && has_size => {
            (AUTOSCALING_FIELD, "every member whose PVC has grown")
        }
        // `storageClass` was removed from the spec.
        Some([_, None]) => {
            return effects.add_ineffective(
                CLASS_FIELD,
                "existing PVCs keep their class; to move them, write the default class's name",
            );
        }
        None => return,
    };

    effects.add(
        Effect::VolumesDeleted,
        field,
        phrase!("{} moves to a new volume, and its old PVC is deleted ({} changed)", who, field),
    );
}
