//! Tests what `audit` prints on a terminal of 80 columns.

use std::fs::File;
use std::io::Read as _;

use rustix::fs::{Mode, OFlags, open};
use rustix::pty::{OpenptFlags, grantpt, openpt, ptsname, unlockpt};
use rustix::termios::{Winsize, tcsetwinsize};
use serde_json::{Value, json};

use super::logs::{Logged, fixtures};
use crate::support::long::stride;

const COLUMNS: u16 = 80;
const USER: &str = "system:serviceaccount:payments-production-europe:kustomize-controller";
const NAMESPACE: &str = "payments-production-europe";

/// Runs `audit` with a terminal as its standard output, and checks the width of each line.
fn on_terminal(log: &Logged, arguments: &[&str]) -> String {
    let screen = openpt(OpenptFlags::RDWR | OpenptFlags::NOCTTY).unwrap();
    grantpt(&screen).and_then(|()| unlockpt(&screen)).unwrap();
    let flags = OFlags::RDWR | OFlags::NOCTTY | OFlags::CLOEXEC;
    let terminal = open(ptsname(&screen, []).unwrap(), flags, Mode::empty()).unwrap();
    let size = Winsize { ws_row: 24, ws_col: COLUMNS, ws_xpixel: 0, ws_ypixel: 0 };
    tcsetwinsize(&terminal, size).unwrap();

    let mut child = log.command(arguments).env("NO_COLOR", "1").stdout(terminal).spawn().unwrap();
    let mut text = Vec::new();
    // Linux reports the end of the output as an error.
    let _ = File::from(screen).read_to_end(&mut text);
    assert!(matches!(child.wait().unwrap().code(), Some(0 | 1)), "{arguments:?}");

    let text = String::from_utf8(text).unwrap().replace("\r\n", "\n");
    let is_too_wide = |line: &&str| line.chars().count() > usize::from(COLUMNS);
    assert_eq!(text.lines().find(is_too_wide), None, "{arguments:?}\n{text}");
    text
}

fn without_spaces(text: &str) -> String {
    text.split_whitespace().collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn list_show_and_replay_fit_and_cut_no_name() {
    let bodies = fixtures().remove(&Vec::new()).unwrap();
    let parsed = bodies.iter().step_by(stride(40)).flat_map(|body| serde_json::from_slice(body));
    let reviews = parsed.enumerate().map(|(number, mut review): (usize, Value)| {
        review["request"]["uid"] = json!(format!("{number:08}-6393-11e8-b7cc-42010a800002"));
        review["request"]["userInfo"] = json!({"username": USER, "groups": [USER, NAMESPACE]});
        review["request"]["namespace"] = json!(NAMESPACE);
        ("/validate", review.to_string().into_bytes())
    });
    let log = Logged::new(&["--audit", "all"], &reviews.collect::<Vec<_>>()).await;

    let list = without_spaces(&on_terminal(&log, &["list", "audit.log"]));
    assert!(on_terminal(&log, &["list", "--output=wide", "audit.log"]).contains(USER));
    let replay = on_terminal(&log, &["replay", "--rule-levels=require-tls=reject", "audit.log"]);
    assert!(replay.contains("+require-tls"), "{replay}");

    for record in log.records() {
        let name = record["object"]["name"].as_str().unwrap();
        assert!(!name.is_ascii() || list.contains(&without_spaces(&format!("{NAMESPACE}/{name}"))));

        let uid = record["uid"].as_str().unwrap();
        let shown = without_spaces(&on_terminal(&log, &["show", uid, "audit.log"]));
        for violation in record["violations"].as_array().unwrap() {
            let message = violation["message"].as_str().unwrap();
            assert!(shown.contains(&without_spaces(message)), "{message}");
        }
    }
}
