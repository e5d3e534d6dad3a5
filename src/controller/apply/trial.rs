//! Tries a pod: by a dry run at the API server, and by reading the Secrets and `ConfigMaps` that it names.

use serde_json::Value;

use super::client::Namespaced;
use crate::controller::kind::Resource;
use crate::controller::observe::quota::{Rejection, Trial, Verdict};
use crate::controller::observe::trial::{Reference, references};
use crate::etcd::raw::at;

impl Namespaced<'_> {
    /// A check for which the controller has no permission is left out.
    pub(super) async fn try_pod(self, pod: &Value) -> Trial {
        for Reference { resource, name, keys } in references(at(pod, "spec")) {
            let title = format!("the {} {name}", resource.api_resource().kind);
            let found = match self.get(resource, name).await {
                Ok(Some(found)) => found,
                Ok(None) => return Err(format!("{title} doesn't exist")),
                Err(error) if error.is_forbidden() => continue,
                Err(error) => return Err(error.to_string()),
            };

            let lacks = |key: &&str| {
                ["data", "binaryData"].iter().all(|part| at(&found.data, part).get(key).is_none())
            };
            if let Some(key) = keys.into_iter().find(lacks) {
                return Err(format!("{title} has no key {key}"));
            }
        }
        match self.create_as_dry_run(Resource::Pod, pod).await {
            Ok(admitted) => Ok(Verdict::Admitted(admitted.data)),
            Err(error) if error.is_forbidden() => {
                tracing::warn!(%error, "pods are replaced without a dry run");
                Ok(Verdict::Unknown)
            }
            Err(error) => {
                let answer = error.answer().ok_or_else(|| error.to_string())?;
                match Rejection::read(answer) {
                    Some(rejection) => Ok(Verdict::OverQuota(rejection)),
                    None => Err(format!("in a dry run, {answer}")),
                }
            }
        }
    }
}
