//! Runs the program as a user does.

use std::fs;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::Stdio;

use crate::support::process;

/// The result of a run.
#[derive(Debug)]
pub struct Run {
    pub status: i32,
    pub out: String,
    pub err: String,
}

impl Run {
    /// Returns level and rule of each finding in the text format, such as `error[type]`.
    pub fn found(&self) -> Vec<&str> {
        let headings = self
            .out
            .lines()
            .filter(|line| line.starts_with("error[") || line.starts_with("warning["));
        headings.filter_map(|line| line.split(':').next()).collect()
    }
}

/// Returns the project's folder.
pub fn project() -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR"))
}

/// Runs `etcd-warden lint` in a folder.
pub fn lint(folder: &Path, arguments: &[&str], stdin: &str) -> Run {
    lint_with(folder, arguments, stdin, &[])
}

/// Runs `etcd-warden lint` in a folder, with environment variables.
pub fn lint_with(
    folder: &Path,
    arguments: &[&str],
    stdin: &str,
    variables: &[(&str, &str)],
) -> Run {
    let mut child = process::command(folder)
        .arg("lint")
        .args(arguments)
        .envs(variables.iter().copied())
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("the program");

    child.stdin.take().expect("a pipe").write_all(stdin.as_bytes()).expect("a reader");
    let output = child.wait_with_output().expect("an end");
    let text = |bytes: Vec<u8>| String::from_utf8(bytes).expect("UTF-8");
    Run {
        status: output.status.code().expect("a status"),
        out: text(output.stdout),
        err: text(output.stderr),
    }
}

/// Returns an Etcd as YAML in block style.
pub fn etcd(name: &str, replicas: &str) -> String {
    format!(
        "apiVersion: druid.gardener.cloud/v1alpha1\nkind: Etcd\nmetadata:\n  name: {name}\n\
         spec:\n  replicas: {replicas}\n  labels: {{}}\n  etcd: {{}}\n  backup: {{}}\n"
    )
}

/// Creates a temporary folder.
pub fn folder() -> tempfile::TempDir {
    tempfile::tempdir().expect("a folder")
}

/// Writes a file and creates its parent folders.
pub fn write(folder: &Path, file: &str, text: impl AsRef<[u8]>) {
    let path = folder.join(file);
    fs::create_dir_all(path.parent().expect("a folder")).expect("a folder");
    fs::write(path, text).expect("a file");
}

/// Runs Git in a folder.
pub fn git(folder: &Path, arguments: &[&str]) {
    let settings =
        ["-c", "user.name=x", "-c", "user.email=x@example.com", "-c", "init.defaultBranch=main"];
    let output =
        process::isolated("git", folder).args(settings).args(arguments).output().expect("git");
    assert!(output.status.success(), "git {arguments:?}: {output:?}");
}
