//! Reads the CA bundles of the webhook configurations, and applies only that field.
//!
//! Server-side apply makes [`FIELD_MANAGER`] a co-owner of each entry in `webhooks`. That matters
//! for an upgrade that removes a webhook: the API server rejects it under `kubectl apply
//! --server-side`, because the entry would remain with nothing but the bundle. A client-side
//! `kubectl apply` or `kubectl edit` can still delete the entry.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ManagedFieldsEntry;
use kube::core::{ApiResource, DynamicObject, GroupVersionKind};
use serde_json::{Value, json};

use super::authority::Certificate;

/// The field manager that owns `clientConfig.caBundle`.
pub(super) const FIELD_MANAGER: &str = "etcd-warden-ca-bundle";

const GROUP: &str = "admissionregistration.k8s.io";
const VERSION: &str = "v1";

/// A kind of webhook configuration.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct ConfigurationKind {
    pub(super) name: &'static str,
    /// The resource and the API group, as named in an RBAC rule.
    pub(super) resource: &'static str,
    plural: &'static str,
}

/// Both kinds. The configurations for etcd-warden have the same name in each kind.
pub(super) const KINDS: [ConfigurationKind; 2] = [
    ConfigurationKind {
        name: "ValidatingWebhookConfiguration",
        resource: "validatingwebhookconfigurations.admissionregistration.k8s.io",
        plural: "validatingwebhookconfigurations",
    },
    ConfigurationKind {
        name: "MutatingWebhookConfiguration",
        resource: "mutatingwebhookconfigurations.admissionregistration.k8s.io",
        plural: "mutatingwebhookconfigurations",
    },
];

impl ConfigurationKind {
    pub(super) fn api_resource(self) -> ApiResource {
        let kind = GroupVersionKind::gvk(GROUP, VERSION, self.name);
        ApiResource::from_gvk_with_plural(&kind, self.plural)
    }

    pub(super) fn api_version() -> String {
        format!("{GROUP}/{VERSION}")
    }
}

/// A webhook configuration, reduced to the CA bundles.
#[derive(Clone, Debug, Default)]
pub(super) struct WebhookConfiguration {
    pub(super) uid: String,
    /// Name and CA bundle of each webhook.
    bundles: Vec<(String, Vec<u8>)>,
    managed: Vec<ManagedFieldsEntry>,
}

impl WebhookConfiguration {
    pub(super) fn from_object(object: DynamicObject) -> Self {
        let hooks = object.data.get("webhooks").and_then(Value::as_array);
        let bundles = hooks.into_iter().flatten().map(|hook| {
            let text =
                |place: &str| hook.pointer(place).and_then(Value::as_str).unwrap_or_default();
            let bundle = STANDARD.decode(text("/clientConfig/caBundle")).unwrap_or_default();
            (text("/name").to_owned(), bundle)
        });

        Self {
            uid: object.metadata.uid.unwrap_or_default(),
            bundles: bundles.collect(),
            managed: object.metadata.managed_fields.unwrap_or_default(),
        }
    }

    /// Returns every certificate that one of the webhooks trusts.
    pub(super) fn trusted(&self) -> impl Iterator<Item = Certificate> {
        self.bundles.iter().flat_map(|(_, bundle)| Certificate::all(bundle))
    }

    /// Whether every webhook trusts a certificate.
    pub(super) fn all_trust(&self, certificate: &Certificate) -> bool {
        self.bundles.iter().all(|(_, bundle)| Certificate::all(bundle).contains(certificate))
    }

    /// Whether every webhook has exactly this CA bundle.
    pub(super) fn all_have_bundle(&self, bundle: &str) -> bool {
        self.bundles.iter().all(|(_, found)| found == bundle.as_bytes())
    }

    /// Returns the webhooks' names and bundles as bytes. If they differ from the bytes after the
    /// last patch, another client has changed the configuration.
    pub(super) fn fingerprint(&self) -> Vec<u8> {
        self.bundles
            .iter()
            .flat_map(|(name, bundle)| [name.as_bytes(), b"\0", bundle])
            .flatten()
            .copied()
            .collect()
    }

    /// Returns the patch to apply: the CA bundle of every webhook, and nothing else. The uid
    /// prevents the patch from creating a configuration that was deleted in the meantime.
    pub(super) fn bundle_patch(&self, kind: ConfigurationKind, name: &str, bundle: &str) -> Value {
        let bundle = STANDARD.encode(bundle);
        let hooks: Vec<Value> = self
            .bundles
            .iter()
            .map(|(webhook, _)| json!({"name": webhook, "clientConfig": {"caBundle": bundle}}))
            .collect();

        json!({
            "apiVersion": ConfigurationKind::api_version(),
            "kind": kind.name,
            "metadata": {"name": name, "uid": self.uid},
            "webhooks": hooks
        })
    }

    /// Returns the field manager that last wrote a bundle, other than [`FIELD_MANAGER`], with the
    /// operation. Returns `None` if there is none, for example because the writer removed the
    /// field, and so doesn't own the field.
    pub(super) fn writer(&self) -> Option<String> {
        let others = self.managed.iter().filter(|entry| {
            entry.manager.as_deref() != Some(FIELD_MANAGER)
                && entry.fields_v1.as_ref().is_some_and(|fields| owns_bundle(&fields.0))
        });
        let latest = others.max_by_key(|entry| entry.time.as_ref().map(|time| time.0))?;
        let text = |text: &Option<String>| text.clone().unwrap_or_else(|| "unknown".to_owned());
        Some(format!("field manager {:?} ({})", text(&latest.manager), text(&latest.operation)))
    }
}

fn owns_bundle(fields: &Value) -> bool {
    let hooks = fields.get("f:webhooks").and_then(Value::as_object);
    hooks.into_iter().flatten().any(|(_, hook)| {
        hook.get("f:clientConfig").is_some_and(|config| config.get("f:caBundle").is_some())
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn hooks(object: &Value) -> WebhookConfiguration {
        WebhookConfiguration::from_object(serde_json::from_value(object.clone()).unwrap())
    }

    fn configuration(bundles: &[&str]) -> Value {
        let webhooks: Vec<Value> = bundles
            .iter()
            .enumerate()
            .map(|(index, bundle)| {
                json!({
                    "name": format!("hook-{index}"),
                    "clientConfig": {
                        "caBundle": STANDARD.encode(bundle),
                        "service": {"name": "s", "namespace": "n"}
                    }
                })
            })
            .collect();
        json!({
            "apiVersion": ConfigurationKind::api_version(),
            "kind": KINDS[0].name,
            "metadata": {"name": "w", "uid": "u"},
            "webhooks": webhooks
        })
    }

    #[test]
    fn patch_contains_only_the_bundles() {
        let hooks = hooks(&configuration(&["one", "two"]));
        let bundle = STANDARD.encode("new");
        assert_eq!(
            hooks.bundle_patch(KINDS[0], "w", "new"),
            json!({
                "apiVersion": "admissionregistration.k8s.io/v1",
                "kind": "ValidatingWebhookConfiguration",
                "metadata": {"name": "w", "uid": "u"},
                "webhooks": [
                    {"name": "hook-0", "clientConfig": {"caBundle": bundle}},
                    {"name": "hook-1", "clientConfig": {"caBundle": bundle}}
                ]
            })
        );
    }

    #[test]
    fn have_requires_bundle_in_every_webhook() {
        assert!(hooks(&configuration(&["a", "a"])).all_have_bundle("a"));
        assert!(!hooks(&configuration(&["a", "b"])).all_have_bundle("a"));
        assert!(hooks(&configuration(&[])).all_have_bundle("a"));
        assert!(
            !hooks(&json!({"metadata": {}, "webhooks": [{"name": "x", "clientConfig": {}}]}))
                .all_have_bundle("a")
        );
    }

    #[test]
    fn writer_returns_latest_other_manager() {
        let entry = |manager: &str, operation: &str, time: &str, field: &str| {
            json!({
                "manager": manager,
                "operation": operation,
                "time": time,
                "apiVersion": "v1",
                "fieldsType": "FieldsV1",
                "fieldsV1": {"f:webhooks": {"k:{\"name\":\"x\"}": {"f:clientConfig": {field: {}}}}}
            })
        };

        let mut object = configuration(&["a"]);
        object["metadata"]["managedFields"] = json!([
            entry("argocd", "Apply", "2026-01-01T00:00:00Z", "f:caBundle"),
            entry("kubectl-edit", "Update", "2026-01-02T00:00:00Z", "f:caBundle"),
            entry("helm", "Update", "2026-01-04T00:00:00Z", "f:service"),
            entry(FIELD_MANAGER, "Apply", "2026-01-05T00:00:00Z", "f:caBundle"),
        ]);

        assert_eq!(hooks(&object).writer().unwrap(), "field manager \"kubectl-edit\" (Update)");
        assert_eq!(hooks(&configuration(&["a"])).writer(), None);
    }
}
