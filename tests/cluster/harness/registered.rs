//! The shipped registration, for two servers on this machine that share the calls of each request,
//! next to a foreign mutating webhook.

use std::fs;
use std::path::Path;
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

use super::chart::{kustomized, objects};
use super::{Bed, Output};
use crate::support::pem::Authority;
use crate::support::process::{self, Process};
use crate::support::{self, Running, client};

/// The program of this commit.
pub const PROGRAM: &str = env!("CARGO_BIN_EXE_etcd-warden");
/// A name for the foreign webhook's configuration. The API server calls them in alphabetical order.
pub const BEFORE_OURS: &str = "cloud-provider";
pub const AFTER_OURS: &str = "gardener-extension-provider-aws";

const LOGS: [&str; 2] = ["a.log", "b.log"];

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

pub struct Webhooks {
    servers: [Process; 2],
    _provider: Running,
    directory: TempDir,
    runtime: Runtime,
}

impl Webhooks {
    /// Applies the manifests' webhook configurations and policies, with servers on this machine.
    /// The first program gets the calls of the first mutating webhook, and the second the others.
    pub fn install(bed: &Bed, programs: [&str; 2], flags: &[&str], provider_name: &str) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let authority = Authority::new("test CA");
        let (certificate, key) = authority.sign_host(&bed.host()).write(directory.path(), "server");
        let servers = [0, 1].map(|index| {
            let files =
                ["--tls-cert", certificate.to_str().unwrap(), "--tls-key", key.to_str().unwrap()];
            let audit = ["--audit-after-mutation", "--audit-log", LOGS[index]];
            let flags = [&files, &audit[..], flags].concat();
            process::spawn_program_on(
                Path::new(programs[index]),
                &bed.host(),
                directory.path(),
                &flags,
            )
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
        let foreign = json!({"apiVersion": "admissionregistration.k8s.io/v1", "kind": "MutatingWebhookConfiguration",
        "metadata": {"name": provider_name},
        "webhooks": [{"name": "provider.gardener.example", "sideEffects": "None", "admissionReviewVersions": ["v1"],
            "clientConfig": call(format!("https://{}/mutate", provider.addresses.https)),
            "rules": [
                all["MutatingWebhookConfiguration//etcd-warden"]["webhooks"][0]["rules"][0]
            ]}]});
        let items: Vec<Value> = all.into_values().chain([foreign]).collect();
        bed.apply(&json!({"apiVersion": "v1", "kind": "List", "items": items}).to_string());
        Self { servers, _provider: provider, directory, runtime }
    }

    /// Returns the lines of both audit logs, the oldest first.
    pub fn records(&self) -> Vec<Value> {
        let logs = LOGS.map(|log| fs::read_to_string(self.directory.path().join(log)).unwrap());
        let mut records: Vec<Value> =
            logs.concat().lines().map(|line| serde_json::from_str(line).unwrap()).collect();
        records.sort_by_key(|record| record["time"].to_string());
        records
    }

    pub fn summary(&self) -> Value {
        let mut command = process::command(self.directory.path());
        command.args(["audit", "summary", "--output=json"]).args(LOGS);
        serde_json::from_str(&Output::run(&mut command, "").ok()).unwrap()
    }

    /// Checks the number of requests in the summary, and of violations in the metrics.
    #[track_caller]
    pub fn have_counted(&self, mistakes: u64) {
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
