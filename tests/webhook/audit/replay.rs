//! Tests that `audit replay` repeats the recorded decisions if rules and settings are the same.

use std::fs;

use serde_json::{Value, json};

use super::logs::{Logged, fixtures, fixtures_where};
use crate::support::long::{by_depth, stride};
use crate::support::reviews::{create, delete, etcd, update};

fn summary(output: &str) -> Value {
    serde_json::from_str::<Value>(output).expect(output)["summary"].clone()
}

/// Returns the flags that affect the rules. Leaves out `--enforcement`: a record contains what
/// would have been rejected anyway.
fn rule_flags<'f>(flags: &[&'f str]) -> Vec<&'f str> {
    let mut words = flags.iter().copied();
    let mut kept = Vec::new();
    while let Some(flag) = words.next() {
        match flag {
            "--enforcement" | "--stored-etcds" => drop(words.next()),
            "--deletion-protection" => kept.push(flag),
            flag => kept.extend([Some(flag), words.next()].into_iter().flatten()),
        }
    }

    kept
}

/// Replays a log with the flags of its server, and returns the summary.
pub(super) fn assert_is_replayed_as_before(log: &Logged, flags: &[&str]) -> Value {
    let arguments = ["replay", "--output", "json", "audit.log"];
    let run = log.audit(&[&arguments, rule_flags(flags).as_slice()].concat());
    assert_eq!((run.status, run.err.as_str()), (0, ""), "{flags:?}: {}", run.out);

    let summary = summary(&run.out);
    for none in ["nowAccepted", "nowRejected", "otherRules"] {
        assert_eq!(summary[none], 0, "{flags:?}: {}", run.out);
    }
    summary
}

#[tokio::test(flavor = "multi_thread")]
async fn replay_skips_no_rejected_fixture_of_a_join() {
    let of_joins = fixtures_where(|folder, name| {
        folder.starts_with("bootstrap-") && name.starts_with("rejected-")
    });

    let mut replayed = 0;
    for (flags, bodies) in of_joins {
        let reviews: Vec<_> = bodies.into_iter().map(|body| ("/validate", body)).collect();
        let flags: Vec<&str> = flags.iter().map(String::as_str).collect();
        let log = Logged::new(&flags, &reviews).await;
        let summary = assert_is_replayed_as_before(&log, &flags);

        // The record of a Scale lacks its Etcd.
        let scales = summary["notValidated"]["scaledEtcd"].as_u64().unwrap_or_default();
        assert_eq!(summary["same"], reviews.len() as u64 - scales, "{flags:?}: {summary}");
        replayed += reviews.len();
    }
    assert!(replayed > 100, "{replayed}");
}

#[tokio::test(flavor = "multi_thread")]
async fn replay_repeats_the_decision_on_every_fixture() {
    let mut validated = 0;
    for (flags, bodies) in fixtures().into_iter().step_by(stride(5)) {
        let reviews: Vec<_> =
            bodies.into_iter().step_by(stride(10)).map(|body| ("/validate", body)).collect();
        let words: Vec<&str> = flags.iter().map(String::as_str).collect();
        let log = Logged::new(&[&["--audit", "all"], words.as_slice()].concat(), &reviews).await;
        let summary = assert_is_replayed_as_before(&log, &words);
        assert_eq!(summary["records"], reviews.len(), "{flags:?}");
        assert!(summary["notValidated"]["stored"].is_null(), "{summary}");
        validated += summary["same"].as_u64().unwrap();
    }

    assert!(validated > by_depth(30, 300, 300), "{validated} fixtures are validated");
}

/// Logs one review for each way in which settings or time can change a decision.
async fn log_of_all_kinds() -> Logged {
    let with = |change: fn(&mut Value)| {
        let mut object = etcd();
        change(&mut object);
        object
    };
    let imaged =
        with(|object| object["spec"]["etcd"]["image"] = json!("quay.io/coreos/etcd:v3.6.1"));
    let renamed = |mut object: Value, name: &str| {
        object["metadata"]["name"] = json!(name);
        object
    };

    let grown = with(|object| object["spec"]["replicas"] = json!(3));
    let reviews = [
        create(&renamed(imaged.clone(), "other-image")),
        create(&renamed(imaged, "same")),
        update(&renamed(grown, "shrinks"), &renamed(etcd(), "shrinks")),
        delete(&renamed(etcd(), "goes")),
    ];

    let numbered = |(number, mut review): (usize, Value)| {
        review["request"]["uid"] = json!(format!("{number}-uid"));
        ("/validate", review.to_string().into_bytes())
    };
    let reviews: Vec<_> = reviews.into_iter().enumerate().map(numbered).collect();
    Logged::new(&["--audit", "all", "--allowed-images", "registry.example/"], &reviews).await
}

#[tokio::test(flavor = "multi_thread")]
async fn replay_reports_decisions_that_settings_change() {
    let log = log_of_all_kinds().await;
    let same = log.audit(&["replay", "--allowed-images", "registry.example/", "audit.log"]);
    assert_eq!((same.status, same.err.as_str()), (0, ""));
    assert!(same.out.starts_with("4 records validated again: 4 as before"), "{}", same.out);

    let open = log.audit(&["replay", "audit.log"]);
    assert_eq!(open.status, 1);
    let lines: Vec<&str> = open.out.lines().collect();
    assert_eq!(lines.len(), 5, "{}", open.out);
    assert!(lines[1].contains("test/other-image"), "{}", open.out);
    assert!(lines[1].ends_with("accepted  -image-allowed"), "{}", open.out);

    let protected = log.audit(&[
        "replay",
        "--deletion-protection",
        "--name",
        "goes",
        "--output",
        "json",
        "audit.log",
    ]);
    assert_eq!(protected.status, 1);
    let report: Value = serde_json::from_str(&protected.out).unwrap();
    let difference = &report["differences"][0];
    assert_eq!(
        (&difference["change"], &difference["new"]),
        (&json!("nowRejected"), &json!(["deletion-protected"]))
    );
    assert_eq!(
        (&difference["operation"], &difference["name"], &difference["uid"]),
        (&json!("DELETE"), &json!("goes"), &json!("3-uid"))
    );
    assert_eq!(report["summary"]["nowRejected"], 1);
}

/// Records of earlier releases have no field `before`, so `audit replay` can't validate their
/// updates. It reports that.
#[tokio::test(flavor = "multi_thread")]
async fn update_without_stored_object_is_reported() {
    let log = log_of_all_kinds().await;
    let mut text = String::new();
    for mut record in log.records() {
        record.as_object_mut().unwrap().remove("before");
        text = text + &record.to_string() + "\n";
    }

    fs::write(log.path("old.log"), text).unwrap();
    let run = log.audit(&["replay", "--allowed-images", "registry.example/", "old.log"]);
    assert_eq!(run.status, 0);

    let expected = "3 records validated again: 3 as before, 0 would be accepted now, 0 would be \
                    rejected now, 0 rejected by other rules\nnot validated: 1 update without what \
                    was stored (recorded by an earlier release)\n";
    assert_eq!(run.out, expected);
}

#[tokio::test(flavor = "multi_thread")]
async fn empty_list_and_missing_log_exit_with_2() {
    let log = log_of_all_kinds().await;
    let run = log.audit(&["replay", "--allowed-images", ",", "audit.log"]);
    assert_eq!(run.status, 2, "{}", run.err);
    assert!(run.err.contains("--allowed-images names nothing"), "{}", run.err);

    let run = log.audit(&["replay", "nowhere.log"]);
    assert_eq!(run.status, 2, "{}", run.err);
    assert!(run.err.contains("nowhere.log"), "{}", run.err);
}

#[tokio::test(flavor = "multi_thread")]
async fn rule_that_was_off_gives_no_verdict_on_a_removed_value() {
    let mut object = etcd();
    object["spec"]["backup"]["store"] =
        json!({"provider": "aws", "container": "backups", "prefix": "Shop+1/../Main"});
    let flags = ["--audit=all", "--with-controller", "--rule-levels=backup-store=off"];
    let log = Logged::new(&flags, &[("/validate", create(&object).to_string().into_bytes())]).await;

    let run = log.audit(&["replay", "--with-controller", "--output=json", "audit.log"]);
    assert_eq!(summary(&run.out)["notValidated"], json!({"valueRemoved": 1}));
}

#[tokio::test(flavor = "multi_thread")]
async fn mistake_in_the_last_applied_annotation_is_skipped() {
    let too_large = json!("x".repeat(300_000));
    let reviews = [too_large, json!(["{}"])].map(|applied| {
        let mut object = etcd();
        object["metadata"]["annotations"] =
            json!({"kubectl.kubernetes.io/last-applied-configuration": applied});
        ("/validate", create(&object).to_string().into_bytes())
    });
    let log = Logged::new(&[], &reviews).await;

    let summary = assert_is_replayed_as_before(&log, &[]);
    assert_eq!(summary["notValidated"], json!({"valueRemoved": 2}));
}
