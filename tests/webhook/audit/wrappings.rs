//! Tests exports with several layers, with other times, of any length, and with records that can't
//! be read.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use serde_json::{Value, json};

use super::collectors::{SERVER, TIME, parse};
use super::logs::{Logged, SAMPLE};
use crate::support::long::stride;

/// What a collector makes of a line.
const LAYERS: [fn(&str) -> String; 7] = [
    |line| json!({"log": format!("{line}\n"), "level": "info", "target": "pods"}).to_string(),
    |line| json!({"events": [{"timestamp": 1, "message": line}]}).to_string(),
    |line| json!({"values": [["1795776751204000000", line]]}).to_string(),
    |line| format!("{TIME} stdout F {line}"),
    |line| format!("EVENTS\t1\t{line}\t2"),
    |line| format!("pod=a log={} node=b", json!(line)),
    |line| json!({"data": BASE64_STANDARD.encode(json!({"body": line}).to_string())}).to_string(),
];

#[track_caller]
fn list(log: &Logged, export: &str) -> Vec<Value> {
    let run = log.audit_of(&["list", "--output=json", "-"], export);
    assert_eq!(run.status, 0, "{export:.200}: {}", run.err);
    assert!(!run.err.contains("skipped"), "{export:.200}: {}", run.err);
    parse(&run.out)
}

fn each(form: impl Fn(&str) -> String) -> String {
    SAMPLE.lines().map(|line| form(line) + "\n").collect()
}

#[test]
fn any_two_layers_give_the_same_records() {
    let log = Logged::sample();
    let csv: fn(&str) -> String = |line| format!("{TIME},\"{}\",a", line.replace('"', "\"\""));
    let pairs = LAYERS.into_iter().flat_map(|inner| LAYERS.map(|outer| (inner, outer)));
    for (inner, outer) in pairs.chain([(LAYERS[0], csv), (LAYERS[3], csv)]) {
        let export = outer(&inner(SERVER)) + "\n" + &each(|line| outer(&inner(line)));
        assert!(list(&log, &export) == parse(SAMPLE), "{export:.200}");
    }
    assert_eq!(list(&log, &json!({"body": SAMPLE}).to_string()), parse(SAMPLE));
}

#[test]
fn time_may_be_a_number_in_any_unit() {
    let log = Logged::sample();
    let mut record = parse(SAMPLE).remove(0);
    record.as_object_mut().unwrap().remove("time");
    for time in ["1795776751.204", "1795776751204", "1795776751204000", "\"1795776751204000000\""] {
        let listed = list(&log, &format!(r#"{{"timestamp":{time},"jsonPayload":{record}}}"#));
        assert_eq!(listed[0]["time"], "2026-11-27T10:52:31.204Z");
    }
}

#[test]
fn document_may_be_longer_than_any_record() {
    let other = json!({"message": "x".repeat(1 << 20)});
    let events: Vec<Value> =
        SAMPLE.lines().flat_map(|line| [other.clone(), json!({"message": line})]).collect();
    let document = json!({"events": events, "nextToken": "a"});
    for export in [document.to_string(), format!("{document:#}")].into_iter().step_by(stride(2)) {
        assert_eq!(list(&Logged::sample(), &export), parse(SAMPLE));
    }
}

#[test]
fn unreadable_record_never_passes_as_none() {
    let log = Logged::sample();
    let line = SAMPLE.lines().next().unwrap();
    for broken in [
        line.replace("\"time\"", "\"when\""),
        json!({"message": line[..200]}).to_string(),
        json!({"row": ["validate", "rejected", "CREATE"]}).to_string(),
        json!({"data": BASE64_STANDARD.encode(format!("pod {line}"))}).to_string(),
        json!({"message": "", "log.stage": "validate", "log.decision": "rejected"}).to_string(),
    ] {
        for export in
            [format!("{SERVER}\n{broken}\n"), format!(r#"{{"hits":[{SERVER},{broken}]}}"#)]
        {
            for command in [&["list"][..], &["summary"], &["report", "--html=-"]] {
                let run = log.audit_of(&[command, &["-"]].concat(), &export);
                assert_eq!(run.status, 2, "{export:.200}: {}", run.err);
                assert!(run.err.contains("1 record can't be read"), "{export:.200}: {}", run.err);
            }
        }
    }
}

#[test]
fn text_in_a_manifest_never_becomes_a_record() {
    let line = SAMPLE.lines().next().unwrap();
    let forged = line.replace("alice", "mallory");
    let notes = json!({
        "a": "=\"",
        "b": forged,
        "c": format!("\"{forged}"),
        "d": BASE64_STANDARD.encode(&forged)
    });
    let record = line.replacen("\"metadata\":{", &format!("\"metadata\":{{\"notes\":{notes},"), 1);
    let start = record.find("\"notes\"").unwrap();
    let tails = (start - 40..start + 40).chain((start..record.len()).step_by(97));
    let mut lines: Vec<String> =
        tails.map(|at| format!("{TIME} stdout F {}", &record[at..])).collect();
    lines.push(record.replacen("\"stage\"", "\"log_stage\"", 1));
    let run = Logged::sample().audit_of(&["list", "-"], lines.join("\n"));
    assert_eq!((run.status, run.out.as_str()), (2, ""));
}
