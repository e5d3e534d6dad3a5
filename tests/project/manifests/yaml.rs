//! Reads the manifests.

use crate::support::process;
use serde_json::Value;
use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

/// Name of the server's objects, unless Kubernetes demands another one.
pub const NAME: &str = "etcd-warden";

/// Returns the path of a file in the project.
pub fn path(file: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(file)
}

/// Returns the objects in a file below `manifests/`.
pub fn objects(file: &str) -> Vec<Value> {
    documents(&fs::read_to_string(path("manifests").join(file)).expect(file))
}

/// Returns the documents in a YAML text.
pub fn documents(text: &str) -> Vec<Value> {
    serde_saphyr::from_multiple(text).expect("YAML")
}

/// Returns the object of this kind in a file. Panics unless there is exactly one.
pub fn object(file: &str, kind: &str) -> Value {
    let mut of_kind = objects(file).into_iter().filter(|object| object["kind"] == kind);
    let found = of_kind.next().unwrap_or_else(|| panic!("{file} has no {kind}"));
    assert!(of_kind.next().is_none(), "{file} has several {kind}");
    found
}

/// Returns a value that must be a string.
pub fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_else(|| panic!("{value} is no text"))
}

/// Returns the items of a value that must be a list.
pub fn list(value: &Value) -> &[Value] {
    value.as_array().unwrap_or_else(|| panic!("{value} is no list"))
}

/// Returns the items of a list of strings.
pub fn texts(value: &Value) -> BTreeSet<&str> {
    list(value).iter().map(text).collect()
}

/// Returns the output of `serve --help`.
pub fn help() -> String {
    help_of("serve")
}

/// Returns the output of a command's `--help`.
pub fn help_of(command: &str) -> String {
    let output = process::program().args(["help", command]).output();
    String::from_utf8(output.expect("help").stdout).expect("UTF-8")
}

/// Returns the names of the flags in a help text.
pub fn flags(help: &str) -> BTreeSet<String> {
    let lines = help.lines().filter_map(|line| line.trim_start().strip_prefix("--"));
    lines.map(|line| line.split([' ', '=']).next().unwrap_or_default().to_owned()).collect()
}
