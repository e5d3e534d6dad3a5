//! `status.dataOrigin`: which data the cluster has begun with.
//!
//! The evidence doesn't last: the permit to bootstrap an empty cluster ends with its pod, and only
//! one volume has the record of a restore. So the status keeps an origin until the Etcd has another
//! cluster. Without evidence, the field stays unset.

use super::time;
use crate::base::member::ClusterId;
use crate::base::member::restored_data::{RestoredData, RestoredFrom};
use crate::base::text::escaped;
use crate::base::util::moment::TimelineId;
use crate::controller::change::operation::REVERT;
use crate::controller::observe::{HeldPermit, Inputs, Observed, Pod};
use crate::controller::render::Destination;
use crate::etcd::{DataOrigin, OriginType, OwnedStatus};

/// Returns the origin, given the rest of the next status.
pub(super) fn find(observed: &Observed, status: &OwnedStatus) -> Option<DataOrigin> {
    let known = observed.inputs.etcd.status.data_origin.clone();
    let Some(cluster) = present_cluster(observed) else {
        // No cluster is known just now. Keep the origin, unless the Etcd has never had members.
        return if observed.has_members { known } else { None };
    };

    known
        .filter(|known| known.cluster_id == cluster.to_string())
        .or_else(|| find_restored(&observed.inputs, status, cluster))
        .or_else(|| find_joined(status, cluster))
        .or_else(|| find_empty(observed, cluster))
}

/// Returns the recorded cluster, or else the cluster that the voters report, if they agree.
fn present_cluster(observed: &Observed) -> Option<ClusterId> {
    if observed.cluster_record.is_some() {
        return observed.cluster();
    }

    let voters = observed.inputs.pods.iter().filter(|pod| pod.is_voter());
    let mut reported = voters.filter_map(|pod| pod.report()?.cluster);
    let first = reported.next()?;
    reported.all(|other| other == first).then_some(first)
}

fn new_origin(kind: OriginType, cluster: ClusterId, since: String, message: &str) -> DataOrigin {
    DataOrigin {
        kind: kind.to_string(),
        cluster_id: cluster.to_string(),
        since,
        message: escaped(message),
        ..DataOrigin::default()
    }
}

fn find_restored(inputs: &Inputs, status: &OwnedStatus, cluster: ClusterId) -> Option<DataOrigin> {
    let mut reported = inputs.pods.iter().filter_map(|pod| pod.stamp().volume.origin);
    let data = reported.find(|data| data.cluster == cluster)?;

    let origin = match data.from {
        RestoredFrom::Backup { cluster, timeline, until, imported } => {
            let id = TimelineId { cluster, number: timeline };
            // An imported timeline began as a snapshot file, which a person has put into the store.
            let kind = if imported { "an imported snapshot" } else { "the backup" };
            let origin = describe_backup(&data, &format!("{kind} of cluster {id}"), time(until));
            DataOrigin {
                from_cluster_id: Some(cluster.to_string()),
                timeline: Some(timeline),
                ..origin
            }
        }
        RestoredFrom::Druid { until } => {
            describe_backup(&data, "a backup of etcd-druid", time(until))
        }
        RestoredFrom::Volume { cluster } => describe_volume(&data, cluster.to_string(), status),
    };
    Some(DataOrigin { revision: Some(data.revision), ..origin })
}

fn describe_backup(data: &RestoredData, backup: &str, until: String) -> DataOrigin {
    let age = if matches!(data.from, RestoredFrom::Backup { imported: true, .. }) {
        format!(". The file is of {until}, and its data may be older")
    } else {
        format!(", as of {until}")
    };
    let message = format!("restored from {backup}: revision {}{age}", data.revision);
    let origin = new_origin(OriginType::Restored, data.cluster, time(data.restored_at), &message);
    DataOrigin { time: Some(until), ..origin }
}

/// Describes a cluster that was created from a member's data of the cluster `from`. The volume's
/// record is the same for `recover` and `revert`, so only the operation tells them apart.
fn describe_volume(data: &RestoredData, from: String, status: &OwnedStatus) -> DataOrigin {
    let new = Some(data.cluster.to_string());
    let is_revert = status.operations.iter().any(|it| it.kind == REVERT && it.cluster_id == new);
    let (kind, verb) = if is_revert {
        (OriginType::Reverted, "reverted to")
    } else {
        (OriginType::Recovered, "recovered from")
    };

    let former = status.former_clusters.iter().find(|former| former.id == from);
    let ended_at = former.map(|former| former.ended_at.clone());
    let end = ended_at.as_ref().map_or_default(|at| format!(", which was replaced at {at}"));
    let message =
        format!("{verb} a member's data of cluster {from}{end}: revision {}", data.revision);
    DataOrigin {
        from_cluster_id: Some(from),
        time: ended_at,
        ..new_origin(kind, data.cluster, time(data.restored_at), &message)
    }
}

/// Returns the origin of a cluster that the Etcd has joined.
fn find_joined(status: &OwnedStatus, cluster: ClusterId) -> Option<DataOrigin> {
    let join = status.bootstrap_with_existing_cluster.as_ref()?;
    // The record of the join stays in the status after a succession has replaced that cluster.
    let was_replaced = !status.former_clusters.is_empty();
    if was_replaced {
        return None;
    }

    let names: Vec<&str> = join.members.iter().map(|member| member.name.as_str()).collect();
    let message = format!("joined the existing cluster of {}", names.join(", "));
    Some(new_origin(OriginType::Joined, cluster, join.joined_at.clone(), &message))
}

/// Returns the origin of a cluster that has just started empty, and isn't recorded yet. The reason
/// comes from the spec's backup store, which may have changed at any later time.
fn find_empty(observed: &Observed, cluster: ClusterId) -> Option<DataOrigin> {
    let starts_empty = |pod: &Pod| match &pod.permit {
        Some(HeldPermit::Valid(permit)) => {
            permit.restore.is_none() && permit.cluster() == Some(cluster)
        }
        Some(HeldPermit::Invalid) | None => false,
    };
    if observed.cluster_record.is_some() || !observed.inputs.pods.iter().any(starts_empty) {
        return None;
    }

    let why = match Destination::from_etcd(&observed.inputs.etcd) {
        Destination::Store(store, _) => format!("the prefix {:?} had no backup", store.prefix),
        Destination::None | Destination::Unsupported(_) => {
            "the Etcd had no backup store".to_owned()
        }
    };
    let message = format!("started empty, since {why}");
    Some(new_origin(OriginType::Empty, cluster, time(observed.inputs.now), &message))
}
