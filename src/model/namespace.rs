//! What the namespace allows: a `LimitRange`, and perhaps a `ResourceQuota`. Both are about memory.

use k8s_openapi::api::core::v1::ResourceQuota;
use serde_json::{Value, json};

use super::kubernetes::Kubernetes;
use crate::controller::observe::quota::{PodVerdict, QuotaRejection};
use crate::controller::sample::{to_pod_spec, to_typed};
use crate::etcd::checks::Quantity;

pub(super) const OVER_LIMIT: &str = "a pod may request 1Gi at most";

pub(super) fn memory(pod: &Value) -> u64 {
    let of = |container: &Value| {
        Quantity::read(container["resources"]["requests"]["memory"].as_str()?)?.rounded_up()
    };
    pod["spec"]["containers"].as_array().unwrap().iter().filter_map(of).sum()
}

pub(super) fn check_limit(pod: &Value) -> Result<(), String> {
    if memory(pod) > 1 << 30 { Err(OVER_LIMIT.to_owned()) } else { Ok(()) }
}

impl Kubernetes {
    pub(super) fn used_memory(&self) -> u64 {
        self.pods.values().map(|pod| memory(&pod.template)).sum()
    }

    pub(super) fn can_create(&self, pod: &Value) -> bool {
        check_limit(pod).is_ok()
            && self.quota.is_none_or(|quota| self.used_memory() + memory(pod) <= quota)
    }

    /// Answers as the API server does, for which the pod to be replaced still counts.
    pub(super) fn dry_run(&self, pod: &Value) -> PodVerdict {
        let (requested, used) = (memory(pod), self.used_memory());
        let Some(limited) = self.quota.filter(|quota| used + requested > *quota) else {
            return PodVerdict::Admitted(to_pod_spec(pod).into());
        };

        let error = format!(
            "pods \"main-dry-run\" is forbidden: exceeded quota: tight, requested: \
             requests.memory={requested}, used: requests.memory={used}, limited: \
             requests.memory={limited}"
        );
        PodVerdict::OverQuota(QuotaRejection::read(&error).unwrap())
    }

    pub(super) fn read_quotas(&self) -> Vec<ResourceQuota> {
        let list = |bytes: u64| json!({"requests.memory": bytes.to_string()});
        Vec::from_iter(self.quota.filter(|_| !self.has_hidden_quota).map(|hard| {
            to_typed(&json!({
                "metadata": {"name": "tight"},
                "status": {"hard": list(hard), "used": list(self.used_memory())}
            }))
        }))
    }
}
