//! Tests that the result is the same in Git's hooks, in a linked worktree, and without Git.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;

use super::compared::commit_all;
use super::program::{etcd, folder, git, lint, lint_with, write};

const AGAINST: [&str; 3] = ["--against=HEAD", "--format=github", "k8s"];

/// Commits an Etcd, and a smaller one of the same name that a mistaken top folder would compare it
/// with.
fn repository() -> tempfile::TempDir {
    let top = folder();
    write(top.path(), "k8s/etcd.yaml", etcd("main", "5"));
    write(top.path(), "etcd.yaml", etcd("main", "3"));
    commit_all(top.path());
    write(top.path(), "k8s/etcd.yaml", etcd("main", "3"));
    top
}

#[test]
fn variables_of_git_change_nothing() {
    let repository = repository();
    let top = repository.path();
    let expected = lint(top, &AGAINST, "").out;
    assert!(expected.contains("replicas-no-shrink"), "{expected}");

    let absolute = top.join(".git");
    for variables in [
        &[("GIT_DIR", ".git")][..],
        &[("GIT_DIR", absolute.to_str().unwrap())],
        &[("GIT_DIR", ".git"), ("GIT_WORK_TREE", ".")],
        &[("GIT_WORK_TREE", "."), ("GIT_INDEX_FILE", ".git/index"), ("GIT_PREFIX", "k8s/")],
    ] {
        assert_eq!(lint_with(top, &AGAINST, "", variables).out, expected, "{variables:?}");
    }

    fs::rename(absolute, top.join("bare.git")).unwrap();
    assert_eq!(
        lint_with(top, &AGAINST, "", &[("GIT_DIR", "bare.git"), ("GIT_WORK_TREE", ".")]).out,
        expected
    );
}

#[test]
fn real_hook_in_a_linked_worktree_finds_the_change() {
    let repository = repository();
    let top = repository.path();
    let expected = lint(top, &AGAINST, "").out;
    let program = env!("CARGO_BIN_EXE_etcd-warden");
    write(
        top,
        ".git/hooks/pre-commit",
        format!("#!/bin/sh\n'{program}' lint {} >said; true\n", AGAINST.join(" ")),
    );
    fs::set_permissions(top.join(".git/hooks/pre-commit"), fs::Permissions::from_mode(0o755))
        .unwrap();
    git(top, &["worktree", "add", "-q", "linked"]);
    write(top, "linked/k8s/etcd.yaml", etcd("main", "3"));

    for checkout in [top, &top.join("linked")] {
        git(checkout, &["commit", "-qam", "shrink"]);
        assert_eq!(fs::read_to_string(checkout.join("said")).unwrap(), expected);
    }
}

#[test]
fn paths_begin_at_the_top_where_git_fails() {
    let repository = repository();
    write(repository.path(), "k8s/a/bad.yaml", etcd("bad", "-1"));
    for variable in [("GIT_TEST_ASSUME_DIFFERENT_OWNER", "1"), ("PATH", "/nowhere")] {
        let run = lint_with(
            &repository.path().join("k8s"),
            &["--format=github", "a/bad.yaml"],
            "",
            &[variable],
        );
        assert!(run.out.contains("file=k8s/a/bad.yaml"), "{}", run.out);
    }
}
