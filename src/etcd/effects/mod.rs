//! What a change of an Etcd does to its cluster: who leaves, whether pods restart, what is deleted,
//! who is locked out, and what has no effect.
//!
//! Each field declares the possible effects of a change, and this module works out what an edit
//! does, from two `Desired`. Admission and `lint` announce the result. The controller takes from
//! here who leaves and which fields are ignored. `controller::tests::effects` holds declarations
//! and announcements against the controller's writes.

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
    let [before, after] = edit.replicas();
    if cluster.has_members && 0 < after && after < before {
        effects.leaving_members = after..before;
    }

    let ends_sharing = members::find_leaving_sources(edit, cluster, &mut effects);
    let cluster =
        &ClusterFacts { is_shared: cluster.is_shared && !ends_sharing, ..cluster.clone() };
    if cluster.operator == Operator::Warden {
        if ends_sharing {
            access::find_after_sources(edit, &mut effects);
        }

        pods::find(edit, cluster, &mut effects);
        members::find_registered(edit, &mut effects);
        access::find(edit, cluster, &mut effects);
        volumes::find(edit, &mut effects);

        if before == 0 && cluster.has_members {
            access::find_after_waking(edit, &mut effects);
        }
        pods::find_downgrade(edit, &mut effects);
    }

    backups::find(edit, cluster, &mut effects);
    if cluster.operator == Operator::Druid || before == 0 || after == 0 {
        effects.restart.clear();
        effects.resize.clear();
    }

    // A hibernated Etcd in Git shows no members, and still has its volumes, backups and clients.
    if !cluster.has_members {
        effects
            .consequences
            .retain(|consequence| before == 0 && consequence.effect != Effect::Ineffective);
    }
    effects
}
