//! Doubles etcd's backend quota before the database is full. The volumes grow first: a full disk is
//! worse than a full database.

use super::{all_report, bytes, highest};
use crate::base::text::size;
use crate::controller::observe::Observed;
use crate::controller::plan::Limit;
use crate::controller::sync_error::SyncErrorCode;
use crate::etcd::Autoscaled;
use crate::etcd::checks::Quantity;
use crate::etcd::space::{capacity_for, quantity};

/// From this share of the quota, in percent, the volumes grow for the next quota.
const GROW_VOLUMES_PERCENT: u64 = 50;
/// From this share the quota rises, or the database is defragmented. The remaining space must last
/// until all members have restarted.
const MAKE_ROOM_PERCENT: u64 = 60;
/// From this share the quota rises, also if a defragmentation would help.
const URGENT_PERCENT: u64 = 80;

fn reaches(database: u64, percent: u64, quota: u64) -> bool {
    database.saturating_mul(100) >= quota.saturating_mul(percent)
}

/// Whether the database needs room, and a defragmentation would halve its size.
pub(crate) fn wants_defragmentation(observed: &Observed) -> bool {
    let database = highest(observed, |usage| usage.database_bytes);
    let in_use = highest(observed, |usage| usage.in_use_bytes);
    let needs_room = bytes(&observed.target.quota)
        .is_some_and(|quota| reaches(database, MAKE_ROOM_PERCENT, quota));
    observed.inputs.etcd.spec.autoscaling.storage.is_some() && needs_room && in_use < database / 2
}

/// Stores the next quota and volume size in `status`. Returns what keeps the quota from rising.
pub(super) fn scale(observed: &Observed, status: &mut Autoscaled) -> Option<Limit> {
    let inputs = &observed.inputs;
    let spec = &inputs.etcd.spec;
    let in_force = &observed.target;
    let spec_quota = bytes(&spec.etcd.quota)?;
    let quota = bytes(&in_force.quota)?;
    let spec_capacity = bytes(&inputs.written_capacity())?;
    let capacity = bytes(&in_force.storage_capacity)?;
    let database = highest(observed, |usage| usage.database_bytes);
    let is_known = all_report(observed, |usage| usage.database_bytes);
    let max_quota =
        spec.autoscaling.storage.as_ref().and_then(|bounds| bytes(bounds.max_quota.as_ref()?));

    // Without autoscaling, the spec counts again once the database fits into the spec's quota.
    let returns_to_spec =
        max_quota.is_none() && is_known && !reaches(database, URGENT_PERCENT, spec_quota);
    if returns_to_spec || quota == spec_quota {
        status.quota = None;
    }
    if returns_to_spec || capacity == spec_capacity {
        status.storage_capacity = None;
    }
    if status.quota.is_none() && status.storage_capacity.is_none() {
        status.storage_reason = None;
    }

    let max_quota = max_quota?;
    // A mostly unused database is defragmented instead, until that becomes urgent.
    let is_mostly_unused = highest(observed, |usage| usage.in_use_bytes) < database / 2;
    let needs_volumes = reaches(
        database,
        if is_mostly_unused { URGENT_PERCENT } else { GROW_VOLUMES_PERCENT },
        quota,
    );
    let needs_quota =
        reaches(database, if is_mostly_unused { URGENT_PERCENT } else { MAKE_ROOM_PERCENT }, quota);
    if !needs_volumes {
        return None;
    }

    let next_quota = quota.saturating_mul(2).min(max_quota).max(quota);
    let wal = inputs.etcd.desired().wal_bytes();
    let needed_capacity = capacity_for(next_quota, wal);
    let reason = format!("the database had {} of a quota of {}", size(database), quantity(quota));
    // Volumes grow only for a quota above the spec's. Up to that, their size is the person's
    // choice.
    if next_quota > spec_quota && capacity < needed_capacity {
        status.storage_capacity = Some(quantity(needed_capacity));
        status.storage_reason = Some(reason);
        return None;
    }

    if quota >= max_quota && !needs_quota {
        return None;
    }
    if quota >= max_quota {
        return Some(Limit::UpperBound(format!(
            "the database uses over {MAKE_ROOM_PERCENT} % of the quota of {}, which is the upper \
             bound, and etcd rejects writes when it is full: raise \
             spec.autoscaling.storage.maxQuota, or delete keys",
            quantity(quota)
        )));
    }

    let staying = inputs.pods.iter().filter(|pod| !observed.is_to_leave(pod));
    let claims: Vec<_> = staying.filter_map(|pod| Some((pod, pod.claim.as_ref()?))).collect();
    let too_small =
        || claims.iter().filter(|(_, claim)| is_below(claim.capacity(), needed_capacity));
    let rejected = inputs
        .write_errors
        .iter()
        .find(|write_error| matches!(write_error.code, SyncErrorCode::GrowVolume(_)));
    let error = too_small().find_map(|(pod, claim)| {
        Some((pod, rejected.map(|write_error| &write_error.message).or(claim.error.as_ref())?))
    });
    if let Some((pod, why)) = error {
        return Some(Limit::Volume(format!(
            "the quota stays {} until the volume of {} has {}: {why}",
            quantity(quota),
            pod.name,
            quantity(needed_capacity)
        )));
    }

    // Volumes grow one after the other, which takes minutes. So the quota rises as soon as each
    // volume holds one full database and the WAL, without the copy that a defragmentation or a
    // restore needs. For the WAL, no more is demanded than the spec leaves next to two databases.
    let spec_room_for_wal = spec_capacity.saturating_sub(spec_quota.saturating_mul(2));
    let least_capacity = next_quota.saturating_add(spec_room_for_wal.min(wal));
    let is_growth_requested =
        claims.iter().any(|(_, claim)| !is_below(claim.requested(), needed_capacity));
    if needs_quota
        && is_growth_requested
        && too_small().all(|(_, claim)| !is_below(claim.capacity(), least_capacity))
    {
        status.quota = Some(quantity(next_quota));
        status.storage_reason = Some(reason);
    }
    None
}

fn is_below(size: Option<Quantity>, least: u64) -> bool {
    size.and_then(Quantity::rounded_up).is_some_and(|size| size < least)
}
