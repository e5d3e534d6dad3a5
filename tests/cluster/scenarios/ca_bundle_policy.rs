//! The server's account changes only `caBundle`. The other fields come from the API server's own
//! schema.

use std::collections::BTreeSet;
use std::time::Duration;

use serde_json::{Value, json};

use super::under_load::{SETTLES_SOON, a_new_ca};
use crate::harness::api::{Api, Content};
use crate::harness::installed::{manifests, with_image};
use crate::harness::{Installed, Options, eventually};

const GROUP: &str = "apis/admissionregistration.k8s.io/v1";

/// Returns a valid other value for each field, as a merge patch of its parent. The fields without
/// one have a reason.
fn changes() -> Value {
    let selector = json!({"matchLabels": {"a": "b"}});
    let rule = json!({
        "apiGroups": [""],
        "apiVersions": ["v1"],
        "operations": ["CREATE"],
        "resources": ["secrets"]
    });
    let owner = json!({"apiVersion": "v1", "kind": "Namespace", "name": "gone", "uid": "1"});

    json!({
        "": {
            "apiVersion": "fixed",
            "kind": "fixed",
            "metadata": "below",
            "webhooks": {"webhooks": null}
        },
        "/metadata": {
            "annotations": {"annotations": {"cert-manager.io/inject-ca-from": "a/b"}},
            "finalizers": {"finalizers": ["a.example/b"]},
            "generateName": {"generateName": "a"},
            "labels": {"labels": null},
            "ownerReferences": {"ownerReferences": [owner]},
            "creationTimestamp": "fixed",
            "deletionGracePeriodSeconds": "fixed",
            "deletionTimestamp": "fixed",
            "name": "fixed", "namespace": "fixed", "selfLink": "not stored", "uid": "fixed",
            "generation": "changes along",
            "managedFields": "changes along",
            "resourceVersion": "changes along",
        },
        "/webhooks/0": {
            "admissionReviewVersions": {"admissionReviewVersions": ["v1beta1"]},
            "clientConfig": "below",
            "failurePolicy": [{"failurePolicy": "Fail"}, {"failurePolicy": "Ignore"}],
            "matchConditions": {"matchConditions": null},
            "matchPolicy": {"matchPolicy": "Exact"},
            "name": {"name": "other.etcd-warden.dev"},
            "namespaceSelector": {"namespaceSelector": selector},
            "objectSelector": {"objectSelector": selector},
            "reinvocationPolicy": {"reinvocationPolicy": "Never"},
            "rules": {"rules": [rule]},
            "sideEffects": {"sideEffects": "NoneOnDryRun"},
            "timeoutSeconds": {"timeoutSeconds": 30},
        },
        "/webhooks/0/clientConfig": {
            "caBundle": "allowed",
            "service": {"service": {"port": 444}},
            "url": {"service": null, "url": "https://127.0.0.1:1"},
        },
    })
}

/// Returns the fields of the schema whose name ends like this.
fn fields<'a>(document: &'a Value, name: &str) -> BTreeSet<&'a String> {
    let mut schemas = document["components"]["schemas"].as_object().unwrap().iter();
    let (_, schema) = schemas.find(|(key, _)| key.ends_with(&format!(".{name}"))).unwrap();
    schema["properties"].as_object().unwrap().keys().collect()
}

fn every_other_field_is_rejected(api: &Api, kind: &str) {
    let document = api.get(&format!("/openapi/v3/{GROUP}")).ok();
    let address = format!("/{GROUP}/{}webhookconfigurations/etcd-warden", kind.to_lowercase());
    let stored = api.get(&address).ok();

    // RBAC would reject the verb, and so hide the policy.
    let server = json!({
        "username": "system:serviceaccount:etcd-warden:etcd-warden",
        "groups": ["system:masters"]
    });
    let put = |object: &Value, user: &Value| {
        api.request("PUT", &format!("{address}?dryRun=All"), Some((object, Content::Object)), user)
    };
    let changes = changes();

    for (parent, schema) in [
        ("", format!("{kind}WebhookConfiguration")),
        ("/metadata", "ObjectMeta".to_owned()),
        ("/webhooks/0", format!("{kind}Webhook")),
        ("/webhooks/0/clientConfig", "WebhookClientConfig".to_owned()),
    ] {
        for field in fields(&document, &schema) {
            let patches = match &changes[parent][field] {
                Value::Null => panic!("{parent}/{field} needs a value in this test"),
                Value::String(_) => continue,
                Value::Array(patches) => patches.clone(),
                patch => vec![patch.clone()],
            };

            let mut objects = patches.iter().map(|patch| {
                let mut object = stored.clone();
                json_patch::merge(object.pointer_mut(parent).unwrap(), patch);
                object
            });
            let edited = objects.find(|object| *object != stored).unwrap();
            put(&edited, &Value::Null).ok();

            eventually(Duration::from_secs(10), &format!("{parent}/{field} is rejected"), || {
                let answer = put(&edited, &server);
                if answer.message().contains("changes only clientConfig.caBundle") {
                    Ok(())
                } else {
                    Err(answer.body.to_string())
                }
            });
        }
    }
}

#[test]
#[ignore = "needs a test bed and the image: tests/run scenarios"]
fn server_rotates_its_ca_and_changes_nothing_else() {
    for minor in ["1.30", "1.36"] {
        let bed = with_image(&Options { kubernetes: Some(minor), ..Options::default() });
        let installed = Installed::on(bed, &manifests("next-to-druid"));
        installed.apply("crd");
        installed.apply_again();
        installed.set(&SETTLES_SOON);

        for kind in ["Mutating", "Validating"] {
            every_other_field_is_rejected(&installed.bed.api(), kind);
        }

        a_new_ca(&installed);
        installed.rejects();
    }
}
