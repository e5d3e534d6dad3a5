//! Autoscaling: which quota, volume size, CPU and memory are in force next. The result goes into the status, and a later
//! reconciliation carries it out as it would a change of the spec.

mod compute;
mod storage;

use crate::controller::observe::Observed;
use crate::etcd::checks::Quantity;
use crate::etcd::{Autoscaled, IntOrText};
use crate::member::Usage;
pub(super) use storage::wants_defragmentation;

/// What autoscaling has decided.
#[derive(Clone, Debug, Default, PartialEq)]
pub(in crate::controller) struct AutoscalingPlan {
    /// The next `status.autoscaling`.
    pub(in crate::controller) status: Option<Autoscaled>,
    /// Why the cluster doesn't get what it needs.
    pub(in crate::controller) limits: Vec<Limit>,
}

/// What keeps autoscaling from acting, with a message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::controller) enum Limit {
    UpperBound(String),
    Volume(String),
    OtherAutoscaler(String),
}

pub(super) fn plan(observed: &Observed<'_>) -> AutoscalingPlan {
    let (mut status, mut limits) = (observed.etcd.status.autoscaling.clone().unwrap_or_default(), Vec::new());
    limits.extend(storage::scale(observed, &mut status));
    limits.extend(compute::scale(observed, &mut status));
    AutoscalingPlan { status: Some(status).filter(|status| *status != Autoscaled::default()), limits }
}

/// Returns the highest value that a member reports, and whether all of them report one.
fn highest(observed: &Observed<'_>, of: impl Fn(&Usage) -> u64) -> (u64, bool) {
    let reported = |ordinal| {
        observed.more.pods.get(&format!("{}-{ordinal}", observed.etcd.name)).map_or(0, |pod| of(&pod.usage))
    };
    let all = || (0..observed.wanted).map(reported);
    (all().max().unwrap_or_default(), observed.wanted > 0 && all().all(|value| value > 0))
}

fn bytes(size: &IntOrText<'_>) -> Option<u64> {
    Quantity::read(&size.as_text())?.rounded_up()
}

/// Writes bytes as a quantity, in the largest unit that is exact.
pub(in crate::controller) fn quantity(bytes: u64) -> String {
    let unit =
        [(30, "Gi"), (20, "Mi"), (10, "Ki")].into_iter().find(|(bits, _)| bytes.trailing_zeros() >= *bits);
    unit.map_or_else(|| bytes.to_string(), |(bits, name)| format!("{}{name}", bytes >> bits))
}
