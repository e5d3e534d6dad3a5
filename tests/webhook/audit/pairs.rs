//! Tests that `summary` and `report` count each rejected request once, whichever step has rejected it.

use serde_json::{Value, json};

use super::logs::{Logged, SAMPLE};

fn record(stage: &str, second: u32, rule: &str) -> String {
    let mut record: Value = serde_json::from_str(SAMPLE.lines().next().unwrap()).unwrap();
    record["time"] = json!(format!("2026-11-29T16:{:02}:{:02}.000Z", second / 60, second % 60));
    record["stage"] = json!(stage);
    record["decision"] = json!(if stage == "mutate" { "found" } else { "rejected" });
    record["violations"] = json!([{"rule": rule, "field": "spec", "message": "no"}]);
    record.to_string() + "\n"
}

#[test]
fn what_only_mutate_has_seen_counts_as_a_rejection() {
    let logged = Logged::sample();
    for (records, requests) in [
        (&[("mutate", 9, "ports")][..], 1),
        (&[("mutate", 9, "ports"), ("validate", 9, "ports")], 1),
        // The log of another server, whose clock is behind.
        (&[("validate", 8, "ports"), ("mutate", 9, "ports")], 1),
        (&[("mutate", 9, "ports"), ("validate", 9, "labels")], 2),
        (&[("mutate", 9, "ports"), ("validate", 90, "ports")], 2),
        (&[("mutate", 8, "ports"), ("mutate", 9, "ports"), ("validate", 9, "ports")], 2),
    ] {
        let log: String = records.iter().map(|(stage, second, rule)| record(stage, *second, rule)).collect();
        let counted = |flags: &[&str]| {
            let said = logged.audit_of(&[&["summary", "--output=json", "-"], flags].concat(), &log);
            serde_json::from_str::<Value>(&said.out).unwrap()["records"].clone()
        };
        assert_eq!(counted(&[]), requests, "{records:?}");
        assert_eq!(counted(&["--decision=rejected"]), log.matches("\"rejected\"").count(), "{records:?}");
    }
    let page =
        logged.audit_of(&["report", "--html=-", "-"], record("mutate", 9, "storage-class-immutable")).out;
    assert!(page.contains("data-rules=\"storage-class-immutable\""), "{page}");
}
