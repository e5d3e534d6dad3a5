//! Reads and writes an Etcd's Secrets, and its Certificates of cert-manager. They are read by name and aren't watched: a watch
//! would need the permission to list all Secrets.

use std::collections::BTreeMap;

use futures_util::future::try_join_all;
use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::Secret as KubernetesSecret;
use kube::api::{ObjectMeta, Patch, PatchParams, PostParams};
use kube::core::{ApiResource, DynamicObject, GroupVersionKind};
use kube::{Api, Client};
use serde_json::{Value, json};

use super::reconciler::Reconciler;
use crate::controller::decide::Reconciliation;
use crate::controller::etcd::Etcd;
use crate::controller::observe::secrets::secret_names;
use crate::controller::plan::certificate_names;
use crate::controller::render::protection::Protection;
use crate::controller::render::{MANAGED_BY, MANAGER, PART_OF};
use crate::controller::secret::Secret;
use crate::kubernetes::{CallError, Target};

const CERTIFICATES: &str = "certificates.cert-manager.io";

/// Reads the Secrets that exist. `present` is what the pods have.
pub(super) async fn read_secrets(
    client: &Client,
    etcd: &Etcd,
    present: Option<&Protection>,
) -> Result<Vec<Secret>, CallError> {
    let api: Api<KubernetesSecret> = Api::namespaced(client.clone(), &etcd.namespace);
    let names = secret_names(etcd, present);
    let names = names.iter().filter(|name| !name.is_empty());
    let found = names
        .map(|name| Target::in_namespace("get", "secrets", &etcd.namespace, name).call(api.get_opt(name)));
    Ok(try_join_all(found).await?.into_iter().flatten().map(read).collect())
}

impl Reconciler {
    pub(super) async fn certificates(&self, etcd: &Etcd) -> Result<BTreeMap<String, Value>, CallError> {
        let mut all = BTreeMap::new();
        for name in certificate_names(etcd) {
            let target = Target::in_namespace("get", CERTIFICATES, &etcd.namespace, &name);
            match target.call(self.certificates_of(etcd).get(&name)).await {
                Err(error) if error.is_not_found() => {}
                found => drop(all.insert(name, json!(found?))),
            }
        }
        Ok(all)
    }

    /// Stops at the first failure: a certificate must not be stored without its CA.
    pub(super) async fn write_secrets(&self, etcd: &Etcd, decided: &Reconciliation) -> Result<(), CallError> {
        let api: Api<KubernetesSecret> = Api::namespaced(self.client.clone(), &etcd.namespace);
        for secret in &decided.secrets {
            self.health.metrics.writes.inc();
            let target = |verb| Target::in_namespace(verb, "secrets", &etcd.namespace, &secret.name);
            let data: BTreeMap<_, _> =
                secret.data.iter().map(|(key, value)| (key.clone(), ByteString(value.to_vec()))).collect();
            if let Some(version) = &secret.version {
                let patch = json!({"metadata": {"resourceVersion": version}, "data": replaced(&data)});
                target("patch")
                    .call(api.patch_metadata(&secret.name, &PatchParams::default(), &Patch::Strategic(patch)))
                    .await?;
            } else {
                let labels = [(MANAGED_BY, MANAGER), (PART_OF, &etcd.name)]
                    .map(|(key, value)| (key.to_owned(), value.to_owned()));
                let metadata = ObjectMeta {
                    name: Some(secret.name.clone()),
                    labels: Some(labels.into()),
                    ..ObjectMeta::default()
                };
                let new = KubernetesSecret {
                    metadata,
                    type_: Some(secret.kind.clone()),
                    data: Some(data),
                    ..KubernetesSecret::default()
                };
                target("create").call(api.create(&PostParams::default(), &new)).await?;
            }
            tracing::info!(namespace = %etcd.namespace, name = %etcd.name, secret = %secret.name, "wrote a Secret");
        }
        for certificate in &decided.certificates {
            self.health.metrics.writes.inc();
            let name = certificate.pointer("/metadata/name").and_then(Value::as_str).unwrap_or_default();
            let (target, params) = (
                Target::in_namespace("patch", CERTIFICATES, &etcd.namespace, name),
                PatchParams::apply(MANAGER).force(),
            );
            match target
                .clone()
                .call(self.certificates_of(etcd).patch(name, &params, &Patch::Apply(certificate)))
                .await
            {
                Err(error) if error.is_not_found() => {
                    return Err(target.odd("the resource doesn't exist: install cert-manager"));
                }
                written => drop(written?),
            }
        }
        Ok(())
    }

    fn certificates_of(&self, etcd: &Etcd) -> Api<DynamicObject> {
        let resource = ApiResource::from_gvk(&GroupVersionKind::gvk("cert-manager.io", "v1", "Certificate"));
        Api::namespaced_with(self.client.clone(), &etcd.namespace, &resource)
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
