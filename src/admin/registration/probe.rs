//! Creates Etcds as dry runs, and reads from the answers which webhook has seen them.

use std::time::Duration;

use kube::Client;
use kube::api::PostParams;
use kube::client::Body;
use kube::core::{Request, Status};
use serde_json::{Value, json};

use crate::base::kubernetes::{CallError, Target};
use crate::base::text::{ONLY_A_WARNING, WOULD_BE_REJECTED};
use crate::etcd::{DEFINITION, GROUP, Operator, RESOURCE, VERSION};
use crate::lint::manifest;
use crate::rules::ids;

const ETCD: &str = include_str!("probe.yaml");

/// The URL of [`RESPELLED`] that `/mutate` changes, and its spelling afterwards.
const URL_POINTER: &str = "/spec/etcd/bootstrapWithExistingCluster/clientEndpoints/0";
const RESPELLED_URL: &str = "https://check.example:2380";

/// Begins the warning that accompanies each of our rejections. Of the errors of parallel webhooks
/// the API server returns only the first, but it returns the warnings of all.
const REJECTION_HINT: &str = "etcd-warden rejected this";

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

/// An accepted Etcd with a URL whose host `/mutate` turns into lower case. It is a join, since only
/// a join has URLs in every CRD. The URL also has the peer port, so the warning `swapped-port`
/// quotes it. That shows the change even if the API server returns no Etcd.
pub(super) const RESPELLED: Probe = Probe {
    id: "swapped-port",
    patch: || {
        json!({"etcd": {"bootstrapWithExistingCluster": {
            "members": [
                {"name": "source-0", "peerUrls": ["https://source-0.example:2380"]},
                {"name": "source-1", "peerUrls": ["https://source-1.example:2380"]},
            ],
            "clientEndpoints": ["https://CHECK.example:2380"],
        }}})
    },
};

/// Accepted Etcds with a warning, which only `/validate` sends. There are several, since an
/// administrator can raise any warning or switch it off, and a policy can forbid any value.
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

/// An Etcd that breaks a rule. The webhooks get to see it, since no CRD rejects it except that of
/// `crd --validation full`.
pub(super) const INVALID: Probe =
    Probe { id: "labels", patch: || json!({"labels": {"check": "not a label"}}) };

/// The API server's answer to a dry run.
#[derive(Debug, Default)]
pub(super) struct Answer {
    warnings: Vec<String>,
    /// The Etcd as it would be stored, or `null`.
    object: Value,
    /// The API server's message, if the request failed.
    error: Option<String>,
}

impl Probe {
    /// Returns the Etcd. The probe's own patch is applied after the user's, so that the user's
    /// can't undo the finding.
    pub(super) fn etcd(self, operator: Operator, user_patch: Option<&Value>) -> Value {
        let file = manifest::read(ETCD);
        let etcd = file.documents.first().map(|document| document.root(ETCD).value());
        let mut etcd = etcd.unwrap_or_default();

        // Only etcd-druid needs `backup.tls`. With etcd-warden it causes a warning, whose level an
        // administrator may have raised to a rejection.
        if operator == Operator::Warden {
            json_patch::merge(&mut etcd, &json!({"spec": {"backup": {"tls": null}}}));
        }
        if let Some(patch) = user_patch {
            json_patch::merge(&mut etcd, patch);
        }
        json_patch::merge(&mut etcd, &json!({"spec": (self.patch)()}));
        etcd
    }
}

/// Creates an Etcd as a dry run. Fails if the CRD or the permission is missing. kube's `Api` would
/// drop the warnings.
pub(super) async fn send(
    client: &Client,
    namespace: &str,
    etcd: &Value,
) -> Result<Answer, CallError> {
    let path = format!("/apis/{GROUP}/{VERSION}/namespaces/{namespace}/{RESOURCE}");
    let dry_run = PostParams { dry_run: true, ..PostParams::default() };
    let request = Request::new(path).create(&dry_run, etcd.to_string().into());
    let exchange = async {
        let request = request.map_err(kube::Error::BuildRequest)?;
        let (head, body) = client.send(request.map(Body::from)).await?.into_parts();
        let body = body.collect_bytes().await?;

        let warnings = head.headers.get_all("warning").into_iter();
        let warnings = warnings.map(|header| read_warning(header.as_bytes())).collect();
        if head.status.is_success() {
            let object = serde_json::from_slice(&body).unwrap_or_default();
            return Ok(Answer { warnings, object, error: None });
        }

        // The API server answers an unknown path in plain text.
        let status: Status = serde_json::from_slice(&body)
            .unwrap_or_else(|_| Status::failure(String::from_utf8_lossy(&body).trim(), ""));
        let status = status.with_code(head.status.as_u16());
        if lacks_crd(&status) || lacks_permission(&status) {
            return Err(kube::Error::Api(status.boxed()));
        }
        Ok(Answer { warnings, object: Value::Null, error: Some(status.message) })
    };

    let target = Target { verb: "create", ..Target::list(DEFINITION, Some(namespace)) };
    target.call_within(TIMEOUT, exchange).await
}

/// Returns the text of a header `299 - "TEXT"`, with its escapes.
fn read_warning(header: &[u8]) -> String {
    let header = String::from_utf8_lossy(header);
    let (_, text) = header.split_once('"').unwrap_or_default();
    text.strip_suffix('"').unwrap_or(text).to_owned()
}

/// Whether the API server serves no Etcds. A missing namespace or a denial can be a 404 too.
fn lacks_crd(status: &Status) -> bool {
    status.code == 404
        && status.details.as_ref().is_none_or(|details| details.kind != "namespaces")
        && !is_denial(&status.message)
}

/// Whether the user may not create Etcds. Policies, webhooks and quotas answer 403 too.
fn lacks_permission(status: &Status) -> bool {
    status.code == 403 && status.message.contains(&format!("cannot create resource {RESOURCE:?}"))
}

/// Whether an error is the verdict of a webhook or an admission policy on the Etcd.
pub(super) fn is_denial(message: &str) -> bool {
    message.contains("\" denied the request") || message.contains("' denied request")
}

/// Whether an error comes from this webhook. The API server names it only in the message.
pub(super) fn names_webhook(message: &str, webhook: &str) -> bool {
    message.contains(&format!("webhook {webhook:?}"))
}

impl Answer {
    /// Whether `/mutate` has respelled the URL: in the Etcd, or in one of our findings.
    pub(super) fn is_mutated(&self) -> bool {
        let mut texts = self.warnings.iter().chain(&self.error);
        self.object.pointer(URL_POINTER).is_some_and(|url| url == RESPELLED_URL)
            || texts.any(|text| text.contains(RESPELLED_URL) && is_finding(text))
    }

    /// Whether the CRD has no field for the URL, so that `/mutate` had nothing to respell.
    pub(super) fn is_pruned(&self) -> bool {
        self.error.is_none() && self.object.pointer(URL_POINTER).is_none()
    }

    pub(super) fn warns_of(&self, id: &str) -> bool {
        self.warnings.iter().any(|warning| has_id(warning, id))
    }

    /// Whether warn-only mode or a lowered level lets the violation of this rule pass.
    pub(super) fn tolerates(&self, id: &str) -> bool {
        self.warnings.iter().any(|warning| has_id(warning, id) && is_tolerated(warning))
    }

    /// Whether the Etcd violates one of our rules. The audit log records such a request, and its
    /// warnings may come from either webhook.
    pub(super) fn breaks_a_rule(&self) -> bool {
        self.is_rejected() || self.warnings.iter().any(|warning| is_violation(warning))
    }

    /// Whether one of our rules has rejected the Etcd.
    pub(super) fn is_rejected(&self) -> bool {
        self.warnings.iter().any(|warning| warning.starts_with(REJECTION_HINT))
    }

    /// Returns the API server's message if it is our rejection for this rule.
    pub(super) fn rejection_by(&self, id: &str) -> Option<&str> {
        self.error.as_deref().filter(|message| self.is_rejected() && has_id(message, id))
    }

    /// Returns the API server's message if the request failed, and none of our rules rejected it.
    pub(super) fn failure(&self) -> Option<&str> {
        if self.is_rejected() { None } else { self.error.as_deref() }
    }
}

/// Whether a finding has this id. The API server passes on only a finding's text, which ends in
/// the id.
fn has_id(text: &str, id: &str) -> bool {
    text.contains(&format!("[{id}]"))
}

fn is_finding(text: &str) -> bool {
    ids().any(|id| has_id(text, id))
}

fn is_tolerated(warning: &str) -> bool {
    warning.starts_with(WOULD_BE_REJECTED) || warning.starts_with(ONLY_A_WARNING)
}

/// Whether a warning reports a violation. Without `--audit-after-mutation`, `/mutate` warns of what
/// `/validate` will reject. Unlike a mere warning, that text begins with the field and a colon.
fn is_violation(warning: &str) -> bool {
    let (first_word, _) = warning.split_once(' ').unwrap_or_default();
    is_finding(warning) && (is_tolerated(warning) || first_word.ends_with(':'))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rules::Settings;
    use crate::webhook::admission::{Audited, Policy, review};
    use crate::webhook::audit::Stage;

    fn answer(probe: Probe, stage: Stage, operator: Operator) -> Value {
        let controller_user =
            (operator == Operator::Warden).then_some(Settings::UNNAMED_CONTROLLER);
        let allowed_images = vec!["registry.example/".to_owned()];
        let settings = Settings { allowed_images, controller_user, ..Settings::default() };
        let mut policy = Policy::new(settings, Audited::Rejections);
        let levels = "require-tls=reject,require-authentication=reject,require-backup=reject";
        policy.levels = levels.parse().unwrap();

        let etcd = probe.etcd(operator, None);
        let request = json!({
            "uid": "1", "operation": "CREATE", "namespace": "shop", "object": etcd,
        });
        let body = json!({
            "apiVersion": "admission.k8s.io/v1", "kind": "AdmissionReview", "request": request,
        });
        let outcome = review(stage, body.to_string().as_bytes(), &policy).unwrap();
        serde_json::from_slice::<Value>(&outcome.body).unwrap()["response"].take()
    }

    /// Returns what the check would see if only this stage answered, and the request then failed.
    fn warnings(probe: Probe, stage: Stage, operator: Operator) -> Answer {
        let response = answer(probe, stage, operator);
        assert_eq!(response["allowed"], true, "{response}");
        let warnings = serde_json::from_value(response["warnings"].clone()).unwrap_or_default();
        Answer { warnings, ..Answer::default() }
    }

    #[test]
    fn only_validate_warns_of_a_probe_under_strict_levels() {
        for operator in [Operator::Druid, Operator::Warden] {
            for probe in WARNED {
                let mutated = warnings(probe, Stage::Mutate, operator);
                assert!(mutated.warnings.is_empty(), "{mutated:?}");

                let validated = warnings(probe, Stage::Validate, operator);
                assert_eq!(validated.warnings.len(), 1, "{validated:?}");
                assert!(validated.warns_of(probe.id), "{validated:?}");
                assert!(!validated.breaks_a_rule(), "{validated:?}");
            }
        }
    }

    #[test]
    fn only_mutate_respells_the_url_under_strict_levels() {
        for operator in [Operator::Druid, Operator::Warden] {
            let mutated = warnings(RESPELLED, Stage::Mutate, operator);
            assert!(mutated.is_mutated(), "{mutated:?}");

            let validated = warnings(RESPELLED, Stage::Validate, operator);
            assert!(validated.warns_of(RESPELLED.id), "{validated:?}");
            assert!(!validated.is_mutated() && !validated.breaks_a_rule(), "{validated:?}");
        }
    }

    #[test]
    fn invalid_probe_breaks_only_its_rule() {
        for operator in [Operator::Druid, Operator::Warden] {
            let answer = answer(INVALID, Stage::Validate, operator);
            assert_eq!(answer["auditAnnotations"]["rules"], INVALID.id, "{answer}");
        }
    }
}
