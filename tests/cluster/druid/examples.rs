//! Tests that etcd-druid's example manifests get neither a finding nor a patch.

use etcd_warden::Stage;
use etcd_warden::admission::{Audited, Policy, review};
use etcd_warden::rules::Settings;
use serde_json::{Value, json};
use std::fs;
use std::path::PathBuf;

use crate::harness::druid;
use crate::support::reviews;

#[test]
#[ignore = "needs etcd-druid's files: tests/run druid"]
fn druids_examples_are_accepted_unchanged() {
    let examples = fs::read_dir(druid::examples()).expect("examples");
    let files: Vec<PathBuf> = examples.map(|entry| entry.expect("an entry").path()).collect();
    assert!(files.len() >= 4, "{files:?}");

    for file in files {
        let text = fs::read_to_string(&file).expect("an example");
        let mut object: Value = serde_saphyr::from_str(&text).expect("YAML");
        object["metadata"]["namespace"] = json!("default");
        for stage in [Stage::Validate, Stage::Mutate] {
            let body = reviews::create(&object).to_string();
            let outcome = review(
                stage,
                body.as_bytes(),
                &Policy::new(Settings::default(), Audited::Rejections),
            )
            .expect("a review");
            let answer: Value = serde_json::from_slice(&outcome.body).expect("JSON");
            let expected = json!({"uid": "705ab4f5-6393-11e8-b7cc-42010a800002", "allowed": true});
            assert_eq!(answer["response"], expected, "{}", file.display());
        }
    }
}
