//! What a change does to the members' volumes.

use serde_json::Value;

use super::{Edit, Effect, Effects, quantity};

const CLASS: &str = "spec.storageClass";
const CAPACITY: &str = "spec.storageCapacity";
const REPLACE: &str = "spec.replaceVolumes";
const AUTOSCALING: &str = "spec.autoscaling.storage";

pub(super) fn find(edit: &Edit<'_>, effects: &mut Effects) {
    let shrinks = matches!(edit.change(CAPACITY, quantity), Some([Some(old), Some(new)]) if new < old);
    if edit.specs[1].replace_volumes.get() != Some(&true) {
        if shrinks {
            effects.add_ineffective(CAPACITY, "volumes can't shrink without spec.replaceVolumes");
        }
        return;
    }
    let class = edit.change(CLASS, |class| class.as_str().unwrap_or_default().to_owned());
    // Admission doesn't see the PVCs, which earlier specs and autoscaling have shaped.
    let (field, who) = match class {
        Some([_, new]) if !new.is_empty() => (CLASS, "every member on another storage class"),
        _ if shrinks => (CAPACITY, "every member"),
        _ if edit.switch(REPLACE).is_some() => {
            (REPLACE, "every member with a larger PVC, or one of another class,")
        }
        _ if edit.change(AUTOSCALING, Value::is_null) == Some([false, true]) => {
            (AUTOSCALING, "every member whose PVC has grown")
        }
        Some(_) => {
            return effects.add_ineffective(
                CLASS,
                "existing PVCs keep their class; to move them, write the default class's name",
            );
        }
        None => return,
    };
    effects.add(
        Effect::VolumesDeleted,
        field,
        format!("{who} moves to a new volume, and its old PVC is deleted ({field} changed)"),
    );
}
