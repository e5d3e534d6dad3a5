//! The Helm chart, and Helm.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;
use std::process::Command;

use serde_json::Value;
use tempfile::TempDir;

use super::bed::script;
use super::installed::HOME;
use super::{Bed, Output};

/// The chart of this source tree, as a release contains it.
pub struct Chart {
    folder: TempDir,
    helm: PathBuf,
}

impl Chart {
    /// Packages the chart.
    #[track_caller]
    pub fn package() -> Self {
        let folder = tempfile::tempdir().unwrap();
        let package = concat!(env!("CARGO_MANIFEST_DIR"), "/manifests/chart/package");
        let image = concat!("etcd-warden:", env!("CARGO_PKG_VERSION"));
        Output::of(Command::new(package).arg(image).arg(folder.path()), "").ok();
        let helm = Output::of(&mut script(&["tool", "helm"]), "").ok();
        Self { folder, helm: helm.trim_end().into() }
    }

    fn command(&self, verb: &str, namespace: &str, arguments: &[&str]) -> Command {
        let mut command = Command::new(&self.helm);
        command.env("HELM_CACHE_HOME", self.folder.path()).env("HELM_CONFIG_HOME", self.folder.path());
        let chart = self.folder.path().join(concat!("etcd-warden-", env!("CARGO_PKG_VERSION"), ".tgz"));
        command.args([verb, "etcd-warden"]).arg(chart).args(["--namespace", namespace]).args(arguments);
        command
    }

    /// Returns what Helm would install into a namespace, or its error.
    pub fn template(&self, namespace: &str, values: &[&str]) -> Output {
        let values: Vec<&str> = values.iter().flat_map(|value| ["--set", value]).collect();
        Output::of(&mut self.command("template", namespace, &values), "")
    }

    /// Runs `helm install` or `helm upgrade` on a bed.
    pub fn apply(&self, bed: &Bed, verb: &str, arguments: &[&str]) -> Output {
        Output::of(self.command(verb, HOME, arguments).env("KUBECONFIG", bed.kubeconfig()), "")
    }

    /// Removes the release. The namespace stays.
    pub fn uninstall(&self, bed: &Bed) -> Output {
        let mut command = Command::new(&self.helm);
        command.env("KUBECONFIG", bed.kubeconfig());
        command.args(["uninstall", "etcd-warden", "--wait", "--timeout=120s", "--namespace", HOME]);
        Output::of(&mut command, "")
    }
}

/// Returns what `kubectl kustomize` makes of one of the folders below `manifests`, with components. Uses the oldest
/// supported kubectl; the chart is packaged with a current one.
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
    let file = serde_json::json!({"resources": [format!("../manifests/{folder}")], "components": components});
    fs::write(own.join("kustomization.yaml"), file.to_string()).unwrap();
    Output::of(Command::new(super::part("kubernetes-1.30").join("kubectl")).arg("kustomize").arg(own), "")
        .ok()
}

/// Returns the objects in a YAML text by kind and name.
#[track_caller]
pub fn objects(text: &str) -> BTreeMap<String, Value> {
    let documents: Vec<Value> = serde_saphyr::from_multiple(text).unwrap();
    let name = |object: &Value| {
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        let metadata = &object["metadata"];
        format!("{}/{}/{}", text(&object["kind"]), text(&metadata["namespace"]), text(&metadata["name"]))
    };
    documents.into_iter().filter(|object| !object.is_null()).map(|object| (name(&object), object)).collect()
}
