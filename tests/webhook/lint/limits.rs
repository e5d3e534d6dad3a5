//! Tests that a file past a limit gets a message that names it, and that large files within them
//! are read.

use etcd_warden::lint::{Lint, Source, Stored};

use super::program::{etcd, folder, lint, write};

#[test]
fn file_past_a_limit_is_refused_by_name() {
    let list = format!("x: &a [{}]\ny: [{}]\n---\n", "1,".repeat(1000), "*a,".repeat(300));
    for (rest, said) in [
        (list.repeat(4), "more than 1000000 keys, values and comments"),
        ("a: b\n---\n".repeat(100_001), "more than 100000 documents"),
        ("\n".repeat(4_000_001), "more than 4000000 lines"),
    ] {
        let folder = folder();
        write(folder.path(), "a.yaml", format!("{}---\n{rest}", etcd("main", "3")));
        let run = lint(folder.path(), &["a.yaml"], "");
        assert_eq!(run.status, 2, "{said}: {}", run.out);
        assert!(run.out.contains(said), "{said}: {}", run.out);
    }
}

#[test]
fn large_data_and_long_json_keys_are_no_error() {
    let folder = folder();
    write(folder.path(), "a.yaml", etcd("main", "3"));
    write(folder.path(), "data.json", format!("{{\"all\": [{}1]}}", "1,".repeat(2_000_000)));
    write(folder.path(), "key.json", format!("{{\"{}\": 1}}", "k".repeat(5000)));

    let run = lint(folder.path(), &["."], "");
    assert_eq!(
        (run.status, run.out.as_str()),
        (0, "nothing wrong: 1 Etcd in 3 files; 2 other objects skipped\n")
    );
}

#[test]
fn objects_after_too_many_findings_are_not_validated() {
    let repeated = format!("{}{}---\n", etcd("main", "3"), "kind: Etcd\n".repeat(50_001));
    let text = format!("{repeated}{}", etcd("other", "3"));
    let linted = Lint::default().text(Source::new("a.yaml", text), &Stored::default());
    let last = linted.report.findings.last().unwrap();
    assert_eq!((last.rule.as_str(), linted.counts.not_validated), ("not-judged", 1));
}
