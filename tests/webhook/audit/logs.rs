//! Creates audit logs with real servers, and runs the command that reads them.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};

use serde_json::Value;

use crate::support::client::connect;
use crate::support::process::{command, fixture_flags, spawn};

/// The log that the documentation shows.
pub(crate) const SAMPLE: &str = include_str!("sample.log");

/// The result of running the command.
pub(crate) struct Said {
    pub(crate) status: i32,
    pub(crate) out: String,
    pub(crate) err: String,
}

/// A folder with a server's audit log.
pub(crate) struct Logged {
    directory: tempfile::TempDir,
    /// The responses of the server that wrote it.
    pub(crate) answers: Vec<Value>,
}

impl Logged {
    /// Starts a server with these flags, sends it these reviews, and keeps its log.
    pub(crate) async fn new(flags: &[&str], reviews: &[(&str, Vec<u8>)]) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let server = spawn(directory.path(), &[&["--audit-log", "audit.log"], flags].concat());
        let mut client = connect(server.https, &server.ca).await;
        let mut answers = Vec::new();
        for (hook, body) in reviews {
            let answer = client.post_bytes(hook, body).await.unwrap();
            assert_eq!(answer.status, 200);
            answers.push(serde_json::from_str(&answer.body).unwrap());
        }

        Self { directory, answers }
    }

    /// Creates the log that the documentation shows: eleven records of two days.
    pub(crate) fn sample() -> Self {
        Self::of(SAMPLE)
    }

    /// Creates a log with this text.
    pub(crate) fn of(text: &str) -> Self {
        let logged = Self { directory: tempfile::tempdir().unwrap(), answers: Vec::new() };
        fs::write(logged.path("audit.log"), text).unwrap();
        logged
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    /// Runs `etcd-warden audit` in the folder.
    pub(crate) fn audit(&self, arguments: &[&str]) -> Said {
        said(self.command(arguments).output().unwrap())
    }

    pub(crate) fn command(&self, arguments: &[&str]) -> Command {
        let mut command = command(self.directory.path());
        command.arg("audit").args(arguments).stdin(Stdio::null());
        command
    }

    /// Runs `etcd-warden audit` in the folder, with `text` on standard input.
    pub(crate) fn audit_of(&self, arguments: &[&str], text: impl AsRef<[u8]>) -> Said {
        fs::write(self.path("input"), text).unwrap();
        let input = fs::File::open(self.path("input")).unwrap();
        said(self.command(arguments).stdin(input).output().unwrap())
    }

    /// Returns the records of all files of the log, the oldest first.
    pub(crate) fn records(&self) -> Vec<Value> {
        let run = self.audit(&["list", "--output", "json", "audit.log"]);
        run.out.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
    }
}

pub(crate) fn said(output: Output) -> Said {
    Said {
        status: output.status.code().unwrap_or(-1),
        out: String::from_utf8(output.stdout).unwrap(),
        err: String::from_utf8(output.stderr).unwrap(),
    }
}

/// Returns the server's flags for a folder of fixtures. Returns `None` if the fixtures aren't for
/// `/validate`.
pub(crate) fn validated_with(folder: &Path) -> Option<Vec<String>> {
    let hook = fs::read_to_string(folder.join("HOOK")).unwrap_or_default();
    matches!(hook.trim(), "" | "/validate").then(|| fixture_flags(folder))
}

/// Returns every fixture that is a review for `/validate`, grouped by the flags of its server.
pub(crate) fn fixtures() -> BTreeMap<Vec<String>, Vec<Vec<u8>>> {
    fixtures_where(|_, _| true)
}

/// Like [`fixtures`], for those whose folder's name and own name match.
pub(crate) fn fixtures_where(
    matches: fn(&str, &str) -> bool,
) -> BTreeMap<Vec<String>, Vec<Vec<u8>>> {
    let mut by_flags: BTreeMap<_, Vec<_>> = BTreeMap::new();
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("fixtures");
    for folder in
        fs::read_dir(root).unwrap().map(|entry| entry.unwrap().path()).filter(|path| path.is_dir())
    {
        let Some(flags) = validated_with(&folder) else { continue };
        for file in fs::read_dir(&folder).unwrap().map(|entry| entry.unwrap().path()) {
            let name = file.file_name().unwrap().to_string_lossy().into_owned();
            let is_fixture = name.starts_with("accepted-") || name.starts_with("rejected-");

            // The expected responses are in `*.answer.json`.
            let is_review = is_fixture && name.split('.').nth(1) == Some("json");
            let rule = folder.file_name().unwrap().to_string_lossy();
            if is_review && rule != "malformed" && matches(&rule, &name) {
                by_flags.entry(flags.clone()).or_default().push(fs::read(&file).unwrap());
            }
        }
    }

    // The same in every file system, for the tests that take a share.
    for bodies in by_flags.values_mut() {
        bodies.sort();
    }
    by_flags
}
