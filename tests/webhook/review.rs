//! `review`: its output is posted to a real server.

use std::fs;
use std::process::Output;

use serde_json::{Value, json};
use tempfile::TempDir;

use crate::support::client::post;
use crate::support::process::{command, spawn};
use crate::support::reviews::{etcd, joining};

fn files() -> TempDir {
    let folder = tempfile::tempdir().unwrap();
    let yaml = |mut object: Value, changes: Value| {
        json_patch::merge(&mut object, &changes);
        serde_saphyr::to_string(&object).unwrap()
    };
    let status = json!({
        "conditions": [{"type": "BootstrappedWithExistingCluster", "status": "True"}],
        "bootstrapWithExistingCluster": {
            "joinedAt": "2026-01-01T00:00:00Z",
            "members": [{"name": "src-0"}, {"name": "src-1"}]
        },
    });

    let edit = json!({
        "etcd": {"bootstrapWithExistingCluster": {"clientEndpoints": ["http://10.0.0.9:2379"]}}
    });
    let other = yaml(etcd(), json!({"metadata": {"name": "other"}, "spec": {"replicas": -1}}));
    for (name, text) in [
        ("joining", yaml(joining(), json!({}))),
        ("joined", yaml(joining(), json!({"status": status}))),
        (
            "edited",
            yaml(
                joining(),
                json!({"metadata": {"namespace": null}, "spec": edit, "status": status}),
            ),
        ),
        ("two", format!("\u{feff}kind: Secret\r\n---\r\n{other}---\n{}", etcd())),
        ("glued", other.repeat(2)),
        ("other", other),
        ("secret", "kind: Secret".to_owned()),
        ("broken", "kind: Etcd\nspec: [}".to_owned()),
    ] {
        fs::write(folder.path().join(name), text).unwrap();
    }

    folder
}

fn review(folder: &TempDir, arguments: &str) -> Output {
    command(folder.path()).arg("review").args(arguments.split(' ')).output().unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn each_operation_meets_its_rules() {
    let folder = files();
    let server = spawn(folder.path(), &[]);
    for (arguments, rule) in [
        ("joining", None),
        ("edited", None),
        ("--old joining edited", Some("bootstrap-frozen")),
        ("--old joined edited", None),
        ("--old two joining", Some("bootstrap-create-only")),
        ("--old joining --status edited", None),
        ("--old joined --status joining", Some("status-snapshot-write-once")),
        ("--delete joined", Some("joined-delete")),
        ("two --name main", None),
        ("two --name other", Some("spec.replicas")),
    ] {
        let body = String::from_utf8(review(&folder, arguments).stdout).unwrap();
        let answer = post(server.https, &server.ca, "/validate", &body.replace('\n', "")).await;
        assert_eq!(answer.allowed(), rule.is_none(), "{arguments}: {}", answer.body);
        assert!(answer.body.contains(rule.unwrap_or_default()), "{arguments}: {}", answer.body);
        assert!(!answer.body.contains("[review-"), "{arguments}: {}", answer.body);
    }
}

#[test]
fn unclear_input_gets_an_error_and_no_review() {
    let folder = files();
    for (arguments, error) in [
        ("two", "several Etcds (test/other, test/main)"),
        ("secret", "secret has no Etcd"),
        ("broken", "broken:2: "),
        ("glued", "apiVersion"),
        ("missing", "missing: "),
        ("--old other joining", "other has no Etcd test/main, only test/other"),
        ("-n prod joining", "no Etcd in prod"),
        ("--status joining", "--old"),
        ("--old - -", "standard input"),
    ] {
        let output = review(&folder, arguments);
        assert_eq!(output.status.code(), Some(2), "{arguments}: {output:?}");
        assert!(output.stdout.is_empty(), "{arguments}: {output:?}");
        assert!(String::from_utf8_lossy(&output.stderr).contains(error), "{arguments}: {output:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn posted_manifest_gets_the_command_as_its_tip() {
    let folder = tempfile::tempdir().unwrap();
    let server = spawn(folder.path(), &[]);
    for body in
        [include_str!("../../examples/join-broken.yaml").replace('\n', ""), etcd().to_string()]
    {
        let answer = post(server.https, &server.ca, "/validate", &body).await;
        assert_eq!(answer.status, 400, "{}", answer.body);
        assert!(answer.body.contains("etcd-warden review FILE"), "{}", answer.body);
    }
}
