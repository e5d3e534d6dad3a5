//! Tests which records the flags select, and the messages if they select none.

use super::logs::{Logged, SAMPLE};

/// Lists records. Returns their shortened UIDs and the text on standard error.
fn listed(log: &Logged, arguments: &[&str]) -> (Vec<String>, String) {
    let run = log.audit(&[&["list", "audit.log"], arguments].concat());
    assert_eq!(run.status, 0, "{arguments:?}: {}", run.err);
    let uid = |line: &str| line.split_whitespace().nth(1).unwrap_or_default().to_owned();
    (run.out.lines().skip(1).map(uid).collect(), run.err)
}

#[test]
fn values_can_use_commas_or_repeated_flags() {
    let log = Logged::sample();
    for (joined, apart, count) in [
        (
            &["--rule", "ports,backup-store"][..],
            &["--rule", "ports", "--rule", "backup-store"][..],
            2,
        ),
        (&["--rule", "[ports],labels"], &["--rule", "labels", "--rule", "[ports]"], 2),
        (&["-n", "bank,prod"], &["-n", "bank", "-n", "prod"], 6),
        (&["--name", "ledger,eve*"], &["--name", "ledger", "--name", "events"], 3),
        (&["--user", "bob,carol"], &["--user", "bob", "--user", "carol"], 4),
        (&["--uid", "3e4a,091f"], &["--uid", "3e4a", "--uid", "091f"], 2),
        (&["--decision", "allowed,found"], &["--decision", "allowed"], 2),
    ] {
        let (found, err) = listed(&log, joined);
        assert_eq!((found.len(), err.as_str()), (count, ""), "{joined:?}");
        assert_eq!(found, listed(&log, apart).0, "{joined:?}");
    }
}

/// User names can be distinguished names, which contain commas.
#[test]
fn user_name_with_commas_is_found() {
    let log = Logged::sample();
    std::fs::write(log.path("audit.log"), SAMPLE.replace("\"bob\"", "\"CN=bob,OU=etcd\"")).unwrap();
    assert_eq!(listed(&log, &["--user", "CN=bob,OU=etcd"]).0.len(), 2);
    assert!(
        log.audit(&["list", "audit.log", "--user", "CN=bob,OU=other"])
            .err
            .contains("no record fits")
    );
}

#[test]
fn a_warning_is_found_by_its_id() {
    let log = Logged::sample();
    let (found, err) = listed(&log, &["--rule", "dead-members-remain"]);
    assert_eq!((found, err.as_str()), (vec!["a21f320c".to_owned()], ""));
    assert_eq!(listed(&log, &["--rule", "[dead-members-remain],ports"]).0.len(), 2);

    let none = log.audit(&["list", "--rule", "even-replicas", "audit.log"]);
    assert_eq!(
        none.err,
        "warning: no record fits: none of the 11 in the log is of those that the flags select; \
         even-replicas is a warning, which rejects nothing: what was allowed is in the log only \
         with --audit all\n"
    );

    let files = log.audit(&["list", "--rule", "duplicate-key", "audit.log"]);
    assert!(files.err.contains("duplicate-key is said by lint alone"), "{}", files.err);
}

#[test]
fn empty_time_ranges_are_rejected_with_a_remedy() {
    let log = Logged::sample();
    for (since, until, remedy) in [
        ("2026-11-30", "2026-11-30", "write --until 2026-12-01 for the whole day"),
        ("2026-11-30T06:00", "2026-11-30T06:00", "write a later --until"),
        ("2h", "2h", "write a later --until"),
        ("2026-11-30", "2026-11-29", "exchange them"),
        ("1h", "2h", "exchange them"),
    ] {
        let run = log.audit(&["list", "--since", since, "--until", until, "audit.log"]);
        assert_eq!(run.status, 2, "{since} {until}: {}", run.err);
        assert!(run.err.contains(remedy), "{since} {until}: {}", run.err);
        let is_moment = remedy != "exchange them";
        assert_eq!(run.err.contains("--until is exclusive"), is_moment, "{}", run.err);
    }
}

#[test]
fn invalid_number_is_rejected_with_a_remedy() {
    let log = Logged::sample();
    for (command, flag) in [("list", "--limit"), ("summary", "--top"), ("report", "--limit")] {
        for number in ["-1", "all", "1.5"] {
            let html: &[&str] = if command == "report" { &["--html", "-"] } else { &[] };
            let run = log.audit(&[&[command, flag, number, "audit.log"], html].concat());
            assert_eq!(run.status, 2);
            assert!(run.err.contains("write how many"), "{command} {flag} {number}: {}", run.err);
        }
    }
}

#[test]
fn invalid_time_is_rejected_with_a_remedy() {
    let log = Logged::sample();
    for flag in ["--since", "--until"] {
        for time in ["5x", "-2h", "-n", "tomorrow"] {
            let run = log.audit(&["list", flag, time, "audit.log"]);
            assert_eq!(run.status, 2);
            assert!(run.err.contains("how long ago (90s, 2h, 7d)"), "{flag} {time}: {}", run.err);
        }
    }
}

#[test]
fn group_selects_the_requests_of_its_members() {
    let bob = r#""name":"bob","groups":["#;
    let log = Logged::of(&SAMPLE.replace(bob, &format!(r#"{bob}"CN=shop,OU=teams","#)));
    let of_bob = listed(&log, &["--user", "bob"]).0;
    assert_eq!(of_bob.len(), 2);

    for group in ["CN=shop,OU=teams", "*shop*", "bank,CN=shop*"] {
        assert_eq!(listed(&log, &["--group", group]).0, of_bob, "{group}");
    }
    assert_eq!(listed(&log, &["--group", "*shop*", "--user", "carol"]).0, [""; 0]);
    assert_eq!(listed(&log, &["--group", "bob"]).0, [""; 0]);
}
