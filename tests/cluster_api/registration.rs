//! Runs `registration --check` against an API server in memory that admits Etcds in Kubernetes'
//! order: pruning, mutating webhooks, policies, all validating webhooks, quota. Our webhooks are
//! the real reviews.

use std::sync::{Arc, Mutex};

use axum::Router;
use axum::extract::State;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use etcd_warden::Stage;
use etcd_warden::admission::{Enforcement, Policy, review};
use serde_json::{Value, json};
use tokio::net::TcpListener;

use super::api::kubeconfig;
use super::support::{process, reviews};

const ETCD_API: &str = "/apis/druid.gardener.cloud/v1alpha1";
const ADMISSION_API: &str = "/apis/admissionregistration.k8s.io/v1";

const MUTATES: &str = "[+] mutate.etcd-warden.dev: answers";
const VALIDATES: &str = "[+] validate.etcd-warden.dev: answers";
const FOREIGN: &str = "[!] dry run: is rejected, but not by etcd-warden";

/// Who else rejects Etcds.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Other {
    EarlierMutatingWebhook,
    Policy,
    ValidatingWebhook,
    Quota,
}

struct Cluster {
    policy: Policy,
    /// The field of `spec.etcd` that the CRD lacks.
    pruned: &'static str,
    /// The webhook whose calls fail open.
    dead: Option<Stage>,
    /// The number of dry runs after which that webhook answers.
    dead_for: usize,
    /// Whether the user never sees the warning `canonical-url`.
    hides_respelling: bool,
    other: Option<Other>,
    /// Whether the other party objects to an Etcd.
    objects: fn(&Value) -> bool,
    warnings: Vec<String>,
}

/// A status code and a message.
type Rejection = (u16, String);

impl Cluster {
    /// Returns a healthy installation under the CRD of etcd-druid 0.39.
    fn healthy() -> Self {
        let mut policy = Policy::default();
        policy.audits_after_mutation = true;
        Self {
            policy,
            pruned: "additionalAdvertisePeerURLs",
            dead: None,
            dead_for: usize::MAX,
            hides_respelling: false,
            other: None,
            objects: |etcd| etcd["metadata"]["labels"]["owner"].is_null(),
            warnings: Vec::new(),
        }
    }

    fn next_to(other: Other) -> Self {
        Self { other: Some(other), ..Self::healthy() }
    }

    fn with_levels(mut self, levels: &str) -> Self {
        self.policy.levels = levels.parse().unwrap();
        self
    }

    fn without_audit_after_mutation(mut self) -> Self {
        self.policy.audits_after_mutation = false;
        self
    }

    fn admit(&mut self, etcd: &mut Value) -> Result<(), Rejection> {
        etcd["metadata"]["namespace"] = json!("warden");
        etcd["spec"]["etcd"].as_object_mut().unwrap().remove(self.pruned);

        self.ask(Other::EarlierMutatingWebhook, etcd)?;
        self.call(Stage::Mutate, "mutate", etcd)?;
        if etcd["metadata"]["selfLink"].is_string() {
            self.call(Stage::Mutate, "reinvoke", etcd)?;
            self.call(Stage::Mutate, "mutate", etcd)?;
        }

        self.ask(Other::Policy, etcd)?;
        // The other webhook is the faster one.
        let ours = self.call(Stage::Validate, "validate", etcd);
        self.ask(Other::ValidatingWebhook, etcd).and(ours)?;
        self.ask(Other::Quota, etcd)
    }

    fn respond(&self, stage: Stage, etcd: &Value) -> Value {
        let mut body = reviews::create(etcd);
        body["request"]["dryRun"] = json!(true);
        let outcome = review(stage, body.to_string().as_bytes(), &self.policy).unwrap();
        serde_json::from_slice::<Value>(&outcome.body).unwrap()["response"].take()
    }

    fn call(&mut self, stage: Stage, name: &str, etcd: &mut Value) -> Result<(), Rejection> {
        if self.dead == Some(stage) && self.dead_for > 0 {
            return Ok(());
        }

        let response = &self.respond(stage, etcd);
        for warning in
            response["warnings"].as_array().into_iter().flatten().filter_map(Value::as_str)
        {
            if !(self.hides_respelling && warning.ends_with("[canonical-url]")) {
                self.warnings.push(warning.to_owned());
            }
        }

        if let Some(message) = response["status"]["message"].as_str() {
            let webhook = format!("admission webhook \"{name}.etcd-warden.dev\"");
            return Err((422, format!("{webhook} denied the request: {message}")));
        }
        reviews::apply_patch(etcd, response);
        Ok(())
    }

    /// Returns another party's verdict. Its code and text resemble those of a missing CRD, a
    /// missing permission or one of our rules.
    fn ask(&self, other: Other, etcd: &Value) -> Result<(), Rejection> {
        if self.other != Some(other) || !(self.objects)(etcd) {
            return Ok(());
        }

        let webhook = "admission webhook \"owner.example.com\" denied the request";
        let policy = "ValidatingAdmissionPolicy 'owner' with binding 'owner' denied request";
        Err(match other {
            Other::EarlierMutatingWebhook => (404, format!("{webhook}: found no owner")),
            Other::Policy => (422, format!("{policy}: [labels] lack an owner")),
            Other::ValidatingWebhook => (403, format!("{webhook}: \"owner\" cannot be empty")),
            Other::Quota => (403, "exceeded quota: etcds".to_owned()),
        })
    }

    /// Runs the check, asserts its exit status and the parts of its report, and returns the report.
    async fn check(self, flags: &[&str], code: i32, parts: &[&str]) -> String {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let directory = tempfile::tempdir().unwrap();
        let kubeconfig = kubeconfig(directory.path(), listener.local_addr().unwrap());
        let routes = routes(self);
        tokio::spawn(async { axum::serve(listener, routes).await });

        let mut command = process::command(directory.path());
        command.args(["registration", "--check"]).args(flags).env("KUBECONFIG", kubeconfig);
        let output = tokio::task::spawn_blocking(move || command.output()).await.unwrap().unwrap();
        let report = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();

        assert_eq!(output.status.code(), Some(code), "{report}");
        for part in parts {
            assert!(report.contains(part), "no {part:?} in\n{report}");
        }
        report
    }
}

fn routes(cluster: Cluster) -> Router {
    let manifest = include_str!("../../manifests/base/registration.yaml");
    let mut configurations: Vec<Value> = serde_saphyr::from_multiple(manifest).unwrap();
    configurations[1]["webhooks"][0]["clientConfig"]["caBundle"] = json!("eA==");

    let reply = |body: Value| get(move || std::future::ready(body.to_string()));
    let list = |index: usize| reply(json!({"metadata": {}, "items": [configurations[index]]}));
    let discovery = json!({"groupVersion": "druid.gardener.cloud/v1alpha1", "resources": []});
    Router::new()
        .route(ETCD_API, reply(discovery))
        .route(&format!("{ETCD_API}/namespaces/warden/etcds"), post(create))
        .route(&format!("{ADMISSION_API}/mutatingwebhookconfigurations"), list(0))
        .route(&format!("{ADMISSION_API}/validatingwebhookconfigurations"), list(1))
        .with_state(Arc::new(Mutex::new(cluster)))
}

async fn create(State(cluster): State<Arc<Mutex<Cluster>>>, body: String) -> Response {
    let mut cluster = cluster.lock().unwrap();
    let mut etcd: Value = serde_json::from_str(&body).unwrap();
    let (code, body) = match cluster.admit(&mut etcd) {
        Ok(()) => (201, etcd),
        Err((code, message)) => (code, json!({"status": "Failure", "message": message})),
    };
    cluster.dead_for = cluster.dead_for.saturating_sub(1);

    let mut response = (StatusCode::from_u16(code).unwrap(), body.to_string()).into_response();
    for warning in cluster.warnings.drain(..) {
        response.headers_mut().append("warning", format!("299 - {warning:?}").parse().unwrap());
    }
    response
}

#[tokio::test]
async fn healthy_installation_shows_no_warning() {
    for pruned in ["additionalAdvertisePeerURLs", "additionalAdvertisedURLs"] {
        for levels in ["large-quota=off", "swapped-port=reject", "backup-not-restored=reject"] {
            let cluster = Cluster { pruned, ..Cluster::healthy() }.with_levels(levels);
            let report = cluster.check(&[], 0, &[MUTATES, VALIDATES]).await;
            assert!(report.lines().all(|line| line.starts_with("[+]")), "{report}");
        }
    }
}

#[tokio::test]
async fn dead_webhook_fails_whoever_else_rejects() {
    for (stage, line) in [(Stage::Mutate, "[-] mutate."), (Stage::Validate, "[-] validate.")] {
        for other in [None, Some(Other::Policy), Some(Other::ValidatingWebhook), Some(Other::Quota)]
        {
            Cluster { dead: Some(stage), other, ..Cluster::healthy() }.check(&[], 1, &[line]).await;
        }
    }
}

#[tokio::test]
async fn wait_lasts_until_mutate_answers() {
    let cluster = Cluster { dead: Some(Stage::Mutate), dead_for: 4, ..Cluster::healthy() };
    cluster.check(&["--wait=90s"], 0, &[MUTATES]).await;
}

#[tokio::test]
async fn crd_without_joins_proves_nothing_of_mutate() {
    let cluster = Cluster { pruned: "bootstrapWithExistingCluster", ..Cluster::healthy() };
    cluster.check(&[], 1, &["[-] mutate.etcd-warden.dev: isn't proved", "Upgrade the CRD"]).await;
}

#[tokio::test]
async fn rejection_after_both_answers_passes_in_each_mode() {
    for other in [Other::ValidatingWebhook, Other::Quota] {
        let mut warn_only = Cluster::next_to(other);
        warn_only.policy.enforcement = Enforcement::Warn;
        for (cluster, mistakes) in [
            (Cluster::next_to(other), "[+] mistakes: are rejected"),
            (Cluster { hides_respelling: true, ..Cluster::next_to(other) }, "[+] mistakes"),
            (Cluster::next_to(other).without_audit_after_mutation(), "the CRD answers first"),
            (warn_only, "[!] mistakes: only cause warnings"),
            (Cluster::next_to(other).with_levels("*=warn"), "[!] mistakes: only cause warnings"),
            (Cluster::next_to(other).with_levels("labels=off"), "label is rejected, but not by"),
        ] {
            cluster.check(&[], 0, &[MUTATES, VALIDATES, FOREIGN, mistakes]).await;
        }
    }
}

#[tokio::test]
async fn rejection_before_validate_fails_until_patched() {
    for (other, mutate) in [
        (Other::EarlierMutatingWebhook, "[-] mutate.etcd-warden.dev: isn't proved"),
        (Other::Policy, MUTATES),
    ] {
        let unproved = "[-] validate.etcd-warden.dev: isn't proved";
        let report = Cluster::next_to(other).check(&[], 1, &[mutate, unproved]).await;

        let (_, advice) = report.split_once("--patch '").unwrap();
        let (patch, _) = advice.split_once('\'').unwrap();
        Cluster::next_to(other).check(&["--patch", patch], 0, &[MUTATES, VALIDATES]).await;
    }
}

#[tokio::test]
async fn policy_against_one_probe_passes() {
    let against_joins: fn(&Value) -> bool =
        |etcd| etcd["spec"]["etcd"]["bootstrapWithExistingCluster"].is_object();
    let against_quotas: fn(&Value) -> bool = |etcd| etcd["spec"]["etcd"]["quota"].is_string();
    for objects in [against_joins, against_quotas] {
        let cluster = Cluster { objects, ..Cluster::next_to(Other::Policy) };
        cluster.check(&[], 0, &[MUTATES, VALIDATES]).await;
    }
}

#[tokio::test]
async fn warning_of_mutate_is_no_answer_of_validate() {
    let dead = || Cluster { dead: Some(Stage::Validate), ..Cluster::healthy() };

    // `/mutate` warns of a raised warning.
    let raised = dead().with_levels("large-quota=reject").without_audit_after_mutation();
    raised.check(&[], 1, &["[-] validate.etcd-warden.dev: doesn't answer"]).await;

    // Next to a tolerated mistake, it gives all warnings.
    let invalid = r#"--patch={"spec":{"labels":{"owner":"not a label"}}}"#;
    dead().with_levels("labels=warn").check(&[invalid], 1, &["breaks a rule"]).await;
}

#[tokio::test]
async fn warnings_that_are_off_fail_only_a_renamed_etcd() {
    let cluster = || Cluster::healthy().with_levels("*=off,join-core=reject");
    cluster().check(&[], 0, &[MUTATES, VALIDATES]).await;
    cluster().check(&[r#"--patch={"metadata":{"name":"other"}}"#], 1, &["rule levels"]).await;
}
