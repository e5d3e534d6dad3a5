//! Tests that the log says by default who got past a safeguard, and from where.

use serde_json::{Value, json};

use super::logs::Logged;
use crate::support::reviews::{create, etcd, update};

const QUORUM_LOSS: &str = "etcd-warden.dev/allow-quorum-loss";
const PROTECTION: &str = "etcd-warden.dev/deletion-protection";

fn fixture(name: &str) -> Value {
    let path = format!("{}/fixtures/{name}.json", env!("CARGO_MANIFEST_DIR"));
    serde_json::from_slice(&std::fs::read(path).unwrap()).unwrap()
}

fn annotated(key: &str, value: &str) -> Value {
    let mut object = etcd();
    object["metadata"]["annotations"] = json!({key: value});
    object
}

async fn validate(flags: &[&str], review: &Value) -> Logged {
    Logged::new(flags, &[("/validate", review.to_string().into_bytes())]).await
}

#[tokio::test(flavor = "multi_thread")]
async fn request_that_needs_or_writes_an_override_is_recorded() {
    let removal = "etcd-warden.dev/allow-source-removal";
    let lowered = json!([{"rule": "protection-lowered"}]);
    let unprotects = update(&annotated(PROTECTION, "true"), &etcd());

    let removed = "etcd-warden.dev/sources-removed";
    let mut uses_up = fixture("joined-hibernate/rejected-one-of-two");
    uses_up["request"]["oldObject"]["metadata"]["annotations"] = json!({removed: "true"});

    for (flags, review, expected) in [
        (
            &[][..],
            fixture("joined-delete/accepted-quorum-loss-allowed"),
            json!([{"annotation": QUORUM_LOSS, "rule": "joined-delete"}]),
        ),
        (
            &[],
            fixture("joined-hibernate/accepted-quorum-loss-allowed"),
            json!([{"annotation": QUORUM_LOSS, "rule": "joined-hibernate"}]),
        ),
        (
            &["--deletion-protection"],
            fixture("deletion-protected-by-flag/accepted-annotated-false"),
            json!([{"annotation": PROTECTION, "rule": "deletion-protected"}]),
        ),
        (&[], create(&annotated(QUORUM_LOSS, "true")), json!([{"annotation": QUORUM_LOSS}])),
        (
            &["--with-controller"],
            update(&annotated(removal, "old-0"), &annotated(removal, "old-0,old-1")),
            json!([{"annotation": removal}]),
        ),
        (&[], uses_up, json!([{"annotation": removed, "rule": "joined-hibernate"}])),
        (&[], unprotects.clone(), lowered.clone()),
        (&["--rule-levels=protection-lowered=off"], unprotects, lowered.clone()),
        (
            &["--with-controller", "--rule-levels=require-tls=off"],
            fixture("protection-lowered/accepted-tls-removed"),
            lowered,
        ),
    ] {
        let records = validate(flags, &review).await.records();

        let [record] = &records[..] else { panic!("{expected}: {records:?}") };
        assert_eq!((&record["decision"], &record["overrides"]), (&json!("allowed"), &expected));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn annotation_without_an_effect_is_no_override() {
    let allowed = annotated(QUORUM_LOSS, "true");
    let mut edited = allowed.clone();
    edited["spec"]["replicas"] = 3.into();

    for review in [
        update(&allowed, &edited),
        update(&allowed, &annotated(QUORUM_LOSS, "false")),
        update(&etcd(), &annotated(PROTECTION, "true")),
        fixture("deletion-protected/accepted-annotated-false"),
    ] {
        assert_eq!(validate(&[], &review).await.records(), [Value::Null; 0], "{review}");
    }

    let rejected = fixture("deletion-protected/rejected-quorum-loss-allowed-does-not-unprotect");
    assert_eq!(validate(&[], &rejected).await.records()[0]["overrides"], Value::Null);
}

#[tokio::test(flavor = "multi_thread")]
async fn queries_show_the_override_and_its_sender() {
    let mut review = fixture("joined-delete/accepted-quorum-loss-allowed");
    review["request"]["uid"] = "1".into();
    review["request"]["dryRun"] = true.into();
    review["request"]["options"] = json!({"fieldManager": "kustomize-controller"});
    review["request"]["userInfo"] = json!({
        "username": "system:serviceaccount:flux-system:kustomize-controller",
        "uid": "5a1f",
        "extra": {
            "authentication.kubernetes.io/pod-name": ["kustomize-controller-7d9c-x2k"],
            "authentication.kubernetes.io/pod-uid": ["90be"],
            "accessKeyId": ["AKIAEXAMPLE"],
        },
    });

    let logged = validate(&[], &review).await;

    let record = &logged.records()[0];
    assert_eq!(record["user"]["uid"], "5a1f");
    assert_eq!(
        record["user"]["pod"],
        json!({"name": "kustomize-controller-7d9c-x2k", "uid": "90be"})
    );
    assert_eq!(record["fieldManager"], "kustomize-controller");
    assert!(!record.to_string().contains("AKIAEXAMPLE"));

    let listed = logged.audit(&["list", "--rule=joined-delete", "audit.log"]).out;
    assert!(listed.contains("DELETE (dry run)"), "{listed}");
    assert!(listed.contains("joined-delete (passed by allow-quorum-loss)"), "{listed}");
    assert_eq!(logged.audit(&["list", "--no-dry-runs", "audit.log"]).out, "");
    let shown = logged.audit(&["show", "1", "audit.log"]).out;
    assert!(shown.contains("Pod:         kustomize-controller-7d9c-x2k\n"), "{shown}");
}
