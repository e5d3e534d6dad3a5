//! The condition about autoscaling. An Etcd has it only if its spec asks for that.

use super::reason::Reason;
use super::{Finding, finding};
use crate::controller::observe::Observed;
use crate::controller::plan::{Limit, Plan};

pub(super) fn autoscaling(observed: &Observed, plan: &Plan) -> Option<Finding> {
    let wanted = &observed.etcd.spec.autoscaling;
    if wanted.storage.is_none() && wanted.compute.is_none() {
        return None;
    }
    let limits = plan.limits.iter().map(|limit| match limit {
        Limit::UpperBound(why) => (Reason::AtUpperBound, why.as_str()),
        Limit::Namespace(why) => (Reason::NamespaceLimit, why.as_str()),
        Limit::Rate(why) => (Reason::RateLimited, why.as_str()),
        Limit::Volume(why) => (Reason::VolumeNotGrown, why.as_str()),
        Limit::OtherAutoscaler(why) => (Reason::OtherAutoscaler, why.as_str()),
    });
    let (reasons, messages): (Vec<Reason>, Vec<&str>) = limits.unzip();
    if let Some(reason) = reasons.first() {
        return Some(finding(*reason, messages.join("; ")));
    }
    let (scaled, spec) = (plan.status.autoscaling.clone().unwrap_or_default(), &observed.etcd.spec);
    let storage = [
        ("quota", scaled.quota, &spec.etcd.quota),
        ("volumes", scaled.storage_capacity, &spec.storage_capacity),
    ];
    let storage = storage.map(|(name, scaled, written)| {
        (name, wanted.storage.as_ref().map(|_| scaled.unwrap_or_else(|| written.as_text().into_owned())))
    });
    let all = storage.into_iter().chain([("cpu", scaled.cpu), ("memory", scaled.memory)]);
    let all: Vec<String> = all.filter_map(|(name, value)| Some(format!("{name} {}", value?))).collect();
    Some(finding(Reason::WithinBounds, format!("in force: {}", all.join(", "))))
}
