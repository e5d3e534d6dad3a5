//! Creates Etcds as dry runs, and reads from the answers which webhook has seen them.

use std::time::Duration;

use kube::Client;
use kube::api::PostParams;
use kube::client::Body;
use kube::core::{Request, Status};
use serde_json::{Value, json};

use crate::base::kubernetes::{CallError, Target};
use crate::base::text::WOULD_BE_REJECTED;
use crate::etcd::{DEFINITION, GROUP, Operator, RESOURCE, VERSION};
use crate::lint::manifest;
use crate::rules::{CANONICAL_URL, ids};

const ETCD: &str = include_str!("probe.yaml");

/// The URL of that Etcd which `/mutate` respells, and its spelling afterwards.
const URL_POINTER: &str = "/spec/etcd/additionalAdvertisePeerURLs/0/urls/0";
const RESPELLED_URL: &str = "https://check.example:2380";

/// Longer than the API server waits for webhooks that hang, so that its error names them.
const TIMEOUT: Duration = Duration::from_secs(40);

/// An Etcd that causes one finding.
#[derive(Clone, Copy, Debug)]
pub(super) struct Probe {
    /// The id of the finding.
    pub(super) id: &'static str,
    /// Returns the merge patch of the spec.
    patch: fn() -> Value,
}

/// Accepted Etcds with a warning, which only `/validate` sends. There are several, since an
/// administrator can raise any warning or switch it off.
pub(super) const WARNED: [Probe; 3] = [
    Probe {
        id: "large-quota",
        patch: || json!({"etcd": {"quota": "9Gi"}, "storageCapacity": "100Gi"}),
    },
    Probe {
        id: "compaction-off",
        patch: || json!({"sharedConfig": {"autoCompactionRetention": "0"}}),
    },
    Probe { id: "even-replicas", patch: || json!({"replicas": 2}) },
];

/// An Etcd with a mistake that no CRD rejects.
pub(super) const FAULTY: Probe =
    Probe { id: "labels", patch: || json!({"labels": {"check": "not a label"}}) };

/// The API server's answer to a dry run.
#[derive(Debug, Default)]
pub(super) struct Answer {
    warnings: Vec<String>,
    /// The Etcd as it would be stored, or `null`.
    object: Value,
    pub(super) error: Option<Status>,
}

impl Probe {
    fn etcd(self, operator: Operator) -> Value {
        let file = manifest::read(ETCD);
        let etcd = file.documents.first().map(|document| document.root(ETCD).value());
        let mut etcd = etcd.unwrap_or_default();
        json_patch::merge(&mut etcd, &json!({"spec": (self.patch)()}));

        // Only etcd-druid needs the field. Its warning could be raised.
        if operator == Operator::Warden {
            json_patch::merge(&mut etcd, &json!({"spec": {"backup": {"tls": null}}}));
        }
        etcd
    }

    /// Creates the Etcd as a dry run. kube's `Api` would drop the warnings.
    pub(super) async fn send(
        self,
        client: &Client,
        namespace: &str,
        operator: Operator,
    ) -> Result<Answer, CallError> {
        let path = format!("/apis/{GROUP}/{VERSION}/namespaces/{namespace}/{RESOURCE}");
        let dry_run = PostParams { dry_run: true, ..PostParams::default() };
        let request = Request::new(path).create(&dry_run, self.etcd(operator).to_string().into());
        let exchange = async {
            let request = request.map_err(kube::Error::BuildRequest)?;
            let (head, body) = client.send(request.map(Body::from)).await?.into_parts();
            let body = body.collect_bytes().await?;

            let warnings = head.headers.get_all("warning").into_iter();
            let warnings = warnings.map(|text| String::from_utf8_lossy(text.as_bytes()).into());
            Ok(Answer::new(head.status.as_u16(), warnings.collect(), &body))
        };

        target(namespace).call_within(TIMEOUT, exchange).await
    }
}

/// Names a dry run in errors.
pub(super) fn target(namespace: &str) -> Target {
    Target { verb: "create", ..Target::list(DEFINITION, Some(namespace)) }
}

impl Answer {
    pub(super) fn new(code: u16, warnings: Vec<String>, body: &[u8]) -> Self {
        if (200..300).contains(&code) {
            let object = serde_json::from_slice(body).unwrap_or_default();
            return Self { warnings, object, error: None };
        }

        // The API server answers an unknown path in plain text.
        let status = serde_json::from_slice(body)
            .unwrap_or_else(|_| Status::failure(String::from_utf8_lossy(body).trim(), ""));
        Self { warnings, object: Value::Null, error: Some(status.with_code(code)) }
    }

    /// Whether `/mutate` has respelled the URL. A failed request has only the warning.
    pub(super) fn is_mutated(&self) -> bool {
        self.object.pointer(URL_POINTER).is_some_and(|url| url == RESPELLED_URL)
            || self.warns_of(CANONICAL_URL)
    }

    /// Whether the CRD has no field for the URL, so that `/mutate` had nothing to respell.
    pub(super) fn is_pruned(&self) -> bool {
        self.error.is_none() && self.object.pointer(URL_POINTER).is_none()
    }

    pub(super) fn warns_of(&self, id: &str) -> bool {
        self.warnings.iter().any(|warning| has_id(warning, id))
    }

    /// Whether one of our rules rejects the Etcd, or would without warn-only mode. The audit log
    /// records such a request.
    pub(super) fn breaks_a_rule(&self) -> bool {
        self.warnings.iter().any(|warning| warning.contains(WOULD_BE_REJECTED))
            || ids().any(|id| self.is_rejected_by(id))
    }

    pub(super) fn is_rejected_by(&self, id: &str) -> bool {
        self.error.as_ref().is_some_and(|status| status.code == 422 && has_id(&status.message, id))
    }

    /// Whether this webhook has rejected the Etcd. The API server names it only in the message.
    pub(super) fn is_rejected_at(&self, webhook: &str) -> bool {
        self.error.as_ref().is_some_and(|status| status.message.contains(&format!("{webhook:?}")))
    }

    /// Whether the API server serves no Etcds. If the namespace is missing, the error names it.
    pub(super) fn lacks_crd(&self) -> bool {
        self.error.as_ref().is_some_and(|status| {
            status.code == 404 && status.details.as_ref().is_none_or(|it| it.kind != "namespaces")
        })
    }
}

/// Whether a finding has this id. The API server passes on only a finding's text, which ends in
/// the id.
fn has_id(text: &str, id: &str) -> bool {
    text.contains(&format!("[{id}]"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rules::Settings;
    use crate::webhook::admission::{Audited, Policy, review};
    use crate::webhook::audit::Stage;

    fn answer(probe: Probe, stage: Stage, operator: Operator) -> Value {
        let controller_user = (operator == Operator::Warden).then(String::new);
        let allowed_images = vec!["registry.example/".to_owned()];
        let settings = Settings { allowed_images, controller_user, ..Settings::default() };
        let mut policy = Policy::new(settings, Audited::Rejections);
        let levels = "require-tls=reject,require-authentication=reject,require-backup=reject";
        policy.levels = levels.parse().unwrap();

        let request = json!({
            "uid": "1", "operation": "CREATE", "namespace": "shop", "object": probe.etcd(operator),
        });
        let body = json!({
            "apiVersion": "admission.k8s.io/v1", "kind": "AdmissionReview", "request": request,
        });
        let outcome = review(stage, body.to_string().as_bytes(), &policy).unwrap();
        serde_json::from_slice::<Value>(&outcome.body).unwrap()["response"].take()
    }

    #[test]
    fn each_stage_has_its_own_warning_under_strict_levels() {
        for operator in [Operator::Druid, Operator::Warden] {
            for probe in WARNED {
                for (stage, id) in [(Stage::Mutate, CANONICAL_URL), (Stage::Validate, probe.id)] {
                    let answer = answer(probe, stage, operator);
                    assert_eq!(answer["allowed"], true, "{answer}");
                    assert_eq!(answer["warnings"].as_array().unwrap().len(), 1, "{answer}");
                    assert!(has_id(answer["warnings"][0].as_str().unwrap(), id), "{answer}");
                }
            }
        }
    }

    #[test]
    fn faulty_probe_breaks_only_its_rule() {
        for operator in [Operator::Druid, Operator::Warden] {
            let answer = answer(FAULTY, Stage::Validate, operator);
            assert_eq!(answer["auditAnnotations"]["rules"], FAULTY.id, "{answer}");
        }
    }
}
