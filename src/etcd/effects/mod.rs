//! What a change of an Etcd does to its cluster: who leaves, whether pods restart, what is deleted,
//! who is locked out, and what has no effect.
//!
//! Each field declares the possible effects of a change, and this module works out what an edit
//! does, from two `Desired`. Admission and `lint` announce the result. The controller takes from
//! here who leaves and which fields are ignored. `controller::tests::effects` checks the declared
//! and the announced effects against the controller's writes.

mod access;
mod backups;
mod edit;
mod ignored;
mod members;
mod pods;
mod result;
mod volumes;

use super::json::declaration::Effect;
use super::operator::Operator;

pub(crate) use edit::{ClusterFacts, Edit};
pub(crate) use ignored::{ignored_fields, why_ignored};
pub(crate) use members::leaving_sources;
pub(crate) use result::{BackupEffect, Effects};

/// Returns the effects of a change.
pub(crate) fn effects(edit: &Edit<'_>, cluster: &ClusterFacts<'_>) -> Effects {
    let mut effects = Effects::default();
    let [old_replicas, new_replicas] = edit.replicas();
    if cluster.has_members && 0 < new_replicas && new_replicas < old_replicas {
        effects.leaving_members = new_replicas..old_replicas;
    }

    let last_source_leaves = members::find_leaving_sources(edit, cluster, &mut effects);
    // The remaining effects apply to the cluster as it is once these source members have left.
    let cluster =
        &ClusterFacts { is_shared: cluster.is_shared && !last_source_leaves, ..cluster.clone() };
    if cluster.operator == Operator::Warden {
        if last_source_leaves {
            access::find_after_source_leaves(edit, &mut effects);
        }

        pods::find(edit, cluster, &mut effects);
        members::find_ineffective_urls(edit, &mut effects);
        access::find(edit, cluster, &mut effects);
        volumes::find(edit, &mut effects);

        if old_replicas == 0 && cluster.has_members {
            access::find_after_waking(edit, &mut effects);
        }
        pods::find_downgrade(edit, &mut effects);
    }

    backups::find(edit, cluster, &mut effects);

    // At 0 replicas no pod runs, and what etcd-druid restarts isn't known.
    if cluster.operator == Operator::Druid || old_replicas == 0 || new_replicas == 0 {
        effects.restart.clear();
        effects.resize.clear();
    }

    // Without members, a change harms nothing, and takes full effect. But a hibernated Etcd may
    // only seem to have none, as in a manifest without a status. It still has its volumes, backups
    // and clients, so the harmful consequences stay.
    if !cluster.has_members {
        let was_hibernated = old_replicas == 0;
        effects
            .consequences
            .retain(|consequence| was_hibernated && consequence.effect != Effect::Ineffective);
    }
    effects
}
