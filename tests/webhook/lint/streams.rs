//! Tests the comparison of two rendered streams.

use super::program::{Run, etcd, folder, lint, write};

const OTHER: &str = "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: a}\n";
const REMOVED: &[&str] = &["error[etcd-removed]"];

fn placed(namespace: &str, name: &str, replicas: &str) -> String {
    format!("---\n{}", etcd(&format!("{name}\n  namespace: {namespace}"), replicas))
}

pub fn compare(old: &str, new: &str, more: &[&str]) -> Run {
    let folder = folder();
    write(folder.path(), "before.yaml", old);
    write(folder.path(), "after.yaml", new);
    lint(folder.path(), &[&["--old=before.yaml", "--complete", "after.yaml"], more].concat(), "")
}

#[test]
fn etcd_that_is_gone_fails_with_deny_warnings() {
    let (shop, events) = (placed("shop", "main", "3"), placed("shop", "events", "3"));
    let both = format!("{shop}{events}");
    for (old, new, expected, said) in [
        (&*shop, &*placed("store", "main", "3"), REMOVED, "shop/main is renamed to \"store/main\""),
        (&both, &both.replace("shop", "store"), &[REMOVED[0]; 2], "is renamed to \"store/events\""),
        (&both, &events, REMOVED, "shop/main is removed"),
        (&shop, OTHER, REMOVED, "is removed"),
        (&shop, "", REMOVED, "is removed"),
        (&etcd("main", "3"), &shop, REMOVED, "--namespace"),
        (&shop, &etcd("main", "3"), REMOVED, "--namespace"),
        (&shop, &placed("shop", "main", "1"), &["error[replicas-no-shrink]"], "(1 update)"),
        (&shop, &both, &[], "2 Etcds (1 update)"),
        (OTHER, &shop, &[], "1 Etcd (no update)"),
        ("", &shop, &[], "1 Etcd (no update)"),
    ] {
        let run = compare(old, new, &["--deny=warnings"]);
        assert_eq!(
            (run.found(), run.status),
            (expected.to_vec(), i32::from(!expected.is_empty())),
            "{run:?}"
        );
        assert!(run.out.contains(said), "{said}: {run:?}");
    }

    assert_eq!(compare(&etcd("main", "3"), &shop, &["--deny=warnings", "-n=shop"]).status, 0);
}

#[test]
fn old_alone_may_have_more_etcds() {
    let folder = folder();
    write(folder.path(), "all.yaml", placed("shop", "main", "3") + &placed("shop", "events", "3"));
    let run = lint(
        folder.path(),
        &["--deny=warnings", "--old=all.yaml", "-"],
        &placed("shop", "main", "3"),
    );
    assert_eq!((run.status, run.out.as_str()), (0, "nothing wrong: 1 Etcd (1 update) in 1 file\n"));

    let run = lint(folder.path(), &["--complete", "all.yaml"], "");
    assert_eq!(run.status, 2, "{run:?}");
    assert!(run.err.contains("--old"), "{run:?}");
}

#[test]
fn stream_that_may_be_cut_short_never_passes() {
    let (folder, shop) = (folder(), placed("shop", "main", "3"));
    write(folder.path(), "a.yaml", &shop);
    let run = lint(folder.path(), &["--old=a.yaml", "--complete", "-"], "");
    assert_eq!((run.status, run.found()), (2, vec!["warning[etcd-removed]", "error[unreadable]"]));

    for pipe in ["--old=-", "--old=/dev/stdin"] {
        let run = lint(folder.path(), &[pipe, "--complete", "a.yaml"], "");
        assert_eq!(run.status, 2, "{run:?}");
        assert!(run.err.contains("is empty"), "{run:?}");
    }

    for run in [compare(&shop, "a: [", &[]), compare("a: [", &shop, &[])] {
        assert_eq!((run.status, run.found()), (2, vec!["error[syntax]"]));
    }
}

#[test]
fn rendered_stream_does_not_show_whether_a_join_is_complete() {
    let block = "{members: [{name: a, peerUrls: ['http://a:1']}], clientEndpoints: ['http://a:2']}";
    let old = etcd("main", "3")
        .replace("etcd: {}", &format!("etcd: {{bootstrapWithExistingCluster: {block}}}"));
    let run = compare(&old, &etcd("main", "3"), &[]);
    assert_eq!(run.status, 0, "{run:?}");
    assert!(run.found().contains(&"warning[join-unknown]"), "{run:?}");

    let stored = old.replace("name: main", "name: main\n  uid: x");
    assert_eq!(compare(&stored, &etcd("main", "3"), &[]).found(), ["error[bootstrap-no-removal]"]);
}

#[test]
fn unknown_name_is_not_taken_for_another_one() {
    let variable = "warning[variable]";
    for (old, new, expected) in [
        (("shop", "${NAME}"), ("shop", "main"), &[variable; 2][..]),
        (("shop", "main"), ("$NS", "main"), &[variable; 2]),
        (("$A", "main"), ("$B", "main"), &[variable; 2]),
        (("$NS", "main"), ("$NS", "main"), &["error[replicas-no-shrink]"]),
        (("$NS", "main"), ("$NS", "other"), &["warning[etcd-removed]", variable]),
        (("shop", "db-$ENV"), ("shop", "main"), &["warning[etcd-removed]"]),
    ] {
        let run = compare(&placed(old.0, old.1, "5"), &placed(new.0, new.1, "3"), &[]);
        assert_eq!(run.found(), expected, "{old:?} {new:?}");
    }
}
