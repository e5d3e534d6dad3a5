//! Reads and writes an Etcd's Secrets, and its Certificates of cert-manager. They are read by name and aren't watched: a watch
//! would need the permission to list all Secrets.

use std::collections::BTreeMap;

use futures_util::future::try_join_all;
use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::Secret as KubernetesSecret;
use kube::Api;
use kube::api::{Patch, PatchParams};
use serde_json::{Value, json};

use super::client::Namespaced;
use crate::controller::change::secrets::certificate_names;
use crate::controller::etcd::Etcd;
use crate::controller::kind::Resource;
use crate::controller::observe::secrets::secret_names;
use crate::controller::render::protection::Protection;
use crate::controller::render::{MANAGED_BY, MANAGER, PART_OF, common_labels};
use crate::controller::secret::Secret;
use crate::kubernetes::{CallError, Target};

impl Namespaced<'_> {
    /// Reads the Secrets that exist. `present` is what the pods have.
    pub(super) async fn secrets(
        self,
        etcd: &Etcd,
        present: Option<&Protection>,
    ) -> Result<Vec<Secret>, CallError> {
        let names = secret_names(etcd, present);
        let found =
            try_join_all(names.iter().filter(|name| !name.is_empty()).map(|name| self.secret(name))).await?;
        Ok(found.into_iter().flatten().collect())
    }

    pub(super) async fn secret(self, name: &str) -> Result<Option<Secret>, CallError> {
        let api: Api<KubernetesSecret> = Api::namespaced(self.client.clone(), self.namespace);
        Ok(Target::in_namespace("get", "secrets", self.namespace, name)
            .call(api.get_opt(name))
            .await?
            .map(read))
    }

    pub(super) async fn certificates(self, etcd: &Etcd) -> Result<BTreeMap<String, Value>, CallError> {
        let mut all = BTreeMap::new();
        for name in certificate_names(etcd) {
            all.extend(self.get(Resource::Certificate, &name).await?.map(|found| (name, json!(found))));
        }
        Ok(all)
    }

    pub(super) async fn put_secret(self, etcd: &Etcd, secret: &Secret) -> Result<(), CallError> {
        let data: BTreeMap<_, _> =
            secret.data.iter().map(|(key, value)| (key.clone(), ByteString(value.to_vec()))).collect();
        if let Some(version) = &secret.version {
            let (api, target) = self.request("patch", Resource::Secret, &secret.name);
            let patch =
                Patch::Strategic(json!({"metadata": {"resourceVersion": version}, "data": replaced(&data)}));
            target.call(api.patch_metadata(&secret.name, &PatchParams::default(), &patch)).await?;
        } else {
            let metadata = json!({"name": secret.name, "labels": common_labels(&etcd.name)});
            let new = json!({"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "type": secret.kind, "data": data});
            self.create(Resource::Secret, &new, false).await?;
        }
        tracing::info!(namespace = %etcd.namespace, name = %etcd.name, secret = %secret.name, "wrote a Secret");
        Ok(())
    }
}

/// Returns the strategic merge patch that replaces all values.
fn replaced(data: &BTreeMap<String, ByteString>) -> Value {
    data.iter()
        .map(|(key, value)| (key.as_str(), json!(value)))
        .chain([("$patch", json!("replace"))])
        .collect()
}

fn read(secret: KubernetesSecret) -> Secret {
    let mut labels = secret.metadata.labels.unwrap_or_default();
    Secret {
        name: secret.metadata.name.unwrap_or_default(),
        version: secret.metadata.resource_version,
        etcd: labels
            .remove(PART_OF)
            .filter(|_| labels.get(MANAGED_BY).is_some_and(|manager| manager == MANAGER)),
        kind: secret.type_.unwrap_or_default(),
        data: secret.data.into_iter().flatten().map(|(key, value)| (key, value.0.into())).collect(),
    }
}
