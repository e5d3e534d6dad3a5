//! Replays the reviews that etcd-druid 0.40.1 and kubectl caused on a real cluster, in
//! their order. The server knows the Etcds that were stored at each moment.
//!
//! Each review has the answer of etcd-warden 0.8.0. An answer may only differ from it for a reason
//! in [`CHANGED`], and must then be the one in `changed.json`. `selection.jsonl` has some of the
//! reviews, with their lines in the whole recording.
//!
//! `BLESS=1 tests/run druid -- whole_recording` writes `changed.json` again.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::{env, fs};

use etcd_warden::Stage;
use etcd_warden::admission::Policy;
use etcd_warden::internal::admission::review_with_stored;
use serde_json::{Value, json};

use crate::support::reviews::apply_patch;
use crate::support::stored::Known;

const NOTED_SIZE: &str = "etcd-warden.dev/hibernated-replicas";

/// The lines whose answers differ from those of 0.8.0, and why.
const CHANGED: [(&[u64], &str); 10] = [
    (&[65, 66, 67, 181, 184], "the source of a join is protected"),
    (&[185], "this annotation made etcd-druid remove the joined member"),
    (&[300, 362], "a member list that etcd-druid hasn't reconciled proves nothing"),
    (&[46, 51, 303], "an edit of the source restarts the pods"),
    (&[124, 442], "etcd-druid drops the condition after the record"),
    (&[212], "a join that starts from 0 replicas was never hibernated"),
    (&[387], "an address leaves the list"),
    (&[54, 69, 88, 429], "source members leave only after the reconcile annotation"),
    (&[224, 297, 350], "a scale-in begins only after the reconcile annotation"),
    (&[94, 95], "etcd-druid's CRD rejects this change during a scale operation"),
];

fn own_file(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/webhook/recording").join(name)
}

/// The cluster while the recording is replayed.
#[derive(Default)]
struct Cluster {
    etcds: BTreeMap<String, Value>,
    /// The annotation that `/mutate` has written into each Etcd. It replaces the recorded one, which
    /// 0.8.0 wrote.
    noted_sizes: BTreeMap<String, Value>,
}

impl Cluster {
    /// Returns the answer of `/validate`. The cluster then changes as it did in the recording.
    fn answer(&mut self, mut review: Value) -> Value {
        let request = &mut review["request"];
        let key = format!("{}/{}", request["namespace"], request["name"]);
        let is_scale = request["subResource"] == "scale";
        let is_update = request["operation"] == "UPDATE" && request["subResource"].is_null();
        if !is_scale {
            for object in ["object", "oldObject"] {
                note_size(&mut request[object], self.noted_sizes.get(&key));
            }
            if request["oldObject"].is_object() {
                self.etcds.insert(key.clone(), request["oldObject"].clone());
            }
        }

        if is_update {
            let response = self.call(Stage::Mutate, &review);
            apply_patch(&mut review["request"]["object"], &response);
        }
        let answer = self.call(Stage::Validate, &review);

        if review["response"]["allowed"] == true && review["request"]["dryRun"] != true {
            self.store(&key, &review["request"]);
        }
        answer
    }

    fn call(&self, stage: Stage, review: &Value) -> Value {
        let body = json!({
            "apiVersion": review["apiVersion"],
            "kind": review["kind"],
            "request": review["request"],
        });
        let stored = Known(self.etcds.values().cloned().collect());
        let body = body.to_string();
        let outcome = review_with_stored(stage, body.as_bytes(), &Policy::default(), Some(&stored));
        serde_json::from_slice::<Value>(&outcome.unwrap().body).unwrap()["response"].take()
    }

    fn store(&mut self, key: &str, request: &Value) {
        let object = &request["object"];
        if request["subResource"] == "scale" {
            let etcd = self.etcds.get_mut(key).unwrap();
            etcd["spec"]["replicas"] = object["spec"]["replicas"].clone();
        } else if request["operation"] == "DELETE" {
            let etcd = self.etcds.get_mut(key).unwrap();
            etcd["metadata"]["deletionTimestamp"] = json!("2027-01-09T17:00:00Z");
        } else {
            let noted = &object["metadata"]["annotations"][NOTED_SIZE];
            self.noted_sizes.insert(key.to_owned(), noted.clone());
            self.etcds.insert(key.to_owned(), object.clone());
        }
    }
}

fn note_size(object: &mut Value, size: Option<&Value>) {
    let Some(metadata) = object.get_mut("metadata") else { return };
    match size {
        Some(size) if size.is_string() => metadata["annotations"][NOTED_SIZE] = size.clone(),
        _ => {
            if let Some(Value::Object(annotations)) = metadata.get_mut("annotations") {
                annotations.remove(NOTED_SIZE);
            }
        }
    }
}

/// Returns the answers that differ from the recorded ones by their lines, and all lines.
fn replay(file: &Path) -> (BTreeMap<u64, Value>, Vec<u64>) {
    let text =
        fs::read_to_string(file).unwrap_or_else(|error| panic!("{}: {error}", file.display()));
    let mut cluster = Cluster::default();
    let mut changed = BTreeMap::new();
    let mut lines = Vec::new();
    for (position, text) in (1..).zip(text.lines()) {
        let review: Value = serde_json::from_str(text).unwrap();
        let line = review["line"].as_u64().unwrap_or(position);
        let is_by_druid = review["request"]["userInfo"]["username"].to_string().contains("druid");
        let recorded = review["response"].clone();

        let answer = cluster.answer(review);
        if is_by_druid {
            assert_eq!(answer, json!({"uid": recorded["uid"], "allowed": true}), "line {line}");
        }
        if answer != recorded {
            changed.insert(line, answer);
        }
        lines.push(line);
    }
    (changed, lines)
}

fn assert_as_expected(changed: &BTreeMap<u64, Value>, lines: &[u64]) {
    let explained = CHANGED.iter().flat_map(|(lines, _)| lines.iter().copied());
    let mut explained: Vec<u64> = explained.filter(|line| lines.contains(line)).collect();
    explained.sort_unstable();
    assert_eq!(changed.keys().copied().collect::<Vec<_>>(), explained, "{changed:#?}");

    let expected = fs::read_to_string(own_file("changed.json")).unwrap();
    let expected: BTreeMap<u64, Value> = serde_json::from_str(&expected).unwrap();
    for (line, answer) in changed {
        assert_eq!(Some(answer), expected.get(line), "line {line}");
    }
}

#[test]
fn selection_changes_only_the_explained_answers() {
    let (changed, lines) = replay(&own_file("selection.jsonl"));
    assert!(lines.len() > 30);
    assert_as_expected(&changed, &lines);
}

#[test]
#[ignore = "needs etcd-druid's files: tests/run druid"]
fn whole_recording_changes_only_the_explained_answers() {
    let data = env::var_os("ETCD_WARDEN_DRUID_DATA").expect("ETCD_WARDEN_DRUID_DATA");
    let (changed, lines) = replay(&Path::new(&data).join("0.40.1/recorded-reviews.jsonl"));
    assert_eq!(lines.len(), 461);
    if env::var_os("BLESS").is_some() {
        let text = serde_json::to_string_pretty(&changed).unwrap() + "\n";
        fs::write(own_file("changed.json"), text).unwrap();
    }
    assert_as_expected(&changed, &lines);
}
