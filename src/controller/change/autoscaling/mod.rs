//! Autoscaling: which quota, volume size, CPU and memory are in force next. The result goes into
//! the status, and a later reconciliation applies the result like a change of the spec.

mod compute;
mod quota_floor;
mod storage;

use k8s_openapi::apimachinery::pkg::api::resource::Quantity as Amount;

use crate::base::member::Usage;
use crate::controller::observe::Observed;
use crate::controller::plan::{Plan, Progress};
use crate::etcd::checks::Quantity;
use crate::etcd::desired::default_resources;
use crate::etcd::{Autoscaled, IntOrText, Text};

pub(super) use storage::wants_defragmentation;

/// Adjusts the target: applies the stored result of autoscaling, and keeps the present quota while
/// the database doesn't fit a lower one.
pub(super) fn shape(observed: &mut Observed) {
    apply_result(observed);
    quota_floor::shape(observed);
}

/// Applies `status.autoscaling` to the target. Nothing is written into the spec, so the spec never
/// differs from a manifest in Git.
fn apply_result(observed: &mut Observed) {
    let scales_compute = observed.inputs.etcd.spec.autoscaling.compute.is_some();
    let Some(scaled) = observed.inputs.etcd.status.autoscaling.clone() else { return };
    let target = &mut observed.target;
    raise(&mut target.quota, scaled.quota.as_deref());
    raise(&mut target.storage_capacity, scaled.storage_capacity.as_deref());

    if !scales_compute {
        return;
    }

    for (name, amount) in [("cpu", &scaled.cpu), ("memory", &scaled.memory)] {
        let Some(amount) = amount else { continue };
        let resources = target.resources.get_or_insert_with(default_resources);

        // The limit may just have been lowered, and a pod with a higher request is rejected.
        let limit = resources.limits.as_ref().and_then(|limits| limits.get(name));
        let request = match limit {
            Some(limit) if Quantity::read(&limit.0) < Quantity::read(amount) => limit.clone(),
            _ => Amount(amount.clone()),
        };
        resources.requests.get_or_insert_default().insert(name.to_owned(), request);
    }
}

/// Replaces a size in the spec by the scaled size, if the scaled size is larger.
fn raise(written: &mut IntOrText<'static>, scaled: Option<&str>) {
    if let Some(scaled) = scaled
        && Quantity::read(scaled) > Quantity::read(&written.as_text())
    {
        *written = IntOrText::Text(Text(scaled.to_owned().into()));
    }
}

/// Decides the next sizes, and writes them into the planned status. Reports `Working` if there is a
/// new reason for a size.
pub(super) fn next(observed: &Observed, plan: &mut Plan) -> Progress {
    let before = plan.status.autoscaling.take().unwrap_or_default();
    let mut status = before.clone();
    plan.autoscaling_limits.extend(storage::scale(observed, &mut status));
    plan.autoscaling_limits.extend(compute::scale(observed, &mut status));

    // The storage's reason takes precedence. But if it was only cleared, it must not hide a new
    // reason for CPU or memory.
    let has_new_storage_reason =
        status.storage_reason.is_some() && status.storage_reason != before.storage_reason;
    let new_reason = if has_new_storage_reason {
        status.storage_reason.clone()
    } else if status.compute_reason != before.compute_reason {
        status.compute_reason.clone()
    } else {
        None
    };
    plan.status.autoscaling = Some(status).filter(|status| *status != Autoscaled::default());
    if let Some(stall) = quota_floor::find_stall(observed) {
        return stall.into();
    }
    new_reason.map_or(Progress::Done, Progress::Working)
}

/// Returns the highest value that a member reports.
fn highest(observed: &Observed, value: fn(&Usage) -> u64) -> u64 {
    let pods = (0..observed.target.members).filter_map(|ordinal| observed.inputs.pod(ordinal));
    pods.map(|pod| value(&pod.usage())).max().unwrap_or_default()
}

/// Whether there are members, and every member reports a value.
fn all_report(observed: &Observed, value: fn(&Usage) -> u64) -> bool {
    let reports = |ordinal| observed.inputs.pod(ordinal).is_some_and(|pod| value(&pod.usage()) > 0);
    observed.target.members > 0 && (0..observed.target.members).all(reports)
}

fn bytes(size: &IntOrText<'_>) -> Option<u64> {
    Quantity::read(&size.as_text())?.rounded_up()
}
