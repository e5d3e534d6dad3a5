//! The levels of the rules, on a real API server.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use etcd_warden::internal::crd::{self, Cel, Strength};
use serde_json::{Value, json};

use super::walls::Wall;
use crate::harness::api::Answer;
use crate::harness::cases::Case;
use crate::harness::chart::Chart;
use crate::harness::{ALLOW_INSECURE, Bed, IMAGE_3_6, Installed, Output, druid, eventually, spec};
use crate::support::process;

const SOON: Duration = Duration::from_mins(2);

/// One rule lowered in one namespace, one warning promoted, and one rule switched on.
const LEVELS: &str =
    "dev/ports=warn # until the ports are moved\neven-replicas=reject\nprod/require-tls=reject\n";

/// Returns a spec that gets no warning about its small quota.
fn sized(replicas: u32) -> Value {
    let mut spec = spec(replicas, IMAGE_3_6);
    json_patch::merge(&mut spec, &json!({"etcd": {"quota": "2Gi"}, "storageCapacity": "10Gi"}));
    spec
}

/// Namespace, name and spec of each Etcd, and what [`LEVELS`] make of it.
fn list_etcds() -> [(&'static str, &'static str, Value, &'static str); 5] {
    let mut one_port = sized(1);
    one_port["etcd"]["clientPort"] = 2380.into();
    [
        ("dev", "lowered", one_port.clone(), "warn ports"),
        ("shop", "as-ever", one_port, "reject ports"),
        ("shop", "promoted", sized(2), "reject even-replicas"),
        ("prod", "required", sized(1), "reject require-tls"),
        ("shop", "plain", sized(1), ""),
    ]
}

fn manifest(namespace: &str, name: &str, spec: &Value) -> String {
    // This lifts the controller's default, but no level that an administrator has set.
    let annotations = json!({ALLOW_INSECURE: "true"});
    let metadata = json!({"namespace": namespace, "name": name, "annotations": annotations});
    json!({
        "apiVersion": "druid.gardener.cloud/v1alpha1",
        "kind": "Etcd",
        "metadata": metadata,
        "spec": spec
    })
    .to_string()
}

/// Returns the program, with the levels in its variable.
fn program(bed: &Bed) -> Command {
    let mut program = process::command(Path::new(env!("CARGO_MANIFEST_DIR")));
    program.env("ETCD_WARDEN_RULE_LEVELS", LEVELS).env("KUBECONFIG", bed.kubeconfig());
    program
}

/// Runs the program, and returns the JSON that it prints.
fn run(bed: &Bed, arguments: &[&str], input: &str) -> (Value, Option<i32>) {
    let output = Output::run(program(bed).args(arguments).arg("--output=json"), input);
    (
        serde_json::from_str(&output.stdout).unwrap_or_else(|_| panic!("{output:?}")),
        output.status.code(),
    )
}

/// Returns the findings of `lint` or `scan` as `LEVEL ID`.
fn list_findings<'v>(findings: impl Iterator<Item = &'v Value>) -> String {
    let shown = |finding: &Value| {
        let level = if finding["level"] == "error" || finding["level"] == "reject" {
            "reject"
        } else {
            "warn"
        };
        format!("{level} {}", finding["rule"].as_str().unwrap())
    };
    Vec::from_iter(findings.map(shown).collect::<BTreeSet<_>>()).join(", ")
}

/// Returns the findings that kubectl prints as `LEVEL ID`.
fn list_printed(kubectl: &Output) -> String {
    let shown = |line: &str| {
        let id = line.strip_suffix(']')?.rsplit_once(" [")?.1;
        Some(format!("{} {id}", if line.starts_with("Warning: ") { "warn" } else { "reject" }))
    };
    Vec::from_iter(kubectl.stderr.lines().filter_map(shown).collect::<BTreeSet<_>>()).join(", ")
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn kubectl_lint_scan_and_audit_agree_on_the_levels_of_helm() {
    let (chart, folder) = (Chart::package(), tempfile::tempdir().unwrap());
    let installed = Installed::start_with_helm(&chart, &[]);
    let bed = &installed.bed;
    for namespace in ["dev", "shop", "prod"] {
        bed.kubectl(&["create", "namespace", namespace]).ok();
    }
    bed.apply(&manifest("prod", "old", &sized(1)));
    let (scan, status) = run(bed, &["scan"], "");
    let found = list_findings(scan["findings"].as_array().unwrap().iter());
    assert_eq!(
        (found.as_str(), status, &scan["operator"]),
        ("reject require-tls", Some(1), &json!("etcd-warden"))
    );

    let slip = |flags: &[&str]| Output::run(program(bed).arg("scan").args(flags), "");
    assert!(slip(&["--namespace=prd"]).rejected().contains("has no Etcd"));
    assert!(
        slip(&["--rule-levels=prd/require-tls=reject"])
            .stderr
            .contains("namespace prd, which has no Etcd")
    );

    let file = folder.path().join("rule-levels.txt");
    fs::write(&file, LEVELS).unwrap();
    let levels = format!("--set-file=ruleLevels={}", file.display());
    let values = ["--reset-then-reuse-values", "--wait", &levels, "--set=server.flags.audit=all"];
    chart.apply(bed, "upgrade", &values).ok();
    installed.rolled_out();
    for pod in installed.pods() {
        eventually(SOON, "the gauge counts the stored Etcd", || {
            let count = installed
                .metric(&pod, r#"etcd_warden_stored_findings{rule="require-tls",level="reject"}"#);
            if count == Some(1.0) { Ok(()) } else { Err(format!("{count:?}")) }
        });
    }

    for (namespace, name, spec, expected) in list_etcds() {
        let manifest = manifest(namespace, name, &spec);
        let kubectl = bed.kubectl_with(&["create", "--dry-run=server", "--filename=-"], &manifest);
        let is_rejected = expected.starts_with("reject");
        assert_eq!(
            (list_printed(&kubectl).as_str(), !kubectl.status.success()),
            (expected, is_rejected),
            "{kubectl:?}"
        );

        let (lint, status) = run(bed, &["lint", "--with-controller", "-"], &manifest);
        let found = list_findings(lint["findings"].as_array().unwrap().iter());
        assert_eq!((found.as_str(), status), (expected, Some(is_rejected.into())));
    }
    let log = installed.logs();
    let (summary, _) = run(bed, &["audit", "summary", "-"], &log);
    let changed = ["even-replicas=reject", "ports=warn", "require-tls=reject"];
    assert_eq!(
        summary["byChangedLevel"]["items"],
        json!(changed.map(|name| json!({"name": name, "records": 1})))
    );
    let controller = "--controller-user=system:serviceaccount:etcd-warden:etcd-warden-controller";
    let (replay, status) = run(bed, &["audit", "replay", controller, "-"], &log);
    assert_eq!((&replay["differences"], status), (&json!([]), Some(0)), "{replay}");
    assert!(replay["summary"]["same"].as_u64().unwrap() >= 5, "{replay}");

    // The stored Etcd lacks TLS. Its controller still runs it, and people can still change it.
    bed.kubectl(&["--namespace=prod", "wait", "etcd/old", "--for=condition=Ready", "--timeout=3m"])
        .ok();
    bed.kubectl(&["--namespace=prod", "scale", "etcd/old", "--replicas=3", "--dry-run=server"])
        .ok();
    let error = bed.kubectl(&["--namespace=prod", "scale", "etcd/old", "--replicas=2"]).rejected();
    assert!(error.contains("[even-replicas]"), "{error}");
    bed.kubectl(&["--namespace=prod", "delete", "etcd/old", "--timeout=2m"]).ok();
}

/// Returns what a server with every rule lowered logs at its start: each enforcer, with its rules.
fn read_enforcers(flags: &[&str]) -> BTreeMap<String, BTreeSet<String>> {
    let folder = tempfile::tempdir().unwrap();
    let log = folder.path().join("log");
    let flags = [&["--rule-levels=*=warn", "--log-format=json"], flags].concat();
    let _server = process::spawn_with_log(folder.path(), fs::File::create(&log).unwrap(), &flags);
    let text = eventually(SOON, "the server has started", || {
        Some(fs::read_to_string(&log).unwrap()).filter(|text| text.contains("\"listening\""))
    });
    let read = |line: &str| {
        let line: Value = serde_json::from_str(line).ok()?;
        Some((
            line["by"].as_str()?.to_owned(),
            line["rules"].as_str()?.split(',').map(str::to_owned).collect(),
        ))
    };
    text.lines().filter_map(read).collect()
}

/// Whether the API server rejects a field that the webhook names for the fixture, a field within
/// it, or one around it.
fn rejects_the_same_field(case: &Case, answer: &Answer) -> bool {
    let file = format!(
        "{}/fixtures/{}/{}.answer.json",
        env!("CARGO_MANIFEST_DIR"),
        case.folder,
        case.name
    );
    let webhook: Value = serde_json::from_str(&fs::read_to_string(file).unwrap()).unwrap();
    let fields = |status: &Value| -> Vec<String> {
        let causes = status["details"]["causes"].as_array().into_iter().flatten();
        let causes =
            causes.filter(|cause| !cause["message"].to_string().contains("rules were not checked"));
        let path = |field: &str| match field {
            // A rule of CEL about the whole object.
            "<nil>" => String::new(),
            field => format!("{}.", field.replace('[', ".[")),
        };
        causes.filter_map(|cause| cause["field"].as_str().map(path)).collect()
    };

    let (ours, theirs) = (fields(&webhook["response"]["status"]), fields(&answer.body));
    let is_alone = webhook["response"]["auditAnnotations"]["rules"] == *case.folder;
    is_alone
        && ours
            .iter()
            .any(|one| theirs.iter().any(|other| one.starts_with(other) || other.starts_with(one)))
}

/// Checks that the server names exactly the rules of which one of the CRDs rejects a fixture
/// without a webhook.
fn assert_names_what_is_enforced(definitions: &[Value], crd: &str, flags: &[&str]) {
    let bed = Bed::control_plane("1.36");
    let mut cases = Case::all();
    cases.retain(|case| !case.accepted && case.operation != "DELETE");

    let mut enforced = BTreeSet::new();
    for definition in definitions {
        let wall = Wall::replace(&bed, definition.clone());
        for case in &cases {
            if !enforced.contains(&case.folder)
                && wall.validate(case).is_some_and(|answer| rejects_the_same_field(case, &answer))
            {
                enforced.insert(case.folder.clone());
            }
        }
    }

    let named = read_enforcers(flags);
    let named = [crd, "the API server"].into_iter().filter_map(|by| named.get(by)).flatten();
    assert_eq!(named.cloned().collect::<BTreeSet<_>>(), enforced);
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn start_names_the_lowered_rules_that_our_crd_enforces() {
    let definition = crd::definition(Strength::Structural, Cel::Included).unwrap();
    assert_names_what_is_enforced(
        &[definition],
        "etcd-warden's CRD",
        &["--controller-user=controller"],
    );
}

#[test]
#[ignore = "needs a test bed and etcd-druid's files: tests/run druid"]
fn start_names_the_lowered_rules_that_etcd_druid_enforces() {
    let definitions = druid::oldest_and_newest().map(|release| release.crd());
    assert_names_what_is_enforced(&definitions, "etcd-druid's CRD", &[]);
}
