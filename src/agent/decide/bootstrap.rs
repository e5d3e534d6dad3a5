//! Rows of the decision table for the first start of a new cluster, and for a start that left no
//! WAL. Each row returns `None` if it doesn't match.
//!
//! A new cluster needs the controller's *permit*, whose token determines the ids of the cluster and
//! its members. The *record* is the agent's file on the volume, and an *entry* is an item of etcd's
//! member list. `view.formed` is the cluster that the controller has recorded for this Etcd.

use super::common::wait;
use super::facts::{Data, Facts, Live, Member};
use super::record::{MembershipState, Record, RecordState};
use super::{Step, entry};
use crate::base::member::{BootstrapPermit, Owner, WaitReason};

/// Handles a volume whose record shows an attempt that left no WAL, so that etcd has acknowledged
/// nothing.
///
/// - Another pod's attempt: removes the entry which that pod added, and then deletes the record.
/// - This pod's bootstrap: repeats it while the permit is valid, and otherwise deletes the record.
pub(super) fn never_had_a_log(facts: &Facts) -> Option<Step> {
    if !matches!(facts.data, Data::WithoutLog | Data::None) {
        return None;
    }

    let record = facts.record()?;
    if record.pod != facts.pod() {
        if !record.membership.had_no_log() {
            return None;
        }
        return Some(remove_entry_of_another_pod(facts, record).unwrap_or(Step::Forget));
    }
    let MembershipState::Bootstrapping { token } = &record.membership else { return None };

    let view = facts.controller_view()?;
    if let Some(permit) = &view.permit
        && permit.token == *token
        && may_bootstrap(facts, permit)
    {
        return Some(Step::Bootstrap(permit.clone()));
    }
    Some(Step::Forget)
}

/// Returns the step that removes the entry which another pod of this Etcd added, and for which etcd
/// never ran. Only this record shows which pod added the entry. While the entry stays in the member
/// list, no other member can join. Returns `None` if there is no such entry.
fn remove_entry_of_another_pod(facts: &Facts, record: &Record) -> Option<Step> {
    let (MembershipState::Asked { cluster } | MembershipState::Prepared { cluster, .. }) =
        record.membership
    else {
        return None;
    };
    if record.etcd != facts.config.owner.uid {
        return None;
    }

    let live = match &facts.cluster {
        Ok(live) if live.cluster == cluster => live,
        Ok(_) => return None,
        Err(error) => return Some(wait(error.why, error.message.clone())),
    };

    let mut unstarted = live.members.iter().filter(|member| member.never_started());
    let stray = unstarted.find(|member| is_entry_of_record(facts, record, live, member))?;
    Some(Step::RemoveStray(stray.id))
}

/// Whether an entry belongs to the pod that wrote the record: by the recorded id, or else by the
/// pod's URLs.
fn is_entry_of_record(facts: &Facts, record: &Record, live: &Live, member: &Member) -> bool {
    if let Some(identity) = record.membership.identity() {
        return identity.id_in(live.cluster) == Some(member.id);
    }

    let config = &facts.config;
    (0..config.replicas).any(|ordinal| {
        config.pod(ordinal) == record.pod && entry::matches_ordinal(config, ordinal, member)
    })
}

/// Bootstraps a new cluster if the volume is empty, and this pod hasn't used its permit yet.
pub(super) fn form(facts: &Facts) -> Option<Step> {
    let view = facts.controller_view()?;
    let permit = view.permit.as_ref()?;

    let untouched = facts.data == Data::None && facts.record == RecordState::None;
    let unused = view.used_permit.as_deref() != Some(&permit.token);
    if untouched && unused && may_bootstrap(facts, permit) {
        return Some(Step::Bootstrap(permit.clone()));
    }
    None
}

/// Whether this pod may bootstrap with this permit. No permit is valid for an Etcd with a source,
/// or once a cluster is recorded.
fn may_bootstrap(facts: &Facts, permit: &BootstrapPermit) -> bool {
    let never_formed = facts.config.source.is_none()
        && facts.controller_view().is_some_and(|view| view.formed.is_none());
    // A token begins with the Etcd's UID and a slash.
    let is_for_this_etcd = permit
        .token
        .strip_prefix(&facts.config.owner.uid)
        .is_some_and(|rest| rest.starts_with('/'));

    let has_another_cluster =
        facts.sibling_data().any(|(_, _, cluster)| permit.cluster() != Some(cluster));
    if !never_formed || !is_for_this_etcd || has_another_cluster {
        return false;
    }

    // A cluster answers already if the other pods saw the permit earlier. It must be the permit's
    // cluster, and list this member with the id that follows from the permit.
    let Some(live) = facts.live() else { return true };
    let Some(own) = entry::own(facts, live) else { return false };

    let is_founding_member = !own.learner && permit.member(&facts.name()) == Some(own.id);
    permit.cluster() == Some(live.cluster) && is_founding_member
}

/// Waits for a bootstrap permit. A pod with an empty volume needs a permit if there is no cluster
/// to join and no cluster of this Etcd is recorded yet.
pub(super) fn awaits_permit(facts: &Facts) -> Option<Step> {
    let view = facts.controller_view()?;
    let is_new = facts.data == Data::None && facts.recorded_identity().is_none();
    if !is_new || facts.config.source.is_some() || view.formed.is_some() {
        return None;
    }

    let with_data: Vec<&str> =
        facts.sibling_data().map(|(sibling, ..)| sibling.pod.as_str()).collect();
    if !with_data.is_empty() {
        let message = format!(
            "{} has data already, and this volume is empty: waits for the controller to start this \
             member, or for a quorum of the others, which replaces it",
            with_data.join(", ")
        );
        return Some(wait(WaitReason::AwaitingBootstrap, message));
    }

    if let Some(live) = facts.live()
        && !is_cluster_of_this_etcd(facts, view.permit.as_ref(), live)
    {
        let Owner { name, namespace, .. } = &facts.config.owner;
        let message = format!(
            "cluster {} answers at the Service {name}-client, and this Etcd has none yet: \
             something of that name leads to another cluster, which is not joined. Rename or \
             delete it: kubectl get service,endpointslices -n {namespace}",
            live.cluster
        );
        return Some(wait(WaitReason::SourceMismatch, message));
    }

    let message = "waits for the controller to start the cluster";
    Some(wait(WaitReason::AwaitingBootstrap, message))
}

/// Whether the cluster that answers is that of the permit or, without a permit, has a member of
/// this Etcd.
fn is_cluster_of_this_etcd(facts: &Facts, permit: Option<&BootstrapPermit>, live: &Live) -> bool {
    match permit {
        Some(permit) => permit.cluster() == Some(live.cluster),
        None => live.members.iter().any(|other| entry::is_sibling(&facts.config, other)),
    }
}
