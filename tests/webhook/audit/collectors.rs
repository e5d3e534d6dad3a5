//! Tests the forms in which log collectors, other programs and Windows return a log.

use std::fs;

use serde_json::{Value, json};

use super::logs::{Logged, SAMPLE};

pub(super) const SERVER: &str = r#"{"timestamp":"2026-11-29T16:00:00Z","level":"INFO","message":"listening","target":"etcd_warden::cli"}"#;
pub(super) const TIME: &str = "2026-11-30T06:30:48.123456789Z";

pub(super) fn parse(lines: &str) -> Vec<Value> {
    lines.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
}

/// Returns the sample's lines. Two of them are several times as long as a piece.
fn lines() -> Vec<String> {
    let padding = format!("\"padding\":\"{}\",\"stage\":", "a \\\"{[b]}\\\", \\\\".repeat(3000));
    let pad = |(index, line): (usize, &str)| {
        line.replacen("\"stage\":", &padding, usize::from(index % 6 == 3))
    };
    SAMPLE.lines().enumerate().map(pad).collect()
}

fn each(form: impl Fn(&str) -> String) -> Vec<u8> {
    lines().iter().map(|line| form(line) + "\n").collect::<String>().into_bytes()
}

/// Splits each line. `form` gets a piece, and whether it is the last one.
fn split(length: usize, form: impl Fn(&str, bool) -> String) -> Vec<u8> {
    each(|line| {
        let pieces: Vec<&[u8]> = line.as_bytes().chunks(length).collect();
        let shown = |(index, piece): (usize, &&[u8])| {
            form(str::from_utf8(piece).unwrap(), index + 1 == pieces.len())
        };
        pieces.iter().enumerate().map(shown).collect::<Vec<_>>().join("\n")
    })
}

fn utf16(text: &str, bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
    format!("\u{feff}{}", text.replace('\n', "\r\n")).encode_utf16().flat_map(bytes).collect()
}

#[test]
fn every_form_gives_the_same_records() {
    let plain = lines().join("\n") + "\n";
    let records = parse(&plain);
    let object = |line: &str| serde_json::from_str::<Value>(line).unwrap();
    let cri = |piece: &str, is_last| {
        format!(
            "{TIME} stderr F {SERVER}\n{TIME} stdout {} {piece}",
            if is_last { 'F' } else { 'P' }
        )
    };
    let docker = |piece: &str, is_last| {
        json!({
            "log": format!("{piece}{}", if is_last { "\n" } else { "" }),
            "stream": "stdout",
            "time": TIME
        })
        .to_string()
    };
    let google = |line: &str| {
        let mut payload = object(line);
        let time = payload.as_object_mut().unwrap().remove("time");
        json!({"jsonPayload": payload, "timestamp": time}).to_string().replace(":422,", ":422.0,")
    };

    let events: Vec<Value> =
        lines().iter().map(|line| json!({"message": line, "timestamp": 1})).collect();
    let forms = [
        (
            "line",
            each(|line| {
                json!({"labels": {"pod": "a"}, "line": line, "timestamp": TIME}).to_string()
            }),
        ),
        ("jsonPayload", each(google)),
        ("_source", each(|line| json!({"_source": {"log": object(line)}}).to_string())),
        ("twice", each(|line| json!({"message": line, "event": {"original": line}}).to_string())),
        ("braces", each(|line| format!("{TIME} {{container=\"server\", pod=\"a\"}} {line}"))),
        ("containerd", split(16384, cri)),
        ("short pieces", split(997, cri)),
        (
            "loki",
            split(16384, |piece, _| json!({"values": [["1795776751204", piece]]}).to_string()),
        ),
        ("docker", split(16384, docker)),
        ("bare pieces", split(16384, |piece, _| piece.to_owned())),
        ("array", json!(records).to_string().into_bytes()),
        ("indented array", format!("\u{feff}{:#}", json!(records)).into_bytes()),
        ("indented", each(|line| format!("{:#}", object(line)))),
        ("events", format!("{:#}", json!({"events": events})).into_bytes()),
        ("UTF-16", utf16(&plain, u16::to_le_bytes)),
        ("indented UTF-16BE", utf16(&format!("{:#}", json!(records)), u16::to_be_bytes)),
    ];

    let log = Logged::sample();
    for (name, bytes) in forms {
        let run = log.audit_of(&["list", "--output", "json", "-"], bytes);
        assert_eq!(run.status, 0, "{name}: {}", run.err);
        assert!(!run.err.contains("skipped"), "{name}: {}", run.err);
        assert!(parse(&run.out) == records, "{name}: {} records", run.out.lines().count());
    }
}

#[test]
fn record_that_lacks_a_piece_is_named() {
    let lines = lines();
    let begun = format!("{TIME} stdout P {}\n", &lines[3][..16384]);
    let text = format!("{begun}{TIME} stdout F {}\n{begun}", lines[4]);
    let run = Logged::sample().audit_of(&["list", "--output", "json", "-"], text);
    assert_eq!(parse(&run.out), parse(&lines[4]));
    assert!(run.err.contains("-:1: torn"), "{}", run.err);
    assert!(run.err.contains("-:3: torn"), "{}", run.err);

    let hits = json!({"hits": [{"log": lines[0][..500]}, {"log": lines[4]}]});
    let run = Logged::sample().audit_of(&["list", "--output", "json", "-"], hits.to_string());
    assert_eq!(parse(&run.out), parse(&lines[4]), "{}", run.err);
    assert!(run.err.contains("-:1: torn"), "{}", run.err);
}

#[test]
fn reading_nothing_is_an_error() {
    let log = Logged::sample();
    fs::write(log.path("quiet.log"), "").unwrap();
    for command in [&["list"][..], &["summary"], &["report", "--html", "-"], &["replay"]] {
        let arguments = [command, &["-"]].concat();
        for text in ["", "\n", "error: no such pod\n", "[]"] {
            let run = log.audit_of(&arguments, text);
            assert_eq!(run.status, 2, "{command:?} {text}: {}", run.err);
            assert!(run.err.contains("nothing was read"), "{command:?} {text}: {}", run.err);
        }

        // A server that has rejected nothing. That shows nothing about an upgrade.
        let status = if command == ["replay"] { 2 } else { 0 };
        assert_eq!(log.audit_of(&arguments, SERVER).status, status, "{command:?}");
        assert_eq!(log.audit(&[command, &["quiet.log"]].concat()).status, status, "{command:?}");
    }
}

#[test]
fn yaml_escapes_what_a_terminal_would_interpret() {
    let text = SAMPLE.replace("\"alice\"", "\"al\u{202e}ice\"");
    for command in ["list", "summary"] {
        let run = Logged::sample().audit_of(&[command, "-o", "yaml", "-"], &text);
        assert!(!run.out.contains('\u{202e}'), "{}", run.out);
        let documents: Vec<Value> = serde_saphyr::from_multiple(&run.out).unwrap();
        assert!(json!(documents).to_string().contains("al\u{202e}ice"), "{}", run.out);
    }
}
