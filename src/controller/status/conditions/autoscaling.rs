//! The condition `Autoscaling`, which an Etcd has only if the spec enables autoscaling.

use super::{Assessment, assessment};
use crate::controller::observe::Observed;
use crate::controller::plan::{Limit, Plan};
use crate::etcd::Reason;

pub(super) fn autoscaling(observed: &Observed, plan: &Plan) -> Option<Assessment> {
    let wanted = &observed.inputs.etcd.spec.autoscaling;
    if wanted.storage.is_none() && wanted.compute.is_none() {
        return None;
    }

    let limits = plan.autoscaling_limits.iter().map(|limit| match limit {
        Limit::UpperBound(why) => (Reason::AtUpperBound, why.as_str()),
        Limit::Namespace(why) => (Reason::NamespaceLimit, why.as_str()),
        Limit::Rate(why) => (Reason::RateLimited, why.as_str()),
        Limit::Volume(why) => (Reason::VolumeNotGrown, why.as_str()),
        Limit::OtherAutoscaler(why) => (Reason::OtherAutoscaler, why.as_str()),
    });

    let (reasons, messages): (Vec<Reason>, Vec<&str>) = limits.unzip();
    if let Some(reason) = reasons.first() {
        return Some(assessment(*reason, messages.join("; ")));
    }

    let scaled = plan.status.autoscaling.clone().unwrap_or_default();
    let spec = &observed.inputs.etcd.spec;
    let mut all = Vec::new();
    if wanted.storage.is_some() {
        let quota = scaled.quota.unwrap_or_else(|| spec.etcd.quota.as_text().into_owned());
        let capacity = scaled
            .storage_capacity
            .unwrap_or_else(|| observed.inputs.written_capacity().as_text().into_owned());
        all.push(format!("quota {quota}"));
        all.push(format!("volumes {capacity}"));
    }

    if let Some(cpu) = scaled.cpu {
        all.push(format!("cpu {cpu}"));
    }
    if let Some(memory) = scaled.memory {
        all.push(format!("memory {memory}"));
    }
    Some(assessment(Reason::WithinBounds, format!("in force: {}", all.join(", "))))
}
