//! Tests updates: manifests that are compared with stored objects, or with a Git revision.

use super::program::{Run, etcd, folder, git, lint, lint_with, write};
use serde_json::Value;
use std::os::unix::fs::symlink;
use std::path::Path;

#[test]
fn old_object_makes_it_an_update() {
    let folder = folder();
    write(folder.path(), "old.yaml", etcd("main", "5"));
    write(folder.path(), "new.yaml", etcd("main", "3"));
    write(folder.path(), "other.yaml", etcd("other", "3"));

    let run = lint(folder.path(), &["--old", "old.yaml", "new.yaml", "other.yaml"], "");
    assert_eq!(run.status, 1);
    assert_eq!(run.out.matches("error[").count(), 1, "{}", run.out);
    assert!(run.out.contains("error[replicas-no-shrink]"), "{}", run.out);
    assert!(run.out.contains("new.yaml:6:13"), "{}", run.out);

    let run = lint(folder.path(), &["--old", "-", "new.yaml"], &etcd("main", "5"));
    assert_eq!(run.status, 1, "{run:?}");
    write(folder.path(), "none.yaml", "kind: ConfigMap\n");
    for (arguments, expected) in [
        (&["--old", "none.yaml", "new.yaml"][..], "--old none.yaml: holds no Etcd"),
        (&["--old", "absent.yaml", "new.yaml"], "--old absent.yaml: can't be read"),
        (&["--old", "-", "-"], "standard input can be read once"),
    ] {
        let run = lint(folder.path(), arguments, "");
        assert_eq!(run.status, 2, "{run:?}");
        assert!(run.err.contains(expected), "{run:?}");
    }
}

#[test]
fn against_a_revision_each_file_is_an_update_of_itself() {
    let folder = folder();
    git(folder.path(), &["init", "-q"]);
    write(folder.path(), "same.yaml", etcd("same", "-1"));
    write(folder.path(), "sub/shrunk.yaml", etcd("shrunk", "5"));
    write(folder.path(), "sub/grown.yaml", etcd("grown", "1"));
    git(folder.path(), &["add", "."]);
    git(folder.path(), &["commit", "-q", "-m", "first"]);
    write(folder.path(), "sub/shrunk.yaml", etcd("shrunk", "3"));
    write(folder.path(), "sub/grown.yaml", etcd("grown", "3"));
    write(folder.path(), "sub/new.yaml", etcd("new", "-1"));

    let run = lint(folder.path(), &["--against", "HEAD", "."], "");
    assert_eq!(run.status, 1, "{run:?}");
    let errors: Vec<&str> =
        run.out.lines().filter(|line| line.starts_with("error[") || line.contains("-->")).collect();
    assert_eq!(errors.len(), 4, "{}", run.out);
    assert!(run.out.contains("error[replicas-range]"), "{}", run.out);
    assert!(run.out.contains("sub/new.yaml:6:13"), "{}", run.out);
    assert!(run.out.contains("error[replicas-no-shrink]"), "{}", run.out);
    assert!(run.out.contains("sub/shrunk.yaml:6:13"), "{}", run.out);

    for (arguments, expected) in [
        (&["--against", "nowhere", "."][..], "--against nowhere: Git knows no such commit in "),
        (&["--against", "nowhere", "."], "actions/checkout: fetch-depth: 0"),
        (&["--against", "", "."], "--against names no revision: write one, such as origin/main"),
        (&["--against", "--help", "."], "--against"),
        (
            &["--against", "HEAD", "-"],
            "--against compares files, and standard input is none: use --old",
        ),
    ] {
        let run = lint(folder.path(), arguments, "");
        assert_eq!(run.status, 2, "{run:?}");
        assert!(run.err.contains(expected), "{run:?}");
    }
}

#[test]
fn folder_outside_of_git_is_reported() {
    let folder = folder();
    write(folder.path(), "a.yaml", etcd("a", "3"));
    let expected = format!(
        "--against HEAD: {} is in no Git repository",
        folder.path().canonicalize().unwrap().display()
    );

    let ceiling = folder.path().parent().unwrap().to_str().unwrap();
    let run = lint_with(
        folder.path(),
        &["--against", "HEAD", "."],
        "",
        &[("GIT_CEILING_DIRECTORIES", ceiling)],
    );
    assert_eq!(run.status, 2, "{run:?}");
    assert!(run.err.contains(&expected), "{run:?}");
}

/// If `lint` ignored an unreadable old object, it would check a creation instead of an update, and
/// a creation breaks far fewer rules.
#[test]
fn unreadable_old_objects_are_reported() {
    let folder = folder();
    let broken = "a: [1\n---\n";
    write(folder.path(), "some.yaml", format!("{}---\n{broken}", etcd("other", "5")));
    write(folder.path(), "all.yaml", broken);
    write(folder.path(), "foreign.yaml", etcd("main", "5").replace("v1alpha1", "v1beta1"));
    write(
        folder.path(),
        "behind.yaml",
        format!("{}...\n{}", etcd("other", "3"), etcd("main", "5")),
    );
    write(folder.path(), "new.yaml", etcd("main", "3"));

    for (old, line) in [("some.yaml", 11), ("all.yaml", 1)] {
        let run = lint(folder.path(), &["--old", old, "new.yaml"], "");
        let place = format!("--> {old}:{line}:");
        assert_eq!(run.status, 2, "{run:?}");
        assert!(run.out.starts_with("error[syntax]: "), "{run:?}");
        assert!(run.out.contains(&place), "{place}: {}", run.out);

        let last = "1 error: 1 Etcd (no update) in 1 file; what they are compared with can't all \
                    be read\n";
        assert!(run.out.ends_with(last), "{}", run.out);
    }

    let run = lint(folder.path(), &["--old", "-", "new.yaml"], broken);
    assert_eq!(run.status, 2, "{run:?}");
    assert!(run.out.contains("--> <stdin>:1:"), "{run:?}");

    let run = lint(folder.path(), &["--old", "foreign.yaml", "new.yaml"], "");
    let expected = "--old foreign.yaml: holds no Etcd: an Etcd of \"druid.gardener.cloud/v1beta1\" \
                    isn't validated";
    assert_eq!(run.status, 2, "{run:?}");
    assert!(run.err.contains(expected), "{run:?}");

    let run = lint(folder.path(), &["--old", "behind.yaml", "new.yaml"], "");
    assert!(run.out.starts_with("warning[text-after-end]: "), "{run:?}");
    assert!(run.out.contains("--> behind.yaml:11:1"), "{run:?}");
}

#[test]
fn updates_are_counted() {
    let folder = folder();
    write(folder.path(), "old.yaml", etcd("main", "3"));
    write(folder.path(), "new.yaml", format!("{}---\n{}", etcd("main", "3"), etcd("mian", "3")));
    let run = lint(folder.path(), &["--old", "old.yaml", "new.yaml"], "");
    assert_eq!(run.out, "nothing wrong: 2 Etcds (1 update) in 1 file\n");

    let run = lint(folder.path(), &["--format", "json", "--old", "old.yaml", "new.yaml"], "");
    let summary =
        |run: &Run| serde_json::from_str::<Value>(&run.out).expect("JSON")["summary"].clone();
    let compared = &summary(&run);
    assert_eq!(
        (&compared["updates"], &compared["oldUnreadable"]),
        (&Value::from(1), &Value::from(0))
    );

    let alone = summary(&lint(folder.path(), &["--format", "json", "new.yaml"], ""));
    assert!(alone.get("updates").is_none(), "{alone}");
    assert!(alone.get("oldUnreadable").is_none(), "{alone}");
}

#[test]
fn a_name_in_two_namespaces_needs_the_namespace() {
    let folder = folder();
    let in_namespace = |namespace: &str| etcd(&format!("main\n  namespace: {namespace}"), "5");
    let all =
        format!("{}---\n{}---\n{}", in_namespace("shop"), in_namespace("a"), etcd("other", "5"));
    write(folder.path(), "new.yaml", etcd("main", "3"));

    let run = lint(folder.path(), &["--old", "-", "--rule", "ports", "new.yaml"], &all);
    assert_eq!(run.status, 1, "{run:?}");
    let expected = "error[not-judged]: this Etcd names no namespace, and what is stored has its \
                    name in the namespaces \"a\" and \"shop\": it isn't validated\n --> \
                    new.yaml:4:9\n";
    assert!(run.out.contains(expected), "{}", run.out);
    assert!(
        run.out.contains(
            "= help: say with --namespace which it replaces, or write metadata.namespace"
        ),
        "{}",
        run.out
    );
    assert!(
        run.out.ends_with("1 error: no Etcd (no update) in 1 file; 1 object not validated\n"),
        "{}",
        run.out
    );

    for (namespace, status, count) in [("shop", 1, "1 update"), ("b", 0, "no update")] {
        let run = lint(folder.path(), &["--old", "-", "--namespace", namespace, "new.yaml"], &all);
        assert_eq!(run.status, status, "{namespace}: {run:?}");
        assert!(
            run.out.contains(&format!("1 Etcd ({count}) in 1 file")),
            "{namespace}: {}",
            run.out
        );
    }
}

/// `lint` reports an error once if the file had it at the revision too.
#[test]
fn unchanged_error_is_reported_once() {
    let folder = folder();
    write(folder.path(), "a.yaml", etcd("main", "5") + "---\na: [1\n");
    commit_all(folder.path());
    let run = lint(folder.path(), &["--against", "HEAD", "a.yaml", "gone/b.yaml"], "");
    assert_eq!((run.status, run.out.matches("[syntax]").count()), (2, 1), "{run:?}");
    assert!(run.out.contains("error[unreadable]: can't be read: No such file"));
    assert!(run.out.contains("--> gone/b.yaml"));
    assert!(
        run.out.ends_with("2 errors: 1 Etcd (1 update) in 2 files, 2 of them not readable\n"),
        "{}",
        run.out
    );
}

/// Creates a repository in a folder, and commits all its files.
pub fn commit_all(folder: &Path) {
    git(folder, &["init", "-q"]);
    git(folder, &["add", "."]);
    git(folder, &["commit", "-q", "-m", "first"]);
}

#[test]
fn unreadable_file_at_the_revision_is_reported() {
    let folder = folder();
    let broken = "---\na: [1\n";
    write(folder.path(), "sub/hidden.yaml", etcd("hidden", "5").replace("spec:", "spec: ["));
    write(folder.path(), "sub/fixed.yaml", etcd("main", "5") + broken);
    commit_all(folder.path());
    write(folder.path(), "sub/hidden.yaml", etcd("hidden", "3"));
    write(folder.path(), "sub/fixed.yaml", etcd("main", "5"));

    let run = lint(folder.path(), &["--against", "HEAD", "sub/hidden.yaml"], "");
    assert_eq!(run.status, 2, "{run:?}");
    assert!(run.out.starts_with("error[syntax]: "), "{run:?}");

    for expected in [
        " --> HEAD:sub/hidden.yaml:",
        "= help: what is new in the file may be an update: compare with another revision, or with \
         --old",
    ] {
        assert!(run.out.contains(expected), "{expected}: {}", run.out);
    }

    // The old file contains every object of the new one, so its broken part can't hide the old
    // version of an object.
    let run = lint(folder.path(), &["--against", "HEAD", "sub/fixed.yaml"], "");
    assert_eq!(run.status, 0, "{run:?}");
    assert!(run.out.starts_with("warning[syntax]: "), "{run:?}");
    assert!(run.out.contains("--> HEAD:sub/fixed.yaml:11:"), "{}", run.out);

    let run =
        lint(folder.path(), &["--against", "HEAD", "--deny", "warnings", "sub/fixed.yaml"], "");
    assert_eq!(run.status, 1, "{run:?}");
    assert!(run.out.starts_with("error[syntax]: "), "{run:?}");

    write(folder.path(), "sub/fixed.yaml", etcd("main", "3"));
    let run = lint(folder.path(), &["--against", "HEAD", "sub/fixed.yaml"], "");
    assert_eq!(run.status, 1, "still an update: {run:?}");
    assert!(run.out.contains("error[replicas-no-shrink]"), "still an update: {run:?}");
}

#[test]
fn links_are_followed_within_the_revision() {
    let folder = folder();
    write(folder.path(), "base/main.yaml", etcd("main", "5"));
    write(folder.path(), "deploy/other.yaml", etcd("other", "5"));
    for (target, link) in [
        ("../base/main.yaml", "deploy/link.yaml"),
        ("link.yaml", "deploy/chain.yaml"),
        ("../base", "deploy/folder"),
        ("folder/main.yaml", "deploy/through.yaml"),
    ] {
        symlink(target, folder.path().join(link)).expect("a link");
    }

    commit_all(folder.path());
    write(folder.path(), "base/main.yaml", etcd("main", "3"));
    for link in ["link.yaml", "chain.yaml", "folder/main.yaml", "through.yaml"] {
        let run = lint(folder.path(), &["--against", "HEAD", &format!("deploy/{link}")], "");
        assert_eq!(run.status, 1, "{link}: {run:?}");
        assert!(run.out.contains("error[replicas-no-shrink]"), "{link}: {run:?}");
        assert!(run.out.ends_with("1 error: 1 Etcd (1 update) in 1 file\n"), "{link}: {}", run.out);
    }

    // At the revision the path was a link, and now it is a file.
    std::fs::remove_file(folder.path().join("deploy/link.yaml")).expect("a link");
    write(folder.path(), "deploy/link.yaml", etcd("main", "3"));
    let run = lint(folder.path(), &["--against", "HEAD", "deploy/link.yaml"], "");
    assert_eq!(run.status, 1, "{run:?}");
    assert!(run.out.contains("error[replicas-no-shrink]"), "{run:?}");
}

#[test]
fn broken_links_at_the_revision_are_reported() {
    let (folder, outside) = (folder(), folder());
    write(outside.path(), "main.yaml", etcd("main", "5"));
    let target = outside.path().join("main.yaml");
    symlink(&target, folder.path().join("out.yaml")).expect("a link");
    symlink("gone.yaml", folder.path().join("gone.yaml.yaml")).expect("a link");
    commit_all(folder.path());
    write(folder.path(), "gone.yaml", etcd("main", "3"));

    let unknown = "what it held isn't known; compare with --old";
    let run = lint(folder.path(), &["--against", "HEAD", "out.yaml"], "");
    let expected = format!(
        "error[unreadable]: was a link to {} at HEAD, out of the repository: {unknown}\n",
        target.display()
    );

    assert_eq!(run.status, 2, "{expected}: {run:?}");
    assert!(run.out.starts_with(&expected), "{expected}: {run:?}");
    let run = lint(folder.path(), &["--against", "HEAD", "gone.yaml.yaml"], "");
    let expected =
        format!("error[unreadable]: was a link at HEAD that leads to no file there: {unknown}\n");
    assert_eq!(run.status, 2, "{expected}: {run:?}");
    assert!(run.out.starts_with(&expected), "{expected}: {run:?}");
}

#[test]
fn invalid_revision_is_rejected_with_a_remedy() {
    let folder = folder();
    write(folder.path(), "a.yaml", etcd("a", "3"));
    commit_all(folder.path());
    for revision in
        ["HEAD..HEAD", "HEAD...HEAD", "HEAD:", "HEAD:a.yaml", "^HEAD", "HEAD HEAD", ":/first"]
    {
        let run = lint(folder.path(), &["--against", revision, "a.yaml"], "");
        let expected = format!(
            "--against {revision}: this is no single revision: write one commit, such as \
             origin/main"
        );

        assert_eq!(run.status, 2, "{run:?}");
        assert!(run.err.contains(&expected), "{run:?}");
        assert!(!run.err.contains("fetch"), "{run:?}");
    }

    for revision in ["HEAD", "HEAD^{/first}", "@", "HEAD^{}"] {
        let run = lint(folder.path(), &["--against", revision, "a.yaml"], "");
        assert_eq!(
            (run.status, run.out.as_str()),
            (0, "nothing wrong: 1 Etcd (1 update) in 1 file\n"),
            "{run:?}"
        );
    }
}

/// A file that is moved must not turn an update into a creation.
#[test]
fn moved_etcd_is_still_an_update() {
    let folder = folder();
    git(folder.path(), &["init", "-q"]);
    write(folder.path(), "old/main.yaml", etcd("main", "5"));
    write(folder.path(), "old/other.yaml", etcd("other", "1"));
    git(folder.path(), &["add", "."]);
    git(folder.path(), &["commit", "-q", "-m", "first"]);
    std::fs::remove_file(folder.path().join("old/main.yaml")).unwrap();
    write(folder.path(), "new/main.yaml", etcd("main", "3"));
    write(folder.path(), "new/added.yaml", etcd("added", "3"));

    let run = lint(folder.path(), &["--against", "HEAD", "new"], "");
    assert_eq!(run.status, 1, "{run:?}");
    assert!(run.out.contains("error[replicas-no-shrink]"), "{run:?}");
    assert!(run.out.ends_with("1 error: 2 Etcds (1 update) in 2 files\n"), "{run:?}");
}
