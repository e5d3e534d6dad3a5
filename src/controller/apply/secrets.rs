//! Reads and writes an Etcd's Secrets.

use std::collections::BTreeMap;

use futures_util::future::try_join_all;
use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::Secret as KubernetesSecret;
use kube::ResourceExt as _;
use kube::api::{Patch, PatchParams};
use kube::core::DynamicObject;
use serde_json::{Value, json};

use super::client::Namespaced;
use crate::base::kubernetes::{CallError, Target};
use crate::controller::etcd::Etcd;
use crate::controller::kind::Resource;
use crate::controller::observe::secrets::secret_names;
use crate::controller::render::protection::Protection;
use crate::controller::render::{MANAGED_BY, MANAGER, PART_OF, common_labels};
use crate::controller::secret::Secret;

/// Reads the Secrets that an Etcd needs, each by `get`, and skips missing ones. `present` is the
/// running pods' TLS and authentication settings, whose Secrets the spec may no longer name.
pub(super) async fn read_secrets<F>(
    etcd: &Etcd,
    present: Option<&Protection>,
    get: impl Fn(String) -> F,
) -> Result<Vec<Secret>, CallError>
where
    F: Future<Output = Result<Option<DynamicObject>, CallError>>,
{
    let mut names = secret_names(etcd, present);
    // A reference without a name can't be requested.
    names.remove("");
    let mut secrets = Vec::new();
    for found in try_join_all(names.into_iter().map(get)).await?.into_iter().flatten() {
        let target = Target::in_namespace("get", "secrets", &etcd.namespace, &found.name_any());
        // Drop the parser's error, which could quote a secret value.
        secrets.push(convert_secret(
            found.try_parse().map_err(|_| target.unexpected_answer("the answer is no Secret"))?,
        ));
    }

    Ok(secrets)
}

impl Namespaced<'_> {
    /// Replaces the data of a Secret that has a resource version, and creates any other Secret.
    pub(super) async fn put_secret(self, etcd: &Etcd, secret: &Secret) -> Result<(), CallError> {
        let data: BTreeMap<_, _> = secret
            .data
            .iter()
            .map(|(key, value)| (key.clone(), ByteString(value.to_vec())))
            .collect();
        if let Some(version) = &secret.version {
            let (api, target) = self.request("patch", Resource::Secret, &secret.name);
            let patch = Patch::Strategic(
                json!({"metadata": {"resourceVersion": version}, "data": replacement_patch(&data)}),
            );
            target.call(api.patch_metadata(&secret.name, &PatchParams::default(), &patch)).await?;
        } else {
            let metadata = json!({"name": secret.name, "labels": common_labels(&etcd.name)});
            let new = json!({
                "apiVersion": "v1",
                "kind": "Secret",
                "metadata": metadata,
                "type": secret.kind,
                "data": data
            });
            self.create(Resource::Secret, &new).await?;
        }

        tracing::info!(namespace = %etcd.namespace, name = %etcd.name, secret = %secret.name, "wrote a Secret");
        Ok(())
    }
}

/// Returns the strategic merge patch that replaces all values.
fn replacement_patch(data: &BTreeMap<String, ByteString>) -> Value {
    data.iter()
        .map(|(key, value)| (key.as_str(), json!(value)))
        .chain([("$patch", json!("replace"))])
        .collect()
}

fn convert_secret(secret: KubernetesSecret) -> Secret {
    let mut labels = secret.metadata.labels.unwrap_or_default();
    let is_ours = labels.get(MANAGED_BY).is_some_and(|manager| manager == MANAGER);
    Secret {
        name: secret.metadata.name.unwrap_or_default(),
        version: secret.metadata.resource_version,
        etcd: if is_ours { labels.remove(PART_OF) } else { None },
        kind: secret.type_.unwrap_or_default(),
        data: secret.data.into_iter().flatten().map(|(key, value)| (key, value.0.into())).collect(),
    }
}
