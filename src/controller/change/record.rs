//! Decides which cluster is recorded as the Etcd's, and when the record is created or replaced.
//!
//! The *record* is the immutable ConfigMap `<name>-cluster`, which has the cluster's id.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::operation::has_discarded;
use crate::base::member::succession::write_former;
use crate::base::member::{ClusterId, ClusterRecord, FORMER_CLUSTERS};
use crate::controller::etcd::Etcd;
use crate::controller::kind::Kind;
use crate::controller::observe::succession::Succession;
use crate::controller::observe::{Join, Observed, clusters};
use crate::controller::plan::Write;
use crate::controller::render::{BELONGS_TO, common_labels};
use crate::etcd::{FormerCluster, OwnedStatus};

/// How many former clusters are remembered after their data was discarded. A volume that wasn't
/// mounted may still have such data.
const DISCARDED_MAX: usize = 20;

/// Returns the next write of the record. A succession replaces the record in two steps: it is
/// deleted, and then created for the new cluster.
pub(super) fn record_write(observed: &Observed) -> Option<Write> {
    let etcd = &observed.inputs.etcd;
    let Some(new) = observed.inputs.succession().and_then(Succession::cluster_to_record) else {
        return cluster_to_record(observed).map(Write::RecordCluster);
    };

    let kind = Kind::ConfigMap;
    let name = ClusterRecord::name(&etcd.name);
    let Some(object) = observed.inputs.cluster_record() else {
        return Some(Write::Apply { kind, name, uid: None, object: record_object(etcd, new) });
    };

    // Delete the record only once `status.formerClusters` has its cluster, which nothing else knows
    // afterwards.
    is_former(etcd, observed.cluster()?).then(|| Write::delete(object))
}

/// Returns the write that updates the copy of the status in the members' ConfigMap.
pub(crate) fn record_status(observed: &Observed, status: &OwnedStatus) -> Option<Write> {
    let text = observed.inputs.next_status_record(status, observed.cluster())?;
    Some(Write::RecordStatus { uid: observed.inputs.config_map()?.uid.clone(), text })
}

fn is_former(etcd: &Etcd, cluster: ClusterId) -> bool {
    etcd.status.former_clusters.iter().any(|former| former.id == cluster.to_string())
}

/// Returns the ConfigMap that records a cluster.
pub(crate) fn record_object(etcd: &Etcd, cluster: ClusterId) -> Value {
    let mut data = ClusterRecord { cluster }.data();
    let former = etcd.status.former_clusters.iter().filter_map(|former| former.id.parse().ok());
    let former = write_former(former.filter(|former| *former != cluster));
    if !former.is_empty() {
        data.insert(FORMER_CLUSTERS.to_owned(), former);
    }

    let name = ClusterRecord::name(&etcd.name);
    let labels = common_labels(&etcd.name);
    json!({
        "apiVersion": "v1", "kind": "ConfigMap", "immutable": true, "data": data,
        "metadata": {"name": name, "labels": labels, "annotations": {BELONGS_TO: etcd.uid}},
    })
}

/// Returns `status.formerClusters`.
pub(crate) fn former_clusters(observed: &Observed, next: &OwnedStatus) -> Vec<FormerCluster> {
    let inputs = &observed.inputs;
    let status = &inputs.etcd.status;
    let mut all = status.former_clusters.clone();
    if let Some(cluster) = observed.cluster() {
        let is_being_replaced = !observed.is_new_cluster
            && inputs.succession().and_then(Succession::cluster_to_record).is_some();
        if !is_being_replaced {
            // The recorded cluster is no former cluster. It may be listed as one if a succession
            // has failed before it deleted the record.
            all.retain(|former| former.id != cluster.to_string());
        } else if !is_former(&inputs.etcd, cluster) {
            let members = u32::try_from(status.members.len()).unwrap_or(u32::MAX);
            let ended_at = format!("{:.0}", inputs.now);
            all.push(FormerCluster {
                id: cluster.to_string(),
                members,
                ended_at,
                discarded: false,
            });
        }
    }

    for former in &mut all {
        former.discarded |= has_discarded(next, &former.id);
    }

    forget_oldest_discarded(&mut all);
    all
}

fn forget_oldest_discarded(all: &mut Vec<FormerCluster>) {
    let mut surplus =
        all.iter().filter(|former| former.discarded).count().saturating_sub(DISCARDED_MAX);
    all.retain(|former| {
        let is_forgotten = former.discarded && surplus > 0;
        surplus -= usize::from(is_forgotten);
        !is_forgotten
    });
}

/// Whether a recovery is under way, and the source is proved to be silent.
fn is_giving_source_up(observed: &Observed) -> bool {
    observed.inputs.succession().is_some()
        && observed.inputs.pods.iter().any(|pod| observed.proves_silence(pod))
}

/// Returns the cluster to record, once the reports prove a quorum, a complete join, or a copied
/// volume.
fn cluster_to_record(observed: &Observed) -> Option<ClusterId> {
    let inputs = &observed.inputs;
    if observed.cluster_record.is_some() {
        return None;
    }
    match observed.join() {
        Some(Join::Unrecorded(cluster)) => return Some(cluster),
        // `recover` gives up a shared cluster that has no record, as during a join. Record it
        // anyway: it then becomes a former cluster, by which the members know which data to set
        // aside.
        Some(Join::Waits { .. }) | None
            if is_giving_source_up(observed)
                && let Some(shared) = observed.unrecorded_shared_cluster() =>
        {
            return Some(shared);
        }
        Some(Join::Waits { .. } | Join::Proved) => return None,
        Some(Join::Done) | None => {}
    }

    // A deleted Etcd has left its data on too few volumes for a quorum. Only a succession adopts
    // that cluster.
    if inputs.succession().is_some()
        && let Some(inherited) = observed.inherited_cluster()
    {
        return Some(inherited);
    }

    let ids: BTreeSet<ClusterId> = inputs.reports().flat_map(clusters).collect();
    // A deleted record is written again without a quorum, since `restore` and `recover` need the
    // record.
    if let Some(last) = inputs.recall_cluster()
        && !is_former(&inputs.etcd, last)
        && ids.iter().all(|id| *id == last)
    {
        return Some(last);
    }

    // A voter's report has a member list only after a linearizable read, which needs a quorum.
    let has_quorum = inputs.pods.iter().any(|pod| {
        pod.is_voter()
            && pod
                .report()
                .is_some_and(|report| !report.members.is_empty() && report.cluster.is_some())
    });

    // Volumes that were copied from another namespace never start etcd, and so prove no quorum.
    // With a record, `recover` can make them a cluster of their own.
    let is_copy = inputs.pods.iter().any(|pod| pod.stamp().volume.copied_from.is_some());
    let is_proved = has_quorum || is_copy;
    if is_proved && ids.len() == 1 { ids.first().copied() } else { None }
}
