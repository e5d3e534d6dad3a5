//! Doubles the quota before the database is full. The volumes grow first: a full disk is worse than
//! a full database.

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
/// From this share the database gets room. The rest must last until all members have restarted.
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

pub(super) fn scale(observed: &Observed, status: &mut Autoscaled) -> Option<Limit> {
    let inputs = &observed.inputs;
    let written = &inputs.etcd.spec;
    let in_force = &observed.target;
    let least = bytes(&written.etcd.quota)?;
    let quota = bytes(&in_force.quota)?;
    let smallest = bytes(&inputs.written_capacity())?;
    let capacity = bytes(&in_force.storage_capacity)?;
    let database = highest(observed, |usage| usage.database_bytes);
    let is_known = all_report(observed, |usage| usage.database_bytes);
    let most =
        written.autoscaling.storage.as_ref().and_then(|bounds| bytes(bounds.max_quota.as_ref()?));

    // Without autoscaling, the spec counts again once the database fits into the spec's quota.
    let is_over = most.is_none() && is_known && !reaches(database, URGENT_PERCENT, least);
    if is_over || quota == least {
        status.quota = None;
    }
    if is_over || capacity == smallest {
        status.storage_capacity = None;
    }
    if status.quota.is_none() && status.storage_capacity.is_none() {
        status.storage_reason = None;
    }

    let most = most?;
    let is_mostly_unused = highest(observed, |usage| usage.in_use_bytes) < database / 2;
    let prepares = reaches(
        database,
        if is_mostly_unused { URGENT_PERCENT } else { GROW_VOLUMES_PERCENT },
        quota,
    );
    let acts =
        reaches(database, if is_mostly_unused { URGENT_PERCENT } else { MAKE_ROOM_PERCENT }, quota);
    if !prepares {
        return None;
    }

    let next = quota.saturating_mul(2).min(most).max(quota);
    let wal = inputs.etcd.desired().wal_bytes();
    let needed = capacity_for(next, wal);
    let reason = format!("the database had {} of a quota of {}", size(database), quantity(quota));
    // The volumes for the spec's own quota are the person's choice.
    if next > least && capacity < needed {
        status.storage_capacity = Some(quantity(needed));
        status.storage_reason = Some(reason);
        return None;
    }

    if quota >= most && !acts {
        return None;
    }
    if quota >= most {
        return Some(Limit::UpperBound(format!(
            "the database uses over {MAKE_ROOM_PERCENT} % of the quota of {}, which is the upper \
             bound, and etcd rejects writes when it is full: raise \
             spec.autoscaling.storage.maxQuota, or delete keys",
            quantity(quota)
        )));
    }

    let staying = inputs.pods.iter().filter(|pod| !observed.is_to_leave(pod));
    let claims: Vec<_> = staying.filter_map(|pod| Some((pod, pod.claim.as_ref()?))).collect();
    let small = || claims.iter().filter(|(_, claim)| is_below(claim.capacity(), needed));
    let rejected = inputs
        .write_errors
        .iter()
        .find(|write_error| matches!(write_error.code, SyncErrorCode::GrowVolume(_)));
    let error = small().find_map(|(pod, claim)| {
        Some((pod, rejected.map(|write_error| &write_error.message).or(claim.error.as_ref())?))
    });
    if let Some((pod, why)) = error {
        return Some(Limit::Volume(format!(
            "the quota stays {} until the volume of {} has {}: {why}",
            quantity(quota),
            pod.name,
            quantity(needed)
        )));
    }

    // Volumes grow one after the other, which takes minutes. Until then, only the room for a
    // defragmentation or a restore may be missing.
    let without_copy =
        next.saturating_add(smallest.saturating_sub(least.saturating_mul(2)).min(wal));
    let has_begun = claims.iter().any(|(_, claim)| !is_below(claim.requested(), needed));
    if acts && has_begun && small().all(|(_, claim)| !is_below(claim.capacity(), without_copy)) {
        status.quota = Some(quantity(next));
        status.storage_reason = Some(reason);
    }
    None
}

fn is_below(size: Option<Quantity>, least: u64) -> bool {
    size.and_then(Quantity::rounded_up).is_some_and(|size| size < least)
}
