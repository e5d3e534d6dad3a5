//! Tests that reading a long log takes little memory.

use std::fs;
use std::io::Write;
use std::process::{Child, Stdio};

use crate::support::long::{by_depth, is_long};
use crate::support::process::command;

/// Upper limit of the command's resident memory, without the pages of its code: a debug build has
/// over 30 MiB of those.
const KIBIBYTES_MAX: u64 = 20 * 1024;

/// Additional memory for the 32 MiB of records that the command holds back in order to sort them.
const HELD_BACK: u64 = 50 * 1024;

/// Additional memory for the rejections that wait for their record of `/mutate`. Only the long log
/// fills it.
const UNPAIRED: u64 = 16 * 1024;

/// Upper limit of what the last quarter of the long log adds: 8 bytes for each record.
const GROWTH_MAX: u64 = 1024;

/// Returns the size of the log. Only from the tier `cases` on, it is longer than what the commands
/// may hold.
fn mebibytes() -> u64 {
    by_depth(4, 64, 1024)
}

/// Returns a size in the status of a process, in KiB.
fn read_size(process: &Child, name: &str) -> u64 {
    let status = fs::read_to_string(format!("/proc/{}/status", process.id())).unwrap();
    let size = status.lines().find_map(|line| line.strip_prefix(name)).unwrap();
    size.trim().trim_end_matches(" kB").parse().unwrap()
}

/// Returns a record of about 2 KiB with a unique user, namespace and name.
fn record(number: u64) -> String {
    let hour = number / 3600 % 24;
    let (minute, second) = (number / 60 % 60, number % 60);
    let note = "x".repeat(1500);
    format!(
        r#"{{"time":"2026-11-29T{hour:02}:{minute:02}:{second:02}.000Z","stage":"validate","decision":"rejected","uid":"uid-{number}","operation":"CREATE","object":{{"namespace":"namespace-{number}","name":"etcd-{number}","hash":"00"}},"user":{{"name":"user-{number}","groups":["g"]}},"dryRun":false,"code":422,"violations":[{{"rule":"rule-{number}","field":"spec.replicas","cause":"FieldValueInvalid","message":"no"}}],"manifest":{{"apiVersion":"druid.gardener.cloud/v1alpha1","kind":"Etcd","metadata":{{"annotations":{{"note":"{note}"}}}}}},"durationMicros":100}}"#
    )
}

/// Sends a log to the standard input of a command. Returns the number of records, the command's
/// peak memory in KiB, and its output if `stdout` is a pipe. Fails if the memory still grows at the
/// end of the long log.
fn feed(arguments: &[&str], stdout: Stdio) -> (u64, u64, Vec<u8>) {
    let directory = tempfile::tempdir().unwrap();
    let mut child = command(directory.path());
    child.arg("audit").args(arguments).arg("-").stdin(Stdio::piped()).stdout(stdout);
    let mut child = child.spawn().unwrap();
    let mut stdin = child.stdin.take().unwrap();
    let (mut bytes, mut records) = (0, 0);
    let [earlier, last] = [3, 4].map(|quarters| {
        while bytes < mebibytes() * 1024 * 1024 * quarters / 4 {
            let line = record(records);
            writeln!(stdin, "{line}").unwrap();
            bytes += line.len() as u64 + 1;
            records += 1;
        }
        // By now, the command has read everything except for what is still in the pipe.
        read_size(&child, "RssAnon:")
    });

    assert!(!is_long() || last <= earlier + GROWTH_MAX, "from {earlier} to {last} KiB");
    let peak = read_size(&child, "VmHWM:") - read_size(&child, "RssFile:");
    drop(stdin);
    let output = child.wait_with_output().unwrap();
    println!(
        "{arguments:?}: {} MiB of log, {records} records: {peak} KiB of memory at most",
        mebibytes()
    );
    (records, peak, output.stdout)
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn a_long_log_of_many_names_is_summarised_in_little_memory() {
    let (records, peak, printed) = feed(&["summary", "--output", "json"], Stdio::piped());
    let summary: serde_json::Value = serde_json::from_slice(&printed).unwrap();
    assert_eq!(summary["records"], records);

    let kept: u64 = summary["byUser"]["items"]
        .as_array()
        .unwrap()
        .iter()
        .map(|item| item["records"].as_u64().unwrap())
        .sum();

    assert_eq!(kept + summary["byUser"]["others"].as_u64().unwrap(), records);
    assert!(peak < KIBIBYTES_MAX + if is_long() { UNPAIRED } else { 0 }, "{peak} KiB");
}

/// The command holds records back until they take 32 MiB, whatever the size of the log is.
#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn a_long_log_is_listed_in_bounded_memory() {
    let (_, peak, _) = feed(&["list", "--output", "json"], Stdio::null());
    assert!(peak < KIBIBYTES_MAX + HELD_BACK, "{peak} KiB");
}
