//! Tests that the webhook configurations cover exactly the requests that the rules check.

use super::yaml::{NAME, list, object, objects, text, texts};
use etcd_warden::internal::rules::{Check, RULES, Rule};
use serde_json::{Value, json};
use std::collections::BTreeSet;

type Asked = BTreeSet<(String, String)>;

fn webhook(kind: &str) -> Value {
    let configuration = object("base/registration.yaml", kind);
    assert_eq!(configuration["metadata"]["name"], NAME);
    let webhooks = list(&configuration["webhooks"]);
    assert_eq!(webhooks.len(), if kind.starts_with("Mutating") { 2 } else { 1 }, "{kind}");
    webhooks[0].clone()
}

#[test]
fn second_mutating_webhook_gets_what_the_first_has_marked() {
    let mut first = webhook("MutatingWebhookConfiguration");
    let second = &object("base/registration.yaml", "MutatingWebhookConfiguration")["webhooks"][1];
    let marked = text(&second["matchConditions"][0]["expression"]);
    assert!(text(&first["matchConditions"][0]["expression"]).ends_with(&format!("|| {marked}")));

    for field in ["name", "matchConditions", "reinvocationPolicy"] {
        first[field] = second[field].clone();
    }
    assert_eq!(first, *second);
}

#[test]
fn both_webhooks_have_the_same_conditions_for_a_status() {
    let mutating = webhook("MutatingWebhookConfiguration");
    let validating = webhook("ValidatingWebhookConfiguration");
    assert_eq!(list(&mutating["matchConditions"])[1..], list(&validating["matchConditions"])[1..]);
}

/// Returns the operations and resources for which the API server calls a webhook.
fn asked(webhook: &Value) -> Asked {
    let mut asked = Asked::new();
    for rule in list(&webhook["rules"]) {
        assert_eq!(rule["apiGroups"], json!(["druid.gardener.cloud"]));
        assert_eq!(rule["apiVersions"], json!(["v1alpha1"]));
        assert_eq!(rule["scope"], "Namespaced");
        for operation in texts(&rule["operations"]) {
            asked
                .extend(texts(&rule["resources"]).iter().map(|resource| pair(operation, resource)));
        }
    }

    asked
}

fn pair(operation: &str, resource: &str) -> (String, String) {
    (operation.to_owned(), resource.to_owned())
}

fn validated(rule: &Rule) -> Asked {
    let mut validated = Asked::new();
    for check in rule.checks {
        let (operations, resource): (&[&str], &str) = match check {
            Check::Field | Check::Object(_) => (&["CREATE", "UPDATE"], "etcds"),
            Check::Created(_) => (&["CREATE"], "etcds"),
            Check::Changed(_) | Check::Frozen(_) => (&["UPDATE"], "etcds"),
            Check::Status(_) => (&["UPDATE"], "etcds/status"),
            Check::Deleted(_) => (&["DELETE"], "etcds"),
        };
        validated.extend(operations.iter().map(|operation| pair(operation, resource)));
    }

    validated.extend(rule.scale.then(|| pair("UPDATE", "etcds/scale")));
    validated
}

#[test]
fn validating_webhook_covers_exactly_the_rules() {
    let validated: Asked = RULES.iter().flat_map(validated).collect();
    assert_eq!(asked(&webhook("ValidatingWebhookConfiguration")), validated);
}

#[test]
fn mutating_webhook_sees_all_that_the_crd_can_reject() {
    let written: Asked =
        RULES.iter().flat_map(validated).filter(|(operation, _)| operation != "DELETE").collect();
    assert_eq!(asked(&webhook("MutatingWebhookConfiguration")), written);
}

#[test]
fn webhooks_call_the_service_and_time_out_after_5_s() {
    let service = object("base/server.yaml", "Service");
    let port = &service["spec"]["ports"][0]["port"];
    for (kind, path, on_failure) in [
        ("ValidatingWebhookConfiguration", "/validate", "Fail"),
        ("MutatingWebhookConfiguration", "/mutate", "Ignore"),
    ] {
        let webhook = webhook(kind);
        let dialled = json!({"name": NAME, "namespace": NAME, "path": path, "port": port});
        assert_eq!(
            webhook["clientConfig"],
            json!({"service": dialled}),
            "{kind}: the server writes caBundle"
        );
        assert_eq!(webhook["failurePolicy"], on_failure);
        assert_eq!(webhook["timeoutSeconds"], 5);
        assert_eq!(webhook["sideEffects"], "None");
        assert_eq!(webhook["matchPolicy"], "Equivalent");
        assert_eq!(webhook["admissionReviewVersions"], json!(["v1"]));

        // An Etcd can be broken in any namespace, and users could set a label that excludes their
        // objects.
        assert_eq!(
            (&webhook["namespaceSelector"], &webhook["objectSelector"]),
            (&Value::Null, &Value::Null)
        );
    }

    assert_eq!(webhook("MutatingWebhookConfiguration")["reinvocationPolicy"], "IfNeeded");
}

/// If an expression reads a missing field, it fails, and the API server rejects the write. So `?`
/// must mark every field except for those of the request itself.
#[test]
fn match_conditions_survive_missing_fields() {
    for kind in ["ValidatingWebhookConfiguration", "MutatingWebhookConfiguration"] {
        for condition in list(&webhook(kind)["matchConditions"]) {
            let expression = text(&condition["expression"]);
            for parent in ["object.", "oldObject.", "metadata.", "status.", "subResource."] {
                for (at, _) in expression.match_indices(parent) {
                    let rest = &expression[at + parent.len()..];
                    assert!(
                        rest.starts_with('?') || rest.starts_with("orValue("),
                        "{parent}{rest}"
                    );
                }
            }
        }
    }
}

#[test]
fn warn_only_component_patches_the_existing_webhook() {
    let component = object("components/warn-only/kustomization.yaml", "Component");
    let patches = list(&component["patches"]).iter().map(|patch| text(&patch["patch"]));
    let name = format!("name: {}", text(&webhook("ValidatingWebhookConfiguration")["name"]));
    assert!(
        patches
            .clone()
            .any(|patch| patch.contains(&name) && patch.contains("failurePolicy: Ignore"))
    );
}

#[test]
fn cert_manager_certifies_the_service_of_the_webhooks() {
    let injected =
        ["components/cert-manager/mutating.yaml", "components/cert-manager/validating.yaml"]
            .map(objects)
            .concat();
    let kinds: BTreeSet<&str> = injected.iter().map(|object| text(&object["kind"])).collect();
    assert_eq!(
        kinds,
        BTreeSet::from(["MutatingWebhookConfiguration", "ValidatingWebhookConfiguration"])
    );

    let issued = objects("components/cert-manager/issuers.yaml");
    for object in &injected {
        let from = text(&object["metadata"]["annotations"]["cert-manager.io/inject-ca-from"]);
        let certificate = issued.iter().find(|issued| {
            issued["kind"] == "Certificate"
                && from == format!("{NAME}/{}", text(&issued["metadata"]["name"]))
        });
        let certificate = certificate.unwrap_or_else(|| panic!("no Certificate {from}"));
        assert_eq!(certificate["spec"]["dnsNames"], json!([format!("{NAME}.{NAME}.svc")]));

        let files = object_of_volume();
        assert_eq!(certificate["spec"]["secretName"], files);
    }
}

fn object_of_volume() -> Value {
    let files = object("components/cert-manager/files.yaml", "Deployment");
    files["spec"]["template"]["spec"]["volumes"][0]["secret"]["secretName"].clone()
}
