//! Tries a pod: by a dry run at the API server, and by reading the Secrets and `ConfigMaps` that
//! the pod names.

use k8s_openapi::api::core::v1::Pod as KubernetesPod;
use serde_json::Value;

use super::client::Namespaced;
use crate::controller::kind::Resource;
use crate::controller::observe::quota::{PodVerdict, QuotaRejection, Trial, TrialError};
use crate::controller::observe::trial::{PodReference, references};
use crate::controller::typed::parse;
use crate::etcd::raw::at;

impl Namespaced<'_> {
    /// A check for which the controller has no permission is left out.
    pub(super) async fn try_pod(self, pod: &Value) -> Trial {
        for PodReference { resource, name, keys } in references(at(pod, "spec")) {
            let title = format!("the {} {name}", resource.api_resource().kind);
            let found = match self.get(resource, name).await {
                Ok(Some(found)) => found,
                Ok(None) => return Err(TrialError::MissingObject { title }),
                Err(error) if error.is_forbidden() => continue,
                Err(error) => return Err(TrialError::RequestFailed(error.to_string())),
            };

            if let Some(key) = keys.into_iter().find(|key| !has_key(&found.data, key)) {
                return Err(TrialError::MissingKey { title, key: key.to_owned() });
            }
        }

        match self.create_as_dry_run(Resource::Pod, pod).await {
            Ok(admitted) => match parse::<KubernetesPod>(&admitted.data) {
                Ok(pod) => Ok(PodVerdict::Admitted(Box::new(pod.spec.unwrap_or_default()))),
                Err(error) => Err(TrialError::RequestFailed(error.to_string())),
            },
            Err(error) if error.is_forbidden() => {
                tracing::warn!(%error, "pods are replaced without a dry run");
                Ok(PodVerdict::Unknown)
            }
            Err(error) => {
                let answer =
                    error.answer().ok_or_else(|| TrialError::RequestFailed(error.to_string()))?;
                match QuotaRejection::read(answer) {
                    Some(rejection) => Ok(PodVerdict::OverQuota(rejection)),
                    None => Err(TrialError::Rejected(answer.to_owned())),
                }
            }
        }
    }
}

/// Whether a Secret or a ConfigMap has a key.
fn has_key(object: &Value, key: &str) -> bool {
    ["data", "binaryData"].iter().any(|part| at(object, part).get(key).is_some())
}
