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

pub(super) fn find(edit: &Edit<'_>, effects: &mut Effects) {
    let [old, new] = edit.both(Desired::capacity);
    // Volumes without a size in the spec have either default. Their deletion is announced if they
    // may be larger, and a futile change if they are.
    let assumed = if edit.new_spec().replace_volumes {
        DEFAULT_CAPACITY
    } else {
        druid::defaults::STORAGE_CAPACITY
    };
    let old = old.or_else(|| Quantity::read(assumed));
    let shrinks = old.zip(new).is_some_and(|(old, new)| new < old);
    if !edit.new_spec().replace_volumes {
        if shrinks {
            effects.add_ineffective(
                CAPACITY_FIELD,
                "volumes can't shrink without spec.replaceVolumes",
            );
        }
        return;
    }

    // Admission doesn't see the PVCs, which earlier specs and autoscaling have shaped.
    // Without a size in the spec or from autoscaling, each volume keeps its own.
    let [was_scaled, is_scaled] = edit.both(|desired| desired.spec.autoscaling.storage.is_some());
    let has_size = new.is_some() || is_scaled;
    let has_class = edit.both(Desired::storage_class)[1].is_some();
    let (field, who) = match edit.change(Desired::storage_class) {
        Some([_, Some(_)]) => (CLASS_FIELD, "every member on another storage class"),
        _ if shrinks => (CAPACITY_FIELD, "every member"),
        _ if (has_size || has_class) && edit.changes(|desired| desired.spec.replace_volumes) => {
            (REPLACE_FIELD, "every member with a larger PVC, or one of another class,")
        }
        _ if was_scaled && !is_scaled && has_size => {
            (AUTOSCALING_FIELD, "every member whose PVC has grown")
        }
        Some(_) => {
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
