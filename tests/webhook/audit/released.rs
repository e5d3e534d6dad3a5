//! Tests that the audit log of a release is printed as that release printed it.

use std::collections::BTreeMap;
use std::fs;

use serde_json::{Value, json};

use super::logs::Logged;

/// Returns the name of each golden file, with the arguments of `audit` that printed it.
fn list_commands(log: &str) -> BTreeMap<String, String> {
    let mut commands = BTreeMap::from([
        ("list.txt".to_owned(), "list".to_owned()),
        ("list-wide.txt".to_owned(), "list --output=wide".to_owned()),
        ("list.jsonl".to_owned(), "list --output=json".to_owned()),
    ]);

    for line in log.lines() {
        let record: Value = serde_json::from_str(line).unwrap();
        let name = record["object"]["name"].as_str().unwrap();
        let uid = record["uid"].as_str().unwrap();
        commands.insert(format!("show-{name}.txt"), format!("show {uid}"));
        commands.insert(format!("show-{name}.json"), format!("show {uid} --output=json"));
    }
    commands
}

fn assert_printed_as_by(release: &str) {
    let folder = format!("{}/tests/compat/{release}", env!("CARGO_MANIFEST_DIR"));
    let printed = format!("{folder}/audit-printed");
    let text = fs::read_to_string(format!("{folder}/audit.log")).unwrap();
    let log = Logged::of(&text);
    let commands = list_commands(&text);
    assert_eq!(
        fs::read_dir(&printed).unwrap().count(),
        commands.len(),
        "each golden file has a command"
    );

    for (file, command) in commands {
        let arguments: Vec<&str> = command.split(' ').chain(["audit.log"]).collect();
        let run = log.audit(&arguments);
        assert_eq!((run.status, run.err.as_str()), (0, ""), "{command}");

        let mut expected = fs::read_to_string(format!("{printed}/{file}")).unwrap();
        // No record of `/mutate` in these logs has a partner, and `show` has gained a line that
        // says so.
        if ["0.3.0", "0.4.0", "0.5.0"].contains(&release) {
            expected = expected
                .replace("Decision:    found\n", "Decision:    found\nRejected by: the CRD\n");
        }
        // The table has gained a mark for dry runs, which widens its column.
        if file == "list.txt" && text.contains("\"dryRun\":true") {
            let cells =
                |table: &str| table.split(' ').filter(|cell| !cell.is_empty()).collect::<String>();
            assert_eq!(cells(&run.out.replace("(dry run)", "")), cells(&expected));
            assert_eq!(
                run.out.matches("(dry run)").count(),
                text.matches("\"dryRun\":true").count()
            );
            continue;
        }
        assert_eq!(run.out, expected, "{file}");
    }
}

#[test]
fn log_of_0_3_0_is_printed_as_that_release_printed_it() {
    assert_printed_as_by("0.3.0");
}

#[test]
fn log_of_0_4_0_is_printed_as_that_release_printed_it() {
    assert_printed_as_by("0.4.0");
}

#[test]
fn log_of_0_5_0_is_printed_as_that_release_printed_it() {
    assert_printed_as_by("0.5.0");
}

#[test]
fn log_of_0_6_0_is_printed_as_that_release_printed_it() {
    assert_printed_as_by("0.6.0");
}

#[test]
fn log_of_0_7_0_is_printed_as_that_release_printed_it() {
    assert_printed_as_by("0.7.0");
}

#[test]
fn log_of_0_8_0_is_printed_as_that_release_printed_it() {
    assert_printed_as_by("0.8.0");
}

#[test]
fn harmless_record_of_a_release_is_listed_unchanged() {
    let text = include_str!("../../compat/0.6.0/audit.log");
    let mut record: Value = serde_json::from_str(text.lines().next().unwrap()).unwrap();
    record["manifest"]["metadata"]["annotations"] = json!({"env": "prod", "options": "fast"});
    record["manifest"]["spec"]["etcd"]["env"] =
        json!([{"name": "a b", "valueFrom": {"fieldRef": {"fieldPath": "spec.foo_bar"}}}]);
    assert_eq!(Logged::of(&format!("{record}\n")).records(), [record]);
}
