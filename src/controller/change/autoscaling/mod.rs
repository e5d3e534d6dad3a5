//! Autoscaling: which quota, volume size, CPU and memory are in force next. The result goes into the status, and a later
//! reconciliation carries it out as it would a change of the spec.

mod compute;
mod storage;

use k8s_openapi::apimachinery::pkg::api::resource::Quantity as Amount;

use crate::controller::observe::{Derived, Observed};
use crate::controller::plan::{Plan, Progress};
use crate::etcd::checks::Quantity;
use crate::etcd::desired::default_resources;
use crate::etcd::{Autoscaled, IntOrText, Text};
use crate::member::Usage;

pub(super) use storage::wants_defragmentation;

/// Lays the stored result over the spec. Nothing is written back, so the spec never differs from a manifest in Git.
pub(super) fn shape(observed: &mut Derived) {
    let scales_compute = observed.etcd.spec.autoscaling.compute.is_some();
    let Some(scaled) = observed.etcd.status.autoscaling.clone() else { return };
    let target = &mut observed.target;
    for (written, scaled) in
        [(&mut target.quota, &scaled.quota), (&mut target.storage_capacity, &scaled.storage_capacity)]
    {
        if let Some(scaled) =
            scaled.as_ref().filter(|scaled| Quantity::read(scaled) > Quantity::read(&written.as_text()))
        {
            *written = IntOrText::Text(Text(scaled.clone().into()));
        }
    }
    for (name, scaled) in [("cpu", &scaled.cpu), ("memory", &scaled.memory)] {
        let Some(scaled) = scaled.as_ref().filter(|_| scales_compute) else { continue };
        let resources = target.resources.get_or_insert_with(default_resources);
        // The limit may just have been lowered, and a pod with a higher request is rejected.
        let limit = resources.limits.as_ref().and_then(|limits| limits.get(name));
        let request = limit.filter(|limit| Quantity::read(&limit.0) < Quantity::read(scaled)).cloned();
        let request = request.unwrap_or_else(|| Amount(scaled.clone()));
        resources.requests.get_or_insert_default().insert(name.to_owned(), request);
    }
}

pub(super) fn next(observed: &Observed, plan: &mut Plan) -> Progress {
    let before = plan.status.autoscaling.take().unwrap_or_default();
    let mut status = before.clone();
    plan.limits.extend(storage::scale(observed, &mut status));
    plan.limits.extend(compute::scale(observed, &mut status));
    let reasons =
        [(&status.storage_reason, &before.storage_reason), (&status.compute_reason, &before.compute_reason)];
    let news = reasons.into_iter().find_map(|(now, before)| now.clone().filter(|_| now != before));
    plan.status.autoscaling = Some(status).filter(|status| *status != Autoscaled::default());
    news.map_or(Progress::Done, Progress::Working)
}

/// Returns the highest value that a member reports, and whether all of them report one.
fn highest(observed: &Observed, of: impl Fn(&Usage) -> u64) -> (u64, bool) {
    let reported = |ordinal| observed.pod(ordinal).map_or(0, |pod| of(&pod.usage));
    let all = || (0..observed.target.members).map(reported);
    (all().max().unwrap_or_default(), observed.target.members > 0 && all().all(|value| value > 0))
}

fn bytes(size: &IntOrText<'_>) -> Option<u64> {
    Quantity::read(&size.as_text())?.rounded_up()
}
