//! The Helm chart, and Helm.

use std::collections::BTreeMap;
use std::fs;
use std::process::Command;

use serde_json::Value;
use tempfile::TempDir;

use super::bed::script;
use super::installed::HOME;
use super::{Bed, Output};
use crate::support::releases::Release;

/// The image of a packaged chart, which `with_image` loads into a bed.
pub const IMAGE: &str = concat!("etcd-warden:", env!("CARGO_PKG_VERSION"));

/// What `manifests/chart/package` reads.
const SOURCES: [&str; 3] = ["manifests", "Cargo.toml", "LICENSE"];

/// A chart, in a folder with its sources.
pub struct Chart {
    folder: TempDir,
    /// A `PATH` with Helm and kubectl.
    path: String,
}

impl Chart {
    /// Packages the chart of this source tree.
    #[track_caller]
    pub fn package() -> Self {
        let chart = Self::sources();
        chart.run(&format!("manifests/chart/package {IMAGE} target"), None).ok();
        chart
    }

    /// Copies the sources of this tree's chart, and packages nothing yet.
    #[track_caller]
    pub fn sources() -> Self {
        Self::unpack(&format!("tar -c {}", SOURCES.join(" ")))
    }

    /// Copies the sources of a release's chart from Git, and packages nothing yet.
    #[track_caller]
    pub fn sources_of(version: &str) -> Self {
        let commit = Release::named(version).commit;
        Self::unpack(&format!("git archive {commit} {}", SOURCES.join(" ")))
    }

    #[track_caller]
    fn unpack(archive: &str) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let mut shell = Command::new("bash");
        shell
            .args(["-o", "pipefail", "-c", &format!(r#"{archive} | tar -x -C "$0""#)])
            .arg(folder.path());
        Output::run(shell.current_dir(env!("CARGO_MANIFEST_DIR")), "").ok();

        let [helm, kubectl] = ["helm", "kubectl"].map(|tool| {
            let program = Output::run(&mut script(&["tool", tool]), "").ok();
            program.rsplit_once('/').unwrap().0.to_owned()
        });
        Self { folder, path: format!("{helm}:{kubectl}:/usr/bin:/bin") }
    }

    /// Uses Helm 3 from now on.
    pub fn with_helm_3(mut self) -> Self {
        self.path = format!("{}:{}", super::part("helm3").display(), self.path);
        self
    }

    fn command(&self, program: &str, bed: Option<&Bed>) -> Command {
        let mut command = Command::new(program);
        let folder = self.folder.path();
        command.current_dir(folder).env_clear().env("PATH", &self.path).env("HOME", folder);
        command.envs(bed.map(|bed| ("KUBECONFIG", bed.kubeconfig())));
        command
    }

    fn helm(&self, verb: &str, bed: Option<&Bed>, arguments: &[&str], input: &str) -> Output {
        let chart = concat!("target/etcd-warden-", env!("CARGO_PKG_VERSION"), ".tgz");
        let mut helm = self.command("helm", bed);
        Output::run(
            helm.args([verb, "etcd-warden", chart, "--namespace", HOME]).args(arguments),
            input,
        )
    }

    /// Returns the version in the name of the packaged chart.
    pub fn version(&self) -> String {
        let manifest = fs::read_to_string(self.folder.path().join("Cargo.toml")).unwrap();
        manifest.lines().find_map(|line| line.strip_prefix("version = ")).unwrap().replace('"', "")
    }

    /// Runs commands in the folder of the sources, as a reader of the manual does.
    pub fn run(&self, commands: &str, bed: Option<&Bed>) -> Output {
        Output::run(self.command("bash", bed).args(["-euo", "pipefail", "-c", commands]), "")
    }

    /// Returns what Helm would install into a namespace with values for `--set`, or its error.
    pub fn template(&self, namespace: &str, values: &[&str]) -> Output {
        let values: Vec<&str> = values.iter().flat_map(|value| ["--set", value]).collect();
        self.helm("template", None, &[&["--namespace", namespace], &values[..]].concat(), "")
    }

    /// Returns what Helm would install with a file of values that has this text, or its error.
    pub fn template_with(&self, values: &str) -> Output {
        self.helm("template", None, &["--values", "-"], values)
    }

    /// Runs `helm install` or `helm upgrade` on a bed. Paths in the arguments must be absolute.
    pub fn apply(&self, bed: &Bed, verb: &str, arguments: &[&str]) -> Output {
        self.helm(verb, Some(bed), arguments, "")
    }
}

/// Returns what `kubectl kustomize` makes of one of the folders below `manifests`, with components.
/// Uses the oldest supported kubectl; the chart is packaged with a current one.
#[track_caller]
pub fn kustomized(folder: &str, components: &[&str]) -> String {
    let root = tempfile::tempdir().unwrap();
    // kustomize accepts relative paths only.
    let manifests = concat!(env!("CARGO_MANIFEST_DIR"), "/manifests");
    std::os::unix::fs::symlink(manifests, root.path().join("manifests")).unwrap();

    let own = root.path().join("own");
    fs::create_dir(&own).unwrap();
    let components: Vec<String> =
        components.iter().map(|name| format!("../manifests/components/{name}")).collect();
    let file = serde_json::json!({
        "resources": [format!("../manifests/{folder}")],
        "components": components
    });
    fs::write(own.join("kustomization.yaml"), file.to_string()).unwrap();
    Output::run(
        Command::new(super::part("kubernetes-1.30").join("kubectl")).arg("kustomize").arg(own),
        "",
    )
    .ok()
}

/// Returns the objects in a YAML text by kind and name.
#[track_caller]
pub fn objects(text: &str) -> BTreeMap<String, Value> {
    let documents: Vec<Value> = serde_saphyr::from_multiple(text).unwrap();
    let name = |object: &Value| {
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        let metadata = &object["metadata"];
        format!(
            "{}/{}/{}",
            text(&object["kind"]),
            text(&metadata["namespace"]),
            text(&metadata["name"])
        )
    };
    documents
        .into_iter()
        .filter(|object| !object.is_null())
        .map(|object| (name(&object), object))
        .collect()
}
