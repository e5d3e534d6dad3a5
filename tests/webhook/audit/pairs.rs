//! Tests that the queries count each rejected request once, whichever step has rejected it.

use serde_json::{Value, json};

use super::logs::{Logged, SAMPLE};

fn record(stage: &str, second: u32, rule: &str) -> String {
    let mut record: Value = serde_json::from_str(SAMPLE.lines().next().unwrap()).unwrap();
    record["time"] = json!(format!("2026-11-29T16:{:02}:{:02}.000Z", second / 60, second % 60));
    record["stage"] = json!(stage);
    record["decision"] = json!(if stage == "mutate" { "found" } else { "rejected" });
    record["violations"] = json!([{"rule": rule, "field": "spec", "message": "no"}]);
    record["uid"] = json!(stage);

    if stage == "mutate" {
        record.as_object_mut().unwrap().remove("code");
    }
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
        let log: String =
            records.iter().map(|(stage, second, rule)| record(stage, *second, rule)).collect();
        let counted = |flags: &[&str]| {
            let said = logged.audit_of(&[&["summary", "--output=json", "-"], flags].concat(), &log);
            serde_json::from_str::<Value>(&said.out).unwrap()["records"].clone()
        };
        assert_eq!(counted(&[]), requests, "{records:?}");
        assert_eq!(counted(&["--decision=rejected"]), requests, "{records:?}");

        let listed = |flags: &[&str]| {
            logged.audit_of(&[&["list", "-ojson", "-"], flags].concat(), &log).out.lines().count()
        };
        assert_eq!(listed(&["--decision=rejected"]), requests, "{records:?}");
        assert_eq!(listed(&["--decision=rejected", "--follow"]), requests, "{records:?}");
        assert_eq!(listed(&["--decision=found"]), log.matches("\"found\"").count(), "{records:?}");
        assert_eq!(listed(&["--decision=found,rejected"]), records.len(), "{records:?}");
    }

    let page = logged
        .audit_of(&["report", "--html=-", "-"], record("mutate", 9, "storage-class-immutable"))
        .out;
    assert!(page.contains("data-rules=\"storage-class-immutable\""), "{page}");
}

#[test]
fn rejection_by_mutate_is_no_partner_of_an_older_server() {
    let by_mutate = record("validate", 10, "ports").replace("\"validate\"", "\"mutate\"");
    let log = record("mutate", 9, "ports") + &by_mutate;

    let listed = Logged::sample().audit_of(&["list", "-ojson", "--decision=rejected", "-"], log);

    assert_eq!(listed.out.lines().count(), 2);
}

#[test]
fn show_names_the_crd_only_without_a_partner() {
    let show = |log: String| Logged::sample().audit_of(&["show", "mutate", "-"], log).out;

    assert!(show(record("mutate", 9, "ports")).contains("Rejected by: the CRD"));
    assert!(
        show(record("mutate", 9, "ports") + &record("validate", 9, "ports"))
            .contains("found\nOperation:")
    );
}

#[test]
fn warned_request_is_no_rejection_whatever_is_selected() {
    let log = record("mutate", 9, "ports")
        + &record("validate", 9, "ports").replace("rejected", "warned");

    let listed = Logged::sample()
        .audit_of(&["list", "-ojson", "--decision=rejected", "--uid=mutate", "-"], log);

    assert_eq!(listed.out, "");
}

#[test]
fn creations_are_paired_by_name_unless_that_is_generated() {
    let creation = |stage, name: &str, metadata: &Value| {
        let mut record: Value = serde_json::from_str(&record(stage, 9, "ports")).unwrap();
        let changes = json!({
            "operation": "CREATE",
            "object": {"name": name},
            "manifest": {"metadata": metadata}
        });
        json_patch::merge(&mut record, &changes);
        record.to_string() + "\n"
    };
    for (metadata, requests) in [(json!({}), 2), (json!({"generateName": "main"}), 1)] {
        let log =
            creation("mutate", "main", &metadata) + &creation("validate", "mainx7k2q", &metadata);

        let listed =
            Logged::sample().audit_of(&["list", "-ojson", "--decision=rejected", "-"], log);

        assert_eq!(listed.out.lines().count(), requests);
    }
}
