//! Tests `--against` in repositories with many files, several environments and migrations.

use std::fs;

use serde_json::{Value, json};

use super::compared::commit_all;
use super::program::{Run, etcd, folder, git, lint, write};

type Files<'a> = &'a [(&'a str, &'a str)];

/// Replaces Etcds that all have one name, each given by its file and its replicas.
fn replace(former: Files<'_>, present: Files<'_>) -> Run {
    let folder = folder();
    for (file, replicas) in former {
        write(folder.path(), file, etcd("main", replicas));
    }

    commit_all(folder.path());
    for (file, _) in former {
        fs::remove_file(folder.path().join(file)).unwrap();
    }
    for (file, replicas) in present {
        write(folder.path(), file, etcd("main", replicas));
    }
    lint(folder.path(), &["--against", "HEAD", "--format", "json", "."], "")
}

fn findings(run: &Run) -> Vec<String> {
    let document: Value = serde_json::from_str(&run.out).unwrap();
    let shown =
        |finding: &Value| format!("{} {}", finding["file"], finding["rule"]).replace('"', "");
    document["findings"].as_array().unwrap().iter().map(shown).collect()
}

#[test]
fn environments_are_told_apart() {
    let both = &[("prod/etcd.yaml", "5"), ("staging/etcd.yaml", "1")];
    let unclear = &["live/etcd.yaml not-judged", "test/etcd.yaml not-judged"];
    let cases: [(Files<'_>, Files<'_>, &[&str]); 8] = [
        (&both[..1], &[("prod/etcd.yaml", "5 # a comment"), ("staging/etcd.yaml", "1")], &[]),
        (both, &[("a/prod/etcd.yaml", "5"), ("a/staging/etcd.yaml", "1")], &[]),
        (
            both,
            &[("a/prod/etcd.yaml", "3"), ("a/staging/etcd.yaml", "1")],
            &["a/prod/etcd.yaml replicas-no-shrink"],
        ),
        (
            both,
            &[("prod/db.yaml", "1"), ("staging/db.yaml", "3")],
            &["prod/db.yaml replicas-no-shrink"],
        ),
        (both, &[("live/etcd.yaml", "5"), ("test/etcd.yaml", "1")], &[]),
        (both, &[("live/etcd.yaml", "3"), ("test/etcd.yaml", "1")], unclear),
        (both, &[("live/etcd.yaml", "1")], &unclear[..1]),
        (&both[..1], &[("live/etcd.yaml", "3"), ("test/etcd.yaml", "5")], unclear),
    ];

    for (former, present, expected) in cases {
        assert_eq!(findings(&replace(former, present)), expected, "{present:?}");
    }
}

/// The list of the files and their contents are both longer than a pipe holds.
#[test]
fn folder_with_many_files_is_moved() {
    let folder = folder();
    write(folder.path(), "old/etcd.yaml", etcd("main", "5"));
    for number in 0..4000 {
        write(
            folder.path(),
            &format!("old/config-map-{number}.yaml"),
            "apiVersion: v1\nkind: ConfigMap\n",
        );
    }

    commit_all(folder.path());
    git(folder.path(), &["mv", "old", "new"]);
    write(folder.path(), "new/etcd.yaml", etcd("main", "3"));
    let run = lint(folder.path(), &["--against", "HEAD", "--format", "json", "new/etcd.yaml"], "");
    assert_eq!(findings(&run), ["new/etcd.yaml replicas-no-shrink"]);
}

fn member(name: &str, host: &str) -> Value {
    json!({"name": name, "peerUrls": [format!("http://{host}.example:2380")]})
}

fn joining(members: &[Value], endpoints: &[&str]) -> String {
    let block = json!({"members": members, "clientEndpoints": endpoints});
    etcd("main", "3")
        .replace("etcd: {}", &format!("etcd: {{bootstrapWithExistingCluster: {block}}}"))
}

const ENDPOINTS: [&str; 2] = ["http://old-1.example:2379", "http://old-2.example:2379"];

#[test]
fn migration_can_end() {
    let folder = folder();
    write(
        folder.path(),
        "a.yaml",
        joining(&[member("old-1", "old-1"), member("old-2", "old-2")], &ENDPOINTS),
    );
    commit_all(folder.path());
    write(folder.path(), "a.yaml", etcd("main", "3"));

    let run = lint(folder.path(), &["--against", "HEAD", "--with-controller", "a.yaml"], "");
    assert_eq!(run.status, 0, "{run:?}");
    for expected in
        ["warning[join-unknown]", "bootstrap-no-removal rejects", "one by one: old-1, old-2"]
    {
        assert!(run.out.contains(expected), "{expected}: {}", run.out);
    }
}

#[test]
fn every_member_that_leaves_is_named() {
    let (folder, members) = (folder(), [member("old-1", "old-1"), member("old-2", "old-2")]);
    let status = json!({
        "conditions": [{"type": "BootstrappedWithExistingCluster", "status": "True"}],
        "bootstrapWithExistingCluster": {"members": members},
    });
    write(
        folder.path(),
        "stored.yaml",
        format!("{}status: {status}\n", joining(&members, &ENDPOINTS)),
    );

    let renamed = [members[0].clone(), member("old2", "old-2")];
    for (new, said) in [
        (joining(&members[..1], &ENDPOINTS[..1]), "leaves the cluster: old-2"),
        (joining(&renamed, &ENDPOINTS), "has the peer URL of \"old-2\", which would be removed"),
    ] {
        let run = lint(folder.path(), &["--old", "stored.yaml", "--with-controller", "-"], &new);
        assert!(run.out.contains(said), "{}", run.out);
        assert!(!run.out.contains("no effect"), "{}", run.out);
    }
}

#[test]
fn sarif_is_written_although_the_revision_is_unknown() {
    let folder = folder();
    write(folder.path(), "a.yaml", etcd("main", "3"));
    commit_all(folder.path());
    let run = lint(folder.path(), &["--against", "nosuch", "--format", "sarif", "."], "");
    let log: Value = serde_json::from_str(&run.out).unwrap();
    assert_eq!((run.status, &log["runs"][0]["results"][0]["ruleId"]), (2, &json!("unreadable")));
}

#[test]
fn submodule_is_compared_with_the_commit_that_the_revision_records() {
    let (inner, outer) = (folder(), folder());
    write(inner.path(), "etcd.yaml", etcd("main", "5"));
    commit_all(inner.path());
    write(outer.path(), "README", "");
    commit_all(outer.path());

    let add = [
        "-c",
        "protocol.file.allow=always",
        "submodule",
        "add",
        inner.path().to_str().unwrap(),
        "db",
    ];
    git(outer.path(), &add);
    let against_head = || lint(outer.path(), &["--against", "HEAD", "--format", "json", "."], "");
    assert!(against_head().out.contains("\"updates\": 0"));

    git(outer.path(), &["commit", "-qam", "second"]);
    write(outer.path(), "db/etcd.yaml", etcd("main", "3"));
    git(&outer.path().join("db"), &["commit", "-qam", "shrink"]);
    assert_eq!(findings(&against_head()), ["db/etcd.yaml replicas-no-shrink"]);
}

#[test]
fn removed_and_renamed_etcds_fail_with_deny_warnings() {
    let folder = folder();
    for name in ["kept", "moved", "removed", "renamed"] {
        write(folder.path(), &format!("apps/{name}.yaml"), etcd(name, "3"));
    }

    commit_all(folder.path());
    git(folder.path(), &["mv", "apps/moved.yaml", "elsewhere.yaml"]);
    git(folder.path(), &["rm", "apps/removed.yaml"]);
    write(folder.path(), "apps/renamed.yaml", etcd("other", "3"));

    let run = |more: &[&str]| {
        lint(
            folder.path(),
            &[&["--against=HEAD", "--deny=warnings", "--format=json"], more].concat(),
            "",
        )
    };
    let all = run(&["."]);
    assert_eq!(
        findings(&all),
        ["HEAD:apps/removed.yaml etcd-removed", "HEAD:apps/renamed.yaml etcd-removed"]
    );
    assert_eq!(all.status, 1, "{all:?}");
    assert!(all.out.contains(r#"is renamed to \"other\""#), "{all:?}");
    assert_eq!(run(&["apps/kept.yaml"]).status, 0);
    assert_eq!(run(&["--skip=etcd-removed", "apps"]).status, 0);
    assert_eq!(findings(&run(&["apps"]))[2], "HEAD:apps/moved.yaml etcd-removed");

    git(folder.path(), &["mv", "apps", "clusters"]);
    assert_eq!(findings(&run(&["clusters"])), findings(&all));
}
