//! gardenlet's writes, with etcd-druid's CRD and a provider's mutating webhook after ours. Two
//! servers share the calls of each request. Gardener itself doesn't run.

use std::cell::Cell;
use std::sync::Arc;
use std::time::Duration;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use etcd_warden::Stage;
use etcd_warden::admission::{NoReview, Outcome, Policy, review};
use etcd_warden::internal::server::{Source, Validator};
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::runtime::Runtime;

use crate::harness::chart::{kustomized, objects};
use crate::harness::{Bed, Namespace, Output, druid, eventually};
use crate::support::pem::Authority;
use crate::support::process::{self, Process};
use crate::support::{self, Running, client};

const SOON: Duration = Duration::from_mins(1);
const CRD: &str = "crd/etcds.druid.gardener.cloud";
const ETCD: &str = "etcd/etcd-main";
const CONFIRMED: &str = "confirmation.gardener.cloud/deletion=true";
const PROTECTION: &str = "etcd-warden.dev/deletion-protection";

/// The webhook of a provider's extension, which sets the storage class.
struct Provider;

impl Validator for Provider {
    fn review(&self, stage: Stage, body: &[u8]) -> Result<Outcome, NoReview> {
        let outcome = review(stage, body, &Policy::default())?;
        let patch =
            json!([{"op": "add", "path": "/spec/storageClass", "value": "gardener.cloud-fast"}]);
        let response = json!({"uid": outcome.facts.uid, "allowed": true,
            "patchType": "JSONPatch", "patch": BASE64_STANDARD.encode(patch.to_string())});
        let answer = json!({
            "apiVersion": "admission.k8s.io/v1",
            "kind": "AdmissionReview",
            "response": response
        });
        Ok(Outcome { body: answer.to_string().into_bytes(), ..outcome })
    }

    fn timed_out(&self, stage: Stage, body: &[u8], _: Duration) -> Result<Outcome, NoReview> {
        self.review(stage, body)
    }
}

struct Webhooks {
    servers: [Process; 2],
    _provider: Running,
    directory: TempDir,
    runtime: Runtime,
}

impl Webhooks {
    /// Applies the manifests' webhook configurations and policies, with servers on this machine.
    fn install(bed: &Bed) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let authority = Authority::new("test CA");
        let (certificate, key) = authority.sign_host(&bed.host()).write(directory.path(), "server");
        let servers = ["--audit-log=a.log", "--audit-log=b.log"].map(|log| {
            let files =
                ["--tls-cert", certificate.to_str().unwrap(), "--tls-key", key.to_str().unwrap()];
            let flags =
                [&files[..], &[log, "--audit-after-mutation", "--deletion-protection"]].concat();
            process::spawn_on(&bed.host(), directory.path(), &flags)
        });
        let runtime = Runtime::new().unwrap();
        let provider = runtime.block_on(async {
            support::start(|config| {
                config.listen.set_ip(bed.host().parse().unwrap());
                config.tls.source = Source::Files { certificate, key };
                config.validate = Arc::new(Provider);
            })
        });

        let call =
            |url: String| json!({"url": url, "caBundle": BASE64_STANDARD.encode(&authority.pem)});
        let mut all = objects(&kustomized("next-to-druid", &["deletion-protection"]));
        all.retain(|_, object| object["apiVersion"] == "admissionregistration.k8s.io/v1");
        for webhook in all
            .values_mut()
            .filter_map(|object| object.get_mut("webhooks")?.as_array_mut())
            .flatten()
        {
            let server = &servers[usize::from(webhook["name"] != "mutate.etcd-warden.dev")];
            let path = webhook["clientConfig"]["service"]["path"].as_str().unwrap();
            webhook["clientConfig"] = call(format!("https://{}{path}", server.https));
        }
        let later = json!({"apiVersion": "admissionregistration.k8s.io/v1", "kind": "MutatingWebhookConfiguration",
        "metadata": {"name": "gardener-extension-provider-aws"},
        "webhooks": [{"name": "provider.gardener.example", "sideEffects": "None", "admissionReviewVersions": ["v1"],
            "clientConfig": call(format!("https://{}/mutate", provider.addresses.https)),
            "rules": [
                all["MutatingWebhookConfiguration//etcd-warden"]["webhooks"][0]["rules"][0]
            ]}]});
        let items: Vec<Value> = all.into_values().chain([later]).collect();
        bed.apply(&json!({"apiVersion": "v1", "kind": "List", "items": items}).to_string());
        Self { servers, _provider: provider, directory, runtime }
    }

    fn summary(&self) -> Value {
        let mut command = process::command(self.directory.path());
        command.args(["audit", "summary", "--output=json", "a.log", "b.log"]);
        serde_json::from_str(&Output::run(&mut command, "").ok()).unwrap()
    }

    /// Checks the number of requests in the summary, and of violations in the metrics.
    #[track_caller]
    fn have_counted(&self, mistakes: u64) {
        let summary = self.summary();
        assert_eq!(summary["records"], mistakes, "{summary}");
        let scrape =
            |server: &Process| self.runtime.block_on(client::plain(server.probes, "/metrics")).body;
        let metrics: String = self.servers.iter().map(scrape).collect();
        let series =
            metrics.lines().filter(|line| line.starts_with("etcd_warden_rule_violations_total"));
        let counted: u64 =
            series.map(|line| line.rsplit(' ').next().unwrap().parse::<u64>().unwrap()).sum();
        assert_eq!(counted, mistakes, "{summary}");
    }
}

struct Gardenlet<'a> {
    shoot: &'a Namespace<'a>,
    clock: Cell<u32>,
}

impl Gardenlet<'_> {
    fn create(&self, arguments: &[&str]) -> Output {
        let manifest = include_str!("../manifests/gardenlet-etcd.yaml");
        self.shoot.kubectl_with(&[&["create", "--filename=-"], arguments].concat(), manifest)
    }

    fn patch(&self, patch: &Value, arguments: &[&str]) -> Output {
        let patch = format!("--patch={patch}");
        self.shoot.kubectl(&[&["patch", ETCD, "--type=merge", &patch], arguments].concat())
    }

    /// Writes a change together with what each deployment changes.
    fn deploy(&self, mut patch: Value) -> Output {
        self.clock.set(self.clock.get() + 1);
        patch["metadata"]["annotations"]["gardener.cloud/operation"] = "reconcile".into();
        patch["metadata"]["annotations"]["gardener.cloud/timestamp"] =
            self.clock.get().to_string().into();
        patch["spec"]["storageClass"] = Value::Null;
        self.patch(&patch, &[])
    }

    fn runs_a_shoot(&self) {
        self.create(&[]).ok();
        self.shoot.kubectl(&["annotate", ETCD, &format!("{PROTECTION}=true")]).ok();
        let peers = |ca: &str| {
            json!({
                "peerUrlTls": {
                    "tlsCASecretRef": {"name": ca},
                    "serverTLSSecretRef": {"name": "etcd-peer-server-main-1"}
                }
            })
        };
        let available = json!({"replicas": 3, "etcd": peers("ca-etcd-peer-bundle-1")});
        for spec in
            [json!({}), available, json!({"replicas": 0}), json!({}), json!({"replicas": 3})]
        {
            self.deploy(json!({"spec": spec})).ok();
        }

        // The rotation of the peers' CA replaces all annotations.
        self.deploy(json!({
            "metadata": {"annotations": {PROTECTION: null}},
            "spec": {"etcd": peers("ca-etcd-peer-bundle-2")}
        }))
        .ok();

        // Repaired, these change nothing, so the API server doesn't call /validate.
        for mode in ["--dry-run=server", "--dry-run=none"] {
            let stored = self
                .patch(&json!({"spec": {"storageClass": "other"}}), &[mode, "--output=json"])
                .ok();
            assert!(stored.contains("gardener.cloud-fast"), "{stored}");
            assert!(!stored.contains("selfLink"), "{stored}");
        }
    }
}

#[test]
#[ignore = "needs a test bed and etcd-druid's files: tests/run druid"]
fn life_of_a_shoot_and_its_seed_passes_quietly() {
    for minor in ["1.30", "1.36"] {
        let bed = Bed::control_plane(minor);
        let definition = druid::data().join("crd-etcds.yaml");
        bed.kubectl(&["apply", "--server-side", "--filename", definition.to_str().unwrap()]).ok();
        let webhooks = Webhooks::install(&bed);
        let shoot = bed.namespace();
        let gardenlet = Gardenlet { shoot: &shoot, clock: Cell::new(0) };
        eventually(SOON, "the API server has loaded webhooks and policies", || {
            gardenlet
                .create(&["--dry-run=server", "--output=json"])
                .stdout
                .contains("gardener.cloud-fast")
                && bed
                    .kubectl(&["delete", CRD, "--dry-run=server"])
                    .stderr
                    .contains("delete every Etcd")
        });

        gardenlet.runs_a_shoot();
        webhooks.have_counted(0);
        assert_eq!(webhooks.summary()["decisions"], json!({}));

        let by_crd = gardenlet.deploy(json!({"spec": {"replicas": 1}})).rejected();
        assert!(!by_crd.contains("[replicas-no-shrink]"), "{by_crd}");
        webhooks.have_counted(1);
        let by_webhook =
            gardenlet.deploy(json!({"spec": {"labels": {"a": "not a label"}}})).rejected();
        assert!(by_webhook.contains("[labels]"), "{by_webhook}");
        webhooks.have_counted(2);

        shoot.kubectl(&["annotate", ETCD, CONFIRMED]).ok();
        assert!(shoot.kubectl(&["delete", ETCD]).rejected().contains("by its annotation"));
        shoot.kubectl(&["annotate", ETCD, &format!("{PROTECTION}-")]).ok();
        shoot.kubectl(&["delete", ETCD]).ok();
        // After a migration, another seed creates the Etcd.
        gardenlet.create(&[]).ok();
        assert!(shoot.kubectl(&["delete", ETCD]).rejected().contains("--deletion-protection"));
        for object in [ETCD, CRD] {
            assert_eq!(shoot.kubectl(&["annotate", object, CONFIRMED]).stderr, "");
            shoot.kubectl(&["delete", object]).ok();
        }
        webhooks.have_counted(4);
    }
}
