//! Orders the writes. Each object follows its dependencies, or a controller would delete the
//! object.
//!
//! The exception is a namespace, which comes last unless the namespace owns an object. Until the
//! namespace exists, no controller can take the name of an object that is still to come, such
//! as the `ServiceAccount` `default` or a Deployment's `ReplicaSet`.
//!
//! A Deployment or StatefulSet follows its `ReplicaSets`, `ControllerRevisions` and PVCs, so that
//! it adopts them and resumes a rollout. A Service is written together with its `IPAddress`.

use std::collections::{HashMap, HashSet};

use super::{Role, UndoStep, UndoSteps};
use crate::backup::keys::names::{ADDRESSES, CLAIMS, NAMESPACES, VOLUMES};

/// Maximum length of a chain of dependencies. A limit is needed, since owners may form a cycle.
const DEPTH_MAX: usize = 16;

pub(super) fn sorted(steps: UndoSteps<'_>) -> Vec<UndoStep<'_>> {
    let needs = || {
        steps.values().flat_map(|step| step.needs.iter().map(move |need| (step.change.key, need)))
    };
    let owners: HashSet<&[u8]> = needs()
        .filter(|(_, need)| matches!(need.role, Role::Owner(_)))
        .map(|(_, need)| &*need.key)
        .collect();

    let mut ranks: HashMap<&[u8], usize> =
        steps.iter().filter_map(|(key, step)| Some((*key, initial_rank(step, &owners)?))).collect();
    // Each pass raises a key's rank above the ranks of the keys that must precede it. A PVC needs
    // its PV, but that PV follows the PVC, so this need doesn't count.
    for _ in 0..DEPTH_MAX {
        for (key, need) in needs().filter(|(_, need)| need.role != Role::Volume) {
            let (earlier, later) = if matches!(need.role, Role::Adopter(_)) {
                (key, &*need.key)
            } else {
                (&*need.key, key)
            };
            let after = ranks.get(earlier).map_or(0, |rank| rank + 1);
            if let Some(rank) = ranks.get_mut(later) {
                *rank = after.max(*rank);
            }
        }
    }

    // An address comes just before its Service, and a PV without owners just after its PVC, because
    // a controller would act on either object alone. Each maps to the key that it is sorted with,
    // and to its side of that key: -1 for before, 1 for after.
    let mut neighbours: HashMap<Vec<u8>, (&[u8], i8)> = HashMap::new();
    for (key, need) in needs() {
        let needed = steps.get(&*need.key).and_then(UndoStep::object);
        let side = match need.role {
            Role::Address => -1,
            Role::Volume if needed.is_some_and(|volume| volume.owners.is_empty()) => 1,
            _ => continue,
        };
        neighbours.insert(need.key.clone(), (key, side));
    }

    let mut steps: Vec<UndoStep<'_>> = steps.into_values().collect();
    steps.sort_by_cached_key(|step| {
        let (key, side) = neighbours.get(step.change.key).copied().unwrap_or((step.change.key, 0));
        (ranks.get(key).copied().unwrap_or(usize::MAX), key, side)
    });
    steps
}

/// Returns the rank of a write before its dependencies count. A lower rank is written earlier, and
/// `None` means last.
fn initial_rank(step: &UndoStep<'_>, owners: &HashSet<&[u8]>) -> Option<usize> {
    match step.object().map_or("", |object| &object.resource) {
        NAMESPACES if !owners.contains(step.change.key) => None,
        // A token's Secret needs its account, but doesn't show that if it is encrypted.
        "serviceaccounts" => Some(0),
        // Workloads and operators would create empty objects in their place.
        CLAIMS | ADDRESSES | "secrets" | "configmaps" => Some(1),
        VOLUMES => Some(2),
        _ => Some(3),
    }
}
