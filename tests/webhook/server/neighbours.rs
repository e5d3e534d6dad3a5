//! Tests `/mutate` among other tools: webhooks that repair an object, and clients that replace its
//! annotations.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use serde_json::{Value, json};

use crate::support::client::{plain, post};
use crate::support::process::{Process, command, spawn};
use crate::support::{accepted, rejected};

const PROTECTION: &str = "etcd-warden.dev/deletion-protection";

/// Calls `/mutate`, and applies its patch as the API server does.
async fn mutate(server: &Process, review: &mut Value) {
    let answer = post(server.https, &server.ca, "/mutate", &review.to_string()).await;
    let answer: Value = serde_json::from_str(&answer.body).unwrap();
    if let Some(patch) = answer["response"]["patch"].as_str() {
        let patch: json_patch::Patch =
            serde_json::from_slice(&BASE64_STANDARD.decode(patch).unwrap()).unwrap();
        json_patch::patch(&mut review["request"]["object"], &patch).unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn finding_counts_only_after_the_other_webhooks() {
    let waits = &["--audit-log=audit.log", "--audit-after-mutation"][..];
    for (flags, calls, decisions, counted) in [
        (&waits[..1], 1, json!({"found": 1}), 0),
        (waits, 2, json!({}), 0),
        (waits, 3, json!({"rejected": 1}), 1),
    ] {
        let directory = tempfile::tempdir().unwrap();
        let server = spawn(directory.path(), flags);
        let mut review: Value = serde_json::from_str(&rejected()).unwrap();
        for _ in 0..calls {
            mutate(&server, &mut review).await;
        }

        let summary =
            command(directory.path()).args(["audit", "summary", "-o=json", "audit.log"]).output();
        let summary: Value = serde_json::from_slice(&summary.unwrap().stdout).unwrap();
        assert_eq!(summary["decisions"], decisions, "{flags:?}");
        assert_eq!(summary["records"], counted, "{flags:?}");

        let metrics = plain(server.probes, "/metrics").await.body;
        let series =
            format!("etcd_warden_rule_violations_total{{rule=\"replicas-range\"}} {counted}\n");
        assert!(metrics.contains(&series), "{flags:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn protection_is_lifted_only_on_purpose() {
    let directory = tempfile::tempdir().unwrap();
    let server = spawn(directory.path(), &[]);
    let applied = "kubectl.kubernetes.io/last-applied-configuration";
    for (stored, annotations, changes_spec, expected) in [
        ("true", json!({"a": "1"}), false, None),
        ("true", json!({"a": "1", applied: "{}"}), false, None),
        ("true", json!({PROTECTION: "false"}), true, Some("false")),
        ("true", json!({"a": "1"}), true, Some("true")),
        ("true", json!({"a": "2"}), false, Some("true")),
        ("true", Value::Null, false, Some("true")),
        ("false", Value::Null, false, None),
    ] {
        let mut review: Value = serde_json::from_str(&accepted()).unwrap();
        let request = &mut review["request"];
        request["operation"] = "UPDATE".into();
        request["oldObject"] = request["object"].clone();
        request["oldObject"]["metadata"]["annotations"] = json!({"a": "1", PROTECTION: stored});
        request["object"]["metadata"]["annotations"] = annotations.clone();

        if changes_spec {
            request["object"]["spec"]["replicas"] = 5.into();
        }

        mutate(&server, &mut review).await;
        let kept = review["request"]["object"]["metadata"]["annotations"][PROTECTION].as_str();
        assert_eq!(kept, expected, "{annotations}");
    }
}
