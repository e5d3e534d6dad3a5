//! What admission accepts runs, for every field of the CRD. What runs is accepted, unless the
//! rule's page says why not.
//!
//! The test sends values of each field through admission. A real API server must accept the objects
//! of an accepted Etcd, and real etcd must serve a client.
#![allow(
    clippy::unwrap_in_result,
    reason = "an error is a finding about the product, and a panic a fault of the test"
)]

mod embedded;
mod member;
mod runner;

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

use etcd_warden::internal::settings;
use serde_json::{Value, json};

use crate::harness::api::{Answer, Api, ETCDS};
use crate::harness::{ALLOW_INSECURE, Bed, Dice, Installed, Warden, is_long};
use crate::seed::seed;
use crate::support::process::spawn_controller;
use crate::support::spec_values::{self, FILE, Sample, kubernetes_type, samples, spec_with};
use runner::Runner;

fn manifest(spec: &Value) -> Value {
    json!({
        "apiVersion": "druid.gardener.cloud/v1alpha1",
        "kind": "Etcd",
        "metadata": {"name": "main", "annotations": {ALLOW_INSECURE: "true"}},
        "spec": spec
    })
}

fn etcds_in(namespace: &str) -> String {
    format!("{ETCDS}/v1alpha1/namespaces/{namespace}/etcds")
}

/// Returns, by rule, parts of the messages with which it rejects on purpose what can run.
fn stricter_rules() -> BTreeMap<String, Vec<String>> {
    let read =
        |path: &str| fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join(path)).unwrap();
    let all: BTreeMap<String, Vec<String>> =
        serde_saphyr::from_str(&read("tests/cluster/scenarios/accepted/stricter.yaml")).unwrap();
    for rule in all.keys() {
        assert!(
            read(&format!("docs/rules/{rule}.md")).contains("accept more than this rule"),
            "the page of {rule} must say why"
        );
    }

    all
}

/// Compares admission's verdicts with those of Kubernetes and etcd.
struct Trial {
    api: Api,
    namespace: String,
    runner: Runner,
    stricter: BTreeMap<String, Vec<String>>,
    /// How many specs were rejected, and how many accepted.
    counts: [usize; 2],
    failures: BTreeSet<String>,
}

impl Trial {
    fn review(&self, samples: &[&Sample]) -> Answer {
        self.api.post(
            &format!("{}?dryRun=All", etcds_in(&self.namespace)),
            &manifest(&spec_with(samples.iter().copied())),
        )
    }

    /// Returns whether admission accepts an Etcd with these values.
    fn check(&mut self, samples: &[&Sample]) -> bool {
        let spec = spec_with(samples.iter().copied());
        let answer = self.review(samples);
        assert!(answer.is_ok() || answer.code == 422, "{}", answer.message());

        self.counts[usize::from(answer.is_ok())] += 1;
        let causes = answer.body["details"]["causes"].as_array().into_iter().flatten();
        let is_on_purpose = causes
            .map(|cause| format!("{}: {}", cause["field"], cause["message"].as_str().unwrap()))
            .any(|cause| {
                self.stricter.iter().any(|(rule, parts)| {
                    cause.ends_with(&format!("[{rule}]"))
                        && parts.iter().any(|part| cause.contains(part))
                })
            });

        let values: Value =
            samples.iter().map(|sample| (sample.field, sample.value.clone())).collect();
        self.failures.extend(
            match (answer.is_ok(), (!is_on_purpose).then(|| self.runner.run(&spec))) {
                (true, Some(Err(why))) => Some(format!("accepted, and can't run: {values}: {why}")),
                (false, Some(Ok(()))) => {
                    Some(format!("rejected, and runs: {values}: {}", answer.message()))
                }
                _ => None,
            },
        );
        answer.is_ok()
    }

    fn check_verification(&mut self, samples: &[&Sample]) {
        let spec = spec_with(samples.iter().copied());
        self.failures.extend(
            self.runner
                .run_verification(&spec)
                .err()
                .map(|why| format!("accepted, and can't be verified: {spec}: {why}")),
        );
    }
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn every_accepted_etcd_runs() {
    let installed = Installed::on(Bed::control_plane("1.36"), "");
    installed.apply_definition();
    let (bed, api) = (&installed.bed, installed.bed.api());
    let mut all = [samples(|group| &group.values), samples(|group| &group.edges)].concat().concat();
    let crd = api
        .get("/apis/apiextensions.k8s.io/v1/customresourcedefinitions/etcds.druid.gardener.cloud")
        .ok();
    spec_values::assert_each_field_has_values(
        &crd["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"]["spec"],
    );
    embedded::assert_each_field_has_values(
        &api.get("/openapi/v3/api/v1").ok()["components"]["schemas"],
        &all,
    );
    let extremes =
        settings::known().flat_map(|(name, _, values)| values.map(|value| json!({name: value})));
    all.extend(extremes.map(|value| FILE.groups[0].sample("etcd.settings", value)));

    let home = bed.namespace();
    // The samples aren't named after the namespace, as the default asks of a Local store.
    let flags = ["--controller-user=controller", "--local-stores=exclusive"];
    let _warden = Warden::with_both_webhooks(&home, &flags);
    let (namespace, runner) = (home.name.clone(), Runner::new(bed));
    let mut trial = Trial {
        api,
        namespace,
        runner,
        stricter: stricter_rules(),
        counts: [0; 2],
        failures: BTreeSet::new(),
    };
    let images = ["etcd:v3.5.33", "etcd:v3.6.4", "etcd:v3.7.0"]
        .map(|image| FILE.groups[0].sample("etcd.image", image.into()));
    let mut dice = Dice(seed());
    let accepted: Vec<&Sample> =
        all.iter().filter(|sample| trial.check(&[dice.pick(&images).unwrap(), sample])).collect();
    for sample in accepted.iter().filter(|sample| kubernetes_type(sample.field).is_some()) {
        for slip in embedded::slips(&sample.value) {
            trial.check(&[&sample.with_value(slip)]);
        }
    }

    let directory = tempfile::tempdir().unwrap();
    let flags = [
        "--kubeconfig",
        bed.kubeconfig().to_str().unwrap(),
        "--agent-image=etcd-warden:1",
        "--etcd-image=etcd:v3.6.4",
    ];
    let _controller = spawn_controller(directory.path(), &flags);
    for sample in accepted.iter().filter(|sample| sample.field.starts_with("backup.")) {
        trial.check_verification(&[sample]);
    }
    for _ in 0..if is_long() { 500 } else { 40 } {
        let mixed: Vec<&Sample> = (0..6).map(|_| *dice.pick(&accepted).unwrap()).collect();
        // Rules about several fields reject what fails only in a whole cluster, such as a join with
        // the wrong scheme.
        if trial.review(&mixed).is_ok() && trial.check(&mixed) {
            trial.check_verification(&mixed);
        }
    }

    let Trial {
        counts: [rejected, accepted],
        runner: Runner { members, objects, jobs, .. },
        failures,
        ..
    } = trial;
    println!(
        "{accepted} accepted, {rejected} rejected, {} objects, {} runs of etcd, {jobs} CronJobs",
        objects.len(),
        members.len()
    );
    assert!(
        failures.is_empty(),
        "{} fail:\n{}",
        failures.len(),
        Vec::from_iter(failures.clone()).join("\n")
    );
    assert!(accepted > 500);
    assert!(rejected > 500);
    assert!(members.len() > 50);
    assert!(jobs > 50);
}
