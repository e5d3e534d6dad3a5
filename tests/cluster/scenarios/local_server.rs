//! Registers a server of this machine by its URL, and checks complete and incomplete registrations.

use std::path::Path;
use std::time::Duration;

use serde_json::{Value, json};
use tempfile::TempDir;

use super::quick_start::follow;
use crate::harness::{Bed, Output, eventually};
use crate::support::process::{self, Process};

const OWN_CRD: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/manifests/crd/etcds.yaml");
const CONFIGURATIONS: &str = "mutatingwebhookconfiguration,validatingwebhookconfiguration";

const OWNER_POLICY: &str = r#"
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {name: owner}
spec:
  matchConstraints:
    resourceRules:
    - apiGroups: [druid.gardener.cloud]
      apiVersions: ["*"]
      operations: [CREATE]
      resources: [etcds]
  validations:
  - expression: object.metadata.?labels.owner.hasValue()
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {name: owner}
spec: {policyName: owner, validationActions: [Deny]}
"#;

/// How long the API server may take to notice a change.
const SOON: Duration = Duration::from_secs(30);

/// A server with its directory.
struct Local<'b> {
    bed: &'b Bed,
    process: Process,
    directory: TempDir,
}

impl<'b> Local<'b> {
    fn start(bed: &'b Bed, arguments: &[&str]) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let arguments = [&["--audit-log", "audit.log"], arguments].concat();
        let process = process::spawn_on(&bed.host(), directory.path(), &arguments);
        Self { bed, process, directory }
    }

    fn run(&self, arguments: &[&str]) -> Output {
        let mut command = process::command(self.directory.path());
        command.arg("registration").args(arguments).env("KUBECONFIG", self.bed.kubeconfig());
        Output::run(&mut command, "")
    }

    /// Replaces the registration with the printed one, after a change of both lists of webhooks.
    fn register(&self, change: impl FnOnce(&mut Value, &mut Value)) {
        let printed = self.run(&["--url", &format!("https://{}", self.process.https)]).ok();
        let (mutating, validating) = printed.split_once("\n---\n").unwrap();
        let mut mutating: Value = serde_saphyr::from_str(mutating).unwrap();
        let mut validating: Value = serde_saphyr::from_str(validating).unwrap();
        change(&mut mutating["webhooks"], &mut validating["webhooks"]);

        self.bed.kubectl(&["delete", CONFIGURATIONS, "etcd-warden", "--ignore-not-found"]).ok();
        let list = json!({"apiVersion": "v1", "kind": "List", "items": [mutating, validating]});
        self.bed.kubectl_with(&["create", "--filename=-"], &list.to_string()).ok();
    }

    #[track_caller]
    fn passes_with(&self, part: &str) {
        let report = self.run(&["--check", "--wait=30s"]).ok();
        println!("{report}");
        assert!(report.contains(part), "{report}");
    }

    #[track_caller]
    fn fails_with(&self, parts: &[&str]) {
        self.until_reported(&[], 1, parts);
    }

    /// Repeats the check until it has this exit status, and its report has all parts.
    #[track_caller]
    fn until_reported(&self, flags: &[&str], code: i32, parts: &[&str]) {
        let report = eventually(SOON, "the check reports it", || {
            let Output { status, stdout, stderr, .. } = self.run(&[&["--check"], flags].concat());
            let is_named = parts.iter().all(|part| stdout.contains(part));
            if status.code() == Some(code) && is_named { Ok(stdout) } else { Err(stdout + &stderr) }
        });
        println!("{report}");
    }

    /// Counts the requests in the audit log that `audit list` shows as rejected.
    fn rejections(&self) -> usize {
        let mut list = process::command(self.directory.path());
        list.args(["audit", "list", "--decision=rejected", "--output=json", "audit.log"]);
        Output::run(&mut list, "").ok().lines().count()
    }
}

fn install_crd(bed: &Bed, file: &Path) {
    bed.kubectl(&["apply", "--server-side", "--filename", file.to_str().unwrap()]).ok();
}

fn remove(webhooks: &mut Value, index: usize) {
    webhooks.as_array_mut().unwrap().remove(index);
}

/// Lets the API server distrust the server at each of these webhooks.
fn break_calls(webhooks: &mut Value) {
    for webhook in webhooks.as_array_mut().unwrap() {
        webhook["clientConfig"]["caBundle"] = Value::Null;
    }
}

/// Checks each stage, in each mode, with the installed CRD.
pub(super) fn check_stages(bed: &Bed, owner: &str) {
    let server = Local::start(bed, &["--audit-after-mutation"]);
    server.register(|mutating, _| *mutating = json!([]));
    server.fails_with(&["[-] mutate.etcd-warden.dev: isn't", "[+] validate.etcd-warden.dev"]);
    server.register(|_, validating| remove(validating, 0));
    server.fails_with(&["[+] mutate.etcd-warden.dev", "[-] validate.etcd-warden.dev: isn't"]);
    server.register(|mutating, _| break_calls(mutating));
    server.fails_with(&["[-] mutate.etcd-warden.dev: doesn't", "[+] validate.etcd-warden.dev"]);

    assert_eq!(server.run(&["--check", "--wait=3s"]).status.code(), Some(1));
    server.register(|_, _| {});
    server.passes_with(&format!(
        "[+] CRD: {owner}\n[+] mutate.etcd-warden.dev: answers\n\
         [+] reinvoke.etcd-warden.dev: is registered\n[+] validate.etcd-warden.dev: answers\n\
         [+] mistakes: are rejected\n"
    ));
    assert_eq!(server.rejections(), 1, "only the last dry run is faulty");

    // No former server may answer for the next one.
    drop(server);
    for (flag, part) in [
        ("--with-controller", "[!] mistakes: are rejected, but the CRD answers first"),
        ("--enforcement=warn", "[!] mistakes: only cause warnings"),
        (
            "--rule-levels=large-quota=reject,compaction-off=off,require-tls=reject",
            "mistakes: are rejected",
        ),
    ] {
        let server = Local::start(bed, &[flag]);
        server.register(|_, _| {});
        server.passes_with(part);
    }

    assert_eq!(bed.kubectl(&["get", "etcds", "--all-namespaces", "--output=name"]).ok(), "");
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn check_names_what_a_registration_lacks() {
    let bed = Bed::start();
    let server = Local::start(&bed, &["--audit-after-mutation"]);
    server.fails_with(&["[-] CRD: "]);
    install_crd(&bed, Path::new(OWN_CRD));
    server
        .fails_with(&["[-] mutate.etcd-warden.dev: isn't", "[-] validate.etcd-warden.dev: isn't"]);

    server.register(|mutating, _| remove(mutating, 1));
    server.fails_with(&["[-] reinvoke.etcd-warden.dev: isn't", "[+] validate.etcd-warden.dev"]);
    server.register(|_, validating| remove(&mut validating[0]["rules"], 1));
    server.fails_with(&["lack UPDATE etcds/status, UPDATE etcds/scale", "[+] mutate"]);
    server.register(|_, validating| validating[0]["clientConfig"]["caBundle"] = Value::Null);
    server.fails_with(&["it has no caBundle", "x509: ", "[+] mutate"]);
    server.register(|mutating, _| mutating[0]["clientConfig"]["caBundle"] = Value::Null);
    server.fails_with(&["[-] mutate.etcd-warden.dev: doesn't answer: it has no caBundle"]);
    server.register(|_, validating| {
        validating[0]["namespaceSelector"] = json!({"matchLabels": {"checked": "true"}});
    });
    server.fails_with(&["[-] validate.etcd-warden.dev: doesn't answer: its selectors"]);
    assert_eq!(server.rejections(), 0);

    let elsewhere = server.run(&["--check", "--namespace=missing"]).stdout;
    assert!(elsewhere.contains("[-] dry run: namespaces \"missing\" not found"), "{elsewhere}");
    drop(server);
    check_stages(&bed, "etcd-warden's");
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn check_tells_others_rejections_from_our_errors() {
    const MUTATES: &str = "[+] mutate.etcd-warden.dev: answers";
    const VALIDATES: &str = "[+] validate.etcd-warden.dev: answers";
    const FOREIGN: &str = "[!] dry run: is rejected, but not by etcd-warden";
    const OWNED: &str = r#"--patch={"metadata":{"labels":{"owner":"me"}}}"#;

    let bed = Bed::start();
    install_crd(&bed, Path::new(OWN_CRD));
    let server = Local::start(&bed, &["--audit-after-mutation"]);

    // The API server calls all validating webhooks, even if one fails.
    server.register(|_, validating| {
        let mut other = validating[0].clone();
        other["name"] = json!("other.example.com");
        other["clientConfig"]["caBundle"] = Value::Null;
        validating.as_array_mut().unwrap().push(other);
    });
    server.until_reported(&[], 0, &[MUTATES, VALIDATES, FOREIGN, "other.example.com"]);

    // A quota comes after all webhooks.
    bed.kubectl(&["create", "quota", "none", "--hard=count/etcds.druid.gardener.cloud=0"]).ok();
    server.register(|_, _| {});
    server.until_reported(&[], 0, &[MUTATES, VALIDATES, FOREIGN, "quota: none"]);
    server.register(|mutating, _| break_calls(mutating));
    server.fails_with(&["[-] mutate.etcd-warden.dev: doesn't answer", VALIDATES]);
    bed.kubectl(&["delete", "quota", "none"]).ok();

    // A policy comes before the validating webhooks.
    bed.apply(OWNER_POLICY);
    server.register(|_, _| {});
    server.fails_with(&[MUTATES, "[-] validate.etcd-warden.dev: isn't proved", "--patch"]);
    server.until_reported(&[OWNED], 0, &[MUTATES, VALIDATES, "[+] mistakes: are rejected"]);
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn servers_page_leads_to_a_rejection_by_kubectl() {
    let page = include_str!("../../../docs/register.md");
    let (_, section) = page.split_once("## Register a server on your machine\n").unwrap();
    let (section, _) = section.split_once("\n## ").unwrap();
    let start = "    cargo run -- serve --listen 192.0.2.10:9443 ";
    let flags = section.lines().find_map(|line| line.strip_prefix(start)).unwrap();

    let bed = Bed::start();
    let directory = tempfile::tempdir().unwrap();
    let flags = flags.replace("~/.kube/config", bed.kubeconfig().to_str().unwrap());
    let flags: Vec<&str> = flags.split(' ').collect();
    let server = process::spawn_on(&bed.host(), directory.path(), &flags);
    let certs = directory.path().join("certs");
    let own = format!("{} --certs-dir {}", server.https, certs.display());
    follow(&bed, &section.replace("192.0.2.10:9443", &own), "/usr/bin:/bin");
}
