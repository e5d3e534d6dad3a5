//! Predicts whether an edit of the spec restarts pods, resizes them in place, or downgrades etcd.

use serde_json::{Value, json};

use super::edit::{ClusterFacts, Edit};
use super::members::SERVER_PORT;
use super::result::Effects;
use crate::base::text::phrase::{phrase, plain};
use crate::etcd::desired::{Container, Desired, Sizes, keep_sizes};
use crate::etcd::json::declaration::Effect;
use crate::etcd::json::path::Path;
use crate::etcd::json::schema::Schema as _;
use crate::etcd::{Minor, OwnedSpec};

/// Finds the fields for which pods restart, and the fields for which pods are resized.
pub(super) fn find(edit: &Edit<'_>, cluster: &ClusterFacts<'_>, effects: &mut Effects) {
    // If backups are switched on or off, `backups::find` adds the restart.
    let keeps_backups =
        edit.both(|desired| desired.store(cluster.operator)).iter().all(Option::is_some);
    let mut changed = Vec::new();
    OwnedSpec::find_changes(edit.specs.each_ref(), &Path::Field(&Path::Root, "spec"), &mut changed);
    for field in changed {
        // The field's declared effects tell which container gets it.
        let container = if field.effects.contains(&Effect::Restart) {
            Container::Etcd
        } else if field.effects.contains(&Effect::RestartWithBackups) && keeps_backups {
            Container::Backup
        } else {
            continue;
        };

        // Only a container's `resources` declare `Resize`. Pods are resized in place if just CPU or
        // memory changes, and the init container, whose resources follow etcd's, stays the same.
        let needs_restart = !field.effects.contains(&Effect::Resize)
            || edit.changes(|desired| container_sizes(desired, container, Sizes::Fixed))
            || (container == Container::Etcd && edit.changes(Desired::init_sizing));
        if needs_restart {
            effects.add_restart(&field.path);
        } else if edit.changes(|desired| container_sizes(desired, container, Sizes::Resizable)) {
            effects.resize.push(field.path);
        }
    }

    find_autoscaling(edit, effects);

    // Existing members keep their peer port, so pods restart for it only in a cluster without any.
    if !cluster.has_members && edit.changes(Desired::peer_port) {
        effects.add_restart(SERVER_PORT);
    }
}

/// Returns a container's requests and limits of CPU and memory (`Resizable`), or all the others.
fn container_sizes(desired: Desired<'_>, container: Container, sizes: Sizes) -> Value {
    let mut resources = json!(desired.resources(container));
    keep_sizes(&mut resources, sizes);
    resources
}

/// Finds the changed bounds of autoscaling, unless the cluster is hibernated before or after.
fn find_autoscaling(edit: &Edit<'_>, effects: &mut Effects) {
    let bounds = [
        ("spec.autoscaling.compute", edit.changes(|desired| &desired.spec.autoscaling.compute)),
        (
            "spec.autoscaling.storage.maxQuota",
            edit.changes(|desired| desired.spec.autoscaling.storage.as_ref()?.max_quota.as_ref()),
        ),
    ];
    for (field, is_changed) in bounds {
        if is_changed && !edit.replicas().contains(&0) {
            let sentence =
                phrase!("the members may be resized or restart one at a time ({} changed)", field);
            effects.add(Effect::Autoscaling, field, sentence);
        }
    }
}

/// Finds a downgrade of etcd that `allowDowngrade` permits. A minor is `None` if the spec has no
/// image, or its tag shows no version. The edit may then be a downgrade.
pub(super) fn find_downgrade(edit: &Edit<'_>, effects: &mut Effects) {
    const BACKUPS_WARNING: &str = "this Etcd can't restore the backups from before";

    let sentence = match edit.change(|desired| Minor::of_image(desired.spec.etcd.image.as_deref()?))
    {
        Some([Some(old), Some(new)]) if new < old && edit.new_spec().etcd.allow_downgrade => {
            phrase!("etcd is downgraded from {} to {}: {}", plain(old), plain(new), BACKUPS_WARNING)
        }
        Some([None, _] | [_, None]) if edit.new_spec().etcd.allow_downgrade => {
            phrase!("etcd is downgraded if the new image has an earlier minor: {}", BACKUPS_WARNING)
        }
        _ => return,
    };
    effects.add(Effect::Downgrade, "spec.etcd.image", sentence);
}
